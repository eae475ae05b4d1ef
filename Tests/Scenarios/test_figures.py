"""Metrics and alerts say what an operator takes them to say."""

import re
import time
import urllib.request
from pathlib import Path

import pytest
import yaml
from harness.cluster import Cluster, eventually

ALERTS = yaml.safe_load((Path(__file__).parents[2] / "Docs/operating/alerts.yml").read_text())["groups"][0]["rules"]
BLOCKING = [
    *(f"{name} {name} 0" for name in ("BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX")),
    "BLMOVE BLMOVE to LEFT LEFT 0",
    "BRPOPLPUSH BRPOPLPUSH to 0",
    "BLMPOP 0 1 BLMPOP LEFT",
    "BZMPOP 0 1 BZMPOP MIN",
    "XREAD BLOCK 0 STREAMS XREAD 0",
    "XREADGROUP GROUP g c BLOCK 0 STREAMS XREADGROUP >",
]
WAIT = 2


@pytest.fixture(scope="module")
def node(raftnode):
    with Cluster(raftnode, 1, store="memory", arguments=["--cluster-name", "prod"]) as cluster:
        yield cluster.nodes[0]


def metrics(node):
    return urllib.request.urlopen(f"http://{node.address}/metrics").read().decode()


def test_waiting_for_data_is_no_latency(node):
    with node.redis() as feeder, node.json() as watcher:
        feeder.insist("XGROUP", "CREATE", "XREADGROUP", "g", 0, "MKSTREAM")
        watcher.insist({"type": "watch", "key": "watched"})
        # The last two end with CLIENT UNBLOCK, and with a timeout.
        lines = [*BLOCKING, "BLPOP never 0", f"BLPOP never {WAIT}"]
        clients = [node.redis() for _ in lines]
        unblocked = clients[-2].insist("CLIENT", "ID").text
        for client, line in zip(clients, lines, strict=True):
            client.send([line.split(), ["GET", "behind"], ["SET", "behind", 1]])
        eventually("they wait", lambda: feeder.insist("CLIENT", "LIST").text.count(b" flags=b") >= len(lines) - 1)
        time.sleep(WAIT)
        for name in (line.split()[0] for line in BLOCKING):
            fill = {"XR": "XADD {} * a job", "BZ": "ZADD {} 1 job"}.get(name[:2], "RPUSH {} job")
            feeder.insist(*fill.format(name).split())
        feeder.insist("CLIENT", "UNBLOCK", unblocked)
        feeder.insist("SET", "watched", 1)
        watcher.read_line()
        for client in clients:
            with client:
                assert not any(client.read().is_error for _ in range(3))
        commands = feeder.insist("INFO", "commandstats").text.decode()
    buckets = re.findall(r'(?m)^(raftnode_(?:request|commit|read)_duration\S*)le="(.*)"} (.*)', metrics(node))
    below = {name: count for name, limit, count in buckets if float(limit) < WAIT}
    assert len(below) == 4 and below == {name: count for name, limit, count in buckets if limit == "+Inf"}
    assert all(int(each) < WAIT * 10**6 for each in re.findall(r"usec_per_call=(\d+)", commands)), commands


def test_the_metrics_name_their_cluster(node):
    text = metrics(node)
    assert f',raft_cluster="prod/{node.status()["cluster"]}"}} 1\n' in text
    assert 'raftnode_crashed_commands{state="waiting"} 0\n' in text


@pytest.mark.parametrize("alert", [rule for rule in ALERTS if "alert" in rule], ids=lambda rule: rule["alert"])
def test_an_alert_has_a_severity_and_names_its_cluster(alert):
    assert alert["labels"]["severity"] in ("warning", "critical")
    assert "{{ $labels.raft_cluster }}" in alert["annotations"]["summary"]
    assert "raft_cluster" in alert["expr"]
    assert all("raft_cluster" in labels for labels in re.findall(r"(?:max|min|sum) by \((.*?)\)", alert["expr"]))
