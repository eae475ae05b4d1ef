"""Uses the console in Chromium as each role. `test_page.py` tests the rights to its data."""

import json
import random
import shutil
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import urlencode

import pytest
from harness.browser import Browser
from harness.cluster import Cluster, eventually
from harness.sites import TwoSites

pytestmark = pytest.mark.skipif(not shutil.which("chromium"), reason="there is no chromium")

MARKUP = "<img/src=x/onerror=window.hacked=1>"
PLAIN = ("<b onclick=hacked=1>", "\"'`${hacked=1}", "a&key=b#c?d=%41+ e", "__proto__", ".", "..", "W" * 200)
# Each key, and the text that must stand for it.
HOSTILE = {name.encode(): name for name in PLAIN} | {
    b"": "(empty)",
    b"\xff\x00\r\n": r"\xff\x00\x0d\x0a",
    rb"\xff": r"\\xff",
    "größe🔑\u202etxt".encode(): r"größe🔑\xe2\x80\xaetxt",
}
COMMON = "+@connection +info"
ROLES = {
    "root": "~* &* +@all",
    "owner": "~* &* +@all owner resetdbs db=shop",
    "writer": "~* +@read +@write +@connection -@dangerous +info resetdbs db=shop",
    "reader": f"~* +@read -@dangerous {COMMON}",
    "monitor": f"+dbsize {COMMON}",
}
DOCUMENT = '{"z":1180591620717411303424,"a":1.0,"list":[1e400,-0,{}],"size":10}'
FITS = "document.documentElement.scrollWidth <= innerWidth"


@pytest.fixture(scope="module")
def chromium():
    with Browser() as browser:
        yield browser


@pytest.fixture
def browser(chromium):
    chromium.faults.clear()
    yield chromium
    assert not chromium.run("window.hacked") and not chromium.faults, chromium.faults


@pytest.fixture(scope="module")
def node(raftnode):
    with Cluster(raftnode, 1, store="memory", arguments=["--cluster-name", "orders"]) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client, node.json() as operator:
            operator.insist({"type": "config", "namespace": "shop", "value": {"maxmemory": "1mb", "keep-versions": 9}})
            for name, rules in reversed(ROLES.items()):
                client.insist("ACL", "SETUSER", name, "on", ">sesame", *rules.split())
        yield node


@pytest.fixture
def shop(node):
    """Another client of the namespace, which starts empty."""
    with node.redis() as client:
        client.insist("AUTH", "owner", "sesame")
        client.insist("FLUSHDB")
        yield client


def open_keys(browser, node, user="owner", **place):
    browser.open(node.address, "keys?" + urlencode({"namespace": "shop", **place}), f"{user}:sesame")


def await_rows(browser, *rows):
    eventually(f"the tree has {rows}", lambda: browser.texts("#tree .data") == list(rows))


def open_editor(browser, selector="#edit", text=None):
    browser.click(selector, text)
    eventually("the editor is open", lambda: browser.shows("#editor"))
    return browser.run("document.getElementById('edit-value').value")


def save(browser, text=None):
    if text is not None:
        browser.type("#edit-value", text)
    browser.click("#edit-save")
    eventually("the editor has closed", lambda: not browser.shows("#editor"))


def accept(browser):
    browser.click("#prompt-accept")
    eventually("the dialog has closed", lambda: not browser.shows("#prompt"))


