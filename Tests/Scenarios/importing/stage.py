"""The processes of one scene, and a comparison that shares nothing with that of the command."""

import json
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.clients import RedisClient, Word
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, contents, kinds

from .relay import Relay


class Follower:
    """A running `raftnode import --follow`."""

    def __init__(self, command: list[str], folder: Path) -> None:
        self.output, self.log = folder / "output", folder / "errors"
        with self.output.open("wb") as output, self.log.open("wb") as errors:
            self.process = subprocess.Popen([*command, "--follow", "--json"], stdout=output, stderr=errors)

    @property
    def errors(self) -> str:
        return self.log.read_text()

    @property
    def states(self) -> list[str]:
        return [json.loads(line).get("state", "") for line in self.output.read_text().split("\n")[:-1]]

    def await_state(self, *wanted: str, after: int = 0, seconds: float = 120) -> str:
        def found() -> str | None:
            assert self.process.poll() is None, f"the command has ended: {self.errors}"
            return next((state for state in self.states[after:] if state in wanted), None)

        return eventually(f"the command says one of {wanted}", found, seconds)

    def await_verdict(self, source: RedisClient, expected: str = "safe") -> None:
        """Makes a write that leaves no trace, so that an earlier verdict doesn't count."""
        count = len(self.states)
        source.transaction([["SET", "mark", 1], ["DEL", "mark"]])
        verdict = self.await_state("safe", "incomplete", after=count)
        assert verdict == expected, f"{verdict}: {self.errors}"

    @contextmanager
    def paused(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def stop(self, status: int = 0) -> None:
        self.process.terminate()
        assert self.process.wait(120) == status, self.errors


class Stage:
    """Starts processes, which end with the stack."""

    def __init__(self, stack: ExitStack, raftnode: Path, server: str) -> None:
        self.stack, self.raftnode, self.server = stack, raftnode, server
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="importing-")))
        self.addresses = ""

    def redis(self, *arguments: Word, file: Path | None = None) -> tuple[RedisServer, RedisClient]:
        server = self.stack.enter_context(RedisServer(self.server, *arguments, file=file))
        return server, server.client()

    def cluster(self, count: int, store: str = "memory", is_steady: bool = True) -> Cluster:
        cluster = self.stack.enter_context(Cluster(self.raftnode, count, store=store, is_steady=is_steady))
        self.addresses = ",".join(node.address for node in cluster.nodes)
        return cluster

    def node(self) -> RedisClient:
        return self.cluster(1).nodes[0].redis()

    def relay(self, port: int) -> Relay:
        return self.stack.enter_context(Relay(port))

    def relayed_node(self) -> tuple[Relay, RedisClient]:
        """Starts a node that commands reach through a relay."""
        node = self.cluster(1).nodes[0]
        relay = self.relay(node.port)
        self.addresses = relay.address
        return relay, node.redis()

    def command(self, *arguments: object) -> list[str]:
        return [str(word) for word in (self.raftnode, *arguments, "--ip", self.addresses, "--patience", 60)]

    def attempt(self, *arguments: object) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(self.command(*arguments), cwd=self.folder, capture_output=True, check=False, timeout=240)

    def run(self, *arguments: object, status: int = 0) -> str:
        result = self.attempt(*arguments)
        output = (result.stdout + result.stderr).decode()
        assert result.returncode == status, f"status {result.returncode}: {output}"
        return output

    def start(self, *arguments: object) -> Follower:
        follower = Follower(self.command("import", *arguments), self.folder)
        self.stack.enter_context(follower.process)
        self.stack.callback(follower.process.kill)
        return follower

    def follow(self, *arguments: object) -> Follower:
        follower = self.start(*arguments)
        follower.await_state("following", "safe")
        return follower


def expires_fields(client: RedisClient) -> bool:
    return not client.call("HTTL", "absent", "FIELDS", 1, "field").is_error


def everything(client: RedisClient) -> dict[object, object]:
    """The contents of a server, with the expiry times of fields."""
    found = contents(client)
    for database in reversed(range(16 if expires_fields(client) else 0)):
        client.insist("SELECT", database)
        for key, kind in kinds(client).items():
            if kind == b"hash" and (names := [name.text for name in client.insist("HKEYS", key).items]):
                times = client.insist("HPEXPIRETIME", key, "FIELDS", len(names), *names).items
                pairs = zip(names, times, strict=True)
                found.update({(database, key, name): time.text for name, time in pairs if time.text != b"-1"})
    return found


def same(source: RedisClient, node: RedisClient) -> None:
    first, second = everything(source), everything(node)
    for key in first.keys() | second.keys():
        assert first.get(key) == second.get(key), f"{key}: {str(first.get(key))[:700]} != {str(second.get(key))[:700]}"


def await_info(client: RedisClient, text: str, *command: str) -> None:
    eventually(text, lambda: text.encode() in client.call(*command or ["INFO"]).text)
