"""What a node's programs understand.

A fake node fails a test that calls a program which no node has, or wrongly.

The tables are taken from the programs' `--help`, not from kubedrill, so a wrong command cannot
agree with itself.
"""

import functools
import itertools
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

# Commands with the flags that kubedrill uses. `=` marks a flag with a value. Flags of a command are
# those of its subcommands, too.
_COMMANDS = """
crictl
crictl exec
crictl inspect --output= --template=
crictl inspecti --quiet
crictl inspectp --output= --template=
crictl pods --name= --namespace= --quiet --state=
crictl ps --all --label= --name= --output= --quiet --state=
crictl pull
crictl rmi
crictl stop --timeout=
crictl stopp
ctr --namespace=
ctr content get
ctr images export --local --platform=
ctr images delete --sync
ctr images import --label= --local --platform=
ctr images list --quiet
ctr images pull
ctr images tag --force --local
ctr tasks ps
etcdctl --cacert= --cert= --command-timeout= --dial-timeout= --endpoints= --key= -w=
etcdctl endpoint health --cluster
etcdctl endpoint status --cluster --write-out=
etcdctl get --consistency= --keys-only --prefix --rev=
etcdctl member add --peer-urls=
etcdctl member list --consistency=
etcdctl member remove
etcdctl move-leader
etcdctl snapshot save
etcdctl version
kubeadm certs renew --config=
kubeadm config images list --kubernetes-version=
kubeadm config validate --config=
kubeadm init --config= --skip-phases= --upload-certs
kubeadm init phase --config= --kubeconfig= --upload-certs
kubeadm join --config= --skip-phases=
kubeadm kubeconfig user --client-name= --config= --org=
kubeadm token create --description= --ttl=
kubeadm upgrade apply --config= --yes
kubeadm upgrade node --config=
kubeadm upgrade plan --config=
kubeadm version --output=
kubectl --kubeconfig= --namespace= --request-timeout= --server= -n=
kubectl annotate --overwrite
kubectl api-resources --namespaced --output= --verbs=
kubectl apply --filename= --force-conflicts --server-side --validate= -f=
kubectl cordon
kubectl auth whoami -o=
kubectl create --dry-run= --validate= -f= -o=
kubectl create poddisruptionbudget --max-unavailable= --selector=
kubectl delete --wait= --all --all-namespaces --cascade= --field-selector= --force --grace-period= --ignore-not-found\
 --now --raw= --selector= --timeout= -f=
kubectl drain --delete-emptydir-data --dry-run= --force --ignore-daemonsets --pod-selector= --timeout=
kubectl exec -i
kubectl get --all-namespaces --field-selector= --ignore-not-found --output= --raw= --selector= -A -l= -o= -f=
kubectl label --all --overwrite
kubectl patch --patch= --subresource= --type=
kubectl replace --raw= -f=
kubectl rollout restart
kubectl rollout status --timeout=
kubectl run --dry-run= --image=
kubectl scale --replicas=
kubectl set env
kubectl set image
kubectl taint --overwrite
kubectl uncordon
kubectl version --output=
kubectl wait --for= --selector= --timeout=
"""  # noqa: E501
# Programs of the node image, and words of the shell, that need no table: each is called in a few
# simple ways.
_OTHERS = """
containerd dpkg dpkg-deb eval mktemp trap
[ awk base64 break cat cd chmod cmp command continue cp curl cut date df du echo exit fallocate false find grep hostname
ip iptables journalctl jq kill ln logger ls mkdir mount mv nft openssl paste pgrep pidof pkill printf ps read readlink
return rm rmdir sed set setsid sha256sum sleep socat sort split stat sync systemctl systemd-run tail tar tc test time
timeout touch tr true umask umount unshare wait wc kubedrill-at-once kubedrill-bootstrap-objects
find findmnt mountpoint realpath systemd-detect-virt shift ip6tables
basename dpkg-query id ldconfig nsenter ss ssh ssh-keygen systemd-sysusers comm flock conntrack tac nping env sh
busctl apt-get xargs update-ca-certificates zcat
"""  # noqa: E501
# The phases in the order of `kubeadm init --help` and `kubeadm join --help`, which hides
# check-etcd.
_PHASES = {
    "init": "preflight certs kubeconfig etcd control-plane/apiserver "
    "control-plane/controller-manager "
    "control-plane/scheduler kubelet-start wait-control-plane upload-config upload-certs "
    "mark-control-plane "
    "bootstrap-token kubelet-finalize addon/coredns addon/kube-proxy show-join-command",
    "join": "preflight control-plane-prepare/download-certs control-plane-prepare/certs "
    "control-plane-prepare/kubeconfig control-plane-prepare/control-plane check-etcd "
    "kubelet-start etcd-join "
    "kubelet-wait-bootstrap control-plane-join wait-control-plane",
}
# Words before a command, words instead of one, and commands with the number of words before another
# command.
_BEFORE = {"!", "{", "do", "elif", "else", "exec", "if", "then", "until", "while"}
_INSTEAD = {":", "}", "case", "done", "esac", "fi", "for"}
_AROUND = {"crictl exec": 3, "setsid": 1, "time": 1, "timeout": 2, "unshare --mount": 2}
# In scripts: a comment, the beginning of a function, and arithmetic with up to two pairs of
# parentheses in it.
_NO_COMMAND = re.compile(
    r"^\s*#.*|\w+\(\)|\$\(\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)\)", re.MULTILINE
)
_HERE_DOCUMENT = re.compile(r"(?ms)<<([A-Z]+)$.*?^\1$")


