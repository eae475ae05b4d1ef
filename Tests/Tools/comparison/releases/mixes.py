"""Conversations of generated requests, whose replies are judged only by comparing them."""

from collections.abc import Iterator
from random import Random

from harness.clients import JSON

from .. import chance, state
from ..commands import KEYS, ComparedCommands
from .conversation import Crash, Idle, Outage, Pace, Request, Step, Turn, command, commands

PACES = [Pace.QUICK, Pace.QUICK, Pace.WRITES_SLOWLY, Pace.READS_SLOWLY, Pace.WRITES_ALL_FIRST]
# They lie around the sizes at which a value gets pages, a step is full, and a command travels in parts.
LENGTHS = [1, 1_000, 16_384, 16_385, 70_000, 300_000, 524_289, 1 << 20, 3 << 20]
LONG_WRITES = ["SET long", "APPEND long", "GETSET long", "SETRANGE long 9000", "RPUSH longs", "HSET wide f", "ECHO"]
LONG_USES = """GET long; MGET long str:1 long; STRLEN long; GETRANGE long 16000 17000; SETBIT long 131073 1; LPOP longs
    ; BITFIELD long INCRBY u16 32760 9; COPY long other REPLACE; GETDEL other; LINDEX longs -1; HGETALL wide"""
OF_CONNECTIONS = """SELECT 0 | SELECT 1 | SELECT named | NAMESPACES | HELLO 2 | HELLO 3 | RESET | CLIENT GETNAME | JUNK
    | MULTI; SELECT 1; INCR n; EXEC | MULTI; HELLO 3; GET none; EXEC | MULTI; CLIENT SETNAME a; JUNK; EXEC
    | WATCH n; INCR n; MULTI; SELECT 1; CLIENT SETNAME b; EXEC | WATCH n | UNWATCH | MULTI; GET n; EXEC | MULTI; EXEC
    | MULTI; INCR n; DISCARD | MULTI; BLPOP none 0; INFO keyspace; EXEC | INFO keyspace | BLPOP none 0.001 | FLUSHDB
    | SUBSCRIBE c; GET n; UNSUBSCRIBE c | MULTI; EVAL_RO return(1) 0; EXEC
    | SCRIPT FLUSH | MULTI; SCRIPT EXISTS none; DBSIZE; EXEC | MULTI; CONFIG GET maxmemory-policy; PING; EXEC"""
# A family alone gets further into its states than all commands together.
FAMILIES = ["", "", "", "str", "hash", "list", "set|lex", "stream", "script|function|library|key", "geo|hll"]


