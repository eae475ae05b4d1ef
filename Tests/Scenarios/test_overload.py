"""What clients and operators see of a node that has too much work."""

import re
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.cluster import Cluster, eventually, with_memory

MIB = 1 << 20
SLOW_SCRIPT = "local n = 0 for i = 1, 4e7 do n = n + 1 end return n"


def waits(client):
    text = client.insist("INFO", "raft").text.decode()
    found = re.findall(r"raft_waiting_(\w+):requests=(\d+),msec=(\d+),rejected=(\d+)", text)
    return {reason: [int(number) for number in numbers] for reason, *numbers in found}


def slow_commands(client):
    """The words and microseconds of each entry of the slow log."""
    entries = client.insist("SLOWLOG", "GET", -1).items
    return [([word.text.decode() for word in entry.items[3].items], int(entry.items[2].text)) for entry in entries]


def unsent_bytes(node):
    """The output that the kernel holds for each of a node's connections."""
    port = f":{int(node.address.rpartition(':')[2]):04X}"
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return [int(row[4].partition(":")[0], 16) for row in rows if row[1].endswith(port) and row[3] == "01"]


@pytest.mark.parametrize("name", ["EVAL", "EVAL_RO"])
def test_slow_log_has_the_slow_command_and_not_those_that_wait(raftnode, name):
    with Cluster(raftnode, 1, store="memory") as cluster, ExitStack() as stack:
        slow, *crowd = (stack.enter_context(cluster.nodes[0].redis(60)) for _ in range(151))
        slow.insist("CONFIG", "SET", "slowlog-log-slower-than", 100_000)
        count = slow.send([["SET", "before", 1], [name, SLOW_SCRIPT, 0], ["SET", "after", 1]])
        for client in crowd:
            client.send([["SET", "key", 1]])
        assert {client.read().raw for client in crowd} == {b"+OK\r\n"}
        assert [slow.read().text for _ in range(count)] == [b"OK", b"40000000", b"OK"]
        assert [words for words, _ in slow_commands(slow)] == [[name, SLOW_SCRIPT, "0"]]


def test_slow_log_can_list_every_command_of_a_pipeline(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        client.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
        commands = [["SET", "a", "1"], ["INCR", "a"], ["INCR", "a"], ["GET", "a"]]
        client.pipeline(commands)
        assert [words for words, _ in reversed(slow_commands(client))] == commands


def test_kernel_holds_little_for_clients_that_do_not_read(raftnode, tmp_path):
    value = bytes(3 * MIB)
    with Cluster(with_memory(raftnode, 256, tmp_path), 1, store="memory") as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        clients = [stack.enter_context(node.redis(60)) for _ in range(10)]
        clients[0].insist("SET", "long", value)
        for client in clients:
            client.send([["GET", "long"]])
        eventually("all replies have begun", lambda: sum(count > 0 for count in unsent_bytes(node)) == len(clients))
        assert max(unsent_bytes(node)) < MIB / 2
        assert all(client.read().text == value for client in clients)


@pytest.mark.parametrize("protocol", ["redis", "json"])
def test_write_that_waits_in_vain_names_the_reason(raftnode, protocol):
    arguments = ["--request-timeout", "2", "--election-timeout", "20"]
    with Cluster(raftnode, 3, store="memory", arguments=arguments) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        observer, *crowd = (stack.enter_context(leader.redis(60)) for _ in range(4))
        observer.insist("SET", "first", 1)
        followers = [node.process for node in cluster.nodes if node is not leader]
        for process in followers:
            process.send_signal(signal.SIGSTOP)
            stack.callback(process.send_signal, signal.SIGCONT)
        # Each of these has more time than the write behind them, because it is larger.
        for client in crowd:
            client.send([["SET", "larger", bytes(20 * MIB)]])
        eventually("large writes wait", lambda: waits(observer)["large_writes"][0] == len(crowd) - 1)
        if protocol == "redis":
            with leader.redis(60) as client:
                text = client.call("SET", "large", bytes(3 * MIB)).raw.decode()
            assert text.startswith("-LOADING not executed: ")
        else:
            with leader.json(60) as client:
                error = client.ask({"type": "put", "key": "large", "value": "v" * 3 * MIB})["error"]
            assert (error["code"], error["outcome"]) == ("deadline", "not_executed")
            text = error["message"]
        assert "waited for other large writes" in text
        _, milliseconds, rejected = waits(observer)["large_writes"]
        assert milliseconds > 4_000 and rejected >= 1
