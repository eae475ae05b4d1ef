"""An empty node never serves beside the data that it should have. See test_disasters.py for that in backups."""

import subprocess
import time
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from test_disasters import await_problem, is_ready, lose, problems, recover, run
from test_joining import await_refusal
from test_sites import add_node


def grow_from_one(cluster: Cluster) -> Node:
    """Starts the first node without peers, lets the others join, and returns it."""
    first, *others = cluster.nodes
    position = first.arguments.index("--peers")
    del first.arguments[position : position + 2]
    first.start()
    first.await_ready()
    for node in others:
        node.start()
    eventually("all vote", cluster.is_settled)
    return first


def grants_lock(node: Node) -> bool:
    with node.redis() as client:
        return client.call("SET", "lock", "mine", "NX").text == b"OK"


def await_claims(node: Node, callers: list[Node]) -> None:
    """Waits until the callers have had the time to claim a node, and checks that it hasn't yielded."""
    await_problem(node, "second_cluster")
    # A caller without a leader claims after three seconds, and dials every second.
    end = time.monotonic() + 5
    eventually("they have dialed again", lambda: "claimed" in problems(node) or time.monotonic() > end)
    assert all(caller.is_running for caller in callers) and "claimed" not in problems(node)


@pytest.mark.parametrize("store", [None, "database"])
def test_a_first_node_waits_for_its_members(raftnode: Path, store: str | None) -> None:
    with Cluster(raftnode, store=store, starts=False) as cluster:
        first = grow_from_one(cluster)
        assert grants_lock(first)
        lose(first)
        first.start()
        eventually("it waits or leads", lambda: first.status()["join_obstacle"] or first.status()["cluster"])
        assert (first.status()["cluster"], is_ready(first)) == (None, False)
        assert "--peers" in first.status()["join_obstacle"] and "--bootstrap-wait 0" in first.log

        # The option that it names starts a cluster of its own.
        assert "--cluster-name" in first.status()["join_obstacle"] and first.stop() == 0
        first.start(extra=["--cluster-name", "apart"])
        first.await_ready()
        await_claims(first, cluster.nodes[1:])
        assert grants_lock(first)


@pytest.mark.parametrize(("store", "count"), [(None, 2), ("database", 3)])
def test_a_first_node_stops_serving_once_its_members_claim_it(raftnode: Path, store: str | None, count: int) -> None:
    with Cluster(raftnode, count, store=store, starts=False) as cluster:
        first = grow_from_one(cluster)
        others = cluster.nodes[1:]
        cluster.kill()
        lose(first)
        first.start()
        first.await_ready()
        assert run(first, "put", "color", "red").returncode == 0
        for node in others:
            node.start()
        assert "snapshot save" in await_problem(first, "claimed")
        assert not grants_lock(first) and not is_ready(first)
        assert run(first, "snapshot", "save", "--stale", first.folder / "rescued").returncode == 0

        # It remembers that, even if no member is left to tell it.
        cluster.kill()
        first.start()
        await_problem(first, "claimed")
        assert not grants_lock(first)

        # A node that joined would serve in its place.
        newcomer = add_node(cluster, "--store", store or "log", "--peers", first.address)
        newcomer.start()
        await_refusal(newcomer, "has stopped serving")
        cluster.nodes.pop().kill()

        # A recovered cluster is the operator's choice.
        assert first.stop() == 0
        assert recover(first).returncode == 0
        for node in cluster.nodes:
            node.start()
        first.await_ready()
        await_claims(first, others)
        assert run(first, "get", "color").stdout.strip() == '"red"'


def test_an_in_memory_first_node_stops_serving_too(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory", starts=False) as cluster:
        first = grow_from_one(cluster)
        assert grants_lock(first)
        lose(first)
        first.start()
        await_problem(first, "claimed")
        assert not grants_lock(first)
        assert first.stop() == 0
        lose(first)
        first.start(extra=["--peers", cluster.nodes[1].address])
        first.await_ready()
        assert not grants_lock(first)


def test_a_member_that_missed_a_removal_claims_nobody(raftnode: Path) -> None:
    with Cluster(raftnode, 4) as cluster:
        asked, _, away, freed = cluster.nodes
        away.kill()
        eventually("it is removed", lambda: run(asked, "member", "remove", freed.address).returncode == 0)
        freed.await_end()
        lose(freed)
        freed.arguments = []
        freed.start()
        freed.await_ready()
        away.start()
        away.await_ready()
        assert grants_lock(freed) and "claimed" not in problems(freed)


def test_a_node_of_another_address_is_not_claimed(raftnode: Path) -> None:
    """Containers get the IP addresses of those that have ended."""
    with Cluster(raftnode, 2, store=None) as cluster:
        gone, caller = cluster.nodes
        cluster.kill()
        lose(gone)
        gone.address, gone.arguments = f"localhost:{gone.port}", ["--listen", gone.address]
        gone.start()
        gone.await_ready()
        caller.start()
        await_claims(gone, [caller])
        assert grants_lock(gone)


def test_a_peer_that_is_no_member_stops_nobody(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as one, Cluster(raftnode, 1, store=None) as other:
        (node,), (stranger,) = one.nodes, other.nodes
        assert stranger.stop() == 0
        stranger.start(extra=["--peers", node.address])
        await_claims(node, [stranger])
        assert grants_lock(node)


@pytest.mark.parametrize(("store", "volume"), [(None, []), (None, ["--volume", "data"]), ("memory", [])])
def test_nodes_wait_beside_the_files_of_redis(raftnode: Path, store: str | None, volume: list[str]) -> None:
    with Cluster(raftnode, store=store, arguments=volume, starts=False) as cluster:
        # The node with the lowest address is the one that bootstraps.
        last = max(cluster.nodes, key=lambda node: node.address)
        last.volume.mkdir()
        (last.volume / "dump.rdb").write_bytes(b"REDIS0009\xff" + bytes(8))
        for node in cluster.nodes:
            node.start()
        advice = await_problem(last, "bootstrap_waits")
        assert "--start-empty" in advice and "raftnode import" in advice and "dump.rdb" in advice
        lowest = min(cluster.nodes, key=lambda node: node.address)
        waiting = f"waiting for {last.address} to bootstrap"
        eventually("it lacks only the node with the files", lambda: waiting in lowest.log)
        assert [node.status()["cluster"] for node in cluster.nodes] == [None] * 3
        assert last.stop() == 0
        last.start(extra=["--start-empty"])
        eventually("all vote", cluster.is_settled)

        # Joining a cluster needs no option.
        assert last.stop() == 0
        last.start()
        last.await_ready()
        eventually("status finds no problem", lambda: not problems(last))


@pytest.mark.parametrize("path", ["$HOME/data", "${HOME}/data", "/tmp/$(POD_NAME)"])
def test_a_variable_in_the_volume_is_refused(raftnode: Path, tmp_path: Path, path: str) -> None:
    (tmp_path / "options").write_text(f"RAFTNODE_IP=127.0.0.1:5000\nRAFTNODE_VOLUME={path}\n")
    for words in ["--config", "options"], ["--ip", "127.0.0.1:5000", "--volume", path]:
        ended = subprocess.run([raftnode, *words, "--check-config"], cwd=tmp_path, capture_output=True, text=True)
        assert (ended.returncode, "expands no variables" in ended.stderr) == (64, True)


def test_an_existing_directory_may_look_like_a_variable(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None, arguments=["--volume", "$HOME/data"], starts=False) as cluster:
        (cluster.nodes[0].folder / "$HOME/data").mkdir(parents=True)
        cluster.start()
