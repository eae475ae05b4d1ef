"""Every served level runs the large commands that version 0.7 ran, with the settings for a node with 256 MiB."""

import random
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.clients import RedisClient, Word
from harness.cluster import Cluster, eventually

SETTINGS = {"proto-max-bulk-len": "4MiB", "reply-limit": "16MiB", "work-memory-limit": "32MiB"}
LEVELS = pytest.mark.parametrize("level", [12, None], ids=["level 12", "newest"])


@contextmanager
def small_node(raftnode: Path, level: int | None) -> Iterator[RedisClient]:
    arguments = ["--request-timeout", "300"] + (["--hold-level", str(level)] if level else [])
    with Cluster(raftnode, 1, arguments=arguments) as cluster, cluster.nodes[0].redis(600) as client:
        for name, value in SETTINGS.items():
            subprocess.run([raftnode, "config", "set", name, value, "--ip", cluster.nodes[0].address], check=True)
        yield client


@LEVELS
def test_hset_of_many_fields(raftnode: Path, level: int | None) -> None:
    with small_node(raftnode, level) as client:
        words = [word for number in range(80_000) for word in (f"field:{number}", "v" * 100)]
        assert client.call("HSET", "hash", *words).text == b"80000"
        if level is None:
            # The estimate falls once the ticks have moved half of the fields into buckets.
            eventually(
                "the fields share pages", lambda: int(client.insist("MEMORY", "USAGE", "hash").text) < 80_000 * 130, 300
            )


@LEVELS
def test_zadd_to_a_large_set(raftnode: Path, level: int | None) -> None:
    chance = random.Random(1)

    def scored(first: int, count: int) -> Iterator[Word]:
        for score in range(first, first + count):
            yield from (score, str(uuid.UUID(int=chance.getrandbits(128))))

    with small_node(raftnode, level) as client:
        for first in range(0, 700_000, 2_000):
            client.insist("ZADD", "scores", *scored(first, 2_000))
        assert client.call("ZADD", "scores", *scored(700_000, 50_000)).text == b"50000"
