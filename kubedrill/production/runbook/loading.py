"""Validate a runbook before it runs, and assemble everything that its container needs.

A runbook is refused if it cannot pass: for example, if it waits for input, or if none of its plays
has a host. No running cluster is needed for this.
"""

import json
import posixpath
import re
import shlex
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.drill.results.doubts import Doubt
from kubedrill.production.runbook import (
    ansible_call,
    ansible_image,
    offline_ansible,
    placeholders,
    work,
)
from kubedrill.production.runbook.cuts import validation
from kubedrill.production.runbook.cuts.cut import Cut
from kubedrill.production.runbook.files import RunbookFiles
from kubedrill.production.runbook.inventory import InventoryMap, InventoryNode, UserInventory
from kubedrill.production.runbook.layouts import script_syntax
from kubedrill.production.runbook.offline_ansible import LoadedPlay, LoadedTask, OfflineAnsible
from kubedrill.production.runbook.runbook import SEE_THE_GUIDE, Runbook
from kubedrill.production.runbook.work import PlannedWork, Work
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import user_data

_ADD_ANSWER = "say what to type: --answer yes, or --answer '' for the key Enter"
# A line of shell that is not indented, and waits for input: `read -p` or `select`.
_SHELL_PROMPT = re.compile(r"(?m)^(read\s+(-\w+\s+)*-\w*p|select\s)")
# The value of `--accept`.
_LIMIT_OMISSION = "limit"


@dataclass(frozen=True)
class LoadedRunbook:
    """A runbook that can start, with all that its container needs.

    Args:
        archives: pairs of a directory in the container, and a tar archive to unpack there.
        texts: further files, by their paths in the container.
        arguments: the arguments of `ansible-playbook`.
        environment: the variables of `ansible-playbook`, each as NAME=VALUE.
        users: the accounts with which the runbook may log in to the nodes.
        made_groups: patterns for the names of the groups that `group_by` makes.
        notes: messages for the user about what was left out or replaced.
        warnings: why the run may end without a verdict.
        omissions: what the run will not test. Each is also among the warnings.
        task_count: how many tasks or lines it has, as far as its files show.
    """

    files: RunbookFiles
    inventory: InventoryMap
    archives: Sequence[tuple[str, bytes]]
    texts: Mapping[str, str] = field(default_factory=dict)
    arguments: Sequence[str] = ()
    environment: Sequence[str] = ansible_call.ENVIRONMENT
    users: Sequence[str] = ()
    made_groups: Sequence[str] = ()
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    omissions: Sequence[Doubt] = ()
    task_count: int = 0


def load(
    runbook: Runbook,
    files: RunbookFiles,
    nodes: Sequence[InventoryNode],
    checked_work: Collection[Work],
    say: Callable[[str], None],
) -> LoadedRunbook:
    """Return a runbook that can start on these nodes. Raise InvalidSpec if it cannot pass.

    Args:
        checked_work: the kinds of work that the drill will check.
    """
    # Variables may stand in any file: in group_vars, in a role, in a play or in a script.
    for content in files.contents.values():
        if b"\0" not in content:
            user_data.register(content.decode(errors="replace"))
    text = files.contents[files.main].decode(errors="replace")
    if runbook.file.suffix == ".j2" or "\0" in text:
        raise InvalidSpec(f"{files.main} is a template or a binary", todo=[SEE_THE_GUIDE])
    placeholders.require_known_nodes(runbook, [node.key for node in nodes])
    if isinstance(runbook.interrupt, Cut):
        validation.require_node(runbook.interrupt, [node.key for node in nodes])
    if runbook.is_playbook:
        docker = Docker()
        image = ansible_image.ensure(docker, say, runbook.ansible)
        ansible = OfflineAnsible(docker, image, files, runbook.ansible)
        return load_playbook(runbook, files, nodes, checked_work, ansible)

    _require_runnable_script(runbook, files.main, text)
    notes = _check_syntax(files, text)
    if runbook.interrupt:
        validation.require_bash(files.main, text)
    if isinstance(runbook.interrupt, Cut):
        validation.require_line(runbook.interrupt, files)
    planned_work = list(work.find_in_script(files.main, text))
    return LoadedRunbook(
        files,
        InventoryMap(UserInventory(), nodes, runbook.groups),
        [("/", files.pack(ansible_call.FILES_DIR))],
        users=files.list_users(runbook),
        notes=notes,
        warnings=[*files.missing, *_require_checked(planned_work, checked_work)],
        omissions=[
            Doubt("file", sentence)
            if sentence in files.unknown_sources
            else Doubt("sourced", sentence, "sourced")
            for sentence in files.missing
        ],
        task_count=len(re.findall(r"(?m)^[ \t]*[^\s#]", text)),
    )


