"""An edit never destroys what it doesn't name."""

import json
import shutil
import threading
from base64 import b64decode
from contextlib import closing, contextmanager
from urllib.request import urlopen

import pytest
from harness.cluster import Cluster, eventually
from harness.place import Place
from harness.shell import Shell
from harness.web import KeyClient
from test_client_failover import FaultyNode

APP = '{"host":"db1","size":5}'


@pytest.fixture
def node(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def shell(raftnode, node, tmp_path):
    with Shell(raftnode, tmp_path, [node.port]) as started:
        started.environment["AWS_EC2_METADATA_DISABLED"] = "true"
        yield started


@pytest.fixture
def place(raftnode):
    """The destination of a running cluster that archives its log."""
    with Cluster(raftnode, 1, arguments=["--cluster-name", "shop"]) as cluster:
        started = Place(cluster)
        started.run("put", "stage", "first")
        started.start_archive()
        started.await_stored()
        yield started


def code(reply):
    return reply.get("error", {}).get("code")


# Merges


def test_a_merge_leaves_a_string_alone(node):
    with node.redis() as redis, node.json() as client, KeyClient(node.port) as web:
        redis.insist("SET", "app", APP)
        refusal = redis.call("JSON.MERGE", "app", "$", '{"size":20}').text
        assert refusal.startswith(b"WRONGTYPE") and b"JSON.SET" in refusal
        response = web.call("mergeKey", "app", b'{"size":20}')
        assert response.error == (409, "not_a_document") and b"application/json" in response.body
        for edit in [{"type": "merge", "value": {"size": 20}}, {"type": "put_path", "path": "size", "value": 20}]:
            assert code(client.ask(edit | {"key": "app"})) == "not_a_document"
        assert redis.insist("GET", "app").text.decode() == APP
        client.insist({"type": "put_path", "key": "app", "path": "$", "value": json.loads(APP)})
        redis.insist("JSON.MERGE", "app", "$", '{"size":20}')
        assert redis.insist("GET", "app").text == b'{"host":"db1","size":20}'


@pytest.mark.parametrize(("value", "patch"), [([{"size": 5}], {"size": 20}), ({"size": 5}, [20]), ({"size": 5}, None)])
def test_only_the_command_of_redis_merges_a_whole_document_away(node, value, patch):
    with node.redis() as redis, node.json() as client:
        client.insist({"type": "put", "key": "app", "value": value})
        assert code(client.ask({"type": "merge", "key": "app", "value": patch})) == "wrong_type"
        assert client.insist({"type": "get", "key": "app"})["data"]["value"] == value
        redis.insist("JSON.MERGE", "app", "$", json.dumps(patch))
        assert client.insist({"type": "get", "key": "app"})["data"]["value"] == patch


def test_merges_of_level_12_keep_their_results(raftnode):
    with Cluster(raftnode, 1, store="memory", arguments=["--hold-level", "12"]) as cluster:
        with cluster.nodes[0].redis() as redis, cluster.nodes[0].json() as client:
            redis.insist("MSET", "a", APP, "b", APP)
            redis.insist("JSON.MERGE", "a", "$", '{"size":20}')
            client.insist({"type": "merge", "key": "b", "value": {"size": 20}})
            client.insist({"type": "merge", "key": "b", "value": [1]})
            assert [item.text for item in redis.insist("MGET", "a", "b").items] == [b'{"size":20}', b"[1]"]


def test_the_shell_says_that_a_string_has_no_parts(shell):
    shell.run(f"raftnode config set keep-versions 5 -n default; echo '{APP}' | raftnode put app --file -")
    shell.run("raftnode put plain text")
    for command in ["get app --path size", "get plain --path size --at now"]:
        assert "--document" in shell.run(f"raftnode {command}", 1)
    assert "--document" in shell.run("! raftnode put app --path size 20")
    assert shell.run(f"raftnode put other '{APP}' >/dev/null; raftnode get other --path none", 1) == ""
    assert shell.run("raftnode get absent --path none", 1) == ""


@pytest.mark.parametrize(("key", "query"), [("app", {}), ("absent", {}), ("app", {"path": "pool"})])
def test_http_refuses_a_list_of_operations(node, key, query):
    with node.redis() as redis, KeyClient(node.port) as web:
        redis.insist("JSON.SET", "app", "$", '{"pool":{"size":5},"hosts":[]}')
        response = web.call("mergeKey", key, b'[{"op":"replace","path":"/size","value":20}]', **query)
        assert response.error == (400, "bad_patch") and b"merge patch" in response.body
        assert web.call("mergeKey", "app", b'[{"path":"/srv"}]', path="hosts").status == 204
        stored = [item.text for item in redis.insist("MGET", "app", "absent").items]
        assert stored == [b'{"pool":{"size":5},"hosts":[{"path":"/srv"}]}', b"-1"]


# Types


def test_a_document_survives_an_edit_in_a_file(shell):
    shell.run(f"raftnode put app '{APP}'; raftnode get app | sed s/db1/db2/ > f; raftnode put app --file f")
    assert shell.run("raftnode get app --path host") == '"db2"\n'
    (shell.folder / "f").write_text('{\n  "host": "db3"\n  "size": 5\n}\n')
    assert "line 3, column 3" in shell.run("raftnode put app --file f", 64)
    (shell.folder / "f").write_bytes(b"\xff")
    assert "--string" in shell.run("raftnode put app --file f", 64)
    for key in ["app", "new"]:
        for value in ['{"host":"db2",}', "[1,]"]:
            assert "line 1, column" in shell.run(f"raftnode put {key} '{value}'", 64)
    assert "more follows" in shell.run("raftnode put app '{} {}'", 64)
    assert shell.run("raftnode get app") == APP.replace("db1", "db2") + "\n"


@pytest.mark.parametrize(
    ("old", "typed", "new"),
    [
        ('"secret"', "493817", '"493817"'),
        ('"secret"', "true", '"true"'),
        ('"secret"', "'{x'", '"{x"'),
        ('"secret"', """'"quoted"'""", '"quoted"'),
        ('"secret"', "'[1]'", None),
        ('"secret"', "--document 493817", "493817"),
        ("5", "five", None),
        ("5", "1.50", "1.50"),
        ("5", "--string 6", '"6"'),
        ("5", "--file f", "[1]"),
        ("5", "--file f --string", '"[1]\\n"'),
        ("null", "6", "6"),
        ("null", "'[::1]:80'", '"[::1]:80"'),
        ("null", "--file f", '"[1]\\n"'),
        ("null", "--file f --document", "[1]"),
    ],
)
def test_put_changes_no_type_by_guessing(shell, old, typed, new):
    shell.run(f"""echo '[1]' > f; raftnode put whole '{old}'""")
    shell.run(f"""raftnode put app '{{"part":{old}}}'""")
    for place in ["whole", "app --path part"]:
        output = shell.run(f"raftnode put {place} {typed}", 0 if new else 64)
        assert new or "--string" in output
        assert shell.run(f"raftnode get {place} || true") == f"{new or old}\n"


def test_put_asks_if_the_selected_types_differ(shell):
    shell.run("""raftnode put list '["a",1]'""")
    assert "--document" in shell.run("raftnode put list --path '$[*]' 2", 64)
    assert "use one" in shell.run("raftnode put list --document --string 2", 64)
    assert shell.run("raftnode get list") == '["a",1]\n'


def test_a_user_who_may_not_read_names_the_type_of_json(node, shell):
    with node.redis() as redis:
        redis.insist("ACL", "SETUSER", "writer", "on", ">secret", "%W~*", "+@all")
    shell.run("""raftnode put app '{"size":1}'; echo '{"size":2}' >app.json""")
    put = "RAFTNODE_USER=writer RAFTNODE_PASSWORD=secret raftnode put"
    for words in ("app --file app.json", "password 493817"):
        assert "add --document or --string" in shell.run(f"{put} {words}", 75)
    shell.run(f"{put} color blue; {put} app --file app.json --document")
    assert shell.run("raftnode get app --path size").strip() == "2"


# Versions


def test_a_revert_leaves_locks_and_registrations_alone(node, shell):
    def revision():
        with node.json() as client:
            return client.insist({"type": "history", "key": "app/size"})["revision"]

    shell.run("raftnode config set keep-versions 5 -n default; raftnode put app/size 1; raftnode put app/web old")
    before = revision()
    holder = shell.start("raftnode lock app/migrate -- sh -c 'echo > held; until test -e end; do sleep 0.1; done'")
    with node.json() as client:
        for key in ["app/web", "app/api"]:
            client.insist({"type": "put", "key": key, "value": "up", "ttl": 60, "renewable": True})
        shell.await_lines("held")
        shell.run("raftnode put app/size 2")
        during = revision()
        changes = client.insist({"type": "diff", "prefix": "app/", "from": before})["data"]
        assert [change["key"] for change in changes] == ["app/size"]
        shell.run(f"raftnode revert --prefix app/ --to {before}; raftnode lock app/migrate --show")
        assert shell.run("for key in size web api; do raftnode get app/$key; done") == '1\n"up"\n"up"\n'
        client.insist({"type": "delete", "key": "app/api"})
        client.insist({"type": "put", "key": "app/web", "value": "up", "ttl": 0.05, "renewable": True})
        (shell.folder / "end").touch()
        assert holder.wait(60) == 0
        eventually("the key expires", lambda: client.insist({"type": "get", "key": "app/web"})["data"]["value"] is None)
        shell.run(f"raftnode revert --prefix app/ --to {during}")
        assert shell.run("raftnode scan app/") == "app/size\t2\n"
        for key in ["app/api", "app/migrate#raftnode.lock"]:
            assert client.insist({"type": "history", "key": key})["data"] == []
        shell.run(f"raftnode revert app/web --to {before}")
        assert shell.run("raftnode get app/web") == '"old"\n'


def test_a_revert_ignores_the_versions_that_a_lock_got_at_level_12(raftnode):
    lock = {"key": "job#raftnode.lock"}
    with Cluster(raftnode, 1, arguments=["--hold-level", "12"]) as cluster:
        node = cluster.nodes[0]
        with node.json() as client:
            client.insist({"type": "config", "namespace": "default", "name": "keep-versions", "value": 5})
            held = client.insist(lock | {"type": "put", "value": 1, "ttl": 600, "version": True})["version"]
            client.insist(lock | {"type": "delete"})
            assert len(client.insist(lock | {"type": "history"})["data"]) == 2
        node.stop()
        node.arguments = node.arguments[:-2]
        cluster.start()
        eventually("the level rises", lambda: node.status()["level"] > 12, 20)
        with node.json() as client:
            assert client.insist({"type": "revert", "prefix": "", "to": held})["reverted"] == 0


@pytest.mark.parametrize("way", ["undo", "before"])
def test_an_import_from_backups_leaves_locks_and_registrations_alone(place, way):
    def put(key, value, **more):
        return client.insist({"type": "put", "key": key, "value": value, "version": True} | more)["version"]

    leased = {"job#raftnode.lock": {"ttl": 600}, "web": {"ttl": 600, "renewable": True}}
    with place.cluster.nodes[0].json() as client:
        for key, more in leased.items():
            put(f"passed/{key}", "first", **more)
            put(f"ended/{key}", "first", **more)
        accident = put("stage", "damaged")
        for key, more in leased.items():
            put(f"passed/{key}", "second", **more)
            put(f"taken/{key}", "second", **more)
            client.insist({"type": "delete", "key": f"ended/{key}"})
        place.await_stored()
        moment = ["--undo", f"{accident}-latest"] if way == "undo" else ["--before", accident]
        notes = place.run("import", place.address, "--namespace", "default", *moment).stderr
        found = {item["key"]: item["value"] for item in client.insist({"type": "scan"})["data"]}
    assert found == {"stage": "first"} | {f"{how}/{key}": "second" for how in ["passed", "taken"] for key in leased}
    assert "of locks and registrations" in notes


# Names


@pytest.mark.parametrize(
    "command",
    [
        "namespaces remove 0",
        "namespaces show 0",
        "namespaces reopen 0",
        "namespaces create 0 --owner team",
        "namespaces print-library 0 name",
        "namespaces load-library 0 /dev/null",
        "namespaces delete-library 0 name",
        "config set maxmemory 1mb -n 0",
        "config get -n 0",
        "config reset -n 0",
        "user add team --role owner -n 0",
        "history k -n 0",
        "export out.rdb --namespace 0",
        "import redis://$RAFTNODE_ADDRS --into 0 --flush",
        "import saved --namespace 0",
        "site split east -n 0",
    ],
)
def test_the_name_0_is_ambiguous_while_json_clients_use_it(shell, command):
    shell.run("raftnode put k kept; raftnode put k other -n 0; raftnode snapshot save saved")
    output = shell.run(f"echo secret | raftnode {command}", 64)
    assert all(words in output for words in ["ambiguous", "write default", "raftnode scan --namespace 0"])
    assert shell.run("raftnode get k; raftnode get k -n 0") == '"kept"\n"other"\n'


def test_each_meaning_of_0_can_be_reached(shell):
    shell.run("raftnode put k kept; raftnode put k other -n 0; raftnode put k near -n 00")
    assert "keys: 1" in shell.run("raftnode namespaces show default")
    shell.run("raftnode delete --prefix --all '' --namespace 0")
    assert "keys: 1" in shell.run("raftnode namespaces show 0")


def test_the_name_0_is_ambiguous_in_backups_that_have_used_it(place, tmp_path):
    saved = tmp_path / "saved"
    place.run("put", "stage", "other", "-n", 0)
    place.run("snapshot", "save", saved)
    with place.cluster.nodes[0].json() as client:
        accident = client.insist({"type": "delete", "key": "stage", "namespace": "0", "version": True})["version"]
    place.run("put", "stage", "kept")
    place.await_stored()
    for words in [
        ["import", saved],
        ["import", saved, "--into", "copy"],
        ["import", place.address, "--before", accident],
        ["import", place.address, "--undo", f"{accident}-latest"],
        ["history", place.address],
        ["history", "--archive"],
    ]:
        errors = place.run(*words, "--namespace", 0, status=64).stderr
        assert all(part in errors for part in ["ambiguous", "write default", "leave out --namespace"])
    assert place.run("get", "stage").stdout == '"kept"\n'


def test_a_backup_without_the_name_0_is_unambiguous(shell):
    shell.run("raftnode put k kept; raftnode snapshot save saved; raftnode put k other -n 0")
    assert shell.run("raftnode import saved -n 0 --into copy >/dev/null 2>&1; raftnode get k -n copy") == '"kept"\n'


@pytest.mark.parametrize(
    "line", ["config set keep-versions 3 -n 0", "user add team --role read -n 0 --password-file password"]
)
def test_a_provision_file_changes_nothing_by_the_ambiguous_name_0(raftnode, tmp_path, line):
    def declare(text):
        (tmp_path / "draft").write_text(text.replace("file password", f"file {tmp_path}/password"))
        (tmp_path / "draft").replace(file)

    def state():
        return operator.run("namespaces", "show", "default", "--json").stdout

    file, applied = tmp_path / "provision", "config set maxmemory 8mb -n 0\n"
    # With any user, only an admin may see a namespace.
    applied += "user add boss --role admin --password-file password\n"
    (tmp_path / "password").write_text("secret")
    declare(applied)
    with Cluster(raftnode, 1, arguments=["--provision", str(file)]) as cluster:
        operator, node = Place(cluster), cluster.nodes[0]
        operator.environment = {**operator.environment, "RAFTNODE_USER": "boss", "RAFTNODE_PASSWORD": "secret"}
        operator.run("put", "k", "other", "-n", 0)
        node.stop()
        cluster.start()
        operator.run("put", "k", "served")
        before = state()
        declare(applied + line)
        eventually("the node refuses the line", lambda: "write default" in operator.run("status", status=(0, 1)).stdout)
        assert state() == before
        declare(applied + line.replace("-n 0", "-n default"))
        eventually("the other name works", lambda: state() != before)


# Exports

VALUES = ["false", '"false"', "1.50", "7", '"7"', "null", '"\\ud800"', "[1e999]", '{"a":[]}']


def become_owner(node, shell):
    with node.redis() as redis:
        redis.insist("ACL", "SETUSER", "team", "on", ">secret", "~*", "&*", "+@all", "owner", "resetdbs", "db=shop")
    shell.environment |= {"RAFTNODE_USER": "team", "RAFTNODE_PASSWORD": "secret"}


@pytest.mark.parametrize("option", ["", "--json-as-strings"])
@pytest.mark.parametrize("is_owner", [False, True])
def test_an_export_comes_back_with_equal_values(node, shell, is_owner, option):
    if is_owner:
        become_owner(node, shell)
    shell.run("\n".join(f"raftnode put k{number} '{value}'" for number, value in enumerate(VALUES)))
    shell.run("raftnode put expiring true --ttl 1h")
    before = shell.run("raftnode scan")
    shell.run(f"raftnode export all.rdb {option}; raftnode delete --prefix --all ''; raftnode import all.rdb")
    assert shell.run("raftnode scan") == before
    assert "differences: 0" in shell.run("raftnode import all.rdb --compare")
    with node.redis() as redis:
        redis.insist("SELECT", "shop" if is_owner else 0)
        assert int(redis.insist("TTL", "expiring").text) > 0


@contextmanager
def team(node):
    with node.redis() as redis:
        redis.insist("AUTH", "team", "secret")
        yield redis


@contextmanager
def repeating(node, *commands):
    """Runs commands as the owner, again and again."""
    is_over = threading.Event()

    def repeat():
        while not is_over.is_set():
            for command in commands:
                redis.insist(*command)

    with team(node) as redis:
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


def export_in_pages(node, shell):
    """Makes an owner whose keys, besides those of the test, don't fit into one reply."""
    shell.run("raftnode config set reply-limit 1mb -n shop")
    become_owner(node, shell)
    with team(node) as redis:
        redis.pipeline(["SET", f"m{number}", "x" * 30_000] for number in range(100))


@contextmanager
def exported(node, shell, name):
    """Exports as the owner, and yields a client of a copy."""
    shell.run(f"raftnode export {name}.rdb")
    shell.run(f"env -u RAFTNODE_USER -u RAFTNODE_PASSWORD raftnode import {name}.rdb --into 1 --flush")
    with node.redis() as copy:
        copy.insist("SELECT", 1)
        yield copy


@pytest.mark.parametrize("store", ["memory", "database"])
def test_an_owners_export_is_of_one_moment_beyond_its_limits(raftnode, tmp_path, store):
    step = """
        local from, to = 'a', 'z'
        if redis.call('EXISTS', from) == 0 then from, to = to, from end
        redis.call('RENAME', from, to)
        redis.call('HINCRBY', 'b', 'steps', 1)
        redis.call('INCR', 'y')
        redis.call('INCR', 'm' .. math.random(0, 99) .. '.' .. math.random(0, 9))"""
    with Cluster(raftnode, 1, store=store) as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        node = cluster.nodes[0]
        export_in_pages(node, shell)
        with team(node) as redis:
            redis.insist("SET", "a", 1)
            redis.insist("EVAL", step, 0)
        with repeating(node, ["EVAL", step, 0]):
            for run in range(3):
                with exported(node, shell, run) as copy:
                    spread = [item.text for item in copy.insist("KEYS", "m*.*").items]
                    total = sum(int(item.text) for item in copy.insist("MGET", *spread).items)
                    assert int(copy.insist("HGET", "b", "steps").text) == int(copy.insist("GET", "y").text) == total
                    assert int(copy.insist("DBSIZE").text) == 103 + len(spread)


def test_an_owners_export_has_the_consumer_groups_of_its_moment(node, shell):
    export_in_pages(node, shell)
    with team(node) as redis:
        redis.insist("XADD", "a", "1-1", "job", 1)
        redis.insist("XGROUP", "CREATE", "a", "workers", 0)
        redis.insist("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "a", ">")
        redis.insist("SET", "z", 1)
    step = "redis.call('XCLAIM', 'a', 'workers', 'ann', 0, '1-1'); redis.call('INCR', 'z')"
    with repeating(node, ["EVAL", step, 0]), exported(node, shell, "all") as copy:
        deliveries = copy.insist("XPENDING", "a", "workers", "-", "+", 1).items[0].items[3]
        assert deliveries.text == copy.insist("GET", "z").text


def page(node, cursor=None):
    """Returns the bytes of a page of the owner's export, and the next cursor."""
    with node.json() as client:
        client.insist({"type": "login", "user": "team", "password": "secret"})
        reply = client.insist({"type": "export"} | ({"cursor": cursor} if cursor else {}))
    return b64decode(reply["page"]), reply["cursor"]


def test_an_export_repeats_a_stream_that_has_only_lost_a_pending_entry(node, shell):
    export_in_pages(node, shell)
    with team(node) as redis:
        redis.insist("XADD", "a-stream", "1-1", "job", 1)
        redis.insist("XGROUP", "CREATE", "a-stream", "workers", 0)
        redis.insist("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "a-stream", ">")
        redis.insist("XDEL", "a-stream", "1-1")
        _, cursor = page(node)
        redis.insist("XDELEX", "a-stream", "DELREF", "IDS", 1, "1-1")
    assert b"a-stream" in page(node, cursor)[0]


def test_an_export_tells_no_more_than_a_scan_about_forbidden_keys(node, shell):
    export_in_pages(node, shell)
    _, cursor = page(node)
    expiry = 4_102_444_800_000
    with team(node) as redis:
        redis.insist("MSET", "a-former", 1, "b-former", 1)
        redis.insist("DEL", "a-former", "b-former")
        redis.insist("SET", "b-present", "b-value", "PXAT", expiry)
    secrets = [b"b-former", b"b-value", expiry.to_bytes(8, "little")]
    content, _ = page(node, cursor)
    assert all(secret in content for secret in secrets)
    with node.redis() as redis:
        redis.insist("ACL", "SETUSER", "team", "resetkeys", "~[am]*")
    content, _ = page(node, cursor)
    assert b"a-former" in content and b"b-present" in content
    assert not any(secret in content for secret in secrets)


FILL = [["SET", key, "x" * 600_000] for key in "ab"]


@pytest.mark.parametrize("disturbance", [[["FLUSHDB"], *FILL], [["EXPIRE", key, 1000] for key in "ab"]])
def test_an_owners_export_that_writers_outrun_leaves_no_file(node, shell, disturbance):
    class Disturbed(FaultyNode):
        """Changes both keys before each page, which has room for only one."""

        def relay(self, line):
            if b'"export"' in line:
                redis.pipeline(disturbance)
            return super().relay(line)

    shell.run("raftnode config set reply-limit 1mb -n shop")
    become_owner(node, shell)
    with team(node) as redis, closing(Disturbed(node, lambda _: None)) as relay:
        redis.pipeline(FILL)
        assert "nothing was exported" in shell.run(f"raftnode export all.rdb --ip {relay.address}", 75)
    assert not list(shell.folder.glob("all.rdb*"))


def test_an_owner_exports_no_other_namespace(node, shell):
    become_owner(node, shell)
    with node.json() as client:
        client.insist({"type": "login", "user": "team", "password": "secret"})
        assert code(client.ask({"type": "export", "namespace": "other"})) == "forbidden"
        assert code(client.ask({"type": "export", "cursor": "00"})) == "bad_scan"


def test_an_owners_export_names_the_keys_that_it_cannot_read(node, shell):
    with node.redis() as redis:
        redis.insist("SELECT", "shop")
        redis.insist("MSET", "a", 1, "big", "x" * 2_000_000, "c", 1, "hidden", 1)
    shell.run("raftnode config set reply-limit 1mb -n shop")
    become_owner(node, shell)
    with team(node) as redis:
        redis.insist("FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('f', function() return 1 end)")
    with node.redis() as redis:
        redis.insist("ACL", "SETUSER", "team", "resetkeys", "~[a-c]*")
    output = shell.run("raftnode export all.rdb", 1)
    assert all(words in output for words in ["big", "reply-limit", "hidden", "2 keys, 1 library", "not exported: 2"])


# Options and fields


@pytest.mark.parametrize(
    ("variables", "advice"),
    [
        ("RAFTNODE_PEER=127.0.0.1:2", "RAFTNODE_PEERS?"),
        ("RAFTNODE_VOLUEM=data", "RAFTNODE_VOLUME?"),
        ("RAFTNODE_KEY_FILE=key", "RAFTNODE_KEY?"),
        ("RAFTNODE_CERT=file", "RAFTNODE_CERTIFICATE?"),
        ("RAFTNODE_REQUIREPASS=hunter2", "raftnode user add"),
        ("RAFTNODE_REQUIRE_PASS=hunter2", "raftnode user add"),
        ("RAFTNODE_DATA_DIR=data", "RAFTNODE_VOLUME?"),
        ("RAFTNODE_DIR=data", "--volume"),
        ("RAFTNODE_KEY=", "is empty in RAFTNODE_KEY"),
        ("RAFTNODE_CERTIFICATE=", "is empty in RAFTNODE_CERTIFICATE"),
        ("RAFTNODE_CONFIG=empty.conf", "is empty in empty.conf:1"),
    ],
)
def test_a_node_refuses_an_option_that_would_be_missed(shell, variables, advice):
    output = shell.run(f"echo 'key =' > empty.conf; {variables} raftnode --ip 127.0.0.1:1 --check-config", 64)
    assert advice in output and "hunter2" not in output


@pytest.mark.parametrize(
    "variables",
    [
        "RAFTNODE_IMAGE=a RAFTNODE_ID=1 RAFTNODE_VOLUME_SIZE=1 RAFTNODE_FENCING_TOKEN=1 RAFTNODE_PEERS=",
        "RAFTNODE_PORT=1 RAFTNODE_DIR=data RAFTNODE_VOLUME=data RAFTNODE_LOG_DIR=logs RAFTNODE_SIZE=3",
        "RAFTNODE_PORT=tcp://127.0.0.1:1 RAFTNODE_PORT_1_TCP_PORT=1 RAFTNODE_SERVICE_PORT=1",
        "RAFTNODE_KEY=key RAFTNODE_KEY_FILE=key RAFTNODE_CERTIFICATE= RAFTNODE_AUTHORITY=",
    ],
)
def test_other_variables_are_harmless(shell, variables):
    shell.run(f"raftnode key new key; {variables} raftnode --ip 127.0.0.1:1 --check-config")


PUT = {"type": "put", "key": "k", "value": "theirs"}


@pytest.mark.parametrize(
    ("asked", "meant"),
    [
        ({"type": "get", "key": "k", "Namespace": "shop"}, "'namespace'"),
        ({"type": "get_path", "key": "k", "path": "$", "db": 1}, "'namespace'"),
        ({"type": "scan", "Prefix": "tmp/"}, "'prefix'"),
        ({"type": "watch", "key": "k", "From": 1}, "'from'"),
        ({"type": "history", "key": "k", "namspace": "shop"}, "'namespace'"),
        ({"type": "config", "Namespace": "shop"}, "'namespace'"),
        (PUT | {"if_match": 1}, "if_version"),
        (PUT | {"If-None-Match": "*"}, "if_absent"),
        (PUT | {"ifmatch": 1, "if_value": "ours"}, "if_version"),
        (PUT | {"if_unchanged_since": 1}, "if_version"),
        ({"type": "batch", "ops": [PUT | {"ifExists": True}]}, "if_version"),
        ({"type": "batch", "ops": [PUT], "if_version": 1}, "operation"),
        ({"type": "revert", "key": "k", "to": 1, "if_match": 1}, "if_unchanged_since"),
        ({"type": "namespace", "action": "remove", "namespace": "default", "if_empty": True}, "no conditions"),
    ],
)
def test_a_field_that_would_be_missed_is_refused(node, asked, meant):
    with node.json() as client:
        client.insist(PUT | {"value": "ours", "iface": "eth0"})
        reply = client.ask(asked)
        assert code(reply) == "misspelled_field" and meant in reply["error"]["message"]
        own = {"key": "k", "trace": 7, "if_match": 1, "Limit": 2}
        assert client.insist(own | {"type": "get"})["data"].items() >= (own | {"value": "ours"}).items()


# Secrets


@pytest.mark.parametrize("kept", [1, 5])
def test_no_watch_returns_an_erased_value(node, kept):
    with node.json() as client, node.json(10) as live, node.json(10) as late:
        client.insist({"type": "config", "namespace": "default", "name": "keep-versions", "value": kept})
        live.insist({"type": "watch", "prefix": "app/"})
        start = client.insist({"type": "put", "key": "app/db", "value": "hunter2", "version": True})["version"]
        for key in ["app/other", "app/db"]:
            client.insist({"type": "put", "key": key, "value": "public"})
        assert [json.loads(live.read_line())["value"] for _ in range(3)] == ["hunter2", "public", "public"]
        erased = client.insist({"type": "erase_versions", "key": "app/db"})["revision"]
        client.insist({"type": "put", "key": "app/db", "value": "later"})
        assert json.loads(live.read_line())["value"] == "later"
        for chosen in [{"key": "app/db"}, {"prefix": ""}]:
            late.insist({"type": "watch", "from": start} | chosen)
            assert code(json.loads(late.read_line())) == "compacted"
        for key, first, value in [("app/other", start, "public"), ("app/db", erased, "later")]:
            late.insist({"type": "watch", "id": key, "key": key, "from": first})
            assert json.loads(late.read_line())["value"] == value


def test_many_erasures_uncover_no_value(node):
    keys = [f"k{number}" for number in range(1100)]
    with node.json(30) as client, node.redis() as redis:
        client.insist({"type": "config", "namespace": "default", "name": "keep-versions", "value": 5})
        start = client.insist({"type": "put", "key": "k0", "value": "hunter2", "version": True})["version"]
        redis.insist("MSET", *(word for key in keys for word in (key, "public")))
        for key in keys:
            client.insist({"type": "erase_versions", "key": key})
        client.insist({"type": "watch", "key": "k0", "from": start})
        assert code(json.loads(client.read_line())) == "compacted"


# Restores


@contextmanager
def restored(place, *options, directory=""):
    """Runs a cluster with the name and the address of the one whose destination it restores."""
    former = place.cluster.nodes[0]
    arguments = ["--cluster-name", "shop", "--restore-from", place.address + directory, *options]
    with Cluster(former.executable, 1, ports=[former.port], arguments=arguments, starts=False) as cluster:
        cluster.nodes[0].start()
        yield Place(cluster)


def await_own_backup(operator):
    own = operator.cluster.await_leader().status()["cluster"]
    eventually("it has a backup", lambda: (operator.state()["last"] or {"name": ""})["name"].startswith(own), 20)
    return own


def await_restore(operator):
    eventually("the restore ends", lambda: "restored; starting" in operator.cluster.nodes[0].log, 30)
    operator.cluster.nodes[0].await_ready()


def test_backups_go_on_after_a_restore(place):
    place.cluster.kill()
    for found, stage in [("first", "second"), ("second", "third")]:
        with restored(place) as operator:
            await_restore(operator)
            assert operator.run("get", "stage").stdout == f'"{found}"\n'
            await_own_backup(operator)
            operator.run("put", "stage", stage)
            operator.await_stored()


def test_a_try_of_an_outdated_cluster_hides_no_later_one(place):
    first = place.cluster.nodes[0].status()["cluster"]
    place.cluster.kill()
    with restored(place) as operator:
        await_restore(operator)
        await_own_backup(operator)
        operator.run("put", "stage", "second")
        operator.await_stored()
    with restored(place, directory=f"/{first}") as operator:
        await_restore(operator)
        assert operator.state()["paused"]
    with restored(place) as operator:
        await_restore(operator)
        assert operator.run("get", "stage").stdout == '"second"\n'


def test_no_restore_takes_a_drill_for_the_successor_of_an_idle_cluster(place):
    first = place.cluster.nodes[0].status()["cluster"]
    place.cluster.kill()
    with restored(place) as drill:
        await_restore(drill)
        drill.run("backup", "now")
        own = await_own_backup(drill)
    place.cluster.start()
    last = place.state()["last"]
    eventually("the idle cluster makes a backup", lambda: place.state()["last"] != last, 90)
    place.cluster.kill()
    with restored(place) as operator:
        node = operator.cluster.nodes[0]
        assert node.await_end() == 64 and all(f"{place.address}/{each}" in node.log for each in [first, own])
    shutil.rmtree(place.folder / own)
    with restored(place) as operator:
        await_restore(operator)


def test_a_restore_to_an_earlier_moment_reports_its_paused_backups(place):
    backup = place.state()["last"]["name"]
    place.cluster.kill()
    with restored(place, "--restore-at", backup.rpartition("/")[2]) as operator:
        await_restore(operator)
        report = operator.run("status", status=1).stdout
        assert "raftnode backup now" in report and "No problems found" not in report
        with urlopen(f"http://{operator.cluster.nodes[0].address}/health") as page:
            assert b"backup_late" in page.read()
        assert len(list(place.folder.iterdir())) == 1
        operator.run("backup", "now")
        await_own_backup(operator)
        eventually("the problem ends", lambda: operator.run("status", status=(0, 1)).returncode == 0)


@pytest.mark.parametrize("declared", ["off", "elsewhere"])
def test_a_declared_schedule_takes_the_place_of_a_restored_one(place, tmp_path, declared):
    (tmp_path / "own").mkdir()
    destination = "off" if declared == "off" else (tmp_path / "own").as_uri()
    (tmp_path / "provision").write_text(f"backup schedule {destination}")
    place.cluster.kill()
    with restored(place, "--provision", str(tmp_path / "provision")) as operator:
        await_restore(operator)
        if declared != "off":
            await_own_backup(operator)
        assert operator.state()["to"] == (None if declared == "off" else destination)
    assert len(list(place.folder.iterdir())) == 1
