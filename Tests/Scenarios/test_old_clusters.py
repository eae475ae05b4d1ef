"""Starts this version on what each release has left when its three nodes were killed under load.

`Tests/Tools/recording/crashes.py` has recorded the directories, the backups and the acknowledged writes.
"""

import json
import shutil
import subprocess
import tarfile
from contextlib import contextmanager

import pytest
from harness.cluster import eventually
from harness.place import Place
from harness.releases import COMMITS, ROOT
from recording.crashes import cluster_of, load_of
from recording.files import answers

VERSIONS = list(COMMITS)
# Clients are served from this level on. Only the raise to it needs no more than a majority.
LOWEST_LEVEL = 12
STORE_FAILED = 74


@contextmanager
def survivors(raftnode, version, lost):
    """Yields two stopped nodes, and the record of the writes. The lost node is 0 for the leader, or 1 or 2."""
    with cluster_of(version, raftnode) as cluster:
        with tarfile.open(ROOT / "Tests/Recorded" / version / "cluster.tar.xz") as archive:
            archive.extractall(cluster.folder)
        content = cluster.folder / "content"
        expected = json.loads((content / "expected.json").read_text())
        (content / "backups").replace(cluster.folder / "backups")
        for number, node in enumerate(cluster.nodes):
            shutil.move(content / f"node-{number}", node.volume)
        expected["lost"] = cluster.nodes.pop((expected["leader"] + lost) % 3).address
        yield cluster, expected


def expect_data(version, cluster, node, writes, replies):
    load = load_of(version, cluster)
    load.acknowledged = writes
    load.check_writes(node)
    with node.redis() as client:
        assert answers(client, list(replies)) == replies


def expect_service(version, cluster, expected):
    """Starts the nodes, which must have all writes, take new ones, and end with the same data."""
    cluster.start()
    for node in cluster.nodes:
        expect_data(version, cluster, node, expected["writes"], expected["replies"])
        assert node.status()["level"] == LOWEST_LEVEL
    with load_of(version, cluster, first_number=1_000_000) as load:
        load.await_writes()
    for node in cluster.nodes:
        node.await_quiet_log()
    load.check()


@pytest.mark.parametrize("lost", [0, 1, 2], ids=["leader", "follower 1", "follower 2"])
@pytest.mark.parametrize("version", VERSIONS)
def test_two_nodes_have_every_acknowledged_write(raftnode, version, lost):
    with survivors(raftnode, version, lost) as (cluster, expected):
        expect_service(version, cluster, expected)
        Place(cluster).run("member", "remove", expected["lost"])
        eventually("the level rises", lambda: all(node.status()["level"] > LOWEST_LEVEL for node in cluster.nodes))
        for node in cluster.nodes:
            expect_data(version, cluster, node, expected["writes"], expected["replies"])


@pytest.mark.parametrize(
    "version, kind", [*((each, "backup") for each in VERSIONS[1:]), *((each, "archive") for each in VERSIONS[3:])]
)
def test_a_restore_has_the_writes_from_before(raftnode, version, kind):
    with survivors(raftnode, version, 0) as (cluster, expected):
        place = Place(cluster)
        place.address = (cluster.folder / "backups").as_uri()
        with place.restored(*["--at", "latest"] * (kind == "archive")) as node:
            expect_data(version, cluster, node, expected[kind], expected["replies"])


@pytest.fixture(scope="module")
def failing(tmp_path_factory):
    library = tmp_path_factory.mktemp("shim") / "failing.so"
    subprocess.run(["cc", "-shared", "-fPIC", ROOT / "Tests/Tools/faults/failing.c", "-o", library], check=True)
    return library


def start_on_full_disks(cluster, failing, pattern, count=1):
    """From its `count`th write to the files of a pattern, each node finds no room. Returns once one has noticed."""
    notes = cluster.folder / "failures"
    notes.write_text("")
    for node in cluster.nodes:
        node.environment = {
            "LD_PRELOAD": str(failing),
            "FAILING_ROOT": str(node.volume),
            "FAILING_FAULT": f"write:{pattern}:{count}:short:0",
            "FAILING_NOTE": str(notes),
        }
        node.start()
        node.environment = {}
    eventually("a disk is full", notes.read_text)
    print(pattern, count, notes.read_text().splitlines()[0])


def expect_stop(cluster):
    stopped = eventually("a node stops", lambda: [node for node in cluster.nodes if not node.is_running])
    assert {node.await_end() for node in stopped} == {STORE_FAILED}
    cluster.kill()


def formats(cluster):
    return {(node.volume / "VOLUME").read_text().split()[-1] for node in cluster.nodes}


@pytest.mark.parametrize("version", VERSIONS[:2])
def test_a_full_disk_while_the_log_moves_into_segments_loses_nothing(raftnode, failing, version):
    with survivors(raftnode, version, 0) as (cluster, expected):
        # Without room for the copy, a node goes on with its old log.
        start_on_full_disks(cluster, failing, "consensus/*.segment*")
        for node in cluster.nodes:
            node.await_ready()
            expect_data(version, cluster, node, expected["writes"], expected["replies"])
        cluster.kill()
        start_on_full_disks(cluster, failing, "VOLUME*")
        expect_stop(cluster)
        assert formats(cluster) == {"1"}
        expect_service(version, cluster, expected)
        assert formats(cluster) == {"2"}


@pytest.mark.parametrize("version", VERSIONS[:-1])
def test_full_disks_at_later_and_later_moments_of_the_first_start_lose_nothing(raftnode, failing, version):
    """The disks fill while the nodes open their files, elect a leader, raise the level and convert collections."""
    with survivors(raftnode, version, 0) as (cluster, expected):
        for pattern, count in [("*", 1), ("data-*", 1), *(("consensus/*", count) for count in range(1, 9))]:
            start_on_full_disks(cluster, failing, pattern, count)
            expect_stop(cluster)
        expect_service(version, cluster, expected)
        assert formats(cluster) == {"2"}
