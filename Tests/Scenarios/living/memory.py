"""Scenes in which the data grows, and a node's memory must not."""

import random
import statistics
from collections.abc import Sequence

from harness.cluster import FIXED_BUFFERS, Cluster, Node

from . import accounts
from .accounts import MEBIBYTE, VALUE_BYTES, Trial
from .space import await_quiet

# With these, a small database already fills all buffers.
SMALL_BUFFERS = ["--write-buffer-bytes", "2mb", "--cache-bytes", "2mb"]


def mebibytes_in_use(node: Node, keys: Sequence[str], mebibytes: int) -> float:
    """Returns the median of a node's memory while a client reads and overwrites that much of its data."""
    draw, samples = random.Random(1), []
    await_quiet(node)
    with node.redis() as client:
        for _ in range(mebibytes):
            chosen = draw.sample(keys, MEBIBYTE // VALUE_BYTES)
            accounts.run_all(client, (["GETSET", key, draw.randbytes(VALUE_BYTES)] for key in chosen))
            samples.append(accounts.holdings(node)["MiB of memory"])
    return statistics.median(samples[len(samples) // 2 :])


def restart(trial: Trial, node: Node) -> None:
    before = accounts.figure(node, "status", "VmHWM")
    node.kill()
    node.start()
    node.await_ready()
    ratio = accounts.figure(node, "status", "VmHWM") / before
    trial.at_most("the peak memory of a restart with that long log, to the peak before", ratio, 1.2)


def growth(trial: Trial, what: str, key_bytes: int, has_absent_member: bool) -> None:
    tenth = trial.scaled(103, 20)
    # The log holds all that an absent member misses.
    arguments = ["--log-bytes-max", "2gb", *(FIXED_BUFFERS if trial.share == 1 else SMALL_BUFFERS)]
    with Cluster(trial.executable, 3 if has_absent_member else 1, arguments=arguments) as cluster:
        node = cluster.await_leader()
        absent = [other for other in cluster.nodes if other is not node][:1]
        for other in absent:
            other.kill()
        keys: list[str] = []
        sizes = []
        for part, mebibytes in enumerate((tenth, 9 * tenth)):
            with node.redis() as client:
                keys += accounts.fill(client, mebibytes, str(part).rjust(key_bytes - 17, "k"))
            sizes.append(mebibytes_in_use(node, keys, tenth))
        figures = f"{sizes[1]:.0f} MiB of memory for {10 * tenth} MiB, to {sizes[0]:.0f} MiB for a tenth"
        trial.at_most(f"{what}, {figures}", sizes[1] / sizes[0], 1.2)
        for other in absent:
            for survivor in cluster.nodes:
                if survivor is not other:
                    restart(trial, survivor)
            other.start()
            other.await_ready()
            trial.expect("by a snapshot" not in other.log, "the member catches up from the log")


def memory(trial: Trial) -> None:
    """The data grows to ten times its size."""
    if trial.share == 1:
        growth(trial, "short keys", 20, has_absent_member=False)
        growth(trial, "keys of 300 bytes", 300, has_absent_member=False)
    growth(trial, "keys of 300 bytes and a member down", 300, has_absent_member=True)
