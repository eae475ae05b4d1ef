"""Keys over HTTP. Each response of an operation is also checked against the OpenAPI description."""

import base64
import email.utils
import json
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count, islice
from pathlib import Path

import pytest
from harness.clients import Connection
from harness.cluster import Cluster
from harness.shell import Shell
from harness.web import DESCRIPTION, DESCRIPTION_FILE, OPERATIONS, KeyClient, events, resolved, target
from jsonschema import Draft202012Validator
from openapi_spec_validator import validate

MANUAL = (Path(__file__).parents[2] / "Docs/reference/http-api.md").read_text()
JSON_TYPE = {"Content-Type": "application/json"}
ODD = [b"\xff\x00\n", b"<script>", b'"\\', b"a b+c%20?#&=", b"..", b"", "é/ /".encode(), b"\\u0000\x1f"]
NAMES = (f"space-{number}" for number in count())


def conform(value, schema):
    Draft202012Validator({**schema, "components": DESCRIPTION["components"]}).validate(value)


class Client(KeyClient):
    """Adds a namespace to each operation, and checks its response."""

    namespace = None

    def call(self, name, key="", body=None, headers=None, **query):
        operation = OPERATIONS[name]
        if self.namespace and "namespace" in operation.parameters:
            query = {"namespace": self.namespace, **query}
        if key in (b"", b".."):
            response = self.ask(operation.method, target(name, "", {"key": key, **query}), body, headers)
        else:
            response = super().call(name, key, body, headers, **query)
        described = resolved(operation.responses["default" if response.status >= 400 else str(response.status)])
        for field, entry in described.get("headers", {}).items():
            assert field in response.headers or not resolved(entry).get("required"), field
        if "content" not in described:
            assert not response.body and "Content-Type" not in response.headers
        elif schema := described["content"][response.headers.get_content_type()].get("schema"):
            conform(response.json, schema)
        return response

    def pages(self, name, key="", **query):
        while True:
            page = self.call(name, key, **query).json
            yield page
            if page["cursor"] is None:
                return
            query["cursor"] = page["cursor"]


def raw(item, name):
    return item[name].encode() if name in item else base64.b64decode(item[f"{name}_base64"])


@pytest.fixture(scope="module")
def cluster(raftnode):
    with Cluster(raftnode, store="memory", arguments=["--value-bytes-max", str(2 << 20)]) as cluster:
        yield cluster


@pytest.fixture
def node(cluster):
    leader = cluster.await_leader()
    return next(node for node in cluster.nodes if node is not leader)


@pytest.fixture
def api(node):
    with Client(node.port) as client:
        client.namespace = next(NAMES)
        yield client


@pytest.fixture
def redis(node, api):
    with node.redis() as client:
        client.insist("SELECT", api.namespace)
        yield client


def keep_versions(node, namespace):
    with node.json() as client:
        client.insist({"type": "config", "name": "keep-versions", "value": 9, "namespace": namespace})


def test_the_manual_s_examples_print_what_it_says(raftnode, tmp_path):
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        blocks = re.findall(r"(?s)```sh\n(.*?)```", MANUAL)
        assert len(blocks) == 5
        for block in blocks:
            script = 'curl() { command curl -sS --noproxy "*" "$@"; }\n' + block.replace(
                ":5000", f":{cluster.nodes[0].port}"
            )
            expected = r"\s*".join(re.escape(line).replace("…", r"\d+") for line in re.findall(r"(?m)^# (.*)", block))
            output = shell.run(script)
            assert re.fullmatch(expected, output.strip()), output


def test_the_description_has_exactly_the_node_s_methods_and_parameters(api, node):
    validate(DESCRIPTION)
    assert api.call("describe").body == DESCRIPTION_FILE.read_bytes()
    for path in DESCRIPTION["paths"]:
        methods = {each.method for each in OPERATIONS.values() if each.path == path} | {"OPTIONS"}
        for method, status in [("OPTIONS", 204), ("TRACE", 405)]:
            response = api.ask(method, path.replace("{key}", "k"))
            assert response.status == status
            assert set(response.headers["Allow"].split(", ")) == methods | ({"HEAD"} if "GET" in methods else set())
    for name, operation in OPERATIONS.items():
        refusal = api.call(name, "k", unknown=1)
        assert refusal.error == (400, "bad_parameter")
        assert set(re.findall(r"\w+", refusal.json["error"]["message"].split("takes:")[1])) == set(operation.parameters)
    assert api.ask("GET", "/v1/key/a").error == (404, "no_such_route")
    assert api.ask("BREW", "/v1/keys/a").error == (501, "not_implemented")


