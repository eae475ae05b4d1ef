"""Small clients for the two protocols of a node. A lost connection raises `OSError`."""

import base64
import json
import socket
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Self

Word = bytes | str | int
Command = Sequence[Word]
JSON = dict[str, Any]


def encoded(word: Word) -> bytes:
    return word if isinstance(word, bytes) else str(word).encode()


def framed(command: Command) -> bytes:
    return b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in map(encoded, command))


class Connection:
    """A connection to a node."""

    def __init__(self, port: int, seconds: float = 120, host: str = "127.0.0.1") -> None:
        self.socket = socket.create_connection((host, port), seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def read_line(self) -> bytes:
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the node has closed the connection")
        return line


class Refused(Exception):
    """A node has rejected a request that had to succeed."""


class JSONClient(Connection):
    """A client of the JSON protocol."""

    def ask(self, request: JSON) -> JSON:
        self.socket.sendall(json.dumps({**request, "keep": True}).encode() + b"\n")
        reply: JSON = json.loads(self.read_line())
        return reply

    def insist(self, request: JSON) -> JSON:
        reply = self.ask(request)
        if "error" in reply:
            raise Refused(f"{request['type']}: {reply['error']}")
        return reply

    def snapshot(self) -> tuple[int, bytes]:
        """Returns the index of the node's state, and its bytes. A node gives out two copies a minute."""
        copy = self.insist({"type": "snapshot"})["data"]
        content = bytearray()
        while len(content) < copy["bytes"]:
            chunk = self.insist({"type": "snapshot", "id": copy["id"], "offset": len(content)})
            content += base64.b64decode(chunk["data"]["piece"])
        return copy["index"], bytes(content)


@dataclass(frozen=True)
class Reply:
    """A reply in RESP2 or RESP3: all of its bytes, and either its text or its items."""

    raw: bytes
    text: bytes = b""
    items: tuple["Reply", ...] = ()

    @property
    def is_error(self) -> bool:
        return self.raw.startswith(b"-")


class RedisClient(Connection):
    """A client of the Redis protocol."""

    def call(self, *words: Word) -> Reply:
        return self.pipeline([words])[0]

    def insist(self, *words: Word) -> Reply:
        reply = self.call(*words)
        if reply.is_error:
            raise Refused(f"{words[0]!r}: {reply.text!r}")
        return reply

    def pipeline(self, commands: Iterable[Command]) -> list[Reply]:
        return [self.read() for _ in range(self.send(commands))]

    def send(self, commands: Iterable[Command]) -> int:
        """Returns the number of commands, without waiting for their replies."""
        requests = [framed(command) for command in commands]
        self.socket.sendall(b"".join(requests))
        return len(requests)

    def transaction(self, commands: Iterable[Command]) -> Reply:
        """Returns the reply to EXEC."""
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]

    def read(self) -> Reply:
        line = self.read_line()
        mark, text = line[:1], line[1:-2]
        if mark in b"$=" and text != b"-1":
            content = self.input.read(int(text) + 2)
            if len(content) < int(text) + 2:
                raise ConnectionError("the node has closed the connection")
            return Reply(line + content, content[:-2])
        if mark in b"*~%>":
            items = tuple(self.read() for _ in range(int(text) * (2 if mark == b"%" else 1)))
            return Reply(line + b"".join(item.raw for item in items), items=items)
        return Reply(line, text)
