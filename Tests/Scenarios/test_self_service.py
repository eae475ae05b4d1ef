"""What a team does with only its owner's login and the manual. `SelfServiceTests` has the rules of the log."""

import json
import os
import re
import sys
from pathlib import Path

import pytest
from harness.cluster import Cluster, eventually, free_ports
from harness.redis_server import RedisServer, contents, insist_all, sample
from harness.shell import Shell

ROOT = Path(__file__).parents[2]
SERVER = os.environ.get("REDIS_SERVER", "redis-server")
ADMIN = {"RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "secret"}


@pytest.fixture(scope="module")
def node(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        with cluster.nodes[0].redis() as client:
            client.insist("ACL", "SETUSER", "root", "on", ">secret", "~*", "&*", "+@all")
        yield cluster.nodes[0]


@pytest.fixture
def shell(raftnode, node, tmp_path):
    with Shell(raftnode, tmp_path, [node.port]) as shell:
        shell.environment.update(ADMIN)
        yield shell


def become_owner(shell, name):
    shell.run(f"echo secret | raftnode namespaces create {name} --maxmemory 8MiB --password-file -")
    shell.environment["RAFTNODE_USER"] = name


def logged_in(node, user, password="secret"):
    client = node.redis()
    client.insist("AUTH", user, password)
    return client


def texts(reply):
    return [item.text.decode() for item in reply.items]


def test_with_the_command(shell, node):
    become_owner(shell, "shop")
    shell.run("echo new | raftnode user password shop")
    shell.environment["RAFTNODE_PASSWORD"] = "new"
    shell.run("raftnode put a 1; echo word | raftnode user add shop.reports --role read")
    assert [line.split()[0] for line in shell.run("raftnode user list").splitlines()[1:]] == ["shop", "shop.reports"]
    with logged_in(node, "shop.reports", "word") as reader:
        assert reader.insist("GET", "a").text == b"1"
        assert reader.call("SET", "a", 2).is_error and reader.call("ACL", "SETUSER", "shop.x").is_error
        assert b"used_cpu" not in reader.insist("INFO").text
    for name, value in (("maxmemory-policy", "allkeys-lru"), ("notify-keyspace-events", "xE"), ("keep-versions", "3")):
        assert "of namespace shop is now" in shell.run(f"raftnode config set {name} {value}")
        assert shell.run(f"raftnode config get {name}") == value + "\n"
    shell.run("raftnode config reset keep-versions; raftnode user remove shop.reports")
    for script, words in [
        ("raftnode config set maxmemory 1GiB", "may change only"),
        ("raftnode config reset", "may change only"),
        ("raftnode config set maxmemory-policy allkeys-lru -n blog", "only for its namespace"),
        ("echo word | raftnode user add reports --role read", "shop.worker"),
        ("echo word | raftnode user add shop.root --role admin", "only the roles"),
        ("raftnode user remove root", "no such user"),
        ("raftnode namespaces create more", "admin"),
    ]:
        assert words in shell.run(f"if ({script}); then exit 1; fi"), script
    assert shell.run("raftnode config get maxmemory") == "8MiB\n"


def test_a_refusal_names_the_teams_namespace(shell):
    become_owner(shell, "wiki")
    shell.run("echo secret | raftnode user add wiki.reader --role read")
    shell.environment["RAFTNODE_USER"] = "wiki.reader"
    for words in ("put a 1", "lock a -- true"):
        assert 'in your namespace "wiki"' in shell.run(f"raftnode {words}", 75)
    assert 'in --namespace "blog"' in shell.run("raftnode get a -n blog", 75)


def test_with_redis(shell, node):
    become_owner(shell, "blog")
    with logged_in(node, "blog") as owner, logged_in(node, "blog") as listener, logged_in(node, "root") as admin:
        owner.insist("ACL", "SETUSER", "blog", "resetpass", ">new")
        owner.insist("ACL", "SETUSER", "blog.cron", "reset", "on", ">word", "~jobs:*", "+@all")
        assert texts(owner.insist("ACL", "USERS")) == ["blog", "blog.cron"]
        assert b"db=blog owner" in admin.insist("ACL", "LIST").items[1].text
        assert owner.insist("ACL", "GETUSER", "root").raw == b"$-1\r\n"
        assert owner.call("ACL", "SETUSER", "root", "<secret").raw == owner.call("ACL", "SETUSER", "none", "<x").raw
        for rule in "noowner", "db=shop", "nopass":
            assert owner.call("ACL", "SETUSER", "blog.cron", rule).is_error, rule
        assert owner.insist("ACL", "DELUSER", "root", "blog.cron").text == b"1"

        before = admin.insist("CONFIG", "GET", "*").raw
        owner.insist("CONFIG", "SET", "notify-keyspace-events", "E$", "maxmemory", 8 << 20, "keep-versions", 2)
        assert texts(owner.insist("CONFIG", "GET", "notify-*", "keep-*"))[1::2] == ["$E", "2"]
        listener.insist("SUBSCRIBE", "__keyevent@0__:set")
        owner.insist("SET", "heard", 1)
        assert texts(listener.read())[2] == "heard"
        for pair in (("maxmemory", 0), ("timeout", 1), ("hz", 1, "keep-versions", 9), ("proto-max-bulk-len", "1mb")):
            assert owner.call("CONFIG", "SET", *pair).text.startswith(b"NOPERM"), pair
            assert owner.pipeline([["MULTI"], ["CONFIG", "SET", *pair], ["EXEC"]])[-1].text.startswith(b"EXECABORT")
        assert b"must be one of" in owner.call("CONFIG", "SET", "maxmemory-policy", "some").text
        assert admin.insist("CONFIG", "GET", "*").raw == before


def test_an_export_has_what_an_admins_has(shell, node):
    become_owner(shell, "kept")
    with logged_in(node, "kept") as owner, logged_in(node, "root") as admin:
        admin.insist("SET", "foreign", 1)
        insist_all(owner, [words for words in sample(200) if words[0] != "SELECT"])
        owner.insist("JSON.SET", "document", "$", '{"a":1.50}')
    shell.run("raftnode export own.rdb --json-as-strings")
    assert "its own namespace" in shell.run("raftnode export other.rdb --namespace shop", 64)
    shell.run("raftnode export admin.rdb --json-as-strings --namespace kept --user root")
    found = []
    for name in "own.rdb", "admin.rdb":
        with RedisServer(SERVER, file=shell.folder / name) as server, server.client() as client:
            assert client.insist("GET", "document").text == b'{"a":1.50}'
            found.append(contents(client))
    assert found[0] == found[1]
    with logged_in(node, "kept") as owner:
        insist_all(owner, [["BF.ADD", "filter", 1], ["HSET", "h", "a", 1], ["HEXPIRE", "h", 999, "FIELDS", 1, "a"]])
    output = shell.run("raftnode export partial.rdb", 1)
    assert "Bloom filter" in output and "expiry times of its fields" in output and "1 JSON document" in output
    shell.run("raftnode import partial.rdb --into again --user root || test $? = 1")
    assert shell.run("raftnode get document -n again --user root") == '{"a":1.50}\n'


@pytest.mark.parametrize(
    "name", ["münchen", "east wing", "a,b", "2024", "x" * 1024, r"a\x20b"], ids=lambda text: text[:9]
)
def test_one_rule_for_names(shell, node, name):
    shell.environment.update(NAME=name, OWNER=f"owner{len(name)}{ord(name[0])}")
    shell.run('echo secret | raftnode namespaces create "$NAME" --owner $OWNER --maxmemory 1MiB --password-file -')
    shell.run('raftnode put a 1 -n "$NAME"; echo secret | raftnode user add r$OWNER --role read --namespace "$NAME"')
    # A new role keeps the namespace, which the command reads from the user's rules.
    shell.run("echo secret | raftnode user add r$OWNER --role write")
    for user in shell.environment["OWNER"], "r" + shell.environment["OWNER"]:
        with logged_in(node, user) as client:
            assert client.insist("GET", "a").text == b"1"
    assert json.loads(shell.run("raftnode export a.rdb --user $OWNER --json"))["keys"] == 1
    assert len(json.loads(shell.run('raftnode namespaces remove "$NAME" --yes --json 2>notes'))["users"]) == 2


APPLICATION = """
import os
from celery import Celery
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
app = Celery("application")
app.config_from_object("django.conf:settings", namespace="CELERY")

@app.task
def remember(key):
    from django.core.cache import cache
    cache.set(key, "from the worker")
    return key
"""
CLIENT = """
import sys
from django.core.cache import cache
from application import remember
print(cache.get(remember.delay(sys.argv[1]).get(timeout=90)))
"""


def test_an_owner_sees_the_real_store_and_is_not_told_to_add_an_admin(raftnode):
    with Cluster(raftnode, 1, store="log") as cluster, cluster.nodes[0].redis() as admin:
        admin.insist("ACL", "SETUSER", "shop", "on", ">secret", "~*", "&*", "+@all", "db=shop", "owner")
        with cluster.nodes[0].json() as owner:
            owner.insist({"type": "login", "user": "shop", "password": "secret"})
            status, refusal = (json.dumps(owner.ask({"type": name})) for name in ("status", "snapshot"))
    assert '"store": "log"' in status and '"store": "database"' not in status
    assert "ask the namespace's owner" in refusal and "user add" not in refusal


def test_django_and_celery_survive_a_failover_with_the_settings_of_the_manual(raftnode, tmp_path):
    ports = free_ports(3)
    with Shell(raftnode, tmp_path, ports) as shell:
        shell.run("raftnode key new key; raftnode key authority key > ca.pem")
        options = ["--key", str(tmp_path / "key")]
        cluster = Cluster(raftnode, store="memory", arguments=options, ports=ports, starts=False)
        with cluster:
            for node in cluster.nodes:
                node.start()
            shell.run("until raftnode status --key key; do sleep 0.2; done")
            shell.run("echo secret | raftnode user add root --role admin --key key")
            (tmp_path / "password").write_text("p@ss/w:rd\n")
            assert "rediss://shop:PASSWORD@" in shell.run(
                "raftnode namespaces create shop --key key --password-file password"
            )
            leader = json.loads(shell.run("raftnode status --key key --json"))["leader"]

            text = (ROOT / "Docs/operating/failover.md").read_text().split("### Django and Celery as an owner")[1]
            nodes = f"NODES = {[('127.0.0.1', port) for port in ports]}"
            settings = re.sub(r"NODES = .*", nodes, text.split("```python\n")[1].split("```")[0])
            for name, code in (("settings", settings), ("application", APPLICATION), ("client", CLIENT)):
                (tmp_path / f"{name}.py").write_text(code)
            shell.environment["RAFTNODE_PASSWORD"] = "p@ss/w:rd"
            worker = shell.start(f"exec {sys.executable} -m celery -A application worker --pool solo -l info >log 2>&1")

            def count(words):
                assert worker.poll() is None, shell.lines("log")
                return sum(words in line for line in shell.lines("log"))

            eventually("the worker is ready", lambda: count(" ready."))
            assert shell.run(f"{sys.executable} client.py before") == "from the worker\n"
            next(node for node in cluster.nodes if node.address == leader).kill()
            eventually("the worker has connected again", lambda: count("Connected to sentinel") > 1)
            assert shell.run(f"{sys.executable} client.py after") == "from the worker\n"
