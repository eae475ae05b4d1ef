"""Running servers of each kind, and their troubles."""

import signal
import subprocess
from pathlib import Path

from harness.clients import RedisClient
from harness.cluster import eventually, free_ports
from harness.redis_server import FAR_FUTURE, LIBRARY, RedisServer, insist_all, sample

from .stage import Stage, await_info, same

# The rule that the manual gives.
RIGHTS = "~* +@read +psync +replconf +info +ping +time +select +multi +exec +command +function|list +cluster|nodes"
# The least that following needs.
FEW_RIGHTS = "~* +psync +replconf +info +multi +exec +select +dump +pexpiretime +pttl +command"


def replica(stage: Stage) -> None:
    """A replica passes on changes without saying again which database they are for."""
    (primary, redis), node = stage.redis("--repl-ping-replica-period", 1), stage.node()
    server, copy = stage.redis("--replicaof", "127.0.0.1", primary.port)
    await_info(copy, "master_link_status:up")
    insist_all(redis, [["SELECT", 3], ["SET", "balance", 10], ["WAIT", 1, 0]])
    follower = stage.follow(server.url)
    redis.insist("INCRBY", "balance", 5)
    follower.await_verdict(redis)
    same(redis, node)
    follower.stop()
    assert "copied again" not in follower.errors, follower.errors


def lost_primary(stage: Stage) -> None:
    """A replica is not safe while it hears nothing from its primary, whether it has noticed that or not."""
    (primary, redis), node = stage.redis("--repl-ping-replica-period", 3_600), stage.node()
    relay = stage.relay(primary.port)
    redis.insist("SET", "counter", 41)
    server, copy = stage.redis("--replicaof", "127.0.0.1", relay.port)
    await_info(copy, "master_link_status:up")
    relay.on_reply = lambda _: b""
    redis.insist("SET", "counter", 100)
    follower = stage.start(server.url)
    assert follower.await_state("waiting", "safe") == "waiting", "safe at 41"
    count, relay.is_refusing = len(follower.states), True
    relay.cut()
    assert follower.await_state("waiting", "safe", after=count) == "waiting"
    relay.on_reply, relay.is_refusing = lambda piece: piece, False
    redis.insist("CONFIG", "SET", "repl-ping-replica-period", 1)
    follower.await_verdict(redis)
    same(redis, node)


