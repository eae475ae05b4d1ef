"""Compares what clients see after seconds without a request. The log's time advances only with entries."""

import time
from collections.abc import Iterator

from harness.clients import RedisClient

from . import replies
from .stopwatch import Stopwatch

GROUP = "XADD s 1-1 f v; XADD s 2-1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g ann STREAMS s >"
# The commands before a pause, and those after it. The reads come first, because any write would set the clock.
PAUSES = [
    # No key has a lifetime, so the leader has no reason for a tick.
    (
        GROUP,
        "XPENDING s g - + 9; XPENDING s g IDLE 1000 - + 9; XINFO CONSUMERS s g; XINFO STREAM s FULL; TIME;"
        "EVAL_RO return#redis.call('xpending','s','g','idle',1000,'-','+',9) 0;"
        "XGROUP CREATECONSUMER s g ann; XACK s g 9; XGROUP SETID s g $; COPY s t; XINFO CONSUMERS t g;"
        "XADD t 3 f v; XREADGROUP GROUP g ann NOACK STREAMS t >; XINFO CONSUMERS t g;"
        "XCLAIM t g ann 0 1-1 JUSTID; XINFO STREAM t FULL;"
        "XREADGROUP GROUP g ann COUNT 1 STREAMS s 0; XPENDING s g - + 9; XINFO CONSUMERS s g;"
        "XCLAIM s g bob 1000 2-1; XAUTOCLAIM s g eve 9999999 0; XINFO STREAM s FULL; XADD s * f v",
    ),
    # Here, the write comes first. Otherwise, the reads would depend on when a busy machine runs the leader's timer.
    (
        "SET long v EX 9000; SET brief 5 PX 300; RPUSH list a; PEXPIRE list 300; HSET h long 1 brief 2 kept 3;"
        "HEXPIRE h 9000 FIELDS 1 long; HPEXPIRE h 300 FIELDS 1 brief",
        "INCR brief; PTTL brief; PTTL long; TTL long; PEXPIRETIME long; TYPE list; HGET h brief; HGETALL h; KEYS *;"
        "HPTTL h FIELDS 3 long brief kept; HEXPIRETIME h FIELDS 1 long",
    ),
]
SECONDS = 2


def differences(redis: int, node: int, seed: int) -> Iterator[str]:
    with RedisClient(redis) as one, RedisClient(node) as other:
        for before, after in PAUSES:
            watch = Stopwatch()
            for pause, commands in ((0, f"HELLO {2 + seed % 2}; FLUSHALL; {before}"), (SECONDS, after)):
                time.sleep(pause)
                watch.resume()
                for words in map(str.split, commands.split(";")):
                    expected, found = one.call(*words), other.call(*words)
                    if not replies.agree(words, expected, found, slack := watch.slack()):
                        yield replies.contrast(words, expected, found, slack)