@pytest.mark.parametrize(
    ("user", "tabs", "actions"),
    [
        ("root", "Cluster Keys Namespaces Backups Users Settings", "Edit Lifetime Download Delete"),
        ("owner", "Overview Keys Users Settings", "Edit Lifetime Download Delete"),
        ("writer", "Overview Keys Users Settings", "Edit Lifetime Download Delete"),
        ("reader", "Cluster Keys Namespaces Backups Settings", "Download"),
        ("monitor", "Cluster Keys Namespaces Backups Settings", ""),
    ],
)
def test_each_role_has_its_views_and_actions(browser, node, shop, user, tabs, actions):
    shop.insist("SET", "a", "hello")
    open_keys(browser, node, user, key="a")
    browser.await_text("#opened", "hello" if actions else "needs permission to run SCAN")
    assert browser.texts("#tabs a") == tabs.split() and browser.texts("#opened .actions > *") == actions.split()
    assert browser.texts("#user") == [user] and browser.shows("#create") == ("Edit" in actions)
    if "Edit" in actions:
        assert open_editor(browser) == "hello"
        save(browser, user)
        assert shop.insist("GET", "a").text.decode() == user
    browser.resize(360, 740)
    expected = {"Cluster": "is healthy", "Overview": "of 1\xa0MiB", "Namespaces": "1\xa0MiB", "Users": "writer"}
    expected |= {"Backups": "No backups are scheduled", "Settings": "keep-versions9", "Keys": ""}
    for tab in tabs.split():
        browser.click("#tabs a", tab)
        browser.await_text(f"#{tab.lower()}:not([hidden])", expected[tab])
        assert browser.run(FITS), tab
    assert browser.texts("#name") == ["orders / shop" if "Overview" in tabs else "orders"]


def test_the_bar_shows_the_use_of_the_limit(browser, node, shop):
    shop.insist("SET", "a", "x" * (1 << 17))
    browser.open(node.address, "namespaces", "root:sesame")
    share = "(bar => bar?.firstChild.offsetWidth / bar?.offsetWidth)(document.querySelector('#namespaces .meter'))"
    browser.await_text("#namespaces .use", "%")
    # The value and its version take a quarter, although the namespace has all the data of the cluster.
    eventually("the bar is a quarter full", lambda: 0.2 < (browser.run(share) or 0) < 0.3)


def test_a_document_keeps_its_digits_through_a_conflict_and_a_revert(browser, node, shop):
    shop.pipeline([["JSON.SET", "app/db", "$", DOCUMENT], ["EXPIRE", "app/db", 7200]])
    open_keys(browser, node, key="app/db")
    text = open_editor(browser)
    assert '"z": 1180591620717411303424,\n  "a": 1.0,' in text
    for wrong, reason in ((text.replace("1.0,", "1.0"), "Line 4, column 3: expected a comma or }"), ('"a"', "stay")):
        browser.type("#edit-value", wrong)
        browser.click("#edit-save")
        browser.await_text("#edit-check", reason)
    browser.type("#edit-value", text.replace('"size": 10', '"size": 20'))
    for theirs in (11, 12):
        shop.insist("JSON.SET", "app/db", "$.size", theirs)
        browser.click("#edit-save")
        browser.await_text("#conflict ins", f'"size": {theirs}')
        assert browser.texts("#conflict del") == [f'  "size": {theirs - 1}']
        assert shop.insist("JSON.GET", "app/db", "size").text == b"%d" % theirs
    save(browser)
    assert shop.insist("JSON.GET", "app/db").text.decode() == DOCUMENT.replace(":10}", ":20}")
    assert int(shop.insist("TTL", "app/db").text) > 7000

    browser.click("#to-versions")
    browser.await_text("#change ins", '"size": 20')
    browser.click("#versions button:nth-child(4)")
    browser.click("#revert")
    browser.await_text("#prompt ins", '"size": 10')
    shop.insist("JSON.SET", "app/db", "$.size", 21)
    browser.click("#prompt-accept")
    browser.await_text("#prompt del", '"size": 21')
    assert shop.insist("JSON.GET", "app/db", "size").text == b"21"
    accept(browser)
    assert shop.insist("JSON.GET", "app/db").text.decode() == DOCUMENT


def test_a_string_stays_a_string_with_its_bytes(browser, node, shop):
    values = {"json": b'{"a": 1.50}', "number": b"007", "lines": b"\xef\xbb\xbfa\r\nb\\x41\x00\xff", "path": b"C:\\x41"}
    shop.pipeline([["SET", key, value] for key, value in values.items()])
    open_keys(browser, node, "writer")
    for key, value in values.items():
        browser.click("#tree .data", key)
        browser.await_text("#key", key)
        text = open_editor(browser)
        # Somebody else's change of the lifetime is neither a conflict, nor lost.
        shop.insist("EXPIRE", key, 7200)
        save(browser, text + " ")
        assert shop.insist("GET", key).text == value + b" " and shop.insist("TYPE", key).text == b"string"
        assert int(shop.insist("TTL", key).text) > 7000
    open_editor(browser)
    shop.insist("DEL", "path")
    browser.click("#edit-save")
    browser.await_text("#conflict", "Somebody has deleted this key")
    assert shop.insist("EXISTS", "path").text == b"0"


