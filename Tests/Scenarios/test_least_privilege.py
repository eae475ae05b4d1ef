"""No command widens a user unless it is told to, and no advice asks for more permissions than the task needs."""

from contextlib import contextmanager

import pytest
from harness.cluster import Cluster, eventually
from harness.shell import Shell


@contextmanager
def with_admin(raftnode, directory):
    """A node with the admin `root`, as whom the shell logs in."""
    with (
        Cluster(raftnode, 1) as cluster,
        Shell(raftnode, directory, [cluster.nodes[0].port]) as shell,
    ):
        shell.run("echo secret | raftnode user add root --role admin")
        shell.environment.update(RAFTNODE_USER="root", RAFTNODE_PASSWORD="secret")
        yield cluster.nodes[0], shell


@pytest.fixture
def single(raftnode, tmp_path):
    with with_admin(raftnode, tmp_path) as pair:
        yield pair


def set_user(node, name, rules):
    with node.redis() as client:
        client.insist("AUTH", "root", "secret")
        client.insist("ACL", "SETUSER", name, *rules.split())


def row(shell, name):
    return next(line.split() for line in shell.run("raftnode user list").splitlines() if line.split()[0] == name)


def may(node, password, *words):
    with node.redis() as client:
        return not any(client.call(*each).raw.startswith(b"-") for each in (("AUTH", "app", password), words))


def without_login(node, *words):
    with node.redis() as client:
        return client.call(*words).raw


def restart(node, *arguments):
    node.stop()
    node.start(extra=arguments)
    node.await_ready()


AS_ROOT = "REDISCLI_AUTH=secret redis-cli -e --user root -p {port}"
LOSSES_OF_OWNER = [
    "raftnode user remove app",
    "echo new | raftnode user add app --role write",
    AS_ROOT + " ACL DELUSER app",
    AS_ROOT + " ACL SETUSER app resetdbs db=blog",
]


@pytest.mark.parametrize("loss", [*LOSSES_OF_OWNER, "provision"])
def test_a_namespace_that_loses_its_last_owner_opens_only_if_told_to(single, loss):
    node, shell = single
    shell.run("echo old | raftnode user add app --role owner --namespace shop")
    if loss == "provision":
        (node.folder / "cluster.conf").write_text("user remove app\n")
        restart(node, "--provision", "cluster.conf")
        assert not may(node, "old", "PING")
    else:
        shell.run(loss.format(port=node.port))
    assert without_login(node, "SELECT", "shop").startswith(b"-NOPERM")
    restart(node)
    assert without_login(node, "SELECT", "shop").startswith(b"-NOPERM")
    shell.run("raftnode namespaces reopen shop --yes")
    assert without_login(node, "SELECT", "shop") == b"+OK\r\n"


def test_scripts_without_a_login_reach_no_owner(single):
    node, shell = single
    shell.run("echo old | raftnode user add app --role owner --namespace shop")
    assert may(node, "old", "SET", "card", "4711")
    assert b"NOPERM" in without_login(node, "EVAL", "redis.call('SELECT', 'shop') return redis.call('GET', 'card')", 0)
    assert without_login(node, "EVAL", "return 1", 0) == b":1\r\n"


@pytest.mark.parametrize("first", ["write", "read", "owner"])
def test_user_add_keeps_the_namespace_of_a_user(single, first):
    node, shell = single
    shell.run(f"echo old | raftnode user add app --role {first} --namespace shop")
    output = shell.run("echo new | raftnode user add app --role write")
    assert may(node, "new", "SET", "k", 1) and not may(node, "old", "PING")
    assert not may(node, "new", "SELECT", 1) and not may(node, "new", "PUBLISH", "news", 1)
    assert "with the role write in shop" in output


def test_user_add_widens_a_user_when_told_to(single):
    node, shell = single
    for words, database in [("write --namespace 1", 1), ("write --replace", 2), ("admin", 3)]:
        shell.run("echo old | raftnode user add app --role read --namespace shop")
        shell.run(f"echo new | raftnode user add app --role {words}")
        assert may(node, "new", "SELECT", database) and may(node, "new", "SET", "k", 1)


