#!/usr/bin/env python3
"""Notes which jobs have passed, so that `.ci/run --all` goes on after an interruption.

As a program, it prints the digest of the source. The notes are in .build/passed; remove that to start over."""

import hashlib
import json
import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def source_digest() -> str:
    """Covers the names, modes and contents of all files that git doesn't ignore, whether or not they are committed."""
    names = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=ROOT, text=True)
    digest = hashlib.sha256()
    for name in sorted(set(names.split("\0"))):
        if (path := ROOT / name).is_file():
            digest.update(f"{name}\0{os.access(path, os.X_OK)}\0".encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def modified(product: str | None) -> int | None:
    return (ROOT / product).stat().st_mtime_ns if product and (ROOT / product).exists() else None


class Passes:
    """The notes of one phase. Without the digest of a source, nothing has passed, and nothing is noted."""

    def __init__(self, source: str | None, phase: str) -> None:
        self.source = source
        self.folder = ROOT / ".build/passed" / (source or "") / phase
        if source:
            for other in ROOT.glob(".build/passed/*"):
                if other.name != source:
                    shutil.rmtree(other)
            self.folder.mkdir(parents=True, exist_ok=True)

    def count(self, job: str, product: str | None = None) -> int | None:
        """The number of tests with which a job has passed, or None if it has to run.

        A build has to run again if its product has changed, because another source may have been built in its place."""
        if not self.source or not (path := self.folder / job).exists():
            return None
        count, time = json.loads(path.read_text())
        return int(count) if time == modified(product) else None

    def note(self, job: str, count: int, product: str | None = None) -> None:
        # After an edit, the job may have seen parts of two sources.
        if self.source and self.source == source_digest():
            draft = self.folder / f"{job}.new"
            draft.write_text(json.dumps([count, modified(product)]))
            draft.replace(self.folder / job)


if __name__ == "__main__":
    print(source_digest())
