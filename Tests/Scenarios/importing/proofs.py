"""Whatever goes wrong on the way, the command's verdict is true."""

import random
import time

from comparison.commands import Commands
from harness.clients import Command, RedisClient
from harness.cluster import eventually
from harness.redis_server import FAR_FUTURE, LIBRARY, insist_all, sample

from .stage import Stage, expires_fields, same

# Writes that patterns.txt lacks, because nodes or older sources lack them, or their effect depends on time or chance.
FURTHER = """SWAPDB 0 1,PEXPIRE hash:1 30,SET str:1 5 PX 30,SPOP set:1 2,HPEXPIRE hash:2 30 FIELDS 1 a,\
XTRIM stream:1 MAXLEN ~ 1,BITOP DIFF str:1 str:1 str:2,MSETEX 2 str:1 a str:2 b EX 900000,\
XTRIM stream:2 MAXLEN 1 DELREF,SORT list:1 BY str:* GET hash:*->a ALPHA STORE list:2""".split(",")


def generate(client: RedisClient, commands: Commands, count: int, further: float = 0) -> None:
    draw = commands.random
    batch = [draw.choice(FURTHER).split() if draw.random() < further else commands.valid() for _ in range(count)]
    with client:
        # Valkey 9.1 can stall in a long pipeline with commands that block.
        for words in [*batch, ["EXEC"]]:
            client.call(*words)


def seeded(stage: Stage, seed: int = 1, rounds: int = 2) -> None:
    """Generated commands meet lag, cut connections and a killed leader, in each round."""
    (server, redis), cluster = stage.redis("--hz", 100), stage.cluster(3, "database")
    commands, draw = Commands(seed, "", expires_fields(redis)), random.Random(seed)
    relay = stage.relay(server.port)
    insist_all(redis, list(sample(150)))
    follower = stage.follow(relay.url)
    for _ in range(rounds):
        leader = cluster.await_leader()
        for fault in draw.sample(["lag", "cut", "kill", "none", "none"], 5):
            generate(server.client(), commands, 200, 0.02)
            time.sleep(draw.random() / 50)
            if fault == "lag":
                with follower.paused():
                    generate(server.client(), commands, 200, 0.02)
                    time.sleep(0.2)
            elif fault == "cut":
                relay.cut()
            elif fault == "kill":
                leader.kill()
        follower.await_verdict(redis)
        same(redis, cluster.await_leader().redis())
        leader.start()
        leader.await_ready()
    follower.stop()


def dead_leader(stage: Stage) -> None:
    """The leader dies while it gets increments, and none counts twice."""
    (server, redis), cluster = stage.redis(), stage.cluster(3)
    follower, leader = stage.follow(server.url), cluster.await_leader()
    redis.pipeline([["INCR", "counter"]] * 10_000)
    eventually("the first ones arrive", lambda: leader.redis().call("EXISTS", "counter").text == b"1")
    leader.kill()
    follower.await_verdict(redis)
    same(redis, cluster.await_leader().redis())
    assert "copied again" not in follower.errors, follower.errors


def cut_load(stage: Stage) -> None:
    """The connection to the node breaks in the middle of a long list of a file."""
    (server, redis), (relay, node) = stage.redis(), stage.relayed_node()
    redis.insist("RPUSH", "list", *range(20_000))
    pushes = []

    def cut(piece: bytes) -> bytes:
        if b"RPUSH" in piece:
            pushes.append(piece)
            if len(pushes) == 3:
                relay.cut()
        return piece

    relay.on_request = cut
    stage.run("import", server.save())
    same(redis, node)


