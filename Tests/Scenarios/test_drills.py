"""Restores from a destination that drills and failovers have written to. `raftsim sites` has longer chains of them."""

import json
import shutil

import pytest
from harness.cluster import Cluster, eventually
from harness.place import Place
from losing_a_site import is_fenced
from test_failing_over import insist, keys, pair, put  # noqa: F401


class Sites:
    """One node in each site. Only one runs at a time after a failover, which stands for a broken link."""

    def __init__(self, cluster, main, west):
        self.main, self.west, self.place = main, west, Place(cluster)
        self.first = main.status()["cluster"]
        self.place.start_archive()

    def store(self, node, key):
        """Writes a key, and returns the ID of the cluster once the destination has it."""
        put(node, key, 1)
        cluster = node.status()["cluster"]
        eventually("there is a backup", lambda: self.place.state()["last"]["name"].startswith(cluster))
        self.place.await_stored()
        return cluster

    def fail_over(self, key):
        self.main.kill()
        insist(self.west, "site", "failover", "west", "--yes")
        return self.store(self.west, key)

    def drill(self):
        """Fails over, wipes the standby, and lets the first site go on."""
        drill = self.fail_over("drill")
        self.west.kill()
        shutil.rmtree(self.west.volume)
        self.main.start()
        self.main.await_ready()
        return drill

    def add_standby(self):
        insist(self.main, "site", "remove", "west", "--yes")
        self.west.start()
        self.west.await_ready()
        put(self.west, "color", "blue")

    def restored(self, cluster=""):
        source = f"{self.place.address}/{cluster}".rstrip("/")
        with Cluster(self.main.executable, 1, arguments=["--restore-from", source]) as restored:
            assert "fork" not in restored.nodes[0].status()
            found, trial = keys(restored.nodes[0]), restored.nodes[0].status()["cluster"]
        # The restored cluster goes on with the backups.
        shutil.rmtree(self.place.folder / trial, ignore_errors=True)
        return found

    def listed(self):
        """Returns the clusters among which a restore refuses to choose."""
        with Cluster(self.main.executable, 1, starts=False, arguments=["--restore-from", self.place.address]) as new:
            node = new.nodes[0]
            node.start()
            assert node.await_end(20) == 64
            lines = node.log.partition("To choose one")[2].splitlines()[1:]
            return [line.split()[0].rpartition("/")[2] for line in lines if self.place.address in line]


@pytest.fixture
def sites(pair):  # noqa: F811
    return Sites(*pair)


def test_a_restore_after_a_drill_lists_both_histories(sites):
    drill = sites.drill()
    sites.store(sites.main, "later")
    assert sites.listed() == [sites.first, drill]
    assert (sites.restored(sites.first), sites.restored(drill)) == (["color", "later"], ["color", "drill"])

    place = sites.place
    offline = ["snapshot", "restore", place.address, "--volume", place.cluster.folder / "new", "--ip", "127.0.0.1:1"]
    for words in (offline, ["history", place.address], ["import", place.address, "--undo", "1-latest"]):
        errors = place.run(*words, status=64).stderr
        assert f"{place.address}/{sites.first}" in errors and f"failed over from {sites.first}" in errors
    assert drill in place.run("backup", "verify").stdout
    assert drill in place.run("backup", "verify", place.address, status=1).stdout
    assert "To choose one" in place.run("backup", "list", place.address).stderr
    assert {line.split("/")[-2] for line in place.run("backup", "list").stdout.split()} == {sites.first}
    changes = place.run("history").stdout
    assert "later" in changes and "drill" not in changes

    shutil.rmtree(place.folder / drill)
    assert sites.restored() == ["color", "later"]


def test_a_real_failover_after_a_drill_has_its_own_identity_and_archive(sites):
    drill = sites.drill()
    sites.add_standby()
    sites.store(sites.main, "later")
    eventually("the standby has that", lambda: "later" in keys(sites.west))
    real = sites.fail_over("real")
    assert len({sites.first, drill, real}) == 3
    assert sites.restored(real) == ["color", "later", "real"]
    assert sites.listed() == [drill, real]
    assert sites.first in sites.place.run("history", "--since", "1h ago", status=1).stderr
    shutil.rmtree(sites.place.folder / drill)
    assert sites.restored() == ["color", "later", "real"]


def test_an_idle_cluster_shows_that_it_has_outlived_a_drill(sites):
    drill = sites.drill()
    eventually("a check finds the drill", lambda: f"has made the cluster {drill}" in sites.main.log, 90)
    eventually("the next backup ends that", lambda: "succeeds again" in sites.main.log)
    assert sites.listed() == [sites.first, drill]


def test_a_site_that_has_gone_on_counts_until_it_is_fenced(sites):
    child = sites.fail_over("new")
    assert sites.restored() == ["color", "new"]
    sites.west.kill()
    sites.main.start()
    sites.main.await_ready()
    sites.store(sites.main, "lost")
    assert sites.listed() == [sites.first, child]
    sites.main.kill()
    sites.west.start()
    sites.west.await_ready()
    sites.main.start()
    eventually("the old site is fenced", lambda: is_fenced(sites.main))
    eventually("it records that", lambda: len(list(sites.place.folder.glob("*/*.failover"))) == 2)
    assert (sites.restored(), sites.restored(sites.first)) == (["color", "new"], ["color", "lost"])


def test_a_destination_without_the_times_of_failovers_is_judged_by_its_backups(sites):
    """Version 0.9 has left such destinations."""
    drill = sites.fail_over("drill")
    sites.west.kill()
    for marker in sites.place.folder.glob("*/*.failover"):
        marker.unlink()
    assert sites.restored() == ["color", "drill"]
    sites.main.start()
    sites.main.await_ready()

    def times(cluster):
        listing = sites.place.run("backup", "list", f"{sites.place.address}/{cluster}", "--json")
        return json.loads(listing.stdout)["times"]

    def is_later():
        sites.place.run("backup", "now")
        return max(times(sites.first)) > min(times(drill))

    eventually("the first site makes a later backup", is_later)
    assert sites.listed() == [sites.first, drill]
