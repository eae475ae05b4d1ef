#!/usr/bin/env python3
"""Installs a package on three bare Debian machines, and runs a cluster there while a client writes.

  try-package.py PACKAGE [--release NAME | --base FILE]

The machines are containers that systemd boots, and share this machine's network. The cluster is started as described in
the README. Then one node is killed, all are upgraded one by one, and one is removed. At the end, every acknowledged
write must still exist. Needs root, mmdebstrap and systemd-container.
"""

import argparse
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

PORT = 5000
ADDRESSES = [f"127.0.0.{number}:{PORT}" for number in (2, 3, 4)]
PACKAGES = "systemd,systemd-sysv,dbus"
PATH = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"


class Failure(Exception):
    """An expected result didn't occur."""


def until(what, condition, seconds=60):
    """Waits until a condition is true, and returns its value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"within {seconds} s it never happened that {what() if callable(what) else what}")
        time.sleep(0.1)
    return value


class Machine:
    """A Debian system in a folder, booted by systemd."""

    def __init__(self, folder, base, address):
        self.folder = folder
        self.address = address
        folder.mkdir()
        subprocess.run(["tar", "-C", folder, "-xf", base], check=True)
        shutil.copy("/etc/resolv.conf", folder / "etc/resolv.conf")
        # Without --register and --keep-unit, it would also need systemd on this machine.
        command = ["systemd-nspawn", "--boot", "--register=no", "--keep-unit", f"--directory={folder}",
                   f"--machine={folder.name}"]
        with (folder.parent / f"{folder.name}.log").open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            preexec_fn=self.enter_groups)
        until(f"{folder.name} boots", lambda: self.try_run("systemctl is-system-running").stdout.strip() in
              ("running", "degraded"))
        self.run("apt-get update")

    @property
    def groups(self):
        """The machine's control groups. If they were shared, each systemd would stop the others' services."""
        hierarchies = [pathlib.Path("/sys/fs/cgroup") / name for name in ("", "systemd", "unified")]
        return [path / f"raftnode-{self.folder.name}" for path in hierarchies if (path / "cgroup.procs").exists()]

    def enter_groups(self):
        """Moves the calling process into the control groups."""
        for group in self.groups:
            group.mkdir(exist_ok=True)
            (group / "cgroup.procs").write_text("0")

    @property
    def first_process(self):
        """The process id of the machine's systemd on this machine."""
        return pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()[0]

    def try_run(self, command):
        """Runs a shell command there, and returns its result."""
        try:
            inside = ["nsenter", "-t", self.first_process, "-m", "-u", "-i", "-p", "--", "env", "-i", PATH]
        except IndexError:
            return subprocess.CompletedProcess(command, 1, "", "it has not begun")
        return subprocess.run(inside + ["DEBIAN_FRONTEND=noninteractive", "sh", "-c", command], text=True,
                              capture_output=True, check=False)

    def run(self, command):
        """Runs a shell command there, which must succeed, and returns its output."""
        result = self.try_run(command)
        if result.returncode != 0:
            raise Failure(f"{self.folder.name}: {command}: status {result.returncode}\n{result.stdout}{result.stderr}")
        return result.stdout.strip()

    def install(self, package):
        """Installs a package file, as an operator would."""
        shutil.copy(package, self.folder / "root/raftnode.deb")
        self.run("apt-get install --yes --no-install-recommends /root/raftnode.deb")

    @property
    def node(self):
        """The node's process id on the machine, or 0 if it isn't running."""
        return int(self.run("systemctl show --property MainPID --value raftnode"))

    def await_health(self):
        """Waits until `raftnode status` finds no problems."""
        command = f"raftnode status --ip {self.address}"
        until(lambda: f"{self.address} finds no problems:\n{self.try_run(command).stdout}",
              lambda: self.try_run(command).returncode == 0)

    def stop(self):
        """Shuts down the machine."""
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        for group in self.groups:
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)


class Client(threading.Thread):
    """Writes one key after another through any node that responds."""

    def __init__(self):
        super().__init__(daemon=True)
        self.acknowledged = []
        self.longest_pause = 0.0
        self.is_over = threading.Event()

    @staticmethod
    def ask(address, request, source=None):
        """Sends one request, and returns the response, or None if there is none."""
        host, port = address.split(":")
        try:
            with socket.create_connection((host, int(port)), timeout=15, source_address=source) as connection:
                connection.sendall(json.dumps(request).encode() + b"\n")
                connection.shutdown(socket.SHUT_WR)
                answer = b"".join(iter(lambda: connection.recv(65536), b""))
            return json.loads(answer) if answer else None
        except (OSError, ValueError):
            return None

    def run(self):
        number, last = 0, time.monotonic()
        while not self.is_over.is_set():
            answer = self.ask(ADDRESSES[number % len(ADDRESSES)], {"type": "put", "key": f"k{number}", "value": number})
            if answer and answer.get("data") is True:
                self.acknowledged.append(number)
                self.longest_pause = max(self.longest_pause, time.monotonic() - last)
                last = time.monotonic()
            number += 1

    def check(self):
        """Checks that no write is lost."""
        self.is_over.set()
        self.join()
        for number in self.acknowledged:
            answer = until(f"k{number} is read", lambda: self.ask(ADDRESSES[0], {"type": "get", "key": f"k{number}"}))
            if answer["data"]["value"] != number:
                raise Failure(f"k{number} was acknowledged, and is lost: {answer}")


