"""Read and validate the labs of the course: one TOML file for each, in the directory `labs`.

The fields of the classes here are the keys of a lab's file.
"""

import difflib
import importlib
import pkgutil
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError

from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.drill import faults
from kubedrill.drill.faults.model import Fault
from kubedrill.learn.course import curriculum
from kubedrill.learn.course.syllabus import LANGUAGES
from kubedrill.system import formats
from kubedrill.system.documents import loading, reading
from kubedrill.system.errors import InvalidSpec

LABS_DIRECTORY = Path(__file__).parent / "labs"
# The documentation that a candidate may open in the CKA.
ALLOWED_DOCS = (
    "https://kubernetes.io/docs/",
    "https://helm.sh/docs/",
    "https://gateway-api.sigs.k8s.io/",
)
# Matches a node's short name in braces, such as {worker-1}.
_NODE_PLACEHOLDER = re.compile(r"\{((?:control-plane|worker)-\d+)\}")


def _require_all_languages(text: Mapping[str, str]) -> Mapping[str, str]:
    missing_languages = [language for language in LANGUAGES if not text.get(language)]
    if missing_languages:
        raise ValueError(f"missing in {', '.join(missing_languages)}")
    return text


def _require_known_topic(topic: str) -> str:
    known_topics = list(curriculum.map_topics_to_domains())
    if topic not in known_topics:
        raise ValueError(f"no topic '{topic}'{did_you_mean(topic, known_topics)}")
    return topic


def _require_allowed_page(url: str) -> str:
    if not url.startswith(ALLOWED_DOCS):
        raise ValueError(f"the exam allows only pages below {', '.join(ALLOWED_DOCS)}")
    return url


# A text in each language of the course: {"en": ..., "zh": ...}.
TranslatedText = Annotated[Mapping[str, str], AfterValidator(_require_all_languages)]


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class LabCheck(_Strict):
    """One check of a lab. The lab is solved when all its checks pass.

    Args:
        says: the expected state as a user sees it, in words that do not reveal the cause.
        run: a script that succeeds if the check passes, and otherwise prints what it saw as its
            last line. It may call the functions of prelude.sh.
        at: the node on which the script runs; '' for any control plane.
        pods: nodes on each of which the script runs in a new pod instead. Without a script, the
            pods only have to start.
        namespace: the namespace of the new pods.
        labels: the labels of the new pods.
        stays: seconds for which the script must go on succeeding.
        part: whether this check earns a share of the task's points in an exam. Such a check must
            fail as long as the learner has done nothing.
    """

    says: TranslatedText
    run: str = ""
    at: str = ""
    pods: Sequence[str] = ()
    namespace: str = "default"
    labels: Mapping[str, str] = {}
    stays: float = 0
    part: bool = False


# The additional check of labs that must be solved without downtime.
NO_DOWNTIME_CHECK = LabCheck(
    says={"en": "the customers of the shop noticed nothing", "zh": "商店的顾客没有任何察觉"}
)


class Cheat(_Strict):
    """A shortcut that evades a lab's task. Tests run it to verify that the checks catch it.

    Args:
        run: the commands of the shortcut.
        fails: the numbers of the checks that catch it, counted from 1. All others pass.
        clean: commands that remove what the shortcut leaves behind after the lab's undo.
    """

    run: Sequence[str]
    fails: Sequence[int] = Field(min_length=1)
    clean: Sequence[str] = ()


