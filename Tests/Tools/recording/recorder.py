"""Sends requests to one node, and writes down its entries, its replies and digests of its state.

A recording is a sequence of records, each with a mark (1 byte), a length (4 bytes, little-endian) and content:

    E  an entry of the log, as in the disk format
    2  the replies to the next request of that entry in RESP2, and likewise 3 in RESP3
    O  the outcome of the next request in words, as far as the reply shows it
    -  the next request is the node's own, or no client has seen its reply
    S  the number of header bytes to skip, and the SHA-256 of the rest of a snapshot after that entry
"""

import gzip
import hashlib
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.clients import JSON, Command, Reply, Word, encoded
from harness.cluster import Cluster, Node
from harness.state import header_length

from .entries import DELETE_KEY, OWN, PUT_KEY, TRANSACTION_MARK, LogFollower, operations

UNDONE = b"EXECABORT Transaction discarded because of: "

# Up to level 5, SRANDMEMBER is seeded by the work that its entry has been charged so far. After a command, its 16
# random bits therefore pin the command's charges to the unit.
WORK_PROBE: list[Command] = [["SELECT", "probe"], ["SADD", "p", 0, 1], ["SRANDMEMBER", "p", -16]]
# A write, so that reads go through the log too.
LOG_PROBE: list[Command] = [["SELECT", "probe"], ["DEL", "none"]]
# The machine gives these a reply for each protocol, and a connection shows only one. Scripts pin both.
TWO_REPLIES = (b"JSON.TYPE", b"JSON.NUMINCRBY", b"JSON.NUMMULTBY", b"JSON.NUMPOWBY")


@dataclass
class Entry:
    content: bytes
    records: list[tuple[bytes, bytes]] = field(default_factory=list)
    state: bytes | None = None


