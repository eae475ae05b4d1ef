"""What people have set up around a Redis works with a node, or the error says what to do instead.

REDIS_SERVER names another executable of Redis than `redis-server`.
"""

import os
import re
import signal
import socket
import ssl
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually
from harness.redis_server import RedisServer
from harness.shell import Shell

SERVER = os.environ.get("REDIS_SERVER", "redis-server")
PASSWORD = "hunter2"
CHECK = "raftnode --ip 127.0.0.1:5000 --check-config"
REDIS_CONF = f"""# Redis configuration file example.
bind 127.0.0.1 -::1
port 6379
timeout 300
loglevel notice
databases 16
save 3600 1
save 300 100
proc-title-template "{{title}} {{listen-addr}} {{server-mode}}"
requirepass {PASSWORD}
user app on >{PASSWORD} ~* +@all
appendonly yes
"""


@pytest.fixture
def shell(raftnode: Path, tmp_path: Path) -> Iterator[Shell]:
    with Shell(raftnode, tmp_path, []) as shell:
        yield shell


@pytest.fixture(scope="module")
def node(raftnode: Path) -> Iterator[Node]:
    """An in-memory node without users and backups."""
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.nodes[0]


def error(client: RedisClient, *words: str) -> str:
    reply = client.call(*words)
    assert reply.is_error, reply.raw
    return reply.text.decode()


def information(client: RedisClient) -> dict[str, str]:
    return dict(re.findall(r"(\w+):(.*)\r", client.insist("INFO").text.decode()))


@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [("requirepass", PASSWORD, "raftnode user add default"), ("appendonly", "yes", "--store memory")],
)
def test_a_directive_gets_the_same_advice_everywhere(
    shell: Shell, node: Node, name: str, value: str, advice: str
) -> None:
    with node.redis() as client:
        errors = [error(client, "CONFIG", "SET", name, value)]
    for script in (
        f"raftnode --{name} {value}",
        f"{CHECK} --{name}={value}",
        f"echo '{name.upper()} = {value}' > file; {CHECK} --config file",
        f"echo '{name} {value}' > file; {CHECK} --provision file",
        f"echo 'config set {name} {value}' > file; {CHECK} --provision file",
        f"raftnode config set {name} {value} --ip {node.address}",
        f"RAFTNODE_{name.upper()}={value} {CHECK}",
    ):
        errors.append(shell.run(script, status=64))
    for text in errors:
        assert advice in text and PASSWORD not in text


def test_one_error_covers_a_whole_redis_conf(shell: Shell) -> None:
    (shell.folder / "redis.conf").write_text(REDIS_CONF)
    text = shell.run(f"{CHECK} --config redis.conf", status=64)
    named = [name for line in text.splitlines()[1:] for name in line.split(":")[0].strip().split(", ")]
    assert named == "bind port timeout save proc-title-template requirepass user appendonly".split()
    assert "redis.conf:2" in text and PASSWORD not in text
    assert "--ip HOST:PORT" in shell.run(f"{CHECK} --provision redis.conf", status=64)
    text = shell.run(f"grep ^user redis.conf > users.acl; {CHECK} --provision users.acl", status=64)
    assert "ACL SETUSER" in text and PASSWORD not in text
    assert "--config FILE" in shell.run("raftnode redis.conf", status=64)
    assert "CONFIG SET timeout" in shell.run(f"{CHECK} --timeout 0", status=64)
    # These are options too.
    shell.run(f"printf 'timeout 3\\nloglevel notice\\nmaxclients 9\\nmaxmemory 1gb' > file; {CHECK} --config file")


def test_every_directive_of_redis_has_advice_that_names_real_options(shell: Shell) -> None:
    with RedisServer(SERVER) as server, server.client() as client:
        names = {item.text.decode() for item in client.insist("CONFIG", "GET", "*").items[::2]}
    options = set(re.findall(r"--([a-z-]+)", shell.run("raftnode run --help"))) | {"role", "password-file"}
    text = shell.run(f"{CHECK} --{' --'.join(names - options)}", status=64)
    named = {name for line in text.splitlines()[1:] for name in line.split(":")[0].strip().split(", ")}
    assert named == names - options
    assert set(re.findall(r"--([a-z-]+)", text)) <= options