def test_keys_are_created_expired_and_deleted(browser, node, shop):
    shop.insist("RPUSH", "taken", "x")
    open_keys(browser, node)
    open_editor(browser, "#create")
    browser.type("#edit-key", "taken")
    browser.type("#edit-ttl", "soon")
    browser.click("#edit-save")
    browser.await_text("#edit-error", "Give a lifetime")
    browser.type("#edit-ttl", "2h")
    browser.click("#edit-save")
    browser.await_text("#conflict", "exists already, and is a list")
    browser.type("#edit-key", r"new:\xff")
    save(browser, "text")
    assert shop.insist("GET", b"new:\xff").text == b"text" and shop.insist("LLEN", "taken").text == b"1"
    await_rows(browser, "new:", r"\xff", "taken")
    browser.await_text("#about", "expires in")
    browser.click("#lifetime")
    accept(browser)
    assert shop.insist("TTL", b"new:\xff").text == b"-1"
    browser.await_text("#about", "no expiry")
    browser.click("#delete")
    shop.insist("SET", b"new:\xff", "newer")
    browser.click("#prompt-accept")
    browser.await_text("#prompt-error", "nothing was done")
    assert shop.insist("GET", b"new:\xff").text == b"newer"
    accept(browser)
    await_rows(browser, "taken")
    browser.await_text("#value", "does not exist")


def test_a_field_conflicts_only_with_a_change_of_itself(browser, node, shop):
    shop.insist("HSET", "h", b"\xff", "old", "other", 1)
    open_keys(browser, node, key="h")
    edit, delete = (rf'[aria-label="{action} the field \\xff"]' for action in ("Edit", "Delete"))
    open_editor(browser, edit)
    shop.insist("HSET", "h", "other", 2)
    save(browser, "mine")
    assert [each.text for each in shop.insist("HMGET", "h", b"\xff", "other").items] == [b"mine", b"2"]
    open_editor(browser, edit)
    shop.insist("HSET", "h", b"\xff", "theirs")
    browser.click("#edit-save")
    browser.await_text("#conflict ins", "theirs")
    browser.click("#edit-cancel")
    open_editor(browser, "#add-field")
    browser.type("#edit-field", "other")
    browser.click("#edit-save")
    browser.await_text("#conflict", "This field exists already")
    browser.type("#edit-field", "third")
    save(browser, "3")
    browser.await_text("#value", "third")
    browser.click(delete)
    browser.await_text("#prompt del", "theirs")
    accept(browser)
    assert sorted(each.text for each in shop.insist("HGETALL", "h").items) == [b"2", b"3", b"other", b"third"]


def test_every_type_shows_each_member_once(browser, node, shop):
    members = [f"member-{number}" for number in range(250)]
    commands = ("RPUSH list {}", "SADD set {}", "HSET hash {} 1", "ZADD zset 1 {}", "XADD stream * f {}")
    shop.pipeline([command.format(member).split() for command in commands for member in members])
    shop.insist("BF.ADD", "bloom", "a")
    open_keys(browser, node, "reader")
    for key in (command.split()[1] for command in commands):
        browser.click("#tree .data", key)
        eventually(f"{key} is open", lambda key=key: browser.texts("#key") == [key] and browser.texts("#value td"))
        seen = browser.texts("#value .data")
        while browser.shows("#next[aria-disabled=false]"):
            page = browser.texts(".pager span")
            browser.click("#next")
            eventually("the page has turned", lambda page=page: browser.texts(".pager span") != page)
            seen += browser.texts("#value .data")
        assert sorted(text for text in seen if "member" in text) == sorted(members), key
    browser.click("#tree .data", "bloom")
    browser.await_text("#about", "Bloom filter")


