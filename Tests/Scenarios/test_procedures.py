"""Runs the manual's procedures on loopback: their numbered commands, and the line that begins with "Check:".

A test performs the steps that have no command, such as stopping a node. RAFTNODE_PREVIOUS may name the executable of
the last release. Otherwise, the current one stands in for it at its feature level; test-upgrade.py runs real releases.
"""

import os
import re
import shlex
import shutil
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.calendars import Calendar
from harness.cluster import Cluster, Node, eventually
from harness.shell import Shell

PAGES = Path(__file__).parents[2] / "Docs/operating"
PASSWORD = "secret"


class Operator:
    """Types commands on the first of four machines, each of which is a directory and a loopback port."""

    def __init__(self, cluster: Cluster, shell: Shell) -> None:
        self.machines = cluster.nodes
        self.members = cluster.nodes[:3]
        self.shell = shell
        self.bucket = cluster.folder / "bucket"
        self.bucket.mkdir()
        self.exports = ""
        self.text = ""

    def read(self, page: str, heading: str, first: int = 0) -> None:
        """Turns to a section, and maps its addresses to this test's. The member `first` stands for 10.0.0.1."""
        text = (PAGES / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        for number, node in enumerate(self.members[first:] + self.members[:first] + self.machines[3:], 1):
            text = text.replace(f"10.0.0.{number}:5000", node.address)
            text = text.replace(f"-h 10.0.0.{number} -p 5000", f"-h 127.0.0.1 -p {node.port}")
        self.text = text.replace("s3://bucket/prefix", self.bucket.as_uri())

    def follow(self, *numbers: int, status: int = 0) -> str:
        """Runs these steps of the section, or all of its commands. Returns their output."""
        block = self.text.split("```sh\n")[1].split("```")[0]
        steps = re.split(r"(?m)^# \d+\. .*\n", block)
        lines = "".join([steps[number] for number in numbers] or steps).splitlines()
        assert lines, "there is no command to run"
        return "".join(self.run(line, status) for line in lines)

    def run(self, command: str, status: int = 0) -> str:
        self.require_local(command)
        if command.startswith("export "):
            self.exports += f"{command}\n"
        elif command.startswith("raftnode --ip "):
            self.start(*shlex.split(command)[2:])
        else:
            return self.shell.run(f"exec <<< {PASSWORD}\n{self.exports}{command}", status)
        return ""

    def require_local(self, command: str) -> None:
        """Refuses what `read` hasn't mapped. Otherwise, an edit of a page could make the test dial another host."""
        rest = re.sub(r"-h 127\.0\.0\.1 |127\.0\.0\.1:\d+", "", command.replace(self.bucket.as_uri(), ""))
        assert not re.search(r"\d+\.\d+\.\d+\.\d+|:\d{3}|://| -h |sudo", rest), f"not local: {command}"

    def start(self, address: str, *options: str) -> None:
        (node,) = (node for node in self.machines if node.address == address)
        assert not node.is_running
        node.arguments = list(options)
        node.start()

        def listens() -> bool:
            socket.create_connection(("127.0.0.1", node.port)).close()
            return True

        eventually(f"{address} listens", listens)

    def await_output(self, command: str, expected: str) -> None:
        def appears() -> bool:
            output = self.run(f"{command} || true")
            print(output)
            return expected in output

        eventually(f"{command} prints {expected}", appears)

    def check(self) -> None:
        ((command, expected),) = re.findall(r"(?m)^Check: `(.*?)` prints `(.*?)`", self.text)
        self.await_output(command, expected)

    def perform(self, page: str, heading: str) -> None:
        self.read(page, heading)
        self.follow()
        self.check()

    def copy_key(self) -> None:
        for node in self.machines[1:]:
            # The rename keeps a running node from reading half a file.
            shutil.copy(self.shell.folder / "cluster.key", node.folder / "new.key")
            (node.folder / "new.key").replace(node.folder / "cluster.key")

    def restart_each(self, page: str, heading: str, step: int) -> None:
        """Does a rolling restart, in which this step of a section starts each node."""
        for index, node in enumerate(self.members):
            self.read("members.md", "Rolling restart", first=index)
            self.follow(1)
            assert node.stop() == 0
            self.read(page, heading, first=index)
            self.follow(step)

    def start_cluster(self, store: str = "") -> None:
        """The check of this procedure sets the key `color` to `blue`."""
        self.read("security.md", "Starting a secure cluster")
        if store:
            self.text = self.text.replace("--store database", f"--store {store}")
        self.follow(1)
        self.copy_key()
        self.follow(2, 3, 4, 5)
        self.check()
        self.exports = ""
        self.read("commands.md", "Connecting")
        self.follow()

    def expect_data(self, nodes: list[Node]) -> None:
        for node in nodes:
            assert self.run(f"raftnode get color --ip {node.address}") == '"blue"\n'


def destroy(nodes: list[Node]) -> None:
    for node in nodes:
        node.kill()
        shutil.rmtree(node.volume)


@pytest.fixture
def previous(raftnode: Path) -> Path:
    return Path(os.environ.get("RAFTNODE_PREVIOUS") or raftnode).resolve()


@pytest.fixture
def operator(raftnode: Path) -> Iterator[Operator]:
    # With the default timeout, a node that waits for a CPU can cause an election.
    with Cluster(raftnode, 4, environment={"RAFTNODE_ELECTION_TIMEOUT": "1"}, starts=False) as cluster:
        # Until a page exports the addresses, commands find no node.
        with Shell(raftnode, cluster.nodes[0].folder, [cluster.nodes[3].port]) as shell:
            shell.environment["AWS_EC2_METADATA_DISABLED"] = "true"
            yield Operator(cluster, shell)


def test_a_secure_cluster_is_durable_and_needs_a_login(operator: Operator) -> None:
    operator.start_cluster()
    for node in operator.members:
        node.kill()
    operator.read("security.md", "Starting a secure cluster")
    operator.follow(2, 3)
    operator.expect_data(operator.members)
    port = operator.members[0].port
    assert "NOAUTH" in operator.run(f"redis-cli --tls --cacert ca.pem -h 127.0.0.1 -p {port} GET color")


def test_declaring_users(operator: Operator) -> None:
    operator.read("security.md", "Starting a secure cluster")
    operator.follow(1, 5)
    operator.copy_key()
    section = ("provisioning.md", "Declaring users, settings and backups")
    operator.read(*section)
    operator.follow(1)
    for node in operator.members[1:]:
        for name in ("root.password", "cluster.conf"):
            shutil.copy(operator.shell.folder / name, node.folder)
    for index in range(3):
        operator.read(*section, first=index)
        operator.follow(2)
    operator.check()

    def copy_files(*names: str) -> None:
        for node in operator.members[1:]:
            for name in names:
                shutil.copy(operator.shell.folder / name, node.folder)

    def logs_in(name: str) -> list[bool]:
        login = f"REDISCLI_AUTH=$(cat {name}) redis-cli --tls --cacert ca.pem -h 127.0.0.1 --user root"
        return ["WRONGPASS" not in operator.run(f"{login} -p {node.port} PING") for node in operator.members]

    operator.read("provisioning.md", "Rotating a declared password")
    operator.follow(1)
    copy_files("new.password")
    operator.follow(2)
    copy_files("cluster.conf")
    operator.check()
    assert logs_in("root.password") + logs_in("new.password") == [True] * 6
    operator.follow(4)
    copy_files("cluster.conf")
    eventually("the old password is revoked", lambda: not any(logs_in("root.password")))
    assert all(logs_in("new.password"))


def test_enabling_tls_and_rotating_the_key(operator: Operator) -> None:
    def distribute_key() -> None:
        """SIGHUP spares the test the ten seconds until the nodes reload the file."""
        operator.copy_key()
        for node in operator.members:
            node.process.send_signal(signal.SIGHUP)

    addresses = ",".join(node.address for node in operator.members)
    for node in operator.members:
        operator.run(f"raftnode --ip {node.address} --peers {addresses} --store database")
    operator.run(f"export RAFTNODE_ADDRS={addresses}")
    operator.await_output("raftnode status", "No problems found")
    operator.run("raftnode put color blue")

    section = ("security.md", "Enabling TLS on a running cluster")
    operator.read(*section)
    operator.follow(1)
    operator.copy_key()
    operator.restart_each(*section, step=2)
    operator.follow(3)
    operator.restart_each(*section, step=4)
    operator.check()

    operator.run("cp cluster.key old.key")
    operator.read("security.md", "Rotating the key")
    operator.await_output("raftnode status", "No problems found")
    operator.follow(1)
    distribute_key()
    operator.follow(2, 3)
    distribute_key()
    operator.await_output("raftnode status --key old.key", "not trusted here")
    operator.check()
    operator.expect_data(operator.members)


def test_a_rolling_restart_makes_a_cluster_disk_backed(operator: Operator) -> None:
    operator.start_cluster(store="memory")
    operator.restart_each("members.md", "Rolling restart", step=3)
    operator.check()
    assert "memory" not in operator.run("raftnode member list")
    operator.expect_data(operator.members)


def test_moving_and_repairing_a_node(operator: Operator) -> None:
    operator.start_cluster()
    operator.perform("verifying.md", "Repairing a node")
    old, new = operator.machines[2:]
    assert list(old.volume.glob("aside-*.snapshot"))

    assert old.stop() == 0
    old.volume.rename(new.volume)
    operator.perform("members.md", "Moving a node")
    assert old.address not in operator.run("raftnode member list")
    operator.expect_data([new])


def test_correcting_the_time(operator: Operator, tmp_path: Path) -> None:
    calendar = Calendar(tmp_path, -7_200)
    for node in operator.members:
        node.environment.update(calendar.environment)
    operator.start_cluster()
    calendar.set(0)
    operator.await_output("raftnode status", "raftnode clock correct")
    operator.perform("clocks.md", "Correcting the cluster's time")


def test_replacing_adding_and_removing_nodes(operator: Operator) -> None:
    operator.start_cluster()
    destroy(operator.members[2:])
    operator.perform("members.md", "Replacing a node")
    operator.perform("members.md", "Adding a node")
    operator.expect_data(operator.machines)
    operator.perform("members.md", "Removing a node")
    assert operator.machines[3].await_end() == 77


def test_rolling_upgrade_and_downgrade(operator: Operator, raftnode: Path, previous: Path) -> None:
    operator.read("upgrading.md", "Rolling upgrade")
    (level,) = re.findall(r"--hold-level (\d+)", operator.text)

    def install(node: Node, is_old: bool) -> None:
        node.executable = previous if is_old else raftnode
        node.environment["RAFTNODE_HOLD_LEVEL"] = level if is_old and previous == raftnode else ""

    def install_each(heading: str) -> None:
        for index, node in enumerate(operator.members):
            operator.read("upgrading.md", heading, first=index)
            operator.follow(1)
            assert node.stop() == 0
            install(node, is_old=heading == "Downgrade")
            operator.follow(3)

    for node in operator.members:
        install(node, is_old=True)
    operator.start_cluster()
    for heading in ("Rolling upgrade", "Downgrade", "Rolling upgrade", "Finalizing the upgrade"):
        install_each(heading)
        operator.check()
    operator.expect_data(operator.members)


def test_point_in_time_recovery_and_restore(operator: Operator) -> None:
    operator.start_cluster()
    operator.perform("backups.md", "Scheduling backups")
    # A shorter lag spares the test the minute that step 2 may take.
    operator.run(f"raftnode backup schedule {operator.bucket.as_uri()} --log-lag 1s")
    operator.run("raftnode put shape round; raftnode delete color; raftnode put shape wrong")
    operator.await_output("raftnode history color", "delete")
    operator.read("point-in-time-recovery.md", "Restore to a point in time")
    (revision,) = re.findall(r"(?m)^\S+ +(\d+) .* delete .* color$", operator.follow(2, 3))
    operator.text = re.sub(r"--before \d+", f"--before {revision}", operator.text)
    operator.follow(4)
    operator.check()
    assert operator.run("raftnode get shape") == '"round"\n'

    operator.run("raftnode put last 1")
    operator.await_output("raftnode history last", " put ")
    for heading in ("Rehearsing a restore", "Manual snapshots"):
        operator.read("backups.md", heading)
        operator.follow()
    destroy(operator.members)
    operator.perform("backups.md", "Restoring")
    operator.expect_data(operator.members)
    assert operator.run("raftnode get last") == "1\n"


def test_a_lost_majority(operator: Operator) -> None:
    operator.start_cluster()
    destroy(operator.members[1:])
    operator.read("recovery.md", "Diagnosing a lost majority")
    operator.check()
    assert operator.members[1].address in operator.follow(1, status=1)
    operator.read("recovery.md", "Saving data without a majority")
    operator.follow()
    assert operator.members[0].stop() == 0
    operator.read("recovery.md", "Diagnosing a lost majority")
    assert "sound" in operator.follow(2)
    operator.perform("recovery.md", "Recovering from a lost majority")
    operator.expect_data(operator.members)