def load_playbook(
    runbook: Runbook,
    files: RunbookFiles,
    nodes: Sequence[InventoryNode],
    checked_work: Collection[Work],
    ansible: OfflineAnsible,
) -> LoadedRunbook:
    """Map the user's inventory to the nodes, and let Ansible load the playbook with the result."""
    # In the user's variables, {address} means the address of the node on which a task runs.
    runbook = placeholders.fill(runbook, {placeholders.ADDRESS: "{{ansible_host}}"})
    notes = []
    error = ansible.fetch_requirements()
    if error:
        notes.append(f"requirements.yml could not be installed: {error}")
    sources, other_arguments = ansible_call.split_arguments(runbook.arguments, files.named)
    limit = ansible_call.select_options(other_arguments, "--limit")
    texts = {ansible_call.VARIABLES_FILE: json.dumps(dict(runbook.variables))}
    user_inventory = _read_user_inventory(ansible, files, sources, limit, texts)

    inventory = InventoryMap(user_inventory, nodes, runbook.groups)
    _require_readable_hosts(files.main, user_inventory, inventory)
    start = files.locate()
    paths = [posixpath.normpath(f"{start}/{path}") for path in files.contents]
    inventory_paths = ansible_call.place_inventories(user_inventory.sources, paths)
    texts |= dict.fromkeys(inventory_paths, json.dumps(inventory.build()))
    arguments = ansible_call.list_arguments(files.main, inventory_paths, other_arguments)
    try:
        playbook = ansible.read_playbook(arguments, texts)
    except InvalidSpec as refusal:
        # Add the notes: a failed installation of requirements may be the cause.
        evidence = [*refusal.evidence, *notes]
        raise InvalidSpec(refusal.what, evidence=evidence, todo=refusal.todo) from None

    omissions = list_limit_omissions(nodes, playbook.within_limit, user_inventory)
    tasks = [task for play in playbook.plays for task in play.tasks]
    made_groups = [_to_group_pattern(task) for task in tasks if task.module == "group_by"]
    _require_answers(runbook, playbook.plays, tasks)
    if isinstance(runbook.interrupt, Cut):
        validation.require_task(runbook.interrupt, files.main, playbook.plays)
    warnings = _require_hosts(files.main, playbook.plays, inventory, made_groups)
    warnings += map(describe_limit, omissions)
    warnings += _list_unused_groups(runbook, files, user_inventory)
    warnings += _require_checked(_list_planned_work(tasks), checked_work)
    notes += _describe_inventory(user_inventory, inventory, playbook.group_variables)
    users = {user for play in playbook.plays for user in play.users}
    return LoadedRunbook(
        files,
        inventory,
        ansible.archives,
        texts,
        arguments,
        ansible.environment,
        users=files.list_users(runbook, also=users),
        made_groups=made_groups,
        notes=notes,
        warnings=warnings,
        omissions=omissions,
        task_count=sum(task.module != "meta" for task in tasks)
        + sum(len(play.handlers) for play in playbook.plays),
    )


