"""Compares which generated ACL rules the servers accept, and which commands these rules then allow."""

import random
import re
from collections.abc import Iterator

from harness.clients import RedisClient

from .catalog import OTHER_CATEGORIES, STRICTER, entries, name_of, plain
from .commands import Commands

USER = "compared"
KEYS = ["*:1", "*:2", "s*", "[hlz]*", "?*"]
OTHERS = ["allkeys", "resetkeys", "&news", "&o*", "&2", "allchannels", "resetchannels", "allcommands", "nocommands"]
ODD = ["", "+", "-@", "+junk", "+@junk", "%~a", "%X~a", "~a b", "+client|junk", "-get|a", "+get|", "+get|a|b", "ON"]
FIRST_ARGUMENTS = ["+select|0", "+SET|STR:1", "+publish|news", "+debug|sleep"]


def rule(source: random.Random, names: list[str], categories: list[str]) -> str:
    sign = source.choice("+-")
    kinds = [
        sign + source.choice(names),
        sign + source.choice(names).split("|")[0].upper(),
        f"{sign}@{source.choice(categories)}",
        source.choice(["~", "%R~", "%W~", "%rw~"]) + source.choice(KEYS),
        *(source.choice(each) for each in (OTHERS, ODD, FIRST_ARGUMENTS)),
    ]
    return source.choices(kinds, [2, 1, 4, 4, 2, 1, 1])[0]


def is_masked(name: str, words: list[str], rules: list[str], redis: bytes, node: bytes) -> bool:
    """Whether the manual gives a reason for two different verdicts."""
    if redis.endswith(b"command") != node.endswith(b"command"):
        if name == "spublish":
            # Users of the role `read` are stored with this rule.
            return "-publish" in map(str.lower, rules)
        has_category = any(re.fullmatch(".@(read|write|admin|dangerous|connection|blocking)", each) for each in rules)
        return has_category and bool(re.fullmatch(OTHER_CATEGORIES, name))
    if name == "monitor":
        # It shows all keys and channels.
        return redis == b"OK"
    # Redis rejects the patterns of SORT only when it runs. It asks for no right at all to the lone key of PFMERGE.
    is_unchecked = (name.startswith("sort") and b"*" in node) or (name == "pfmerge" and len(words) == 2)
    return node.endswith(b"key") and (is_unchecked or bool(re.fullmatch(STRICTER, name)))


def acceptance(clients: list[RedisClient], changes: list[list[str]]) -> Iterator[str]:
    replies = [each.pipeline(["ACL", "SETUSER", USER, *rules] for rules in changes) for each in clients]
    for rules, redis, node in zip(changes, *replies, strict=True):
        if redis.is_error != node.is_error:
            yield f"ACL SETUSER {rules}: Redis {redis.text!r}, node {node.text!r}"


def verdicts(clients: list[RedisClient], rules: list[str], requests: list[list[str]], names: set[str]) -> Iterator[str]:
    replies = [each.pipeline(["ACL", "DRYRUN", USER, *words] for words in requests) for each in clients]
    for words, redis, node in zip(requests, *replies, strict=True):
        if redis != node and not is_masked(name_of(words, names), words, rules, redis.text, node.text):
            yield f"{' '.join(words)!r} with {' '.join(rules)!r}: Redis {redis.text!r}, node {node.text!r}"


def differences(redis: int, node: int, seed: int) -> Iterator[str]:
    source = Commands(seed, "")
    with RedisClient(redis) as reference, RedisClient(node) as client:
        clients, theirs = [reference, client], entries(reference)
        names, shared = sorted(theirs), theirs.keys() & entries(client).keys()
        categories = ["all", *plain(reference.insist("ACL", "CAT"))]
        yield from acceptance(clients, [["reset", f"-{name}"] for name in names if name not in shared])
        # The patterns lack most commands without keys. Those get the least number of words.
        keyless = [
            (name.split("|") + ["2"] * 3)[: abs(int(theirs[name].items[1].text))]
            for name in sorted(shared)
            if b"+R" not in theirs[name].items[8].raw and b"+OW" not in theirs[name].items[8].raw
        ]
        users = [(["+@all", "%R~*:1", "%W~*:2"], 600)]
        for start in ["+@all", "-@all"] * 4:
            users.append(([start, *(rule(source.random, names, categories) for _ in range(8))], 60))
        for rules, count in users:
            yield from acceptance(clients, [[each] for each in ["reset", *rules]])
            requests = [words for words in (source.valid() for _ in range(count)) if words[0].lower() in shared]
            yield from verdicts(clients, rules, requests + source.random.sample(keyless, 30), shared)
        for each in clients:
            each.insist("ACL", "DELUSER", USER)
