"""The server that the owners of a namespace see. `test_isolation.py` searches for what leaks between two."""

import base64
import json
import re
import urllib.error
import urllib.request
from pathlib import Path

import pytest
import redis
from harness.cluster import Cluster, eventually
from harness.shell import Shell

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def cluster(raftnode):
    with Cluster(raftnode, store="memory") as cluster:
        yield cluster


@pytest.fixture
def single(raftnode, tmp_path):
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        yield cluster.nodes[0], shell


def connect(node, user=None, **options):
    login = {"username": user, "password": "secret"} if user else {}
    return redis.Redis("127.0.0.1", node.port, socket_timeout=60, decode_responses=True, **login, **options)


def add_owner(cluster, name, namespace=None):
    rules = f"reset on >secret ~* &* +@all db={namespace or name} owner".split()
    connect(cluster.nodes[0]).execute_command("ACL SETUSER", name, *rules)


def listen(client, pattern):
    listener = client.pubsub()
    listener.psubscribe(pattern)
    assert listener.get_message(timeout=60)["type"] == "psubscribe"
    return listener


def received(listener):
    message = listener.get_message(timeout=60)
    return message["channel"], message["data"]


def test_the_manual_gives_two_teams_a_server_each(single):
    node, shell = single
    text = (ROOT / "Docs/operating/namespaces.md").read_text().split("## Giving each team")[1]
    assert "no admin" in shell.run("raftnode namespaces create shop", 64)
    shell.run("echo secret | raftnode user add root --role admin")
    shell.environment.update(RAFTNODE_USER="root", RAFTNODE_PASSWORD="secret")
    printed = shell.run(text.split("```sh\n")[1].split("```")[0])
    url = re.findall(r"Redis: +(.*)", printed)[0]
    assert redis.Redis.from_url(url, decode_responses=True).config_get("maxmemory") == {"maxmemory": str(256 << 20)}
    assert shell.run(re.findall(r"shell: +(.*)", printed)[0] + "; raftnode put a 1") == "done\n"
    assert "nothing was changed" in shell.run("raftnode namespaces create shop --owner other --maxmemory 1MiB", 64)
    assert "nothing was changed" in shell.run("raftnode namespaces create new --owner shop", 64)
    check, expected = re.findall(r"(?m)^Check: `(.*?)` prints `(.*?)`", text)[0]
    connect(node).set("other", 1)
    local = check.replace("-h 10.0.0.1 -p 5000", f"-h 127.0.0.1 -p {node.port}")
    assert "10.0.0.1" not in local
    assert shell.run(local).strip() == expected
    assert "add --namespace" in shell.run("echo secret | raftnode user add nobody --role owner", 64)


def test_channels_are_private_across_nodes(cluster):
    for name in ("red", "green"):
        add_owner(cluster, name)
    users = ("red", "green", None)
    clients = [connect(cluster.nodes[1], user) for user in users]
    listeners = [listen(client, "news*") for client in clients]
    for user in users:
        assert connect(cluster.nodes[2], user).publish("news", str(user)) == 1
    assert [received(listener) for listener in listeners] == [("news", str(user)) for user in users]
    assert connect(cluster.nodes[0], "red").pubsub_numpat() == 1


def test_a_numbered_namespace_is_database_0_in_notifications(cluster):
    add_owner(cluster, "seven", 7)
    admin, owner = connect(cluster.nodes[0]), connect(cluster.nodes[0], "seven")
    admin.config_set("notify-keyspace-events", "E$")
    own, all_of_them = listen(owner, "__keyevent@*"), listen(admin, "__keyevent@*")
    admin.set("foreign", 1)
    owner.set("mine", 1)
    assert received(own) == ("__keyevent@0__:set", "mine")
    assert received(all_of_them) == ("__keyevent@0__:set", "foreign")
    assert received(all_of_them) == ("__keyevent@7__:set", "mine")
    assert owner.execute_command("SELECT", 0)
    with pytest.raises(redis.ResponseError, match="an owner has only database 0"):
        owner.execute_command("SELECT", 7)


