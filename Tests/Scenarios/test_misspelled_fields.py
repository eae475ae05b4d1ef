"""A JSON write with a misspelled field is refused. Other extra fields are allowed."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.clients import JSON, JSONClient
from harness.cluster import Cluster

PUT = {"type": "put", "key": "lock", "value": "theirs"}
DELETE = {"type": "delete", "key": "lock"}


@pytest.fixture(scope="module")
def client(raftnode: Path) -> Iterator[JSONClient]:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].json() as client:
        yield client


@pytest.mark.parametrize(
    ("write", "meant"),
    [
        (PUT | {"ifAbsent": True}, "if_absent"),
        (PUT | {"nx": True}, "if_absent"),
        (PUT | {"TTL": 60}, "ttl"),
        (PUT | {"ttl": 60, "Renewable": True}, "renewable"),
        (PUT | {"Session": 1, "seq": 1}, "session"),
        (DELETE | {"Namespace": "shop"}, "namespace"),
        (DELETE | {"if-verison": 1}, "if_version"),
        ({"type": "incr", "key": "count", "amount": 5}, "by"),
        ({"type": "batch", "namspace": "shop", "ops": [DELETE]}, "namespace"),
        ({"type": "batch", "ops": [PUT | {"key": "other"}, DELETE | {"ifValue": 1}]}, "if_value"),
        ({"type": "config", "name": "maxmemory", "value": "1gb", "Namespace": "shop"}, "namespace"),
        ({"type": "config", "Name": "maxmemory", "Value": "1gb"}, "value"),
        ({"type": "session", "Close": 1}, "close"),
        ({"type": "lease", "On": True}, "on"),
        ({"type": "backup", "Action": "off"}, "action"),
    ],
)
def test_a_misspelled_write_is_refused(client: JSONClient, write: JSON, meant: str) -> None:
    client.insist(PUT | {"value": "ours"})
    error = client.ask(write).get("error", {})
    assert (error.get("code"), error.get("outcome")) == ("misspelled_field", "not_executed")
    assert error["message"].endswith(f"did you mean '{meant}'?")
    assert client.insist({"type": "get", "key": "lock"})["data"]["value"] == "ours"


@pytest.mark.parametrize(
    "other",
    [
        PUT | {"trace": 7, "Comment": "x"},
        PUT | {"ttl": 60, "TTL": 60},
        PUT | {"path": None},
        PUT | {"amount": 5, "sequence": 1, "Limit": 1},
        PUT | {"value": {"TTL": 1}},
        DELETE | {"TTL": 60},
        {"type": "get", "key": "lock", "Consistency": "stale"},
    ],
)
def test_other_extra_fields_are_allowed(client: JSONClient, other: JSON) -> None:
    assert "error" not in client.ask(other)


@pytest.mark.parametrize("write", [PUT, DELETE, {"type": "incr", "key": "lock"}])
def test_a_write_of_the_whole_value_takes_no_path(client: JSONClient, write: JSON) -> None:
    document = {"pool": {"size": 1}, "host": "a"}
    client.insist(PUT | {"value": document})
    partial = write | {"path": "pool.size"}
    for request in (partial, {"type": "batch", "ops": [partial]}):
        error = client.ask(request).get("error", {})
        assert (error.get("code"), error.get("outcome")) == ("bad_path", "not_executed")
    assert client.insist({"type": "get", "key": "lock"})["data"]["value"] == document
