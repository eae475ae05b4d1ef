"""A destination means its latest moment, and the address of a backup means that backup."""

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node
from harness.place import Place


@pytest.fixture
def place(raftnode: Path) -> Iterator[Place]:
    """The key `stage` is "backed up" in the only backup, and "archived" in the log after it."""
    with Cluster(raftnode, 1, store="memory") as cluster:
        place = Place(cluster)
        place.run("put", "stage", "backed up")
        place.start_archive()
        place.run("put", "stage", "archived")
        place.await_stored()
        yield place


def backup(place: Place) -> str:
    (path,) = place.folder.glob("*/*.snapshot")
    return path.as_uri()


def stage(node: Node) -> bytes:
    with node.redis() as client:
        return client.insist("GET", "stage").text


def test_a_node_restores_the_archived_writes(raftnode: Path, place: Place) -> None:
    for source, expected in [(place.address, b"archived"), (backup(place), b"backed up")]:
        with Cluster(raftnode, 1, arguments=["--restore-from", source]) as restored:
            assert stage(restored.nodes[0]) == expected


def test_the_command_restores_the_archived_writes(place: Place) -> None:
    with place.restored() as node:
        assert stage(node) == b"archived"


def test_an_import_takes_the_archived_writes(raftnode: Path, place: Place) -> None:
    with Cluster(raftnode, 1, store="memory") as other:
        for source, expected in [(place.address, b"archived"), (backup(place), b"backed up")]:
            place.run("import", source, "--ip", other.nodes[0].address)
            assert stage(other.nodes[0]) == expected


def test_an_import_of_the_own_archive_needs_a_moment(place: Place) -> None:
    assert backup(place) in place.run("import", place.address, status=64).stderr
    place.run("import", place.address, "--namespace", "default", "--into", "copy")
    assert place.run("get", "stage", "--namespace", "copy").stdout == '"archived"\n'


def restore(place: Place, *moment: object, status: int) -> str:
    words = ["snapshot", "restore", place.address, "--volume", place.cluster.folder / "new", "--ip", "127.0.0.1:1"]
    return place.run(*words, *moment, status=status).stderr


def test_the_loss_of_one_segment_or_of_all_fails_the_restore(raftnode: Path, place: Place) -> None:
    place.cluster.kill()
    place.pieces()[-1].unlink()
    assert backup(place) in restore(place, status=1)
    for path in place.folder.glob("*/*.log"):
        path.unlink()
    assert backup(place) in restore(place, status=1)
    with Cluster(raftnode, 1, starts=False, arguments=["--restore-from", place.address]) as new:
        new.nodes[0].start()
        assert new.nodes[0].await_end(20) != 0 and backup(place) in new.nodes[0].log
    with Cluster(raftnode, 1, store="memory") as other:
        assert backup(place) in place.run("import", place.address, "--ip", other.nodes[0].address, status=1).stderr


def test_a_cluster_that_ends_before_its_first_segment_restores_its_backup(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster:
        place = Place(cluster)
        folder = place.folder / cluster.await_leader().status()["cluster"]
        place.run("put", "stage", "backed up")
        # Directories take the names of all segments that the node could store first.
        commit = cluster.nodes[0].status()["commit"]
        for first, last in itertools.combinations_with_replacement(range(commit, commit + 20), 2):
            (folder / f"{first:012}-{last:012}.log").mkdir(parents=True)
        place.schedule()
        cluster.kill()
        for path in place.pieces():
            path.rmdir()
        with place.restored() as node:
            assert stage(node) == b"backed up"
        (marker,) = folder.glob("*.log")
        marker.unlink()
        assert backup(place) in restore(place, status=1)


def test_a_schedule_without_an_archive_restores_its_newest_backup(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster:
        place = Place(cluster)
        place.run("put", "stage", "backed up")
        place.schedule("--log-lag", "off")
        with place.restored() as node:
            assert stage(node) == b"backed up"


def test_only_the_running_cluster_can_vouch_for_a_time_after_the_archive(place: Place) -> None:
    place.run("backup", "verify", "--at", "now")
    place.cluster.kill()
    assert "ends earlier" in restore(place, "--at", "now", status=1)
    restore(place, "--at", "latest", status=0)


def test_an_unusable_directory_replaces_no_schedule(place: Place) -> None:
    assert "has to exist" in place.run("backup", "schedule", place.address + "-mistyped", status=64).stderr
    assert place.run("backup", "list").stdout.split() == [backup(place)]
    place.folder.rename(place.cluster.folder / "away")
    assert "is set, but" in place.run("backup", "schedule", place.address, "--keep", "500", status=64).stderr
    assert place.state()["options"]["copies"] == 500