class CourseLab(_Strict):
    """A lab, as its file describes it. CONTRIBUTING.md has the details.

    Args:
        level: the difficulty; 1 is the easiest.
        minutes: how long a learner is expected to take.
        needs: the nodes and settings of the cluster.
        covers: topics of the curriculum.
        docs: pages of documentation that help, the most useful first.
        task: whether `report` is an assignment, rather than a colleague's complaint.
        exam: the parts of the cluster that the lab needs for itself if an exam sets up several labs
            at once. None if the lab cannot share a cluster at all.
        tools: programs and add-ons to install for the lab.
        files: files to put into /root/NAME, by path.
        creates: objects outside the shop's namespace that the learner creates.
        checkpoint: whether the undo restores a checkpoint of the whole cluster.
        unnoticed: whether any downtime of the shop fails the lab.
        settles: seconds that a correct fix may need to take effect.
        drill: the drill to suggest afterwards.
        report: the text that the learner gets.
        teaches: the explanation that follows the solution.
        customer: the node that sends requests to the shop.
        hurts: whether the fault itself causes downtime.
        fault: the faults that break the cluster, each with its `kind` and fields.
        then: commands to run after the faults are injected.
        ask: the checks.
        find: commands that reveal the cause, each with a part of its output.
        promised: like `find`, for evidence that a hint promises. Only tests run these.
        promised_later: like `promised`, but after the solution.
        solution: the commands that solve the lab.
        other: another correct solution, for tests.
        wrong: a tempting repair that must not pass, for tests.
        cheat: shortcuts that the checks must catch, for tests.
    """

    name: str
    level: Literal[1, 2, 3, 4]
    minutes: int
    needs: Mapping[str, Any] = {"controlPlanes": 1, "workers": 2}
    title: TranslatedText | None = None
    covers: Sequence[Annotated[str, AfterValidator(_require_known_topic)]] = Field(
        default=("components",), min_length=1
    )
    docs: tuple[Annotated[str, AfterValidator(_require_allowed_page)], ...] = ()
    task: bool = False
    exam: Sequence[Literal["web", "dns", "worker-2"]] | None = None
    tools: Sequence[Literal["helm", "yq", "metrics-server", "traefik", "metallb", "packages"]] = ()
    files: Mapping[str, str] | None = None
    creates: Sequence[str] = ()
    checkpoint: bool = False
    unnoticed: bool = False
    settles: int = 0
    drill: str = ""
    report: TranslatedText
    hints: Sequence[TranslatedText] = Field(min_length=1)
    teaches: TranslatedText
    customer: str = "control-plane-1"
    hurts: bool = False
    fault: Sequence[Mapping[str, Any]] = ()
    then: Sequence[str] = ()
    ask: Sequence[LabCheck] = Field(min_length=1)
    find: Sequence[tuple[str, str]] = ()
    promised: Sequence[tuple[str, str]] = ()
    promised_later: Sequence[tuple[str, str]] = ()
    solution: Sequence[str] = Field(min_length=1)
    other: Sequence[str] = ()
    wrong: Sequence[str] = ()
    cheat: Sequence[Cheat] = ()

    @property
    def domain(self) -> curriculum.Domain:
        """The domain of the first topic that the lab covers."""
        return curriculum.map_topics_to_domains()[self.covers[0]]

    @property
    def checks(self) -> Sequence[LabCheck]:
        """The checks that decide whether the lab is solved."""
        return self.ask

    @property
    def forbids_downtime(self) -> bool:
        """Whether any downtime of the shop fails the lab."""
        return self.unnoticed

    @property
    def can_share_cluster(self) -> bool:
        """Whether an exam can set up this lab together with others."""
        return self.exam is not None

    @property
    def exclusive_parts(self) -> Sequence[str]:
        """The parts of a shared cluster that no other lab may use."""
        return self.exam or ()

    def faults(self, cluster: str) -> list[Fault]:
        """Return the faults that break a cluster, in order."""
        return [_parse_fault(self.name, table, cluster) for table in self.fault]


def load_labs() -> tuple[CourseLab, ...]:
    """Return all labs, the easiest level first."""
    labs = [
        parse_lab(path.stem, reading.read_text(path))
        for path in sorted(LABS_DIRECTORY.glob("*.toml"))
    ]
    return tuple(sorted(labs, key=lambda lab: (lab.level, lab.minutes, lab.name)))


def parse_lab(name: str, text: str) -> CourseLab:
    return CourseLab.model_validate({**loading.load_toml(text, f"{name}.toml"), "name": name})


def find_lab(name: str) -> CourseLab:
    names = [path.stem for path in LABS_DIRECTORY.glob("*.toml")]
    if name not in names:
        similar_names = difflib.get_close_matches(name, names, n=1)
        guess = f"; did you mean '{similar_names[0]}'?" if similar_names else ""
        raise InvalidSpec(
            f"there is no lab '{name}'{guess}", todo=["see all labs: kubedrill course --list"]
        )
    return parse_lab(name, reading.read_text(LABS_DIRECTORY / f"{name}.toml"))


def expand_node_names(text: str, cluster: str) -> str:
    """Replace each node in braces by its full name.

    In the cluster `lab`, {worker-1} becomes lab-worker-1. If `cluster` is '', it becomes worker-1.
    """
    prefix = f"{cluster}-" if cluster else ""
    return _NODE_PLACEHOLDER.sub(lambda match: prefix + match[1], text)


def _find_fault_class(name: str) -> type[Fault] | None:
    """Search the modules of `kubedrill.drill.faults` for the class that a lab names as `kind`."""
    for module in pkgutil.walk_packages(faults.__path__, "kubedrill.drill.faults."):
        member = vars(importlib.import_module(module.name)).get(name)
        if isinstance(member, type):
            return member
    return None


def _parse_fault(lab_name: str, data: Mapping[str, Any], cluster: str) -> Fault:
    """Return the fault that a [[fault]] table of a lab's file describes."""
    fault_class = _find_fault_class(str(data.get("kind")))
    if fault_class is None:
        raise ValueError(f"{lab_name}: there is no fault '{data.get('kind')}'")
    fields = {}
    for key, value in data.items():
        if key != "kind":
            fields[key] = expand_node_names(value, cluster) if isinstance(value, str) else value
    try:
        fault: Fault = formats.find_adapter(fault_class).validate_python(fields)
    except ValidationError as error:
        raise ValueError(f"{lab_name}: {data['kind']}: {error}") from error
    return fault
