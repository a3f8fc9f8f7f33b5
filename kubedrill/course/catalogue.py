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
_NODE = re.compile(r"\{((?:control-plane|worker)-\d+)\}")


def _in_all(text: Mapping[str, str]) -> Mapping[str, str]:
    if missing := [language for language in LANGUAGES if not text.get(language)]:
        raise ValueError(f"missing in {', '.join(missing)}")
    return text


def _known(topic: str) -> str:
    if topic not in curriculum.topics():
        raise ValueError(f"no topic '{topic}'{nearest(topic, list(curriculum.topics()))}")
    return topic


def _allowed(url: str) -> str:
    if not url.startswith(ALLOWED_DOCS):
        raise ValueError(f"the exam allows only pages below {', '.join(ALLOWED_DOCS)}")
    return url


Spoken = Annotated[Mapping[str, str], AfterValidator(_in_all)]


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class Question(_Strict):
    """A question to the cluster. All answers must be good, else the lab is not solved.

    Args:
        says: what a user wants, in words that do not tell the cause.
        run: a script that succeeds if all is well, and else says in its last line what it saw. It
            runs on a control plane, or on the node `at`, with the functions of prelude.sh.
        pods: the command runs in a new pod on each of these nodes instead. Without a command, the
            pods must start.
        namespace: of the new pods.
        labels: of the new pods.
        stays: seconds for which the command must go on succeeding.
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
    """A way around what a report demands. Tests run it.

    Args:
        fails: the numbers of the checks that catch it, from 1. All others pass.
        clean: commands that remove what the lab's undo would leave of it.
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
    covers: Sequence[Annotated[str, AfterValidator(_known)]] = Field(
        default=("components",), min_length=1
    )
    docs: tuple[Annotated[str, AfterValidator(_allowed)], ...] = ()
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
        return [_fault(self.name, step, cluster) for step in self.fault]


def repairs() -> tuple[Repair, ...]:
    """Return all labs, the easiest level first."""
    found = [read(path.stem, path.read_text("utf-8")) for path in sorted(FOLDER.glob("*.toml"))]
    return tuple(sorted(found, key=lambda repair: (repair.level, repair.minutes, repair.name)))


def read(name: str, text: str) -> Repair:
    """Read a lab."""
    return Repair.model_validate({**tomllib.loads(text), "name": name})


def find(name: str) -> Repair:
    """Return a lab by its name."""
    names = [path.stem for path in FOLDER.glob("*.toml")]
    if name not in names:
        near = difflib.get_close_matches(name, names, n=1)
        guess = f"; did you mean '{near[0]}'?" if near else ""
        raise InvalidSpec(
            f"there is no lab '{name}'{guess}", todo=["see all labs: invoke course --list"]
        )
    return read(name, (FOLDER / f"{name}.toml").read_text("utf-8"))


def on_cluster(text: str, cluster: str) -> str:
    """Replace each node in braces by its full name:
    {worker-1} is lab-worker-1 in the cluster `lab`.

    Args:
        cluster: '' for the short names.
    """
    return _NODE.sub(lambda found: f"{cluster}-{found[1]}" if cluster else found[1], text)


def _find_fault_class(name: str) -> type[Fault] | None:
    """Search the modules of `kubedrill.faults` for the class that a lab names as `kind`."""
    for module in pkgutil.walk_packages(faults.__path__, "kubedrill.faults."):
        member = vars(importlib.import_module(module.name)).get(name)
        if isinstance(member, type):
            return member
    return None


def _fault(lab: str, data: Mapping[str, Any], cluster: str) -> Fault:
    kind = _find_fault_class(str(data.get("kind")))
    if kind is None:
        raise ValueError(f"{lab}: there is no fault '{data.get('kind')}'")
    given = {
        key: on_cluster(value, cluster) if isinstance(value, str) else value
        for key, value in data.items()
        if key != "kind"
    }
    try:
        fault: Fault = TypeAdapter(kind).validate_python(given)
    except ValidationError as error:
        raise ValueError(f"{lab}: {data['kind']}: {error}") from error
    return fault
