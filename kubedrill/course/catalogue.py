"""Read the labs: one file for each, in the directory `labs`."""

from __future__ import annotations

import difflib
import importlib
import pkgutil
import re
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, TypeAdapter, ValidationError

from kubedrill import faults
from kubedrill.config.spec import nearest
from kubedrill.course import curriculum
from kubedrill.course.syllabus import LANGUAGES
from kubedrill.errors import InvalidSpec
from kubedrill.faults.model import Fault

FOLDER = Path(__file__).parent / "labs"
# The documentation that a candidate may open in the CKA.
ALLOWED_DOCS = (
    "https://kubernetes.io/docs/",
    "https://helm.sh/docs/",
    "https://gateway-api.sigs.k8s.io/",
)
_NODE_PLACEHOLDER = re.compile(r"\{((?:control-plane|worker)-\d+)\}")


def _require_all_languages(text: Mapping[str, str]) -> Mapping[str, str]:
    missing_languages = [language for language in LANGUAGES if not text.get(language)]
    if missing_languages:
        raise ValueError(f"missing in {', '.join(missing_languages)}")
    return text


def _require_known_topic(topic: str) -> str:
    if topic not in curriculum.topics():
        raise ValueError(f"no topic '{topic}'{nearest(topic, list(curriculum.topics()))}")
    return topic


def _require_allowed_page(url: str) -> str:
    if not url.startswith(ALLOWED_DOCS):
        raise ValueError(f"the exam allows only pages below {', '.join(ALLOWED_DOCS)}")
    return url


# A text in each language of the course: {"en": ..., "zh": ...}.
Spoken = Annotated[Mapping[str, str], AfterValidator(_require_all_languages)]


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class Question(_Strict):
    """One check of a lab. The lab is solved when all its checks pass.

    Args:
        says: the expected state as a user sees it, in words that do not reveal the cause.
        run: a script that succeeds if the check passes, and otherwise prints what it saw as its
            last line. It runs on a control plane, or on the node `at`, with the functions of
            prelude.sh.
        pods: the script runs in a new pod on each of these nodes instead. Without a script, the
            pods only have to start.
        namespace: of the new pods.
        labels: of the new pods.
        stays: seconds for which the script must go on succeeding.
        part: in an exam, this check earns a part of the task's points. It must fail while the lab
            is untouched.
    """

    says: Spoken
    run: str = ""
    at: str = ""
    pods: Sequence[str] = ()
    namespace: str = "default"
    labels: Mapping[str, str] = {}
    stays: float = 0
    part: bool = False


class Cheat(_Strict):
    """A shortcut that evades a lab's task. Tests run it to see that the checks catch it.

    Args:
        fails: the numbers of the checks that catch it, from 1. All others pass.
        clean: commands that remove the traces that the lab's undo would leave.
    """

    run: Sequence[str]
    fails: Sequence[int] = Field(min_length=1)
    clean: Sequence[str] = ()


class Repair(_Strict):
    """A lab. docs/writing-a-lab.md explains each field."""

    name: str
    level: Literal[1, 2, 3, 4]
    minutes: int
    needs: Mapping[str, Any] = {"controlPlanes": 1, "workers": 2}
    title: Spoken | None = None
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
    report: Spoken
    hints: Sequence[Spoken] = Field(min_length=1)
    teaches: Spoken
    customer: str = "control-plane-1"
    hurts: bool = False
    fault: Sequence[Mapping[str, Any]] = ()
    then: Sequence[str] = ()
    ask: Sequence[Question] = Field(min_length=1)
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
        return curriculum.topics()[self.covers[0]]

    def faults(self, cluster: str) -> list[Fault]:
        """Return the faults that break a cluster, in order."""
        return [_parse_fault(self.name, step, cluster) for step in self.fault]


def repairs() -> tuple[Repair, ...]:
    """Return all labs, the easiest level first."""
    labs = [read(path.stem, path.read_text("utf-8")) for path in sorted(FOLDER.glob("*.toml"))]
    return tuple(sorted(labs, key=lambda repair: (repair.level, repair.minutes, repair.name)))


def read(name: str, text: str) -> Repair:
    """Read a lab."""
    return Repair.model_validate({**tomllib.loads(text), "name": name})


def find(name: str) -> Repair:
    """Return a lab by its name."""
    names = [path.stem for path in FOLDER.glob("*.toml")]
    if name not in names:
        similar_names = difflib.get_close_matches(name, names, n=1)
        guess = f"; did you mean '{similar_names[0]}'?" if similar_names else ""
        raise InvalidSpec(
            f"there is no lab '{name}'{guess}", todo=["see all labs: invoke course --list"]
        )
    return read(name, (FOLDER / f"{name}.toml").read_text("utf-8"))


def on_cluster(text: str, cluster: str) -> str:
    """Replace each node in braces by its full name.

    In the cluster `lab`, {worker-1} becomes lab-worker-1. If `cluster` is '', it becomes worker-1.
    """
    prefix = f"{cluster}-" if cluster else ""
    return _NODE_PLACEHOLDER.sub(lambda match: prefix + match[1], text)


def _find_fault_class(name: str) -> type[Fault] | None:
    """Search the modules of `kubedrill.faults` for the class that a lab names as `kind`."""
    for module in pkgutil.walk_packages(faults.__path__, "kubedrill.faults."):
        member = vars(importlib.import_module(module.name)).get(name)
        if isinstance(member, type):
            return member
    return None


def _parse_fault(lab: str, data: Mapping[str, Any], cluster: str) -> Fault:
    """Return the fault that a [[fault]] table of a lab's file describes."""
    fault_class = _find_fault_class(str(data.get("kind")))
    if fault_class is None:
        raise ValueError(f"{lab}: there is no fault '{data.get('kind')}'")
    fields = {}
    for key, value in data.items():
        if key != "kind":
            fields[key] = on_cluster(value, cluster) if isinstance(value, str) else value
    try:
        fault: Fault = TypeAdapter(fault_class).validate_python(fields)
    except ValidationError as error:
        raise ValueError(f"{lab}: {data['kind']}: {error}") from error
    return fault