def two_shards(stage: Stage) -> list[tuple[RedisServer, RedisClient]]:
    """Starts a Redis Cluster with 1,000 keys."""
    buses = free_ports(2)
    (first, one), (second, two) = (stage.redis("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses)
    for epoch, (client, start) in enumerate(((one, 0), (two, 8_192)), 1):
        client.insist("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        client.insist("CLUSTER", "ADDSLOTSRANGE", start, start + 8_191)
    one.insist("CLUSTER", "MEET", "127.0.0.1", second.port, buses[1])
    count_up(one, two)
    return [(first, one), (second, two)]


def count_up(*clients: RedisClient) -> None:
    for client in clients:
        await_info(client, "cluster_state:ok", "CLUSTER", "INFO")
        client.pipeline([["INCR", f"key{number}"] for number in range(1_000)])


def strings(client: RedisClient) -> dict[bytes, bytes]:
    keys = [key.text for key in client.insist("KEYS", "*").items]
    return dict(zip(keys, (reply.text for reply in client.pipeline(["GET", key] for key in keys)), strict=True))


def as_user(server: RedisServer, rights: str) -> str:
    """Creates a user, and returns the address with its login."""
    server.client().insist("ACL", "SETUSER", "mover", "reset", "on", ">word", *rights.split())
    return server.url.replace("//", "//mover:word@")


def shards(stage: Stage) -> None:
    """One address of a Redis Cluster stands for all shards, also if a slot moves, or one shard is flushed."""
    ((first, one), (second, two)), node = two_shards(stage), stage.node()
    stage.run("import", first.url)
    assert len(strings(node)) == 1_000, f"{len(strings(node))} of 1,000 keys"
    follower = stage.follow(second.url, "--flush")
    slot = one.insist("CLUSTER", "KEYSLOT", min(strings(one))).text
    giver, taker = (client.insist("CLUSTER", "MYID").text for client in (one, two))
    two.insist("CLUSTER", "SETSLOT", slot, "IMPORTING", giver)
    one.insist("CLUSTER", "SETSLOT", slot, "MIGRATING", taker)
    for key in one.insist("CLUSTER", "GETKEYSINSLOT", slot, 100).items:
        one.insist("MIGRATE", "127.0.0.1", second.port, key.text, 0, 60_000)
    for client in (two, one):
        client.insist("CLUSTER", "SETSLOT", slot, "NODE", taker)
    count_up(one, two)
    one.insist("FLUSHALL")
    follower.await_verdict(two if one.call("GET", "mark").is_error else one)
    assert strings(node) == strings(two)
    follower.stop()
    stage.run("import", first.url, "--compare")


def shards_in_turn(stage: Stage) -> None:
    """Each primary is imported by itself: on request, or if the others can't be listed, entered or reached."""
    ((first, one), (second, two)), node = two_shards(stage), stage.node()
    own, rest = strings(one), strings(two)
    assert second.url[8:] in stage.run("import", as_user(first, RIGHTS), status=1)
    assert strings(node) == own
    stage.run("import", second.url, "--one-shard", "--flush")
    assert strings(node) == rest
    for rights in ("+psync +replconf", FEW_RIGHTS):
        node.insist("FLUSHALL")
        for server in (first, second):
            assert "one shard" in stage.run("import", as_user(server, rights), status=1)
        assert "--one-shard" in stage.run("import", as_user(first, rights), "--flush", status=64)
        stage.run("import", as_user(first, rights), "--one-shard")
        assert strings(node) == own | rest
    assert "CLUSTER NODES" in stage.run("import", as_user(first, FEW_RIGHTS), "--follow", "--flush", status=75)
    second.process.kill()
    second.process.wait()
    for options in (["--follow", "--flush"], ["--compare"], ["--flush"]):
        assert "--one-shard" in stage.run("import", first.url, *options, status=69)
    assert strings(node) == own | rest
    node.insist("FLUSHALL")
    assert second.url[8:] in stage.run("import", first.url, status=1)
    assert strings(node) == own


def few_rights(stage: Stage) -> None:
    """The user may not list keys or functions, or read values in pages. A lost key is still noticed."""
    (server, redis), (relay, node) = stage.redis(), stage.relayed_node()
    large = [f"{number:0100000}" for number in range(50)]
    insist_all(redis, [["XADD", "jobs", "*", "a", text] for text in large])
    insist_all(redis, [["XGROUP", "CREATE", "jobs", "group", 0], ["RPUSH", "large", *large]])
    insist_all(redis, [["SET", "session", 1, "PXAT", FAR_FUTURE], ["FUNCTION", "LOAD", LIBRARY], *sample(150)])
    redis.insist("SELECT", 0)
    insist_all(redis, [["SET", f"{number:0500}", 1] for number in range(3_000)])
    stage.run("import", as_user(server, "+psync +replconf"))
    same(redis, node)

    def lose_once(piece: bytes) -> bytes:
        if b"session" in piece:
            relay.on_request = lambda later: later
        return piece.replace(b"session", b"strayed")

    relay.on_request = lose_once
    url = as_user(server, FEW_RIGHTS)
    follower = stage.follow(url, "--flush")
    renamed = LIBRARY.replace("name=sample", 'NAME="other"')
    insist_all(redis, [["FUNCTION", "FLUSH"], ["FUNCTION", "LOAD", renamed], ["RPUSH", "large", 1]])
    follower.await_verdict(redis)
    same(redis, node)
    assert 'copied again: "session"' in follower.errors and 'removed: "strayed"' in follower.errors, follower.errors
    assert b"errorstat_NOPERM" in (errors := redis.insist("INFO", "errorstats").text)
    assert int(errors.split(b"NOPERM:count=")[1].split()[0]) < 300, "a refusal for each key"
    redis.insist("SWAPDB", 0, 4)
    follower.stop()
    same(redis, node)
    stage.run("import", url, "--compare")
    insist_all(node, [["SELECT", 4], ["DEL", f"{2_999:0500}"], ["LSET", "large", 7, "x"], ["FUNCTION", "FLUSH"]])
    assert "differences: 3" in stage.run("import", url, "--compare", status=1)


def wrong_shard(stage: Stage) -> None:
    """The address that one shard announces leads to the other."""
    ((first, one), (_, two)), _ = two_shards(stage), stage.node()
    relay = stage.relay(first.port)
    two.insist("CONFIG", "SET", "cluster-announce-port", relay.port)
    await_info(one, relay.address + "@", "CLUSTER", "NODES")
    assert '"one_shard":true' in stage.run("import", first.url, "--json", status=1)
    assert "another server" in stage.run("import", first.url, "--compare", status=69)


def few_forks(stage: Stage) -> None:
    """Flushes and new libraries don't make a busy source send its data each time, although it refuses to list them."""
    (server, redis), node = stage.redis(), stage.node()
    follower = stage.follow(as_user(server, FEW_RIGHTS))
    for number in range(40):
        library = f"{LIBRARY} -- {number}"
        insist_all(redis, [["FLUSHDB"], ["FUNCTION", "LOAD", "REPLACE", library], ["SET", "round", number]])
        eventually("the round arrives", lambda: node.call("GET", "round").text == redis.insist("GET", "round").text)
    follower.await_verdict(redis)
    same(redis, node)
    copies = int(redis.insist("INFO", "stats").text.split(b"sync_full:")[1].split()[0])
    assert copies < 10, f"{copies} copies"


def shared_file(stage: Stage) -> None:
    """The source offers a file that it began for another replica, before the last write."""
    (server, redis), node = stage.redis("--rdb-key-save-delay", 1_500_000), stage.node()
    insist_all(redis, [["CONFIG", "SET", "repl-diskless-sync", "no"], ["SET", "balance", 1]])
    with server.client() as other:
        other.insist("PSYNC", "?", -1)
        redis.insist("SET", "balance", 2)
        stage.run("import", server.url)
    same(redis, node)


def role_write(stage: Stage) -> None:
    """The user of the cluster may load and remove libraries, but not list them."""
    (server, redis), node = stage.redis(), stage.node()
    insist_all(node, [["ACL", "SETUSER", "root", "on", ">secret", "~*", "&*", "+@all"], ["AUTH", "root", "secret"]])
    node.insist("ACL", "SETUSER", "default", "reset", "on", "nopass", "~*", "+@all", "-function|list")
    stage.run("import", server.url, "--compare")
    redis.insist("FUNCTION", "LOAD", LIBRARY)
    follower = stage.follow(server.url)
    insist_all(redis, [["FUNCTION", "FLUSH"], ["FUNCTION", "LOAD", LIBRARY.replace("name=sample", "name=other")]])
    follower.stop()
    same(redis, node)
    assert "+function|list" in stage.run("import", server.url, "--compare", status=1)
    insist_all(node, [["ACL", "SETUSER", "default", "-scan"], ["SET", "kept", 1]])
    assert "SCAN in the cluster" in stage.run("import", server.url, "--follow", "--flush", status=75)
    assert node.insist("GET", "kept").text == b"1"


def certificate(folder: Path, name: str, *extensions: str) -> tuple[str, str]:
    """Returns the files of a certificate for localhost that signs itself, and of its key."""
    files = str(folder / f"{name}.crt"), str(folder / f"{name}.key")
    command = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name}".split()
    for extension in ("subjectAltName=DNS:localhost", *extensions):
        command += ["-addext", extension]
    subprocess.run([*command, "-out", files[0], "-keyout", files[1]], check=True, capture_output=True)
    return files


def hosted(stage: Stage) -> None:
    """The source has the certificate of an ordinary server, behind a proxy that must be told the host's name."""
    own, key = certificate(stage.folder, "own", "extendedKeyUsage=serverAuth")
    port, node, requests = free_ports(1)[0], stage.node(), []
    files = ["--tls-cert-file", own, "--tls-key-file", key, "--tls-ca-cert-file", own]
    _, redis = stage.redis("--tls-port", port, "--tls-auth-clients", "no", *files)
    redis.insist("SET", "moved", 1)

    def note(piece: bytes) -> bytes:
        requests.append(piece)
        return piece

    relay = stage.relay(port)
    relay.on_request, url = note, f"rediss://localhost:{relay.port}"
    stage.run("import", url, "--source-authority", own)
    same(redis, node)
    assert b"localhost" in requests[0]
    refusal = stage.run("import", url, "--source-authority", certificate(stage.folder, "other")[0], status=69)
    assert "not trusted" in refusal and "cluster's key" not in refusal, refusal
    refusal = stage.run("import", f"rediss://{relay.address}", "--source-authority", own, status=69)
    assert "not for 127.0.0.1" in refusal, refusal


def busy(stage: Stage) -> None:
    """The source runs a long script, and then refuses connections. The copy doesn't start again."""
    (server, redis), node = stage.redis("--busy-reply-threshold", 1), stage.node()
    relay = stage.relay(server.port)
    follower, replies = stage.follow(relay.url), bytearray()

    def note(piece: bytes) -> bytes:
        replies.extend(piece)
        return piece

    relay.on_reply = note
    with server.client() as looping:
        looping.socket.sendall(b'EVAL "while true do end" 0\r\n')
        eventually("the source is busy", lambda: b"-BUSY" in replies)
        redis.insist("SCRIPT", "KILL")
        looping.read()
    relay.is_refusing = True
    relay.cut()
    redis.insist("INCR", "counter")
    eventually("the command tries again", lambda: relay.refusals > 3 or follower.process.poll())
    relay.is_refusing = False
    follower.await_verdict(redis)
    same(redis, node)
    assert b"sync_full:1\r" in redis.insist("INFO", "stats").text


def full_buffer(stage: Stage) -> None:
    """A single copy doesn't make the source collect changes for it."""
    server, redis = stage.redis("--repl-backlog-size", 16_384, "--rdb-key-save-delay", 300_000)
    insist_all(redis, [["CONFIG", "SET", "client-output-buffer-limit", "replica 64kb 0 0"], ["SET", "key", 1]])
    node, relay = stage.node(), stage.relay(server.port)

    def flood(piece: bytes) -> bytes:
        if b"FULLRESYNC" in piece:
            insist_all(redis, [["SET", "key", "x" * 50_000]] * 10)
        return piece

    relay.on_reply = flood
    stage.run("import", relay.url)
    assert node.insist("GET", "key").text == b"1"


def crash(stage: Stage) -> None:
    """A source that comes back empty takes no key from the cluster, and its backlog isn't blamed."""
    (server, redis), (empty, _), node = stage.redis(), stage.redis(), stage.node()
    redis.insist("SET", "kept", 1)
    relay = stage.relay(server.port)
    follower = stage.follow(relay.url)
    relay.target = empty.port
    server.process.send_signal(signal.SIGKILL)
    assert follower.process.wait(120) == 75
    assert "restarted" in follower.errors and "backlog" not in follower.errors, follower.errors
    assert node.insist("GET", "kept").text == b"1"


def functions(stage: Stage) -> None:
    """A library is left from an earlier import. The user of the source has only the rights that the manual lists."""
    (server, redis), node = stage.redis(), stage.node()
    node.insist("FUNCTION", "LOAD", LIBRARY + " -- earlier")
    follower = stage.follow(as_user(server, RIGHTS), "--flush")
    redis.insist("FUNCTION", "LOAD", LIBRARY)
    follower.await_verdict(redis)
    same(redis, node)
    insist_all(redis, [["FUNCTION", "FLUSH"], ["SET", "swapped", 1], ["SWAPDB", 0, 4]])
    follower.stop()
    same(redis, node)


def high_database(stage: Stage) -> None:
    """The source doesn't tell how many databases it has. The cluster's own keys in a high one stay."""
    (server, redis), node = stage.redis("--databases", 30), stage.node()
    insist_all(redis, [["SELECT", 20], ["SET", "new", 1], ["ACL", "SETUSER", "default", "-config"]])
    insist_all(node, [["SELECT", "db20"], ["SET", "own", 1]])
    assert "database 20" in stage.run("import", server.url, "--follow", status=64)


def expiring_field(stage: Stage) -> None:
    """Valkey sends such a field only to a replica that tells its version."""
    (server, redis), node = stage.redis(), stage.node()
    insist_all(redis, [["HSET", "hash", "a", 1], ["HPEXPIREAT", "hash", FAR_FUTURE, "FIELDS", 1, "a"]])
    stage.run("import", server.url)
    same(redis, node)


def sliding_field(stage: Stage) -> None:
    """A field expires in the cluster, because the change that renews it is late."""
    (server, redis), node = stage.redis(), stage.node()
    follower = stage.follow(server.url)
    redis.transaction([["HSET", "hash", "count", 100, "other", 1], ["HEXPIRE", "hash", 3, "FIELDS", 1, "count"]])
    eventually("the time arrives", lambda: int(node.insist("HTTL", "hash", "FIELDS", 1, "count").items[0].text) > 0)
    with follower.paused():
        redis.transaction([["HINCRBY", "hash", "count", 1], ["HPEXPIREAT", "hash", FAR_FUTURE, "FIELDS", 1, "count"]])
        eventually("the field expires", lambda: node.insist("HEXISTS", "hash", "count").text == b"0")
    follower.await_verdict(redis)
    same(redis, node)


def expiries(stage: Stage) -> None:
    """A source whose keys keep expiring is quiet."""
    (server, redis), _ = stage.redis("--hz", 100), stage.node()
    insist_all(redis, [["SET", number, 1, "PX", 100 * number] for number in range(1, 1_500)])
    stage.follow(server.url).await_verdict(redis)


SCENES = [replica, lost_primary, shards, busy, full_buffer, crash, functions, high_database, expiries]
SCENES += [shards_in_turn, wrong_shard, few_rights, few_forks, shared_file, role_write, hosted]
# These need a server whose fields can expire.
NEWER_SCENES = [expiring_field, sliding_field]
