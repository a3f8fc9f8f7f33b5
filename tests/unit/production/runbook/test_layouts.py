"""The command line decides which files and hosts a runbook gets, in the usual layouts."""

import configparser
import io
import shutil
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from kubedrill.cli.commands import runbook as runbook_command
from kubedrill.cluster.loading import spec_loader
from kubedrill.drill.judge.findings import omissions
from kubedrill.production.runbook import ansible_call, files, loading, prepare_file
from kubedrill.production.runbook.inventory import (
    InventoryMap,
    InventoryNode,
    UserHost,
    UserInventory,
)
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec

PLAY = "- hosts: all\n"
NODES = [
    InventoryNode(f"lab-{key}", key, key.rpartition("-")[0], "192.0.2.1")
    for key in ("control-plane-1", "worker-1", "worker-2")
]


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The user's shell is in ~/ops."""
    (tmp_path / "ops").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path / "ops")


def write(texts: dict[str, str], *arguments: str, prepare: Path | None = None) -> Runbook:
    """Write files, of which the first is the runbook."""
    for path, text in texts.items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(text)
    return Runbook(Path(next(iter(texts))).absolute(), arguments, prepare=prepare)


def list_packed(runbook: Runbook) -> set[str]:
    with tarfile.open(fileobj=io.BytesIO(files.collect(runbook).pack())) as tar:
        return set(tar.getnames())


def load(runbook: Runbook) -> loading.LoadedRunbook:
    return loading.load(runbook, files.collect(runbook), NODES, (), print)


@pytest.mark.parametrize("words", ["-i ../hosts", "-bi~/hosts", "--inventory-f=~/hosts"])
def test_an_inventory_brings_its_variables_and_nothing_else(words: str) -> None:
    wanted = {"plays/a.yml": PLAY, "../hosts": "", "../group_vars/all": "", "../host_vars/a": ""}
    runbook = write({**wanted, "../diary": "", "notes": ""}, *words.split())
    assert list_packed(runbook) == {"ops/plays/a.yml", "hosts", "group_vars/all", "host_vars/a"}


def test_a_relative_path_starts_in_the_users_shell() -> None:
    texts = {"plays/a.yml": PLAY, "plays/v.yml": "", "v.yml": ""}
    runbook = write(texts, "--extra-vars=@v.yml", "-e", "a=b")
    found = files.collect(runbook)
    _, others = ansible_call.split_arguments(runbook.arguments, found.named)
    assert others == ["-e", "@../v.yml", "-e", "a=b"]
    assert found.locate("../v.yml") == f"{ansible_call.FILES_DIR}/v.yml"


def test_an_inventory_brings_linked_variables_but_no_home() -> None:
    runbook = write({"plays/a.yml": PLAY, "prod/hosts": "", "shared/all": ""}, "-i", "prod")
    Path("prod/group_vars").symlink_to("../shared")
    Path("prod/host_vars").symlink_to(Path.home())
    assert list_packed(runbook) == {"plays/a.yml", "prod/hosts", "prod/group_vars", "shared/all"}


@pytest.mark.parametrize(
    ("path", "reason"), [("~", "would go along"), ("..", "would go along"), ("no", "not exist")]
)
def test_an_unusable_inventory_is_refused(path: str, reason: str) -> None:
    with pytest.raises(InvalidSpec, match=reason):
        files.collect(write({"a.yml": PLAY}, "-i", path))


@pytest.mark.thorough
def test_a_virtual_environment_stays_behind_and_a_large_directory_is_named() -> None:
    runbook = write({"a.yml": PLAY, "env/pyvenv.cfg": "", "old/dumps/a": "", "old/dumps/b": ""})
    assert files.collect(runbook).left_out == {"env": "a virtual environment"}
    for name in "abc":
        with Path("old/dumps", name).open("wb") as sparse:
            sparse.truncate(files.MAX_MIB * 2**19)
    with pytest.raises(InvalidSpec, match=r"largest part is \S+/ops/old/dumps\b"):
        files.collect(runbook)


@pytest.mark.parametrize(
    ("setting", "arguments", "variable"),
    [
        ("VAULT_PASSWORD_FILE: ~/ops/pass ; mine", "", ""),
        ("vault_password_file = $HOME/link", "", ""),
        ("vault_identity_list = a@prompt,\n  b@{{CWD}}/pass", "", ""),
        ("", "--vault-id prod@pass", ""),
        ("", "--vault-pass=../link", ""),
        ("", "", "ANSIBLE_VAULT_PASSWORD_FILE"),
        ("", "", "ANSIBLE_VAULT_IDENTITY_LIST"),
    ],
)
def test_no_spelling_copies_the_password_of_a_vault(
    monkeypatch: pytest.MonkeyPatch, setting: str, arguments: str, variable: str
) -> None:
    texts = {"a.yml": PLAY, "ansible.cfg": setting, "pass": "s3same\n", "pass.old": "s3same"}
    runbook = write(texts, *arguments.split())
    Path("../link").symlink_to("ops/pass")
    if variable:
        monkeypatch.setenv(variable, "pass")
    assert list_packed(runbook) == {"a.yml", "ansible.cfg"}
    assert ansible_call.split_arguments(runbook.arguments) == ([], [])


