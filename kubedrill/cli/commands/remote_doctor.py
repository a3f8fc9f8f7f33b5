"""Check a cluster that kubedrill did not create: `invoke doctor --context`."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import asdict

from kubedrill.cli.commands.clusters import convert_flags
from kubedrill.config.spec_loader import load
from kubedrill.errors import NotFound
from kubedrill.host.doctor import DoctorFinding, exit_code
from kubedrill.remote import doctor, hosting, rights
from kubedrill.remote.login import Login
from kubedrill.results import stored_words
from kubedrill.terminal.console import Console, note, raw
from kubedrill.terminal.program_name import hinted


def examine(console: Console, context: str, kubeconfig: str, *, allow: str, as_json: bool) -> int:
    """Print what is possible in a cluster that kubedrill did not create;
    return 0 if nothing is missing.
    """
    rights.drills(allow)
    login = _login(context, kubeconfig)
    where = shlex.join(
        ["--context", login.context, *(["--kubeconfig", kubeconfig] if kubeconfig else [])]
    )
    return show_findings(
        console, doctor.examine(login.kubectl, where, on_nodes=allow == rights.BREAK_NODES), as_json
    )


def examine_host(
    console: Console,
    context: str,
    kubeconfig: str,
    size: Mapping[str, str | None],
    *,
    as_json: bool,
) -> int:
    """Print whether a cluster can run the nodes of a lab as pods; return 0 if it can."""
    return show_findings(
        console,
        hosting.examine(_login(context, kubeconfig).kubectl, load(None, convert_flags(size))),
        as_json,
    )


def show_findings(console: Console, findings: Sequence[DoctorFinding], as_json: bool) -> int:
    """Print findings as a table or as JSON; return 1 if one of them is a failure, else 0."""
    if as_json:
        raw(hinted(json.dumps([asdict(finding) for finding in findings], indent=1)) + "\n")
    else:
        rows = [
            (found.verdict, stored_words.current(found.name), found.found, found.follows)
            for found in findings
        ]
        console.table(("", "what", "found", "what follows"), rows)
    return exit_code(findings)


def print_rbac(
    context: str, kubeconfig: str, *, allow: str, user: str, hosting_labs: bool = False
) -> None:
    """Print the objects that give a user all rights for drills, as YAML for `kubectl apply -f -`.

    Args:
        hosting_labs: print the rights for labs whose nodes are pods of this cluster instead.
        user: the name by which the API knows the user, or group:NAME; '' for the user of the
            context.
    """
    needed, kubectl = {**rights.drills(allow), "optional": rights.OPTIONAL}, None
    if hosting_labs or not user:
        try:
            kubectl = _login(context, kubeconfig).kubectl
        except NotFound:
            if not user:
                raise
    if hosting_labs:
        needed = {"labs": hosting.rules(kubectl) if kubectl else hosting.RULES}
    if not user and kubectl:
        user = rights.whoami(kubectl)
        if rights.is_session(user):
            groups = (
                ", ".join(rights.groups(kubectl)) or "none; an access entry of EKS can name some"
            )
            note(
                f"{user} is the name of one session: "
                "after the next login, the permissions may be missing. "
                "Give them to a "
                f"group instead: --user group:NAME (your groups: {groups})"
            )
    raw(rights.rbac(user, (rule for rules in needed.values() for rule in rules)))


def _login(context: str, kubeconfig: str) -> Login:
    """Return the login of a context, which may have asked the user something."""
    login = Login.of(context, kubeconfig)
    login.begin()
    return login
