"""Builds the examples that need other packages. They take turns in one package, so the library is compiled once.

As a program, it builds the example that its argument names, and checks the previous release's version of it."""

import os
import re
import shutil
import subprocess
import sys

from .publishing import ROOT

FOLDER = ROOT / ".build/examples"
PRODUCTS = FOLDER / ".build/debug"


def rebuild() -> None:
    # Other flags would compile the library again, so they don't depend on the caller.
    environment = {name: value for name, value in os.environ.items() if name != "RAFT_STRICT"} | {"WHOLE_MODULES": "1"}
    subprocess.run([ROOT / "Scripts/build.sh", "--build-tests"], cwd=FOLDER, env=environment, check=True)


def build(name: str) -> None:
    """Replaces the former example with this one, and builds it. The former's programs stay in PRODUCTS."""
    for part in ("Sources", "Tests"):
        shutil.rmtree(FOLDER / part, ignore_errors=True)
    ignored = shutil.ignore_patterns(".build", "*.resolved")
    shutil.copytree(ROOT / "Examples" / name, FOLDER, ignore=ignored, dirs_exist_ok=True)
    manifest = FOLDER / "Package.swift"
    # All get the default traits, which are flags too.
    manifest.write_text(re.sub(r'(path: "\.\./\.\."), traits: \[\]', r"\1", manifest.read_text()))
    rebuild()
    subprocess.run([sys.executable, "-m", "api", "--package", name, FOLDER], check=True)


if __name__ == "__main__":
    build(sys.argv[1])
