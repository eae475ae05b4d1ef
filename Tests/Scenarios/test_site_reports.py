"""What the `site` commands report is what then happens. `raftsim sites --only chains` has the same for broken links."""

import json
import os
import re
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Thread
from types import SimpleNamespace

import pytest
from harness.cluster import Cluster, eventually
from harness.sites import TwoSites
from test_failing_over import insist, keys, pair, put  # noqa: F401
from test_sites import add_node, run
from test_splitting import call, troubles


def add_standby(cluster, site, contact, *options):
    node = add_node(cluster, *(options or ["-d"]), "--site", site, "--join", contact.address)
    node.start()
    node.await_ready()
    return node


def sites_at(node):
    return {each["name"]: each for each in json.loads(insist(node, "site", "--json"))["sites"]}


def test_a_failover_right_after_a_cut_does_not_understate_the_lag(raftnode):
    with TwoSites(raftnode) as sites:
        west, leader = sites.sites["west"][0], sites.leader
        eventually("the lag is known", lambda: sites_at(west)["west"]["lag_ms"] is not None)
        sites.link.is_cut = True
        put(leader, "first", 1)
        first = time.monotonic()
        while (age := time.monotonic() - first) < 1.5:
            put(leader, "later", 1)
        report = sites.operate("site", "failover", "west", "--yes", at=west).stdout
        assert float(re.search(r"([\d.]+) s ago", report)[1]) >= age
        assert keys(west) == []
        old = sites_at(west)["main"]
        assert (old["lag_ms"], old["may_fail_over"]) == (None, False)


def test_a_standby_that_has_restarted_alone_calls_its_lag_unknown(pair):  # noqa: F811
    _, main, west = pair
    west.kill()
    main.kill()
    west.start()
    eventually("the standby answers", west.status)
    assert re.search(r"west +standby +1 of 1 +unknown +yes", insist(west, "site"))
    assert "is unknown" in insist(west, "site", "failover", "west", "--yes")


