"""Locks, watches and registrations of shell scripts while nodes fail."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.shell import CuttableLink, Shell

# The kernel's lock on a file lasts while any process of a job lives. A job that takes the file `linger` ignores
# SIGTERM, and never ends by itself.
JOB = """
exec 9> exclusive
flock -n 9 || echo "$RAFTNODE_FENCING_TOKEN" >> overlaps
echo "$RAFTNODE_FENCING_TOKEN" >> tokens
if rm linger; then trap '' TERM; setsid sleep 600 & echo "$1" >> lingering; wait; fi
sleep 0.1
"""
WRITER = """
n=0
until test -e enough; do
  raftnode put seen/count $((n + 1)) --if-value $n --patience 1
  now=$(raftnode get seen/count --patience 1) && n=$now
  sleep 0.1
done > /dev/null 2>&1
"""


@pytest.fixture
def cut() -> set[str]:
    return set()


@pytest.fixture
def cluster(raftnode: Path, cut: set[str]) -> Iterator[Cluster]:
    """Nodes that reach each other through relays. Clients still reach a node that is cut off."""
    cluster = Cluster(raftnode)
    links = [CuttableLink(free_ports(1)[0], node.port, cut) for node in cluster.nodes]
    for node, link in zip(cluster.nodes, links, strict=True):
        node.arguments[node.arguments.index("--peers") + 1] = ",".join(each.address for each in links)
        node.arguments += ["--listen", node.address]
        node.address = link.address
    with cluster:
        yield cluster


def await_successor(cluster: Cluster, former: Node) -> None:
    others = [node for node in cluster.nodes if node is not former]
    eventually("another node leads", lambda: any(node.status()["role"] == "leader" for node in others))


def test_five_scripts_compete_for_a_lock(raftnode: Path, cluster: Cluster, cut: set[str], tmp_path: Path) -> None:
    first = cluster.await_leader()
    ports = [node.port for node in sorted(cluster.nodes, key=lambda node: node is not first)]
    ways = [[CuttableLink(free_ports(1)[0], port, cut).address for port in ports] for _ in range(5)]
    (tmp_path / "job").write_text(JOB)
    with Shell(raftnode, tmp_path, ports) as shell:
        shell.run("raftnode put seen/count 0")
        shell.start("raftnode watch seen/ --current > changes")
        shell.await_lines("changes")
        service = shell.start("raftnode register service up --ttl 3 -- sh -c 'echo > serving; sleep 600'")
        shell.await_lines("serving")
        scripts = [shell.start(WRITER)]
        for number, way in enumerate(ways):
            lock = f"raftnode lock job --ttl 3 --ip {','.join(way)} -- sh job {number}"
            scripts.append(shell.start(f"until test -e enough; do {lock}; echo $? >> statuses; done 2>> errors"))

        rounds = int(os.environ.get("ROUNDS") or 1)
        for count in range(1, rounds + 1):
            shell.await_lines("tokens", len(shell.lines("tokens")) + 5)
            leader = cluster.await_leader()
            leader.kill()
            shell.await_lines("tokens", len(shell.lines("tokens")) + 5)
            leader.start()
            leader.await_ready()

            (tmp_path / "linger").touch()
            holder = int(shell.await_lines("lingering", count)[-1])
            leader = cluster.await_leader()
            cut.update([leader.address, *ways[holder]])
            await_successor(cluster, leader)
            shell.await_lines("tokens", len(shell.lines("tokens")) + 5)
            cut.clear()
            leader.await_ready()

        (tmp_path / "enough").touch()
        assert [script.wait(60) for script in scripts] == [0] * 6
        tokens = [int(line) for line in shell.lines("tokens")]
        assert shell.lines("overlaps") == []
        assert tokens == sorted(set(tokens))
        assert shell.lines("statuses").count("75") >= rounds
        last = int(shell.run("raftnode get seen/count"))
        assert shell.await_lines("changes", last + 1) == [f"put\tseen/count\t{n}" for n in range(last + 1)]
        print(f"{len(tokens)} holders, {shell.lines('statuses').count('75')} lost locks, {last} changes")

        with cluster.await_leader().json() as client:
            request = {"type": "get", "key": "service"}
            eventually("the service is registered", lambda: client.insist(request)["data"]["value"])
            os.killpg(service.pid, signal.SIGKILL)
            # A lifetime can last a tenth longer, and a renewal may be on its way.
            time.sleep(3.5)
            assert client.insist(request)["data"]["value"] is None


def test_a_cluster_that_starts_over(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.run("for key in changed gone same; do raftnode put k/$key 1; done")
        watcher = shell.start("exec raftnode watch k/ --current > changes")
        shell.start("raftnode register service up --ttl 1 -- sh -c 'echo > serving; sleep 600'")
        shell.await_lines("changes", 3)
        shell.await_lines("serving")
        watcher.send_signal(signal.SIGSTOP)
        cluster.kill()
        cluster.start()
        shell.run("raftnode put k/changed 2; raftnode put k/same 1")
        watcher.send_signal(signal.SIGCONT)
        assert shell.await_lines("changes", 6)[3:] == ["missed", "put\tk/changed\t2", "delete\tk/gone"]
        assert shell.run("raftnode watch service --current | head -n 1") == 'put\tservice\t"up"\n'
        assert "no node retains" in shell.run("raftnode watch k/ --from 5000", 75)
