"""Type-checks the examples of a release, taken from the history, against today's modules."""

import pathlib
import subprocess
import tempfile

from .checkout import Checkout


def git(checkout: Checkout, *arguments: str) -> str:
    result = subprocess.run(["git", *arguments], cwd=checkout.root, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise SystemExit(f"{result.stderr.strip()}\nThe check needs the whole history: run `git fetch --unshallow`.")
    return result.stdout


def of_commit(checkout: Checkout, commit: str) -> list[str]:
    """The paths of the examples that are a single file of Swift."""
    paths = git(checkout, "ls-tree", "-r", "--name-only", commit, "Examples").splitlines()
    return [path for path in paths if path.endswith("/main.swift") and path.count("/") == 2]


def errors(checkout: Checkout, source: str) -> list[str]:
    """The compiler's errors for a program outside of the package. Warnings about deprecations are none."""
    with tempfile.TemporaryDirectory() as folder:
        (pathlib.Path(folder) / "main.swift").write_text(source)
        command = ["swiftc", "-typecheck", "-swift-version", "6", "-diagnostic-style", "llvm", "-suppress-warnings"]
        command += ["-enable-upcoming-feature", "MemberImportVisibility", *checkout.options, "main.swift"]
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if result.returncode == 0:
        return []
    return [line for line in result.stderr.splitlines() if "error: " in line] or [result.stderr]