def test_statistics_count_for_the_owner_and_for_the_node(cluster):
    add_owner(cluster, "counted")
    admin, owner = connect(cluster.nodes[1]), connect(cluster.nodes[1], "counted")
    admin.config_resetstat()
    admin.setrange("foreign", 0, "x")
    owner.setrange("a", 0, "x")
    owner.set("b", 1, ex=1_000)
    owner.set("c", 1, px=1)
    eventually("the key expires", lambda: owner.info("stats")["expired_keys"] == 1)
    assert owner.info("keyspace") == {"db0": {"keys": 2, "expires": 1, "avg_ttl": 0}}
    assert owner.info("commandstats")["cmdstat_setrange"]["calls"] == 1
    assert admin.info("commandstats")["cmdstat_setrange"]["calls"] == 2
    owner.config_resetstat()
    assert "cmdstat_setrange" not in owner.info("commandstats")
    assert admin.info("commandstats")["cmdstat_setrange"]["calls"] == 2


def test_an_admin_finds_and_closes_the_clients_of_a_namespace(cluster):
    add_owner(cluster, "listed", "a=b")
    admin, owner = connect(cluster.nodes[2]), connect(cluster.nodes[2], "listed")
    own = owner.client_id()
    assert [client["id"] for client in owner.client_list()] == [str(own)]
    assert owner.client_kill_filter(_id=admin.client_id()) == 0
    assert [client["id"] for client in admin.client_list() if client.get("namespace") == "a%3db"] == [str(own)]
    assert admin.execute_command("CLIENT", "KILL", "NAMESPACE", "a=b") == 1


def test_a_subscriber_is_disconnected_when_its_user_becomes_an_owner(cluster):
    admin = connect(cluster.nodes[0])
    admin.execute_command("ACL SETUSER", "moving", "on", ">secret", "~*", "&*", "+@all", "-acl", "db=moving")
    with cluster.nodes[1].redis() as listener:
        listener.insist("AUTH", "moving", "secret")
        listener.insist("SUBSCRIBE", "news")
        admin.execute_command("ACL SETUSER", "moving", "owner")
        with pytest.raises(ConnectionError):
            listener.read()


def test_json_and_http_show_an_owner_only_its_namespace(cluster):
    add_owner(cluster, "typed")
    node = cluster.nodes[0]
    connect(node).execute_command("ACL SETUSER", "root", "on", ">secret", "~*", "&*", "+@all")
    with node.json() as admin, node.json() as client:
        admin.insist({"type": "login", "user": "root", "password": "secret"})
        admin.insist({"type": "config", "namespace": "foreign", "value": {"maxmemory": "7mb"}})
        client.insist({"type": "login", "user": "typed", "password": "secret"})
        client.insist({"type": "put", "key": "k", "value": 1})
        assert admin.insist({"type": "get", "key": "k", "namespace": "typed"})["data"]["value"] == 1
        assert client.insist({"type": "config", "namespace": "foreign"})["own"] == []
        assert client.insist({"type": "status"})["data_bytes"] == 0
        assert client.insist({"type": "get", "key": "k", "namespace": "0"})["data"]["value"] == 1
        for request in ({"type": "get", "key": "k"}, {"type": "namespace", "action": "remove"}):
            assert client.ask({**request, "namespace": "foreign"})["error"]["code"] == "forbidden"
        # The status waits for the write, and by then the connection belongs to the admin.
        requests = [{"type": "put", "key": "k", "value": 2}, {"type": "status"}]
        requests += [{"type": "ping", "auth": ["root", "secret"]}]
        client.socket.sendall("".join(json.dumps({**each, "keep": True}) + "\n" for each in requests).encode())
        assert [json.loads(client.read_line()) for _ in requests][1]["data_bytes"] == 0
    login = {"Authorization": "Basic " + base64.b64encode(b"typed:secret").decode()}
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{node.port}/health", headers=login))
