"""What a node costs, as the system sees it, and what its data is, as a recount sees it."""

import os
import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.clients import Command, RedisClient, Refused
from harness.cluster import Node, eventually
from harness.state import contents

MEBIBYTE = 1 << 20
VALUE_BYTES = 4_000
# The tables that count as data, as in Docs/internals/disk-format.md.
VALUES, EXPIRIES, KEY_COUNTS, MEMBERS = 1, 2, 3, 8


@dataclass
class Trial:
    """The program and the sizes for a scene, and the lines that it has checked."""

    executable: Path
    mebibytes: int
    # The share of the full durations and repetitions.
    share: float
    lines: list[tuple[bool, str]] = field(default_factory=list)

    def scaled(self, full: int, least: int) -> int:
        return max(int(full * self.share), least)

    def at_most(self, what: str, value: float, limit: float, unit: str = "") -> None:
        self.expect(value <= limit, f"{what}: {value:.2f}{unit}, at most {limit:.2f}")

    def expect(self, is_met: bool, what: str) -> None:
        self.lines.append((is_met, what))


def process_file(node: Node, name: str) -> Path:
    assert node.process
    return Path(f"/proc/{node.process.pid}/{name}")


def figure(node: Node, file: str, name: str) -> int:
    lines = process_file(node, file).read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(name + ":"))


def written_bytes(node: Node) -> int:
    return figure(node, "io", "write_bytes")


def processor_seconds(node: Node) -> float:
    fields = process_file(node, "stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def stored_mebibytes(node: Node) -> float:
    """The size of the folder without the log."""
    return sum(size for path, size in node.file_sizes().items() if path.parent.name != "consensus") / MEBIBYTE


def holdings(node: Node) -> dict[str, float]:
    """Everything that must not grow while the data stays the same."""
    sizes = node.file_sizes()
    return {
        "MiB of memory": figure(node, "status", "VmRSS") / 1_024,
        "threads": figure(node, "status", "Threads"),
        "descriptors": len(list(process_file(node, "fd").iterdir())),
        "files": len(sizes),
        "MiB of files": sum(sizes.values()) / MEBIBYTE,
    }


def recounted_bytes(node: Node, *tables: int) -> int:
    with node.json() as client:
        return sum(len(key) + len(value) for key, value in contents(client.snapshot()[1])[1] if key[4] in tables)


def miscounted_bytes(node: Node) -> int:
    """The difference between the size that a node without collections reports, and that of its snapshot's pairs."""
    # Without this wait, members of removed collections could go between the snapshot and the status.
    values = recounted_bytes(node, VALUES, EXPIRIES, KEY_COUNTS)
    eventually(f"only {values} bytes of values count", lambda: node.status()["data_bytes"] <= values)
    return abs(int(node.status()["data_bytes"]) - recounted_bytes(node, VALUES, EXPIRIES, KEY_COUNTS, MEMBERS))


def run_all(client: RedisClient, commands: Iterable[Command], depth: int = 200) -> None:
    """Runs commands that must succeed, in pipelines."""
    batch: list[Command] = []

    def send() -> None:
        if refused := next((reply for reply in client.pipeline(batch) if reply.is_error), None):
            raise Refused(refused.text)
        batch.clear()

    for command in commands:
        batch.append(command)
        if len(batch) == depth:
            send()
    send()


def fill(client: RedisClient, mebibytes: int, prefix: str = "key", options: Sequence[str] = ()) -> list[str]:
    """Stores values that can't be compressed, under names in random order. Returns the names."""
    draw = random.Random(prefix)
    keys = [f"{prefix}:{draw.getrandbits(64):016x}" for _ in range(mebibytes * MEBIBYTE // VALUE_BYTES)]
    run_all(client, (["SET", key, draw.randbytes(VALUE_BYTES), *options] for key in keys))
    return keys
