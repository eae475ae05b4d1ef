"""An undo never brings back a key that another client has removed since, even if that write isn't archived yet."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster
from harness.place import Place
from test_namespace_removal import OWNER, Teams


@pytest.fixture
def teams(raftnode: Path) -> Iterator[Teams]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield Teams(Place(cluster))


def accident(teams: Teams, lag: str) -> str:
    """Lets the owner `shop` flush its keys, and returns the options that undo that."""
    teams.shop.set("token", "leaked")
    teams.place.start_archive(lag)
    teams.shop.flushall()
    return f"--undo {teams.revision('--command flushall')} --namespace shop --json"


def test_an_owner_spares_what_a_colleague_has_just_deleted(teams: Teams) -> None:
    colleague = teams.add("colleague", OWNER.format("shop"))
    undo = accident(teams, "10s")
    teams.log_in("shop")
    colleague.delete("token")
    report = json.loads(teams.place.run("import", *undo.split(), teams.place.address, status=(0, 1)).stdout)
    assert teams.shop.mget("name", "token") == [b"key-of-shop", None]
    assert [key["key"] for key in report["left_alone"]] == ["token"]


def test_a_gap_after_the_accident_needs_force(teams: Teams) -> None:
    undo = accident(teams, "1s")
    teams.admin.set("between", 1)
    teams.place.await_stored()
    early = teams.place.pieces()
    teams.shop.delete("token")
    teams.place.await_stored()
    for path in set(teams.place.pieces()) - set(early):
        path.write_bytes(b"")
    assert "add --force" in teams.restore(undo, status=1).stderr
    assert teams.shop.dbsize() == 0
    teams.restore(f"{undo} --force")
    assert teams.shop.dbsize() == 2


def test_the_archive_of_another_cluster_needs_force(raftnode: Path, teams: Teams) -> None:
    undo = accident(teams, "1s")
    with Cluster(raftnode, 1, store="memory") as other:
        place = Place(other)
        assert "another cluster" in place.run("import", *undo.split(), teams.place.address, status=75).stderr
        place.run("import", *undo.split(), teams.place.address, "--force")
