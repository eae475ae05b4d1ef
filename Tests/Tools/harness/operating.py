"""Runs the operator commands of the debug build against a program's own cluster."""

import subprocess
from pathlib import Path

from harness.cluster import NeverHappened

RAFTNODE = Path(__file__).resolve().parents[3] / ".build/debug/raftnode"


def operate(*words: object, seconds: float = 180) -> subprocess.CompletedProcess[str]:
    """Runs a command, which must succeed."""
    command = [str(word) for word in (RAFTNODE, *words)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=False)
    if result.returncode != 0:
        raise NeverHappened(f"{' '.join(command)}: status {result.returncode}\n{result.stdout}{result.stderr}")
    return result
