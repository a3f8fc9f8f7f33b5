"""Handle commands that users know from kind, k3d, minikube or kubectl, and mistyped ones.

Another tool's command is translated only if it reads or creates. Any other is rejected with advice.
"""

import difflib
import re
import shlex
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from invoke.exceptions import ParseError

from kubedrill.cli import default_cluster
from kubedrill.cli.invoke_flags import build_refusal

# Maps each kubedrill command to the phrases of other tools that are translated to it.
_TRANSLATED_PHRASES = {
    "status": (
        "list",
        "ls",
        "ps",
        "get clusters",
        "get cluster",
        "get nodes",
        "list clusters",
        "cluster list",
        "cluster ls",
        "cluster get",
        "profile list",
        "node list",
    ),
    "up": ("create cluster", "cluster create"),
    "shell": ("ssh",),
    "kubeconfig": ("get kubeconfig", "kubeconfig get"),
    "kubeconfig --merge": ("export kubeconfig", "kubeconfig merge", "update-context"),
    "load": ("image load", "image import"),
    "resume": ("unpause",),
    "course --list": ("labs", "lab list", "labs list", "course list", "course ls", "course labs"),
    "course --hint": ("hint", "course hint"),
    "course --check": ("course check",),
    "scenario --list": ("scenario list",),
}
# Maps each kubedrill command to the phrases that are rejected with the advice to use it.
_REJECTED_PHRASES = {
    "down": (
        "delete cluster",
        "delete clusters",
        "cluster delete",
        "delete",
        "destroy",
        "rm",
        "remove",
    ),
    "up --help": ("create",),
    "start": ("cluster start",),
    "stop": ("cluster stop", "halt"),
    "logs": ("export logs",),
    "add-node": ("node add", "node create"),
    "remove-node": ("node delete", "delete node"),
    "scenario": ("drill", "run"),
    "scenario --list": ("drills", "scenarios"),
    "checkpoint": ("snapshot",),
    "--print-completion-script": ("completion",),
}
_BEGIN_LAB_ADVICE = "to begin a lab, which undoes the open one: kubedrill course --break"
# Words that learners type instead of a flag of `course`, each with advice. No lab or lesson has
# such a name.
ADVICE_BY_COURSE_WORD = {
    **dict.fromkeys(("start", "begin", "break", "next"), _BEGIN_LAB_ADVICE),
    **dict.fromkeys(("list", "ls", "lab", "labs"), "to see all labs: kubedrill course --list"),
    **dict.fromkeys(("undo", "reset"), "to undo the open lab: kubedrill course --undo"),
    "check": "to check the open lab: kubedrill course --check",
    "exam": "to begin an exam, or to see the open one: kubedrill course --exam",
    "hint": "for a hint: kubedrill course --hint",
    "solution": (
        "to see the solution, after which the lab does not count: kubedrill course --solution"
    ),
}
# Maps flags of other tools to kubedrill's flags.
_OUR_FLAG_BY_FOREIGN_FLAG = {
    "--agents": "--workers",
    "--cluster": "--name",
    "--driver": "--provider",
    "--ha": "--control-planes",
    "--k8s-version": "--kubernetes",
    "--kubernetes-version": "--kubernetes",
    "--nodes": "--workers",
    "--output": "--json",
    "--profile": "--name",
    "--retain": "--keep",
    "--servers": "--control-planes",
    "-o": "--json",
    "-p": "--name",
}
# Matches the name of a node, with or without its cluster's name as a prefix.
_NODE_NAME = re.compile(r"(.+-)?((control-plane|worker|etcd)-\d+|load-balancer)")


def translate(words: Sequence[str], is_valid: Callable[[list[str]], bool] = bool) -> list[str]:
    """Return a command line in which a leading command of another tool is translated.

    Args:
        words: the command line, starting with the command.
        is_valid: returns whether kubedrill accepts a line. Only such lines are suggested.

    Raises:
        ParseError: the line is another tool's command that changes or removes something.
    """
    if not words:
        return []
    command, *arguments = words
    first_argument = arguments[0] if arguments else ""
    is_kind_load = command == "load" and first_argument in ("docker-image", "image-archive")
    if is_kind_load and len(arguments) > 1:
        return ["load", *arguments[1:]]
    # `minikube ssh` without a node opens the first control plane.
    if command == "ssh" and not _names_node(arguments):
        return ["shell", "control-plane-1", *arguments]
    if command == "create":
        _require_no_kind_image(words)
    if command == "lab" and first_argument != "list":
        equivalent_line = ["course", *arguments] if arguments else ["labs"]
        return translate(equivalent_line, is_valid)
    if command in ("exam", "solution", "check"):
        raise _build_course_word_error(command, arguments)

    # Try the longer phrase first: "delete node" before "delete".
    for word_count in (2, 1):
        phrase = " ".join(words[:word_count])
        translation = _translate_phrase(phrase, list(words[word_count:]), is_valid)
        if translation:
            return translation
    if command == "course" and first_argument in ADVICE_BY_COURSE_WORD:
        todo = advise_course_flag(first_argument, arguments[1:])
        raise build_refusal(f"course takes a flag for '{first_argument}'", *todo)
    return list(words)


