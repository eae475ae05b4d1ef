"""Seeded random commands, from the patterns in `patterns.txt`."""

import hashlib
import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from .chance import LATE_TIME

SCRIPTS = [
    "return redis.call('get', KEYS[1])",
    "return {redis.pcall('incr', KEYS[1]), redis.call('type', KEYS[1])}",
    "redis.call('rpush', KEYS[1], ARGV[1]) return redis.call('lpop', KEYS[1], 2)",
    "redis.call('set', KEYS[1], ARGV[1]) return redis.call('del', KEYS[1])",
]
KEYS = {kind: [f"{kind}:1", f"{kind}:2"] for kind in ("str", "hash", "set", "list", "zset", "stream")}
SLOTS = {
    "key": [key for keys in KEYS.values() for key in keys],
    # The bytes of a HyperLogLog differ, and ranges of names are undefined if scores differ. So these keys stay apart.
    "hll": ["hll:1", "hll:2"],
    "lex": ["lex:1"],
    "geo": ["geo:1", "geo:2"],
    "distance": ["0", "50", "300", "2000"],
    "value": ["", "a", "hello world", "0", "7", "-12", "007", "1.5", "9223372036854775807", "é\r\n\0", "x" * 70],
    "member": ["a", "b", "c", "1", "2", "-3", ""],
    "index": ["0", "1", "2", "5", "-1", "-1", "-2", "-9"],
    "count": ["0", "1", "1", "2", "3", "10"],
    "integer": ["0", "1", "-1", "200", "9223372036854775807", "-9223372036854775808"],
    "score": ["0", "-0", "1", "2", "-1", "1.5", "0.1", "1e3", "3e20", "inf", "-inf"],
    "bound": ["-inf", "+inf", "0", "(-0", "1", "(1", "2", "(1.5", "1000"],
    "edge": ["-", "+", "[a", "(a", "[b", "(c", "["],
    "offset": ["0", "1", "7", "8", "30", "100"],
    "width": ["u1", "u8", "i8", "i5", "u63", "i64"],
    "db": ["0", "0", "0", "1", "16"],
    "glob": ["*", "a*", "?", "s*:1", "[a-c]", "[^a]*", "\\*"],
    "type": ["string", "list", "zset", "stream", "none"],
    "group": ["g", "g", "h"],
    "consumer": ["ann", "bob"],
    "channel": ["news", "other"],
    "setting": ["databases", "maxmemory-policy", "nothing"],
    "default": ["default"],
    "script": SCRIPTS,
    "sha": [hashlib.sha1(script.encode()).hexdigest() for script in SCRIPTS],
    "library": ["#!lua name=lib\nredis.register_function('f', function(keys) return redis.call('incr', keys[1]) end)"],
    "libname": ["lib", "other"],
    "function": ["f", "g"],
    # None is subnormal, because Redis can't SORT a sorted set with such a score.
    "fraction": ["1.1", "-2.675", "1e-7", "0.00001", "1e15", "1e17", "123456789.123", ".5", "+3", "1e-300", "0x10"],
    "huge": ["9223372036854775807", "-9223372036854775808"],
    "late": ["late:1"],
    "lateid": [f"{LATE_TIME}-{number}" for number in range(9)],
    "auto": ["*"],
    "lookup": ["str:*", "hash:*->a", "#"],
}
# Generated dates lie after this second, and all lifetimes that are counted from now end before it.
FIRST_DATE = 5_000_000_000
# Wrong words. None is a short time to live, because the two servers would not expire a key between the same commands.
JUNK = ["", "junk", "-1", "1.5", "nan", " 1", "99999999999999999999"]


@dataclass
class Part:
    """A word, or a choice between sequences of parts."""

    word: str = ""
    choices: list[list["Part"]] = field(default_factory=list)
    is_optional: bool = False
    repeats: bool = False


def parse(tokens: Iterator[str]) -> list[list[Part]]:
    """Reads choices up to the closing bracket."""
    choices: list[list[Part]] = [[]]
    for token in tokens:
        if token in ")]":
            break
        if token == "|":
            choices.append([])
        elif token == "...":
            choices[-1][-1].repeats = True
        elif token in "([":
            choices[-1].append(Part(choices=parse(tokens), is_optional=token == "["))
        else:
            choices[-1].append(Part(token))
    return choices


