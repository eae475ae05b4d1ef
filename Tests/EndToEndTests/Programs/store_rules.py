"""Backups and restores against the servers of `strict_store.py`. RAFTNODE names the executable."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.cluster import Cluster, eventually
from harness.place import Place
from strict_store import Server

RAFTNODE = str(Path(os.environ["RAFTNODE"]).resolve())
KEYS = "aws_access_key_id = FILE\naws_secret_access_key = s\n"
for variable in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
    del os.environ[variable]


class Rules(unittest.TestCase):
    folder: Path
    objects: dict[str, bytes]
    complaint: str

    @classmethod
    def setUpClass(cls) -> None:
        """Makes a certificate, and a backup."""
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run(
            ["sh", Path(__file__).parent / "authority.sh", cls.folder, "issue", "own"], check=True, capture_output=True
        )
        store = Server()
        with (
            Cluster(RAFTNODE, 1, store="memory", environment=cls.settings(store)) as cluster,
            cluster.nodes[0].json() as client,
        ):
            client.insist({"type": "put", "key": "a", "value": "x" * 100_000})
            client.insist({"type": "backup", "action": "schedule", "to": "s3://vault", "every": 3600, "copies": 3})
            cls.complaint = eventually(
                "the backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"]
            )["complaint"]
        cls.objects = {name: content for name, content in store.objects.items() if name.endswith(".snapshot")}

    @classmethod
    def settings(cls, store: Server) -> dict[str, str]:
        return {
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": store.url,
            "AWS_ACCESS_KEY_ID": "KEY\n",
            "AWS_SECRET_ACCESS_KEY": "s\n",
            "AWS_CA_BUNDLE": str(cls.folder / "ca.pem"),
            "AWS_CONFIG_FILE": str(cls.folder / "config"),
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }

    def setUp(self) -> None:
        self.store = self.server()
        self.volume = Path(self.enterContext(tempfile.TemporaryDirectory())) / "data"
        (self.folder / "config").write_text("")

    def server(self, is_encrypted: bool = False) -> Server:
        server = self.enterContext(Server(str(self.folder / "own.pem") if is_encrypted else None))
        self.addCleanup(server.shutdown)
        server.objects.update(self.objects)
        return server

    def run_command(self, words: str, status: int = 0, **variables: str) -> str:
        done = subprocess.run(
            [RAFTNODE, *words.split()],
            env={**os.environ, **self.settings(self.store), **variables},
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stdout + done.stderr

    def signer(self, profile: str) -> str:
        """Lists the bucket with a profile, and returns the key that signed the request."""
        (self.folder / "config").write_text(f"[default] # prod\n{profile}")
        self.assertIn(".snapshot", self.run_command("backup list s3://vault", AWS_ACCESS_KEY_ID=""))
        return self.store.requests[-1][1]["authorization"].split("=")[1].split("/")[0]

    def test_backup_with_object_lock_and_without_the_right_to_list_uploads(self) -> None:
        self.assertEqual((len(self.objects), self.complaint), (1, ""))

    def test_objects_are_written_once(self) -> None:
        self.store.objects.clear()
        with Cluster(RAFTNODE, store="memory", environment=self.settings(self.store)) as cluster:
            place = Place(cluster)
            place.address = "s3://vault"
            place.schedule("--log-lag", "1s")
            for _ in range(2):
                place.await_stored()
        writes = [line for line, _ in self.store.requests if line.startswith("PUT")]
        self.assertCountEqual(writes, set(writes))
        self.assertIn("harness", self.run_command("history s3://vault"))

    def test_backup_in_an_archive_class_only_shortens_the_span(self) -> None:
        self.store.objects.clear()
        with Cluster(RAFTNODE, 1, store="memory", environment=self.settings(self.store)) as cluster:
            place = Place(cluster)
            place.address = "s3://vault"
            place.schedule("--log-lag", "1s")
            place.await_stored()
            before = place.state()
            self.store.cold.add(before["last"]["name"])
            place.run("backup", "now")
            failure = eventually("it is noticed", lambda: place.state()["checked"]["failure"])
            self.assertIn(f"{before['last']['name']} is in an archive storage class", failure)
            place.await_stored()
            self.assertGreater(place.state()["log"]["from"], before["log"]["from"])
            place.run("backup", "now")
            eventually("the problem ends", lambda: not place.state()["checked"]["failure"])
            place.await_stored()
        self.assertIn("harness", self.run_command("history s3://vault"))

    def test_credentials_of_a_profile(self) -> None:
        self.assertEqual(self.signer(KEYS), "FILE")
        printed = '{"Version":1,"AccessKeyId":"PROGRAM","SecretAccessKey":"s","SessionToken":null}'
        self.assertEqual(self.signer(f"credential_process = echo '{printed}'"), "PROGRAM")
        self.assertEqual(self.signer(f"role_arn = r\nsource_profile = default\n{KEYS}"), "ROLE")
        self.assertIn("Credential=FILE/", self.store.requests[-2][1]["authorization"])
        (self.folder / "token").write_text("token\n")
        self.assertEqual(self.signer(f"role_arn = r\nweb_identity_token_file = {self.folder}/token"), "ROLE")

    def test_tunnel_through_a_proxy(self) -> None:
        self.store = self.server(is_encrypted=True)
        for proxy in (self.server(), self.server(is_encrypted=True)):
            proxy.target = self.store.server_port
            self.assertIn("needs a login", self.run_command("backup list s3://vault", 75, HTTPS_PROXY=proxy.url))
            self.run_command("snapshot inspect s3://vault", https_proxy=proxy.url.replace("//", "//u:p@"))
            self.assertEqual(proxy.requests[-1][0], f"CONNECT 127.0.0.1:{proxy.target}")
            self.assertNotIn("proxy-authorization", self.store.requests[-1][1])
            self.run_command("backup list s3://vault", HTTPS_PROXY=proxy.url, NO_PROXY="127.0.0.0/8")

    def test_bucket_in_the_host_name(self) -> None:
        (self.folder / "config").write_text("[default]\ns3 =\n  addressing_style = virtual\n")
        host = f"localhost:{self.store.server_port}"
        self.run_command("backup list s3://vault", AWS_ENDPOINT_URL=f"http://{host}", HTTP_PROXY=self.store.url)
        self.assertEqual(self.store.requests[0][0], f"GET http://vault.{host}/?list-type=2&prefix=")

    def test_broken_download_continues(self) -> None:
        self.store.cut = 10_000
        for self.store.ignores_ranges in (False, True):
            self.assertIn("sound", self.run_command("snapshot inspect s3://vault"))
            self.assertEqual(self.store.requests[-1][1]["range"], "bytes=100000-")
        self.store.replaces_object = True
        self.assertIn("was replaced", self.run_command("snapshot inspect s3://vault", 75))

    def test_status_says_who_is_at_fault(self) -> None:
        restore = f"snapshot restore --volume {self.volume} --ip 127.0.0.1:1 s3://vault"
        self.run_command(f"{restore}/none.snapshot", 64)
        self.run_command(restore.replace("/data", "/no/folder"), 74)
        self.store.cut = 0
        self.run_command(f"{restore}/{next(iter(self.objects))}", 69)
        self.store.cut, self.store.refuses = None, True
        self.run_command(restore, 75)
        self.assertEqual(list(self.volume.parent.iterdir()), [])

    def test_times_are_listed(self) -> None:
        self.store.objects = {"c2/20260131T080000Z-1.snapshot": b"", "c1/20260201T090000Z-1.snapshot": b""}
        self.assertRegex(self.run_command("backup list s3://vault --times"), r"^2026-01-31T08:00:00\S* +s3://vault/c2/")
        self.assertRegex(
            self.run_command("snapshot inspect s3://vault", 64), r"vault/c2 .*2026-01-31.*\n.*vault/c1 .*2026-02-01"
        )

    def test_restored_schedule_is_paused(self) -> None:
        with Cluster(
            RAFTNODE, 1, arguments=["--volume", str(self.volume)], environment=self.settings(self.store), starts=False
        ) as cluster:
            ip = f"--ip {cluster.nodes[0].address}"
            # The bucket has only the backup, without its log archive.
            backup = f"s3://vault/{next(iter(self.objects))}"
            self.assertIn("are paused", self.run_command(f"snapshot restore {backup} --volume {self.volume} {ip}"))
            cluster.start()
            self.assertIn("paused", self.run_command(f"status {ip}", 1))
            with cluster.nodes[0].json() as client:
                state = client.insist({"type": "backup"})["data"]
                self.assertEqual((state["paused"], state["next"], state["running"]), (True, None, None))
                self.assertEqual(self.store.objects, self.objects)
                self.run_command(f"backup now {ip}")
                count = sum(name.endswith(".snapshot") for name in list(self.store.objects))
                self.assertEqual((count, client.insist({"type": "backup"})["data"]["paused"]), (2, False))


if __name__ == "__main__":
    unittest.main()
