#!/usr/bin/env python3
"""Has real servers save the sample data, for the tests and the fuzzer of the RDB reader.

Usage: Tests/Tools/record-rdb.py redis-6.2=PATH redis-7.0=PATH redis-8.8=PATH valkey-9.1=PATH
"""

import shutil
import sys
from pathlib import Path

from harness.redis_server import FAR_FUTURE, LIBRARY, RedisServer, insist_all, sample

ROOT = Path(__file__).resolve().parents[2]


def record(name: str, executable: str) -> set[bytes]:
    """Saves the file, and returns some of its keys as parts of files."""
    with RedisServer(executable, "--maxmemory-policy", "allkeys-lfu") as server, server.client() as client:
        insist_all(client, list(sample(150)))
        # Older servers reject what they don't know.
        client.call("FUNCTION", "LOAD", LIBRARY)
        client.insist("SELECT", 9)
        for key, text in (("fields", "x"), ("fields:large", "x" * 65)):
            client.insist("HSET", key, "a", text, "b", 2, "c", 3)
            client.call("HPEXPIREAT", key, FAR_FUTURE, "FIELDS", 1, "a")
            client.call("HPEXPIREAT", key, FAR_FUTURE + 5, "FIELDS", 1, "b")
        client.insist("XADD", "released", "1-1", "a", "b")
        client.call("XADD", "released", "IDMP", "producer", "message", "*", "a", "b")
        client.insist("XGROUP", "CREATE", "released", "group", 0)
        client.insist("XREADGROUP", "GROUP", "group", "ada", "STREAMS", "released", ">")
        client.call("XNACK", "released", "group", "FAIL", "IDS", 1, "1-1")
        client.insist("RPUSH", "list", "a", 1, 70_000)
        shutil.copy(server.save(), ROOT / "Tests/RaftRDBTests/Files" / f"{name}.rdb")
        dumps = []
        for database in (0, 9):
            client.insist("SELECT", database)
            dumps += [client.insist("DUMP", key.text).text for key in client.insist("KEYS", "*").items]
    # The longest short dump of each type.
    return set(
        {dump[0]: dump[:1] + b"\x01k" + dump[1:-10] for dump in sorted(dumps, key=len) if len(dump) < 300}.values()
    )


def main() -> None:
    parts = {part for argument in sys.argv[1:] for part in record(*argument.split("=", 1))}
    lines = [
        "".join(chr(byte) if chr(byte).isalnum() and byte < 128 else f"\\x{byte:02x}" for byte in p) for p in parts
    ]
    head = "# Keys of RDB files, written by Tests/Tools/record-rdb.py.\n"
    (ROOT / "Tests/Tools/fuzz/corpus/rdb.txt").write_text(head + "".join(f"{line}\n" for line in sorted(lines)))


if __name__ == "__main__":
    main()
