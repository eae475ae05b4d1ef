"""The executables of earlier releases."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
COMMITS = {
    "0.2.0": "fd2cf79",
    "0.3.0": "cb5f903",
    "0.4.0": "11ef28f1",
    "0.5.0": "bef4f81b",
    "0.6.0": "ed5f3845",
    "0.7.0": "327acfb7",
    "0.8.0": "023f6763",
    "0.9.0": "4a067dc3",
    "0.10.0": "cdd8f15f",
}
# The only release whose nodes can run beside this version's, and the one that the upgrade tests build.
PREVIOUS = list(COMMITS)[-1]
# The last release that can hold every old feature level. Tests let it write data that is too large to record.
WRITER_OF_OLD_LEVELS = "0.9.0"


def is_since(version: str, first: str) -> bool:
    """Whether a release is `first` or a later one."""
    return list(COMMITS).index(version) >= list(COMMITS).index(first)


def build_release(version: str) -> Path:
    """Builds a release from the history, unless an earlier run has. Clones can share a folder in RAFT_RELEASES."""
    commit = COMMITS[version]
    folder = Path(os.environ.get("RAFT_RELEASES") or ROOT / ".build") / f"release-{commit}"
    executable = folder / ".build/debug/raftnode"
    if not executable.exists():
        sources = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=False)
        if sources.returncode:
            sys.exit(f"the history lacks commit {commit}: run 'git fetch --unshallow', or name its executable as OLD")
        folder.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x"], cwd=folder, input=sources.stdout, check=True)
        # CI makes warnings errors, and a release can't follow newer compilers.
        environment = {name: value for name, value in os.environ.items() if name not in ("CI", "RAFT_STRICT")}
        command = [str(ROOT / "Scripts/build.sh"), "--disable-index-store", "--product", "raftnode"]
        subprocess.run(command, cwd=folder, env=environment | {"WHOLE_MODULES": "1"}, check=True)
    return executable


def version_of(executable: Path) -> str:
    return subprocess.check_output([executable, "--version"], text=True).split()[-1]
