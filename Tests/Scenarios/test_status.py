"""What `raftnode status` and the page tell an operator about real nodes."""

import json
import select
import socket
import subprocess
from pathlib import Path
from threading import Thread
from typing import Any

from harness.browser import Browser
from harness.cluster import Cluster, eventually


def healthy_status(raftnode: Path, address: str) -> Any:
    command = [str(raftnode), "status", "--json", "--ip", address]
    return json.loads(subprocess.run(command, capture_output=True, timeout=60, check=True).stdout)


def relay(listener: socket.socket, port: int) -> None:
    """Forwards the two requests of `status`. It ends both directions as soon as one side closes."""
    for _ in range(2):
        with listener.accept()[0] as client, socket.create_connection(("127.0.0.1", port)) as node:
            while data := (source := select.select([client, node], [], [])[0][0]).recv(65536):
                (node if source is client else client).sendall(data)


def test_a_proxy_needs_no_half_close(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=relay, args=(listener, cluster.await_leader().port), daemon=True).start()
        report = healthy_status(raftnode, f"127.0.0.1:{listener.getsockname()[1]}")
        assert report["leader"] == cluster.nodes[0].address


def test_open_items_of_the_checklist_are_no_problems(raftnode: Path) -> None:
    with Cluster(raftnode, 1, arguments=["--no-sync"]) as cluster:
        assert healthy_status(raftnode, cluster.await_leader().address)["checklist"] == [
            "run three or five voters",
            "leave out --no-sync",
            "give all nodes a --key",
            "require a login",
            "schedule backups",
        ]


def test_the_page_while_the_majority_dies(raftnode: Path) -> None:
    with Cluster(raftnode) as cluster, Browser() as browser:
        first = cluster.await_leader()
        first.kill()
        others = [node for node in cluster.nodes if node is not first]
        leader = eventually("another leads", lambda: next((n for n in others if n.status()["role"] == "leader"), None))
        assert [member.get("lag") for member in leader.status()["members"] if member["addr"] == first.address] == [None]
        others[0].kill()
        browser.call("Page.navigate", url=f"http://{others[1].address}/")
        browser.await_text("#state", "The cluster has no majority.")
        browser.await_text("#problems b", f"There is no majority: {others[1].address} reaches 1 of 3 voters")
        (advice,) = browser.texts("#problems p")
        assert "Start at least 1 of" in advice
        assert first.address in advice
