"""A large value of each type, and the commands that read and change them. No reply depends on the time."""

from harness.clients import Command

READS = """HLEN H; HGETALL H; HGET H m1400; HPEXPIRETIME H FIELDS 2 m7 m8; SCARD S; SORT_RO S ALPHA; SISMEMBER S m9
    SORT_RO I; ZRANGE Z 0 -1 WITHSCORES; ZRANK Z m1400; ZCOUNT Z 10 200; ZRANGE Z 700 703 REV; LRANGE L 0 -1
    LINDEX L 1100; XRANGE X - +; XPENDING X g; XINFO GROUPS X; GET P; BITCOUNT P; BF.MEXISTS F m1 m99 new; BF.CARD F"""
CHANGES = """HSET H new 1 m5 changed; HDEL H m6 m7; HINCRBY H m8 1; SADD S new m1; SREM S m9; SMOVE I S 5
    ZADD Z 77.5 new -1 m1400; ZREMRANGEBYRANK Z 300 900; ZPOPMAX Z 2; LINSERT L BEFORE m700 new; LREM L 1 m900
    LSET L 1100 changed; LPOP L 3; RPUSH L last; XADD X 99999 f v; XDEL X 600; XTRIM X MINID 200; XACK X g 300
    XREADGROUP GROUP g d COUNT 2 STREAMS X >; SETRANGE P 8190 across; APPEND P tail; BF.ADD F new"""


def writes(part: int) -> list[Command]:
    """Adds 1,500 members to each value, which is beyond every limit of packing. Parts count from 1."""
    numbers = range(1_500 * part - 1_499, 1_500 * part + 1)
    names = [f"m{number}" for number in numbers]
    return [
        ["HSET", "H", *(word for number in numbers for word in (f"m{number}", number))],
        ["HPEXPIREAT", "H", 7_258_118_400_000, "FIELDS", 1, names[6]],
        ["SADD", "S", *names],
        ["SADD", "I", *numbers],
        ["ZADD", "Z", *(word for number in numbers for word in (number * 7 % 500, f"m{number}"))],
        ["RPUSH" if part == 1 else "LPUSH", "L", *names],
        *(["XADD", "X", str(number), "f", "v"] for number in numbers),
        *([["XGROUP", "CREATE", "X", "g", "0"], ["BF.RESERVE", "F", "0.001", "20000"]] if part == 1 else []),
        ["XREADGROUP", "GROUP", "g", f"c{part}", "COUNT", 600, "STREAMS", "X", ">"],
        ["SETRANGE", "P", 30_000 * part, "x"],
        ["APPEND", "P", "y"],
        ["BF.MADD", "F", *names[:50]],
    ]