def _build_course_word_error(word: str, arguments: Sequence[str]) -> ParseError:
    """Return the error for a word that was typed as a command, but is a flag of `course`."""
    todo = advise_course_flag(word, arguments)
    if word == "check":
        todo.append("to check manifests or a cluster for causes of downtime: kubedrill checkup")
    return build_refusal(f"there is no command '{word}'", *todo)


def _begins_with_positional(arguments: Sequence[str]) -> bool:
    return bool(arguments) and not arguments[0].startswith("-")


def _names_node(arguments: Sequence[str]) -> bool:
    return _begins_with_positional(arguments) or "-n" in arguments or "--node" in arguments


def _require_no_kind_image(words: Sequence[str]) -> None:
    """Raise if the line names a node image of kind, and suggest --kubernetes instead."""
    image = re.search(r"--image[ =]kindest/node:v(\d+\.\d+)", " ".join(words))
    if image:
        raise build_refusal(
            "kubedrill builds its own node images",
            f"instead of --image, write: --kubernetes {image[1]}",
        )


def _translate_phrase(
    phrase: str, arguments: list[str], is_valid: Callable[[list[str]], bool]
) -> list[str] | None:
    """Return kubedrill's line for another tool's command; None if the phrase is unknown.

    Raises:
        ParseError: the phrase is in `_REJECTED_PHRASES`.
    """
    for our_command, phrases in _TRANSLATED_PHRASES.items():
        if phrase in phrases:
            if our_command in ("up", "status") and _begins_with_positional(arguments):
                # `cluster create test` names a cluster, although `test` is a command, too.
                return [our_command, "--name", *arguments]
            return [*our_command.split(), *arguments]
    for our_command, phrases in _REJECTED_PHRASES.items():
        if phrase in phrases:
            advice = _advise_command(our_command, arguments, is_valid)
            raise build_refusal(f"there is no command '{phrase}'", advice)
    return None


def advise_course_flag(word: str, rest: Sequence[str]) -> list[str]:
    """Return advice with the flag of `course` that a learner means by `word`, or [] for none.

    Args:
        rest: the arguments after the word. The advice keeps them, since they may name the lab or
            the cluster.
    """
    if word not in ADVICE_BY_COURSE_WORD:
        return []
    arguments = list(rest)
    if word == "exam" and arguments[:1] in (["start"], ["begin"]):
        arguments = arguments[1:]
    if word == "exam" and ("check" in arguments or "--check" in arguments):
        arguments = [argument for argument in arguments if argument not in ("check", "--check")]
        command = shlex.join(["kubedrill", "course", "--exam", "--check", *arguments])
        return [f"to hand in the exam: {command}"]
    return [f"{ADVICE_BY_COURSE_WORD[word]} {shlex.join(arguments)}".strip()]


def _advise_command(
    command: str, arguments: Sequence[str], is_valid: Callable[[list[str]], bool]
) -> str:
    """Return advice to run a kubedrill command with the user's arguments.

    If the arguments do not clearly fit the command, the advice points to its help instead.
    """
    words = _translate_flags(arguments)
    if command.endswith("--help"):
        return f"for a cluster, see: kubedrill {command}"
    if command == "--print-completion-script":
        shell = arguments[0] if arguments and arguments[0] in ("fish", "zsh") else "bash"
        return f"run: kubedrill {command} {shell}"
    if command in ("start", "stop") and "--all" in words:
        return f"{command} takes one cluster at a time; to list them: kubedrill status"
    # Suggest these commands only if it is unambiguous which cluster they would affect.
    if command in ("down", "start", "stop"):
        if _begins_with_positional(words):
            words = ["--name", *words]
        names_one_cluster = len(words) == 2 and words[0] in ("--name", "-n")
        is_unambiguous = names_one_cluster or words in ([], ["--all"])
        if not is_unambiguous:
            return f"for a cluster, see: kubedrill {command} --help"
    line = [*command.split(), *words]
    if not is_valid(line):
        return f"see: kubedrill {line[0]} --help"
    return f"run: kubedrill {shlex.join(line)}"


