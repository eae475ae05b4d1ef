"""Requests that lack their keys end neither a node nor an import.

To record the volume again, run this file with Scripts/python.sh, and pass the executable of 0.5.0."""

import json
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from harness.cluster import Cluster
from recording.files import answers, expectation, pack

VOLUME = Path(__file__).parents[1] / "Recorded/0.5.0/trapped.tar.gz"
SCRIPT = "redis.call('incr', 'app:runs') return redis.acl_check_cmd('zunionstore')"


def record(executable: Path) -> None:
    with Cluster(executable, 1) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client:
            client.insist("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all")
            expected = answers(client, ["AUTH app secret"])
            client.insist("SET", "app:before", "kept")
            expected |= answers(client, ["GET app:before"])
            with suppress(OSError):
                client.call("EVAL", SCRIPT, 0)
        assert node.await_end() < 0
        node.start()
        assert node.await_end() < 0, "the release traps again at each start"
        pack(node.volume, {"replies": expected}, VOLUME)


def test_a_node_that_trapped_at_each_start_applies_its_log(raftnode: Path) -> None:
    expected = json.loads(expectation(VOLUME).read_text())["replies"]
    with Cluster(raftnode, 1, starts=False) as cluster:
        node = cluster.nodes[0]
        subprocess.run(["tar", "-xzf", VOLUME, "-C", node.folder], check=True)
        (node.folder / "content").rename(node.volume)
        cluster.start()
        with node.redis() as client:
            assert answers(client, list(expected)) == expected
            assert client.insist("GET", "app:runs").text == b"1"
            assert client.insist("EVAL", SCRIPT, 0).raw == b":1\r\n"


@pytest.mark.parametrize("name", ["ZUNIONSTORE", "GEORADIUS"])
def test_import_names_a_command_without_arguments(raftnode: Path, tmp_path: Path, name: str) -> None:
    file = tmp_path / "appendonly.aof"
    file.write_bytes(f"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*1\r\n${len(name)}\r\n{name}\r\n".encode())
    with Cluster(raftnode, 1, store="memory") as cluster:
        command = [raftnode, "import", file, "--ip", cluster.nodes[0].address]
        result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 1
    assert name in result.stderr
    assert "wrong number of arguments" in result.stderr


if __name__ == "__main__":
    record(Path(sys.argv[1]))