def test_each_operation_answers_as_described_whatever_its_parameters_are(api, node):
    keep_versions(node, api.namespace)
    good = {"field": "f", "prefix": "k", "ttl": 99, "limit": 1, "values": "true", "delimiter": "/", "match": "*"}
    good |= {"path": "$", "consistency": "stale"}
    bad = ["", "-1", "0", "1e999", "1.2.3", "true", "9" * 30, b"\xff", "keep", '"', "1-2"]
    api.call("putField", "h", b"1", field="f")
    draw, succeeded = random.Random(1), set()
    for name, operation in [*OPERATIONS.items()] * 10:
        latest = api.call("putKey", "k", b"1", JSON_TYPE).headers["ETag"].strip('"')
        good |= dict.fromkeys(["at", "from", "to", "if_unchanged_since"], latest)
        query = {
            parameter: good[parameter] if parameter in good and draw.random() < 0.8 else draw.choice(bad)
            for parameter, entry in operation.parameters.items()
            if parameter not in ("key", "namespace") and (entry.get("required") or draw.random() < 0.25)
        }
        key = "h" if "Field" in name else draw.choice(["k", "k", "h"])
        response = api.call(name, key, b"[1]" if operation.has_body else None, **query)
        assert response.status < 500, (name, query, response)
        succeeded |= {name} if response.status < 300 else set()
        if key == "h" and operation.method != "GET":
            api.call("deleteKey", "h")
            api.call("putField", "h", b"1", field="f")
    assert succeeded == set(OPERATIONS)


def test_any_bytes_survive_as_keys_values_and_fields(api, redis):
    for name, value in zip(ODD, [*ODD[1:], bytes(range(256))], strict=True):
        assert api.call("putKey", name, value).status == 204
        assert api.call("getKey", name).body == value == redis.call("GET", name).text
        assert raw(api.call("listMembers", name).json["data"][0], "value") == value
        assert api.call("putField", "hash", value, field=name).status == 204
        assert api.call("getField", "hash", field=name).body == value == redis.call("HGET", "hash", name).text
    assert [raw(item, "key") for item in api.call("listKeys").json["data"]] == sorted([*ODD, b"hash"])
    assert {raw(item, "field") for item in api.call("listMembers", "hash").json["data"]} == set(ODD)
    assert api.call("getKey", "hash").error == (409, "not_text")
    assert api.ask("PUT", "/v1/keys/", b"x").error == (400, "missing_key")
    assert api.ask("PUT", "/v1/keys/100%", b"x").error == (400, "bad_parameter")


def test_a_value_keeps_its_kind_and_its_digits(api, node):
    document = b'{"b":1180591620717411303424,"a":[1.0,-0,1e400]}'
    for body, sent, stored, kind in [
        (document.replace(b",", b" ,\n"), "application/json; charset=utf-8", document, "application/json"),
        (b"null", "application/x+json", b"null", "application/json"),
        (b'"a\\nb"', "application/json", b"a\nb", "text/plain"),
        (document, "text/html", document, "text/plain"),
        (b"\xff", "text/plain", b"\xff", "application/octet-stream"),
    ]:
        written = api.call("putKey", "k", body, {"Content-Type": sent})
        read = api.call("getKey", "k")
        assert (read.body, read.headers.get_content_type()) == (stored, kind)
        with node.json() as client:
            listed = client.insist({"type": "scan", "namespace": api.namespace, "version": True})["data"]
        assert read.headers["ETag"] == written.headers["ETag"] == f'"{listed[0]["version"]}"'
    for body in [b"", b"{", b'{"a":1', b"1 2", b"1}", b'1,"namespace":"other"', b'"\xff"', b"[1]]"]:
        assert api.call("putKey", "k", body, JSON_TYPE).error == (400, "bad_json"), body
    assert api.call("putKey", "k", b"[" * 200 + b"]" * 200, JSON_TYPE).error == (400, "too_deep")
    assert api.call("mergeKey", "k", b"[]", {"Content-Type": "application/json-patch+json"}).status == 415
    assert api.call("putKey", "k", b"x", {"Content-Encoding": "gzip"}).status == 415
    assert api.call("putKey", "k", b"x", {"Content-Range": "bytes 0-0/9"}).status == 400
    assert api.call("deleteKey", "k", b"namespace=other").error == (400, "bad_request")
    assert api.call("mergeKey", "k", b"{}").error == (409, "not_a_document")
    assert api.call("getKey", "k").body == b"\xff"


