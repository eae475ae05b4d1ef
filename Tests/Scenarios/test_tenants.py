"""Teams that compete for the state machine, for connections and for room."""

import json
import select
import threading
import urllib.request
from contextlib import ExitStack, contextmanager, suppress

import pytest
from harness.cluster import Cluster, eventually
from harness.shell import Shell

MIB = 1 << 20
SLOW_SCRIPT = "local sum = 0 for i = 1, tonumber(ARGV[1]) do sum = sum + i end return redis.call('INCR', 'runs')"


@pytest.fixture
def start(raftnode, tmp_path):
    with ExitStack() as stack:

        def started(count=1, *arguments):
            cluster = stack.enter_context(Cluster(raftnode, count, store="memory", arguments=arguments))
            return cluster.nodes, stack.enter_context(Shell(raftnode, tmp_path, [node.port for node in cluster.nodes]))

        yield started


def connect(node, database):
    client = node.redis()
    client.insist("SELECT", database)
    return client


def problems(shell):
    status = json.loads(shell.run("raftnode status --json || true"))
    return {each["code"]: each["what"] for each in status["troubles"]}


@contextmanager
def crowd(node, database, count, *command):
    """Repeats a command on many connections, and yields the list of the replies, and the connections."""
    replies, clients = [], [connect(node, database) for _ in range(count)]

    def repeat(client):
        with suppress(Exception):
            while True:
                replies.append(client.call(*command))

    for client in clients:
        threading.Thread(target=repeat, args=(client,), daemon=True).start()
    try:
        yield replies, clients
    finally:
        for client in clients:
            client.socket.shutdown(2)


def script_that_takes(seconds, node):
    """Waits are reported in real time, so the script's length depends on the build and on the machine.

    It goes by the node's CPU time. By the clock, a passing load would make the script too short."""

    def used_seconds(client):
        fields = dict(line.split(b":") for line in client.insist("INFO", "cpu").text.split() if b":" in line)
        return float(fields[b"used_cpu_user"])

    def duration(client, rounds):
        began = used_seconds(client)
        for _ in range(5):
            client.insist("EVAL", SLOW_SCRIPT, 0, rounds)
        return (used_seconds(client) - began) / 5

    with connect(node, "batch") as client:
        # Admission counts work, not time. In a debug build, dozens of shorter scripts would fit into its window.
        rounds = 400_000
        while duration(client, rounds) < seconds:
            rounds += rounds // 2
        client.insist("DEL", "runs")
    return "EVAL", SLOW_SCRIPT, 0, rounds


def test_a_write_waits_for_few_slow_scripts_and_status_names_both_teams(start):
    nodes, shell = start(3)
    shell.run("raftnode config set work-limit 1s --namespace batch")
    script = script_that_takes(0.03, nodes[0])
    with crowd(nodes[0], "batch", 100, *script) as (replies, clients):
        eventually("the scripts run", lambda: len(replies) > 5)
        for node in nodes:
            with connect(node, "shop") as shop:
                count = shop.send([["MULTI"], ["SET", "k", 1], ["SELECT", "batch"], ["GET", "runs"], ["EXEC"]])
                # The node has the write by now, so no delay of this process counts against it.
                # The simulation checks the exact bound.
                unread, _, _ = select.select([client.socket for client in clients], [], [], 0)
                answered = len(unread) + len(replies)
                (_, _, runs) = [shop.read() for _ in range(count)][-1].items
                assert int(runs.text) - answered < 20

        def after_a_write(look):
            """Waits are reported for ten seconds, so each look brings a new one."""
            with connect(nodes[0], "shop") as shop:
                shop.insist("SET", "k", 1)
            return look()

        def complaint_about_shop():
            text = problems(shell).get("namespace_waiting", "")
            return '"shop"' in text and text

        def rows_with_both_waits():
            rows = {row["name"]: row for row in json.loads(shell.run("raftnode namespaces --json"))["namespaces"]}
            return rows["batch"]["longest_wait_us"] >= 1_000_000 and rows["shop"]["longest_wait_us"] > 0 and rows

        complaint = eventually("status names the waiting team", lambda: after_a_write(complaint_about_shop))
        assert 'The namespace "batch" does' in complaint
        rows = eventually("both waits are listed", lambda: after_a_write(rows_with_both_waits))
        assert rows["batch"]["work_us_per_second"] > 100 * rows["shop"]["work_us_per_second"]
        metrics = urllib.request.urlopen(f"http://127.0.0.1:{nodes[0].port}/metrics").read().decode()
        assert 'raftnode_namespace_wait_seconds_total{name="batch"}' in metrics
        assert not [reply for reply in replies if reply.is_error]


def test_leaked_connections_lock_out_neither_teams_nor_operators(start):
    (node,), shell = start(1, "--max-clients", "20")
    with ExitStack() as stack:
        leaked = []
        while not (client := stack.enter_context(connect(node, 1))).call("SET", "k", 1).is_error:
            leaked.append(client)
        assert len(leaked) == 20
        assert "clients_rejected" in eventually("status reports it", lambda: problems(shell))
        assert urllib.request.urlopen(f"http://127.0.0.1:{node.port}/readyz").status == 200
        assert shell.run("raftnode config get maxmemory").strip() == "0"
        with node.redis() as admin:
            assert admin.insist("CLIENT", "LIST").text.count(b" db=1 ") == 20
        others = []
        while not (client := stack.enter_context(connect(node, 2))).call("SET", "k", 1).is_error:
            others.append(client)
        assert len(others) == 10
        assert leaked[0].read().raw == b"-ERR max number of clients reached\r\n"
        with node.json() as client:
            client.insist({"type": "put", "namespace": "third", "key": "k", "value": 1})


def test_a_cache_loses_no_key_to_its_deleted_hash(start):
    (node,), shell = start()
    shell.run("raftnode config set maxmemory 64MiB --namespace 1")
    shell.run("raftnode config set maxmemory-policy allkeys-lru --namespace 1")
    with connect(node, 1) as client:
        for first in range(0, 45_000, 500):
            client.insist("HSET", "big", *(word for field in range(first, first + 500) for word in (field, "v" * 1000)))
        client.pipeline([["DEL", "big"], *(["SET", key, "v" * 20_000] for key in range(2500))])
        node.await_quiet_log()
        assert client.insist("DBSIZE").raw == b":2500\r\n"


def test_flushed_expiring_keys_take_no_room_from_others(start):
    (node,), _ = start()
    with connect(node, 0) as logins, connect(node, 1) as job:
        logins.insist("CONFIG", "SET", "maxmemory", "4mb")
        for round in range(20):
            replies = job.pipeline(["SET", f"{round}:{key:080}", 1, "EX", 9000] for key in range(5000))
            replies += [logins.call("SET", round, 1, "EX", 9000), job.call("FLUSHDB")]
            assert not [reply.raw for reply in replies if reply.is_error]


def test_status_names_a_team_without_a_limit_before_it_takes_promised_room(start):
    (node,), shell = start()
    shell.run("raftnode config set maxmemory 32MiB; raftnode config set maxmemory 20MiB --namespace 1")
    with connect(node, "reports") as client:
        for key in range(10):
            client.insist("SET", key, b"v" * MIB)
    what = eventually("status warns", lambda: problems(shell).get("namespace_unlimited"))
    assert '"reports" has no maxmemory' in what
    shell.run("raftnode config set maxmemory 12MiB --namespace reports")
    eventually("the warning ends", lambda: "namespace_unlimited" not in problems(shell))
