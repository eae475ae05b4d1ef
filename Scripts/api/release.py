"""The previous release as git has it, and the breaks that the changelog announces."""

import re
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from harness.releases import COMMITS, PREVIOUS, ROOT

USER_PAGES = ("README.md", "Docs/operating/*.md", "Docs/reference/*.md", "[ST]*/**/*.docc/*.md")


@dataclass(frozen=True)
class Break:
    """Something that worked with the previous release. The changelog may call it by any of the names."""

    text: str
    names: frozenset[str]


def extract(folder: Path) -> None:
    """Writes the files of the previous release."""
    archive = subprocess.run(["git", "archive", COMMITS[PREVIOUS]], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        raise SystemExit(f"the history lacks version {PREVIOUS}: run 'git fetch --unshallow'")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)


def user_pages(release: Path) -> dict[str, str]:
    paths = sorted(path for pattern in USER_PAGES for path in release.glob(pattern))
    return {str(path.relative_to(release)): path.read_text() for path in paths}


def mentions(text: str, name: str) -> bool:
    """Whether a name stands in a text, and not only as a part of a longer one."""
    return re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) is not None


def unannounced(breaks: Iterable[Break], changelog: str) -> list[str]:
    """The breaks that no code span names in a section "Upgrading" of a later version."""
    later = re.split(rf"^## {re.escape(PREVIOUS)}$", changelog, flags=re.MULTILINE)[0]
    steps = "".join(re.findall(r"^### Upgrading$(.*?)(?=^##+ |\Z)", later, re.MULTILINE | re.DOTALL))
    spans = "\n".join(re.findall(r"`([^`]+)`", steps))
    return sorted({each.text for each in breaks if not any(mentions(spans, name) for name in each.names)})
