"""Upgrades a cluster of Examples/RollingUpgrade from its first version to its second, which adds a field to a command.

SHOP_VERSION_1 and SHOP_VERSION_2 may name other executables than those of the debug build. SHOP_UPGRADES is the number
of upgrades in a row.
"""

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import eventually, free_ports

BUILD = Path(__file__).resolve().parents[2] / ".build/debug"


class Server:
    """A process of the shop, of either version."""

    def __init__(self, directory: Path, address: str, peers: list[str]) -> None:
        self.address = address
        self.arguments = [str(directory), address, *peers]
        self.start(1)

    def start(self, version: int) -> None:
        program = os.environ.get(f"SHOP_VERSION_{version}") or BUILD / f"RaftShopVersion{version}"
        command = [str(program), *self.arguments]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, line: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(line, file=self.process.stdin, flush=True)
        answer = str(self.process.stdout.readline())
        assert answer, f"{self.address} has ended"
        return answer.strip()

    def await_ready(self) -> None:
        eventually(f"{self.address} serves", lambda: not self.ask("orders").startswith("error"))

    def write(self, line: str) -> str:
        """Returns the answer to a command. Asks again for as long as it certainly hasn't run for want of a leader."""
        answers: list[str] = []

        def is_answered() -> bool:
            answers.append(self.ask(line))
            return not answers[-1].endswith(("not executed: no leader was found", "not executed: the deadline passed"))

        eventually(f"{self.address} has a leader", is_answered)
        return answers[-1]

    def await_order(self, line: str) -> None:
        """Repeats a command for as long as this server hasn't heard of the last upgrade."""
        eventually(f"{self.address} accepts '{line}'", lambda: not self.write(line).startswith("error: not executed"))

    def stop(self) -> None:
        self.process.communicate(timeout=60)

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def restart(self, version: int) -> None:
        self.stop()
        self.start(version)
        self.await_ready()


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[list[Server]]:
    addresses = [f"127.0.0.1:{port}" for port in free_ports(3)]
    started = [Server(tmp_path / str(number), address, addresses) for number, address in enumerate(addresses)]
    try:
        for server in started:
            server.await_ready()
        yield started
    finally:
        for server in started:
            server.process.kill()
            server.process.wait()


def assert_refused(answer: str, field: str, *members: Server) -> None:
    assert answer.startswith("error: not executed") and f"'{field}'" in answer, answer
    assert any(member.address in answer for member in members), answer


def test_a_new_field_waits_for_every_member(servers: list[Server]) -> None:
    first, second, third = servers
    assert first.write("place tea SUMMER") == "order 1"

    first.restart(2)
    assert_refused(first.write("place jam gift"), "place.note", second, third)
    assert first.write("place jam") == "order 2"
    assert third.write("place oil") == "order 3"

    # After a crash, the new version applies the command with the field that it no longer has.
    second.kill()
    second.start(2)
    second.await_ready()
    assert_refused(second.write("place salt gift"), "place.note", third)
    assert "upgrade them first" in first.write("restock")

    third.restart(2)
    eventually("the version rises", lambda: first.write("restock") == "restocked")
    for server in servers:
        server.await_order("place salt gift")
    for server in servers:
        assert server.ask("orders") == "tea, jam, oil" + ", salt (gift)" * 3

    # A member that is down holds back nothing that it knows.
    third.kill()
    first.stop()
    first.start(2)
    first.await_ready()
    assert first.write("place rice gift") == "order 7"


@pytest.mark.parametrize("number", range(int(os.environ.get("SHOP_UPGRADES", "3"))))
def test_a_new_field_runs_as_soon_as_the_version_has_risen(servers: list[Server], number: int) -> None:
    first, second, last = servers
    assert first.write("place tea") == "order 1"
    first.restart(2)
    if number % 2 == 0:
        second.restart(2)
        last.restart(2)
    else:
        # The last server goes down before it has met the new code of the second, which hangs when it returns.
        last.stop()
        second.stop()
        second.start(2)
        second.await_ready()
        second.process.send_signal(signal.SIGSTOP)
        last.start(2)
    for count, server in enumerate(reversed(servers), start=2):
        server.await_order("restock")
        assert server.write("place jam gift") == f"order {count}"
        second.process.send_signal(signal.SIGCONT)
    for server in servers:
        assert server.ask("orders") == "tea" + ", jam (gift)" * 3


def test_a_member_that_is_down_or_downgraded_counts(servers: list[Server]) -> None:
    first, second, third = servers
    third.kill()
    # Neither of the new processes ever meets the third member.
    for server in (first, second):
        server.stop()
    for server in (first, second):
        server.start(2)
    for server in (first, second):
        server.await_ready()
        assert_refused(server.write("place tea gift"), "place.note", third)
    assert first.write("place tea") == "order 1"

    second.restart(1)
    assert_refused(second.write("place jam SUMMER"), "place.coupon", first)
    third.start(2)
    third.await_ready()
    for server in (first, third):
        assert_refused(server.write("place jam gift"), "place.note", second, third)
        assert server.ask("orders") == "tea"
