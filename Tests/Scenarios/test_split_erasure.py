"""After a split, no file of the new cluster has the other teams' values, and no node that joins it gets them."""

import json
import os
import subprocess
from contextlib import contextmanager, suppress

import pytest
from harness.cluster import Cluster, eventually
from harness.sites import TwoSites
from test_failing_over import insist
from test_sites import add_node
from test_splitting import SPLIT, call

# Each is random and stored only once, so no compression can replace it with a reference.
MARKER_BYTES = 16


def fill(node, database, long_values=0):
    """Writes values of several kinds and sizes, some of which are overwritten or deleted. Returns their markers."""
    markers = []

    def value(size=200):
        markers.append(os.urandom(MARKER_BYTES))
        return os.urandom(size) + markers[-1] + os.urandom(32)

    with node.redis() as client:
        client.insist("SELECT", database)
        for number in range(long_values):
            client.insist("SET", f"long:{number}", value(3 << 20))
        for number in range(10):
            client.insist("SET", f"text:{number % 7}", value(), "EX", 100_000)
            client.insist("HSET", "hash", number, value(2_000))
            client.insist("RPUSH", "list", value())
            client.insist("XADD", "stream", "*", "field", value())
        client.insist("DEL", "text:0")
    return markers


def files_with(markers, node):
    """The node must be stopped or idle, or it could move a marker behind the search."""
    found = []
    for path in node.file_sizes():
        with suppress(FileNotFoundError):
            content = path.read_bytes()
            if any(marker in content for marker in markers):
                found.append(str(path.relative_to(node.volume)))
    return found


def restart(node):
    """A clean stop flushes the state into a table file."""
    node.stop()
    node.start()
    node.await_ready()


def start_standby(cluster, *options):
    queue = add_node(cluster, "-d", "--site", "queue", "--join", cluster.nodes[0].address, *options)
    queue.start()
    queue.await_ready()
    return queue


def start_newcomer(cluster, queue):
    newcomer = add_node(cluster, "-d", "--site", "queue", "--join", queue.address)
    newcomer.start()
    return newcomer


@pytest.mark.parametrize("long_values", [0, 4])
def test_the_values_are_gone_when_the_command_ends(raftnode, long_values):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        queue = start_standby(cluster)
        foreign, own = fill(main, 1, long_values), fill(main, 2)
        queue.await_ready()
        restart(queue)
        # This puts a copy of the state into the store of snapshots.
        insist(queue, "snapshot", "save", cluster.folder / "copy.snapshot")
        foreign += fill(main, 3)
        queue.await_ready()
        assert {name.split("/")[0] for name in files_with(foreign, queue)} >= {"consensus", "data-1"}
        insist(main, *SPLIT)
        queue.kill()
        assert files_with(foreign, queue) == [] and files_with(own, queue)
        subprocess.run([raftnode, "check", queue.volume], check=True)
        queue.start()
        eventually("the node serves its namespace", lambda: call(queue, 2, "LLEN", "list") == "10")
        eventually("the node confirms it again", lambda: queue.status()["split"]["erased"])


def test_a_node_that_joins_during_the_split_never_gets_them(raftnode):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        queue = start_standby(cluster)
        foreign = fill(main, 1)
        call(main, 2, "SET", "color", "red")
        with main.redis() as client:
            # Each tick deletes only some members, so the new cluster is busy with these for a while.
            for number in range(2_000):
                client.send([["SELECT", 3], ["HSET", f"hash:{number}", *range(300)]][number > 0 :])
            for _ in range(2_001):
                client.read()
        with main.json() as client:
            request = {"type": "site", "action": "split", "site": "queue", "namespaces": ["2"]}
            eventually("the split begins", lambda: client.ask(request).get("data"))
        eventually("the site has left", lambda: queue.status().get("split", {}).get("state") == "taken")
        newcomer = start_newcomer(cluster, queue)

        def has_joined():
            assert files_with(foreign, newcomer) == []
            return newcomer.status()["role"] == "follower"

        eventually("the node votes", has_joined)
        # It votes once it has that entry, and serves once the entry is committed.
        eventually("the node serves", lambda: not call(newcomer, 2, "GET", "color").startswith("LOADING"))
        assert call(newcomer, 2, "GET", "color") == "red"
        newcomer.stop()
        assert files_with(foreign, newcomer) == []


@contextmanager
def split_without_a_node(raftnode):
    """Yields the sites and the foreign markers, once the site `west` has split off while its last node was down."""
    # The link is so long that the node is down before the site can leave.
    with TwoSites(raftnode, 300) as sites:
        main, west = sites.leader, sites.sites["west"]
        foreign = fill(main, 1)
        call(main, 2, "SET", "color", "red")
        for node in west:
            node.await_ready()
        with main.json() as client:
            request = {"type": "site", "action": "split", "site": "west", "namespaces": ["2"]}
            eventually("the split begins", lambda: client.ask(request).get("data"))
        west[2].kill()
        eventually("the split ends", lambda: main.status()["split"]["state"] == "moved")
        yield sites, foreign


def test_a_node_that_returns_after_a_second_split_erases_too(raftnode):
    with split_without_a_node(raftnode) as (sites, foreign):
        first, _, late = sites.sites["west"]
        queue = add_node(sites.cluster, "-d", "--site", "queue", "--join", first.address)
        queue.start()
        insist(first, "member", "add", queue.address)
        eventually("the standby has caught up", lambda: call(queue, 2, "GET", "color") == "red")
        insist(first, *SPLIT, "--ignore-clients")
        assert files_with(foreign, late)
        late.start()
        eventually("it has erased", lambda: (late.volume / "ERASED").exists())
        eventually("it knows the second split", lambda: late.status()["split"]["site"] == "queue")
        late.kill()
        assert files_with(foreign, late) == []
        # A crash during the erasure leaves no record, and the newest configuration is that of the second split.
        (late.volume / "ERASED").unlink()
        late.start()
        eventually("it has erased again", lambda: (late.volume / "ERASED").exists())


def test_the_command_names_a_node_that_was_down_and_that_one_erases_later(raftnode):
    with split_without_a_node(raftnode) as (sites, foreign):
        west = sites.sites["west"]
        words = ("site", "split", "west", "--namespace", "2", "--json")
        early = sites.operate(*words, "--patience", "1")
        assert early.returncode == 75 and f"{west[2].address} does not answer" in early.stderr
        west[2].start()
        assert json.loads(sites.operate(*words, "--patience", "60").stdout)["erased"]
        sites.cluster.kill()
        assert [files_with(foreign, node) for node in west] == [[], [], []]