def test_an_unchanged_setting_may_stand_beside_one_of_the_cluster(node: Node) -> None:
    with node.redis() as client:
        client.insist("CONFIG", "SET", "save", "", "maxmemory-policy", "allkeys-lru", "appendonly", "no")
        assert information(client)["maxmemory_policy"] == "allkeys-lru"


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("BGSAVE", "raftnode backup schedule"),
        ("SAVE", "raftnode backup schedule"),
        ("LASTSAVE", "raftnode backup schedule"),
        ("SHUTDOWN NOSAVE", "SIGTERM"),
        ("BGREWRITEAOF", "BGSAVE"),
        ("FAILOVER", "raftnode transfer"),
        ("CLUSTER MEET 127.0.0.1 1", "--peers"),
        ("SENTINEL CKQUORUM mymaster", "/readyz"),
        (f"MIGRATE 127.0.0.1 1 key 0 1 AUTH {PASSWORD}", "DUMP"),
    ],
)
def test_a_command_of_a_script_gets_advice(node: Node, line: str, advice: str) -> None:
    with node.redis() as client:
        text = error(client, *line.split())
    assert text.startswith("ERR ") and advice in text and PASSWORD not in text


def test_a_backup_script_works_on_every_node(raftnode: Path, shell: Shell) -> None:
    place = shell.folder / "backups"
    place.mkdir()
    with Cluster(raftnode) as cluster:
        first = cluster.nodes[0]
        shell.run(f"raftnode backup schedule file://{place} --log-lag off --ip {first.address}")
        with first.redis() as client:
            eventually("the first backup is complete", lambda: int(client.insist("LASTSAVE").text))
        for node, line in zip(cluster.nodes, ("BGSAVE", "BGSAVE SCHEDULE", "SAVE"), strict=True):
            with node.redis() as client:
                client.insist("SET", "line", f"<{line}>")
                before, reply, state = client.pipeline([["LASTSAVE"], line.split(), ["INFO", "persistence"]])
                assert reply.text == (b"OK" if line == "SAVE" else b"Background saving started")
                assert (b"rdb_bgsave_in_progress:1" in state.text) == (line != "SAVE")
                eventually("the backup ends", lambda: information(client)["rdb_bgsave_in_progress"] == "0")
                saved, fields = client.insist("LASTSAVE").text, information(client)
                assert int(saved) > int(before.text)
                assert (fields["rdb_last_save_time"], fields["rdb_last_bgsave_status"]) == (saved.decode(), "ok")
            newest = shell.run(f"raftnode backup list file://{place}").split()[-1]
            assert f"<{line}>".encode() in Path(newest.removeprefix("file://")).read_bytes()

        with first.redis() as client:
            assert error(client, "BGSAVE", "NOW") == "ERR syntax error"
            assert b"not allowed in transactions" in client.pipeline([["MULTI"], ["BGSAVE"], ["DISCARD"]])[1].text
            place.rename(shell.folder / "moved")
            place.touch()
            assert "the backup failed at" in error(client, "SAVE")
            fields = information(client)
            assert (fields["rdb_bgsave_in_progress"], fields["rdb_last_bgsave_status"]) == ("0", "err")
            assert client.insist("LASTSAVE").text == saved
            place.unlink()
            place.mkdir()
            client.insist("SAVE")
            assert information(client)["rdb_last_bgsave_status"] == "ok"


def test_a_backup_needs_its_permission_and_resumes_no_restored_schedule(raftnode: Path, shell: Shell) -> None:
    with Cluster(raftnode, 1) as cluster, cluster.nodes[0].redis() as client:
        shell.environment["RAFTNODE_ADDRS"] = cluster.nodes[0].address
        shell.run("mkdir backups; raftnode backup schedule file://$PWD/backups; raftnode snapshot save saved")
        eventually("the first backup is complete", lambda: int(client.insist("LASTSAVE").text))
        shell.run("echo secret | raftnode user add app --role write")
        client.insist("ACL", "SETUSER", "cron", "on", ">secret", "+bgsave", "+lastsave")
        shell.run("echo secret | raftnode user add root --role admin")
        shell.run("RAFTNODE_PASSWORD=secret raftnode user remove default --user root")
        client.insist("AUTH", "app", "secret")
        for command in ("SAVE", "BGSAVE", "LASTSAVE"):
            assert error(client, command).startswith("NOPERM")
        client.insist("AUTH", "cron", "secret")
        before = client.insist("LASTSAVE").text
        client.insist("BGSAVE")
        eventually("LASTSAVE changes", lambda: client.insist("LASTSAVE").text != before)
    with Cluster(raftnode, 1, starts=False) as copy:
        shell.run(f"raftnode snapshot restore saved --volume {copy.nodes[0].volume} --ip {copy.nodes[0].address}")
        copy.start()
        with copy.nodes[0].redis() as client:
            assert "paused" in error(client, "BGSAVE")
            assert information(client)["rdb_bgsave_in_progress"] == "0"


