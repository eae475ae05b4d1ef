"""Failovers to a standby with real processes and clients. `raftsim sites` has the failures at each step."""

import json
import shutil
import subprocess
import urllib.error
import urllib.request

import pytest
from harness.cluster import Cluster, eventually
from harness.shell import Shell
from harness.sites import TwoSites
from losing_a_site import is_fenced, lose_and_regain
from test_sites import SiteOperator, add_node, run


@pytest.fixture
def pair(raftnode):
    """One node in each site, which both have the key `color`."""
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        west = add_node(cluster, "-d", "--site", "west", "--join", main.address)
        west.start()
        west.await_ready()
        put(west, "color", "blue")
        # A standby applies a write before its disk has it, and the tests kill that node.
        commit = main.status()["commit"]
        eventually("it is stored", lambda: all(at.get("match", commit) >= commit for at in main.status()["members"]))
        yield cluster, main, west


def put(node, key, value):
    with node.json() as client:
        client.insist({"type": "put", "key": key, "value": value})


def insist(node, *words):
    done = run(node, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def diverge(main, west):
    """Fails over, so that only the old site has the key `lost`, and only the new one has `new`."""
    west.kill()
    put(main, "lost", 1)
    main.kill()
    west.start()
    eventually("the standby answers", west.status)
    insist(west, "site", "failover", "west", "--yes")
    put(west, "new", 1)


def keys(node):
    with node.redis() as client:
        return sorted(item.text.decode() for item in client.insist("KEYS", "*").items)


@pytest.mark.parametrize("is_partition", [False, True], ids=["killed", "partitioned"])
def test_clients_work_through_a_failover_and_lost_writes_are_reported(raftnode, is_partition):
    with TwoSites(raftnode) as sites:
        lose_and_regain(sites, is_partition=is_partition)


def test_the_manual_fails_over_and_comes_back(raftnode):
    with Cluster(raftnode, 6, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        operator = SiteOperator(cluster, shell)
        operator.turn_to("Adding a standby")
        operator.follow()
        for node in cluster.nodes[:3]:
            node.kill()
        operator.turn_to("If the active site is lost")
        operator.follow()
        operator.check()
        operator.expect_data(cluster.nodes[3:])
        for node in cluster.nodes[:3]:
            node.start()
        for heading in ("When the old site returns", "Limiting the loss"):
            operator.turn_to(heading)
            operator.follow()
            operator.check()
        operator.expect_data(cluster.nodes)


def test_a_failover_asks_first_and_is_refused_while_a_leader_is_heard(pair):
    _, main, west = pair
    unasked = run(west, "site", "failover", "west")
    assert unasked.returncode == 64 and "--yes" in unasked.stderr and "is lost" in unasked.stdout
    refusal = run(main, "site", "failover", "west", "--yes")
    assert refusal.returncode == 75 and "raftnode site switch west" in refusal.stderr
    assert "fork" not in west.status()


def test_a_fenced_node_serves_nothing_and_can_be_recovered_as_a_clone(pair):
    _, main, west = pair
    diverge(main, west)
    main.start()
    eventually("the old site is fenced", lambda: is_fenced(main))
    west.kill()
    # The status shows the fence before the disk has it.
    main.stop()
    main.start()
    assert eventually("it answers", main.status)["fork"]["state"] == "fenced"
    with main.json() as client:
        assert "error" in client.ask({"type": "get", "key": "color", "consistency": "stale"})
    with main.redis() as client:
        assert not client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").items
        assert client.insist("ROLE").items[0].text == b"slave"
    assert run(main, "site").returncode == 75
    insist(main, "snapshot", "save", "--stale", main.folder / "saved")
    with pytest.raises(urllib.error.HTTPError, match="503"):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{main.address}/readyz")
    assert "raftnode site rejoin main" in run(main, "status").stdout
    main.stop()
    command = [main.executable, "recover", "--force-new-cluster", "--volume", main.volume, "--yes"]
    subprocess.run(command, check=True, capture_output=True)
    for node in (main, west):
        node.start()
    for node in (main, west):
        node.await_ready()
    assert (keys(main), keys(west)) == (["color", "lost"], ["color", "new"])
    assert "fork" not in main.status()


def test_commands_look_past_a_fenced_node(pair):
    _, main, west = pair
    diverge(main, west)
    eventually("the table has a hint", lambda: "raftnode site rejoin main" in run(west, "site").stderr)
    main.start()
    eventually("the old site is fenced", lambda: is_fenced(main))

    def ask(*words):
        command = [main.executable, *words, "--ip", f"{main.address},{west.address}"]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    assert json.loads(ask("site", "--json"))["sites"][0]["name"] == "west"
    assert json.loads(ask("member", "list", "--json"))["id"] == west.status()["id"]
    assert "default" in ask("namespaces")
    report = ask("status")
    assert "FENCED" in report and "OTHER CLUSTER" not in report and "no leader" not in report


def test_a_watch_from_the_other_history_ends_with_an_error(pair):
    _, main, west = pair

    def position(node):
        with node.json() as client:
            reply = client.insist({"type": "watch", "key": "color"})
        return {name: reply[name] for name in ("from", "cluster")}

    def error_of_resuming(node, foreign):
        put(node, "color", "later")
        with node.json() as client:
            reply = client.ask({"type": "watch", "key": "color", **foreign})
            return (reply if "error" in reply else json.loads(client.read_line()))["error"]["code"]

    old = position(main)
    diverge(main, west)
    assert error_of_resuming(west, old) == "compacted"
    new = position(west)
    west.kill()
    main.start()
    main.await_ready()
    assert error_of_resuming(main, new) == "compacted"


def test_the_watch_command_reads_the_data_again_after_a_failover(pair):
    cluster, main, west = pair
    with Shell(main.executable, cluster.folder, [main.port, west.port]) as shell:
        shell.start("exec raftnode watch color --current > seen")
        shell.await_lines("seen")
        west.kill()
        put(main, "color", "doomed")
        eventually("the watch reports the write", lambda: "doomed" in shell.lines("seen")[-1])
        diverge(main, west)
        eventually("the watch corrects it", lambda: "blue" in shell.lines("seen")[-1])
        put(west, "color", "green")
        eventually("the watch goes on", lambda: "green" in shell.lines("seen")[-1])


def test_a_rejoin_leaves_the_files_of_the_operator_in_place(pair):
    cluster, main, west = pair
    diverge(main, west)
    (main.volume / "notes.txt").touch()
    main.start()
    assert "lost.jsonl" in insist(west, "site", "rejoin", "main", "--report", cluster.folder / "lost.jsonl")
    assert (main.volume / "notes.txt").exists() and keys(main) == ["color", "new"]
    copy = add_node(cluster, "-d")
    shutil.copytree(next(main.volume.glob("before-rejoin-*")), copy.volume)
    insist(copy, "recover", "--force-new-cluster", "--volume", copy.volume, "--yes")
    copy.start()
    copy.await_ready()
    assert keys(copy) == ["color", "lost"]


def test_removing_an_unreachable_standby_asks_first(pair):
    _, main, west = pair
    west.kill()
    eventually("the standby is missed", lambda: main.status()["sites"][1]["reachable"] == 0)
    unasked = run(main, "site", "remove", "west")
    assert unasked.returncode == 64 and "no longer fence" in unasked.stdout
    insist(main, "site", "remove", "west", "--yes")


def test_fencing_tokens_of_the_new_site_exceed_those_of_the_old_one(pair):
    _, main, west = pair

    def token(node):
        command = [node.executable, "lock", "--ip", node.address, "job", "--", "printenv", "RAFTNODE_FENCING_TOKEN"]
        return int(subprocess.run(command, check=True, capture_output=True).stdout)

    west.kill()
    highest = max(token(main) for _ in range(3))
    diverge(main, west)
    assert token(west) > highest


def test_max_lag_stops_the_cluster_until_it_is_lifted(pair):
    _, main, west = pair
    assert "serves nothing" in insist(main, "site", "max-lag", "west", "1s")
    west.kill()

    def codes():
        return [each["code"] for each in json.loads(run(main, "status", "--json").stdout)["troubles"]]

    eventually("status says why", lambda: "max_lag_exceeded" in codes())
    with main.redis() as client:
        assert not client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").items
    assert run(main, "put", "color", "green", "--timeout", "1").returncode != 0
    insist(main, "site", "max-lag", "west", "off")
    put(main, "color", "red")


def test_in_memory_nodes_refuse_to_fail_over(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        west = add_node(cluster, "--store", "memory", "--site", "west", "--join", cluster.nodes[0].address)
        west.start()
        west.await_ready()
        cluster.nodes[0].kill()
        assert "in-memory nodes cannot fail over" in run(west, "site", "failover", "west", "--yes").stderr
