"""Generated shapes of data, and the scenes that check the accounts of the disk for them."""

import itertools
import random
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass

from harness.clients import Command
from harness.cluster import Cluster, eventually

from . import accounts
from .accounts import MEBIBYTE, Trial
from .disks import DISK_MEBIBYTES, on_disks
from .space import await_quiet

COMMANDS = ("SET", "HSET", "SADD", "ZADD", "RPUSH", "XADD")


@dataclass
class Shape:
    """Keys of one type and size, whose bytes can't be compressed."""

    command: str
    key_bytes: int
    value_bytes: int
    members: int
    expires: bool

    def commands(self, draw: random.Random) -> Iterator[Command]:
        """Yields commands that add such keys, without end."""
        while True:
            key = draw.randbytes(self.key_bytes)
            for number in range(self.members):
                before = {"HSET": [f"{number}"], "ZADD": [f"{number}"], "XADD": ["*", "f"]}.get(self.command, [])
                yield [self.command, key, *before, draw.randbytes(self.value_bytes)]
            if self.expires:
                yield ["EXPIRE", key, 86_400]


def generated(draw: random.Random) -> Iterator[Shape]:
    """Yields shapes of each type in turn, without end."""
    for command in itertools.cycle(COMMANDS):
        members = 1 if command == "SET" else draw.choice([1, 10, 600])
        yield Shape(command, draw.choice([8, 64, 200]), draw.choice([4, 50, 500]), members, draw.random() < 0.5)


def shapes(trial: Trial) -> None:
    """The files of each shape fit into the space that the limit on the data allows for them."""
    draw = random.Random(1)
    markers = [Shape("SET", key_bytes, 1, 1, True) for key_bytes in (64, 200)]
    for shape in [*markers, *itertools.islice(generated(draw), trial.scaled(18, 6))]:
        with Cluster(trial.executable, 1) as cluster:
            node, commands = cluster.nodes[0], shape.commands(draw)
            with node.redis() as client:
                while node.status()["data_bytes"] < trial.mebibytes * MEBIBYTE // 64:
                    accounts.run_all(client, itertools.islice(commands, 2_000))
            # This writes the last changes to files.
            node.stop()
            cluster.start()
            await_quiet(node)
            stored = sum(node.file_sizes("*/*.sst").values())
            trial.at_most(f"{shape}, files to counted size", stored / node.status()["data_bytes"], 1.5)


def brief_shortage(trial: Trial) -> None:
    """Another program nearly fills the disk of an idle cache for ten seconds."""
    with on_disks(trial, [DISK_MEBIBYTES]) as cluster, cluster.nodes[0].redis() as client:
        node = cluster.nodes[0]
        client.insist("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        keys = accounts.fill(client, 16)
        await_quiet(node)
        with (node.volume / "other").open("wb", buffering=0) as other:
            # Without a name, the file doesn't count as part of the node's folder.
            (node.volume / "other").unlink()
            other.write(bytes(shutil.disk_usage(node.volume).free - 10 * MEBIBYTE))
            eventually("the limit falls", lambda: node.status()["data_bytes_max"] < 16 * MEBIBYTE)
            time.sleep(10)
            reply = client.call("SET", keys[0], "new").text
            trial.expect(reply.startswith(b"OOM") and b"disk" in reply, f"a write is refused: {reply!r}")
        eventually("writes work again", lambda: not client.call("SET", keys[0], "new").is_error)
        trial.at_most("evicted keys", len(keys) - int(client.insist("DBSIZE").text), 0)


def removed_list(trial: Trial) -> None:
    """A client deletes a long list on a full node, and writes at once."""
    with Cluster(trial.executable, 3) as cluster:
        leader = cluster.await_leader()
        node = next(other for other in cluster.nodes if other is not leader)
        with node.redis() as client, node.json() as json:
            pushes = (["RPUSH", "jobs", *["job" * 30] * 1_000] for _ in range(trial.scaled(300, 30)))
            accounts.run_all(client, pushes, depth=5)
            client.insist("CONFIG", "SET", "maxmemory", node.status()["data_bytes"] // 2)
            trial.expect(client.call("SET", "key", 1).is_error, "the node is full")
            client.insist("DEL", "jobs")
            start = time.monotonic()
            client.send([["SET", "key", 1]])
            answer = json.ask({"type": "put", "key": "other", "value": 1})
            trial.expect("error" not in answer, f"a JSON write after DEL: {answer}")
            reply = client.read()
            trial.expect(not reply.is_error, f"a write after DEL, in {time.monotonic() - start:.1f} s: {reply.text!r}")
