"""The workloads. Each has items, such as sessions, and an action of a few commands. Semicolons separate commands."""

import base64
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from random import randrange

from harness.clients import framed


@dataclass(frozen=True)
class Turn:
    """The circumstances of one action."""

    number: int
    items: int
    # The number of a job that some client has already taken, so this action can acknowledge it.
    taken: int

    def item(self) -> int:
        return randrange(self.items)


@dataclass(frozen=True)
class Workload:
    items: int
    store: Callable[[int], str]
    act: Callable[[Turn], str]
    actions: int = 20_000

    @property
    def name(self) -> str:
        return self.act.__name__

    def scaled(self, scale: float) -> "Workload":
        return replace(self, items=max(int(self.items * scale), 10), actions=max(int(self.actions * scale), 10))

    def data(self) -> Iterator[bytes]:
        random.seed(1)
        for item in range(self.items):
            yield from requests(self.store(item))

    def script(self, numbers: range, lag: int = 0) -> Iterator[list[bytes]]:
        """Yields the requests of each action. A job is acknowledged `lag` actions after it was taken."""
        random.seed(2 + numbers.start)
        for number in numbers:
            yield requests(self.act(Turn(number, self.items, max(number - lag, 0))))


def requests(commands: str) -> list[bytes]:
    return [framed(command.split()) for command in commands.encode().split(b";")]


def text(size: int) -> str:
    """Returns a value that compresses to about half."""
    return base64.b64encode(random.randbytes(size * 3 // 8)).decode().ljust(size, ".")


def job(number: int) -> str:
    return f"{number * 0x9E3779B1 & 0xFFFFFFFF:08x}:{number}:" + '{"task":"resize","queue":"media"}' * 5


def several(count: int, words: Callable[[int], str]) -> str:
    return " ".join(map(words, range(count)))


def cache(turn: Turn) -> str:
    return several(4, lambda _: f"GET page:{turn.item()};") + f"SET page:{turn.item()} {text(600)} EX 3600"


def new_session(item: int) -> str:
    fields = f"user {item} created 1800000000 seen 0 token {text(40)} profile {text(400)}"
    return f"HSET session:{item} {fields}; EXPIRE session:{item} 3600"


def sessions(turn: Turn) -> str:
    key = f"session:{turn.item()}"
    return f"HGETALL {key}; HSET {key} seen {turn.number}; EXPIRE {key} 3600"


def settings(turn: Turn) -> str:
    usual = f"HMGET tenant:{turn.item()} option3 option90 option180;"
    usual += f"HSET tenant:{turn.item()} option{randrange(200)} {text(30)}"
    return usual if turn.number % 10 else f"{usual}; HGETALL tenant:{turn.item()}"


def queue(turn: Turn) -> str:
    return f"LPUSH jobs {job(turn.items + turn.number)}; LMOVE jobs taken RIGHT LEFT; LREM taken 1 {job(turn.taken)}"


def delayed(turn: Turn) -> str:
    new = turn.items + turn.number
    poll = f"ZRANGEBYSCORE due -inf {turn.number} LIMIT 0 1"
    return f"ZADD due {new + turn.item()} {job(new)}; {poll}; ZREM due {job(turn.number)}"


def ranking(turn: Turn) -> str:
    player = f"player:{turn.item()}"
    return f"ZINCRBY scores {randrange(1_000)} {player}; ZREVRANK scores {player}; ZREVRANGE scores 0 9 WITHSCORES"


def new_event(item: int) -> str:
    addition = f"XADD events {item + 1} kind order body {text(150)}"
    return addition if item else f"{addition}; XGROUP CREATE events workers 0"


def stream(turn: Turn) -> str:
    return (
        f"XADD events MAXLEN ~ {turn.items + 1_000} * kind order body {text(150)};"
        f"XREADGROUP GROUP workers one COUNT 1 STREAMS events >; XACK events workers {turn.taken + 1}"
    )


def limiter(turn: Turn) -> str:
    key = f"window:{turn.item()}"
    now = turn.number / turn.items
    slide = f"ZREMRANGEBYSCORE {key} -inf {round((now - 20) * 1e5)}; ZADD {key} {round(now * 1e5)} call{turn.number}"
    return f"MULTI; {slide}; ZCARD {key}; EXPIRE {key} 3600; EXEC"


def feeds(turn: Turn) -> str:
    key = f"feed:{turn.item()}"
    return f"LPUSH {key} {text(80)}; LTRIM {key} 0 199; LRANGE feed:{turn.item()} 0 19"


def article() -> str:
    return f"item:{randrange(20_000)}"


def tags(turn: Turn) -> str:
    usual = f"SADD tag:{turn.item()} {article()}; SISMEMBER tag:{turn.item()} {article()}"
    return usual if turn.number % 10 else f"{usual}; SINTER tag:{turn.item()} tag:{turn.item()}"


def carts(turn: Turn) -> str:
    key = f"cart:{turn.item()}"
    return f"HINCRBY {key} product{randrange(12)} 1; HDEL {key} product{randrange(12)}; HGETALL {key}"


def counters(turn: Turn) -> str:
    return f"HINCRBY views {turn.item()}:{randrange(100)} 1; HGET views {turn.item()}:{randrange(100)}"


def draws(turn: Turn) -> str:
    return f"SRANDMEMBER tickets 3; SPOP tickets; SADD tickets new:{turn.number}"


def cancel(turn: Turn) -> str:
    """The elements behind a removed one move up, so the next one is in the middle again."""
    return f"LREM waiting 1 order:{turn.items // 2 + turn.number}; RPUSH waiting order:{turn.items + turn.number}"


WORKLOADS = [
    Workload(300_000, lambda item: f"SET page:{item} {text(600)} EX {randrange(3_600, 7_200)}", cache),
    Workload(200_000, new_session, sessions),
    Workload(1_500, lambda item: f"HSET tenant:{item} " + several(200, lambda n: f"option{n} {text(30)}"), settings),
    Workload(200_000, lambda item: f"LPUSH jobs {job(item)}", queue),
    Workload(200_000, lambda item: f"ZADD due {item} {job(item)}", delayed),
    Workload(300_000, lambda item: f"ZADD scores {randrange(1_000_000)} player:{item}", ranking, actions=10_000),
    Workload(200_000, new_event, stream),
    Workload(20_000, lambda item: f"ZADD window:{item} " + several(20, lambda n: f"{-n * 100_000} old{n}"), limiter),
    Workload(2_000, lambda item: f"RPUSH feed:{item} " + several(200, lambda _: text(80)), feeds),
    Workload(1_000, lambda item: f"SADD tag:{item} " + several(400, lambda _: article()), tags),
    Workload(100_000, lambda item: f"HSET cart:{item} " + several(6, lambda n: f"product{2 * n} 1"), carts),
    # An item of these two is a hundred members.
    Workload(10_000, lambda item: "HSET views " + several(100, lambda n: f"{item}:{n} 1"), counters),
    Workload(2_000, lambda item: "SADD tickets " + several(100, lambda n: f"ticket:{item}:{n}"), draws),
    Workload(100_000, lambda item: f"RPUSH waiting order:{item}", cancel, actions=100),
]