def _read_user_inventory(
    ansible: OfflineAnsible,
    files: RunbookFiles,
    sources: Sequence[str],
    limit: Sequence[str],
    texts: Mapping[str, str],
) -> UserInventory:
    """Let Ansible read the user's own inventory. Raise if `sources` name one without hosts."""
    arguments = ansible_call.list_arguments(files.main, sources, limit)
    user_inventory = ansible.read_inventory(arguments, texts)
    if sources and not user_inventory.hosts:
        todo = ["name a file that lists its hosts: an inventory has no network here"]
        raise InvalidSpec(f"Ansible finds no host in {', '.join(sources)}", todo=todo)
    return user_inventory


def _require_readable_hosts(
    main: str, user_inventory: UserInventory, inventory: InventoryMap
) -> None:
    """Raise if Ansible could not read the variables of a host that a node stands in for."""
    for host in inventory.hosts.values():
        error = user_inventory.hosts[host].error
        if error:
            raise offline_ansible.as_refusal(main, error)


def advise_on_group(group: str) -> str:
    """Return advice on how to assign nodes to an inventory group or host with `--group`."""
    name = shlex.quote(group)
    return f"add --group {name}=control-planes, =workers, =all, =none or a node, such as =worker-1"


def _require_runnable_script(runbook: Runbook, name: str, text: str) -> None:
    """Raise if a script has Windows line endings, or prompts for input without `--answer`."""
    if text.partition("\n")[0].endswith("\r"):
        raise InvalidSpec(f"{name} has the line endings of Windows", todo=["save it with LF"])
    prompt = _SHELL_PROMPT.search(text)
    if prompt and runbook.answer is None:
        line = text.count("\n", 0, prompt.start()) + 1
        raise InvalidSpec(f"{name}:{line} prompts for input", todo=[_ADD_ANSWER])


def _check_syntax(files: RunbookFiles, text: str) -> list[str]:
    """Raise if a script, or a file that it sources, has bad syntax. Return a note if unchecked."""
    interpreter = script_syntax.find_interpreter(text)
    if not script_syntax.can_check(interpreter):
        return [f"the syntax of {files.main} was not checked: no check for {interpreter} is here"]
    for path in (files.main, *files.sourced):
        content = files.contents.get(path, b"").decode(errors="replace")
        script_syntax.require_valid(path, content, interpreter)
    return []


def _require_answers(
    runbook: Runbook, plays: Sequence[LoadedPlay], tasks: Sequence[LoadedTask]
) -> None:
    """Raise if the playbook would wait for input that the user has not supplied."""
    for play in plays:
        if play.prompts:
            name = play.prompts[0]
            todo = [f"give its value: --variable {shlex.quote(name)}=VALUE"]
            raise InvalidSpec(f'the play "{play.name}" prompts for {name}', todo=todo)
    if runbook.answer is not None:
        return
    for task in tasks:
        has_duration = not task.arguments.keys().isdisjoint(("seconds", "minutes"))
        if task.module == "pause" and task.is_certain and not has_duration:
            raise InvalidSpec(f'the task "{task.name}" waits for a person', todo=[_ADD_ANSWER])


def _require_hosts(
    main: str, plays: Sequence[LoadedPlay], inventory: InventoryMap, made_groups: Sequence[str]
) -> list[str]:
    """Return a warning for each unknown group. Raise if, as a result, no play has any host."""
    unknown: list[str] = []
    for play in plays:
        unknown += inventory.list_unknown_groups(play.hosts, made_groups)
    unknown = list(dict.fromkeys(unknown))
    if unknown and not any(play.has_hosts for play in plays):
        message = f"{main} is for {', '.join(unknown)}, and no node is in there"
        raise InvalidSpec(message, todo=[advise_on_group(unknown[0])])
    return [f"no node is in {group}; {advise_on_group(group)}" for group in unknown]


def _list_unused_groups(
    runbook: Runbook, files: RunbookFiles, user_inventory: UserInventory
) -> list[str]:
    """Return a warning for each name in `--group` that the runbook never mentions."""
    mentions = [
        *runbook.arguments,
        *runbook.variables.values(),
        *user_inventory.hosts,
        *user_inventory.groups,
    ]
    mentions += [content.decode(errors="replace") for content in files.contents.values()]
    warnings = []
    for name in runbook.groups:
        if not any(name in text for text in mentions):
            warnings.append(f"--group names {name}, which none of the runbook's files has")
    return warnings


