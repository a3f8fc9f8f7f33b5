"""Report the version of kubedrill, with its git commit if that is known.

setup.py imports this module, so it must not depend on any third-party package.
"""

import functools

import kubedrill
from kubedrill.system import paths, shell
from kubedrill.system.errors import CommandFailed, MissingPrerequisite

# The file in which setup.py records the commit of a wheel.
COMMIT_FILE = "COMMIT"


@functools.cache  # a process keeps running the code that it has loaded
def describe() -> str:
    """Return '0.9.0', '0.9.0 (aa708e2)' or '0.9.0 (aa708e2 with changes)'. It may run git."""
    commit = find_commit()
    return f"{kubedrill.__version__} ({commit})" if commit else kubedrill.__version__


def find_commit() -> str:
    """Return 'aa708e2' or 'aa708e2 with changes', or '' if the commit is unknown."""
    root = paths.repository()
    if paths.is_installed():
        file = root / COMMIT_FILE
        return file.read_text().strip() if file.is_file() else ""
    # Without --git-dir, git would describe any repository that encloses a copy of kubedrill.
    git = ["git", "-C", str(root), "--git-dir=.git", "--no-optional-locks"]
    try:
        commit = shell.run([*git, "rev-parse", "--short", "HEAD"], timeout=30).stdout.strip()
        status = shell.run([*git, "status", "--porcelain", "--untracked-files=no"], timeout=30)
    except CommandFailed, MissingPrerequisite:
        return ""
    return f"{commit} with changes" if status.stdout.strip() else commit