def test_the_tree_pages_searches_and_follows_changes(browser, node, shop):
    names = [f"{number:03}" for number in range(230)]
    shop.pipeline([["SET", key, 1] for key in ("a/b:c", "z", *(f"user:{name}" for name in names))])
    open_keys(browser, node, key="z")
    await_rows(browser, "a/", "user:", "z")
    browser.click("#tree .data", "user:")
    for shown in (100, 200):
        await_rows(browser, "a/", "user:", *names[:shown], "Show more", "z")
        browser.click("#tree .more")
    shop.pipeline([["DEL", "user:007"], ["SET", "b", 1], ["SET", "z", "changed"]])
    await_rows(browser, "a/", "b", "user:", *(name for name in names if name != "007"), "z")
    browser.await_text("#value", "changed")
    browser.type("#match", "*r*29")
    await_rows(browser, "user:029", "user:129", "user:229")
    browser.type("#match", "a")
    await_rows(browser, "a/", "b:", "c")


def test_the_keyboard_is_enough(browser, node, shop):
    shop.insist("MSET", "a:1", "one", "a:2", "two", "b", "three")
    browser.open(node.address, login="owner:sesame")
    browser.press("/")
    await_rows(browser, "a:", "b")
    browser.press("ArrowDown", "ArrowRight")
    await_rows(browser, "a:", "1", "2", "b")
    browser.press("ArrowDown", "ArrowDown", "Enter")
    browser.await_text("#value", "two")
    for keys, stored in ((("x", "Escape", "Escape"), b"two"), (("y", "Escape"), b"ytwo")):
        browser.press("e")
        eventually("the editor is open", lambda: browser.shows("#editor"))
        browser.press(*keys)
        if browser.shows("#editor"):
            browser.press("s", control=True)
        eventually("the editor has closed", lambda: not browser.shows("#editor"))
        assert shop.insist("GET", "a:2").text == stored
    browser.press("ArrowLeft", "ArrowLeft")
    await_rows(browser, "a:", "b")


def test_hostile_names_and_values_stay_text(browser, node, shop):
    with node.redis() as root:
        root.insist("AUTH", "root", "sesame")
        root.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
        root.insist("ACL", "SETUSER", MARKUP, f"~{MARKUP}")
        root.pipeline([["SELECT", MARKUP], ["CLIENT", "SETNAME", MARKUP], ["FLUSHDB"], ["SET", MARKUP, 1]])
        browser.open(node.address, login="root:sesame")
        for part in ("#events", "#busy section:first-child", "#busy section:last-child"):
            browser.await_text(part, MARKUP)
        for view in ("Users", "Namespaces"):
            browser.click("#tabs a", view)
            browser.await_text(f"#{view.lower()}", MARKUP)
    for index, key in enumerate(sorted(HOSTILE)):
        shop.insist("SET", key, f"{MARKUP}\x1b\u202e{index}.".encode() + b"\xc3")
    browser.click("#namespaces a", "shop")
    await_rows(browser, *(HOSTILE[key] for key in sorted(HOSTILE)))
    browser.resize(360, 740)
    for index, key in enumerate(sorted(HOSTILE)):
        browser.click("#tree .data", HOSTILE[key])
        browser.await_text("#value", rf"{MARKUP}\x1b\xe2\x80\xae{index}.\xc3")
        assert browser.texts("#key") == [HOSTILE[key]] and browser.run(FITS), key
        before = shop.insist("GET", key).text
        save(browser, open_editor(browser) + "!")
        assert shop.insist("GET", key).text == before + b"!"
        browser.click(".back")
    assert not browser.run("document.querySelector('img, main script, main [onclick]') !== null")


