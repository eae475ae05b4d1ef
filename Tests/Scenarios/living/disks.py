"""Scenes on small disks, which are file systems in memory. Mounting them needs root."""

import random
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from harness.clients import RedisClient, Refused
from harness.cluster import Cluster, Node, eventually
from recording.level5 import back_up

from . import accounts
from .accounts import MEBIBYTE, VALUE_BYTES, Trial
from .space import await_quiet

DISK_MEBIBYTES = 200


@contextmanager
def on_disks(trial: Trial, mebibytes: Sequence[int], arguments: Sequence[str] = ()) -> Iterator[Cluster]:
    with Cluster(trial.executable, len(mebibytes), arguments=arguments, starts=False) as cluster, ExitStack() as stack:
        for node, size in zip(cluster.nodes, mebibytes, strict=True):
            node.volume.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}m,mode=700", "life", node.volume], check=True)
            stack.callback(subprocess.check_call, ["umount", "--lazy", str(node.volume)])
        cluster.start()
        yield cluster


def fill_until_refused(client: RedisClient, keys: list[str], draw: random.Random) -> bytes:
    """Adds keys, and returns the first error. It stops at twice the size of a disk."""
    while len(keys) * VALUE_BYTES < 2 * DISK_MEBIBYTES * MEBIBYTE:
        names = [f"{draw.getrandbits(64):016x}" for _ in range(200)]
        replies = client.pipeline(["SET", name, draw.randbytes(VALUE_BYTES)] for name in names)
        keys += [name for name, reply in zip(names, replies, strict=True) if not reply.is_error]
        if refusal := next((reply.text for reply in replies if reply.is_error), None):
            return refusal
    return b"no error"


def has_room(node: Node) -> bool:
    """Whether a backup fits beside a compaction. The node goes by its own figure, which may be two seconds old."""
    return min(int(node.status()["disk"]["free"]), shutil.disk_usage(node.volume).free) > 115 * MEBIBYTE


def full_disks(trial: Trial) -> None:
    """A client writes until it is refused, deletes half, and writes again, while the nodes check their data."""
    # Each check keeps the former data for five seconds.
    checks = ["--verify-every", "5", "--verify-bandwidth", "10mb"]
    with on_disks(trial, [DISK_MEBIBYTES] * 3, checks) as cluster, cluster.await_leader().redis() as client:
        keys: list[str] = []
        draw, rounds, sizes, errors = random.Random(1), trial.scaled(10, 3), [], set()
        for _ in range(rounds):
            errors.add(fill_until_refused(client, keys, draw))
            sizes.append(len(keys) * VALUE_BYTES / MEBIBYTE)
            draw.shuffle(keys)
            accounts.run_all(client, (["DEL", keys.pop()] for _ in range(len(keys) // 2)))
        is_named = all(error.startswith(b"OOM") and b"disk" in error for error in errors)
        trial.expect(is_named, f"{rounds} times refused at {min(sizes):.0f} to {max(sizes):.0f} MiB: {errors}")
        trial.expect(int(client.insist("DBSIZE").text) == len(keys), "every acknowledged key is there")
        # The manual promises backups up to a sixth of a small disk.
        accounts.fill(client, DISK_MEBIBYTES // 6 - len(keys) * VALUE_BYTES // MEBIBYTE - 1)
        for node in cluster.nodes:
            await_quiet(node)
        eventually("the space of the deleted keys returns", lambda: all(map(has_room, cluster.nodes)), 120)
        for node in cluster.nodes[1:]:
            (node.folder / "backups").symlink_to(cluster.nodes[0].folder / "backups")
        with cluster.nodes[0].json() as operator:
            back_up(cluster.nodes[0], operator)
        ended = [node.log.splitlines()[-1] for node in cluster.nodes if not node.is_running]
        trial.expect(not ended, f"a backup succeeds, and no node has ended: {ended}")


def problems(cluster: Cluster) -> str:
    node = cluster.nodes[0]
    command = [str(node.executable), "status", "--json", "--ip", node.address]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def full_cache(trial: Trial) -> None:
    """A cache without `maxmemory` evicts before its disks are full."""
    with on_disks(trial, [DISK_MEBIBYTES] * 3, ["--maxmemory-policy", "allkeys-lru"]) as cluster:
        with cluster.await_leader().redis() as client:
            eventually("the policy is set", lambda: b"lru" in client.call("CONFIG", "GET", "maxmemory-policy").raw)
            accounts.fill(client, trial.scaled(5 * DISK_MEBIBYTES, DISK_MEBIBYTES))
            size = int(client.insist("DBSIZE").text) * VALUE_BYTES / MEBIBYTE
        is_alive = all(node.is_running for node in cluster.nodes)
        trial.expect(is_alive and size > DISK_MEBIBYTES / 6, f"no write is refused, no node ends, {size:.0f} MiB stay")
        trial.expect("data_full" not in problems(cluster), "the status doesn't call the cache full")
        with cluster.nodes[0].redis() as client:
            client.insist("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "1mb")
        eventually("the status has the limit", lambda: cluster.nodes[0].status()["data_bytes_max"] == MEBIBYTE, 10)
        is_full = eventually("the data is full", lambda: "data_full" in problems(cluster), 10)
        trial.expect(is_full, "the status heeds maxmemory")


def small_member(trial: Trial) -> None:
    """One member has a small disk. It stops, and the others neither refuse nor evict."""
    with on_disks(trial, [1_000, 1_000, 40]) as cluster, cluster.nodes[0].redis() as client:
        client.insist("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        try:
            keys = accounts.fill(client, 60)
        except Refused as refusal:
            return trial.expect(False, f"a write is refused: {refusal}")
        trial.expect(int(client.insist("DBSIZE").text) == len(keys), "all 60 MiB are there")
        trial.expect(cluster.nodes[2].await_end() == 74, "the small member has stopped with status 74")
