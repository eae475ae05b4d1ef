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
CHANGED = "the source has changed during the run, so start it again"


def source_files() -> list[Path]:
    """All files that git doesn't ignore, whether or not they are committed."""
    names = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=ROOT, text=True)
    return [ROOT / name for name in sorted(set(names.split("\0"))) if (ROOT / name).is_file()]


def digest(facts: list[object]) -> str:
    return hashlib.sha256(repr(facts).encode()).hexdigest()


def contents(files: list[Path]) -> str:
    return digest([(path, os.access(path, os.X_OK), hashlib.sha256(path.read_bytes()).digest()) for path in files])


def times(files: list[Path]) -> str:
    return digest([path.exists() and path.stat().st_mtime_ns for path in files])


class Passes:
    """The notes of one phase. Without the digest of a source, nothing has passed, and nothing is noted."""

    def __init__(self, source: str | None, phase: str) -> None:
        self.source = source
        self.folder = ROOT / ".build/passed" / (source or "") / phase
        self.files = source_files() if source else []
        self.times = times(self.files)
        if not source:
            return
        if source != contents(self.files):
            raise SystemExit(CHANGED)
        for other in ROOT.glob(".build/passed/*"):
            if other.name != source:
                shutil.rmtree(other)
        self.folder.mkdir(parents=True, exist_ok=True)

    @property
    def is_outdated(self) -> bool:
        """Whether a file was saved during this phase. A job may then have seen parts of two sources."""
        return self.times != times(self.files)

    def count(self, job: str, is_build: bool) -> int | None:
        """The number of tests with which a job has passed, or None if it has to run.

        After an edit that was taken back, a build runs again, because the edit may have been built in its place."""
        if not self.source or not (path := self.folder / job).exists():
            return None
        count, then = json.loads(path.read_text())
        return None if is_build and then != self.times else int(count)

    def note(self, job: str, count: int) -> None:
        if self.source and not self.is_outdated:
            draft = self.folder / f"{job}.new"
            draft.write_text(json.dumps([count, self.times]))
            draft.replace(self.folder / job)


if __name__ == "__main__":
    print(contents(source_files()))
