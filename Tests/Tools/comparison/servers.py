"""The connections to each server of a comparison."""

import io
import re
from collections.abc import Sequence
from contextlib import ExitStack

from harness.clients import RedisClient, Reply

from . import chance, replies, state

END = "the last reply"


class Recorded(RedisClient):
    """Parses replies that have already arrived."""

    def __init__(self, content: bytes) -> None:
        self.input = io.BufferedReader(io.BytesIO(content))


class Server:
    """Two connections for commands, one that looks at the data, and one that receives all messages and events."""

    DATABASES = ["1", "0"]

    def __init__(self, port: int, stack: ExitStack) -> None:
        self.port = port
        *self.clients, self.observer, self.listener = (stack.enter_context(RedisClient(port)) for _ in range(4))
        self.listener.insist("CONFIG", "SET", "notify-keyspace-events", "KEAn")
        self.listener.insist("PSUBSCRIBE", "*")
        self.choices = chance.Choices()

    def takes(self, words: list[str]) -> bool:
        """Whether a generated command suits this kind of connection."""
        return True

    def spelled(self, words: list[str]) -> list[str]:
        """Returns a command with the names that its keys have on this server."""
        return words

    def call(self, client: int, words: list[str], is_lower: bool = False) -> Reply:
        return self.clients[client].call(*(word.lower() if is_lower and word.isupper() else word for word in words))

    def version(self) -> str:
        found = re.findall(r"(redis|valkey)_version:(\S+)", self.observer.insist("INFO", "server").text.decode())
        return " ".join(found[-1])

    def has_order(self, words: list[str], client: int) -> bool:
        """Whether the encodings define the order of the reply to a read that has just run."""
        if words[0] not in replies.ORDERED_IN:
            return False
        keys = words[1:2] if words[0].endswith("SCAN") else words[1:]
        found = [self.call(client, ["OBJECT", "ENCODING", key]) for key in keys]
        return all(reply.text in replies.ORDERED_IN[words[0]] | {b"-1", b""} for reply in found)

    def state_reads(self, keys: Sequence[str]) -> list[list[str]]:
        """Returns the reads for the types that some keys have here, in each database."""
        questions = [words for name in self.DATABASES for words in (["SELECT", name], *(["TYPE", key] for key in keys))]
        self.ask(questions)
        reads = []
        for words, line in zip(questions, self.answers().split(), strict=False):
            reads += state.reads(words[1], line[1:]) if words[0] == "TYPE" else [words, ["DBSIZE"]]
        return reads

    def ask(self, commands: Sequence[list[str]]) -> None:
        self.observer.send([*map(self.spelled, commands), ["ECHO", END]])

    def answers(self) -> bytes:
        """Returns the replies to `ask` unparsed. Most are the same bytes on all servers, and parsing is slow."""
        content = b""
        while not content.endswith(f"{END}\r\n".encode()):
            content += self.observer.input.read1() or self.observer.read_line()
        return content

    def events(self) -> list[bytes]:
        """Returns what was published before the next message on the channel `end`."""
        events = []
        while (message := self.listener.read().items)[2].text != b"end":
            events.append(message[2].text + b" " + message[3].text)
        return events

    def clear(self) -> None:
        """Removes all data. Afterwards, the first connection speaks RESP2, and the second RESP3."""
        for version, client in enumerate(self.clients, 2):
            client.pipeline([["RESET"], ["HELLO", version]])
        self.observer.pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"], ["PUBLISH", "end", ""]])
        self.events()
