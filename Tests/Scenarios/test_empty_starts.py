"""An empty node never serves beside the data that it should have. See test_disasters.py for that in backups."""

import signal
import subprocess
import time
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from test_default_store import SHORT_LOG, fill, get, own_directory, put, refusal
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
        # This request makes the node judge its peers again.
        with first.json() as client:
            assert "error" in client.ask({"type": "member", "action": "remove", "addr": others[0].address})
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


def await_yield(nodes: list[Node], claimant: Node) -> None:
    records = [own_directory(node) / "FIRST" for node in nodes]
    eventually("all have stored the claim", lambda: all(claimant.address in path.read_text() for path in records))


@pytest.mark.parametrize("absence", ["stopped", "suspended"])
def test_an_empty_cluster_stops_serving_once_the_standby_returns(raftnode: Path, absence: str) -> None:
    with Cluster(raftnode, store=None) as cluster:
        members = list(cluster.nodes)
        standby = add_node(cluster, "--site", "west", "--join", members[0].address)
        standby.start()
        assert grants_lock(members[0]) and get(standby, "lock") == "mine"
        assert standby.process
        standby.process.send_signal(signal.SIGSTOP) if absence == "suspended" else standby.kill()
        lose(*members)
        for node in members:
            node.start()
        assert [get(node, "lock") for node in members] == [None] * 3

        standby.process.send_signal(signal.SIGCONT) if absence == "suspended" else standby.start()
        await_yield(members, standby)
        assert f"raftnode status --ip {standby.address}" in await_problem(members[0], "claimed")
        assert not any(grants_lock(node) or is_ready(node) for node in members)
        assert run(members[0], "snapshot", "save", "--stale", cluster.folder / "rescued").returncode == 0

        # They remember that.
        cluster.kill()
        for node in members:
            node.start()
        await_problem(members[0], "claimed")
        eventually("all answer", lambda: all(node.status() for node in members))
        assert not any(map(grants_lock, members))

        lose(*members)
        standby.start()
        eventually("it takes over", lambda: run(standby, "site", "failover", "west", "--yes").returncode == 0)
        assert get(standby, "lock") == "mine"


def test_a_new_node_does_not_serve_with_the_votes_of_claimed_ones(raftnode: Path) -> None:
    with Cluster(raftnode, 2, store=None, arguments=["--request-timeout", "1"]) as cluster:
        members = list(cluster.nodes)
        standby = add_node(cluster, "--site", "west", "--join", members[0].address)
        standby.start()
        standby.await_ready()
        standby.kill()
        lose(*members)
        newcomer = add_node(cluster, *members[0].arguments)
        for node in members:
            node.start()
        members[0].await_ready()
        newcomer.start()
        assert get(newcomer, "lock") is None

        standby.start()
        await_yield(members, standby)
        eventually("it has no leader", lambda: not is_ready(newcomer))
        assert run(newcomer, "put", "color", "red", "--patience", "2").returncode != 0


def test_a_directory_of_an_earlier_cluster_stops_no_other_member(raftnode: Path) -> None:
    with Cluster(raftnode, store=None) as cluster:
        stale, *others = cluster.nodes
        cluster.kill()
        stale.volume.rename(cluster.folder / "earlier")
        lose(*others)
        cluster.start()
        lose(stale)
        (cluster.folder / "earlier").rename(stale.volume)
        stale.start()
        await_claims(others[0], [stale])
        others[0].await_ready()
        eventually("it is removed", lambda: run(others[0], "member", "remove", stale.address).returncode == 0)
        await_claims(others[0], [stale])
        assert grants_lock(others[0])


def start_alone(nodes: list[Node]) -> None:
    """Lets each node have a cluster of its own, whose key `home` is its address, and stops them."""
    for node in nodes:
        arguments, node.arguments = node.arguments, ["--bootstrap-wait", "0"]
        node.start()
        node.await_ready()
        put(node, "home", node.address)
        assert node.stop() == 0
        node.arguments = arguments


