"""The parts of a conversation. It is generated once, and then played to each cluster."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from harness.clients import JSON, Reply


@dataclass(frozen=True)
class Request:
    """A Redis command or a JSON request. Without content, the client only listens."""

    content: list[str] | JSON
    # The number of replies that the client reads now. With `until`, it reads up to the first that contains those bytes.
    replies: int = 1
    until: bytes = b""
    # Judges a reply that depends on time or chance, or that releases have got wrong. It also gets the earlier ones.
    check: "Check | None" = None


@dataclass(frozen=True)
class Exchange:
    """A reply, with two times of day between which its request has run."""

    client: int
    request: Request
    reply: Reply
    sent: float
    received: float


# Returns what is wrong, or None.
Check = Callable[[Exchange, Sequence[Exchange]], str | None]
CLOSED = Reply(b"the connection is closed")
SILENT = Reply(b"no reply arrives")


class Pace(Enum):
    QUICK = auto()
    WRITES_SLOWLY = auto()
    READS_SLOWLY = auto()
    WRITES_ALL_FIRST = auto()
    CLOSES_SENDING_SIDE = auto()
    # It pauses in the middle, for longer than the default of --request-timeout.
    STALLS = auto()


@dataclass(frozen=True)
class Turn:
    """A pipeline. Client 0 is connected to the first leader, and clients 1 and 2 each to a follower."""

    client: int
    requests: list[Request]
    pace: Pace = Pace.QUICK


@dataclass(frozen=True)
class Idle:
    seconds: float


@dataclass(frozen=True)
class Outage:
    """Suspends all nodes but that of a client. The next turn begins just before they go on."""

    client: int
    seconds: float


@dataclass(frozen=True)
class Crash:
    """Kills and restarts the node of client 0, during the next turn."""

    after_seconds: float


Step = Turn | Idle | Outage | Crash


def command(text: str, *more: str, replies: int = 1, check: Check | None = None) -> Request:
    return Request([*text.split(), *more], replies, check=check)


def commands(text: str) -> list[Request]:
    return [command(line) for line in text.split(";")]