def test_texts_survive_escapes_formatting_and_comparison(browser, node):
    browser.open(node.address, login="monitor:sesame")
    rng = random.Random(1)
    parts = ("\\", "x", "41", "\r", "\n", "\x00", "\xff", "\xc3\xa9", "\xe2\x80\xae", "\xed\xa0\x80", "\xef\xbb\xbf")
    tokens = ("{", "}", "[", "]", ",", ":", '"a"', '"\\u00e9"', '"\\x"', '"', "1", "-", "0", "1.5e3", "null", " ", "\n")
    samples = [
        ["".join(rng.choices(each, k=rng.randrange(7))) for each in (parts, tokens, "abc", "abc")]
        for _ in range(20_000)
    ]
    script = """.filter(([bytes, json, one, other]) => {
      let parsed = null;
      try { parsed = JSON.stringify(JSON.parse(json)); } catch {}
      const lines = compared([...one], [...other]);
      const without = sign => lines.filter(line => line[0] !== sign).map(line => line[1]).join("");
      return unescaped(escaped(bytes)) !== bytes || unescaped(escaped(bytes, hiddenInValue)) !== bytes
        || parsed !== (jsonMistake(json) ? null : JSON.stringify(JSON.parse(formatted(json))))
        || without("+") !== one || without("-") !== other;
    })"""
    assert browser.run(json.dumps(samples) + script) == []


class OtherSite(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<body>another site<iframe name=sink></iframe>")

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("login", ["", "root:sesame"])
def test_another_origin_can_neither_change_nor_read(browser, raftnode, login):
    with Cluster(raftnode, 1, store="memory") as cluster, ThreadingHTTPServer(("127.0.0.1", 0), OtherSite) as site:
        node = cluster.nodes[0]
        Thread(target=site.serve_forever, daemon=True).start()
        with node.json() as operator, node.redis() as client:
            operator.insist({"type": "config", "namespace": "default", "value": {"keep-versions": 9}})
            first = operator.insist({"type": "put", "key": "k", "value": "old", "version": True})["version"]
            if login:
                client.insist("ACL", "SETUSER", "root", "on", ">sesame", *ROLES["root"].split())
            browser.open(node.address, "keys?key=k", login)
            open_editor(browser)
            save(browser, "precious")
            revert = f"http://{node.address}/v1/revert/k?to={first}"
            browser.call("Page.navigate", url=f"http://127.0.0.1:{site.server_port}/")
            browser.await_text("body", "another site")
            outcomes = browser.run(f"""(async () => {{
              const key = "http://{node.address}/v1/keys/k", outcomes = [];
              const attempt = (url, options) =>
                fetch(url, {{credentials: "include", ...options}}).then(each => each.text(), () => "");
              for (const method of ["GET", "PUT", "PATCH", "DELETE"]) outcomes.push(await attempt(key, {{method}}));
              outcomes.push(await attempt("{revert}", {{method: "POST", mode: "no-cors"}}));
              const form = document.body.appendChild(document.createElement("form"));
              Object.assign(form, {{method: "POST", action: "{revert}", target: "sink"}});
              await new Promise(done => {{ document.querySelector("iframe").onload = done; form.submit(); }});
              return outcomes;
            }})()""")
            assert outcomes == [""] * 5 and client.insist("GET", "k").text == b"precious"
            # The browser reports what it has blocked.
            browser.faults.clear()
            # From the node's own origin, that very request does change the key.
            browser.open(node.address, login=login)
            assert browser.run(f"fetch('{revert}', {{method: 'POST'}}).then(each => each.status)") == 200
            assert client.insist("GET", "k").text == b"old"
        site.shutdown()


def test_an_operator_sees_sites_and_failures(browser, raftnode):
    with TwoSites(raftnode, round_trip_ms=2) as sites:
        node = sites.nodes[0]
        browser.open(f"127.0.0.1:{node.port}")
        browser.await_text("#members .site", "mainactive3 of 3 reachable")
        browser.await_text("#members .site", "weststandbylag 0.")
        browser.await_text("#charts .axis", ":")
        with node.json() as operator:
            operator.insist(
                {"type": "backup", "action": "schedule", "to": "file:///dev/null/x", "every": 60, "copies": 3}
            )
        sites.nodes[5].kill()
        browser.await_text("#members .site", "2 of 3 reachable")
        browser.await_text("#state", "problems")
        browser.click("#tabs a", "Backups")
        browser.await_text("#backups", "The last backup failed.")
        node.kill()
        browser.await_text("#offline", "does not answer")
