"""The reads that show all that a client can see of a key. None of them changes it, or disturbs a WATCH."""

from collections.abc import Sequence

from .chance import SPARE
from .commands import JUNK, SLOTS

RESTORED = "restored"
KEYS = {SPARE, RESTORED, *(key for slot in ("key", "hll", "lex", "geo", "late") for key in SLOTS[slot])}
FIELDS = sorted({*SLOTS["member"], *JUNK})


def keys_of(commands: Sequence[list[str]]) -> list[str]:
    """Returns the keys that some commands name. A wrong word can be a key too."""
    named = {word for words in commands for place, word in enumerate(words) if word in KEYS or place < 3}
    return sorted(named & KEYS.union(JUNK))


def reads(key: str, kind: bytes) -> list[list[str]]:
    encoding = ["OBJECT", "ENCODING", key]
    match kind:
        case b"string":
            # The bytes of a HyperLogLog differ. With a single key, PFCOUNT would store its result.
            content = [["PFCOUNT", key, key] if key in SLOTS["hll"] else ["GET", key]]
        case b"hash":
            content = [["HPEXPIRETIME", key, "FIELDS", str(len(FIELDS)), *FIELDS], ["HGETALL", key], encoding]
        case b"set":
            content = [["SMEMBERS", key], encoding]
        case b"list":
            content = [["LRANGE", key, "0", "-1"], encoding]
        case b"zset":
            content = [["ZRANGE", key, "0", "-1", "WITHSCORES"], encoding]
        case b"stream":
            content = [["XINFO", "STREAM", key, "FULL", "COUNT", "0"]]
        case _:
            return [["TYPE", key]]
    return [["PEXPIRETIME", key], *content]
