"""A cluster reports only what its destination has, and no default or ordinary event loses a backup."""

import shutil
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest
from harness.cluster import Cluster, eventually
from harness.place import Place


@pytest.fixture
def place(raftnode: Path) -> Iterator[Place]:
    with Cluster(raftnode, store="memory") as cluster:
        yield Place(cluster)


def metric(place: Place, name: str) -> float:
    with closing(HTTPConnection(place.cluster.await_leader().address)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return float(dict(line.rsplit(" ", 1) for line in lines)[f"raftnode_backup_{name}"])


def test_an_emptied_destination_is_reported_and_mended(place: Place) -> None:
    place.schedule("--log-lag", "1s")
    place.await_stored()
    before = place.state()
    writers = [place.cluster.await_leader(), *(node for node in place.cluster.nodes if ": writing" in node.log)]
    assert before["checked"]["node"] not in [node.address for node in writers]
    assert metric(place, "restorable_from_timestamp_seconds") == before["log"]["from"] // 1_000
    shutil.rmtree(next(place.folder.iterdir()))
    place.await_stored()
    assert place.state()["log"]["from"] > before["log"]["through"]
    assert "cannot be restored" in place.run("status", status=1).stdout
    assert ".snapshot are missing" in place.state()["checked"]["failure"]
    eventually("the new backup is complete", lambda: place.state()["last"] != before["last"])
    place.run("backup", "now")
    eventually("the problem ends", lambda: not place.state()["checked"]["failure"])
    assert place.state()["log"]["dropped"]


@pytest.mark.skipif(not Path("/proc/self/cwd").exists(), reason="one path for several folders needs /proc")
@pytest.mark.parametrize("lag", ["1s", "off"])
def test_a_folder_on_each_node_fails(place: Place, lag: str) -> None:
    place.run("backup", "test", place.address)
    for node in place.cluster.nodes:
        (node.folder / "own").mkdir()
    place.address = "file:///proc/self/cwd/own"
    assert place.run("backup", "test", place.address, status=1).stdout.count("must share") == 2
    assert not list(place.cluster.folder.rglob("raftnode-test*"))
    place.schedule("--log-lag", lag)
    eventually("a member has looked", lambda: place.state()["checked"])
    assert "must share" in " ".join(place.run("status", status=1).stdout.split())
    assert metric(place, "restorable_from_timestamp_seconds") == 0


def test_extra_backups_leave_the_oldest(place: Place) -> None:
    place.schedule("--every", "24h", "--keep", "3")
    first = place.folder / place.state()["last"]["name"]
    for _ in range(4):
        place.run("backup", "now")
    assert first.exists()
    assert len(list(place.folder.glob("*/*.snapshot"))) == 4


def test_omitted_options_stay(place: Place) -> None:
    def options() -> tuple[int, int, int]:
        state = place.state()
        return state["every"], state["copies"], state["log"]["lag"]

    place.schedule("--every", "2h", "--keep", "500")
    place.schedule("--log-lag", "5s")
    assert options() == (7_200, 500, 5)
    place.run("backup", "schedule", "off")
    place.schedule()
    assert options() == (7_200, 500, 5)
    Path(f"{place.folder}-other").mkdir()
    place.run("backup", "schedule", place.address + "-other", "--keep", "3")
    place.schedule()
    assert options() == (7_200, 4, 5)


@pytest.mark.parametrize("ending", ["SIGTERM", "off", "{}-other", "{} --log-lag off"])
def test_the_rest_is_stored(place: Place, ending: str) -> None:
    place.start_archive("1h")
    place.run("put", "last-write", 1)
    if ending == "SIGTERM":
        for node in place.cluster.nodes:
            assert node.process
            node.process.terminate()
        assert [node.await_end() for node in place.cluster.nodes] == [0, 0, 0]
    else:
        Path(f"{place.folder}-other").mkdir()
        place.run("backup", "schedule", *ending.format(place.address).split())
        place.cluster.kill()
    assert any(b"last-write" in piece.read_bytes() for piece in place.pieces())
    with place.restored("--at", "latest") as node:
        place.run("get", "last-write", "--ip", node.address)


def test_a_stop_names_what_it_could_not_store(place: Place) -> None:
    place.start_archive("1h")
    place.folder.rename(place.cluster.folder / "away")
    place.run("put", "last-write", 1)
    leader = place.cluster.await_leader()
    assert leader.stop() == 0
    assert "could not upload the entries" in leader.log


def test_every_node_logs_who_turned_backups_off(place: Place) -> None:
    place.schedule()
    with place.cluster.nodes[0].redis() as client:
        client.insist(*"ACL SETUSER ann on >secret ~* &* +@all".split())
    with place.cluster.nodes[0].json() as client:
        client.insist({"type": "login", "user": "ann", "password": "secret"})
        client.insist({"type": "backup", "action": "off"})
        line = f'turned the backup schedule off: user "ann", address 127.0.0.1:{client.socket.getsockname()[1]}'
    eventually("all nodes log it", lambda: all(line in node.log for node in place.cluster.nodes))


def test_off_is_visible(place: Place) -> None:
    place.schedule()
    place.run("backup", "schedule", "off")
    assert (metric(place, "interval_seconds"), metric(place, "scheduled")) == (3_600, 0)
    eventually("it is logged", lambda: "schedule is now off" in place.cluster.await_leader().log)
    place.run("backup", "dismiss")
    assert place.state()["options"] is None
