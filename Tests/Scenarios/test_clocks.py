"""Wrong calendars and unusable certificates, with real processes. The machine's own clock never moves."""

import json
import signal
import struct
import subprocess
import time
from pathlib import Path

import pytest
from harness.calendars import Calendar
from harness.cluster import Cluster, Node, eventually
from harness.place import Place

DAY = 86_400


def run(*words: str | Path, check: bool = True, environment: dict[str, str] | None = None) -> str:
    done = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=120, env=environment)
    assert done.returncode == 0 or not check, done.stderr
    return done.stdout


def await_status(node: Node, text: str, *options: str | Path) -> None:
    words = [node.executable, "status", "--ip", node.address, *options]
    eventually(f"status says '{text}'", lambda: text in " ".join(run(*words, check=False).split()), 30)


def reload(node: Node, text: str) -> None:
    known = len(node.log)
    assert node.process
    node.process.send_signal(signal.SIGHUP)
    eventually(f"the node logs '{text}'", lambda: text in node.log[known:], 30)


@pytest.fixture
def key(raftnode: Path, tmp_path: Path) -> Path:
    run(raftnode, "key", "new", tmp_path / "key")
    return tmp_path / "key"


def test_a_correction_is_backed_up_without_the_default_user(raftnode: Path, tmp_path: Path) -> None:
    calendar, place = Calendar(tmp_path, 7_200), tmp_path / "backups"
    place.mkdir()
    (tmp_path / "password").write_text("secret")
    lines = [f"user add root --role admin --password-file {tmp_path}/password", "user remove default"]
    (tmp_path / "cluster.conf").write_text("\n".join([*lines, f"backup schedule {place.as_uri()} --every 1d"]))
    arguments = ["--provision", str(tmp_path / "cluster.conf")]
    with Cluster(raftnode, 1, environment=calendar.environment, arguments=arguments, starts=False) as cluster:
        cluster.nodes[0].start()

        def ask(*words: str) -> str:
            options = ["--ip", cluster.nodes[0].address, "--user", "root"]
            return run(raftnode, *words, *options, check=False, environment={"RAFTNODE_PASSWORD": "secret"})

        eventually("there is a backup", lambda: list(place.glob("*/*.snapshot")))
        calendar.set(0)
        eventually("status advises a correction", lambda: "clock correct" in " ".join(ask("status").split()), 30)
        ask("clock", "correct")
        eventually("there is a second backup", lambda: len(list(place.glob("*/*.snapshot"))) == 2)


@pytest.mark.parametrize("error", [7_200, -60 * DAY])
def test_a_corrected_time_reaches_backups_and_exports(raftnode: Path, tmp_path: Path, error: int) -> None:
    calendar, place = Calendar(tmp_path, error), tmp_path / "backups"
    place.mkdir()
    with Cluster(raftnode, 3, environment=calendar.environment) as cluster:
        node = cluster.nodes[0]

        def ask(*words: str) -> str:
            return run(raftnode, *words, "--ip", node.address)

        with node.redis() as client, node.json() as other:
            client.insist("SET", "old", "v", "EX", 600)
            end = int(time.time()) + 600
            first = other.ask({"type": "session"})["session"]
            ask("backup", "schedule", f"file://{place}", "--every", "1h", "--log-lag", "1s")
            eventually("there is a backup", lambda: json.loads(ask("backup", "--json"))["data"]["last"])
            calendar.set(0)
            await_status(node, "raftnode clock correct")
            ask("clock", "correct")
            await_status(node, "No problems found")
            assert other.ask({"type": "session"})["session"] > first
            eventually("there is a second backup", lambda: len(list(place.glob("*/*.snapshot"))) == 2)
            client.insist("SET", "new", "wanted", "EXAT", end)
            moment = int(time.time()) + 2
            eventually("that moment has passed", lambda: time.time() > moment + 1)
            client.insist("SET", "new", "accident")
            ask("verify")
            last = other.ask({"type": "session"})["session"]
        eventually(
            "the log is stored",
            lambda: (json.loads(ask("backup", "--json"))["data"]["log"]["through"] or 0) > moment * 1_000,
        )
        cluster.kill()
        at = ["--at", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))]

        with Cluster(raftnode, 1, starts=False) as restored:
            node = restored.nodes[0]
            ask("snapshot", "restore", f"file://{place}", "--volume", str(node.volume), *at)
            restored.start()
            ask("export", str(tmp_path / "past.rdb"))
            with node.json() as other:
                assert other.ask({"type": "session"})["session"] > last
            assert struct.pack("<Q", end * 1_000) + b"\0\3new\6wanted" in (tmp_path / "past.rdb").read_bytes()
            with node.redis() as client:
                client.insist("SET", "fresh", "v", "EXAT", end)
                for name in ("old", "fresh"):
                    assert int(client.insist("TTL", name).text) == pytest.approx(end - time.time(), abs=5)