@pytest.mark.parametrize("limit", ["off", "-del", "resetkeys ~app:*", "resetchannels &app:*", "-select +select|1"])
def test_user_add_lifts_no_restriction(single, limit):
    node, shell = single
    shell.run("echo old | raftnode user add app --role write")
    set_user(node, "app", limit)
    before = row(shell, "app")
    assert "raftnode user password app" in shell.run("echo new | raftnode user add app --role write", 64)
    assert row(shell, "app") == before and not may(node, "new", "PING")
    shell.run("echo new | raftnode user add app --role write --replace")
    assert may(node, "new", "DEL", "other")


def test_user_add_narrows_a_user_with_further_rules(single):
    node, shell = single
    shell.run("echo old | raftnode user add app --role write --namespace 1")
    set_user(node, "app", "+keys db=2")
    shell.run("echo new | raftnode user add app --role write")
    assert "db=1,2" in row(shell, "app") and not may(node, "new", "KEYS", "*")


def test_user_password_changes_only_the_password(single):
    node, shell = single
    set_user(node, "app", "on >old >older ~app:* db=shop +get +ping")
    before = row(shell, "app")
    shell.run("echo 'new one' | raftnode user password app")
    assert row(shell, "app") == before and may(node, "new one", "GET", "app:1")
    assert not may(node, "old", "PING") and not may(node, "older", "PING")
    set_user(node, "app", "off")
    assert "switched off" in shell.run("echo newer | raftnode user password app")
    assert not may(node, "newer", "PING")
    assert "there is no user ap" in shell.run("echo new | raftnode user password ap", 64)
    assert "--role" in shell.run("echo new | raftnode user password default", 64)
    assert "ap" not in shell.run("raftnode user list").split()


def test_a_provision_file_opens_namespaces_only_when_it_says_so(single, tmp_path):
    node, shell = single
    shell.run("echo old | raftnode user add app --role write --namespace shop; echo new > password")
    line = f"user add app --role write --password-file {tmp_path}/password\n"
    (tmp_path / "users").write_text(line)
    node.stop()
    node.start(extra=["--provision", str(tmp_path / "users")])
    eventually("the file is applied", lambda: may(node, "new", "SET", "k", 1))
    assert not may(node, "new", "SELECT", 1) and not may(node, "new", "PUBLISH", "news", 1)
    eventually("nothing differs", lambda: "differ" not in shell.run("raftnode status || true"))
    (tmp_path / "users").write_text(line + "acl setuser app alldbs\n")
    eventually("the user has all namespaces", lambda: may(node, "new", "SELECT", 1))


def test_an_owner_who_forgot_the_authority_is_not_sent_for_the_key(raftnode, tmp_path):
    cluster = Cluster(raftnode, 1, store="memory", arguments=["--key", str(tmp_path / "key")], starts=False)
    with cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.run("raftnode key new key; raftnode key authority key > ca.pem")
        cluster.nodes[0].start()
        shell.run("until raftnode put k 1 --key key; do sleep 0.1; done; raftnode export all.rdb --key key")
        shell.run("echo secret | raftnode user add shop --role owner --namespace shop --key key")
        shell.environment.update(RAFTNODE_USER="shop", RAFTNODE_PASSWORD="secret")
        for words in ("put k 1", "get k", "status", "namespaces", "watch k", "lock job -- true", "import all.rdb"):
            advice = shell.run(f"! raftnode {words}")
            assert "--authority" in advice and "--key" not in advice and "RAFTNODE_KEY" not in advice, advice
        shell.run("raftnode put k 1 --authority ca.pem")


def test_a_password_in_the_name_is_not_recorded(single):
    node, shell = single
    with node.redis() as admin:
        admin.insist("AUTH", "root", "secret")
        admin.insist("ACL", "SETUSER", "team:app", "on", ">other")
        assert "the colon" in shell.run("raftnode get a --user root:hunter2", 75)
        shell.run("raftnode get a --user team:app", 75)
        for name in ("root:hunter2", "team:app"):
            assert admin.call("AUTH", name, "wrong").is_error
        entries = [[item.text for item in entry.items] for entry in admin.insist("ACL", "LOG").items]
        names = [entry[entry.index(b"username") + 1] for entry in entries]
        assert names == [b"team:app", b"root:(redacted)"] * 2
    assert "hunter2" not in node.log