@pytest.mark.parametrize(
    ("name", "query"),
    [("putKey", {}), ("mergeKey", {}), ("deleteKey", {}), ("putField", {"field": "g"}), ("deleteField", {"field": "f"}),
     ("setLifetime", {"ttl": 5000}), ("removeLifetime", {})],
)  # fmt: skip
def test_a_write_runs_only_if_its_conditions_hold(api, redis, name, query):
    cases = [("If-Match", tags, True) for tags in ["TAG", '"1", TAG', '"a,b",TAG', "*"]]
    cases += [("If-Match", tags, False) for tags in ['"1"', "W/TAG", '"1", "2"', '"0"', '"x"']]
    cases += [("If-None-Match", tags, False) for tags in ["*", "TAG", '"1", W/TAG']] + [("If-None-Match", '"1"', True)]
    body = b"2" if OPERATIONS[name].has_body else None
    creation = ["HSET", "k", "f", 1] if "Field" in name else ["JSON.SET", "k", "$", 1]
    for field, tags, holds in cases:
        redis.pipeline([["DEL", "k"], creation, ["EXPIRE", "k", 99]])
        tag = api.call("getKey", "k").headers["ETag"]
        response = api.call(name, "k", body, {field: tags.replace("TAG", tag)}, **query)
        assert response.status == (204 if holds else 412), (field, tags)
        assert (api.call("getKey", "k", headers={"If-None-Match": tag}).status == 304) != holds, (field, tags)
    assert api.call(name, "absent", body, {"If-Match": "*"}, **query).error == (412, "condition_failed")
    assert api.call(name, "k", body, {"If-Match": "7"}, **query).error == (400, "bad_condition")


def test_concurrent_conditional_writes_lose_no_update(cluster, api):
    assert api.call("putKey", "n", b"0", {"If-None-Match": "*"}).status == 201

    def add_ten(node):
        with KeyClient(node.port) as client:
            added = 0
            while added < 10:
                read = client.call("getKey", "n", namespace=api.namespace)
                condition = {"If-Match": read.headers["ETag"]}
                added += (
                    client.call("putKey", "n", str(int(read.body) + 1), condition, namespace=api.namespace).status
                    == 204
                )

    with ThreadPoolExecutor() as pool:
        list(pool.map(add_ten, cluster.nodes))
    assert api.call("getKey", "n").body == b"30"


def test_lifetimes(api):
    def left():
        return float(api.call("getKey", "k").headers.get("Raftnode-TTL", -1))

    api.call("putKey", "k", b"1", JSON_TYPE, ttl=1000.5)
    for name, query, low, high in [
        ("putKey", {"ttl": "keep"}, 800, 1200), ("mergeKey", {}, 800, 1200), ("setLifetime", {"ttl": 9000}, 8800, 9000),
        ("removeLifetime", {}, -1, -1), ("putKey", {"ttl": "keep"}, -1, -1),
    ]:  # fmt: skip
        assert api.call(name, "k", b"2" if OPERATIONS[name].has_body else None, JSON_TYPE, **query).status == 204
        assert low <= left() <= high, name
    assert api.call("setLifetime", "absent", ttl=1).error == (404, "not_found")
    assert api.call("putKey", "k", b"1", ttl=0).error == (400, "bad_ttl")


