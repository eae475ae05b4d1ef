"""A real Redis or Valkey on loopback, sample data for it, and the comparison of its data with that of a node."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Self

from .clients import Command, RedisClient, Reply, Word
from .cluster import eventually, free_ports

FAR_FUTURE = 4_102_444_800_000
LIBRARY = "#!lua name=sample\nredis.register_function('echo', function(keys, args) return args[1] end)"
# The first and last integers of each packed encoding.
INTEGERS = [0, 12, 13] + [n for bits in (7, 12, 15, 23, 31, 63) for n in (2**bits - 1, -(2**bits), 2**bits)]


class RedisServer:
    """A server in a temporary folder, which starts from `file` if there is one."""

    def __init__(self, executable: str = "redis-server", *arguments: Word, file: Path | None = None) -> None:
        self.temporary = tempfile.TemporaryDirectory(prefix="redis-")
        self.folder = Path(self.temporary.name)
        self.port = free_ports(1)[0]
        self.url = f"redis://127.0.0.1:{self.port}"
        if file:
            shutil.copy(file, self.folder / "dump.rdb")
        options = ["--port", self.port, "--bind", "127.0.0.1", "--save", "", "--repl-diskless-sync-delay", 0]
        options += ["--dir", str(self.folder), "--logfile", "log", *arguments]
        self.process = subprocess.Popen([executable, *map(str, options)], stdin=subprocess.DEVNULL)

    def __enter__(self) -> Self:
        try:
            self.await_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def await_ready(self) -> None:
        def answers() -> bool:
            if self.process.poll() is not None:
                raise RuntimeError(f"the server has ended:\n{(self.folder / 'log').read_text()}")
            with self.client() as client:
                return not client.call("PING").text.startswith(b"LOADING")

        eventually("the server answers", answers)

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.temporary.cleanup()

    def client(self) -> RedisClient:
        return RedisClient(self.port)

    def save(self) -> Path:
        with self.client() as client:
            client.insist("SAVE")
        return self.folder / "dump.rdb"


def sample(size: int) -> Iterator[Command]:
    """Values of each type, in each encoding that Redis chooses by itself. Large ones have `size` members."""
    # The lengths at which a packed string, or the length after it, needs another byte.
    texts = ["x" * length for length in (0, 63, 64, 125, 126, 300, 4095, 4096, 16377, 16378, 16379)]
    for number in INTEGERS:
        yield ["SET", f"number:{number}", number]
    yield ["SET", b"\x00\xff\r\n", bytes(range(256))]
    yield ["SET", "", ""]
    yield ["SET", "text", "compress me " * 100, "PXAT", FAR_FUTURE]
    yield ["PFADD", "count", *range(100)]
    yield ["RPUSH", "list", *INTEGERS, *texts, "007"]
    yield ["PEXPIREAT", "list", FAR_FUTURE + 1]
    for bits in (15, 31, 63):
        yield ["SADD", f"set:{bits}", 1, -(2**bits), 2**bits - 1]
    yield ["SADD", "set", "a", "", 5]
    yield ["HSET", "hash", "a", 1, 2, "b", "", ""]
    scores: list[Word] = ["-inf", "a", "inf", "b", "0.1", "c", "1e300", "d", "5e-324", "e", -7, 7]
    yield ["ZADD", "scores", *scores]
    yield ["ZADD", "scores:large", *scores, 1, "x" * 65]
    yield ["SELECT", 3]
    yield ["RPUSH", "list:large", *range(size)]
    yield ["SADD", "set:large", "x" * 65, *range(size)]
    yield ["HSET", "hash:large", "long", "x" * 65, *range(2 * size)]
    yield ["ZADD", "scores:large", *range(2 * size)]
    for number in range(1, 131):
        yield ["XADD", "stream", f"{number // 2}-{200 + number % 2}", *(["a", number] if number % 5 else range(4))]
    yield ["XADD", "stream", f"{2**63 + 5}-0", *(word for text in texts if len(text) != 16378 for word in ("f", text))]
    for group, count in (("one", 5), ("two", 2)):
        yield ["XGROUP", "CREATE", "stream", group, 0]
        yield ["XREADGROUP", "GROUP", group, "ada", "COUNT", count, "STREAMS", "stream", ">"]
    yield ["XCLAIM", "stream", "one", "bob", 0, "1-201", "RETRYCOUNT", 7]
    yield ["XGROUP", "CREATECONSUMER", "stream", "one", "idle"]
    # Two of these are still pending.
    yield ["XDEL", "stream", "0-201", "2-200", "30-200"]
    yield ["XGROUP", "CREATE", "stream:new", "group", "$", "MKSTREAM"]
    yield ["XADD", "stream:emptied", "MAXLEN", 0, "5-5", "a", "b"]
    yield ["SELECT", 0]


def insist_all(client: RedisClient, commands: Sequence[Command]) -> None:
    for command, reply in zip(commands, client.pipeline(commands), strict=True):
        if reply.is_error:
            raise RuntimeError(f"{command[:2]}: {reply.text!r}")


def plain(reply: Reply) -> object:
    return [plain(item) for item in reply.items] if reply.raw.startswith(b"*") else reply.text


def fields(reply: Reply) -> dict[bytes, Reply]:
    return {name.text: value for name, value in zip(reply.items[::2], reply.items[1::2], strict=True)}


def stream(client: RedisClient, key: bytes) -> object:
    """All that Redis 7.0 tells about a stream, except for times and the layout."""
    facts = fields(client.insist("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [
        (
            [plain(group[name]) for name in (b"name", b"last-delivered-id", b"entries-read")],
            [[entry.items[index].text for index in (0, 1, 3)] for entry in group[b"pending"].items],
            [fields(consumer)[b"name"].text for consumer in group[b"consumers"].items],
        )
        for group in map(fields, facts[b"groups"].items)
    ]
    names = (b"last-generated-id", b"max-deleted-entry-id", b"entries-added", b"entries")
    return groups, [plain(facts[name]) for name in names]


def for_each(client: RedisClient, command: str, keys: Sequence[bytes]) -> dict[bytes, bytes]:
    """Runs a command for each key, in pipelines, because a round trip takes milliseconds on a busy machine."""
    parts = (keys[start : start + 50] for start in range(0, len(keys), 50))
    replies = [reply for part in parts for reply in client.pipeline([command, key] for key in part)]
    if refused := next((reply for reply in replies if reply.is_error), None):
        raise RuntimeError(f"{command}: {refused.text!r}")
    return {key: reply.text for key, reply in zip(keys, replies, strict=True)}


def kinds(client: RedisClient) -> dict[bytes, bytes]:
    """The type of each key in the selected database."""
    return for_each(client, "TYPE", [key.text for key in client.insist("KEYS", "*").items])


def value(client: RedisClient, key: bytes) -> object:
    match client.insist("TYPE", key).text:
        case b"string":
            text = client.insist("GET", key).text
            return ("count", client.insist("PFCOUNT", key).text) if text.startswith(b"HYLL") else text
        case b"list":
            return plain(client.insist("LRANGE", key, 0, -1))
        case b"set":
            return {item.text for item in client.insist("SMEMBERS", key).items}
        case b"hash":
            return {name: item.text for name, item in fields(client.insist("HGETALL", key)).items()}
        case b"zset":
            scores = fields(client.insist("ZRANGE", key, 0, -1, "WITHSCORES"))
            return [(name, float(score.text)) for name, score in scores.items()]
        case _:
            return stream(client, key)


def contents(client: RedisClient) -> dict[object, object]:
    """The values and expiry times of all numbered databases, and the libraries. It needs Redis 7."""
    libraries = client.insist("FUNCTION", "LIST", "WITHCODE").items
    found: dict[object, object] = {"libraries": {fields(library)[b"library_code"].text for library in libraries}}
    for database in reversed(range(16)):
        client.insist("SELECT", database)
        keys = kinds(client)
        strings = for_each(client, "GET", [key for key, kind in keys.items() if kind == b"string"])
        for key, expiry in for_each(client, "PEXPIRETIME", list(keys)).items():
            is_plain = key in strings and not strings[key].startswith(b"HYLL")
            found[database, key] = strings[key] if is_plain else value(client, key), expiry
    return found
