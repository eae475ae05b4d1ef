"""Lost volumes, stops and scaling of nodes whose names exist only while they run, as in containers."""

import json
import os
import re
import select
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.cluster import Cluster, Node, eventually

MANUAL = Path(__file__).parents[2] / "Docs/operating/members.md"


class Pods:
    """Five nodes, all of which have the first three as their peers."""

    def __init__(self, cluster: Cluster) -> None:
        self.nodes = cluster.nodes
        self.names = cluster.folder / "names"
        self.names.mkdir()
        library = cluster.folder / "names.so"
        source = Path(__file__).with_name("container_names.c")
        subprocess.run(["cc", "-shared", "-fPIC", source, "-o", library], check=True)
        self.environment = {"LD_PRELOAD": str(library), "NAMES": str(self.names)}
        for number, node in enumerate(self.nodes):
            node.address = f"pod{number}.test:{node.port}"
            node.environment = dict(self.environment)

    def deploy(self, count: int, *options: str) -> list[Node]:
        peers = ",".join(node.address for node in self.nodes[:3])
        for node in self.nodes:
            node.arguments = ["--store", "database", "--peers", peers, "--election-timeout", "1", *options]
        self.start(*self.nodes[:count])
        self.await_healthy(count)
        self.run(self.nodes[0], "put color blue", check=True)
        return self.nodes[:count]

    def start(self, *nodes: Node) -> None:
        for node in nodes:
            (self.names / node.address.split(":")[0]).touch()
            node.start()

    def delete(self, *nodes: Node, volumes: bool = False) -> None:
        for node in nodes:
            node.kill()
            (self.names / node.address.split(":")[0]).unlink()
            if volumes:
                shutil.rmtree(node.volume)

    def run(self, node: Node, command: str, *, outside: bool = False, check: bool = False) -> str:
        """Runs a command in a node's container, or outside, where only its port is known."""
        environment = {**os.environ, **self.environment, "RAFTNODE_ADDRS": node.address}
        if outside:
            environment |= {"NAMES": str(node.folder), "RAFTNODE_ADDRS": f"127.0.0.1:{node.port}"}
        words = [str(node.executable), *shlex.split(command.removeprefix("raftnode "))]
        return subprocess.run(words, env=environment, stdout=subprocess.PIPE, text=True, timeout=90, check=check).stdout

    def report(self, node: Node, *, outside: bool = False) -> Any:
        return json.loads(self.run(node, "status --json", outside=outside) or "{}")

    def await_problem(self, node: Node, code: str, words: str = "") -> Any:
        def find() -> Any:
            problems = self.report(node).get("troubles", [])
            return next((each for each in problems if each["code"] == code and words in json.dumps(each)), None)

        return eventually(f"status reports {code} {words}", find, 30)

    def await_healthy(self, count: int) -> None:
        def is_healthy() -> bool:
            statuses = [node.status() for node in self.nodes[:count]]
            wanted = {(status["id"], "voter", True) for status in statuses}
            return all(
                status["leader"] and {(m["id"], m["role"], m["reachable"]) for m in status["members"]} == wanted
                for status in statuses
            ) and bool(self.report(self.nodes[0])["verdict"]["can_lose_any"])

        eventually(f"the members are {count} healthy voters", is_healthy)

    def expect_data(self, *nodes: Node) -> None:
        for node in nodes:
            node.await_ready()
            assert self.run(node, "get color") == '"blue"\n'


@pytest.fixture
def pods(raftnode: Path) -> Iterator[Pods]:
    with Cluster(raftnode, 5, starts=False) as cluster:
        yield Pods(cluster)


def unattended() -> list[str]:
    """The options that the manual recommends, with a shorter absence."""
    (options,) = re.findall(r"(?m)^raftnode .* (--auto-replace .*) 5m$", MANUAL.read_text())
    return [*options.split(), "15s"]


def terminate(*nodes: Node) -> None:
    for node in nodes:
        assert node.process
        node.process.terminate()


