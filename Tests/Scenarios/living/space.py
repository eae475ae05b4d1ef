"""Scenes in which a node's writes and files must follow its clients' work."""

import random
import subprocess
import time
from collections.abc import Callable

from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually
from harness.place import Place
from recording.level5 import back_up

from . import accounts
from .accounts import MEBIBYTE, Trial

# A quiet node flushes after 16,384 entries. To turn days into seconds, one write stands for many entries.
FLUSH_ENTRIES = 256
ENTRIES_PER_WRITE = 16_384 // FLUSH_ENTRIES
# The number of entries in a full piece of the stored log.
PIECE_ENTRIES = 16_384


def await_quiet(node: Node) -> None:
    """Waits until the node's table files have stayed the same for three seconds."""

    def is_quiet() -> bool:
        before = node.file_sizes("*/*.sst")
        time.sleep(3)
        return node.file_sizes("*/*.sst") == before

    eventually("the compactions end", is_quiet, 300)


def await_at_most(trial: Trial, what: str, measure: Callable[[], float], limit: float) -> None:
    """Checks that a size in MiB falls below a limit within two minutes."""
    start = time.monotonic()
    while (size := measure()) > limit and time.monotonic() < start + 120:
        time.sleep(0.02)
    trial.at_most(f"{what}, after {time.monotonic() - start:.0f} s", size, limit, " MiB")


def mebibytes_per_minute(trial: Trial, node: Node, action: Callable[[], object]) -> float:
    """Returns what a node writes while a client does something once a second."""
    seconds, before = trial.scaled(60, 10), accounts.written_bytes(node)
    for _ in range(seconds):
        action()
        time.sleep(1)
    return (accounts.written_bytes(node) - before) / MEBIBYTE * 60 / seconds


def merged_per_minute(trial: Trial, node: Node, client: RedisClient, keys: list[str]) -> float:
    """Returns the MiB of table files that a minute with one small write a second causes, as the average of days."""
    draw, tables = random.Random(1), node.file_sizes("*/*.sst")
    known, writes = set(tables), trial.scaled(64, 32) * FLUSH_ENTRIES
    for number in range(writes):
        client.insist("SET", draw.choice(keys) + "+", draw.randbytes(50 * ENTRIES_PER_WRITE // 3))
        if number % 50 == 0:
            tables |= node.file_sizes("*/*.sst")
    await_quiet(node)
    tables |= node.file_sizes("*/*.sst")
    # A second has three entries: a write, and the two that carry the time.
    minutes = writes * ENTRIES_PER_WRITE / 3 / 60
    return sum(size for path, size in tables.items() if path not in known) / MEBIBYTE / minutes


def writes(trial: Trial) -> None:
    """An idle node with a key that expires tomorrow, one small write a second, and a restart after a crash."""
    with Cluster(trial.executable, 1) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client:
            keys = accounts.fill(client, trial.mebibytes)
            client.insist("SET", "tomorrow", 1, "EX", 86_400)
        node.kill()
        start = time.monotonic()
        cluster.start(extra=["--flush-entries", str(FLUSH_ENTRIES)])
        if trial.share == 1:
            trial.at_most("a restart after kill -9", time.monotonic() - start, 5, " s")
        with node.redis() as client:
            merged = merged_per_minute(trial, node, client, keys)
        node.stop()
        cluster.start()
        await_quiet(node)
        with node.redis() as client:
            idle = mebibytes_per_minute(trial, node, lambda: None)
            trickle = mebibytes_per_minute(trial, node, lambda: client.insist("SET", keys.pop() + "+", "small"))
        # The flushes of an idle node have no keys of clients, so this overrates their compactions.
        trial.at_most("idle, MiB written in a minute", idle + merged * 2 / 3, 1)
        trial.at_most("one write a second, MiB written in a minute", trickle + merged, 3)


def removals(trial: Trial) -> None:
    """Nine tenths of the data are deleted, or expire, while the node checks its data."""

    def remove(command: str, *options: str) -> None:
        # A check reads the former state for eight seconds.
        arguments = ["--verify-bandwidth", str(trial.mebibytes * MEBIBYTE // 8)]
        with Cluster(trial.executable, 1, arguments=arguments) as cluster, cluster.nodes[0].redis() as client:
            node = cluster.nodes[0]
            keys = accounts.fill(client, trial.mebibytes)
            await_quiet(node)
            verify = [str(trial.executable), "verify", "--ip", node.address]
            with subprocess.Popen(verify, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
                accounts.run_all(client, ([command, key, *options] for key in keys[len(keys) // 10 :]))
            what = f"the folder without the log after {command}"
            await_at_most(trial, what, lambda: accounts.stored_mebibytes(node), trial.mebibytes / 10 * 2)

    remove("DEL")
    remove("PEXPIRE", "1000")


def backups(trial: Trial) -> None:
    """The copy for a backup leaves the disk again."""
    with Cluster(trial.executable, 1) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client:
            accounts.fill(client, trial.mebibytes)
        # This writes the last changes to files.
        node.stop()
        cluster.start()
        await_quiet(node)
        before = accounts.stored_mebibytes(node)
        with node.json() as operator:
            back_up(node, operator, seconds=60 + trial.mebibytes / 4)
        await_at_most(trial, "the folder after a backup", lambda: accounts.stored_mebibytes(node), before + 4)


def stored_log(trial: Trial) -> None:
    """An idle cluster stores next to nothing, although its clock makes entries."""
    with Cluster(trial.executable, 1) as cluster, cluster.nodes[0].redis() as client:
        node, place = cluster.nodes[0], Place(cluster)
        place.schedule("--log-lag", "1s")
        client.insist("SET", "session", 1, "EX", 86_400)
        place.await_stored()
        pieces, index, seconds = place.pieces(), node.status()["commit"], trial.scaled(60, 6)
        time.sleep(seconds)
        trial.at_most(f"new pieces in {seconds} times the lag", len(place.pieces()) - len(pieces), 0)
        # Such entries are stored once they fill a piece.
        hourly = (node.status()["commit"] - index) * 3_600 / seconds
        trial.at_most("new objects in an hour, at this rate of entries", hourly / PIECE_ENTRIES, 1)
