"""The connections of one team, and a record of all that they receive.

Nothing here depends on timing. After each step, the team writes a fence: a key and a message with a new name. Each
listener reads up to that, so it has all that the step has caused. All connections use one node, because a node counts
the subscribers of others only if they answer in time.
"""

import json
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from harness.clients import JSON, JSONClient, RedisClient, Reply
from harness.cluster import NeverHappened, Node, eventually
from harness.web import KeyClient

from . import masks
from .steps import AWAITED_KEY, GREETINGS, LOGIN, SECRET, Step
from .web import send_http

ADMIN = ["root", "root's password"]
CLOSED = "closed"
END = "end of step"
LISTENERS = {
    "subscriber": [["SUBSCRIBE", "news"], ["SSUBSCRIBE", "news"], ["PSUBSCRIBE", "[^_]*"]],
    "notifications": [["PSUBSCRIBE", "__key*"]],
    "tracking": [["HELLO", "3"], ["CLIENT", "TRACKING", "ON", "BCAST"]],
    "monitor": [["MONITOR"]],
}
# The writer sends the fences, and the waiter is blocked.
CONNECTIONS: dict[str, list[list[str]]] = {"writer": [], **GREETINGS, **LISTENERS, "waiter": []}
Record = dict[str, Any]


@dataclass(frozen=True)
class Account:
    user: str
    namespace: str

    @property
    def password(self) -> str:
        return f"{self.user}'s password"


def is_end(reply: Reply) -> bool:
    return (reply.items[-1] if reply.items else reply).text == END.encode()


def is_push(reply: Reply) -> bool:
    """Whether it's a push of RESP3, or a line for a monitor."""
    return bool(re.match(rb">|\+\d+\.\d+ \[", reply.raw))


def is_flush(reply: Reply) -> bool:
    return len(reply.items) == 2 and reply.items[0].text == b"invalidate" and not reply.items[1].items