def next_version(package, folder):
    """The same package with a higher version."""
    content = folder / "content"
    subprocess.run(["dpkg-deb", "--raw-extract", package, content], check=True)
    control = content / "DEBIAN/control"
    lines = [line + "+next" if line.startswith("Version:") else line for line in control.read_text().splitlines()]
    control.write_text("\n".join(lines) + "\n")
    subprocess.run(["dpkg-deb", "--root-owner-group", "-Zgzip", "--build", content, folder / "next.deb"], check=True,
                   stdout=subprocess.DEVNULL)
    return folder / "next.deb"


def found(machines, package):
    """Installs the package everywhere, and starts a cluster."""
    for machine in machines:
        machine.install(package)
        if machine.node or machine.try_run("systemctl is-failed raftnode").returncode == 0:
            raise Failure("the node was started, or failed, before it was configured")
    key = "cluster.key"
    machines[0].run(f"raftnode key new /root/{key}")
    for machine in machines:
        if machine is not machines[0]:
            shutil.copy(machines[0].folder / "root" / key, machine.folder / "root" / key)
        machine.run(f"install -g raftnode -m 640 /root/{key} /etc/raftnode/{key}")
        peers = ",".join(address for address in ADDRESSES if address != machine.address)
        options = f"--ip {machine.address} --peers {peers} --key /etc/raftnode/{key} --plain-clients all"
        (machine.folder / "etc/default/raftnode").write_text(f'RAFTNODE_OPTIONS="{options}"\n')
        machine.run("systemctl restart raftnode")
    for machine in machines:
        machine.await_health()
    machines[0].run("systemctl reload raftnode")
    until("a reload reads the key again", lambda: "on SIGHUP" in machines[0].run("journalctl --unit raftnode"))
    print("installed, and started:", machines[0].run("systemctl status raftnode | grep -E 'Active|Status'"))


def refuse_stranger():
    """Reads from this machine's address in its network, which the nodes on loopback have no reason to trust."""
    source = subprocess.run(["hostname", "-I"], capture_output=True, text=True, check=True).stdout.split()[0]
    until("a write succeeds", lambda: Client.ask(ADDRESSES[0], {"type": "put", "key": "a", "value": "secret"})["data"])
    for address in ADDRESSES:
        answer = Client.ask(address, {"type": "get", "key": "a"}, (source, 0))
        if not answer or "secret" in str(answer):
            raise Failure(f"{address} has answered a stranger with {answer}")
    print("a stranger is refused:", answer)


def disturb(machines, package):
    """Kills a node, upgrades all, and removes one."""
    victim = machines[1]
    former = victim.node
    victim.run(f"kill -9 {former}")
    until("the killed node is back", lambda: victim.node not in (0, former))
    victim.await_health()
    print("killed, and back")
    for machine in machines:
        former = machine.node
        machine.install(package)
        if machine.node in (0, former):
            raise Failure("the upgrade did not restart the node")
        machine.await_health()
    print("upgraded, one after the other, to", machines[0].run("dpkg-query -W raftnode"))
    last = machines[2]
    last.run("apt-get remove --yes raftnode")
    if last.try_run("pidof raftnode").returncode == 0 or not last.run("ls /var/lib/raftnode"):
        raise Failure("the removed node still runs, or its data is gone")
    last.run("apt-get purge --yes raftnode")
    if last.try_run("ls -d /var/lib/raftnode /etc/raftnode /etc/default/raftnode").stdout:
        raise Failure("something is left after the package was purged")
    print("removed, with its data after a purge")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("package", type=pathlib.Path)
    parser.add_argument("--release", default="bookworm", help="of Debian, or Ubuntu with its mirror configured")
    parser.add_argument("--base", type=pathlib.Path, help="a bare system with systemd, as mmdebstrap makes it: a tar file")
    arguments = parser.parse_args()
    machines = []
    with tempfile.TemporaryDirectory(prefix="raftnode-machines-") as name:
        folder = pathlib.Path(name)
        try:
            base = arguments.base or folder / "base.tar"
            if not arguments.base:
                subprocess.run(["mmdebstrap", "--quiet", "--variant=minbase", f"--include={PACKAGES}",
                                arguments.release, base], check=True)
            for number, address in enumerate(ADDRESSES, 1):
                machines.append(Machine(folder / f"machine{number}", base, address))
            found(machines, arguments.package)
            refuse_stranger()
            client = Client()
            client.start()
            disturb(machines, next_version(arguments.package, folder))
            client.check()
            print(f"{len(client.acknowledged)} writes were acknowledged, and none is lost; the longest pause took "
                  f"{client.longest_pause:.1f} s")
        except Failure as failure:
            for machine in machines:
                print(machine.try_run("journalctl --unit raftnode --no-pager | tail -n 50").stdout, file=sys.stderr)
            sys.exit(f"try-package.py: {failure}")
        finally:
            for machine in machines:
                machine.stop()


if __name__ == "__main__":
    main()
