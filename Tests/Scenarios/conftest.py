"""The fixtures of the files `test_*.py`. `Scripts/python.sh -m pytest FILE` runs one of them."""

import os
from pathlib import Path

import pytest
from harness.cluster import with_memory


@pytest.fixture(scope="session")
def raftnode() -> Path:
    """The executable under test: the one that RAFTNODE names, or the debug build."""
    path = Path(os.environ.get("RAFTNODE") or Path(__file__).parents[2] / ".build/debug/raftnode").resolve()
    if not path.is_file():
        pytest.exit(f"{path} doesn't exist: run 'make build', or set RAFTNODE to an executable", returncode=1)
    return path


@pytest.fixture(scope="session")
def small(raftnode: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The executable with 1 GiB of memory."""
    return with_memory(raftnode, 1_024, tmp_path_factory.mktemp("small"))
