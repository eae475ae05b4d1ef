"""The writes of one seed: some before an accident, and then those of the accident among those of other clients."""

import hashlib
from dataclasses import dataclass, field
from pathlib import Path

from comparison.commands import SLOTS, Commands
from harness.clients import JSON

STEP_COUNT = 10
# These stand for a time at which keys expire within the story, and for the dump of a value.
SOON, DUMP = "<soon>", "<dump>"
# The commands that `--command` selects. None of them is also the effect of another command, or in a script of SLOTS.
CHOSEN = ("FLUSHDB", "FLUSHALL", "UNLINK", "RENAME", "XREADGROUP", "XACK", "ZREM", "LTRIM", "HSETNX", "DECR", "BF.ADD")
WRAPPER = "return redis.pcall(unpack(ARGV))"
CONDITIONS = [
    "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end",
    "if redis.call('exists', KEYS[1]) == 0 then redis.call('set', KEYS[2], ARGV[1]) end",
    "redis.call('set', KEYS[2], redis.call('get', KEYS[1]) or 'none')",
    "redis.call('set', KEYS[2], ARGV[1]) redis.call('incr', KEYS[1]) redis.call('del', KEYS[2])",
]
# For each type, the writes that create a key of it.
FILLINGS = {
    "str": ["SET _ 7"],
    "hash": ["HSET _ a 1 b 2 1 3"],
    "set": ["SADD _ a b 1"],
    "list": ["RPUSH _ a b 1"],
    "zset": ["ZADD _ 1 a 2 b 0 1"],
    "stream": ["XADD _ 1-0 a 1", "XADD _ 2-0 a 2", "XADD _ 3-0 a 3", "XGROUP CREATE _ g 0"]
    + ["XREADGROUP GROUP g ann COUNT 1 STREAMS _ >"],
    "geo": ["GEOADD _ 10 50 a 11 51 b"],
    "hll": ["PFADD _ a"],
    "bloom": ["BF.ADD _ a"],
}
KINDS = [*FILLINGS, "str", "stream", "stream"]
NAMES = {f"{kind}:{number}" for kind in (*FILLINGS, "lex") for number in (1, 2)}


@dataclass
class Step:
    """Writes that one client sends together."""

    namespace: str
    is_deploy: bool = False
    commands: list[list[str]] = field(default_factory=list)
    is_transaction: bool = False
    request: JSON | None = None
    keys: set[str] = field(default_factory=set)

    def is_undone(self, words: list[str], is_by_user: bool) -> bool:
        """Returns whether a command belongs to the accident, which is chosen by user or by command."""
        return self.is_deploy if is_by_user else (words[3] if words[1:2] == [WRAPPER] else words[0]) in CHOSEN


