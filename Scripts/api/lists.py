"""The files in API/: one list for each module, and one for the programs. Each line names the releases that have it."""

import dataclasses
import itertools
import pathlib


@dataclasses.dataclass
class Release:
    version: str
    commit: str
    # The lines by the name of their list, which is that of a module, or `programs`.
    lines: dict[str, set[str]] = dataclasses.field(default_factory=dict)


def read(folder: pathlib.Path) -> list[Release]:
    """The releases, oldest first."""
    rows = [line.split() for line in (folder / "releases").read_text().splitlines()]
    releases = {version: Release(version, commit) for version, commit in rows}
    for path in sorted(folder.glob("*.txt")):
        for number, row in enumerate(path.read_text().splitlines(), start=1):
            spans, _, line = row.partition("\t")
            try:
                versions = versions_in(spans, list(releases))
            except ValueError:
                raise SystemExit(f"{path}:{number} must begin with recorded releases and a tab") from None
            for version in versions:
                releases[version].lines.setdefault(path.stem, set()).add(line)
    return list(releases.values())


def write(folder: pathlib.Path, releases: list[Release]) -> None:
    (folder / "releases").write_text("".join(f"{release.version} {release.commit}\n" for release in releases))
    for name in {name for release in releases for name in release.lines}:
        lists = {release.version: release.lines.get(name, set()) for release in releases}
        lines = sorted({line for each in lists.values() for line in each})
        (folder / f"{name}.txt").write_text("".join(f"{spans_of(line, lists)}\t{line}\n" for line in lines))


def versions_in(spans: str, versions: list[str]) -> list[str]:
    """The versions in a text such as `0.2.0,0.4.0..0.5.0,0.7.0..`. Raises `ValueError` if a span has none."""
    found = []
    for span in spans.split(","):
        first, dots, last = span.partition("..")
        start, end = versions.index(first), versions.index((last or versions[-1]) if dots else first)
        if start > end:
            raise ValueError(span)
        found += versions[start : end + 1]
    return found


def spans_of(line: str, lists: dict[str, set[str]]) -> str:
    """The versions that have a line. The span of the latest one is open, so the next release leaves it unchanged."""
    spans = []
    for has_line, group in itertools.groupby(lists, lambda version: line in lists[version]):
        first, *rest = versions = list(group)
        if has_line and versions[-1] == list(lists)[-1]:
            spans.append(f"{first}..")
        elif has_line:
            spans.append(f"{first}..{rest[-1]}" if rest else first)
    return ",".join(spans)