def _to_group_pattern(task: LoadedTask) -> str:
    """Return a glob for the groups that a `group_by` task makes: os_* for os_{{ family }}."""
    return re.sub(r"\{[{%].*[}%]\}", "*", task.arguments.get("key", ""))


def _list_planned_work(tasks: Sequence[LoadedTask]) -> list[PlannedWork]:
    planned = []
    for task in tasks:
        for kind in work.find_in_task(task.module, task.arguments, task.loop):
            # An installation never counts as certain, so it causes only a warning: a playbook that
            # sets up a cluster installs packages, too, and may be worth a run.
            is_certain = task.is_certain and kind is not Work.INSTALL
            planned.append(PlannedWork(kind, f'the task "{task.name}"', is_certain))
    return planned


def _require_checked(planned: Sequence[PlannedWork], checked_work: Collection[Work]) -> list[str]:
    """Raise if the runbook is sure to do unchecked work. Return a warning if it may do so."""
    warnings: dict[Work, str] = {}
    for item in planned:
        if item.work in checked_work:
            continue
        problem = f"{item.place} {item.work.value}, which this run would not check"
        if item.is_certain:
            raise InvalidSpec(problem, todo=[item.work.advice])
        warning = f"{problem}, so it cannot pass if that runs; {item.work.advice}"
        warnings.setdefault(item.work, warning)
    return list(warnings.values())


def _describe_inventory(
    user_inventory: UserInventory, inventory: InventoryMap, group_variables: Sequence[str]
) -> list[str]:
    """Return notes that tell the user how the inventory was mapped to the nodes."""
    notes = []
    if inventory.hosts:
        pairs = [f"{key} for {host}" for key, host in inventory.hosts.items()]
        notes.append(f"nodes stand for your hosts: {', '.join(pairs)}")
    elif user_inventory.hosts:
        notes.append("no node stands for a host of yours, so the hosts' own variables are left out")
    replaced = inventory.list_replaced_settings(group_variables)
    if replaced:
        notes.append(f"your connection settings are replaced: {', '.join(replaced)}")
    return notes


def list_limit_omissions(
    nodes: Sequence[InventoryNode], within_limit: Collection[str] | None, inventory: UserInventory
) -> list[Doubt]:
    """Return the nodes that are not `within_limit`, as one omission. Raise if that is all.

    A limit to whole roles is like a play for these roles. A limit to some nodes of a role can hide
    the commonest mistake, which is to take down several of them at once.
    """
    if within_limit is None:
        return []
    left_out = [node for node in nodes if node.name not in within_limit]
    if len(left_out) == len(nodes):
        raise _refuse_empty_limit(inventory)
    if not left_out:
        return []
    text = f"--limit leaves out {', '.join(node.key for node in left_out)}"
    selected_roles = {node.role for node in nodes if node.name in within_limit}
    if any(node.role in selected_roles for node in left_out):
        return [Doubt("limit", f"{text}, so a run on all nodes is not tested", _LIMIT_OMISSION)]
    return [Doubt("roles", f"{text}; the verdict is for a run on the other nodes")]


def describe_limit(omission: Doubt) -> str:
    """Return the warning that precedes a run."""
    if not omission.name:
        return omission.text
    return f"{omission.text}; to pass, widen the limit or add --accept {shlex.quote(omission.name)}"


def _refuse_empty_limit(inventory: UserInventory) -> InvalidSpec:
    if inventory.within_limit:
        host = inventory.within_limit[0]
        todo = [
            f"say what its hosts are, as in --group {shlex.quote(host)}=control-planes or =workers"
        ]
        return InvalidSpec("no node stands for a host that --limit selects", todo=todo)
    todo = ["correct --limit, name its inventory with -i, or define its group with --group"]
    return InvalidSpec("--limit selects no host and no node", todo=todo)
