"""SeaweedFS, whose filer keeps a string for each file and a sorted set for each directory."""

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from harness.cluster import free_ports

from .programs import installed
from .stage import Observation, Stage
from .web import request

PARTS = ["master", "volume", "filer"]
# More than the 128 members up to which a sorted set is packed.
NAMES = [f"file-{number}" for number in range(160)]


def start(stage: Stage) -> int:
    """Starts a master, a volume server and a filer in one process, and returns the filer's port."""
    (stage.folder / "filer.toml").write_text(f'[redis2]\nenabled = true\naddress = "127.0.0.1:{stage.ports[0]}"\n')
    options = [f"{part}.{kind}" for part in PARTS for kind in ("port", "port.grpc")]
    ports = dict(zip(options, free_ports(len(options)), strict=True))
    stage.leftovers += [Path(f"/tmp/seaweedfs-{part}-grpc-{ports[part + '.port.grpc']}.sock") for part in PARTS]
    stage.start(
        installed("weed"),
        "server",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        f"-dir={stage.folder}",
        "-master.telemetry=false",
        "-master.peers=none",
        "-master.volumeSizeLimitMB=16",
        "-filer",
        # The contents go to the store too. A new master creates no volume in its first 15 seconds.
        "-filer.saveToFilerLimit=4096",
        f"-filer.localSocket={stage.folder}/filer.sock",
        *(f"-{option}={port}" for option, port in ports.items()),
    )
    stage.await_page(ports["filer.port"], "/")
    return ports["filer.port"]


def listing(filer: int, directory: str) -> list[str]:
    """Returns the names in a directory, which it reads in pages."""
    names: list[str] = []
    while True:
        path = f"{directory}/?limit=50&lastFileName={names[-1] if names else ''}"
        page = json.loads(request(filer, "GET", path, headers={"Accept": "application/json"}).body)
        names += [entry["FullPath"].rpartition("/")[2] for entry in page["Entries"] or []]
        if not page["Entries"] or len(names) > len(NAMES):
            return names


def content(name: str) -> bytes:
    return name.encode() * 200


def store_files(stage: Stage) -> Iterator[Observation]:
    filer = start(stage)

    def upload(number: int) -> int:
        return request(filer, "PUT", f"/home/new/{NAMES[number]}", content(NAMES[number])).status

    def damaged(directory: str) -> list[str]:
        return [name for name in NAMES if request(filer, "GET", f"{directory}/{name}").body != content(name)]

    yield Observation("uploads", dict(Counter(stage.through_failover(upload, len(NAMES)))), {201: len(NAMES)})
    yield Observation("keys of files", stage.count_keys("/home/new/file-*"), len(NAMES))
    yield Observation("listed files", listing(filer, "/home/new"), sorted(NAMES))
    yield Observation("damaged files", damaged("/home/new"), [])
    yield Observation("moving the directory", request(filer, "POST", "/home/old?mv.from=/home/new").status, 204)
    yield Observation("listed directories", listing(filer, "/home"), ["old"])
    yield Observation("damaged files after the move", damaged("/home/old"), [])
    yield Observation("deleting a file", request(filer, "DELETE", f"/home/old/{NAMES[0]}").status, 204)
    yield Observation("remaining files", listing(filer, "/home/old"), sorted(NAMES[1:]))
    yield Observation("deleting the directory", request(filer, "DELETE", "/home/old?recursive=true").status, 204)
    yield Observation("remaining keys of files", stage.count_keys("/home/*/file-*"), 0)