def test_empty_initial_members_wait_for_the_recovery_of_survivors(pods: Pods) -> None:
    *empty, kept, other = pods.deploy(5)
    pods.expect_data(kept)
    pods.delete(*empty, volumes=True)
    pods.await_problem(kept, "no_quorum")
    pods.start(*empty)
    for node in pods.nodes:
        advice = pods.await_problem(node, "no_quorum", "recover --force-new-cluster --volume DIR")["do"]
        assert f"survives only on {kept.address} and {other.address}" in advice
    assert [kept.stop(), other.stop()] == [0, 0]
    pods.await_problem(empty[0], "not_founded", "raftnode recover")
    pods.run(kept, f"recover --force-new-cluster --volume {kept.volume} --yes", check=True)
    shutil.rmtree(other.volume)
    pods.start(kept)
    kept.await_ready()
    assert [node.status()["cluster"] for node in empty] == [None] * 3
    pods.delete(*empty)
    for node in [*empty, other]:
        node.arguments += ["--other-peers", kept.address]
    pods.start(*empty, other)
    pods.await_healthy(5)
    pods.expect_data(*pods.nodes)


def test_empty_nodes_find_a_survivor_that_does_not_dial_them(pods: Pods) -> None:
    *empty, survivor = pods.nodes[:4]
    survivor.arguments = ["--store", "database"]
    pods.start(survivor)
    survivor.await_ready()
    pods.run(survivor, "put color blue", check=True)
    peers = ",".join(node.address for node in empty)
    others = ",".join(node.address for node in pods.nodes[3:])
    for node in empty:
        node.arguments = ["--store", "database", "--peers", peers, "--other-peers", others]
    pods.start(*empty)
    pods.expect_data(*empty)


def test_only_the_missing_names_of_peers_cause_warnings(pods: Pods) -> None:
    node, peer, other = pods.nodes[:3]
    node.arguments = ["--store", "database", "--peers", peer.address, "--other-peers", other.address]
    node.arguments += ["--log-level", "debug"]
    pods.start(node)
    for host, level in [("pod1.test", "warning"), ("pod2.test", "debug")]:
        pattern = f".*'{host}' cannot be resolved.*"
        lines = eventually(f"the log names {host}", lambda pattern=pattern: re.findall(pattern, node.log))
        assert level in lines[0].lower()
    assert not re.findall(r"(?i).*warning.*pod2\.test.*", node.log)


@pytest.mark.parametrize("source", ["status", "log"])
def test_the_advice_works_in_a_pod_that_lost_its_volume(pods: Pods, source: str) -> None:
    node = pods.deploy(3)[1]
    pods.delete(node, volumes=True)
    pods.start(node)
    command = eventually("the log has advice", lambda: re.findall(r"raftnode member replace \S+ \S+", node.log))[0]
    if source == "status":
        assert "OTHER CLUSTER" not in pods.run(node, "status")
        (command,) = pods.await_problem(node, "empty_member")["commands"]
    pods.run(node, command, check=True)
    pods.await_healthy(3)
    pods.expect_data(node)


def test_the_advice_works_in_a_pod_that_needs_admission(pods: Pods) -> None:
    members = pods.deploy(3, "--admission", "ask")
    node, abandoned = pods.nodes[3:]
    pods.start(node, abandoned)
    for asked in [*members, node]:
        for waiting in node, abandoned:
            problem = pods.await_problem(asked, "not_admitted", f"raftnode member add {waiting.address}")
            assert problem["node"] == waiting.address
    pods.delete(abandoned)
    pods.run(node, f"member add {node.address}", check=True)
    assert "not_admitted" not in [each["code"] for each in pods.report(members[0])["troubles"]]
    pods.expect_data(node)


def test_status_names_voters_that_were_scaled_away(pods: Pods) -> None:
    first, _, _, stopped, killed = pods.deploy(5)
    assert stopped.stop() == 0
    pods.delete(stopped, killed)
    problems = [pods.await_problem(first, code, "scaled down") for code in ["stopped", "no_answer"]]
    assert "DNS" not in pods.run(first, "status")
    pods.expect_data(first)
    for problem in problems:
        pods.run(first, problem["commands"][0], check=True)
    pods.await_healthy(3)


