"""An import refuses what is damaged, foreign or too large, with at most 1 GiB of memory and 4 MiB of disk."""

import gzip
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.clients import RedisClient
from importing.stage import Stage

MEBIBYTE = gzip.compress(bytes(1 << 20))


@pytest.fixture(scope="module")
def stage(raftnode: Path) -> Iterator[Stage]:
    with ExitStack() as stack:
        yield Stage(stack, raftnode, "redis-server")


@pytest.fixture(scope="module")
def node(stage: Stage) -> RedisClient:
    return stage.node()


@pytest.fixture(autouse=True)
def empty(node: RedisClient) -> None:
    node.insist("FLUSHALL")


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def packed(name: bytes, key: bytes, mebibytes: int) -> bytes:
    """A command with a long value, in gzip."""
    start = b"*3" + command(name, key)[2:] + b"$%d\r\n" % (mebibytes << 20)
    return gzip.compress(start) + MEBIBYTE * mebibytes + gzip.compress(b"\r\n")


def run(stage: Stage, *arguments: object, piped: bytes = b"", status: int = 1, memory: int = 1 << 30) -> str:
    limited = ["prlimit", f"--data={memory}", f"--fsize={4 << 20}", *stage.command("import", *arguments)]
    result = subprocess.run(limited, input=piped, capture_output=True, check=False, timeout=240)
    assert result.returncode == status, result.stderr[:1_000]
    return result.stderr.decode()


@pytest.mark.parametrize(("right", "wrong"), [(b"*3", b"*3000"), (b"$5", b"$500000")])
def test_wrong_number(stage: Stage, node: RedisClient, right: bytes, wrong: bytes) -> None:
    commands = [command(b"SET", b"%d" % number, b"value") for number in range(1_000)]
    commands[1] = commands[1].replace(right, wrong)
    assert f"the command at byte {len(commands[0])} " in run(stage, "-", piped=b"".join(commands))
    assert node.insist("DBSIZE").text == b"0"


def test_foreign_files(stage: Stage, tmp_path: Path) -> None:
    file, archive = tmp_path / "zeros.gz", tmp_path / "all.tar.gz"
    file.write_bytes(MEBIBYTE * 2_000)
    assert "not an RDB file" in run(stage, file)
    assert "not an RDB file" in run(stage, "-", piped=bytes(8 << 20))
    with tarfile.open(archive, "w:gz") as tar:
        tar.add(file, "dump.rdb")
    assert "tar archive" in run(stage, archive)


def test_long_value(stage: Stage, node: RedisClient, tmp_path: Path) -> None:
    """The other keys are imported, and so is one whose long value was replaced."""
    file = tmp_path / "log.aof"
    with file.open("wb") as log:
        for key in (b"long", b"replaced"):
            log.write(b"*3" + command(b"SET", key)[2:] + b"$%d\r\n" % (300 << 20))
            log.seek(300 << 20, 1)
            log.write(b"\r\n")
        log.write(command(b"APPEND", b"long", b"end") + command(b"SET", b"replaced", b"short"))
    errors = run(stage, file)
    assert 'not imported: "long"' in errors and "314572800 bytes; the limit is 67108864" in errors
    assert [key.text for key in node.insist("KEYS", "*").items] == [b"replaced"]


def test_gzip_needs_no_disk(stage: Stage, node: RedisClient) -> None:
    run(stage, "-", piped=packed(b"SET", b"key", 6), status=0)
    assert node.insist("GET", "key").text == bytes(6 << 20)


def test_long_list(stage: Stage) -> None:
    errors = run(stage, "-", piped=packed(b"RPUSH", b"list", 2) * 40, memory=1 << 28)
    assert 'not imported: "list"' in errors and "too large for the memory" in errors


def test_too_many_values(stage: Stage) -> None:
    log = command(b"SET", b"first", bytes(500_000))
    for key in (b"%d" % number for number in range(1_000)):
        log += command(b"COPY", b"first", key) + command(b"APPEND", key, b"x")
    assert "needs more than the memory" in run(stage, "-", piped=log, memory=1 << 28)


def test_long_value_of_server(stage: Stage) -> None:
    server, redis = stage.redis()
    redis.insist("SETRANGE", "long", 100 << 20, "x")
    assert "a value of at least 104857601 bytes" in run(stage, server.url, "--compare", status=75, memory=1 << 27)
