"""A node stops if its directory can't keep what it acknowledges, and in no other case."""

import os
import random
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually, free_ports

MEBIBYTE = 1 << 20
STORES = ("log", "database")
OWN_VOLUME = ["--volume", "data"]


def can_mount() -> bool:
    with tempfile.TemporaryDirectory() as point:
        probe = f"unshare --mount mount -t tmpfs probe {point}"
        return subprocess.run(probe, shell=True, capture_output=True).returncode == 0


needs_root = pytest.mark.skipif(not can_mount(), reason="it needs root, and leave to mount")


@contextmanager
def single(raftnode: Path, store: str, starts: bool = True) -> Iterator[Node]:
    arguments = [*OWN_VOLUME, "--bootstrap-wait", "0"]
    with Cluster(raftnode, 1, store=store, arguments=arguments, starts=starts) as cluster:
        yield cluster.nodes[0]


def start(node: Node) -> None:
    node.start()
    node.await_ready()


def put(node: Node, value: str = "blue") -> None:
    with node.redis() as client:
        client.insist("SET", "color", value)


def get(node: Node) -> bytes:
    with node.redis() as client:
        return client.insist("GET", "color").text


def refusal(node: Node) -> str:
    (node.folder / "log").unlink(missing_ok=True)
    node.start()
    assert node.await_end() == 74
    return node.log


@contextmanager
def own_disk(node: Node, mebibytes: int) -> Iterator[None]:
    node.volume.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "volume", node.volume], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", node.volume], capture_output=True)


# Lost files


def swap_with_copy(path: Path) -> None:
    copy = path.with_name("copy")
    subprocess.run(["cp", "-a", path, copy], check=True)
    if path.is_dir():
        path.rename(path.with_name("former"))
    copy.replace(path)


def remove(path: Path) -> None:
    (shutil.rmtree if path.is_dir() else os.unlink)(path)


def rename(path: Path) -> None:
    path.rename(path.with_name("elsewhere"))


@pytest.mark.parametrize(
    ("store", "pattern", "harm"),
    [
        *((store, "data", harm) for store in STORES for harm in (remove, rename, swap_with_copy)),
        *((store, "data/consensus/*.segment", remove) for store in STORES),
        ("log", "data/consensus/*.segment", swap_with_copy),
        ("log", "data/snapshots/*.chunks", remove),
        ("log", "data/VOLUME", remove),
        ("log", "data/SYNCED", remove),
        ("log", "data/LOCK", swap_with_copy),
        ("database", "data/data-1", swap_with_copy),
        ("database", "data/data-1/*.sst", remove),
        ("database", "data/data-1/MANIFEST-*", remove),
        ("database", "data/data-1/CURRENT", remove),
    ],
)
def test_a_node_stops_when_a_path_loses_its_file(
    raftnode: Path, store: str, pattern: str, harm: Callable[[Path], None]
) -> None:
    with single(raftnode, store) as node:
        put(node)
        # A clean stop leaves a snapshot or a table.
        assert node.stop() == 0
        start(node)
        harm(max(node.folder.glob(pattern)))
        assert node.await_end(20) == 74
        assert "was removed, renamed, replaced or unmounted" in node.log


@needs_root
def test_a_node_stops_when_its_volume_is_unmounted(raftnode: Path) -> None:
    with single(raftnode, "log", starts=False) as node:
        with own_disk(node, 64):
            start(node)
        assert node.await_end(20) == 74


def test_the_others_go_on_and_name_the_lost_directory(raftnode: Path) -> None:
    with Cluster(raftnode, 3, store="log", arguments=OWN_VOLUME) as cluster:
        lost = cluster.await_leader()
        rename(lost.volume)
        assert lost.await_end(20) == 74
        leader = cluster.await_leader()
        put(leader)
        report = subprocess.run([raftnode, "status", "--ip", leader.address], capture_output=True, text=True)
        assert "data was removed" in " ".join(report.stdout.split())
        (lost.folder / "elsewhere").rename(lost.volume)
        start(lost)
        assert get(lost) == b"blue"