def test_the_tree_lists_each_child_once(api, redis):
    keys = [f"t/{group}{end}" for group in range(90) for end in ("", "/a", "/b/c", ":d")] + ["t", "u/1"]
    redis.insist("MSET", *(word for key in keys for word in (key, 1)))
    for limit in (7, 1000):
        pages = list(api.pages("listKeys", prefix="t/", delimiter="/:", limit=limit))
        assert [item["key"] for page in pages for item in page["data"]] == sorted(f"t/{n}" for n in range(90))
        found = [item["key"] for page in pages for item in page["prefixes"]]
        assert found == sorted(f"t/{n}{end}" for n in range(90) for end in "/:")
    page = api.call("listKeys", match="t/8?/a", values="true", limit=1000).json
    assert [(item["key"], item["value"]) for item in page["data"]] == [(f"t/8{n}/a", "1") for n in range(10)]
    assert len(api.call("listKeys", prefix="t/", delimiter="/", consistency="stale", limit=999).json["prefixes"]) == 90


def test_every_type_is_read_in_pages(api, redis):
    words = [b"\xff%03d" % number for number in range(600)]
    redis.insist("RPUSH", "list", *words)
    redis.insist("SADD", "set", *words)
    redis.insist("HSET", "hash", *(each for word in words for each in (word, word)))
    redis.insist("ZADD", "sorted_set", *(each for n, word in enumerate(words) for each in (f"{n}.5", word)))
    redis.pipeline([["XADD", "stream", f"{n + 1}-1", "f", word] for n, word in enumerate(words)])
    found = {}
    for kind in ("list", "set", "hash", "sorted_set", "stream"):
        pages = list(api.pages("listMembers", kind, limit=150))
        assert len(pages) > 2 and {(page["kind"], page["length"], page["ttl"]) for page in pages} == {(kind, 600, None)}
        found[kind] = [item for page in pages for item in page["data"]]
        values = [raw(item.get("fields", [item])[0], "value") for item in found[kind]]
        assert (sorted(values) if kind in ("set", "hash") else values) == words
    assert (found["list"][299]["index"], found["sorted_set"][299]["score"]) == (299, "299.5")
    long = random.Random(1).randbytes(600_000)
    api.call("putKey", "long", long)
    assert b"".join(raw(page["data"][0], "value") for page in api.pages("listMembers", "long")) == long
    assert api.call("getKey", "long").body == long
    redis.insist("BF.ADD", "filter", "a")
    assert api.call("listMembers", "filter").json["data"][0]["field"] == "Capacity"
    assert api.call("listMembers", "lis").error == (404, "not_found")
    assert api.call("putField", "list", b"", field="f").error == (409, "wrong_type")


def test_versions(api, node):
    assert api.call("listVersions", "k").error == (409, "no_versions")
    keep_versions(node, api.namespace)
    api.call("putKey", "k", b"[1.0]", JSON_TYPE)
    api.call("putKey", "k", b"\xff")
    first, second = (version["revision"] for version in api.call("listVersions", "k").json["data"])
    former = api.call("getKey", "k", at=first)
    assert (former.body, former.headers.get_content_type()) == (b"[1.0]", "application/json")
    assert api.call("getKey", "k", at="2000-01-01T00:00:00Z").error == (410, "not_kept")
    assert api.call("diffKey", "k", **{"from": first}).json["data"][0]["to"]["value_base64"] == "/w=="
    assert api.call("revertKey", "k", to=first, if_unchanged_since=first).error == (412, "condition_failed")
    assert api.call("revertKey", "k", headers={"If-Match": '"1"'}, to=first).error == (400, "bad_condition")
    assert api.call("revertPrefix", to=first).error == (400, "missing_key")
    assert api.call("revertPrefix", prefix="", to=first, if_unchanged_since=second).json["reverted"] == 1
    assert api.call("getKey", "k").body == b"[1.0]"
    assert api.call("eraseVersions", "k").json["erased"] == 2


