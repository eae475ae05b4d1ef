"""A team within its limit keeps its data, whatever the others store."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from harness.cluster import Cluster, Node, eventually
from harness.shell import Shell

MIB = 1 << 20
VALUE = b"v" * (32 << 10)
# So many values take 7.5 of a team's 8 MiB.
COUNT = 240


@contextmanager
def teams(raftnode: Path, directory: Path, store: str = "memory", count: int = 1) -> Iterator[tuple[Node, Shell]]:
    """Yields a node of a cluster of 24 MiB, in which the cache 1 and the sessions 2 have 8 MiB each."""
    with (
        Cluster(raftnode, count, store=store, arguments=["--data-bytes-max", "24MiB"]) as cluster,
        Shell(raftnode, directory, [node.port for node in cluster.nodes]) as shell,
    ):
        shell.run("""
            raftnode config set maxmemory-policy allkeys-lru --namespace 1
            for number in 1 2; do raftnode config set maxmemory 8MiB --namespace $number; done
        """)
        yield cluster.nodes[-1], shell


def connect(node: Node, database: int = 0, user: str | None = None) -> redis.Redis:
    password = "secret" if user else None
    return redis.Redis("127.0.0.1", node.port, database, username=user, password=password, socket_timeout=60)


def fill(client: redis.Redis, count: int, prefix: str = "k") -> int:
    """Stores values until one is rejected, and returns their number."""
    for number in range(count):
        try:
            client.set(f"{prefix}{number}", VALUE)
        except redis.OutOfMemoryError:
            return number
    return count


def problems(shell: Shell) -> dict[str, str]:
    status = json.loads(shell.run("raftnode status --json || true"))
    return {each["code"]: each["what"] for each in status["troubles"]}


def add_owner(node: Node, name: str) -> redis.Redis:
    connect(node).execute_command("ACL SETUSER", name, *f"on >secret ~* &* +@all db={name} owner".split())
    return connect(node, user=name)


@pytest.mark.parametrize(("store", "count"), [("memory", 1), ("database", 3)])
def test_a_namespace_without_a_limit_takes_nothing_from_teams(
    raftnode: Path, tmp_path: Path, store: str, count: int
) -> None:
    with teams(raftnode, tmp_path, store, count) as (node, shell):
        cache, sessions, third = (connect(node, number) for number in (1, 2, 3))
        assert fill(cache, COUNT // 2) == COUNT // 2
        assert COUNT < fill(third, 1000) < 260
        with pytest.raises(redis.OutOfMemoryError, match="limits of other namespaces reserve"):
            third.set("more", 1)
        assert (fill(sessions, COUNT), fill(cache, COUNT)) == (COUNT, COUNT)
        assert "are rejected" in eventually("status warns", lambda: problems(shell).get("namespace_unlimited"))
        assert (cache.dbsize(), sessions.dbsize()) == (COUNT, COUNT)
        assert third.delete("k0", "k1") == 2 and third.set("more", 1)


def test_every_kind_of_write_finds_its_reserved_room_and_no_other(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, _):
        sessions, third = connect(node, 2), connect(node, 3)
        assert fill(third, 1000) < 1000
        assert sessions.eval("return redis.call('INCR', 'a')", 0) == 1
        assert sessions.pipeline().incr("a").rpush("list", 1).execute() == [2, 1]
        assert sessions.set("long", bytes(3 * MIB))
        for words in (["MOVE", "a", 3], ["COPY", "a", "a", "DB", 3]):
            with pytest.raises(redis.OutOfMemoryError):
                sessions.execute_command(*words)
        with node.redis() as client:
            lines = ["MULTI", "SELECT 2", "INCR a", "EXEC", "SET b 1", "SELECT 3", "SET b 1"]
            replies = client.pipeline(line.split() for line in lines)
            assert [reply.is_error for reply in replies] == [False] * 6 + [True]
        with node.json() as client:
            put = {"type": "put", "key": "json", "value": 1}
            client.insist({**put, "namespace": "2"})
            client.insist({"type": "batch", "ops": [{**put, "namespace": "2"}]})
            mixed = {"type": "batch", "ops": [{**put, "namespace": name} for name in "23"]}
            for request in ({**put, "namespace": "3"}, mixed):
                assert client.ask(request)["error"]["code"] == "data_full"
        assert (sessions.get("a"), third.exists("a", "b", "json")) == (b"3", 0)


@pytest.mark.parametrize("database", [2, 3])
def test_a_script_that_deletes_first_takes_no_reserved_room(raftnode: Path, tmp_path: Path, database: int) -> None:
    script = "redis.call('LPOP', 'jobs') redis.call('SELECT', 3) return redis.call('SET', ARGV[1], ARGV[2])"
    with teams(raftnode, tmp_path) as (node, _):
        worker, third = connect(node, database), connect(node, 3)
        worker.rpush("jobs", *range(2000))
        assert fill(third, 1000) < 1000
        done = 0
        with pytest.raises(redis.OutOfMemoryError, match="limits of other namespaces reserve"):
            while done < 2000:
                worker.eval(script, 0, f"result{done}", VALUE)
                done += 1
        # The margin holds about 32 values.
        assert 20 < done < 40 and worker.llen("jobs") == 2000 - done
        assert worker.eval("return redis.call('DEL', 'jobs')", 0) == 1
        assert [fill(connect(node, number), COUNT) for number in (1, 2)] == [COUNT, COUNT]
        assert connect(node, 1).dbsize() == COUNT


def test_data_full_says_that_limits_reserve_room(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, shell):
        shell.run("raftnode config reset --namespace 1 && raftnode config reset --namespace 2")
        assert fill(connect(node, 3), 1000) < 1000
        shell.run("raftnode config set maxmemory 8MiB --namespace 2")
        assert "except into room" in eventually("status warns", lambda: problems(shell).get("data_full"))
        with node.json() as client:
            put = {"type": "put", "key": "json", "value": 1}
            client.insist({**put, "namespace": "2"})
            assert "maxmemory of other namespaces" in client.ask({**put, "namespace": "3"})["error"]["message"]


def test_a_cache_without_a_limit_evicts_only_its_own_keys(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, shell):
        shell.run("raftnode config reset maxmemory-policy -n 1 && raftnode config set maxmemory-policy allkeys-lru")
        cache, third = connect(node, 1), connect(node, 3)
        assert (fill(cache, COUNT), fill(third, 1000)) == (COUNT, 1000)
        eventually("the third keeps to the rest", lambda: third.dbsize() <= 256)
        assert cache.dbsize() == COUNT and third.dbsize() > 200


def test_a_limit_holds_although_its_room_was_taken_before(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, shell):
        shell.run("raftnode config reset --namespace 2")
        assert fill(connect(node, 3), 1000) > 2 * COUNT
        shell.run("raftnode config set maxmemory 8MiB --namespace 2")
        assert [fill(connect(node, number), COUNT) for number in (1, 2)] == [COUNT, COUNT]
        assert connect(node, 1).dbsize() == COUNT


def test_only_an_admin_who_insists_raises_limits_beyond_the_capacity(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, shell):
        refusal = shell.run("! raftnode config set maxmemory 17MiB --namespace 2")
        assert all(part in refusal for part in ("25MiB", "24MiB", "--force"))
        assert shell.run("raftnode config get maxmemory --namespace 2") == "8MiB\n"
        shell.run("raftnode config set maxmemory 20MiB --namespace 2 --force")
        what = eventually("status warns", lambda: problems(shell).get("limits_exceed_capacity"))
        assert "reserve nothing" in what
        shell.run("raftnode config set maxmemory 19MiB --namespace 2")
        assert fill(connect(node, 3), 1000) > 3 * COUNT


def test_scripts_stay_within_the_limit_of_their_team(raftnode: Path, tmp_path: Path) -> None:
    with teams(raftnode, tmp_path) as (node, shell):
        shell.run("raftnode config set maxmemory 1MiB --namespace shop")
        shop = add_owner(node, "shop")
        for number in range(45):
            shop.script_load(f"return {number} --{'x' * 100_000}")
        with node.json() as client:
            assert client.insist({"type": "status"})["data_bytes"] < 1.1 * MIB
        eventually("they count", lambda: shop.info("memory")["used_memory"] > 500_000)
        assert fill(shop, 100) < 20
        assert shop.evalsha(shop.script_load("return redis.call('DEL', 'k0')"), 0) == 1


@pytest.mark.parametrize("store", ["memory", "database"])
def test_scripts_of_a_team_without_a_limit_stay_within_the_cluster(raftnode: Path, tmp_path: Path, store: str) -> None:
    with teams(raftnode, tmp_path, store) as (node, _):
        shop = add_owner(node, "shop")
        assert fill(shop, COUNT) == COUNT
        digests = [shop.script_load(f"return {number} --{'x' * 100_000}") for number in range(40)]
        assert 0 < sum(shop.script_exists(*digests)) < 8
        assert shop.evalsha(shop.script_load("return redis.call('DEL', 'k0')"), 0) == 1
