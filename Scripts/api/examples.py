"""Type-checks the examples of a release, taken from the history, against today's modules."""

import itertools
import json
import pathlib
import posixpath
import subprocess
import tempfile

from .checkout import Checkout

# The mode that git lists for one.
SYMBOLIC_LINK = "120000"


def git(root: pathlib.Path, *arguments: str) -> str:
    result = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise SystemExit(f"{result.stderr.strip()}\nThe check needs the whole history: run `git fetch --unshallow`.")
    return result.stdout


def of_commit(checkout: Checkout, commit: str) -> dict[str, list[str]]:
    """The Swift files of each example that isn't a package, by its directory."""
    paths = git(checkout.root, "ls-tree", "-r", "--name-only", commit, "Examples").splitlines()
    packages = tuple(path.removesuffix("Package.swift") for path in paths if path.endswith("/Package.swift"))
    programs = [path.removesuffix("main.swift") for path in paths if path.endswith("/main.swift")]
    return {
        program: [path for path in paths if path.startswith(program) and path.endswith(".swift")]
        for program in programs
        if not program.startswith(packages)
    }


def source(root: pathlib.Path, commit: str, path: str) -> str:
    """The text of a file in a commit, or of the file that it links to."""
    text = git(root, "show", f"{commit}:{path}")
    if git(root, "ls-tree", commit, path).startswith(SYMBOLIC_LINK):
        return source(root, commit, posixpath.normpath(posixpath.join(posixpath.dirname(path), text)))
    return text


def errors(checkout: Checkout, sources: dict[str, str]) -> list[str]:
    """The compiler's errors for the files of a program outside of the package. Warnings about deprecations are none."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in sources.items():
            (pathlib.Path(folder) / name).write_text(text)
        options = ["-typecheck", "-enable-upcoming-feature", "MemberImportVisibility", *checkout.options]
        return compiler_errors([*options, *sources], folder)


def package_errors(root: pathlib.Path, commit: str, name: str, build: pathlib.Path) -> list[str] | None:
    """The errors of an example that is a package; None if the commit lacks it.

    The modules that it imports come from `build`, the debug build of today's version of that example."""
    listed = git(root, "ls-tree", "-r", "--name-only", commit, f"Examples/{name}/Sources", f"Examples/{name}/Tests")
    if not listed:
        return None
    commands = json.loads((build / "description.json").read_text())["swiftCommands"].values()
    words = next(command["otherArguments"] for command in commands if command["moduleName"] == name)
    options = ["-I", ".", "-I", str(build / "Modules"), "-module-cache-path", str(build / "ModuleCache")]
    options += [word for pair in itertools.pairwise(words) if pair[0] == "-Xcc" for word in pair]
    with tempfile.TemporaryDirectory() as folder:
        targets: dict[str, list[str]] = {}
        for path in listed.splitlines():
            file = pathlib.Path(folder, path)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(git(root, "show", f"{commit}:{path}"))
            targets.setdefault(file.parent.name, []).append(path)
        found = []
        # The program and the tests import the libraries.
        for target in sorted(targets, key=lambda target: target in (name, "Sources", "Tests")):
            module = name if target == "Sources" else target
            action = ["-emit-module", "-wmo", "-enable-testing", "-module-name", module]
            if not any(path.endswith("/main.swift") for path in targets[target]):
                action.append("-parse-as-library")
            found += compiler_errors([*action, *options, *targets[target]], folder)
        return found


def compiler_errors(arguments: list[str], folder: str) -> list[str]:
    command = ["swiftc", "-swift-version", "6", "-diagnostic-style", "llvm", "-suppress-warnings", *arguments]
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if result.returncode == 0:
        return []
    return [line for line in result.stderr.splitlines() if "error: " in line] or [result.stderr]
