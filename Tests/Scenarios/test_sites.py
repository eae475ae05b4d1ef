"""Standbys and switches with real processes and clients. `raftsim sites` has the failures."""

import json
import re
import signal
import subprocess
import urllib.request
from contextlib import ExitStack

import pytest
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.shell import Shell
from harness.sites import TwoSites
from switching import switch_and_return
from test_procedures import Operator


def add_node(cluster, *arguments):
    (port,) = free_ports(1)
    cluster.nodes.append(Node(cluster.nodes[0].executable, port, cluster.folder / str(port), arguments))
    return cluster.nodes[-1]


def run(node, *words):
    command = [node.executable, *words, "--ip", node.address]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)


class SiteOperator(Operator):
    """Begins with a secure cluster on the first three of six machines."""

    def __init__(self, cluster, shell):
        super().__init__(cluster, shell)
        shell.folder = cluster.nodes[0].folder
        for node in cluster.nodes:
            node.environment["RAFTNODE_ELECTION_TIMEOUT"] = "1"
        self.start_cluster()

    def turn_to(self, heading, page="sites.md"):
        self.read(page, heading)
        for number, node in enumerate(self.machines[3:], 1):
            self.text = self.text.replace(f"10.1.0.{number}:5000", node.address)


def test_the_manual_adds_a_standby_rehearses_a_switch_and_moves_the_cluster(raftnode):
    with Cluster(raftnode, 6, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        operator = SiteOperator(cluster, shell)
        for heading in ("Adding a standby", "Rehearsing a switch", "Moving a cluster for good"):
            operator.turn_to(heading)
            operator.follow()
            operator.check()
            operator.expect_data(cluster.nodes[3:])
        assert len({node.await_end() for node in cluster.nodes[:3]}) == 1


def test_redis_clients_and_celery_follow_a_switch_and_lose_nothing(raftnode):
    with TwoSites(raftnode) as sites:
        switch_and_return(sites, ["celery"])


def test_watches_and_locks_follow_a_switch(raftnode):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        west = add_node(cluster, "-d", "--site", "west", "--join", main.address)
        west.start()
        west.await_ready()
        with Shell(raftnode, cluster.folder, [main.port, west.port]) as shell:
            shell.start("exec raftnode watch color > seen")
            holder = shell.start("exec raftnode lock job -- sh -c 'echo held > held; exec sleep 600'")
            shell.await_lines("held")
            eventually("the watch runs", lambda: shell.run("raftnode put color blue") and shell.lines("seen"))
            shell.run(f"raftnode member add {west.address}; raftnode site switch west")

            def clients_at(node):
                with node.redis() as client:
                    return int(re.search(rb"connected_clients:(\d+)", client.insist("INFO", "clients").text)[1])

            eventually("only this test is connected to the old site", lambda: clients_at(main) == 1)
            shell.run("raftnode put color green")
            eventually("the watch goes on", lambda: "green" in shell.lines("seen")[-1])
            assert holder.poll() is None


def test_operators_see_a_standby_that_is_behind_and_cannot_switch_to_it(raftnode):
    with TwoSites(raftnode) as sites:
        assert sites.operate("status").returncode == 0
        promotion = sites.operate("member", "promote", sites.sites["west"][0].address)
        assert promotion.returncode == 75 and "raftnode site switch west" in promotion.stderr
        with sites.nodes[4].redis() as client:
            (shard,) = client.insist("CLUSTER", "SLOTS").items
            assert {int(each.items[1].text) for each in shard.items[2:]} == {node.port for node in sites.sites["main"]}
        unknown = sites.operate("site", "switch", "east")
        assert unknown.returncode == 64 and "the sites are main and west" in unknown.stderr
        assert "is active" in sites.operate("site", "remove", "main").stderr

        def lag(node=sites.nodes[0]):
            return json.loads(sites.operate("site", "--json", at=node).stdout)["sites"][1]["lag_ms"]

        eventually("the lag is known", lambda: None not in map(lag, sites.nodes[:2]))
        with ExitStack() as stack:
            for node in sites.sites["west"][:2]:
                node.process.send_signal(signal.SIGSTOP)
                stack.callback(node.process.send_signal, signal.SIGCONT)
            refusal = sites.operate("site", "switch", "west")
            assert refusal.returncode == 75 and "no majority that can take over" in refusal.stderr
            assert sites.operate("put", "color", "blue").returncode == 0
            eventually("the lag grows", lambda: lag() > 11_000)
            assert "The standby 'west' is" in sites.operate("status").stdout
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            metrics = opener.open(f"http://127.0.0.1:{sites.nodes[1].port}/metrics").read().decode()
            assert float(re.search(r'raftnode_site_lag_seconds{site="west"} (.*)', metrics)[1]) >= 10
            assert opener.open(f"http://127.0.0.1:{sites.nodes[1].port}/readyz").status == 200
        eventually("the standby catches up", lambda: sites.operate("status").returncode == 0)


def test_a_member_keeps_its_site_even_through_a_recovery(raftnode):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        west = add_node(cluster, "-d", "--site", "west", "--join", main.address)
        west.start()
        west.await_ready()
        with west.redis() as client:
            client.insist("SET", "color", "blue")
        west.stop()
        for site in (["--site", "east"], []):
            west.arguments = ["-d", *site]
            west.start()
            assert west.await_end() == 64
            assert "start it with --site west" in west.log.splitlines()[-1]
        main.kill()
        command = [raftnode, "recover", "--force-new-cluster", "--volume", west.volume, "--yes"]
        assert "--site west" in subprocess.run(command, check=True, capture_output=True, text=True).stdout
        west.start()
        assert west.await_end() == 64
        west.arguments = ["-d", "--site", "west"]
        west.start()
        west.await_ready()


def test_the_only_member_may_take_a_site(raftnode):
    with Cluster(raftnode, 1) as cluster:
        node = cluster.nodes[0]
        node.stop()
        node.arguments = ["-d", "--site", "east", "--priority", "3"]
        node.start()

        def is_recorded():
            (member,) = node.status()["members"]
            return (member.get("site"), member.get("priority")) == ("east", 3)

        eventually("its entry has the new site and the priority", is_recorded)


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        (["--site", "us west"], "--site is 'us west'; it must be"),
        (["--site", ""], "--site is ''"),
        (["--hold-level", "11"], "finalize the upgrade on version 0.10"),
        (["--join", ""], "--join must name"),
    ],
)
def test_bad_options_are_refused(raftnode, options, complaint):
    done = subprocess.run([raftnode, "--ip", "127.0.0.1:1", "--check-config", *options], capture_output=True, text=True)
    assert done.returncode == 64 and complaint in done.stderr
