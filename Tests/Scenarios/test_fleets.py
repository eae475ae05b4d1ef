"""Ordinary crowds of clients pass a node's guards, and work that nobody waits for ends."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from socket import SHUT_WR

import pytest
from harness.cluster import Cluster, Node, eventually

# Against the keys of `searched`, this takes millions of steps for each key.
SLOW_PATTERN = "*" + "a" * 1000 + "b"


def get(node: Node, path: str) -> tuple[int, str]:
    with closing(HTTPConnection("127.0.0.1", node.port, timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_users_behind_one_address_log_in_together(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, ExitStack() as stack:
        clients = [stack.enter_context(cluster.nodes[0].redis()) for _ in range(200)]
        for user in range(40):
            clients[0].insist("ACL", "SETUSER", f"user{user}", "on", f">secret{user}", "+@read")
        for number, client in enumerate(clients):
            client.send([["AUTH", f"user{number % 40}", f"secret{number % 40}"]])
        assert sum(client.read().is_error for client in clients) == 0


def test_the_limit_of_watches_is_raised_named_and_reported_by_all(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory", arguments=["--max-watches", "4160"]) as cluster, ExitStack() as stack:
        node, other = cluster.nodes[:2]
        watches = "".join(json.dumps({"type": "watch", "key": "k", "id": number}) + "\n" for number in range(64))
        for _ in range(65):
            client = stack.enter_context(node.json())
            client.socket.sendall(watches.encode())
            assert all(b'"data":true' in client.read_line() for _ in range(64))
        refusal = str(stack.enter_context(node.json()).ask({"type": "watch", "key": "k"}))
        assert "4160 watches" in refusal
        assert "--max-watches" in refusal
        status = subprocess.run([raftnode, "status", "--ip", other.address], capture_output=True, check=False)
        assert status.returncode == 1
        assert b"a larger --max-watches" in status.stdout
        metric = 'raftnode_problem{code="clients_rejected",severity="critical"} 1'
        eventually("another node has the metric", lambda: metric in get(other, "/metrics")[1])


@pytest.fixture
def searched(raftnode: Path) -> Iterator[Node]:
    """A node on which a search for SLOW_PATTERN takes most of a minute."""
    with Cluster(raftnode, 1, store="memory") as cluster:
        with cluster.nodes[0].json() as operator, cluster.nodes[0].redis() as client:
            operator.insist({"type": "config", "name": "work-limit", "value": "60s"})
            client.pipeline([["SET", "a" * 4000 + str(number), 1] for number in range(3000)])
        yield cluster.nodes[0]


def read_long(node: Node) -> None:
    with node.redis(seconds=8) as client:
        assert client.call("KEYS", "*b").raw == b"*0\r\n"


def test_reads_of_clients_that_gave_up_give_way(searched: Node) -> None:
    for _ in range(4):
        with searched.redis(seconds=0.3) as client, pytest.raises(TimeoutError):
            client.call("KEYS", SLOW_PATTERN)
    read_long(searched)


def test_a_client_that_closes_its_sending_side_gets_a_long_read(searched: Node) -> None:
    with searched.redis() as client:
        client.send([["KEYS", "*b"]])
        client.socket.shutdown(SHUT_WR)
        assert client.read().raw == b"*0\r\n"
