"""A command whose result is lost, cut short or never reached doesn't exit with 0."""

import signal
from pathlib import Path

from harness.cluster import Cluster
from harness.place import Place
from harness.shell import Shell


def test_output_that_cannot_be_written(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        place = Place(cluster)
        place.start_archive()
        shell.run("raftnode put a 1; raftnode key new cluster.key")
        place.await_stored()
        commands = ["scan", "get a", "history", "key client --key cluster.key app", "user list", "manual", "--version"]
        for command in commands:
            assert "the output cannot be written" in shell.run(f"raftnode {command} >/dev/full", 74), command


def test_a_list_of_namespaces_that_is_cut_short(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        client.pipeline(words for number in range(300) for words in (["SELECT", f"team{number}"], ["SET", "a", 1]))
        place = Place(cluster)
        assert "only the first 256" in place.run("namespaces", status=1).stdout
        assert '"more":true' in place.run("namespaces", "--json", status=1).stdout


def test_a_transfer_that_does_not_happen(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory", arguments=["--election-timeout", "3"]) as cluster:
        place, leader = Place(cluster), cluster.await_leader()
        hung, other = (node for node in cluster.nodes if node is not leader)
        place.run("transfer", other.status()["id"], "--json")
        assert other.status()["role"] == "leader"
        assert hung.process
        hung.process.send_signal(signal.SIGSTOP)
        place.run("transfer", hung.address, "--ip", other.address, "--patience", 2, status=75)