def test_nodes_that_were_tried_alone_refuse_requests_until_one_cluster_is_left(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, starts=False) as cluster:
        kept, *others = cluster.nodes
        start_alone(cluster.nodes)
        # Nothing speaks against a node whose peers are down.
        kept.start()
        kept.await_ready()
        assert grants_lock(kept)
        for node in others:
            node.start()
            # Its first answer is a refusal.
            assert eventually("it answers", lambda node=node: [grants_lock(node)]) == [False]
        eventually("all say so", lambda: all("refuses requests" in str(node.status()) for node in cluster.nodes))
        eventually("status blames nothing else", lambda: list(problems(kept)) == ["second_cluster"])
        assert "correct --peers" in await_problem(kept, "second_cluster")
        with kept.json() as client:
            assert client.ask({"type": "get", "key": "home"})["error"]["code"] == "not_ready"
        assert run(others[0], "snapshot", "save", "--stale", cluster.folder / "rescued").returncode == 0

        # Without the peers, it is a cluster of its own again.
        assert others[0].stop() == 0
        arguments, others[0].arguments = others[0].arguments, []
        others[0].start()
        others[0].arguments = arguments
        assert get(others[0], "home") == others[0].address

        lose(*others)
        for node in others:
            node.start()
        eventually("all vote", cluster.is_settled)
        assert [get(node, "home") for node in cluster.nodes] == [kept.address] * 3
        assert not grants_lock(others[0])


def test_nodes_that_were_each_restored_refuse_requests(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, starts=False) as cluster:
        first, saved = cluster.nodes[0], cluster.folder / "saved"
        with Cluster(raftnode, 1) as source:
            assert run(source.nodes[0], "snapshot", "save", saved).returncode == 0
        for node in cluster.nodes:
            restore = ["snapshot", "restore", saved, "--volume", node.volume, "--ip", node.address]
            assert run(node, *restore).returncode == 0
            node.start()
        eventually("all say so", lambda: all("refuses requests" in str(node.status()) for node in cluster.nodes))
        assert not any(map(grants_lock, cluster.nodes))
        lose(*cluster.nodes[1:])
        first.await_ready()


def test_a_cluster_of_one_grows_with_empty_peers(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, starts=False) as cluster:
        first = cluster.nodes[0]
        start_alone([first])
        cluster.start()
        eventually("all vote", cluster.is_settled)
        assert [get(node, "home") for node in cluster.nodes] == [first.address] * 3


def test_the_learner_of_a_start_without_the_volume_goes_by_itself(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, arguments=[*SHORT_LOG, "--snapshot-bandwidth", "64kb"]) as cluster:
        leader = cluster.await_leader()
        node = next(node for node in cluster.nodes if node is not leader)
        # The empty node then needs a snapshot, which takes a minute.
        fill(leader, 12, keys=32)
        eventually("all keep up", cluster.is_settled)
        assert node.stop() == 0
        node.start(extra=["--volume", "unmounted"])
        eventually("it is a learner", lambda: len(leader.status()["members"]) == 4)
        node.kill()
        node.start()
        eventually("the learner is gone", lambda: len(leader.status()["members"]) == 3, 30)
        eventually("all vote", cluster.is_settled)
        assert run(leader, "verify").returncode == 0


@pytest.mark.parametrize("store", [None, "database"])
def test_a_node_does_not_start_empty_in_another_working_directory(raftnode: Path, store: str | None) -> None:
    with Cluster(raftnode, 1, store=store, starts=False) as cluster:
        (node,) = cluster.nodes
        node.environment = {"HOME": str(cluster.folder), "XDG_STATE_HOME": ""}
        cluster.start()
        put(node, "color", "blue")
        assert node.stop() == 0
        volume = (node.volume if store else own_directory(node)).resolve()

        home, node.folder = node.folder, cluster.folder / "elsewhere"
        node.folder.mkdir()
        assert f"To use that data, add --volume {volume}." in refusal(node)
        assert f"--volume {volume}" in refusal(node, "--check-config")
        if not store:
            assert f"--volume {volume}" in refusal(node, "--store", "memory")
        assert [path.name for path in node.folder.iterdir()] == ["log"]
        assert [path.read_text() for path in cluster.folder.glob(".local/state/raftnode/*")] == [f"{volume}\n"]
        for chosen, color in (str(volume), "blue"), ("other", None):
            node.start(extra=["--volume", chosen])
            assert get(node, "color") == color
            assert node.stop() == 0
        assert f"--volume {volume}" in refusal(node)

        # Once the data has moved along, the node remembers that place.
        (home / "data").rename(node.folder / "data")
        node.start()
        assert get(node, "color") == "blue"
        assert node.stop() == 0
        moved, node.folder = node.folder, home
        assert f"--volume {moved.resolve()}/data" in refusal(node)
        (moved / "data").rename(moved / "aside")
        node.start()
        assert get(node, "color") is None


def test_a_node_serves_without_a_state_directory(raftnode: Path) -> None:
    with Cluster(raftnode, 1, environment={"XDG_STATE_HOME": "/dev/null"}) as cluster:
        eventually("it says so", lambda: "can't record its own" in cluster.nodes[0].log)
        assert grants_lock(cluster.nodes[0])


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
        assert grants_lock(node) and not grants_lock(stranger)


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