def test_a_certificate_and_its_key_are_renewed_as_two_files(raftnode: Path, shell: Shell) -> None:
    shell.run("""raftnode key new key
        for name in first second third; do
          mkdir $name; raftnode key node 127.0.0.1 $name.example --key key > $name/both.pem
          openssl x509 -in $name/both.pem -out $name/tls.crt; openssl pkey -in $name/both.pem -out $name/tls.key
        done
        raftnode key authority key > ca.crt; ln -s first ..data; ln -s ..data/tls.crt ..data/tls.key .""")
    files = {"certificate": "tls.crt", "certificate-key": "tls.key", "authority": "ca.crt"}
    arguments = [f"--{option}={shell.folder / name}" for option, name in files.items()]
    context = ssl.create_default_context(cafile=shell.folder / "ca.crt")
    with Cluster(raftnode, 1, arguments=[*arguments, "--plain-clients", "local"]) as cluster:
        (node,) = cluster.nodes

        def shown() -> str:
            with socket.create_connection(("127.0.0.1", node.port), 30) as plain:
                with context.wrap_socket(plain, server_hostname="127.0.0.1") as client:
                    return str(client.getpeercert())

        def change(script: str, expected: str) -> None:
            known = len(node.log)
            shell.run(script)
            assert node.process
            node.process.send_signal(signal.SIGHUP)
            eventually(f"the node logs '{expected}'", lambda: expected in node.log[known:])

        assert "first.example" in shown()
        change("ln -s second new; mv -T new ..data", "new certificates are in use")
        assert "second.example" in shown()
        change("cp third/tls.key second", "the private key does not match")
        assert "second.example" in shown()
        change("cp third/tls.crt second", "new certificates are in use")
        assert "third.example" in shown()
        shell.environment["RAFTNODE_ADDRS"] = node.address
        status = f"raftnode status {' '.join(arguments)} || true"
        eventually("the problem is gone", lambda: "No problems found" in shell.run(status))
        shell.run("""export RAFTNODE_CERTIFICATE=tls.crt RAFTNODE_CERTIFICATE_KEY=tls.key RAFTNODE_AUTHORITY=ca.crt
            raftnode status""")

    check = f"{CHECK} --authority ca.crt --certificate"
    shell.run(f"{check} first/both.pem --certificate-key first/both.pem")
    shell.run(f"openssl x509 -in tls.crt -outform DER -out tls.der; {check} tls.der --certificate-key tls.key")
    assert "add --certificate-key" in shell.run(f"{check} tls.crt", status=64)
    assert "--certificate-key" in shell.run(f"{check} tls.crt --key tls.key", status=64)
    assert "holds no private key" in shell.run(f"{check} tls.key --certificate-key tls.crt", status=64)
    assert "requires --certificate" in shell.run(f"{CHECK} --certificate-key tls.key", status=64)


def test_a_node_without_its_volume_is_no_master(raftnode: Path, shell: Shell) -> None:
    def roles(node: Node, ping: bytes = b"PONG") -> tuple[str, bytes, bytes]:
        with node.redis() as client:
            assert client.call("PING").text.split()[0] == ping
            hello = [item.text for item in client.insist("HELLO").items]
            return information(client)["role"], client.insist("ROLE").items[0].text, hello[hello.index(b"role") + 1]

    with Cluster(raftnode) as cluster:
        for node in cluster.nodes:
            assert roles(node) == ("master", b"master", b"master")
        lost = cluster.nodes[0]
        lost.kill()
        lost.volume.rename(lost.folder / "lost")
        lost.start()
        eventually("the cluster has refused the node", lambda: lost.status().get("join_obstacle"))
        assert roles(lost, b"LOADING") == ("slave", b"slave", b"replica")
        shell.run(f"raftnode member replace {lost.address} {lost.address} --ip {cluster.nodes[1].address}")
        lost.await_ready()
        assert roles(lost) == ("master", b"master", b"master")


def test_a_redis_cannot_replicate_but_tools_get_the_file(node: Node, shell: Shell) -> None:
    with RedisServer(SERVER) as server, server.client() as replica, node.redis() as client:
        client.insist("SET", "ours", 1)
        replica.insist("SET", "theirs", 1)
        start = time.monotonic()
        replica.insist("REPLICAOF", "127.0.0.1", node.port)

        def refusals() -> int:
            assert replica.insist("EXISTS", "ours").text == b"0", "Redis got a copy"
            return (server.folder / "log").read_text().count("raftnode export")

        eventually("Redis has logged three refusals", lambda: refusals() >= 3)
        replica.insist("REPLICAOF", "NO", "ONE")
        attempts, lines = refusals(), node.log.count("raftnode export")
        seconds = time.monotonic() - start
        assert attempts <= seconds + 3 and 1 <= lines <= seconds / 10 + 1
        assert replica.insist("GET", "theirs").text == b"1"
        # Some tools try PSYNC first.
        assert "raftnode export" in error(client, "PSYNC", "?", "-1")
        client.send([["SYNC"]])
        assert client.read_line().startswith(b"$")
    shell.run(f"redis-cli -p {node.port} --rdb dump.rdb")
    with RedisServer(SERVER, file=shell.folder / "dump.rdb") as server, server.client() as loaded:
        assert loaded.insist("GET", "ours").text == b"1"