@pytest.mark.parametrize(
    ("text", "arguments", "variable"),
    [
        ("become_password_file = pass", "", ""),
        ("connection_password_file: ~/link", "", ""),
        ("", "--become-password-file pass", ""),
        ("", "--become-pass-file=../link", ""),
        ("", "--connection-password-file pass", ""),
        ("", "--conn-pass pass", ""),
        ("", "", "ANSIBLE_BECOME_PASSWORD_FILE"),
        ("", "", "ANSIBLE_CONNECTION_PASSWORD_FILE"),
        ("", "", "SUDO_ASKPASS"),
        ("export SSH_ASKPASS=$HERE/pass", "", ""),
        ("ansible-playbook --become-pass-file 'pass' a.yml", "", ""),
        ("sshpass -f pass ssh anna", "", ""),
        ("ansible_become_pass: {{ lookup('file', 'pass') }}", "", ""),
        ("ansible_password: {{ lookup('ansible.builtin.file', playbook_dir + '/pass') }}", "", ""),
    ],
)
def test_a_dummy_replaces_the_password_of_a_login(
    monkeypatch: pytest.MonkeyPatch, text: str, arguments: str, variable: str
) -> None:
    runbook = write({"a.yml": PLAY, "ansible.cfg": text, "pass": "s3same\n"}, *arguments.split())
    Path("../link").symlink_to("ops/pass")
    if variable:
        monkeypatch.setenv(variable, "pass")
    found = files.collect(runbook)
    assert found.left_out == {"pass": "a password for ssh or sudo"}
    assert b"s3same" not in found.pack()
    assert "pass" in list_packed(runbook)
    assert ansible_call.split_arguments(runbook.arguments) == ([], [])


def test_other_options_for_logins_are_passed_on() -> None:
    arguments = ["--become", "--become-user", "etcd", "--connection", "ssh", "--conn=ssh"]
    assert ansible_call.split_arguments(arguments) == ([], arguments)


def test_ansible_looks_for_no_password_of_a_login() -> None:
    settings = "[defaults]\nbecome_password_file = ~/a\nforks = 3\nCONNECTION_PASSWORD_FILE: ~/b\n"
    found = files.collect(write({"a.yml": PLAY, "ansible.cfg": settings}))
    copy = configparser.ConfigParser()
    copy.read_string(found.contents["ansible.cfg"].decode())
    assert dict(copy["defaults"]) == {"forks": "3"}


def test_a_script_names_a_password_and_no_other_file() -> None:
    text = "ANSIBLE_VAULT_PASSWORD_FILE=a play -e @v.yml \\\n  v.yml --vault-id x@b v.yml"
    runbook = write({"run.sh": text, "a": "one", "b": "two", "v.yml": "three"})
    assert list_packed(runbook) == {"run.sh", "v.yml"}


def test_a_password_within_another_file_is_refused() -> None:
    texts = {"a.yml": PLAY, "../pass": "a-made-up-password", "notes": "use a-made-up-password"}
    with pytest.raises(InvalidSpec, match="notes contains the password of a vault"):
        files.collect(write(texts, "--vault-password-file", "~/pass"))


@pytest.mark.parametrize(
    "text",
    [
        'source "$(dirname "$0")/../lib/a.sh"',
        '. "${BASH_SOURCE%/*}"/../lib/a.sh || exit',
        'D="$(cd -- "$(dirname "${BASH_SOURCE[0]}")" &>/dev/null && pwd)"\n. "${D}/../lib/a.sh"',
        'R=$(dirname "$(dirname "$(readlink -f "$0")")")\nif true; then . $R/lib/a.sh; fi',
        "source lib/a.sh",
    ],
)
def test_a_script_gets_what_it_sources(text: str) -> None:
    library = {"lib/a.sh": '. "$(dirname "$BASH_SOURCE")/b.sh"', "lib/b.sh": "", "lib/c.sh": ""}
    runbook = write({"bin/run.sh": text, **library})
    assert list_packed(runbook) == {"bin/run.sh", "lib/a.sh", "lib/b.sh"}
    assert not load(runbook).warnings


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (". ../lib/no.sh", "run.sh:1 sources ../lib/no.sh, which does not exist"),
        (". ../.env", "../.env, which stays behind (hidden)"),
        (". ~/a.sh", "~/a.sh, which is not copied"),
        (". $LIBRARY/a.sh", "$LIBRARY/a.sh, a path that only a run can tell"),
        ("# . a\nssh n 'true; . b'\ncat <<E\n. c\nE\n. /etc/os-release; find . -name d", ""),
    ],
)
def test_a_sourced_file_that_is_missing_is_named(text: str, warning: str) -> None:
    loaded = load(write({"run.sh": text, "../.env": "", "../a.sh": ""}))
    assert list(loaded.files.contents) == ["run.sh"]
    assert [warning in message for message in loaded.warnings] == ([True] if warning else [])


