"""redis-py's RedisCluster sends a command only if COMMAND tells it where the keys are."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
import redis
from comparison.catalog import plain
from harness.cluster import Cluster

# The client needs the keys of a request in one slot. A blocking command fails at once for a string.
KEY = "text"


@pytest.fixture(scope="module")
def cluster(raftnode: Path) -> Iterator[Cluster]:
    with Cluster(raftnode, 1, store="memory") as started:
        yield started


@pytest.fixture(params=[2, 3])
def client(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Any]:
    with redis.RedisCluster("127.0.0.1", cluster.nodes[0].port, protocol=request.param) as connected:
        connected.flushall()
        yield connected


def required(arguments: list[Any]) -> Iterator[str]:
    """Yields the words of the shortest request that has a key."""
    for argument in arguments:
        if argument["type"] == "key":
            yield KEY
        elif "optional" in argument.get("flags", []):
            continue
        elif "arguments" in argument:
            yield from required(argument["arguments"][: 1 if argument["type"] == "oneof" else None])
        else:
            yield argument.get("token", "1")


def test_every_command_with_keys_reaches_the_node(cluster: Cluster, client: Any) -> None:
    with cluster.nodes[0].redis() as direct:
        direct.insist("HELLO", 3)
        docs = plain(direct.insist("COMMAND", "DOCS", *plain(direct.insist("COMMAND", "LIST"))))
        requests = {name: list(required(entry.get("arguments", []))) for name, entry in docs.items()}
        requests = {name: words for name, words in requests.items() if KEY in words}
        direct.insist("CONFIG", "RESETSTAT")
        for name, words in requests.items():
            direct.insist("SET", KEY, 1)
            with suppress(redis.ResponseError):
                client.execute_command(name.upper().replace("|", " "), *words)
        counts = direct.insist("INFO", "commandstats").text.decode()
    assert len(requests) > 190
    assert [name for name in requests if f"cmdstat_{name}:" not in counts] == []


def test_commands_whose_words_place_the_keys(client: Any) -> None:
    assert client.xgroup_create("jobs", "workers", mkstream=True)
    client.xadd("jobs", {"task": "wash"})
    assert "wash" in str(client.xread({"jobs": 0}))
    assert "wash" in str(client.xreadgroup("workers", "one", {"jobs": ">"}))
    assert client.xinfo_groups("jobs")[0]["pending"] == 1
    client.zadd("{z}1", {"a": 1})
    assert client.zunion(["{z}1", "{z}2"]) == [b"a"]
    client.rpush("{l}1", 2, 1)
    assert client.sort("{l}1", store="{l}2") == 2
    assert client.lmpop(2, "{l}0", "{l}2", direction="LEFT") == [b"{l}2", [b"1"]]
    assert client.object("encoding", "{l}1") == b"listpack"
    assert client.spublish("news", "hello") == 0