@pytest.mark.parametrize("days", [-60, 60])
def test_a_member_renews_its_certificate_once_its_clock_is_set(raftnode: Path, key: Path, days: int) -> None:
    calendar = Calendar(key.parent, days * DAY)
    with Cluster(raftnode, 3, arguments=["--key", str(key)], starts=False) as cluster:
        for node in cluster.nodes:
            node.start()
        first, _, late = cluster.nodes
        await_status(first, "No problems found", "--key", key)
        late.stop()
        late.environment.update(calendar.environment)
        late.start()
        eventually("the member is rejected", lambda: "its certificate" in first.log)
        calendar.set(0)
        await_status(late, "No problems found", "--key", key)


def test_a_node_keeps_its_certificate_if_the_new_one_is_unusable(raftnode: Path, key: Path, tmp_path: Path) -> None:
    calendar = Calendar(tmp_path, 0)

    def issue(kind: str = "node", host: str = "127.0.0.1", signer: Path = key, day: int = 0) -> str:
        calendar.set(day * DAY)
        return run(raftnode, "key", kind, host, "--key", signer, "--days", "30", environment=calendar.environment)

    own, authority, foreign, good = tmp_path / "node.pem", tmp_path / "ca.pem", tmp_path / "foreign", issue()
    run(raftnode, "key", "new", foreign)
    authority.write_text(run(raftnode, "key", "authority", key))
    own.write_text(good)
    server = run(
        *"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout - -subj /CN=server".split(),
        *["-CA", str(key), "-addext", "extendedKeyUsage=serverAuth", "-addext", "subjectAltName=IP:127.0.0.1"],
    )
    mark = "-----BEGIN CERTIFICATE"
    faults = {
        "serverAuth and clientAuth": server,
        "expired on": issue(day=-60),
        "is not valid yet": issue(day=60),
        "not for 127.0.0.1": issue(host="127.0.0.2"),
        "not trusted here": issue(signer=foreign),
        "the private key does not match": issue().partition(mark)[0] + good[good.index(mark) :],
    }
    own.write_text(faults["expired on"])
    arguments = ["--certificate", str(own), "--authority", str(authority), "--plain-clients", "local"]
    with Cluster(raftnode, 1, arguments=arguments) as cluster:
        node = cluster.nodes[0]
        assert "expired on" in node.log
        await_status(node, "Other nodes reject")
        for reason, text in faults.items():
            own.write_text(good)
            reload(node, "new certificates are in use")
            await_status(node, "No problems found", "--key", key)
            own.write_text(text)
            reload(node, reason)
            await_status(node, reason, "--key", key)


