"""Clients reach the nodes under other names than their peers do."""

import re
import socket
import ssl
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import redis
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.links import SlowLink
from harness.shell import Shell
from redis.backoff import NoBackoff
from redis.retry import Retry

Published = tuple[Cluster, dict[Node, int]]


@pytest.fixture
def published(raftnode: Path) -> Iterator[Published]:
    """A cluster behind relays, like a container's published ports."""
    with Cluster(raftnode, starts=False) as cluster, ExitStack() as stack:
        ports = dict(zip(cluster.nodes, free_ports(3), strict=True))
        for node, port in ports.items():
            node.environment["RAFTNODE_CLIENT_ADDRESS"] = f"127.0.0.1:{port}"
            stack.enter_context(closing(SlowLink(port, node.port, 0)))
        cluster.start()
        for node in cluster.nodes:
            eventually("all have met", lambda node=node: all(each["reachable"] for each in node.status()["members"]))
        yield cluster, ports


def test_clients_fail_over_between_announced_addresses(published: Published) -> None:
    cluster, ports = published
    old = cluster.await_leader()
    follower = next(node for node in cluster.nodes if node is not old)
    options = {"socket_timeout": 30, "retry": Retry(NoBackoff(), 0)}
    sentinel = redis.Sentinel([("127.0.0.1", port) for port in ports.values()], sentinel_kwargs=options)
    assert sentinel.discover_master("mymaster") == ("127.0.0.1", ports[old])
    assert sentinel.master_for("mymaster").set("color", "blue")

    with follower.redis() as subscriber:
        subscriber.insist("SUBSCRIBE", "+switch-master")
        old.kill()
        message = subscriber.read().items[2].text.decode()
    new = cluster.await_leader()
    assert message == f"mymaster 127.0.0.1 {ports[old]} 127.0.0.1 {ports[new]}"
    for node in set(cluster.nodes) - {old}:
        node.await_ready()
    assert sentinel.master_for("mymaster").get("color") == b"blue"
    with redis.RedisCluster("127.0.0.1", ports[follower]) as client:
        assert {node.port for node in client.get_nodes()} == set(ports.values())
        assert client.get("color") == b"blue"


def test_no_reply_names_the_address_for_peers(published: Published) -> None:
    cluster, ports = published
    requests = {
        "sentinel": ["SENTINEL MASTERS", "SENTINEL REPLICAS mymaster", "SENTINEL SENTINELS mymaster", "ROLE"],
        "cluster": ["CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "INFO replication", "INFO raft", "CLIENT INFO"],
    }
    for mode, lines in requests.items():
        for node in cluster.nodes:
            with node.json() as operator, node.redis() as client:
                operator.insist({"type": "config", "name": "redis-mode", "value": mode})
                for line in lines:
                    numbers = {int(number) for number in re.findall(rb"\b\d+\b", client.insist(*line.split()).raw)}
                    assert numbers & set(ports.values()), line
                    assert not numbers & {each.port for each in cluster.nodes}, line
                assert f"tcp_port:{ports[node]}\r".encode() in client.insist("INFO", "server").text


@pytest.mark.parametrize("is_issued", [False, True])
def test_a_certificate_has_more_names(raftnode: Path, is_issued: bool) -> None:
    names = "db.shop.svc, *.peers.shop.svc.cluster.local. 192.0.2.7,[2001:db8::7],"
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        with Shell(raftnode, node.folder, [node.port]) as shell:
            shell.run("raftnode key new key; raftnode key authority key > ca.pem")
            if is_issued:
                shell.run(f"raftnode key node 127.0.0.1 db.example '{names}' --key key > node.pem")
                node.start(extra=["--certificate", "node.pem", "--authority", "ca.pem"])
            else:
                node.environment = {"RAFTNODE_CERTIFICATE_NAMES": names, "RAFTNODE_CLIENT_ADDRESS": "db.example:1"}
                node.start(extra=["--key", "key"])
        context = ssl.create_default_context(cafile=node.folder / "ca.pem")

        def answers_as(name: str) -> bool:
            with socket.create_connection(("127.0.0.1", node.port), 30) as plain:
                with context.wrap_socket(plain, server_hostname=name) as client:
                    client.sendall(b"PING\r\n")
                    return client.recv(100) == b"+PONG\r\n"

        eventually("the node answers", lambda: answers_as("127.0.0.1"))
        for name in ("db.shop.svc", "db-0.peers.shop.svc.cluster.local", "192.0.2.7", "2001:db8::7", "db.example"):
            assert answers_as(name)
        with pytest.raises(ssl.SSLCertVerificationError):
            answers_as("other.shop.svc")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--client-address 0.0.0.0:1", "not an address that clients can dial"),
        ("--client-address db", "--client-address: 'db' has no port"),
        ("--certificate-names db", "requires --key"),
        ("--key key --certificate-names db:5000", "without a port"),
    ],
)
def test_invalid_options(raftnode: Path, tmp_path: Path, options: str, message: str) -> None:
    with Shell(raftnode, tmp_path, []) as shell:
        assert message in shell.run(f"raftnode --check-config --ip 127.0.0.1:1 {options}", 64)
