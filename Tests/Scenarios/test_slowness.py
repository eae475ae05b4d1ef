"""What simulated nodes can't show of slow links and distance: TLS, and the option of the executable."""

import subprocess
from contextlib import ExitStack
from pathlib import Path

from harness.cluster import Cluster, eventually, free_ports
from harness.links import SlowLink


def test_a_record_of_tls_may_take_longer_than_an_election(raftnode: Path, tmp_path: Path) -> None:
    key = str(tmp_path / "key")
    subprocess.run([raftnode, "key", "new", key], check=True, capture_output=True)
    with ExitStack() as stack:
        arguments = ["--key", key, "--plain-clients", "local"]
        cluster = stack.enter_context(Cluster(raftnode, store="memory", arguments=arguments, starts=False))
        links = []
        for node, port in zip(cluster.nodes, free_ports(3), strict=True):
            links.append(SlowLink(node.port, port, round_trip_ms=50))
            stack.callback(links[-1].close)
            node.port = port
            node.arguments += ["--listen", f"127.0.0.1:{port}"]
        cluster.start()
        eventually("all nodes vote", cluster.is_settled)
        leader = cluster.await_leader()
        term = leader.status()["term"]
        for link in links:
            # A record of 16 KiB takes 2.2 s.
            link.bits_per_second = 60_000
        with leader.redis() as client:
            client.insist("SET", "short", "v")
            client.insist("SET", "long", "v" * 20_000)
        assert [node.status()["term"] for node in cluster.nodes] == [term] * 3


def test_the_node_with_the_highest_priority_leads(raftnode: Path) -> None:
    with Cluster(raftnode, is_steady=False) as cluster:
        leader = cluster.await_leader()
        preferred = next(node for node in cluster.nodes if node is not leader)
        preferred.stop()
        preferred.start(extra=["--priority", "2"])
        eventually("the preferred node leads", lambda: cluster.await_leader() is preferred)