class Recorder:
    def __init__(self, node: Node) -> None:
        self.node = node
        self.follower = LogFollower(node.volume)
        self.entries: list[Entry] = []
        self.namespace: Word = 0
        self.protocol = 3
        self.copies = 0
        # The entries of another node's log, by index, for those that the followed node has erased.
        self.inherited: dict[int, bytes] = {}
        self.is_finished = False
        self.connect()
        self.has_collections = not self.client.call("SCARD", "none").is_error
        self.level: int = node.status().get("level", 0)
        self.settings: list[JSON] = []

    def connect(self) -> None:
        self.client, self.json = self.node.redis(), self.node.json()
        self.use_protocol(self.protocol)

    def log_in(self, user: str) -> None:
        self.client.insist("AUTH", user, "secret")
        self.json.insist({"type": "login", "user": user, "password": "secret"})

    def follow(self, node: Node) -> None:
        """Goes on at a node whose log begins with the entries so far."""
        self.node, self.follower, self.copies = node, LogFollower(node.volume), 0
        self.follower.last = len(self.entries)
        self.connect()

    def use_protocol(self, version: int) -> None:
        self.protocol = version
        self.client.insist("HELLO", version)

    def run(self, *words: Word) -> Reply:
        """Runs one command in an entry of its own."""
        return self.together([words])[0]

    def each(self, text: str) -> None:
        """Runs commands that are separated by semicolons or line breaks, and have no spaces in their words."""
        for line in text.replace(";", "\n").splitlines():
            if line.strip():
                self.run(*line.split())

    def together(self, commands: Iterable[Command], probe: Sequence[Command] | None = None) -> list[Reply]:
        """Runs commands in one entry, and returns their replies, or the reason why they weren't proposed."""
        if probe is None:
            probe = WORK_PROBE if self.has_collections and self.protocol == 3 and self.level < 6 else LOG_PROBE
        sent: list[Command] = [["SELECT", self.namespace], *commands, *probe]
        reply = self.client.transaction(sent)
        if not reply.items:
            if reply.is_error and not reply.text.startswith(b"EXECABORT"):
                raise RuntimeError(f"{sent[1]!r:.200} got {reply.text!r}")
            reason = reply.text.removeprefix(UNDONE)
            undone = b"%d" % self.protocol, b"-%s%s\r\n" % (b"" if reason.startswith(b"OOM ") else b"ERR ", reason)
            self.collect(lambda _: undone if reply.text.startswith(UNDONE) else (b"O", b"changed"))
            return [reply]
        replies = [item for item, command in zip(reply.items, sent, strict=True) if command[0] != "SELECT"]
        if not self.collect(lambda _: self.record_of(sent, b"".join(item.raw for item in replies))):
            raise RuntimeError(f"no entry holds {sent[1]!r:.200}")
        return replies

    def alone(self, *words: Word) -> Reply:
        """Runs one command outside of a transaction, where it has other charges. A read leaves no entry."""
        self.client.insist("SELECT", self.namespace)
        reply = self.client.call(*words)
        # The connection rewrites the error of a namespace that is moving.
        raw = reply.raw.replace(b"-LOADING not executed", b"-TRYAGAIN not executed") if reply.is_error else reply.raw
        self.collect(lambda _: self.record_of([words], raw))
        return reply

    def record_of(self, commands: Sequence[Command], replies: bytes) -> tuple[bytes, bytes]:
        return (b"-", b"") if any(map(has_two_replies, commands)) else (b"%d" % self.protocol, replies)

    def configure(self, settings: str, namespace: str | None = None) -> None:
        """Changes settings of the cluster or of a namespace, given as `NAME=VALUE` and separated by spaces."""
        for request in config_requests(settings):
            if namespace:
                request["namespace"] = namespace
            self.settings.append(request)
            self.json.insist(request)
            self.collect(lambda _: (b"2", b"+OK\r\n"))

    def change_users(self, *words: Word) -> None:
        self.client.insist("ACL", *words)
        self.collect(lambda _: (b"O", b"made []"))

    def ask(self, request: JSON) -> JSON:
        """Sends a JSON request."""
        reply = self.json.ask(request)
        self.collect(lambda operation: (b"O", outcome(reply, operation).encode()))
        return reply

    def collect(self, describe: Callable[[int], tuple[bytes, bytes]] | None = None) -> bool:
        """Takes the new entries, and returns whether they hold the request that `describe` has the reply to."""
        is_found = False
        for entry, operation in self.new_requests():
            if describe is None or is_found:
                raise RuntimeError(f"entry {len(self.entries)} has a request without a reply")
            entry.records.append(with_mark(describe(operation), entry.content))
            is_found = True
        return is_found

    def collect_each(self, records: Sequence[tuple[bytes, bytes]]) -> None:
        """Takes the new entries, which must hold one request for each record."""
        for (entry, _), record in zip(self.new_requests(), records, strict=True):
            entry.records.append(record)

    def collect_unanswered(self) -> None:
        """Takes requests whose replies the node has kept from its client. Their charges and the state pin them."""
        for entry, _ in self.new_requests():
            entry.records.append((b"-", b""))

    def new_requests(self) -> Iterator[tuple[Entry, int]]:
        """Takes the new entries, and yields the operation of each request that isn't the node's own."""
        for index, content in self.follower.new_entries():
            if index != len(self.entries) + 1:
                raise RuntimeError(f"entry {index} follows entry {len(self.entries)}")
            if not any(content[:16]):
                content = self.inherited[index]
            self.entries.append(entry := Entry(content))
            for operation in operations(content):
                if operation == OWN:
                    entry.records.append((b"-", b""))
                else:
                    yield entry, operation

    def note_state(self) -> None:
        if self.copies == 2:
            self.restart()
        self.copies += 1
        index, snapshot = self.json.snapshot()
        self.collect()
        # The header of version 0.2 lacks the revision, which a replay's snapshot has.
        kept, skipped = (snapshot, 0) if header_length(snapshot) == 33 else (snapshot[25:], 33)
        self.entries[index - 1].state = bytes([skipped]) + hashlib.sha256(kept).digest()

    def restart(self) -> None:
        self.node.stop()
        self.collect()
        self.node.start()
        self.node.await_ready()
        self.copies = 0
        self.connect()

    def edge(self, commands: Callable[[int], list[Command]], accepted: int, refused: int) -> None:
        """Records the commands just below and just above a limit. A node that isn't recorded finds the place.

        The commands must set up what they need, and the last one must be the one that the limit refuses.
        """
        with Cluster(self.node.executable, 1, store="memory") as scratch, scratch.nodes[0].redis() as client:
            with scratch.nodes[0].json() as operator:
                for request in self.settings:
                    operator.insist(request)
            while refused - accepted > 1:
                middle = (accepted + refused) // 2
                client.insist("FLUSHALL")
                client.insist("SELECT", self.namespace)
                reply = client.transaction(commands(middle))
                is_refused = (reply.items or [reply])[-1].is_error
                accepted, refused = (accepted, middle) if is_refused else (middle, refused)
        for number in (accepted, refused):
            self.run("FLUSHALL")
            if self.together(commands(number), probe=[])[-1].is_error != (number == refused):
                raise RuntimeError(f"the limit is not between {accepted} and {refused}")
        self.run("FLUSHALL")

    def finish(self) -> None:
        """Notes the last state. A scene calls it if the node that it has followed ends with the scene."""
        if not self.is_finished:
            self.note_state()
        self.is_finished = True

    def save(self, path: Path) -> None:
        self.finish()
        content = bytearray()
        for entry in self.entries:
            state = [(b"S", entry.state)] if entry.state else []
            for mark, text in [(b"E", entry.content), *entry.records, *state]:
                content += mark + struct.pack("<I", len(text)) + text
        path.write_bytes(gzip.compress(content, mtime=0))


