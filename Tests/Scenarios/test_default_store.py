"""Without --store, a node keeps its data in memory, and its log and snapshots in its directory."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.place import Place
from harness.releases import PREVIOUS, WRITER_OF_OLD_LEVELS, build_release
from test_disasters import await_problem, lose, problems, recover, run
from test_failing_over import insist
from test_sites import add_node
from test_split_erasure import files_with
from test_split_erasure import fill as fill_with_markers
from test_splitting import SPLIT, call

# A node then takes snapshots, and compacts its log, after a few writes.
SHORT_LOG = ["--write-buffer-bytes", "1mb", "--log-bytes-max", "8mb"]


def put(node: Node, key: str, value: str) -> None:
    assert run(node, "put", key, value).returncode == 0


def get(node: Node, key: str) -> str | None:
    node.await_ready()
    value: str | None = json.loads(run(node, "get", key).stdout or "null")
    return value


def fill(node: Node, mebibytes: int, keys: int = 8) -> None:
    with node.redis() as client:
        for number in range(8 * mebibytes):
            client.insist("SET", f"long:{number % keys}", os.urandom(128 << 10))


def own_directory(node: Node) -> Path:
    return node.volume / f"127.0.0.1_{node.port}"


def choose_store(node: Node, store: str | None) -> None:
    if "--store" in node.arguments:
        position = node.arguments.index("--store")
        del node.arguments[position : position + 2]
    node.arguments += ["--store", store] if store else []


def restart(cluster: Cluster, node: Node) -> None:
    assert node.stop() == 0
    node.start()
    node.await_ready()
    eventually("all vote", cluster.is_settled)


def refusal(node: Node, *extra: str) -> str:
    """Starts a node that must exit, and returns its last line."""
    node.start(extra=extra)
    assert node.await_end(20) in (64, 74)
    return node.log.splitlines()[-1]


def share_directory(*nodes: Node) -> None:
    for node in nodes:
        node.folder, node.volume = nodes[0].folder, nodes[0].volume


@pytest.mark.parametrize("count", [1, 3])
def test_the_data_survives_a_stop_and_a_crash(raftnode: Path, count: int) -> None:
    with Cluster(raftnode, count, store=None) as cluster:
        first = cluster.nodes[0]
        put(first, "color", "blue")
        assert [node.stop() for node in cluster.nodes] == [0] * count
        cluster.start()
        assert get(first, "color") == "blue"
        put(first, "shape", "round")
        cluster.kill()
        cluster.start()
        assert (get(first, "color"), get(first, "shape")) == ("blue", "round")
        eventually("all vote", cluster.is_settled)
        status = first.status()
        assert {status["store"], *(member["store"] for member in status["members"])} == {"log"}
        assert not list(first.volume.glob("**/*.sst"))


def test_a_quick_rolling_restart_loses_nothing(raftnode: Path) -> None:
    with Cluster(raftnode, store=None) as cluster:
        put(cluster.nodes[0], "color", "blue")
        for node in cluster.nodes:
            node.kill()
            node.start()
        assert [get(node, "color") for node in cluster.nodes] == ["blue"] * 3


def test_a_clean_stop_leaves_a_snapshot_and_a_short_log(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (node,) = cluster.nodes
        fill(node, 40)
        assert node.stop() == 0
        report = json.loads(run(node, "check", "--json", node.volume).stdout)
        assert (report["sound"], report["snapshot"]["index"]) == (True, report["last"])
        assert sum(node.file_sizes().values()) < 30 << 20


def test_snapshots_write_less_than_the_log(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None, arguments=SHORT_LOG) as cluster:
        (node,) = cluster.nodes
        fill(node, 40, keys=64)
        node.kill()
        newest = max(int(path.stem) for path in node.volume.glob("*/snapshots/*.chunks"))
        # The data has 8 MiB.
        assert 3 <= newest <= 40 // 8
        node.start()
        node.await_ready()
        with node.redis() as client:
            assert client.insist("DBSIZE").text == b"64"


def test_nodes_in_one_directory_get_a_subdirectory_each(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, starts=False) as cluster:
        share_directory(*cluster.nodes)
        cluster.start()
        first = cluster.nodes[0]
        put(first, "color", "blue")
        cluster.kill()
        assert sorted(first.volume.iterdir()) == sorted(map(own_directory, cluster.nodes))
        several = run(first, "check", first.volume)
        assert several.returncode == 64
        assert all(str(own_directory(node)) in several.stderr for node in cluster.nodes)

        # The other directories name this node as a member, so none of them is its own.
        shutil.rmtree(own_directory(first))
        first.start()
        eventually("the node answers", first.status)
        for node in cluster.nodes[1:]:
            node.start()
        assert get(first, "color") == "blue"


def test_a_moved_node_never_starts_empty_beside_its_data(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (old,) = cluster.nodes
        put(old, "color", "blue")
        moved = Node(raftnode, free_ports(1)[0], cluster.folder / "moved", [])
        cluster.nodes.append(moved)
        share_directory(old, moved)
        assert old.stop() == 0
        assert f"--volume ./data/{own_directory(old).name}" in refusal(moved)
        moved.start(extra=["--volume", str(own_directory(old))])
        assert get(moved, "color") == "blue"
        assert moved.stop() == 0
        moved.start()
        assert get(moved, "color") == "blue"


def test_a_directory_without_its_mark_is_not_overlooked(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (old,) = cluster.nodes
        put(old, "color", "blue")
        moved = Node(raftnode, free_ports(1)[0], cluster.folder / "moved", [])
        cluster.nodes.append(moved)
        share_directory(old, moved)
        assert old.stop() == 0
        (own_directory(old) / "VOLUME").unlink()
        assert f"--volume ./data/{own_directory(old).name}" in refusal(moved)


def test_naming_the_default_directory_changes_nothing(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (node,) = cluster.nodes
        put(node, "color", "blue")
        assert node.stop() == 0
        assert "remove --store memory" in refusal(node, "--volume", "data", "--store", "memory")
        node.start(extra=["--volume", "data"])
        assert get(node, "color") == "blue"


def test_a_failed_start_leaves_nothing_in_the_way(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as taken, Cluster(raftnode, 1, store=None, starts=False) as cluster:
        (node,) = cluster.nodes
        failed = subprocess.run([raftnode, "--ip", taken.nodes[0].address], cwd=node.folder, capture_output=True)
        assert failed.returncode == 69
        cluster.start()
        assert node.status()["store"] == "log"


def test_a_node_that_never_joined_may_become_a_cache(raftnode: Path) -> None:
    with Cluster(raftnode, 2, store=None, arguments=["--volume", "data"], starts=False) as cluster:
        first = cluster.nodes[0]
        first.start()
        eventually("the node answers", first.status)
        assert first.stop() == 0
        cluster.start(extra=["--store", "memory"])
        assert first.status()["store"] == "memory"


def test_a_directory_has_one_node_and_one_store(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store=None, arguments=["--volume", str(tmp_path)]) as cluster:
        second = Node(raftnode, free_ports(1)[0], cluster.folder / "second", cluster.nodes[0].arguments)
        cluster.nodes.append(second)
        assert "each node needs its own data directory" in refusal(second)
    with Cluster(raftnode, 1, store=None) as cluster:
        assert cluster.nodes[0].stop() == 0
        assert "remove --store memory" in refusal(cluster.nodes[0], "--store", "memory")
    with Cluster(raftnode, 1) as cluster:
        (node,) = cluster.nodes
        assert node.stop() == 0
        choose_store(node, None)
        assert "add --store database" in refusal(node)
        assert "add --store database" in refusal(node, "--volume", "data")


def test_an_unwritable_directory_names_the_memory_store(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None, starts=False) as cluster:
        (node,) = cluster.nodes
        # This stops root too.
        node.volume.write_text("")
        assert "--store memory" in refusal(node)
        node.start(extra=["--store", "memory"])
        node.await_ready()


def test_an_empty_node_replaces_its_predecessor(raftnode: Path) -> None:
    with Cluster(raftnode, store=None, arguments=SHORT_LOG) as cluster:
        put(cluster.nodes[0], "color", "blue")
        fill(cluster.nodes[0], 24)
        for node in cluster.nodes:
            lose(node)
            node.start()
            assert get(node, "color") == "blue"
            eventually("all vote", cluster.is_settled)
        eventually("the former members are gone", lambda: len(cluster.await_leader().status()["members"]) == 3)


def test_a_cluster_changes_its_store_node_by_node(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory") as cluster:
        first = cluster.nodes[0]
        put(first, "color", "blue")
        fill(first, 2)
        for store in None, "database", "log":
            for node in cluster.nodes:
                choose_store(node, store)
                restart(cluster, node)
                assert node.status()["store"] == (store or "log")
                put(node, f"{store}:{node.port}", "written")
            assert run(first, "verify").returncode == 0
            cluster.kill()
            cluster.start()
            eventually("all vote", cluster.is_settled)
        with first.redis() as client:
            assert (get(first, "color"), client.insist("DBSIZE").text) == ("blue", b"18")
        assert not list(first.volume.glob("**/*.sst")) + list(first.volume.glob("members-of-*"))


def test_a_database_sends_a_snapshot_that_the_default_store_reads(raftnode: Path) -> None:
    with Cluster(raftnode, arguments=SHORT_LOG) as cluster:
        node = cluster.nodes[0]
        put(node, "color", "blue")
        fill(node, 24)
        lose(node)
        choose_store(node, None)
        node.start()
        assert get(node, "color") == "blue"
        assert "snapshot" in node.log
        eventually("all vote", cluster.is_settled)
        stores = {member["addr"]: member["store"] for member in cluster.await_leader().status()["members"]}
        assert sorted(stores.values()) == ["database", "database", "log"]


def test_a_first_node_finds_the_cluster_that_it_had_in_memory(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory", starts=False) as cluster:
        first, *others = cluster.nodes
        del first.arguments[2:4]
        first.start()
        first.await_ready()
        for node in others:
            node.start()
        eventually("all vote", cluster.is_settled)
        put(first, "color", "blue")
        choose_store(first, None)
        restart(cluster, first)
        assert (get(first, "color"), first.status()["store"]) == ("blue", "log")


@pytest.mark.heavy
def test_a_node_beside_an_in_memory_cluster_of_0_9_stops_and_can_go_back(raftnode: Path) -> None:
    old = build_release(WRITER_OF_OLD_LEVELS)
    with Cluster(old, store=None, arguments=["--volume", "data"]) as cluster:
        node = cluster.nodes[0]
        put(node, "color", "blue")
        assert node.stop() == 0
        node.start(raftnode)
        assert node.await_end() == 76 and "announces feature level 11" in node.log
        assert not list(node.volume.glob("**/VOLUME"))
        node.start(old)
        assert (get(node, "color"), node.status()["store"]) == ("blue", "memory")


@pytest.mark.heavy
def test_an_upgrade_makes_the_in_memory_nodes_of_the_previous_release_durable(raftnode: Path) -> None:
    with Cluster(build_release(PREVIOUS), store="memory") as cluster:
        first = cluster.nodes[0]
        put(first, "color", "blue")
        for node in cluster.nodes:
            choose_store(node, None)
            node.executable = raftnode
            restart(cluster, node)
        eventually("status finds no problem", lambda: not problems(first))
        cluster.kill()
        cluster.start()
        assert [(get(node, "color"), node.status()["store"]) for node in cluster.nodes] == [("blue", "log")] * 3


def test_a_held_level_keeps_the_default_store(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None, arguments=["--hold-level", "12"]) as cluster:
        status = cluster.nodes[0].status()
        assert (status["store"], status["level"]) == ("log", 12)


def test_backups_restores_and_recoveries_work(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, store=None) as cluster:
        first, *others = cluster.nodes
        place = Place(cluster)
        place.address = tmp_path.as_uri()
        put(first, "color", "blue")
        place.run("backup", "schedule", place.address, "--log-lag", "1s")
        place.run("backup", "now")
        put(first, "shape", "round")
        place.await_stored()

        lose(*cluster.nodes)
        cluster.start(extra=["--restore-from", place.address, "--restore-at", "latest"])
        eventually("all vote", cluster.is_settled)
        assert [(get(node, "shape"), node.status()["store"]) for node in cluster.nodes] == [("round", "log")] * 3
        assert run(first, "snapshot", "save", tmp_path / "saved").returncode == 0

        cluster.kill()
        lose(*others)
        recovered = recover(first)
        assert (recovered.returncode, "--store" in recovered.stdout, "own program" in recovered.stdout) == (0, 0, 1)
        cluster.start()
        assert get(others[0], "color") == "blue"

        lose(*cluster.nodes)
        restore = ["snapshot", "restore", tmp_path / "saved", "--volume", first.volume, "--ip", first.address]
        assert run(first, *restore).returncode == 0
        for _ in range(2):
            first.start()
            assert (get(first, "shape"), first.status()["store"]) == ("round", "log")
            first.kill()


def test_a_restored_database_gets_the_default_store(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1) as cluster:
        (node,) = cluster.nodes
        put(node, "color", "blue")
        insist(node, "snapshot", "save", tmp_path / "saved")
        lose(node)
        insist(node, "snapshot", "restore", tmp_path / "saved", "--volume", node.volume)
        node.arguments = []
        node.start()
        assert (get(node, "color"), node.status()["store"]) == ("blue", "log")


def test_a_standby_takes_over(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (main,) = cluster.nodes
        put(main, "color", "blue")
        west = add_node(cluster, "--site", "west", "--join", main.address)
        west.start()
        assert get(west, "color") == "blue"
        main.kill()
        eventually("the standby takes over", lambda: run(west, "site", "failover", "west", "--yes").returncode == 0)
        put(west, "color", "red")
        west.kill()
        west.start()
        assert get(west, "color") == "red"


def test_a_split_erases_the_snapshot_with_the_other_namespaces(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store=None) as cluster:
        (main,) = cluster.nodes
        queue = add_node(cluster, "--site", "queue", "--join", main.address)
        queue.start()
        foreign, own = fill_with_markers(main, 1), fill_with_markers(main, 2)
        queue.await_ready()
        assert queue.stop() == 0
        queue.start()
        foreign += fill_with_markers(main, 3)
        queue.await_ready()
        assert {name.split("/")[1] for name in files_with(foreign, queue)} == {"consensus", "snapshots"}
        insist(main, *SPLIT)
        queue.kill()
        assert files_with(foreign, queue) == []
        assert files_with(own, queue)
        assert run(queue, "check", queue.volume).returncode == 0
        queue.start()
        eventually("the node has its own data", lambda: call(queue, 2, "LLEN", "list") == "10")


def test_terms_in_memory_never_start_over(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory") as cluster:
        terms = [cluster.await_leader().status()["term"]]
        for keeps_files in True, False:
            cluster.kill() if keeps_files else lose(*cluster.nodes)
            cluster.start()
            terms.append(cluster.await_leader().status()["term"])
        assert terms[0] < terms[1] < terms[2]


def test_status_spares_the_only_copy_in_memory(raftnode: Path) -> None:
    """A leader that has lost its majority may just have made a restarted node a learner."""
    with Cluster(raftnode, store="memory", arguments=["--election-timeout", "3"]) as cluster:
        survivor = cluster.await_leader()
        others = [node for node in cluster.nodes if node is not survivor]
        lose(*others)
        for node in others:
            node.start()
        eventually("the leader adds a learner", lambda: len(survivor.status()["members"]) > 3)
        eventually("both answer", lambda: all(node.status() for node in others))
        advice = await_problem(survivor, "no_quorum")
        rescue = f"raftnode snapshot save rescued.snapshot --stale --ip {survivor.address}"
        assert f"First, copy the data: {rescue}" in advice
        assert "joins by itself" not in run(survivor, "status").stdout