def test_a_preparation_gets_what_it_sources() -> None:
    texts = {"bin/run.sh": "", "setup/a.sh": '. "$(dirname "$0")/../lib.sh"', "lib.sh": ""}
    runbook = write(texts, prepare=Path("setup/a.sh").absolute())
    step = prepare_file.load(runbook, files.collect(runbook), NODES, print)
    assert step.loaded.files.main == ".prepare/setup/a.sh"
    assert ".prepare/lib.sh" in step.loaded.files.contents


@pytest.mark.parametrize(
    "text", ["touch ran\nif true; then", "#!/usr/bin/env python3\nopen('ran', 'w')\nif", ". ./b.sh"]
)
def test_bad_syntax_is_refused_and_nothing_runs(text: str) -> None:
    with pytest.raises(InvalidSpec, match=r"has a syntax error"):
        load(write({"run.sh": text, "b.sh": "touch ran\ndone"}))
    assert not Path("ran").exists()


def test_the_interpreter_decides_what_is_bad_syntax() -> None:
    assert not load(write({"a": "#!/bin/bash\nshopt -s extglob\nls !(a); b=(1)"})).notes
    assert not load(write({"a": "#!/usr/bin/python3\nprint('a')"})).notes
    assert "was not checked" in load(write({"a": "#!/usr/bin/perl\nif ("})).notes[0]
    if shutil.which("dash"):
        with pytest.raises(InvalidSpec, match="#!/bin/bash"):
            load(write({"a": "#!/bin/sh\nb=(1)"}))


@pytest.mark.parametrize(
    ("given", "place", "work"),
    [
        ("roles/patch", "ops", {"roles": ["patch"]}),
        ("roles/patch/tasks/main.yml", "ops", {"roles": ["patch"]}),
        ("alone/tasks/main.yml", "alone", {"roles": ["{{ playbook_dir }}"]}),
        ("steps.yml", "ops", {"tasks": [{"import_tasks": "steps.yml"}]}),
    ],
)
def test_a_role_is_shown_its_playbook(given: str, place: str, work: dict[str, object]) -> None:
    paths = ("roles/patch/tasks/main.yml", "alone/tasks/main.yml", "steps.yml")
    write(dict.fromkeys(paths, "- {name: Reboot, reboot: {msg: !unsafe a}}"))
    with pytest.raises(InvalidSpec, match="not a playbook") as refusal:
        files.collect(Runbook(Path(given)))
    assert f"/{place}/rehearsal.yml" in refusal.value.todo[0]
    assert yaml.safe_load(refusal.value.todo[1])[0].items() >= work.items()


@pytest.mark.parametrize(
    ("within_limit", "hosts"),
    [
        (["pm", "pw1", "pw2"], ["pm", "pw1", "pw2"]),
        (["pw2"], ["pm", "pw2", "pw1"]),
        (["dm", "dw"], ["dm", "dw", "dw"]),
    ],
)
def test_the_limit_chooses_the_hosts(within_limit: list[str], hosts: list[str]) -> None:
    user_hosts = {
        name: UserHost([name[0], "masters" if name[1] == "m" else "workers"])
        for name in ("dm", "dw", "pm", "pw1", "pw2")
    }
    inventory = UserInventory(hosts=user_hosts, within_limit=within_limit)
    assert list(InventoryMap(inventory, NODES, {}).hosts.values()) == hosts


@pytest.mark.parametrize(
    ("keys", "left_out", "needs_accept"),
    [
        (["worker-1", "worker-2"], "control-plane-1;", False),
        (["control-plane-1", "worker-1"], "worker-2,", True),
    ],
)
def test_a_limit_to_a_part_of_a_role_cannot_pass_unaccepted(
    keys: list[str], left_out: str, needs_accept: bool
) -> None:
    (omission,) = loading.list_limit_omissions(
        NODES, [f"lab-{key}" for key in keys], UserInventory()
    )
    assert f"leaves out {left_out}" in omission.text
    required = omissions.list_requirements(omissions.rate([omission], ()), [])
    assert omissions.list_open(required) == (["limit"] if needs_accept else [])


def test_a_dry_run_without_ansible_says_that_it_checked_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(loading, "load", Mock(side_effect=dry_run.Stopped("fetch Ansible", ())))
    runbook = write({"a.yml": PLAY})
    console = Mock()
    spec = spec_loader.load(None, {})
    with pytest.raises(dry_run.Stopped):
        runbook_command._load_runbook(console, runbook, files.collect(runbook), spec, ())
    assert "a.yml was NOT checked" in console.say.call_args.args[0]


def test_a_limit_without_nodes_is_refused() -> None:
    with pytest.raises(InvalidSpec, match="--group anna="):
        loading.list_limit_omissions(NODES, [], UserInventory(within_limit=["anna"]))
