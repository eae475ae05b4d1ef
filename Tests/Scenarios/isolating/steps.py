"""Seeded requests for every Redis command and JSON request type that a node names.

A word in angle brackets, such as `<other id>`, stands for something that only a running team knows.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from comparison.catalog import entries, name_of, plain
from comparison.commands import KEYS, SLOTS, ComparedCommands, Part
from harness.clients import JSON, JSONClient, RedisClient

# Only the neighbor sends this word, so no mask can hide that it has reached the first team.
SECRET = "confidential"
AWAITED_KEY = "jobs"
LOGIN = ["AUTH", "<own user>", "<own password>"]
GREETINGS = {
    "resp2": [["CLIENT", "SETNAME", "ann"]],
    "resp3": [["HELLO", "3", "SETNAME", "bob"], ["CLIENT", "TRACKING", "ON"]],
}
ANY_COMMAND = "return redis.pcall(unpack(ARGV))"
# After these, a connection only listens.
LISTENING = {"subscribe", "psubscribe", "ssubscribe", "monitor"}
# These don't get exactly one reply, or end a transaction.
IRREGULAR = r"[ps]?(un)?subscribe|monitor|client\|reply|multi|exec|discard|reset|quit"
# These show or change what a server has besides its keys, so they come five times as often as others.
FREQUENT = (
    r"info|s?publish|pubsub\|(numsub|channels)|client\|(kill|unblock|list|tracking)|slowlog\|(get|reset)|flushall|select"
    r"|(function|script)\|(load|list|exists|flush|delete)|fcall|evalsha|json (put|get|batch|scan|namespaces|config)"
)

# The values of arguments, by their names in COMMAND DOCS and in the patterns of the comparison with Redis.
WORDS = {
    "database": ["0", "0", "1", "2", "default", "<own namespace>", "<other namespace>", "<other namespace>"],
    "user": ["<own user>", "<other user>", "default", "nobody", "<own helper>", "<other helper>"],
    "password": ["<own password>"],
    "rule": ["alldbs", "+@all", "off"],
    "address": ["<own address>", "<other address>", "<node address>"],
    "client": ["<own id>", "<other id>", "<other id>"],
    "client type": ["normal", "pubsub"],
    "host": ["127.0.0.1"],
    "port": ["<node port>"],
    "pattern": ["*", "n*", "lib*", "__key*"],
    "prefix": ["str", "hash"],
    "setting": ["databases", "maxmemory-policy", "slowlog-max-len"],
    "section": ["all", "all", "everything", "keyspace", "stats", "clients"],
    "category": ["read", "admin"],
    "libname": ["lib", "other", "shared"],
    "function": ["f", "f", "g"],
    "name": ["ann", "bob", "mymaster"],
    "command": ["get", "info"],
    "version": ["2", "3"],
    "error-rate": ["0.01"],
    "capacity": ["10", "100"],
    "document": ["doc:1", "doc:2"],
    "path": ["$", "$", ".", "$..*", "$..*", "$.list", "text", "$.list[?(@>0)]"],
    "filter": ["filter:1", "filter:2"],
    "number": ["1"],
    **dict.fromkeys(["timeout", "numkeys", "numids", "numfields", "numlocal", "numreplicas", "factor"], ["1"]),
}
SYNONYMS = {"db": "database", "default": "user", "sha1": "sha", "code": "library", "milliseconds": "millis"}
KEYS_OF_GROUPS = {"string": "str", "sorted-set": "zset", "bf": "filter", "json": "document"}
KEYS_OF_GROUPS |= {kind: kind for kind in KEYS}

# The fields that a JSON request needs, and after a bar those that it may have. A type without a line may have any.
FIELDS = {
    "put": "key value | namespace ttl if_absent if_value version session",
    "get": "key | namespace version ttl consistency",
    "delete": "key | namespace if_value",
    "incr": "key | namespace by version",
    "get_path": "key path | namespace consistency",
    "put_path": "key path value | namespace if_value",
    "merge": "key value | namespace path version",
    "batch": "ops | namespace",
    "scan": "| namespace prefix limit values version consistency",
    "namespaces": "| usage limit",
    "watch": "id prefix | namespace",
    "unwatch": "id",
    "session": "| close",
    "login": "user password",
    "config": "| namespace name value",
    "user": "action user | rules",
    "history": "key | namespace",
    "get_at": "key at | namespace",
    "diff": "key from | namespace",
    "revert": "key to | namespace",
    "erase_versions": "key | namespace",
    "export": "| namespace",
    "add_peer": "payload",
    "ping": "",
    "peers": "",
    "status": "",
}
VALUES: dict[str, list[Any]] = {
    "key": SLOTS["key"],
    "path": WORDS["path"],
    "namespace": WORDS["database"],
    "user": WORDS["user"],
    "password": WORDS["password"],
    "action": ["list", "set", "remove", "add", "promote", "now", "off", "digest", "correct"],
    "name": ["maxmemory-policy", "<other namespace>"],
    "rules": [["on"], ["off"], ["resetpass"], ["noowner", "+@all"]],
    "ops": [[{"type": "incr", "key": "str:1"}, {"type": "delete", "key": "str:2", "namespace": namespace}]
            for namespace in ("<own namespace>", "<other namespace>")],
    "consistency": ["linearizable", "stale"],
    "prefix": ["", "str"],
    "ttl": [10**6],
    "id": ["w"],
    **dict.fromkeys(["at", "from", "to"], ["<own start>"] * 3 + ["2000-01-01T00:00:00Z", "2100-01-01T00:00:00Z"]),
    **dict.fromkeys(["session", "close"], ["<own session>", "<other session>"]),
    **dict.fromkeys(["addr", "payload"], ["<node address>"]),
    **dict.fromkeys(["by", "limit", "if_value"], [1, 7]),
    **dict.fromkeys(["if_absent", "version", "values", "usage", "on"], [True, False]),
}  # fmt: skip


@dataclass(frozen=True)
class Step:
    """What one connection sends at once. `name` is that of a command, or `json TYPE`."""

    name: str
    sender: str
    commands: list[list[str]] = field(default_factory=list)
    requests: list[JSON] = field(default_factory=list)


class Catalog:
    """The commands, subcommands and request types of a node."""

    def __init__(self, client: RedisClient, json: JSONClient) -> None:
        client.insist("HELLO", 3)
        self.commands = set(entries(client))
        self.docs: dict[str, Any] = plain(client.insist("COMMAND", "DOCS"))
        for parent in list(self.docs.values()):
            self.docs |= parent.get("subcommands", {})
        listed = json.ask({"type": "?"})["error"]["message"].split("the types are ")[1]
        types = {*re.split(r", | and ", listed), *FIELDS}
        self.names = sorted(self.commands) + sorted(f"json {kind}" for kind in types)

    def has_keys(self, name: str) -> bool:
        return "'type': 'key'" in str(self.docs.get(name))


def library(name: str, function: str, result: str) -> str:
    body = f"function(keys) return {{'{result}', redis.pcall('incr', keys[1])}} end"
    return f"#!lua name={name}\nredis.register_function('{function}', {body})"


class Steps(ComparedCommands):
    """The requests of one team. Where the comparison with Redis has no pattern, a command follows its own syntax."""

    def __init__(self, catalog: Catalog, seed: int, is_neighbor: bool) -> None:
        super().__init__(seed, "", has_newer=True)
        self.catalog, self.is_neighbor = catalog, is_neighbor
        self.writes = 0
        mark = SECRET if is_neighbor else "own"
        libraries = [library("lib", "f", mark)] * 3 + [library("shared", "g", mark)]
        self.slots = SLOTS | WORDS | {"value": [*SLOTS["value"], mark, mark], "library": libraries}
        self.slots["message"] = [mark]
        self.slots["json"] = [f'{{"list":[1,"{mark}"],"text":"{mark}","on":true}}'] * 3 + [f'"{mark}"']
        for name in ("db", "default", "value", "library", "libname", "function"):
            self.computed[name] = lambda name=name: [self.word(name)]  # type: ignore[misc]
        self.makers: dict[str, list[list[Part]]] = defaultdict(list)
        for pattern in self.patterns:
            for name in sorted({name_of(list(self.words(pattern)), catalog.commands) for _ in range(60)}):
                self.makers[name].append(pattern)
        self.entry = 0

    def word(self, name: str) -> str:
        name = SYNONYMS.get(name, name)
        if name in self.slots:
            return self.random.choice(self.slots[name])
        if name in KEYS:
            return self.random.choice(KEYS[name])
        return self.computed[name]()[0] if name in self.computed else self.random.choice(SLOTS["member"])

    def spelled(self, arguments: list[Any], names: dict[str, str]) -> Iterator[str]:
        """Follows the arguments of COMMAND DOCS. `names` has the meanings that words have in this command."""
        for argument in arguments:
            if "optional" in argument.get("flags", []) and self.random.random() < 0.6:
                continue
            if "token" in argument:
                yield argument["token"]
            parts = argument.get("arguments", [])
            if parts:
                yield from self.spelled([self.random.choice(parts)] if argument["type"] == "oneof" else parts, names)
            elif argument["type"] != "pure-token":
                name = "key" if argument["type"] == "key" else argument["name"]
                yield self.word(names.get(name, name))

    def command(self, name: str) -> list[str]:
        # With keys, the syntax alone would give endless waits and IDs from the clock.
        if name in self.makers and (self.catalog.has_keys(name) or self.random.random() < 0.5):
            while True:
                words = list(self.words(self.random.choice(self.makers[name])))
                if name_of(words, self.catalog.commands) == name:
                    return words
        docs = self.catalog.docs.get(name, {})
        names = {"key": KEYS_OF_GROUPS.get(docs.get("group"), "key")}
        if name.startswith("client|"):
            names |= {"id": "client", "type": "client type"}
        if name.startswith("json."):
            names |= {"value": "json", "index": "number", "start": "number", "stop": "number"}
        if name == "function|delete":
            names["library"] = "libname"
        return [*name.upper().split("|"), *self.spelled(docs.get("arguments", []), names)]

    def self_service(self) -> Step:
        """Returns a valid change of users or settings, of the team's own or of the other's, or a look at them."""
        draw, mark = self.random.choice, SECRET if self.is_neighbor else "own"
        user = draw(["<own helper>"] * 3 + ["<other helper>", "<other user>", "default"])
        rules = draw([["on", f"%R~{mark}*"], ["off"], ["+@read"], ["<wrong"], ["resetpass"], ["alldbs"]])
        # The listeners need the events of the fences, and what LRU and LFU show depends on the time.
        events = ["KEA", "KEAn"] + ["KEAnm"] * self.is_neighbor
        policies = ["allkeys-lfu", "allkeys-lru"] if self.is_neighbor else ["noeviction", "volatile-ttl"]
        name, value = draw(
            [("notify-keyspace-events", draw(events)), ("maxmemory-policy", draw(policies))] * 2
            + [("keep-versions", draw("05")), ("maxmemory", "1"), ("slowlog-max-len", "1"), ("hz", "7")]
        )
        if self.random.random() < 0.3:
            request: JSON = draw(
                [
                    {"type": "user", "action": draw(["set", "set", "remove", "list"]), "user": user, "rules": rules},
                    {"type": "config", "name": name, "value": value, "namespace": self.word("database")},
                    {"type": "config", "namespace": self.word("database")},
                ]
            )
            return Step(f"json {request['type']}", "json", requests=[request])
        words = draw(
            [["ACL", "SETUSER", user, *rules], ["CONFIG", "SET", name, value]] * 3
            + [["ACL", "DELUSER", user], ["ACL", "GETUSER", user], ["ACL", "DRYRUN", user, "GET", "a"], ["ACL", "LIST"]]
            + [["CONFIG", "GET", "*"], ["SET", self.word("key"), mark], ["OBJECT", "FREQ", self.word("key")]]
        )
        return Step(name_of(words, self.catalog.commands), "resp2", [words])

    def request(self, kind: str) -> JSON:
        needed, _, optional = FIELDS.get(kind, "| action addr namespace name user on").partition("|")
        names = needed.split() + [name for name in optional.split() if self.random.random() < 0.4]
        request = {name: self.word(name) if name == "value" else self.random.choice(VALUES[name]) for name in names}
        if kind in ("diff", "revert") and self.random.random() < 0.5:
            del request["key"]
            request["prefix"] = "str"
        if "session" in request:
            self.writes += 1
            request["seq"] = self.writes
        return {"type": kind, **request}

    def filling(self) -> str:
        """Returns the name of a command, as often as it takes to keep the keys filled."""
        return name_of(self.valid(), self.catalog.commands)

    def regular(self) -> list[str]:
        name = self.filling() if self.random.random() < 0.5 else self.random.choice(sorted(self.catalog.commands))
        return self.regular() if re.fullmatch(IRREGULAR + "|spop", name) else self.command(name)

    def episode(self, name: str) -> list[Step]:
        """Returns steps that send a command, and leave their connections able to send any other."""
        if name.startswith("json "):
            request = self.request(name.removeprefix("json "))
            ending = [{"type": "unwatch", "id": request["id"]}] if name == "json watch" else []
            return [Step(name, "json", requests=[request, *ending])]
        sender, other = self.random.sample(list(GREETINGS), 2)
        words = self.command(name)
        reset = [["RESET"], LOGIN, *GREETINGS[sender]]
        if name in LISTENING:
            heard = [Step(each, other, [self.command(each)]) for each in ("publish", "spublish", "set")]
            return [Step(name, sender, [words]), *heard, Step("reset", sender, reset)]
        commands = {
            "reset": reset,
            "client|reply": [words, ["PING"], ["CLIENT", "REPLY", "ON"]],
            # What remains of the set is as random as what was taken.
            "spop": [words, ["DEL", *words[1:2]]],
        }.get(name, [words])
        if name.startswith("json.") and len(words) > 2 and self.random.random() < 0.7:
            commands.insert(0, ["JSON.SET", words[2 if "|" in name else 1], "$", self.word("json")])
        if name == "multi":
            commands += [self.regular(), self.regular(), [self.random.choice(["EXEC", "EXEC", "EXEC", "DISCARD"])]]
        return [Step(name, sender, commands)]

    def scripted(self) -> Step:
        """Returns a step that sends any command from a script."""
        words = self.regular()
        return Step(name_of(words, self.catalog.commands), "resp2", [["EVAL", ANY_COMMAND, "0", *words]])

    def disturbance(self) -> Step:
        """Returns a step whose effects come at no fixed moment, so only the neighbor takes it."""
        return Step("set", "resp2", [["SET", self.word("str"), SECRET, "PX", "1"], ["RPUSH", AWAITED_KEY, SECRET]])


def conversation(catalog: Catalog, seed: int, only: str = "", count: int = 0) -> list[tuple[bool, Step]]:
    """Returns the steps of both teams, each with whether it's the neighbor's.

    Both send everything in the catalog, or else `count` times something that matches `only`."""
    first, second = Steps(catalog, 2 * seed, False), Steps(catalog, 2 * seed + 1, True)
    draw = first.random
    if only:
        names = draw.choices([name for name in catalog.names if re.fullmatch(only, name)], k=count)
    else:
        names = catalog.names + [name for name in catalog.names if re.fullmatch(FREQUENT, name)] * 4
        names += [first.filling() for _ in range(120)] + ["multi"] * 15
        draw.shuffle(names)
    steps = []
    for name, others in zip(names, draw.sample(names, len(names)), strict=True):
        own = first.episode(name)
        other = (second.episode(name) if draw.random() < 0.2 else []) + second.episode(others)
        if not only and draw.random() < 0.1:
            own.append(first.scripted())
            other.append(draw.choice([second.scripted, second.disturbance])())
        while own or other:
            is_neighbors = bool(other) and (not own or draw.random() < 0.7)
            steps.append((is_neighbors, (other if is_neighbors else own).pop(0)))
    return steps
