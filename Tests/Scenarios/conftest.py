"""The fixtures of the files `test_*.py`. `Scripts/python.sh -m pytest FILE` runs one of them."""

import os
import shlex
from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def raftnode() -> Path:
    """The executable under test: the one that RAFTNODE names, or the debug build."""
    path = Path(os.environ.get("RAFTNODE") or Path(__file__).parents[2] / ".build/debug/raftnode").resolve()
    if not path.is_file():
        pytest.exit(f"{path} doesn't exist: run 'make build', or set RAFTNODE to an executable", returncode=1)
    return path


@pytest.fixture(scope="session")
def small(raftnode: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The executable with 1 GiB of memory, of which clients may use 128 MiB."""
    path = tmp_path_factory.mktemp("small") / "raftnode"
    path.write_text(f'#!/bin/sh\nulimit -d {1 << 20}\nexec {shlex.quote(str(raftnode))} "$@"\n')
    path.chmod(0o755)
    return path
