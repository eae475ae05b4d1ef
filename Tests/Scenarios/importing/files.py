"""Files as people have them."""

import gzip
import re
from pathlib import Path

from comparison.commands import Commands
from harness.clients import RedisClient
from harness.cluster import eventually
from harness.redis_server import LIBRARY, RedisServer, insist_all, sample

from .proofs import generate
from .stage import Stage, await_info, expires_fields, same

RECORDED = Path(__file__).resolve().parents[3] / "Tests/RaftRDBTests/Files"
# The refusals for limits that the manual states.
LIMITS = r"belongs to a Redis module|has the unknown type|has no arrays|release candidate|key is (too long|longer)"


class LoggedCommands(Commands):
    """Commands without ENTRIESREAD. The manual says that nodes, unlike Redis 8, take a number that is too high."""

    def valid(self) -> list[str]:
        words = super().valid()
        return words[: words.index("ENTRIESREAD")] if "ENTRIESREAD" in words else words


def logged(stage: Stage, *arguments: str, seed: int = 1) -> tuple[Path, RedisClient]:
    """Returns an appendonlydir with a base and later changes, and a server that has loaded it."""
    server, redis = stage.redis("--appendonly", "yes", "--enable-debug-command", "yes", *arguments)
    commands = LoggedCommands(seed, "^(?!.*FLUSHALL)", expires_fields(redis))
    generate(server.client(), commands, 500)
    insist_all(redis, [*sample(150), ["FUNCTION", "LOAD", LIBRARY], ["SELECT", 7], ["SET", "flushed", 1]])
    redis.insist("BGREWRITEAOF")
    await_info(redis, "aof_rewrite_in_progress:0")
    generate(server.client(), commands, 1_000)
    insist_all(redis, [["FLUSHDB"], ["SELECT", 0], ["RPUSH", "list", "more"], ["DEL", "set"]])
    # The first time has passed when the file is read.
    redis.transaction([["SET", "session", 1, "PX", 50], ["INCR", "session"], ["EXPIRE", "session", 90_000]])
    redis.insist("SET", "brief", 1, "PX", 50)
    eventually("the time passes", lambda: redis.insist("EXISTS", "brief").text == b"0")
    redis.insist("DEBUG", "LOADAOF")
    return server.folder / "appendonlydir", redis


def appendonlydir(stage: Stage, seed: int = 1) -> None:
    (folder, redis), node = logged(stage, "--aof-timestamp-enabled", "yes", seed=seed), stage.node()
    for source in (folder, *folder.glob("*.manifest")):
        stage.run("import", source)
        same(redis, node)
    stage.run("import", folder, "--compare")


def single_aof(stage: Stage) -> None:
    """Redis 6 keeps the base and the changes in one file. A crash can leave half of a transaction at its end."""
    node, file = stage.node(), stage.folder / "appendonly.aof"
    for preamble in ("yes", "no"):
        folder, redis = logged(stage, "--aof-use-rdb-preamble", preamble)
        content = b"".join(part.read_bytes() for kind in ("base", "incr") for part in folder.glob(f"*.{kind}.*"))
        file.write_bytes(content + b"*1\r\n$5\r\nMULTI\r\n*1\r\n$7\r\nFLUSHDB\r\n*1\r\n$4\r\nEX")
        assert "incomplete" in stage.run("import", file, "--flush")
        same(redis, node)
    for ending, reason in ((b"junk\r\n", "damaged"), (b"*1\r\n$6\r\nFUTURE\r\n", "FUTURE")):
        file.write_bytes(content + ending)
        assert reason in stage.run("import", file, "--flush", status=1)
    same(redis, node)


def base_alone(stage: Stage) -> None:
    (folder, _), _ = logged(stage), stage.node()
    base = next(folder.glob("*.base.rdb")).rename(stage.folder / "renamed.rdb")
    for part in (base, *folder.glob("*.incr.aof")):
        assert "one part of an appendonlydir" in stage.run("import", part, status=1)


def gzipped(stage: Stage) -> None:
    (server, redis), node = stage.redis(), stage.node()
    insist_all(redis, list(sample(150)))
    content, file = server.save().read_bytes(), stage.folder / "dump.rdb.gz"
    file.write_bytes(gzip.compress(content[:999]) + gzip.compress(content[999:]))
    stage.run("import", file)
    file.write_bytes(gzip.compress(content)[:-3])
    assert "truncated" in stage.run("import", file, "--flush", status=1)
    same(redis, node)


def old_groups(stage: Stage) -> None:
    """The groups of Redis 6 get the count of read entries that later servers give them."""
    (_, redis), node = stage.redis(file=RECORDED / "redis-6.2.rdb"), stage.node()
    stage.run("import", RECORDED / "redis-6.2.rdb")
    same(redis, node)


def odd_values(stage: Stage) -> None:
    """A stream with a wrong length is taken. A damaged hash is named, and the other keys are taken."""
    (server, redis), node = stage.redis("--rdbchecksum", "no", "--rdbcompression", "no"), stage.node()
    insist_all(redis, [["XADD", "stream", "7-9", "a", "b"], ["HSET", "hash", "field", 1], ["SET", "other", 1]])
    file = server.save()
    content = file.read_bytes()
    assert b"\xff\1\7\x09" in content
    file.write_bytes(content.replace(b"\xff\1\7\x09", b"\xff\3\7\x09"))
    stage.run("import", file)
    same(redis, node)
    file.write_bytes(content.replace(b"\x85field", b"\xbffield"))
    assert 'not imported: "hash"' in stage.run("import", file, "--flush", status=1)
    redis.insist("DEL", "hash")
    same(redis, node)


def standard_output(stage: Stage) -> None:
    node, file = stage.node(), stage.folder / "piped.rdb"
    node.insist("SET", "key", "value")
    file.write_bytes(stage.attempt("export", "-").stdout)
    assert not (stage.folder / "-").exists(), "there is a file named -"
    same(stage.redis(file=file)[1], node)
    stage.run("import", file, "--compare")


def collection(stage: Stage, folder: Path) -> None:
    """Each file that the server loads gives the server's data, or is refused for a stated limit."""
    node = stage.node()
    results: dict[str, list[str]] = {"equal": [], "over a limit": [], "not loaded by the server": [], "wrong": []}
    for file in sorted(folder.resolve().glob("*.rdb")):
        node.insist("FUNCTION", "FLUSH")
        try:
            with RedisServer(stage.server, file=file) as server:
                result = stage.attempt("import", file, "--flush")
                if result.returncode:
                    assert re.search(LIMITS, result.stderr.decode()), result.stderr
                else:
                    same(server.client(), node)
                    stage.run("import", file, "--compare")
            results["over a limit" if result.returncode else "equal"].append(file.name)
        except RuntimeError:
            results["not loaded by the server"].append(file.name)
        except AssertionError as error:
            results["wrong"].append(f"{file.name}: {error}")
    for kind, names in results.items():
        print(f"  {len(names)} {kind}", *(names if kind not in ("equal", "wrong") else []))
    assert results["equal"] and not results["wrong"], "\n".join(results["wrong"])


SCENES = [appendonlydir, single_aof, base_alone, gzipped, old_groups, odd_values, standard_output]
