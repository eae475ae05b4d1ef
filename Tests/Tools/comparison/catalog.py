"""Compares what COMMAND and HELP say about every command and subcommand that both servers have."""

import re
from collections.abc import Iterator
from typing import Any

from harness.clients import RedisClient, Reply

from .commands import Commands

# The commands whose categories differ, because stored users rely on them.
OTHER_CATEGORIES = r"(eval|evalsha|fcall)(_ro)?|role|cluster\|.*|wait(aof)?"
# The commands that need both the right to read and the right to write, because they do both.
STRICTER = r"xreadgroup|xclaim|xautoclaim"
# For each field, the commands in which it differs on purpose.
MASKS = {
    "categories": OTHER_CATEGORIES,
    # WAIT never blocks, and every user may look for the followers.
    "flags": r"wait(aof)?|cluster\|(replicas|slaves)",
    # Redis stores the result of PFCOUNT in the key.
    "key flags": STRICTER + "|pfcount",
    # The time until a field expires is no more fit for a cache than that of a key. Clients cache only replies on data.
    "tips": r"hp?ttl|(client|cluster|command|function|latency|module|slowlog)(\|.*)?|memory\|doctor",
    # Redis finds no key in PFMERGE without sources.
    "keys": r"pfmerge \S*",
}
Fields = dict[str, object]


def plain(reply: Reply) -> Any:
    """Returns a reply of RESP3 as dictionaries, lists and strings."""
    items = [plain(item) for item in reply.items]
    if reply.raw.startswith(b"%"):
        return dict(zip(items[::2], items[1::2], strict=True))
    return items if reply.raw[:1] in b"*~" else reply.text.decode()


def entries(client: RedisClient) -> dict[str, Reply]:
    """Returns what COMMAND says about each command and subcommand."""
    parts = (part for entry in client.insist("COMMAND").items for part in (entry, *entry.items[9].items))
    return {part.items[0].text.decode(): part for part in parts}


def name_of(words: list[str], names: set[str]) -> str:
    """Returns the subcommand of a request, or else its command."""
    name = "|".join(words[:2]).lower()
    return name if name in names else words[0].lower()


def properties(entry: Reply) -> Fields:
    _, arity, flags, first, last, step, categories, tips, specifications, _ = plain(entry)
    return {
        "types": [item.raw[:1] for item in entry.items],
        "arity": arity,
        "flags": flags,
        "positions": (first, last, step),
        "categories": categories,
        # Every node has all keys, so none gives tips for routing.
        "tips": [tip for tip in tips if "_policy:" not in tip],
        "key flags": [each["flags"] for each in specifications],
        "key search": [(each["begin_search"], each["find_keys"]) for each in specifications],
    }


def has_key(docs: dict[str, Any]) -> bool:
    return docs.get("type") == "key" or any(map(has_key, docs.get("arguments", [])))


def form(docs: dict[str, Any]) -> Fields:
    """Returns the part of COMMAND DOCS that doesn't depend on its wording."""
    return {
        "group": docs.get("group"),
        "docs": [field for field in ("summary", "subcommands") if docs.get(field)],
        "documented keys": has_key(docs),
    }


def unequal(name: str, expected: Fields, found: Fields) -> Iterator[str]:
    for field, value in expected.items():
        subject = name if field == "keys" else name.split()[0]
        if found[field] != value and not re.fullmatch(MASKS.get(field, ""), subject):
            yield f"{field} of {name!r}: Redis {value}, node {found[field]}"


def contradictions(node: RedisClient, own: dict[str, Reply]) -> Iterator[str]:
    """Compares the node's other replies with its reply to COMMAND."""
    if sorted(plain(node.call("COMMAND", "LIST"))) != sorted(own):
        yield "COMMAND LIST has other names than COMMAND"
    if int(node.call("COMMAND", "COUNT").text) != sum("|" not in name for name in own):
        yield "COMMAND COUNT has another number than COMMAND"
    if list(node.call("COMMAND", "INFO", *map(str.upper, own)).items) != list(own.values()):
        yield "COMMAND INFO has other entries than COMMAND"
    for category in plain(node.call("ACL", "CAT")):
        members = sorted(name for name, entry in own.items() if f"@{category}" in plain(entry.items[6]))
        for words in ["ACL", "CAT"], ["COMMAND", "LIST", "FILTERBY", "ACLCAT"]:
            if sorted(plain(node.call(*words, category))) != members:
                yield f"{' '.join(words)} {category} has other names than COMMAND"
    for parent, word in (name.upper().split("|") for name in own if "|" in name):
        if word not in (line.split(" ")[0] for line in plain(node.call(parent, "HELP"))):
            yield f"{parent} HELP lacks {word}"


def keys(client: RedisClient, requests: list[list[str]]) -> list[Fields]:
    found, flagged = (
        client.pipeline(["COMMAND", word, *words] for words in requests) for word in ("GETKEYS", "GETKEYSANDFLAGS")
    )
    return [{"keys": one.raw, "key flags": other.raw} for one, other in zip(found, flagged, strict=True)]


def differences(redis: int, node: int, seed: int) -> Iterator[str]:
    with RedisClient(redis) as reference, RedisClient(node) as client:
        for each in reference, client:
            each.insist("HELLO", 3)
        theirs, own = entries(reference), entries(client)
        names = sorted(theirs.keys() & own.keys())
        docs = [plain(each.insist("COMMAND", "DOCS", *names)) for each in (reference, client)]
        for name in names:
            yield from unequal(name, properties(theirs[name]), properties(own[name]))
            yield from unequal(name, form(docs[0][name]), form(docs[1].get(name, {})))
            if f"{name}|help" in theirs.keys() - own.keys():
                yield f"{name} has no HELP"
        yield from contradictions(client, own)

        source = Commands(seed, "")
        requests = [words for words in (source.valid() for _ in range(600)) if words[0].lower() in theirs]
        requests += [name.split("|") + ["2"] * source.random.randrange(7) for name in names]
        for words, expected, found in zip(requests, keys(reference, requests), keys(client, requests), strict=True):
            if expected["keys"] != found["keys"]:
                del expected["key flags"]
            yield from unequal(" ".join(words).lower(), expected, found)