def planted(stage: Stage) -> None:
    """Changes are falsified on their way to the node, and succeed there. The command notices each."""
    (server, redis), (relay, node) = stage.redis(), stage.relayed_node()
    bugs = {b"INCRBY": b"DECRBY", b"LPUSH": b"RPUSH", b"ZPOPMIN": b"ZPOPMAX", b"PERSIST": b"HGETALL"}

    def falsify(piece: bytes) -> bytes:
        for right, wrong in bugs.items():
            piece = piece.replace(right, wrong)
        return piece

    relay.on_request = falsify
    insist_all(redis, [["ZADD", "scores", 1, "a", 2, "b"], ["HSET", "hash", 1, 2], ["PEXPIREAT", "hash", FAR_FUTURE]])
    follower = stage.follow(server.url)
    writes = ["INCRBY counter 5", "LPUSH list a b", "ZPOPMIN scores", "PERSIST hash"]
    insist_all(redis, [write.split() for write in writes])
    follower.await_verdict(redis)
    same(redis, node)
    for key in ("counter", "list", "scores"):
        assert f'copied again: "{key}"' in follower.errors, follower.errors
    # This bug also spoils each further copy.
    bugs[b"precious"] = b"spoiled!"
    redis.insist("SET", "stubborn", "precious")
    # A key that no change has named may be from a client that has switched, so it stays.
    node.insist("SET", "foreign", 1)
    follower.await_verdict(redis, "incomplete")
    follower.stop(1)
    assert all(f'not imported: "{key}"' in follower.errors for key in ("stubborn", "foreign")), follower.errors
    assert node.insist("GET", "foreign").text == b"1"


def compare(stage: Stage) -> None:
    """--compare names each kind of difference, in small and in large values, and changes nothing."""
    (server, redis), node = stage.redis(), stage.node()
    long = [f"{number:0100000}" for number in range(50)]
    large: list[Command] = [["RPUSH", "L", *long], ["SADD", "S", *long], ["HSET", "H", *long]]
    for number, text in enumerate(long, 1):
        large += [["ZADD", "Z", number, text], ["XADD", "X", number, "f", text]]
    large += [["XGROUP", "CREATE", "X", "g", 0], ["XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", "X", ">"]]
    insist_all(redis, [*sample(150), *large, ["FUNCTION", "LOAD", LIBRARY]])
    stage.run("import", server.url)
    for source in (server.url, server.save()):
        stage.run("import", source, "--compare")
    changes = "DEL set,SET extra 1,SET scores 1,PERSIST text,PFADD count new,HEXPIRE hash 9000 FIELDS 1 a"
    changes += ",LMOVE L L LEFT RIGHT,SPOP S,HSET H a b,ZPOPMIN Z,XACK X g 1,SELECT 3,XACK stream two 1-200"
    changes += ",ZINCRBY scores:large 1 1,XSETID stream:emptied 6-6,FUNCTION FLUSH"
    writes = [change.split() for change in changes.split(",")]
    insist_all(node, writes)
    for source in (server.url, server.save()):
        output = stage.run("import", source, "--compare", status=1)
        assert all(f'"{write[1]}"' in output for write in writes if write[0] not in ("SELECT", "FUNCTION")), output
        assert "name=sample" in output and f"differences: {len(writes) - 1}\n" in output, output


def evicted(stage: Stage) -> None:
    """The cluster evicts keys after they were compared. All have an expiry, so their number proves nothing."""
    (server, redis), node = stage.redis(), stage.node()
    insist_all(redis, [["SET", number, "x" * 30_000, "EX", 90_000] for number in range(60)])
    follower = stage.follow(server.url)
    insist_all(node, [["CONFIG", "SET", "maxmemory-policy", "allkeys-random"], ["CONFIG", "SET", "maxmemory", "1mb"]])
    eventually("keys are evicted", lambda: int(node.insist("DBSIZE").text) < 60)
    follower.stop(1)
    assert "the cluster lacks it" in follower.errors, follower.errors


def early_client(stage: Stage) -> None:
    """A client switches before the command has ended. Its entry stays, and the last verdict is a new one."""
    (server, redis), node = stage.redis(), stage.node()
    redis.insist("XGROUP", "CREATE", "jobs", "group", 0, "MKSTREAM")
    follower = stage.follow(server.url)
    follower.await_verdict(redis)
    node.insist("XADD", "jobs", "*", "a", 1)
    follower.stop(1)
    assert node.insist("XLEN", "jobs").text == b"1"


SCENES = [dead_leader, cut_load, planted, compare, evicted, early_client]