class Team:
    def __init__(self, node: Node, account: Account, other: Account) -> None:
        self.node, self.account = node, account
        self.clients: dict[str, RedisClient] = {}
        self.ids: dict[str, int] = {}
        self.refused: set[str] = set()
        self.fence_prefix, self.fence_count = f"fence-{account.user}-", 0
        self.secrets: list[str] = []
        self.heard: Counter[str] = Counter()
        self.admin = self.log_in(["AUTH", *ADMIN])
        self.json, self.watcher = self.log_in_json(), self.log_in_json()
        self.http = KeyClient(node.port, (account.user, account.password))
        self.watcher.insist({"type": "watch", "prefix": "", "namespace": account.namespace})
        self.session = self.json.insist({"type": "session"})["session"]
        # Without a neighbor, its ID, address and session are those of nobody.
        self.meanings: dict[str, Any] = {
            "<own start>": self.json.insist({"type": "scan", "limit": 1, "namespace": account.namespace})["index"],
            "<own user>": account.user,
            "<own password>": account.password,
            "<own namespace>": account.namespace,
            "<own session>": self.session,
            "<own helper>": f"{account.namespace}.helper",
            "<other helper>": f"{other.namespace}.helper",
            "<other user>": other.user,
            "<other namespace>": other.namespace,
            "<other id>": 999_999_999_999,
            "<other address>": "127.0.0.1:1",
            "<other session>": 999_999_999_999,
            "<node address>": node.address,
            "<node port>": node.port,
        }
        self.numbers = {str(node.port), str(self.session), "999999999999"}
        self.connect()

    def close(self) -> None:
        self.http.close()
        for client in (self.admin, self.json, self.watcher, *self.clients.values()):
            client.close()

    def log_in(self, words: list[str]) -> RedisClient:
        client = self.node.redis()
        client.insist(*words)
        return client

    def log_in_json(self) -> JSONClient:
        client = self.node.json()
        client.insist({"type": "login", "user": self.account.user, "password": self.account.password})
        return client

    def connect(self) -> None:
        """Opens the connections that are missing."""
        for name in CONNECTIONS:
            if name not in self.clients:
                self.open(name)

    def open(self, name: str) -> None:
        client = self.clients[name] = self.log_in(self.filled(LOGIN))
        self.ids[name] = int(client.insist("CLIENT", "ID").text)
        self.numbers.add(str(self.ids[name]))
        if any(reply.is_error for reply in client.pipeline(CONNECTIONS[name])):
            self.refused.add(name)
        if name == "waiter":
            self.block()

    def block(self) -> None:
        self.clients["waiter"].call("DEL", AWAITED_KEY)
        self.clients["waiter"].send([["BLPOP", AWAITED_KEY, 0]])
        eventually("the waiter is blocked", self.is_waiting)

    def is_waiting(self) -> bool:
        """Asks as the admin, whose commands are not the team's."""
        try:
            return bool(re.search(rb" flags=\w*b", self.admin.insist("CLIENT", "LIST", "ID", self.ids["waiter"]).text))
        except ConnectionError:
            self.admin.close()
            self.admin = self.log_in(["AUTH", *ADMIN])
            return self.is_waiting()

    def aim(self, whose: str, team: "Team", turn: int) -> None:
        """Lets the words about a connection mean one of a team's, and another one in each turn."""
        name = list(CONNECTIONS)[turn % len(CONNECTIONS)]
        self.meanings[f"<{whose} id>"], self.meanings[f"<{whose} session>"] = team.ids[name], team.session
        self.numbers |= {str(team.ids[name]), str(team.session)}
        if name in team.clients:
            self.meanings[f"<{whose} address>"] = f"127.0.0.1:{team.clients[name].socket.getsockname()[1]}"

    def filled(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {name: self.filled(item) for name, item in value.items()}
        return [self.filled(item) for item in value] if isinstance(value, list) else self.meanings.get(value, value)

    def read(self, name: str, is_last: Callable[[Reply], bool], commands: list[Any]) -> list[Reply] | None:
        """Sends commands, and reads through the last reply. Returns None if the connection closes."""
        client, replies = self.clients[name], list[Reply]()
        try:
            client.send(commands)
            while not replies or not is_last(replies[-1]):
                replies.append(client.read())
        except ConnectionError:
            self.clients.pop(name).close()
            return None
        except TimeoutError as error:
            raise NeverHappened(f"{self.account.user}'s {name} got only {replies} after {commands}") from error
        self.secrets += [f"{name}: {reply.raw!r:.300}" for reply in replies if SECRET.encode() in reply.raw]
        return replies

    def note_json(self, name: str, line: JSON) -> Any:
        if SECRET in str(line):
            self.secrets.append(f"{name}: {line}")
        return masks.masked_json(line)

    def send(self, step: Step) -> tuple[object, list[Reply]]:
        """Returns the masked replies, and the pushes that came between them."""
        if step.sender == "http":
            return [self.note_json("http", send_http(self.http, self.filled(each))) for each in step.requests], []
        if step.requests:
            return [self.note_json("json", self.json.ask(self.filled(each))) for each in step.requests], []
        if step.sender not in self.clients:
            self.open(step.sender)
        received = self.read(step.sender, is_end, [*self.filled(step.commands), ["PING", END]])
        if received is None:
            return CLOSED, []
        replies = [reply for reply in received[:-1] if not is_push(reply)]
        pushes = [reply for reply in received[:-1] if is_push(reply)]
        if len(replies) != len(step.commands):
            return [masks.message(reply) for reply in replies], pushes
        pairs = list(zip(step.commands, replies, strict=True))
        if step.name == "multi" and replies[-1].items:
            queue = [words for words, reply in pairs if reply.text == b"QUEUED"]
            pairs[-1:] = zip(queue, replies[-1].items, strict=True)
        return [masks.masked(words, reply) for words, reply in pairs], pushes

    @property
    def fence(self) -> str:
        return f"{self.fence_prefix}{self.fence_count}."

    def write_fence(self) -> None:
        old = self.fence
        self.fence_count += 1
        commands = [["DEL", old], ["SET", self.fence, ""], ["PUBLISH", "fence", self.fence], ["PING", END]]
        while self.read("writer", is_end, commands) is None:
            self.open("writer")

    def listen(self) -> dict[str, list[Reply] | None]:
        """Returns what each Redis connection has received since the last fence."""
        self.write_fence()
        fence = self.fence.encode()
        heard = {}
        for name in LISTENERS:
            if name not in self.refused:
                # A flush stands for all invalidations that the node had yet to send.
                heard[name] = self.read(name, lambda reply: fence in reply.raw or is_flush(reply), [])
        for name in GREETINGS:
            if name in self.clients:
                heard[name] = self.read(name, is_end, [["PING", END]])
        if not self.is_waiting():
            heard["waiter"] = self.read("waiter", lambda _: True, [])
            if "waiter" in self.clients:
                self.block()
        return heard

    def watched(self) -> list[Any]:
        events = []
        while (event := json.loads(self.watcher.read_line())).get("key") != self.fence:
            if "error" in event:
                raise NeverHappened(f"the watch has ended: {event}")
            events.append(self.note_json("watch", event))
        return [event for event in events if self.fence_prefix not in event.get("key", "")]

    def messages(self, replies: list[Reply]) -> list[str]:
        """Returns messages without fences. How a node groups invalidations depends on timing, so they are a set."""
        invalidations = [reply for reply in replies if reply.items and reply.items[0].text == b"invalidate"]
        keys = {masks.message(key) for reply in invalidations for key in reply.items[1].items}
        texts = [masks.message(reply) for reply in replies if reply not in invalidations]
        texts += ["flush"] if any(map(is_flush, invalidations)) else sorted(keys)
        return [text for text in texts if self.fence_prefix not in text and END not in text]

    def settle(self, pushes: dict[str, list[Reply]]) -> Record:
        """Returns what the connections have received unasked, and opens those again that were closed."""
        record: Record = {}
        for name, replies in self.listen().items():
            record[name] = CLOSED if replies is None else self.messages(pushes.get(name, []) + replies)
            if name in GREETINGS and replies is not None:
                # Messages, notifications and invalidations have no order among each other.
                record[name].sort()
        record["watch"] = self.watched()
        self.connect()
        self.heard.update(name for name, found in record.items() if found and found != CLOSED)
        return record

    def play(self, step: Step) -> Record:
        """Takes a step, and returns all that the team has received, with one word for all IDs."""
        replies, pushes = self.send(step)
        text = json.dumps({"replies": replies, **self.settle({step.sender: pushes})}, default=repr)
        text = re.sub(r"\d{5,}", lambda found: "0" if found[0] in self.numbers else found[0], text)
        record: Record = json.loads(text)
        record["secrets"], self.secrets = self.secrets, []
        return record
