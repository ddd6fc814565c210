"""The files that differ from a base commit, by git."""

import subprocess
from pathlib import Path

from .areas import UsageError


def _git(root: Path, *words: str) -> str | None:
    # The checkout may belong to another user, which git would refuse.
    done = subprocess.run(["git", "-c", f"safe.directory={root}", *words], cwd=root, capture_output=True, text=True)
    return done.stdout if done.returncode == 0 else None


def default_base(root: Path) -> str:
    """The branch that this one will go into. Without one, only uncommitted changes count."""
    return next((name for name in ("origin/main", "main") if _git(root, "merge-base", "HEAD", name)), "HEAD")


def changed_files(root: Path, base: str) -> list[str]:
    """Files that were added, changed or removed since the checkout left `base`, committed or not."""
    if _git(root, "rev-parse", "HEAD") is None:
        raise UsageError(f"{root} is no git checkout, so its changes are unknown. Name an area: make check AREA=NAME")
    fork = _git(root, "merge-base", "--end-of-options", "HEAD", base)
    if fork is None:
        raise UsageError(f"'{base}' is no commit of this history. BASE takes a branch or a commit, such as HEAD~1.")
    changed = _git(root, "diff", "--name-only", "--no-renames", "-z", fork.strip(), "--")
    untracked = _git(root, "ls-files", "--others", "--exclude-standard", "-z")
    if changed is None or untracked is None:
        raise UsageError("git cannot list the changes; `git status` may say why. Or name an area: make check AREA=NAME")
    return sorted(set((changed + untracked).split("\0")) - {""})