@pytest.mark.parametrize(("store", "pattern"), [("log", "snapshots/*.chunks"), ("database", "data-1/*.sst")])
def test_a_node_survives_its_own_removals(raftnode: Path, store: str, pattern: str) -> None:
    with single(raftnode, store, starts=False) as node:
        node.arguments += ["--memory-limit", "256MiB"]
        start(node)
        seen: set[Path] = set()
        with node.redis() as client:

            def has_replaced_files() -> bool:
                client.insist("SET", f"key:{random.randrange(8)}", random.randbytes(MEBIBYTE // 2))
                present = {*node.file_sizes(pattern), *node.file_sizes("consensus/*.segment")}
                seen.update(present)
                return len({path.suffix for path in seen - present}) == 2 and len(seen - present) >= 6

            eventually("segments and data files have come and gone", has_replaced_files, 180)
        assert node.stop() == 0


# Snapshots that don't fit


def leave_free(node: Node, mebibytes: int) -> None:
    size = shutil.disk_usage(node.volume).used + mebibytes * MEBIBYTE
    subprocess.run(["mount", "-o", f"remount,size={size}", node.volume], check=True)


def fill(node: Node, mebibytes: int) -> None:
    with node.redis() as client:
        for number in range(2 * mebibytes):
            client.insist("SET", f"key:{number}", random.randbytes(MEBIBYTE // 2))


def grow_log(node: Node, mebibytes: int) -> None:
    """These writes add no data, so a full node takes them."""
    with node.redis() as client:
        for _ in range(2 * mebibytes):
            client.insist("EVAL", "return redis.call('del', 'absent')", 0, bytes(MEBIBYTE // 2))


def lack_of_room(node: Node) -> list[str]:
    assert node.is_running
    return [each["what"] for each in node.status().get("problems", []) if each["code"] == "snapshot_failing"]


def key_count(node: Node) -> int:
    with node.redis() as client:
        return int(client.insist("DBSIZE").text)


@needs_root
@pytest.mark.parametrize("restarts", [False, True])
def test_a_node_drops_a_snapshot_that_does_not_fit(raftnode: Path, restarts: bool) -> None:
    with single(raftnode, "log", starts=False) as node, own_disk(node, 4_096):
        # With these sizes, the first snapshot is due after 64 MiB. On a smaller disk, it is due earlier.
        node.arguments += ["--memory-limit", "1GiB"]
        start(node)
        fill(node, 60)
        grow_log(node, 2)
        leave_free(node, 25)
        if restarts:
            node.kill()
            start(node)
        else:
            grow_log(node, 3)
        assert "no room on its disk" in eventually("the node reports it", lambda: lack_of_room(node))[0]
        eventually("the partial file is gone", lambda: not node.file_sizes("snapshots/*"))
        grow_log(node, 10)
        assert node.stop() == 0
        assert not node.file_sizes("snapshots/*")

        start(node)
        assert key_count(node) == 120
        eventually("the node reports it again", lambda: lack_of_room(node))
        leave_free(node, 200)
        eventually("the idle node makes up for the snapshot", lambda: not lack_of_room(node))
        assert sum(node.file_sizes("snapshots/*").values()) > 60 * MEBIBYTE


@needs_root
@pytest.mark.parametrize("store", STORES)
def test_a_member_drops_a_received_snapshot_that_does_not_fit(raftnode: Path, store: str) -> None:
    with Cluster(raftnode, 1, store=store, arguments=OWN_VOLUME) as cluster:
        (leader,) = cluster.nodes
        fill(leader, 12)
        assert leader.stop() == 0
        start(leader)
        late = Node(raftnode, free_ports(1)[0], cluster.folder / "late", [*leader.arguments, "--join", leader.address])
        cluster.nodes.append(late)
        with own_disk(late, 8):
            late.start()
            assert "its disk has no room" in eventually("the node reports it", lambda: lack_of_room(late))[0]
            leave_free(late, 200)
            late.await_ready()
            assert key_count(late) == 24
            assert not lack_of_room(late)


def test_a_quota_drops_snapshots_and_the_copies_for_backups(raftnode: Path) -> None:
    """The free space doesn't show a quota, so only the failed write tells."""
    with single(raftnode, "log", starts=False) as node:
        library, quota = node.folder / "failing.so", node.folder / "quota"
        source = Path(__file__).parents[1] / "Tools/faults/failing.c"
        subprocess.run(["cc", "-shared", "-fPIC", source, "-o", library], check=True)
        node.arguments[node.arguments.index("data")] = str(node.volume)
        node.arguments += ["--memory-limit", "256MiB"]
        node.environment = {
            "LD_PRELOAD": str(library),
            "FAILING_ROOT": str(node.volume),
            "FAILING_FAULT": "write:snapshots/*.chunks:3:EDQUOT:0",
            "FAILING_WHEN": str(quota),
        }
        start(node)
        quota.touch()
        fill(node, 2)
        save = [str(raftnode), "snapshot", "save", str(node.folder / "saved.snapshot"), "--ip", node.address]
        refused = subprocess.run(save, capture_output=True, text=True)
        assert refused.returncode != 0 and "disk" in refused.stderr
        grow_log(node, 16)
        eventually("the node reports it", lambda: lack_of_room(node))
        eventually("the partial files are gone", lambda: not node.file_sizes("snapshots/*"))
        quota.unlink()
        eventually("the node makes up for the snapshot", lambda: not lack_of_room(node))
        subprocess.run(save, check=True)
        node.kill()
        start(node)
        assert key_count(node) == 4


# Directories that others have touched


@pytest.mark.parametrize("store", STORES)
def test_a_new_volume_may_have_hidden_files(raftnode: Path, store: str) -> None:
    with single(raftnode, store, starts=False) as node:
        (node.volume / ".snapshot").mkdir(parents=True)
        (node.volume / ".gitkeep").touch()
        start(node)
        put(node)
        saved, restored = node.folder / "saved.snapshot", node.folder / "restored"
        subprocess.run([raftnode, "snapshot", "save", saved, "--ip", node.address], check=True)
        restored.mkdir()
        (restored / ".gitkeep").touch()
        subprocess.run([raftnode, "snapshot", "restore", saved, "--volume", restored, "--ip", node.address], check=True)
        assert (node.volume / ".gitkeep").exists() and (restored / ".gitkeep").exists()


def run_as(node: Node, raftnode: Path, user: int) -> None:
    """All users are in the group 0, as in the pods of OpenShift."""
    node.folder.parent.chmod(0o755)
    node.executable = node.folder / f"as-{user}"
    # The descriptor reaches the executable even if a directory above it is private.
    node.executable.write_text(
        f"#!/bin/sh\nexec 9<{shlex.quote(str(raftnode))}\n"
        f'exec setpriv --reuid {user} --regid 0 --clear-groups /proc/self/fd/9 "$@"\n'
    )
    node.executable.chmod(0o755)


@contextmanager
def stopped_node_of_another_user(raftnode: Path, store: str) -> Iterator[Node]:
    with single(raftnode, store, starts=False) as node:
        node.volume.mkdir()
        node.volume.chmod(0o2770)
        run_as(node, raftnode, 1_001)
        start(node)
        put(node)
        assert node.stop() == 0
        run_as(node, raftnode, 1_002)
        yield node


@needs_root
@pytest.mark.parametrize("store", STORES)
def test_another_user_starts_on_files_of_its_group(raftnode: Path, store: str) -> None:
    with stopped_node_of_another_user(raftnode, store) as node:
        subprocess.run(["chmod", "-R", "g+rwX", node.volume], check=True)
        start(node)
        assert get(node) == b"blue"
        put(node, "green")
        assert node.stop() == 0


@needs_root
@pytest.mark.parametrize(
    ("store", "private"), [("log", "."), ("log", "SYNCED"), ("log", "consensus"), ("database", "data-1")]
)
def test_another_user_is_told_to_chown(raftnode: Path, store: str, private: str) -> None:
    with stopped_node_of_another_user(raftnode, store) as node:
        subprocess.run(["chmod", "-R", "g+rwX", node.volume], check=True)
        (node.volume / private).chmod(0o700)
        message = refusal(node)
        assert "remove" not in message and "--store memory" not in message
        assert message.endswith("run as root: chown -R 1002 data\n")
        subprocess.run(["chown", "-R", "1002", node.volume], check=True)
        start(node)
        assert get(node) == b"blue"


@needs_root
def test_a_sticky_directory_takes_no_file_of_a_stranger(raftnode: Path) -> None:
    with stopped_node_of_another_user(raftnode, "log") as node:
        subprocess.run(["chmod", "-R", "g+rwX", node.volume], check=True)
        node.volume.chmod(0o1755)
        message = refusal(node)
        assert "belongs to user 1001" in message and "chown" in message and "remove" not in message


def test_no_refusal_advises_to_remove_a_guard(raftnode: Path) -> None:
    with single(raftnode, "log", starts=False) as node:
        node.arguments += ["--cluster-name", "shop"]
        start(node)
        put(node)
        assert node.stop() == 0

        synced = (node.volume / "SYNCED").rename(node.folder / "SYNCED")
        (node.volume / "SYNCED").symlink_to(synced)
        assert "remove" not in refusal(node)
        synced.replace(node.volume / "SYNCED")

        mark = (node.volume / "VOLUME").rename(node.folder / "VOLUME")
        assert "put it back" in refusal(node)
        mark.rename(node.volume / "VOLUME")

        (node.volume / "REJOIN").write_text("damaged")
        assert "remove" not in refusal(node)
        (node.volume / "REJOIN").unlink()

        node.arguments[-1] = "store"
        assert "write the new name into data/NAME" in refusal(node)
        (node.volume / "NAME").write_text("store\n")
        start(node)
        assert get(node) == b"blue"