def check(argv: Sequence[str]) -> None:
    """Raise AssertionError if a node has no such program,
    or the program does not know its arguments.
    """
    _check_once(tuple(argv))


@functools.cache  # splitting a script takes milliseconds, and a wait runs it again and again
def _check_once(argv: tuple[str, ...]) -> None:
    for command in commands(argv):
        if problem := _problem(command):
            advice = f"if a node has it (see its --help), add it to {Path(__file__).name}"
            raise AssertionError(f"{problem}: {' '.join(command)}\n{advice}")


def phases(argv: Sequence[str]) -> set[str]:
    """Return the phases that `kubeadm init` or `kubeadm join` runs; of all other commands none."""
    if argv[0] != "kubeadm" or argv[1] not in _PHASES:
        return set()
    known = _PHASES[argv[1]].split()
    if argv[2] == "phase":
        named = "/".join(
            itertools.takewhile(lambda word: not word.startswith("-"), argv[3:])
        ).removesuffix("/all")
        return {one for one in known if f"{one}/".startswith(f"{named}/")}
    skipped = {
        name for word in argv if word.startswith("--skip-phases=") for name in word[14:].split(",")
    }
    assert skipped <= {*known}, f"kubeadm has no phases {skipped - {*known}}"
    return {*known} - skipped


@functools.cache
def _flags() -> Mapping[str, Mapping[str, bool]]:
    """Return the flags of each command, and whether each has a value."""
    found: dict[str, dict[str, bool]] = {}
    for line in _COMMANDS.strip().splitlines():
        command, *flags = line.split(" -")
        found[command] = {f"-{flag.rstrip('=')}": flag.endswith("=") for flag in flags}
    return found


def _problem(command: Sequence[str]) -> str:
    """Return what is wrong with a command, as its program would say it; empty if nothing is."""
    program, *words = command
    if program not in {one.split()[0] for one in _flags()}:
        return (
            ""
            if "/" in program or "$" in program or program in _OTHERS.split()
            else f"{program}: not found"
        )
    left, flags, named = iter(words), dict(_flags().get(program, {})), program
    for word in left:
        flag = word.partition("=")[0]
        if word == "--":
            break
        if not word.startswith("-") or word == "-":
            if any(f"{one} ".startswith(f"{named} {word} ") for one in _flags()):
                named = f"{named} {word}"
                flags |= _flags().get(named, {})
        elif flag not in flags:
            return f"unknown flag {flag} of {named}"
        elif flags[flag] and "=" not in word and next(left, None) is None:
            return f"flag needs an argument: {flag}"
    return "" if " " in named and named in _flags() else f"unknown command of {program}"


def commands(argv: Sequence[str]) -> Iterator[Sequence[str]]:
    """Return a command and all that it contains: those of a shell script,
    or the one that runs in a container.
    """
    if [*argv] == ["sh"]:  # with its script as input
        return
    if argv[0] in ("sh", "bash") and argv[1] == "-c":
        own = re.findall(r"(\w+)\(\)", argv[2])
        yield from itertools.chain.from_iterable(
            commands(one) for one in _script(argv[2]) if one[0] not in own
        )
        return
    count = next(
        (count for first, count in _AROUND.items() if f"{' '.join(argv)} ".startswith(f"{first} ")),
        len(argv),
    )
    yield argv[:count]
    if argv[count:]:
        yield from commands(argv[count:])
    if argv[0] == "kubedrill-at-once":
        yield from itertools.chain.from_iterable(commands(shlex.split(line)) for line in argv[1:])


def _script(text: str) -> Iterator[list[str]]:
    """Return the commands of a shell script, but not those within double quotes."""
    text = _HERE_DOCUMENT.sub("", text)
    lexer = shlex.shlex(
        _NO_COMMAND.sub("", text.replace("\\\n", " ")), posix=True, punctuation_chars="();<>|&\n"
    )
    lexer.whitespace, lexer.whitespace_split, lexer.commenters = " \t", True, ""
    around: list[list[str]] = []
    words: list[str] = []
    for token in itertools.chain(lexer, ";"):
        if not token or not set(token) <= set("();<>|&\n"):
            words.append(token)
        elif token[0] in "<>":
            next(lexer)  # the file
        else:
            for sign in token:
                if sign == "(":  # of $(...), whose output is a word of the command around it
                    around.append(words)
                    words = []
                    continue
                found = list(
                    itertools.dropwhile(
                        lambda word: word in _BEFORE or re.match(r"\w+=|\d$", word), words
                    )
                )
                if found and found[0] not in _INSTEAD:
                    yield found
                words = around.pop() if sign == ")" and around else []
