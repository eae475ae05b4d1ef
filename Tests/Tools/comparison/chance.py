"""Keeps the random choices of servers out of their data and replies, so that a run depends only on its seed."""

from collections.abc import Sequence

from harness.clients import Reply

SPARE = "spare"
# Once a stream has an ID this far in the future, no clock has a part in those that XADD chooses.
LATE_TIME = 9_000_000_000_000
CHOSEN = Reply(b"$6\r\nchosen\r\n", b"chosen")
# In Redis, even SORT_RO turns a sorted set into a skiplist, which then keeps the sign of a zero. This turns it back.
REPACKING = "if redis.call('type', KEYS[1]).ok == 'zset' then redis.call('zunionstore', KEYS[1], 1, KEYS[1]) end"
# The commands that draw, each with the read of all that it may draw.
DRAWS = {
    "RANDOMKEY": "KEYS *",
    "SRANDMEMBER": "SMEMBERS key",
    "HRANDFIELD": "HGETALL key",
    "ZRANDMEMBER": "ZRANGE key 0 -1 WITHSCORES",
}


def pops_one(words: Sequence[str]) -> bool:
    return words[0] == "SPOP" and len(words) == 2


def skips_sorting(words: Sequence[str]) -> bool:
    return words[0] in ("SORT", "SORT_RO") and "BY" in words


def surrounded(words: list[str]) -> list[list[str]]:
    """Returns a command with those that check its choice and undo it. They work in a transaction too."""
    if pops_one(words):
        key = words[1]
        return [["COPY", key, SPARE], words, ["SDIFF", SPARE, key], ["SCARD", key], ["RENAME", SPARE, key]]
    if words[:2] == ["XADD", "late:1"]:
        return [["XADD", words[1], str(LATE_TIME), "first", "entry"], words]
    if words[0] in DRAWS:
        return [["".join(words[1:2]) if word == "key" else word for word in DRAWS[words[0]].split()], words]
    if words[0].startswith("SORT") and len(words) > 1:
        return [["TYPE", words[1]], words, ["EVAL", REPACKING, "1", words[1]]]
    return [words]


def leaves(reply: Reply) -> list[bytes]:
    return [leaf for item in reply.items for leaf in leaves(item)] if reply.raw[:1] in b"*~%" else [reply.raw]


def is_drawn(words: Sequence[str], reply: Reply, whole: Reply) -> bool:
    """Whether a reply has only members of `whole`, with their own values. Only a negative count may repeat them."""
    step, width = 2 if words[0][0] in "HZ" else 1, 2 if len(words) == 4 else 1
    offered, found = leaves(whole), leaves(reply)
    members = {tuple(offered[start : start + width]) for start in range(0, len(offered), step)}
    drawn = [tuple(found[start : start + width]) for start in range(0, len(found), width)]
    return set(drawn) <= members and (len(set(drawn)) == len(drawn) or words[2].startswith("-"))


def hidden(reply: Reply) -> Reply:
    return with_items(reply, [hidden(item) for item in reply.items]) if reply.raw[:1] in b"*~%" else CHOSEN


def with_items(reply: Reply, items: Sequence[Reply]) -> Reply:
    head = reply.raw[: reply.raw.index(b"\n") + 1]
    return Reply(head + b"".join(item.raw for item in items), items=tuple(items))


class Choices:
    """Follows the replies of one server to the commands of `surrounded`."""

    def __init__(self) -> None:
        self.previous = Reply(b"")

    def masked(self, words: list[str], queue: list[list[str]], reply: Reply) -> Reply:
        if words == ["EXEC"] and len(reply.items) == len(queue) > 0:
            pairs = zip(queue, reply.items, strict=True)
            return with_items(reply, [self.masked(queued, [], item) for queued, item in pairs])
        previous, self.previous = self.previous, reply
        if pops_one(words) and reply.raw.startswith(b"$") and reply.raw != b"$-1\r\n":
            return CHOSEN
        if words[0] in DRAWS and reply.raw[:1] in b"$*~%" and is_drawn(words, reply, previous):
            return hidden(reply)
        if words[:2] == ["SDIFF", SPARE] and reply.items == (previous,):
            return with_items(reply, [CHOSEN])
        if skips_sorting(words) and previous.text == b"set" and reply.items:
            # The order of a hash table differs between two starts of Redis.
            members = sorted(reply.items, key=lambda item: item.raw)
            return with_items(reply, [CHOSEN] * len(members) if "LIMIT" in words else members)
        return reply
