"""A node that runs the steps of stories: either all of their writes, or as the model only those that stay."""

import re
from collections.abc import Iterable, Sequence
from contextlib import ExitStack

from comparison.commands import SLOTS
from harness.clients import Command, Reply, Word
from harness.cluster import Node, eventually

from .story import DUMP, SOON, Step

Key = tuple[str, str]
# No run takes this long, so keys expire only when the clock is moved.
SOON_SECONDS = 1_500
# The times of deliveries differ between the nodes, and a dump doesn't keep the other figures.
STREAM_NOISE = re.compile(rb"(active-time|radix-tree-\w+)\r\n:-?\d+|:\d{13}")


class Side(ExitStack):
    def __init__(self, node: Node, start: int) -> None:
        """`start` is the time of the first write, in milliseconds."""
        super().__init__()
        self.node, self.start, self.soon = node, start, start + 1_000 * SOON_SECONDS
        self.connect()
        self.client.insist("SET", "sample", 7)
        self.words: dict[str, Word] = {SOON: self.soon, DUMP: self.client.insist("DUMP", "sample").text}
        self.client.insist("DEL", "sample")

    def connect(self) -> None:
        self.clients = [self.enter_context(self.node.redis()) for _ in range(2)]
        self.json_clients = [self.enter_context(self.node.json()) for _ in range(2)]
        self.client = self.clients[0]
        self.clients[1].insist("AUTH", "deploy", "secret")
        self.json_clients[1].insist({"type": "login", "user": "deploy", "password": "secret"})

    def run(self, steps: Iterable[Step]) -> None:
        """Runs steps that have no key in common."""
        pipelines: list[list[Command]] = [[], []]
        for step in steps:
            if step.request:
                self.json_clients[step.is_deploy].ask(step.request)
            commands: list[Command] = [[self.words.get(word, word) for word in words] for words in step.commands]
            if step.is_transaction:
                commands = [["MULTI"], *commands, ["EXEC"]]
            pipelines[step.is_deploy] += [["SELECT", step.namespace], *commands]
        for client, pipeline in zip(self.clients, pipelines, strict=True):
            client.pipeline(pipeline)

    def now(self) -> int:
        """Returns the node's time in the log."""
        seconds, microseconds = self.client.insist("EVAL", "return redis.call('time')", 0).items
        return int(seconds.text) * 1_000 + int(microseconds.text) // 1_000

    def resume(self) -> None:
        """Starts the stopped node, whose clock has passed the short lifetimes."""
        self.node.start()
        self.node.await_ready()
        self.connect()
        eventually("the short lifetimes are over", lambda: self.now() > self.soon)
        self.reclaim()

    def reclaim(self) -> None:
        """A hash whose fields have expired exists until they are reclaimed, which a large write does at once."""
        self.client.pipeline([["SELECT", "harness"], ["MSET", *["padding", "1"] * 500]])

    def keys(self, namespaces: Sequence[str]) -> set[Key]:
        replies = self.read([((namespace, ""), ["KEYS", "*"]) for namespace in namespaces])
        lists = zip(namespaces, replies, strict=True)
        return {(namespace, key.text.decode()) for namespace, reply in lists for key in reply.items}

    def read(self, reads: Sequence[tuple[Key, Command]]) -> list[Reply]:
        return self.client.pipeline(line for key, words in reads for line in (["SELECT", key[0]], words))[1::2]

    def dumps(self, keys: Sequence[Key]) -> dict[Key, bytes]:
        return {key: reply.raw for key, reply in zip(keys, self.read([(k, ["DUMP", k[1]]) for k in keys]), strict=True)}

    def views(self, namespaces: Sequence[str]) -> dict[Key, object]:
        """Returns what clients can see of each key, in a form that two nodes can agree on."""
        keys = sorted(self.keys(namespaces))
        kinds = [reply.text for reply in self.read([(key, ["TYPE", key[1]]) for key in keys])]
        contents = self.read([(key, content_read(key[1], kind)) for key, kind in zip(keys, kinds, strict=True)])
        expiries = self.read([(key, ["PEXPIRETIME", key[1]]) for key in keys])
        views: dict[Key, object] = {}
        for key, kind, content, expiry in zip(keys, kinds, contents, expiries, strict=True):
            views[key] = kind, self.value(key, kind, content), self.lifetime(expiry)
        return views

    def value(self, key: Key, kind: bytes, content: Reply) -> object:
        texts = [item.text for item in content.items]
        if kind == b"hash":
            fields = SLOTS["member"]
            [expiries] = self.read([(key, ["HPEXPIRETIME", key[1], "FIELDS", len(fields), *fields])])
            return sorted(zip(texts[::2], texts[1::2], strict=True)), [self.lifetime(each) for each in expiries.items]
        if kind == b"stream":
            return STREAM_NOISE.sub(b"", content.raw)
        return sorted(texts) if kind == b"set" else content.raw

    def lifetime(self, expiry: Reply) -> int | None:
        """Returns the number of a generated lifetime. Those are hours apart, and begin a little later at one node."""
        time = int(expiry.text)
        return round(((time - self.start) / 1_000 - 10**6) / 10_007) if time > 0 else None


def content_read(key: str, kind: bytes) -> Command:
    reads: dict[bytes, Command] = {
        b"hash": ["HGETALL", key],
        b"set": ["SMEMBERS", key],
        b"list": ["LRANGE", key, 0, -1],
        b"zset": ["ZRANGE", key, 0, -1, "WITHSCORES"],
        b"stream": ["XINFO", "STREAM", key, "FULL", "COUNT", 0],
    }
    return reads.get(kind, ["DUMP", key])