class Commands:
    """An endless sequence of commands. Most are valid and meet keys of their type."""

    FILES = ["patterns.txt"]
    # The lines that need `has_newer`, because Redis 7.0 lacks them.
    NEWER = r"FIELDS|NOVALUES|WITHSCORE\b"
    # Commands that get no wrong words: they might wait forever, or an arbitrary word means something else to a node.
    FRAGILE = r"B[LRZ].*|XREAD|WAIT|SELECT|SCAN|[HSZ]SCAN|SPOP|HELLO|CONFIG|COMMAND|GEO.*|PF.*|Z.*LEX.*|ZRANGE(STORE)?"

    def __init__(self, seed: int, only: str, has_newer: bool = False) -> None:
        self.random = random.Random(seed)
        self.patterns: list[list[Part]] = []
        self.weights: list[float] = []
        self.entry = 0
        self.moment = 0
        for line in "".join((Path(__file__).parent / name).read_text() for name in self.FILES).splitlines():
            if not has_newer and re.search(self.NEWER, line):
                continue
            if (match := re.fullmatch(r"(?:([\d.]+) )?([A-Z(].*)", line)) and re.search(only, line):
                self.weights.append(float(match[1] or 1))
                self.patterns.append(parse(iter(re.findall(r"\.\.\.|[][()|]|[\w#$>=~+-]+(?:\.\d+)?", match[2])))[0])
        self.computed: dict[str, Callable[[], list[str]]] = {
            "seconds": lambda: [self.time(0, 1)],
            "millis": lambda: [self.time(0, 1000)],
            "date": lambda: [self.time(FIRST_DATE, 1)],
            "datems": lambda: [self.time(FIRST_DATE, 1000)],
            "oddms": lambda: [re.sub("000$", self.random.choice(["001", "499", "500"]), self.time(FIRST_DATE, 1000))],
            "longitude": lambda: [f"{self.random.uniform(5, 15):.5f}"],
            "latitude": lambda: [f"{self.random.uniform(45, 55):.5f}"],
            "corner": lambda: [*self.computed["longitude"](), *self.computed["latitude"]()],
            "newid": lambda: [self.new_id()],
            "id": lambda: [self.old_id()],
            "place": lambda: [self.random.choice(["-", "+", "-", "+", self.old_id(), "(" + self.old_id()])],
            "name": lambda: self.valid()[:1],
            "request": self.valid,
        }

    def time(self, start: int, unit: int) -> str:
        """Returns a time that has passed, or is days away from now and hours from the last 100,000 others."""
        if self.random.random() < 0.15:
            return self.random.choice(["0", "-1"])
        # With two close times, the speed of the run would decide whether EXPIRE with GT succeeds.
        self.moment = (self.moment + 61_803) % 100_003
        return str((start + 10**6 + self.moment * 10_007) * unit)

    def new_id(self) -> str:
        self.entry += 1
        return self.random.choice([f"{self.entry}-0", f"{self.entry}-0", f"{self.entry}-*", self.old_id()])

    def old_id(self) -> str:
        return f"{max(0, self.entry - self.random.randrange(8))}{self.random.choice(['', '-0', '-0', '-1'])}"

    def words(self, parts: list[Part]) -> Iterator[str]:
        for part in parts:
            if part.is_optional and self.random.random() < 0.65:
                continue
            for _ in range(self.random.choice([1, 1, 2, 3]) if part.repeats else 1):
                if part.choices:
                    yield from self.words(self.random.choice(part.choices))
                elif part.word in KEYS:
                    yield self.random.choice(KEYS[part.word] if self.random.random() < 0.95 else SLOTS["key"])
                elif part.word in self.computed:
                    yield from self.computed[part.word]()
                else:
                    yield self.random.choice(SLOTS[part.word]) if part.word.islower() else part.word

    def valid(self) -> list[str]:
        return list(self.words(self.random.choices(self.patterns, self.weights)[0]))

    def next(self) -> list[str]:
        """Returns a command. One in twenty has a word too few, too many, or a wrong one."""
        words = self.valid()
        is_fragile = re.fullmatch(self.FRAGILE, words[0]) or {"lex:1", "late:1", "BLOCK"} & set(words)
        if self.random.random() < 0.95 or is_fragile:
            return words
        place = self.random.randrange(1, len(words) + 1)
        junk = [self.random.choice(JUNK)]
        return self.random.choice([words[:place], words + junk, words[:place] + junk + words[place + 1 :]])


class ComparedCommands(Commands):
    """The commands for Redis 7.4 and later."""

    FILES = ["patterns.txt", "rare.txt"]
    NEWER = r"HSETEX|HGETEX|HGETDEL|IFEQ"
    # The same lines, together with those that fill and read their keys. Valkey takes no hexadecimal score.
    AROUND_NEWER = NEWER + r"|^(?!.*fraction).* hash|SET str|ENCODING \(|UNLINK|COPY"
    FRAGILE = r"B[LRZ].*|WAIT|SELECT|[HSZ]?SCAN|SPOP|HELLO|CONFIG|COMMAND|PF.*"

    def valid(self) -> list[str]:
        words = super().valid()
        # The descriptions of all commands have a comparison of their own.
        return self.valid() if words[:2] == ["COMMAND", "INFO"] else words


class ValkeyCommands(ComparedCommands):
    """The commands and options that only Valkey has."""

    FILES = ["valkey.txt"]
    FRAGILE = r"[HZ]SCAN|GEO.*|MSETEX"


class Redis8Commands(ComparedCommands):
    """The commands and options of the newest Redis."""

    FILES = ["redis8.txt"]

    def __init__(self, seed: int, only: str, has_newer: bool = True) -> None:
        super().__init__(seed, only, has_newer)
        self.queue: list[list[str]] = []

    def next(self) -> list[str]:
        if self.queue:
            return self.queue.pop()
        words = super().next()
        if words[:2] == ["XGROUP", "CREATE"] and len(words) > 3:
            # Only after its first XNACK or CLAIM does a group of a node order the deliveries within a millisecond.
            self.queue.append(["XNACK", *words[2:4], "FAIL", "IDS", "1", "0-1"])
        return words
