"""How the commands of operators write files, find nodes, and wait for them."""

import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually

Run = Callable[..., list[str]]
NOBODY = 65534


@pytest.fixture(scope="module")
def run(raftnode: Path, tmp_path_factory: pytest.TempPathFactory) -> Run:
    """Runs a command that must succeed, with observed_system.c. Returns the lines of its standard error."""
    library = tmp_path_factory.mktemp("library") / "observed.so"
    source = Path(__file__).with_name("observed_system.c")
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)

    def command(*words: str | Path) -> list[str]:
        environment = {**os.environ, "LD_PRELOAD": str(library)}
        ended = subprocess.run([raftnode, *words], env=environment, capture_output=True, text=True, timeout=120)
        assert ended.returncode == 0, ended.stderr
        return ended.stderr.splitlines()

    return command


@pytest.fixture(scope="module")
def node(raftnode: Path) -> Iterator[Node]:
    with Cluster(raftnode, 1) as cluster:
        yield cluster.await_leader()


def sync(path: Path) -> str:
    return f"sync {path.stat().st_ino}"


@pytest.mark.parametrize(("owner", "mode"), [(NOBODY, 0o600), (0, 0o640)])
def test_the_service_can_read_a_replaced_key(run: Run, tmp_path: Path, owner: int, mode: int) -> None:
    key = tmp_path / "key"
    run("key", "new", key)
    # Only root can give a file away.
    owners = (owner, NOBODY) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(key, *owners)
    key.chmod(mode)
    for words in (["renew"], ["retire", "--unchecked"]):
        before = key.read_bytes()
        run("key", *words, key)
        facts = key.stat()
        assert key.read_bytes() != before
        assert (facts.st_uid, facts.st_gid, facts.st_mode & 0o777) == (*owners, mode)


def test_a_new_key_is_durable(run: Run, tmp_path: Path) -> None:
    key = tmp_path / "key"
    assert run("key", "new", key) == [sync(key), sync(tmp_path)]


def test_a_renewed_key_is_durable(run: Run, tmp_path: Path) -> None:
    key = tmp_path / "key"
    run("key", "new", key)
    assert run("key", "renew", key) == [sync(key), "rename", sync(tmp_path)]


def test_an_export_is_durable(run: Run, node: Node, tmp_path: Path) -> None:
    file = tmp_path / "dump.rdb"
    assert run("export", file, "--ip", node.address) == [sync(file), "rename", sync(tmp_path)]


@pytest.mark.parametrize("command", ["put a 1", "bench --clients 2 --requests 10 --warmup 0"])
def test_all_addresses_of_a_name_are_tried(run: Run, node: Node, command: str) -> None:
    run(*command.split(), "--ip", f"twice.test:{node.port}")


def test_verify_begins_again_after_all_nodes_have_restarted(raftnode: Path) -> None:
    with Cluster(raftnode) as cluster:
        with cluster.await_leader().redis() as client:
            client.insist("MSET", *(word for number in range(40) for word in (number, "v" * 100_000)))
        line = [raftnode, "verify", "--patience", "60", "--ip", ",".join(node.address for node in cluster.nodes)]
        # Without a complete verification, the leader would soon start one by itself.
        subprocess.run(line, check=True, capture_output=True)
        for node in cluster.nodes:
            node.stop()
        # At this rate, a verification takes a minute.
        cluster.start(extra=["--verify-bandwidth", "64kb"])
        with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as verify:
            assert any("for the digest" in told for told in verify.stderr)
            # Otherwise, it could ask again before the last node is back, and that check would be incomplete.
            verify.send_signal(signal.SIGSTOP)
            try:
                for node in cluster.nodes:
                    node.stop()
                cluster.start()
                eventually("all nodes keep up", cluster.is_settled)
            finally:
                verify.send_signal(signal.SIGCONT)
            result, errors = verify.communicate()
        assert verify.returncode == 0, errors
        assert "All 3 members have the same data" in result