def long_text(source: Random, lengths: list[int] = LENGTHS) -> str:
    length = source.choice(lengths)
    return (source.randbytes(499).hex() * (length // 998 + 1))[:length]


class RedisMix:
    def __init__(self, source: Random, long_share: float = 0) -> None:
        self.source = source
        self.long_share = long_share
        self.generator = ComparedCommands(source.getrandbits(32), source.choice(FAMILIES), has_newer=True)

    def some(self, count: int) -> Iterator[Request]:
        for _ in range(count):
            if self.source.random() >= self.long_share:
                yield from map(Request, chance.surrounded(self.generator.next()))
            elif self.source.random() < 0.4:
                yield command(self.source.choice(LONG_WRITES), long_text(self.source))
            else:
                yield self.source.choice(commands(LONG_USES))

    def turn(self, client: int, count: int) -> Turn:
        requests: list[Request] = []
        while len(requests) < count:
            if self.source.random() < 0.15:
                requests.append(command("WATCH", *self.source.choice(list(KEYS.values()))))
            requests += self.some(self.source.randrange(6))
            if self.source.random() < 0.4:
                requests += [command("MULTI"), *self.some(self.source.randrange(4)), command("EXEC")]
        return Turn(client, requests, self.source.choice(PACES))

    def turns(self, lengths: list[int]) -> Iterator[Step]:
        for client in range(3):
            yield Turn(client, [command("HELLO", self.source.choice("23"))])
        for count in self.source.sample(lengths, len(lengths)):
            yield self.turn(self.source.randrange(3), count)
            if self.source.random() < 0.03:
                yield Idle(1.2)


def final_state() -> Turn:
    """Reads each key as the type that it most likely has."""
    kinds = {key: "string" if kind == "str" else kind for kind in KEYS for key in KEYS[kind]}
    reads = [Request(words) for key, kind in kinds.items() for words in state.reads(key, kind.encode())]
    return Turn(4, [*commands("KEYS *; GET long"), *reads], Pace.CLOSES_SENDING_SIDE)


def redis_pipelines(source: Random) -> Iterator[Step]:
    yield from RedisMix(source).turns([1, 2, 5, 10, 30, 60, 200])
    yield final_state()


def long_values(source: Random) -> Iterator[Step]:
    first = command("SET long", long_text(source, LENGTHS[-2:]))
    yield Turn(source.randrange(3), [command("INCR n"), first, *commands("GET long; INCR n")], source.choice(PACES))
    yield from RedisMix(source, long_share=0.4).turns([5, 20])
    yield final_state()


def connections(source: Random) -> Iterator[Step]:
    """Requests that the node answers by itself, which must neither overtake nor hold up those on data."""
    for client in range(3):
        groups = [source.choice(OF_CONNECTIONS.split("|")) for _ in range(30)]
        requests = commands(";".join(f"{group}; {source.choice(['INCR n', 'GET n', 'PING'])}" for group in groups))
        yield Turn(client, [*requests, command("QUIT"), command("INCR n", replies=0)])
    yield Turn(3, commands("GET n; SELECT 1; GET n; SELECT named; GET n"))


def json_write(source: Random, key: str) -> JSON:
    values: list[object] = [None, 0, 7, "7", 1.5, 2**63 - 1, "é\n\0", [], {"b": [1, {}], "a": True}]
    value = long_text(source) if source.random() < 0.03 else source.choice(values)
    kinds: list[JSON] = [
        {"type": "put", "value": value},
        {"type": "put", "value": value, "ttl": source.choice([None, 10**5, 10**6, -1])},
        {"type": "incr", "by": source.choice([1, -3, 2**62])},
        {"type": "delete"},
    ]
    conditions = {"if_absent": True, "if_value": source.choice(values), "if_version": source.choice([0, "$version"])}
    return source.choice(kinds) | {"key": key} | some_of(source, conditions, 0.1) | some_of(source, {"version": True})


def some_of(source: Random, fields: JSON, share: float = 0.3) -> JSON:
    return {name: value for name, value in fields.items() if source.random() < share}


def json_request(source: Random) -> Request:
    key, *others = source.sample(["a", "ab", "b", "é", "", "hash", "list"], 3)
    scan = {"prefix": "a", "from": "ab", "to": "i", "limit": 2, "values": False, "version": True}
    kinds: list[JSON] = [
        json_write(source, key),
        {"type": "get", "key": key} | some_of(source, {"version": True, "ttl": True, "consistency": "lease"}),
        json_write(source, key) | {"session": "$session", "seq": source.randrange(1, 20)},
        {"type": "batch", "ops": [json_write(source, other) for other in others]},
        {"type": "scan"} | some_of(source, scan),
        {"type": source.choice(["namespaces", "namespaces", "ping", "lease", "get", "put", "junk"])},
    ]
    # No write has a field `limit`, so its misspelled form only causes a warning.
    return Request(source.choices(kinds, [6, 6, 1, 1, 1, 1])[0] | some_of(source, {"namespace": "n", "Limit": 1}, 0.1))


def json_turn(source: Random, client: int, count: int) -> Turn:
    return Turn(client, [json_request(source) for _ in range(count)], source.choice(PACES))


def json_pipelines(source: Random) -> Iterator[Step]:
    """A watcher sees all changes, and a Redis client adds values of other types."""
    watcher = source.randrange(6, 9)
    yield Turn(watcher, [Request({"type": "session"}), Request({"type": "watch", "prefix": "a", "id": 1})])
    for count in source.sample([1, 3, 10, 30, 100], 5):
        yield Turn(3, [source.choice(commands("HSET hash f 1; RPUSH list a b; SETBIT ab 0 1; SETRANGE a 20000 x"))])
        yield json_turn(source, source.randrange(3), count)
        yield Turn(3, [command("SET a-mark 1")])
        yield Turn(watcher, [Request({}, until=b"a-mark")])
    yield Turn(4, json_turn(source, 4, 10).requests, Pace.CLOSES_SENDING_SIDE)


def failovers(source: Random) -> Iterator[Step]:
    """The clients of the surviving nodes notice only a pause."""
    mix = RedisMix(source)
    turns = source.sample([mix.turn(1, 100), json_turn(source, 2, 60)], 2)
    yield from (Outage(turns[0].client, source.choice([0.3, 2.5])), turns[0])
    yield from (Crash(source.uniform(0, 0.05)), Turn(turns[1].client, turns[1].requests, Pace.WRITES_SLOWLY))
    yield final_state()


def notifications(source: Random) -> Iterator[Step]:
    """A subscriber gets the messages and keyspace events of all pipelines."""
    listener = source.randrange(6, 9)
    setup = f"HELLO {source.choice('23')}; CONFIG SET notify-keyspace-events EAn; PSUBSCRIBE *"
    yield Turn(listener, commands(setup))
    yield from RedisMix(source).turns([3, 20, 100])
    yield Turn(3, [command("PUBLISH the-end now")])
    yield Turn(listener, [Request([], until=b"the-end")])
    yield Turn(listener, commands("PING; GET a; PUNSUBSCRIBE; GET a"))


def waiting(source: Random) -> Iterator[Step]:
    """A client blocks in the middle of a pipeline, and another one waits for its cache to become invalid."""
    waiter, other, cache = source.sample(range(3), 3)
    yield Turn(waiter, commands(f"HELLO {source.choice('23')}; XGROUP CREATE x g 0 MKSTREAM"))
    yield Turn(cache, commands(f"HELLO 3; CLIENT TRACKING ON {source.choice(['', 'OPTIN', 'BCAST PREFIX after'])}"))
    for wait, wake in (
        ("BLPOP none q 0", "RPUSH q a"),
        ("BLMOVE q moved LEFT RIGHT 0", "EVAL return(redis.call('rpush','q','b')) 0"),
        ("BZPOPMIN z 0", "MULTI; ZADD z 2 a; ZADD z 1 b; EXEC"),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", "XADD x 1 f v"),
        ("XREAD BLOCK 0 STREAMS x 1", "XADD x 2 f v"),
    ):
        read = source.choice(["GET after", "MULTI; GET after; EXEC", "MULTI; INCR n; GET after; EXEC"])
        yield Turn(cache, commands(f"CLIENT CACHING YES; {read}"))
        later = [command(text, replies=0) for text in (wait, "MULTI", "INCR after", "EXEC", "GET before")]
        yield Turn(waiter, [command("INCR before"), *later], source.choice(PACES))
        yield Turn(other, commands(f"MGET before after; INCR before; {wake}"))
        yield Turn(waiter, [Request([], len(later))])
        yield Turn(cache, [Request([])])