def test_an_in_memory_standby_is_not_said_to_be_ready_but_can_be_switched_to(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        main = cluster.nodes[0]
        west = add_standby(cluster, "west", main, "--store", "memory")
        eventually("the lag is known", lambda: all(sites_at(at)["west"]["lag_ms"] is not None for at in (main, west)))
        assert [sites_at(node)["west"]["may_fail_over"] for node in (main, west)] == [False, False]
        table = run(main, "site")
        assert re.search(r" s +no ", table.stdout) and "it has in-memory nodes" in table.stderr
        assert "in-memory nodes cannot fail over" in run(main, "site", "designate", "west").stderr
        assert "no_failover" not in troubles(main)
        insist(main, "site", "switch", "west")


def test_a_switch_that_fails_between_its_steps_says_so_and_leaves_a_standby_that_may_fail_over(raftnode):
    with TwoSites(raftnode, round_trip_ms=400) as sites:
        leader = sites.leader
        east = add_standby(sites.cluster, "east", leader)
        eventually("west may fail over", lambda: sites_at(leader)["west"]["may_fail_over"])
        with ThreadPoolExecutor() as pool:
            switch = pool.submit(run, leader, "site", "switch", "east")
            while "failover_site" in leader.status():
                assert not switch.done(), switch.result().stderr
            sites.link.is_cut = True
            assert "No standby may fail over" in run(leader, "site").stderr
        refusal = switch.result()
        assert refusal.returncode == 75 and "Nothing has changed" not in refusal.stderr
        assert "The site west is the one that may fail over, but only once" in refusal.stderr
        assert not sites_at(leader)["west"]["may_fail_over"]
        sites.link.is_cut = False
        eventually("west may fail over again", lambda: sites_at(leader)["west"]["may_fail_over"])
        for node in [east, *sites.sites["main"]]:
            node.kill()
        insist(sites.sites["west"][0], "site", "failover", "west", "--yes")


def test_a_write_that_was_forwarded_before_a_failover_is_not_both_kept_and_listed(pair):  # noqa: F811
    cluster, main, west = pair
    try:
        with west.json() as client:
            main.process.send_signal(signal.SIGSTOP)
            # Until one thread has handled the signal, the others go on, and would commit the write.
            os.waitid(os.P_PID, main.process.pid, os.WSTOPPED)
            client.socket.sendall(b'{"type":"put","key":"pending","value":1}\n')
            insist(west, "site", "failover", "west", "--yes")
            reply = json.loads(client.read_line())
    finally:
        main.process.send_signal(signal.SIGCONT)
    report = cluster.folder / "lost.jsonl"
    insist(west, "site", "rejoin", "main", "--report", report)
    is_listed = report.exists() and "pending" in report.read_text()
    assert not (is_listed and "pending" in keys(west))
    assert reply["error"]["outcome"] == "unknown" and keys(west) == ["color"]


def test_the_list_has_the_words_of_large_commands_and_of_changes_of_namespaces(pair):  # noqa: F811
    cluster, main, west = pair
    assert call(main, 3, "SET", "doomed", "1") == "OK"
    west.kill()
    value = "0123456789" * 300_000
    assert call(main, 0, "SET", "large", value) == "OK"
    insist(main, "namespaces", "remove", "3", "--yes")
    main.kill()
    west.start()
    eventually("the standby answers", west.status)
    insist(west, "site", "failover", "west", "--yes")
    main.start()
    report = cluster.folder / "lost.jsonl"
    insist(west, "site", "rejoin", "main", "--report", report)
    commands = [each for line in report.read_text().splitlines() for each in json.loads(line)["commands"]]
    words = [each["words"] for command in commands for each in command["calls"]]
    assert words[-2:] == [["SET", "large", value], ["namespaces", "remove", "3"]]


def test_a_list_with_a_gap_is_no_success(raftnode):
    with Cluster(raftnode, 1, arguments=["--log-bytes-max", "8MiB"]) as cluster:
        main = cluster.nodes[0]
        west = add_standby(cluster, "west", main)
        put(west, "color", "blue")
        west.kill()
        for _ in range(100):
            assert call(main, 0, "SET", "large", "x" * 500_000) == "OK"
        main.stop()
        west.start()
        eventually("the standby answers", west.status)
        insist(west, "site", "failover", "west", "--yes")
        main.start()
        done = run(west, "site", "rejoin", "main", "--report", cluster.folder / "lost.jsonl")
        assert "no longer holds the lost entries" in done.stdout and "are members, and up to date" in done.stdout
        assert done.returncode == 1


def test_a_rejoin_leaves_a_directory_with_the_key_in_place(raftnode):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        west = add_standby(cluster, "west", main)
        put(west, "color", "blue")
        main.kill()
        insist(west, "site", "failover", "west", "--yes")
        (main.volume / "tls").mkdir()
        own = ["tls/cluster.key", "KEY", "saved.snapshot", "lost-writes-c1.jsonl"]
        for name in own:
            (main.volume / name).write_text(name)
        main.start()
        insist(west, "site", "rejoin", "main", "--report", cluster.folder / "lost.jsonl")
        assert [(main.volume / name).read_text() for name in own] == own
        assert keys(main) == ["color"]


@pytest.mark.parametrize("is_of_child", [True, False], ids=["new cluster", "old cluster"])
def test_the_same_site_and_namespace_split_off_again(raftnode, is_of_child):
    split = ("site", "split", "west", "--namespace", "2", "--yes")
    with Cluster(raftnode, 1) as cluster:
        parent = cluster.nodes[0]
        west = add_standby(cluster, "west", parent)
        assert call(parent, 2, "SET", "color", "red") == "OK"
        insist(parent, *split)
        site, contact = ("south", west) if is_of_child else ("west", parent)
        node = add_node(cluster, "-d", "--site", site, "--join", contact.address)
        node.start()
        insist(contact, "member", "add", node.address)
        if is_of_child:
            insist(west, "site", "switch", "south")
            parent = node
        else:
            assert "belongs to the site 'west' already" in run(parent, *split).stderr
            eventually("it is open", lambda: run(parent, "namespaces", "reopen", "2").returncode == 0)
            assert call(parent, 2, "SET", "color", "red") == "OK"
            west = node
        insist(parent, *split)
        assert west.status()["cluster"] != parent.status()["cluster"]
        assert call(west, 2, "GET", "color") == "red" and call(parent, 2, "GET", "color").startswith("CLOSED")


def test_a_node_in_an_unfinished_failover_shows_no_table(pair):  # noqa: F811
    _, _, west = pair
    # Real nodes finish a failover within milliseconds, so a stand-in gives the status of one that hasn't.
    status = west.status()
    status["fork"] = {"state": "unfinished", "site": "west", "former_site": "main", "former_clusters": [], "time": 1}
    status["problems"] = [{"code": "fork_unfinished", "node": west.address, "what": "It has not finished."}]

    def answer(listener):
        with listener.accept()[0] as connection:
            for _ in connection.makefile():
                connection.sendall(json.dumps(status).encode() + b"\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=answer, args=[listener], daemon=True).start()
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        done = run(SimpleNamespace(executable=west.executable, address=address), "site")
    assert (done.returncode, done.stdout, "has not finished" in done.stderr) == (75, "", True)