def test_status_trusts_the_node_that_answers_where_no_name_resolves(pods: Pods) -> None:
    nodes = pods.deploy(3)
    leader = nodes[0].status()["leader"]
    for node in nodes:
        report = pods.report(node, outside=True)
        assert report["leader"] == leader
        assert not {"no_leader", "no_quorum", "no_answer"} & {each["code"] for each in report["troubles"]}
        assert "NO ANSWER" not in pods.run(node, "status", outside=True)
    asked, lost = (node for node in nodes if node.address != leader)
    pods.run(asked, f"member add {lost.address}", outside=True, check=True)
    pods.delete(lost)
    eventually("the loss shows", lambda: f"{lost.address} is down" in pods.run(asked, "status", outside=True))
    published = ",".join(f"127.0.0.1:{node.port}" for node in [asked, *nodes])
    problems = json.loads(pods.run(asked, f"status --json --ip {published}", outside=True))["troubles"]
    (command,) = (each["commands"][0] for each in problems if each["code"] == "no_answer")
    assert pods.run(asked, command, outside=True) == f"{lost.address} removed\n"


def test_a_lost_volume_is_replaced_only_by_a_majority(pods: Pods) -> None:
    first, second, third = pods.deploy(3, *unattended())
    pods.delete(second)
    pods.delete(first, volumes=True)
    pods.start(first)
    pods.await_problem(first, "no_quorum")
    assert first.status()["cluster"] is None
    pods.start(second)
    pods.await_healthy(3)
    pods.expect_data(first, second, third)


def test_of_two_stopping_nodes_one_serves_until_the_other_is_back(pods: Pods) -> None:
    first, second, third = pods.deploy(3, *unattended())
    terminate(first, second)
    assert first.await_end() == 0
    assert pods.await_problem(third, "stop_waits", f"{first.address} is not reachable")["node"] == second.address
    pods.expect_data(second, third)
    pods.start(first)
    assert second.await_end() == 0
    pods.expect_data(first, third)
    terminate(first, third)
    assert [first.await_end(), third.await_end()] == [0, 0]


def test_a_cluster_can_shut_down_while_a_node_is_down(pods: Pods) -> None:
    first, second, third = pods.deploy(3, *unattended())
    pods.delete(first)
    terminate(second)
    pods.await_problem(third, "stop_waits")
    terminate(third)
    assert [second.await_end(), third.await_end()] == [0, 0]


@pytest.mark.parametrize(("limit", "status"), [("2s", 0), ("1h", 128 + signal.SIGTERM)])
def test_the_timeout_or_a_second_signal_ends_the_wait(pods: Pods, limit: str, status: int) -> None:
    first, second, third = pods.deploy(3, "--safe-stop", limit)
    pods.delete(first)
    terminate(second)
    eventually("it waits", lambda: "waiting to stop" in second.log)
    if status:
        terminate(second)
    assert second.await_end() == status
    assert third.stop() == 0


def test_a_safe_stop_extends_the_timeout_of_systemd(pods: Pods) -> None:
    path = str(pods.names / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(path)
        systemd.settimeout(30)
        pods.nodes[1].environment["NOTIFY_SOCKET"] = path
        first, second, third = pods.deploy(3, "--safe-stop", "1h")
        pods.delete(first)
        # The socket holds only a few datagrams.
        while select.select([systemd], [], [], 0)[0]:
            assert b"EXTEND" not in systemd.recv(4_096)
        terminate(second)
        extensions = 0
        while extensions < 3:
            fields = dict(line.split("=", 1) for line in systemd.recv(4_096).decode().splitlines())
            if f"{first.address} is not reachable" in fields.get("STATUS", ""):
                assert fields["EXTEND_TIMEOUT_USEC"] == "30000000"
                extensions += 1
        pods.expect_data(second, third)
        pods.start(first)
        assert second.await_end() == 0


def test_scaling_down_and_up_again_with_the_old_volumes(pods: Pods) -> None:
    first, _, _, *extra = pods.deploy(5, *unattended())
    terminate(*extra)
    assert [node.await_end() for node in extra] == [0, 0]
    pods.expect_data(first)
    assert [member["role"] for member in first.status()["members"]].count("voter") == 3
    pods.delete(*extra)
    pods.await_healthy(3)
    pods.start(*extra)
    pods.await_healthy(5)
    pods.expect_data(*extra)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--auto-replace --store memory", "--auto-replace requires --store log or database"),
        ("--elastic -d", "--elastic requires --peers"),
        ("--other-peers 127.0.0.1:x -d", "--other-peers: "),
        ("--safe-stop 0", "1 to 86400"),
    ],
)
def test_invalid_options_are_named(raftnode: Path, options: str, words: str) -> None:
    command = [str(raftnode), "--ip", "127.0.0.1:1", "--check-config", *options.split()]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 64
    assert words in result.stderr