def test_retiring_a_key_blames_nobody_and_a_foreign_key_is_not_taken(raftnode: Path, key: Path) -> None:
    with Cluster(raftnode, 3, arguments=["--key", str(key)], starts=False) as cluster:
        for node in cluster.nodes:
            node.start()
        first = cluster.nodes[0]
        await_status(first, "No problems found", "--key", key)
        for count, words in enumerate((["renew"], ["retire", "--ip", first.address]), 1):
            run(raftnode, "key", *words, key)
            for node in cluster.nodes:
                reload(node, "SIGHUP")
            eventually(
                "all nodes have the key",
                lambda count=count: all(node.log.count("certificates are in use") == count for node in cluster.nodes),
            )
        await_status(first, "No problems found", "--key", key)
        assert not any("not trusted" in node.log for node in cluster.nodes)
        former = key.rename(key.with_name("former"))
        run(raftnode, "key", "new", key)
        reload(first, "SIGHUP")
        await_status(first, "has not trusted so far", "--key", former)


@pytest.mark.parametrize(("days", "quiet", "late"), [(365, 340, 355), (7, 1, 6)])
def test_status_warns_before_a_certificate_ends(raftnode: Path, key: Path, days: int, quiet: int, late: int) -> None:
    own, authority = key.with_name("node.pem"), key.with_name("ca.pem")
    own.write_text(run(raftnode, "key", "node", "127.0.0.1", "--key", key, "--days", str(days)))
    authority.write_text(run(raftnode, "key", "authority", key))
    arguments = ["--certificate", str(own), "--authority", str(authority), "--plain-clients", "local"]
    calendar = Calendar(key.parent, 0)
    for day, text in ((quiet, "No problems found"), (late, "Replace its file before")):
        calendar.set(day * DAY)
        with Cluster(raftnode, 1, arguments=arguments, environment=calendar.environment) as cluster:
            await_status(cluster.nodes[0], text)


@pytest.mark.parametrize("error", [-7_200, 7_200])
@pytest.mark.parametrize("way", ["--undo", "--before", "backup"])
def test_imported_keys_keep_their_lifetimes_across_a_correction(
    raftnode: Path, tmp_path: Path, error: int, way: str
) -> None:
    calendar = Calendar(tmp_path, error)
    with Cluster(raftnode, 1, environment=calendar.environment) as cluster:
        node, place = cluster.nodes[0], Place(cluster)
        with node.redis() as client, node.json() as other:

            def send(lines: str) -> list[bytes]:
                return [client.insist(*line.split()).raw for line in lines.split(";")]

            send("SET key wanted EX 600; HSET hash field wanted; HEXPIRE hash 600 FIELDS 1 field")
            send("XADD stream 1-1 a b; XGROUP CREATE stream group 0; XREADGROUP GROUP group reader STREAMS stream >")
            dates = "PEXPIRETIME key; HPEXPIRETIME hash FIELDS 1 field"
            before = send(dates)
            place.start_archive()
            (backup,) = place.folder.glob("*/*.snapshot")
            other.insist({"type": "put", "key": "key", "value": "accident"})
            revision = other.insist({"type": "get", "key": "key", "version": True})["data"]["version"]
            send("HSET hash field accident; XADD stream 2-1 a b")
            calendar.set(0)
            await_status(node, "raftnode clock correct")
            place.run("clock", "correct")
            words = {
                "--undo": [place.address, "--undo", f"{revision}-latest"],
                "--before": [place.address, "--before", revision],
                "backup": [backup.as_uri()],
            }
            if way != "--undo":
                eventually("there is a second backup", lambda: len(list(place.folder.glob("*/*.snapshot"))) == 2)
            place.run("import", *words[way])
            assert send("GET key; HGET hash field; XLEN stream") == [b"$6\r\nwanted\r\n"] * 2 + [b":1\r\n"]
            for old, new in zip(before, send(dates), strict=True):
                assert int(new.split(b":")[1]) - int(old.split(b":")[1]) == pytest.approx(-error * 1_000, abs=60_000)
            (pending,) = client.insist("XPENDING", "stream", "group", "-", "+", 1).items
            assert 0 < int(pending.items[2].text) < 600_000
