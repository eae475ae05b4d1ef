"""How the instructions of a read grow with its collection, on one disk-backed node."""

import random
from collections.abc import Callable, Iterator, Sequence
from random import randrange

from harness.clients import Command, RedisClient, framed
from harness.redis_server import insist_all

from ..costs.lockstep import Conductor, conduct
from ..costs.profiles import Profile
from ..sizes.loads import await_idle, send
from ..sizes.single import UNVERIFIED
from .plan import Plan, print_head, print_row, stop

REQUESTS = 200
# A pipeline keeps the constant cost of the network from hiding the growth.
DEPTH = 50
READS: dict[str, Callable[[int], Command]] = {
    "ZRANK": lambda size: ["ZRANK", f"scores:{size}", member(randrange(size))],
    "ZCOUNT": lambda size: ["ZCOUNT", f"scores:{size}", *sorted(random.sample(range(size), 2))],
    "ZREVRANGE 0 9": lambda size: ["ZREVRANGE", f"scores:{size}", 0, 9],
    "XREVRANGE COUNT 10": lambda size: ["XREVRANGE", f"events:{size}", randrange(10, size), "-", "COUNT", 10],
    "LINDEX": lambda size: ["LINDEX", f"list:{size}", randrange(size)],
}


def member(number: int) -> str:
    return f"player:{number:07}"


def data(size: int) -> Iterator[Command]:
    for start in range(0, size, 500):
        numbers = range(start, min(start + 500, size))
        yield ["ZADD", f"scores:{size}", *(word for n in numbers for word in (str(randrange(size)), member(n)))]
        yield ["RPUSH", f"list:{size}", *map(member, numbers)]
        yield from (["XADD", f"events:{size}", str(number + 1), "by", member(number)] for number in numbers)


def instructions(conductor: Conductor, client: RedisClient, commands: Sequence[Command]) -> float:
    conductor.begin_count()
    for start in range(0, len(commands), DEPTH):
        insist_all(client, commands[start : start + DEPTH])
    [(path, trace)] = conductor.end_count()
    profile = Profile(path, trace, len(commands))
    path.unlink()
    return profile.counts()["instructions"]


def count(conductor: Conductor, few: int, many: int) -> None:
    title = "Instructions of a read: repeated, and the first time after a restart, when it may read files"
    print_head(title, "command", f"{few:,} members", f"{many:,}", "ratio", f"first: {few:,}", f"{many:,}", "ratio")
    with conductor.connect(RedisClient, conductor.nodes[0]) as client:
        # The first use of a command sets up tables of the runtime, which would count for the smaller size.
        instructions(conductor, client, [read(size) for read in READS.values() for size in (few, many)])
        for name, read in READS.items():
            batches = [[read(size) for _ in range(REQUESTS)] for size in (few, many)]
            first = [instructions(conductor, client, batch) for batch in batches]
            repeated = [instructions(conductor, client, batch) for batch in batches]
            cells = [f"`{name}`"]
            for small, large in repeated, first:
                cells += [f"{small:,}", f"{large:,}", f"{large / small:.2f}"]
            print_row(*cells)


def growth(plan: Plan) -> None:
    random.seed(1)
    few = max(int(10_000 * plan.scale), 20)
    # A node without callgrind loads the data, many times faster.
    with plan.cluster(plan.raftnode, 1) as cluster:
        node = cluster.nodes[0]
        for size in few, 100 * few:
            send(node, map(framed, data(size)))
        await_idle(node)
        stop(node)
        arguments = ["--volume", str(node.volume), *UNVERIFIED, *plan.options]
        with conduct(plan.raftnode, 1, "database", arguments, [node.port]) as conductor:
            count(conductor, few, 100 * few)
