"""A command gives the whole result, or an exit status other than 0."""

import json
from pathlib import Path

from harness.cluster import Cluster, eventually
from harness.place import Place
from harness.redis_server import RedisServer
from test_failing_over import diverge, pair, put  # noqa: F401


def test_scan_prints_all_keys(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        client.insist("MSET", *range(3_000))
        place = Place(cluster)
        assert len(place.run("scan").stdout.splitlines()) == 1_500
        assert len(json.loads(place.run("scan", "--json").stdout)["data"]) == 1_500
        assert len(place.run("scan", "--limit", 7).stdout.splitlines()) == 7
        first = json.loads(place.run("scan", "--limit", 1_001, "--json").stdout)
        assert len(first["data"]) == 1_001 and first["cursor"]
        assert json.loads(place.run("scan", "none", "--json").stdout) == {"type": "scan", "data": [], "cursor": None}


def test_history_waits_for_the_latest_changes(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster:
        place = Place(cluster)
        place.start_archive("6s")
        place.await_stored()
        put(cluster.nodes[0], "late", 1)
        assert "late" in place.run("history", "late").stdout


def test_history_after_a_failover_names_the_former_archive(pair) -> None:  # noqa: F811
    cluster, main, west = pair
    place = Place(cluster)
    place.start_archive()
    for number in range(3):
        put(main, "changed", number)
    place.await_stored()
    former = f"{place.address}/{main.status()['cluster']}"
    diverge(main, west)
    folder = place.folder / west.status()["cluster"]
    eventually("the new cluster archives its log", lambda: list(folder.glob("*.end.log")))
    assert f"raftnode history {former}" in place.run("history", "changed", status=1).stderr
    assert place.run("history", former, "changed").stdout.count(" put ") == 3
    place.run("history", "--since", "now")


def test_a_shard_is_not_the_whole_redis_cluster(raftnode: Path, tmp_path: Path) -> None:
    # A file with the note of a shard, one key, and no checksum.
    (file := tmp_path / "shard.rdb").write_bytes(b"REDIS0009\xfa\x09slot-info\x010\xfe\0\0\1a\1b\xff" + bytes(8))
    shard = RedisServer("redis-server", "--cluster-enabled", "yes")
    with shard, Cluster(raftnode, 1, store="memory") as cluster:
        with shard.client() as client:
            client.insist("ACL", "SETUSER", "copier", "on", ">secret", "+psync", "+replconf")
        place = Place(cluster)
        for source in (shard.url.replace("://", "://copier:secret@"), file):
            place.run("put", "kept", 1)
            assert "--one-shard" in place.run("import", source, status=1).stderr
            assert "Nothing was written" in place.run("import", source, "--flush", status=64).stderr
            place.run("get", "kept")
            place.run("import", source, "--one-shard")
