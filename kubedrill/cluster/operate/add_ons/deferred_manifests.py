"""Apply manifests in the background, through a systemd unit on a control plane.

So `up` need not wait for its add-ons. systemd retries, also after a reboot, until the API has
accepted all manifests, and never runs again after that. If the user later changes or deletes the
objects, they are not restored.
"""

import re
from collections.abc import Sequence
from pathlib import PurePosixPath

from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.operate.health import logs
from kubedrill.system import generated_yaml
from kubedrill.system.terminal.console import Reporter

# Names of two files in the manifests' directory: the marker of success, and the script.
APPLIED_MARKER = "applied"
SCRIPT = "apply.sh"
_KUBECTL = "kubectl --kubeconfig=/etc/kubernetes/admin.conf"
# Commands for the script. `{}` stands for the path of a manifest.
_APPLY = f"{_KUBECTL} apply --validate=false -f {{}}"
# Creates missing objects, and leaves existing ones as they are.
_CREATE = (
    f"said=$({_KUBECTL} create --save-config --validate=false -f {{}} 2>&1) || "
    """if echo "$said" | grep -v -e ' created$' -e '(AlreadyExists)' -e '^Warning'; then exit 1; fi"""  # noqa: E501
)
# Retries are normal: MetalLB's address pool needs CRDs that the previous manifest defines.
_UNIT = """\
[Unit]
Description=Apply the manifests in {directory}
ConditionPathExists=!{directory}/{applied}
StartLimitIntervalSec=1h
StartLimitBurst=200

[Service]
ExecStart=/bin/sh {directory}/{script}
Restart=on-failure
RestartSec=1

[Install]
WantedBy=multi-user.target
"""


def apply(node: Node, directory: str, manifests: Sequence[str]) -> None:
    """Store manifests in a directory of a control plane, and begin to apply them in their order."""
    store(node, directory, manifests)
    start(node, directory)


def store(node: Node, directory: str, manifests: Sequence[str]) -> None:
    """Store manifests as 0.yaml, 1.yaml and so on, so that `start` or `finish` can apply them."""
    files = [File(f"{directory}/{number}.yaml", text) for number, text in enumerate(manifests)]
    node.write([*files, *_service_files(directory, _APPLY, [file.path for file in files])])


def finish(node: Node, directory: str, add_on_name: str, console: Reporter) -> None:
    """Restart the systemd unit of a directory, unless its manifests were already applied."""
    # {file name: content} of all files in the node's directory.
    texts = {
        PurePosixPath(path).name: text
        for path, text in logs.texts_of(node.read_tree(directory)).items()
    }
    manifests = sorted(name for name in texts if re.fullmatch(r"\d\.yaml", name))
    if APPLIED_MARKER in texts or not manifests:
        return
    # An older release stored these manifests, without a script or a marker. Find out whether they
    # were applied. If not, create only the missing objects.
    if SCRIPT not in texts:
        if _was_applied(node, texts[manifests[-1]]):
            node.write([File(f"{directory}/{APPLIED_MARKER}", "")])
            return
        node.write(
            _service_files(directory, _CREATE, [f"{directory}/{name}" for name in manifests])
        )
    console.say(f"finishing the installation of {add_on_name}")
    start(node, directory)


def _was_applied(node: Node, manifest: str) -> bool:
    """Return whether the last object of a manifest exists, or existed until the user removed it."""
    # Ignore StorageClasses: `up` creates them in advance, so their existence proves nothing.
    documents = [
        document
        for document in generated_yaml.load_all(manifest)
        if document and document["kind"] != "StorageClass"
    ]
    kind = documents[-1]["kind"].lower()
    metadata = documents[-1]["metadata"]
    name = metadata["name"]
    applied_line = f"^{kind}[.a-z]*/{name} (created|configured|unchanged)$"
    get_object = ["kubectl", "--namespace", metadata["namespace"], "get", kind, name]
    search_journal = ["journalctl", "--quiet", "--identifier=sh", f"--grep={applied_line}"]
    return any(
        node.run(command, check=False, show=False, timeout=60).status == 0
        for command in (get_object, search_journal)
    )


def _unit_name(directory: str) -> str:
    return f"kubedrill-apply-{PurePosixPath(directory).name}.service"


def _service_files(directory: str, command: str, paths: Sequence[str]) -> list[File]:
    """Return the systemd unit, and the script that runs `command` for each manifest in `paths`."""
    lines = [
        "set -e",
        *(command.format(path) for path in paths),
        f"touch {directory}/{APPLIED_MARKER}",
    ]
    unit = _UNIT.format(directory=directory, applied=APPLIED_MARKER, script=SCRIPT)
    return [
        File(f"/etc/systemd/system/{_unit_name(directory)}", unit),
        File(f"{directory}/{SCRIPT}", "\n".join(lines) + "\n"),
    ]


def start(node: Node, directory: str) -> None:
    """Begin to apply the manifests of a directory."""
    # --no-reload saves time. It is safe because the unit's text never changes.
    unit = _unit_name(directory)
    script = (
        f"rm -f {directory}/{APPLIED_MARKER}; systemctl reset-failed {unit} 2>/dev/null; "
        f"systemctl enable --quiet --no-reload {unit} && systemctl restart --no-block {unit}"
    )
    node.run(["sh", "-c", script])