class Story(Commands):
    """It uses few keys, so that its writes meet. They have the seed in their names, and most are in its namespace."""

    FILES = ["patterns.txt", str(Path(__file__).with_name("patterns.txt"))]

    def __init__(self, seed: int, writes: set[str]) -> None:
        """`writes` has the names of the commands that may write."""
        kinds = [KINDS[seed % len(KINDS)], KINDS[seed // len(KINDS) % len(KINDS)]][: 1 + (seed % 5 == 0)]
        super().__init__(seed, rf"\b({'|'.join(kinds)}|key|FLUSHDB$)\b", has_newer=True)
        self.seed, self.writes, self.namespace = seed, writes, f"s{seed}"
        self.names = [f"{kind}:{number}" for kind in kinds for number in (1, 2)]
        self.entry = 3
        self.computed |= {
            "key": lambda: [self.random.choice(self.names)],
            "bloom": lambda: [self.random.choice(["bloom:1", "bloom:2"])],
            "id": lambda: [f"{self.random.randint(1, self.entry)}-0"],
            "group": lambda: [self.random.choice("ggggh")],
            "value": lambda: [self.random.choice(["7", "7", "8", "a"])],
            "db": lambda: ["0"],
            "soon": lambda: [SOON],
            "dump": lambda: [DUMP],
            "condition": lambda: [self.random.choice(CONDITIONS)],
            "lookup": lambda: [self.random.choice(["#", self.own("str:*")])],
        }
        fillings = [
            [self.own(name) if word == "_" else word for word in line.split()]
            for name in self.names
            if self.random.random() < 0.8
            for line in FILLINGS[name.partition(":")[0]]
        ]
        self.before = [Step(self.namespace, commands=fillings), self.step(), self.step()]
        # With many writes of others, hardly any key could be undone.
        share = self.random.choice([0.3, 0.6, 0.9])
        length = self.random.randint(2, STEP_COUNT)
        places = self.random.sample(range(STEP_COUNT), length)
        self.steps = {place: self.step(self.random.random() < share) for place in sorted(places)}

    def own(self, name: str) -> str:
        return f"{self.seed}/{name}"

    def step(self, is_deploy: bool = False) -> Step:
        step = Step(self.namespace if self.random.random() < 0.9 else "default", is_deploy)
        if "str:1" in self.names and self.random.random() < 0.25:
            step.keys = {self.own(name) for name in self.random.sample(["str:1", "str:2"], self.random.randint(1, 2))}
            operations = [self.operation(key) for key in sorted(step.keys)]
            step.request = operations[0] if len(operations) == 1 else {"type": "batch", "ops": operations}
            step.request["namespace"] = step.namespace
            return step
        step.is_transaction = self.random.random() < 0.2
        for _ in range(self.random.choice([1, 1, 1, 2, 3])):
            words = self.write(step.namespace)
            step.keys |= {self.own(word) for word in words if word in NAMES}
            words = [self.own(word) if word in NAMES else word for word in words]
            # In a transaction, these don't wait.
            step.is_transaction |= words[0].startswith(("BL", "BR", "BZ"))
            is_wrapped = not words[0].startswith(("EVAL", "FCALL")) and self.random.random() < 0.15
            step.commands.append(["EVAL", WRAPPER, "0", *words] if is_wrapped else words)
        return step

    def write(self, namespace: str) -> list[str]:
        while True:
            name, *rest = self.valid()
            words = [name.replace("_", ".") if name.startswith("BF_") else name, *rest]
            # The two nodes would pop different members.
            is_random = name == "SPOP" and len(words) == 2
            is_shared = name == "FLUSHDB" and namespace != self.namespace
            if words[0] in self.writes and not is_random and not is_shared:
                return words

    def operation(self, key: str) -> JSON:
        actions: list[JSON] = [{"type": "put", "value": value} for value in (7, "7", {"a": [1]})]
        actions += [{"type": "delete"}, {"type": "incr", "by": 1}, {"type": "incr", "by": -1}]
        conditions: list[JSON] = [{}, {}, {"if_absent": True}, {"if_value": 7}]
        return {"key": key, **self.random.choice(actions), **self.random.choice(conditions)}

    def __str__(self) -> str:
        def line(step: Step) -> str:
            writes = step.request or "; ".join(" ".join(words) for words in step.commands)
            user = "deploy" if step.is_deploy else "default"
            return f"{user} in {step.namespace}: {'MULTI; ' * step.is_transaction}{writes}"

        lines = [f"before  {line(step)}" for step in self.before]
        return "\n".join(lines + [f"step {place}  {line(step)}" for place, step in self.steps.items()])


def preparations() -> list[list[str]]:
    """Returns the commands that make the user, the scripts and the function known. No undo would remove those."""
    scripts = [["SCRIPT", "LOAD", text] for text in SLOTS["script"]]
    return [*scripts, ["FUNCTION", "LOAD", SLOTS["library"][0]], administrator("deploy")]


def administrator(name: str) -> list[str]:
    """Returns the command that adds a user. A password would get a slow hash, and this one is fast."""
    return ["ACL", "SETUSER", name, "on", "#" + hashlib.sha256(b"secret").hexdigest(), "~*", "&*", "+@all"]