def _translate_flags(arguments: Sequence[str]) -> list[str]:
    """Replace the flags of other tools by ours, and split `--flag=value` into two words."""
    words = []
    for argument in arguments:
        parts = argument.split("=", 1) if argument.startswith("-") else [argument]
        words += [_OUR_FLAG_BY_FOREIGN_FLAG.get(part, part) for part in parts]
    return words


def build_unknown_command_error(
    word: str, commands: Collection[str], after: str = ""
) -> ParseError:
    """Return the error for a word that is not a command.

    Args:
        commands: the names of all commands.
        after: the preceding command on the line, if any. The word may be meant as its argument.
    """
    guesses = difflib.get_close_matches(word, commands, n=1, cutoff=0.6)
    advice = [f"did you mean: kubedrill {guess}" for guess in guesses]
    if after == "down" and word and not is_mistyped(word, commands):
        advice = [f"to delete that cluster: kubedrill down --name {shlex.quote(word)}"]
    if after in ("checkup", "rehearse") and word and Path(word).exists():
        advice = [f"for files: kubedrill {after} --filename {shlex.quote(word)}"]
    if after:
        return build_refusal(
            f"{after} does not expect '{word}'",
            *advice,
            f"see its arguments: kubedrill {after} --help",
        )
    if word == "kubectl":
        advice = [
            "run kubectl itself, or in a node: kubedrill exec control-plane-1 kubectl get nodes"
        ]
    return build_refusal(
        f"there is no command '{word}'", *advice, "see all commands: kubedrill help"
    )


def is_mistyped(word: str, commands: Collection[str]) -> bool:
    """Return whether a word is so similar to a command that it is probably not a cluster's name."""
    for command in commands:
        has_swapped_letters = command != word and sorted(command) == sorted(word)
        if has_swapped_letters:
            return True
    looks_like_cluster_name = len(word) <= 5 or not word.isalpha()
    if looks_like_cluster_name:
        return False
    return bool(difflib.get_close_matches(word, commands, n=1, cutoff=0.9))


def require_node_not_cluster(command: str, word: str, flag: str) -> None:
    """Raise if the word that a command takes for its node seems to name a cluster.

    Args:
        flag: the flag before the word, or '' if the word stands alone.
    """
    if _NODE_NAME.fullmatch(word):
        return
    todo = f"to name the cluster, write: --name {shlex.quote(word)}"
    if flag == "-n":
        raise build_refusal(f"in {command}, -n names the node, and '{word}' is no node", todo)
    if word in default_cluster.list_existing():
        raise build_refusal(f"{command} takes a node, but '{word}' is a cluster", todo)


def build_unknown_flag_error(flag: str, command: str, flags: Collection[str]) -> ParseError:
    """Return the error for a flag that a command lacks, suggesting the most similar of `flags`."""
    long_flags = [name for name in flags if name.startswith("--")]
    if _OUR_FLAG_BY_FOREIGN_FLAG.get(flag) in long_flags:
        guesses = [_OUR_FLAG_BY_FOREIGN_FLAG[flag]]
    else:
        guesses = difflib.get_close_matches(flag, long_flags, n=1, cutoff=0.7)
    advice = [f"did you mean: {guess}" for guess in guesses]
    if flag == "--nodes" and guesses == ["--workers"]:
        advice = ["count them by role: --control-planes 1 --workers 2"]
    if command == "start" and flag in _OUR_FLAG_BY_FOREIGN_FLAG and not guesses:
        advice = ["to create a cluster: kubedrill up"]
    if command == "build" and flag == "--image":
        advice = ["for the probes' image: --probe-image; for nodes that are pods: --pod-image"]
    if command == "exec" and flag in ("-i", "-t"):
        advice = ["it needs none for input or a terminal. For a shell: kubedrill shell NODE"]
    if command == "scenario" and flag in ("--limit", "--tags", "--inventory", "--extra-vars"):
        advice = [f'to pass it to a playbook, write: --arguments="{flag} VALUE"']
    if guesses == ["--json"] and flag in _OUR_FLAG_BY_FOREIGN_FLAG:
        return build_refusal(f"{command} prints only text and JSON", "did you mean: --json")
    return build_refusal(
        f"{command} has no flag {flag}", *advice, f"see its flags: kubedrill {command} --help"
    )