def has_two_replies(words: Command) -> bool:
    return encoded(words[0]).upper() in TWO_REPLIES


def bisect(is_refused: Callable[[int], bool], accepted: int, refused: int) -> None:
    """Closes in on a limit at the recorded node itself, where users or earlier requests decide its place."""
    if is_refused(accepted) or not is_refused(refused):
        raise RuntimeError(f"the limit is not between {accepted} and {refused}")
    while refused - accepted > 1:
        middle = (accepted + refused) // 2
        accepted, refused = (accepted, middle) if is_refused(middle) else (middle, refused)


def with_mark(record: tuple[bytes, bytes], entry: bytes) -> tuple[bytes, bytes]:
    """Adds the reply to the mark of an entry's only transaction. If that is undone, all of its calls get the error."""
    kind, replies = record
    _, mark, rest = entry.partition(TRANSACTION_MARK)
    if not mark or kind not in b"23":
        return record
    if replies.startswith((b"-ERR not executed", b"-OOM ")) and replies.count(b"\n") == 1:
        return kind, replies * (1 + int.from_bytes(rest[:4], "little"))
    return kind, b"+OK\r\n" + replies


def config_requests(settings: str) -> list[JSON]:
    pairs = (setting.split("=") for setting in settings.split())
    return [{"type": "config", "name": name, "value": value} for name, value in pairs]


def outcome(reply: JSON, operation: int) -> str:
    """Describes the outcome behind a JSON reply in the words of the replay test."""
    if error := reply.get("error"):
        if error["code"] == "session_expired":
            return "expired"
        words = ["refused", error["code"], error.get("operation", 0), error.get("version")]
    elif reply["type"] == "session":
        words = ["opened", reply["session"]] if "session" in reply else ["closed"]
    elif operation in (PUT_KEY, DELETE_KEY):
        words = ["done"]
    else:
        numbers = [result["value"] for result in reply.get("results", [reply]) if result["type"] == "incr"]
        words = ["made", numbers, reply.get("version")]
    return " ".join(str(word) for word in words if word is not None)
