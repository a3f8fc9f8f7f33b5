"""`--ansible`: its values, the note on the host's Ansible, and advice if a playbook is refused."""

from pathlib import Path

import pytest
import run_world
import runbook_world as worlds

from kubedrill.api import RunbookCheck
from kubedrill.production.runbook import offline_ansible
from kubedrill.production.runbook.ansible_versions import installed
from kubedrill.production.runbook.ansible_versions.releases import RELEASES
from kubedrill.production.runbook.runbook import from_flags
from kubedrill.system.errors import InvalidSpec

world = run_world.world  # a fixture
runbook_world = worlds.runbook_world  # a fixture


@pytest.mark.parametrize(("flag", "version"), [(None, "2.18"), ("2.16", "2.16")])
def test_the_flag_chooses(flag: str | None, version: str) -> None:
    runbook = from_flags("a.sh", "", [], [], False, False, ansible=flag)
    assert runbook
    assert runbook.ansible == version


@pytest.mark.parametrize(
    ("file", "on_nodes", "version", "message"),
    [
        ("a.yml", False, "2.17", "2.16, 2.18, 2.22"),
        ("a.yml", False, "", "has no version ''"),
        (None, False, "2.16", "lacks --runbook"),
        ("a.sh", True, "2.16", "leave out --ansible"),
    ],
)
def test_a_wrong_flag_is_refused(
    file: str | None, on_nodes: bool, version: str, message: str
) -> None:
    with pytest.raises(InvalidSpec, match=message):
        from_flags(file, "", [], [], on_nodes, False, ansible=version)


def test_each_release_is_pinned_for_both_architectures() -> None:
    for minor, release in RELEASES.items():
        assert release.core.startswith(f"{minor}.")
        assert f"ansible-core=={release.core} --hash=sha256:" in release.format_requirements()
        assert set(release.python) in (set(), {"amd64", "arm64"})


@pytest.mark.parametrize(
    ("names", "version"),
    [
        (["python3.12/site-packages/ansible_core-2.21.3.dist-info"], "2.21"),
        (["python3/dist-packages/ansible-2.9.6.egg-info"], "2.9"),
        (
            [
                "python3/dist-packages/ansible_core-2.14.3.egg-info",
                "python3/dist-packages/ansible-7.3.0.egg-info",
                "python3/dist-packages/ansible_runner-2.3.1.dist-info",
            ],
            "2.14",
        ),
        (
            [
                "python3.11/site-packages/ansible_core-2.16.1.dist-info",
                "python3.12/site-packages/ansible_core-2.20.1.dist-info",
            ],
            None,
        ),
        ([], None),
    ],
)
def test_the_installed_version_is_found_behind_a_link(
    tmp_path: Path, names: list[str], version: str | None
) -> None:
    command = tmp_path / "venv" / "bin" / "ansible-playbook"
    command.parent.mkdir(parents=True)
    command.touch(mode=0o755)
    for name in names:
        (tmp_path / "venv" / "lib" / name).mkdir(parents=True)
    (tmp_path / "ansible-playbook").symlink_to(command)
    assert installed.find_version(str(tmp_path)) == version


@pytest.mark.parametrize(
    ("version", "ending"),
    [
        ("2.9", "for the nearest version, add --ansible 2.16"),
        ("2.16", "for the same version, add --ansible 2.16"),
        ("2.17", "the nearest that --ansible offers"),
        ("2.19", "add --ansible 2.22"),
        ("2.30", "add --ansible 2.22"),
    ],
)
def test_another_installed_version_gets_a_note(version: str, ending: str) -> None:
    (note,) = installed.list_notes("2.18", version)
    assert note.endswith(ending)


@pytest.mark.parametrize("version", ["2.18", None])
def test_the_same_version_or_none_gets_no_note(version: str | None) -> None:
    assert not installed.list_notes("2.18", version)


@pytest.mark.parametrize(
    ("error", "chosen", "flags"),
    [
        ("couldn't resolve module/action 'a'", "2.18", "--ansible 2.16 or --ansible 2.22"),
        ("ansible.builtin.include has been removed.", "2.18", "--ansible 2.16"),
        ("ansible.builtin.include has been removed.", "2.16", ""),
        ("the role 'a' was not found", "2.18", ""),
    ],
)
def test_a_refusal_names_the_versions_that_may_help(error: str, chosen: str, flags: str) -> None:
    todo = offline_ansible.as_refusal("a.yml", error, chosen).todo
    advice = [line.partition("add ")[2] for line in todo if "--ansible" in line]
    assert "".join(advice) == flags


@pytest.mark.parametrize(("script", "core"), [("ansible all -m ping", "2.16."), ("true", "")])
def test_a_run_names_its_ansible_if_it_uses_one(
    runbook_world: worlds.RunbookWorld,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    script: str,
    core: str,
) -> None:
    (tmp_path / "lib/python3/dist-packages/ansible_core-2.21.3.dist-info").mkdir(parents=True)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "ansible-playbook").touch(mode=0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    runbook = runbook_world.script(ansible="2.16")
    runbook.file.write_text(script)
    lab = runbook_world.create_lab()
    with RunbookCheck(lab, runbook, runbook_world.tools):
        assert lab.record.facts.get("ansible-core", "")[:5] == core
        assert any("add --ansible 2.22" in note for note in lab.record.notes) == bool(core)