def test_a_watch_resumes_at_another_node_without_a_gap(cluster, api, redis):
    def follow(client, headers, **query):
        return events(
            client.begin("GET", target("watchPrefix", "", {"namespace": api.namespace, **query}), None, headers)
        )

    with KeyClient(cluster.nodes[0].port) as one, KeyClient(cluster.nodes[1].port) as other:
        stream = follow(one, {}, prefix="a")
        begun = next(stream)
        assert begun["event"] == "watch"
        redis.insist("MSET", "a1", "x\r\n\nid: 1", "b", 1, "a2", b"\xff")
        redis.insist("DEL", "a1")
        changes = (event for event in stream if "event" not in event)
        heard = list(islice(changes, 3))
        for event in heard:
            conform(json.loads(event["data"]), {"$ref": "#/components/schemas/Event"})
        assert ["id" in event for event in heard] == [False, True, True]
        assert json.loads(heard[0]["data"])["value"] == "x\r\n\nid: 1"
        assert list(islice(follow(other, {"Last-Event-ID": heard[1]["id"]}, prefix="a"), 1, 2)) == heard[2:]
    with KeyClient(cluster.nodes[2].port) as client:
        again = list(islice(follow(client, {"Last-Event-ID": begun["id"]}, prefix="a", values="false"), 1, 3))
        assert [(json.loads(event["data"])["kind"], "value" in event["data"]) for event in again] == [
            ("string", False)
        ] * 2
    with KeyClient(cluster.nodes[2].port) as client:
        with cluster.nodes[0].json() as admin:
            admin.insist({"type": "namespace", "action": "remove", "namespace": api.namespace})
        ended = list(follow(client, {"Last-Event-ID": begun["id"]}))
        assert ended[-1]["event"] == "end" and json.loads(ended[-1]["data"])["error"]["code"] == "compacted"


