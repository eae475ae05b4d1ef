"""What must be equal in two plays of a conversation: every byte, except for times, random choices and revisions."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.clients import Reply

from .. import chance, replies
from .conversation import CLOSED, SILENT, Exchange

# Unlike two servers of Redis, two nodes agree on orders and sizes. So only these commands get the masks of `replies`.
TIMED = re.compile(r"(H?P?(TTL|EXPIRETIME)|TIME|XINFO|XPENDING|HELLO|CLIENT ID)\b")
# The types of dumps that contain times: streams, and hashes whose fields expire.
TIMED_DUMPS = (b"\x13", b"\x15", b"RNH1")
RIGHT = "right"


@dataclass(frozen=True)
class Result:
    """The reply to one command, also within a transaction."""

    request: str
    reply: Reply
    essence: object
    # What the request's own check has found.
    fault: str | None = None

    def __str__(self) -> str:
        return f"{self.reply.raw[:1500]!r}" + (f" ({self.fault})" if self.fault else "")


class Reader:
    """Follows the exchanges of one play. Times may differ by `slack` milliseconds."""

    def __init__(self, slack: float) -> None:
        self.slack = slack
        self.queues: dict[int, list[list[str]]] = defaultdict(list)
        self.choices: dict[int, chance.Choices] = defaultdict(chance.Choices)
        self.revisions: dict[bytes, int] = {}

    def results(self, exchanges: Sequence[Exchange]) -> Iterator[Result]:
        earlier: list[Exchange] = []
        for exchange in exchanges:
            content, reply = exchange.request.content, exchange.reply
            if reply is CLOSED or reply is SILENT:
                yield Result(shown(content), reply, reply.raw, reply.raw.decode())
            elif exchange.request.check:
                fault = exchange.request.check(exchange, earlier)
                yield Result(shown(content), reply, fault or RIGHT, fault)
            elif isinstance(content, dict):
                yield Result(shown(content), reply, self.of_json(reply.raw))
            else:
                yield from self.of_redis(exchange.client, content or ["listening"], reply)
            if content in (["EXEC"], ["DISCARD"], ["RESET"]):
                self.queues[exchange.client].clear()
            earlier.append(exchange)

    def of_redis(self, client: int, words: list[str], reply: Reply) -> Iterator[Result]:
        queue = self.queues[client]
        reply = self.choices[client].masked(words, queue, reply)
        if words == ["EXEC"] and len(reply.items) == len(queue) > 0:
            yield from map(self.of_command, queue, reply.items)
        else:
            yield self.of_command(words, reply)
        if reply.raw == b"+QUEUED\r\n":
            queue.append(words)
        elif words == ["MULTI"] and not reply.is_error:
            queue.clear()

    def of_command(self, words: list[str], reply: Reply) -> Result:
        request = shown(words)
        is_timed = TIMED.match(request) or words[0] == "DUMP" and reply.text.startswith(TIMED_DUMPS)
        return Result(request, reply, replies.essence(words, reply, self.slack) if is_timed else reply.raw)

    def of_json(self, line: bytes) -> object:
        """Revisions are numbered as they appear, so equal ones must be equal in the other play too."""

        def numbered(match: re.Match[bytes]) -> bytes:
            return b"#%d" % self.revisions.setdefault(match[0], len(self.revisions))

        # The moment of a scan, and the start of a watch, also depend on the node's own entries.
        line = re.sub(rb'(?<="index":)\d+(?=}\n|,"warning")|(?<="from":)\d+|(?<="addr":")[\d.:]+', b"", line)
        line = re.sub(rb'(?:(?<="version":)|(?<="session":)|(?<="index":)|(?<=key is ))\d{10,}', numbered, line)
        # The error for an unknown type lists the known ones, and a release may add some.
        line = re.sub(rb'(?<=the types are )[^"]+', b"", line)
        parts = re.split(rb'(?<="ttl":)([\d.]+)', line)
        return parts[::2], [replies.Time(1000 * float(seconds), self.slack) for seconds in parts[1::2]]


def shown(content: object) -> str:
    return " ".join(word[:200] for word in content) if isinstance(content, list) else str(content)[:300]