def test_each_request_has_its_own_login_and_the_permissions_of_json(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as admin:
        for rules in [
            "root ~* +@all",
            "app ~app/* +@read +@write",
            "reader ~* +@read",
            "shop ~* &* +@all db=shop owner",
        ]:
            name, *rest = rules.split()
            admin.insist("ACL", "SETUSER", name, "on", ">word", *rest)
            admin.insist("AUTH", "root", "word")
        admin.insist("MSET", "app/a", 1, "secret/a", 1, "top", 1)
        admin.insist("ACL", "SETUSER", "default", "off")
        api = Client(cluster.nodes[0].port)
        for user, expected in [
            ("root", 200),
            (None, 401),
            ("app", 403),
            ("reader", 200),
            ("nobody", 401),
            ("shop", 404),
        ]:
            api.login = user and (user, "word")
            assert [api.call(name, "top").status for name in ("getKey", "listMembers")] == [expected] * 2, user
        assert api.call("putField", "h", b"1", {"If-None-Match": "*"}, field="f").status == 204
        assert api.call("putField", "h", b"1", {"If-None-Match": "*"}, field="f").status == 412
        api.login = ("app", "word")
        page = api.call("listKeys", delimiter="/").json
        assert (page["data"], page["prefixes"]) == ([], [{"key": "app/"}])
        # A condition must not tell whether a key exists.
        for key in ("top", "absent"):
            assert api.call("removeLifetime", key, headers={"If-None-Match": "*"}).error == (403, "forbidden")
        with KeyClient(cluster.nodes[0].port, api.login) as watcher:
            stream = events(watcher.begin("GET", "/v1/watch?prefix=app/", None, {}))
            assert next(stream)["event"] == "watch"
            assert api.call("getKey", "app/a").status == 200
            admin.insist("ACL", "SETUSER", "app", "resetpass", ">other")
            assert api.call("getKey", "app/a").error == (401, "wrong_password")
            admin.insist("ACL", "SETUSER", "app", "off")
            admin.insist("SET", "app/a", 2)
            assert [event.get("event") for event in stream] == ["end"]
        for login, expected in [(None, 401), (("reader", "word"), 403)]:
            api.login = login
            for name, operation in OPERATIONS.items():
                query = {each: 1 for each, entry in operation.parameters.items() if entry.get("required")}
                if operation.method != "GET" or not login:
                    assert api.call(name, "top", b"1" if operation.has_body else None, **query).status == expected, name
        for name, body in (("getKey", None), ("putKey", b"1")):
            refusal = KeyClient(cluster.nodes[0].port).call(name, "top", body)
            assert "WWW-Authenticate" in refusal.headers and "basic authentication" in refusal.json["error"]["message"]


def test_limits_and_outcomes(raftnode):
    with Cluster(raftnode, 2, store="memory", arguments=["--request-timeout", "2"]) as cluster:
        leader = cluster.await_leader()
        api = Client(leader.port)
        with leader.json() as client:
            client.insist({"type": "config", "name": "maxmemory", "value": "64kb", "namespace": "small"})
        statuses = [api.call("putKey", f"k{n}", b"x" * 30_000, namespace="small").status for n in range(6)]
        assert (statuses[0], statuses[-1]) == (204, 507)
        assert api.call("putField", "h", b"1", field="f", namespace="small").error == (507, "data_full")
        assert api.call("getKey", "k" * 5_000).error == (413, "key_too_large")
        next(node for node in cluster.nodes if node is not leader).kill()
        failure = api.call("putKey", "k", b"1")
        assert failure.status == {"unknown": 504, "not_executed": 503}[failure.json["error"]["outcome"]]
        assert api.call("getKey", "k").status == 503
        assert api.call("getKey", "k0", namespace="small", consistency="stale").status == 200


def test_no_other_site_reads_or_changes_data(api, node):
    api.call("putKey", "k", b"precious")
    foreign = [
        {"Origin": "http://example.com"}, {"Origin": "null"}, {"Origin": "http://127.0.0.1:1"},
        {"Sec-Fetch-Site": "same-site"}, {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"},
        {"Host": "rebound.example.com", "Origin": "http://rebound.example.com", "Sec-Fetch-Site": "same-origin"},
    ]  # fmt: skip
    for headers in foreign:
        for name in OPERATIONS:
            assert api.call(name, "k", headers=headers).error == (403, "cross_site"), (name, headers)
        preflight = api.ask("OPTIONS", "/v1/keys/k", headers={**headers, "Access-Control-Request-Method": "PUT"})
        assert preflight.status == 403 and not any(name.startswith("Access-Control") for name in preflight.headers)
        assert api.ask("GET", "/metrics", headers=headers).status == (200 if "Sec-Fetch-Dest" in headers else 403)
        assert api.ask("GET", "/livez", headers=headers).status == 200
    assert api.call("revertKey", "k", b"", {"Content-Type": "text/plain"}, to=1).error == (403, "cross_site")
    own = api.call("getKey", "k", headers={"Origin": f"http://127.0.0.1:{node.port}"})
    assert (own.body, own.headers["Cross-Origin-Resource-Policy"]) == (b"precious", "same-origin")
    assert own.headers["X-Content-Type-Options"] == "nosniff"


def test_a_proxy_lends_its_address_to_nobody(api):
    api.call("putKey", "k", b"precious")
    for header in ("Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"):
        for name in ("getKey", "deleteKey"):
            assert api.call(name, "k", headers={header: "192.0.2.1"}).error == (401, "login_required")
        assert api.ask("GET", "/metrics", headers={header: "192.0.2.1"}).status == 200
    assert api.call("getKey", "k").body == b"precious"
    # The user `default` accepts any password, which proves nothing.
    anyone = {"Authorization": "Basic " + base64.b64encode(b"default:anything").decode()}
    assert api.call("getKey", "k", headers=anyone).body == b"precious"
    assert api.call("getKey", "k", headers={**anyone, "Via": "192.0.2.1"}).error == (401, "login_required")


def exchange(node, text):
    """Returns all that the node sends until it closes the connection."""
    with Connection(node.port) as client:
        client.socket.sendall(text.encode())
        return client.input.read().decode()


def last_get(key):
    return f"GET /v1/keys/{key} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"


def test_a_proxy_that_adds_no_header_lends_its_address_to_nobody(node):
    # What nginx 1.22 sends for `proxy_pass` alone, here also after a request that was admitted on the same connection.
    rest = f"HTTP/1.0\r\nHost: 127.0.0.1:{node.port}\r\nConnection: close\r\n\r\n"
    put = f"PUT /v1/keys/proxied HTTP/1.1\r\nHost: 127.0.0.1:{node.port}\r\nContent-Length: 8\r\n\r\nprecious"
    for start in ("GET /v1/keys/proxied", "DELETE /v1/keys/proxied", "GET /v1/keys"):
        for before in (put, ""):
            text = exchange(node, f"{before}{start} {rest}")
            assert re.findall(r"HTTP/1.1 (\d+) ", text) == ["204"] * bool(before) + ["401"], start
            assert "login_required" in text and "precious" not in text
    assert exchange(node, f"GET /metrics {rest}").startswith("HTTP/1.1 200 ")
    assert exchange(node, last_get("proxied")).endswith("\r\n\r\nprecious")


def test_requests_on_one_connection_run_in_order(node):
    put = "PUT /v1/keys/order HTTP/1.1\r\nHost: x\r\n"
    get = "GET /v1/keys/order HTTP/1.1\r\nHost: x\r\n\r\n"
    requests = [f"{put}Content-Length: 3\r\n\r\n{n:03}{get}" for n in range(50)]
    requests += [f"{put}Transfer-Encoding: chunked\r\n\r\n1\r\n9\r\n2;a\r\n99\r\n0\r\n\r\n{get.replace('GET', 'HEAD')}"]
    text = exchange(node, "".join(requests) + last_get("order") + get)
    assert re.findall(r"\r\n\r\n(\d+)", text) == [f"{n:03}" for n in range(50)] + ["999"]
    dates = re.findall(r"Date: (.*)\r", text)
    assert len(dates) == text.count("HTTP/1.1 20") == 103
    assert abs(email.utils.parsedate_to_datetime(dates[0]).timestamp() - time.time()) < 600


def test_a_body_is_awaited_only_for_a_request_that_may_run(node):
    head = "PUT /v1/keys/{} HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: {}\r\n\r\n"
    with Connection(node.port) as client:
        client.socket.sendall(head.format("awaited", 2).encode())
        assert client.read_line() + client.read_line() == b"HTTP/1.1 100 Continue\r\n\r\n"
        client.socket.sendall(b"ok")
        assert client.read_line().startswith(b"HTTP/1.1 204 ")
    assert exchange(node, head.format("awaited", 3 << 20)).startswith("HTTP/1.1 413 ")
    assert exchange(node, head.format("awaited?TTL=1", 2)).startswith("HTTP/1.1 400 ")
    with KeyClient(node.port) as client:
        assert client.call("putKey", "awaited", iter([b"x" * (1 << 20)] * 3)).error == (413, "value_too_large")
    with Connection(node.port) as client:
        client.socket.sendall(head.format("awaited", 9).encode() + b"cut")
        client.socket.shutdown(1)
        assert b" 204 " not in client.input.read()
    assert exchange(node, last_get("awaited")).endswith("\r\n\r\nok")


def test_refusals_follow_the_rfcs(node):
    hidden = "PUT /v1/keys/hidden HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"
    for head, status in [
        ("GET /livez HTTP/1.1", 400), ("HEAD /livez HTTP/1.1", 400), ("HEAD /nothing HTTP/1.0", 404),
        ("HEAD /v1/keys/absent HTTP/1.1\r\nHost: x\r\nConnection: close", 404),
        ("HEAD /v1/watch HTTP/1.1\r\nHost: x", 200),
        (f"HEAD / HTTP/1.1\r\nA: {'a' * 20_000}", 431), (f"GET /{'a' * 20_000} HTTP/1.1", 414),
        (f"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: {len(hidden)}", 405),
        (f"PUT /v1/nothing HTTP/1.1\r\nHost: x\r\nContent-Length: {len(hidden)}", 404),
        ("PUT /v1/keys/a HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\nTransfer-Encoding: chunked", 400),
        ("PUT /v1/keys/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked", 400),
    ]:  # fmt: skip
        fields, _, body = exchange(node, f"{head}\r\n\r\n{hidden}").partition("\r\n\r\n")
        assert fields.startswith(f"HTTP/1.1 {status} ") and "\r\nDate: " in fields, head[:40]
        assert "Connection: close" in fields and "Date" not in body and bool(body) != head.startswith("HEAD"), head[:40]
        assert ("\r\nAllow: GET, HEAD" in fields) == (status == 405)
    assert exchange(node, last_get("hidden")).startswith("HTTP/1.1 404 ")
