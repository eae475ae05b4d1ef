"""The pods' network and its name server. There is no proxy: a Service's name resolves to its ready pods."""

import ipaddress
import itertools
import random
import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from .api import HOST, Cache

NUMBERS = itertools.count(1)


def configure(commands: str, *options: str) -> None:
    subprocess.run(["ip", *options, "-batch", "-"], input=commands, text=True, check=True)


def create_bridge() -> None:
    # Without its own hardware address, a bridge takes that of a pod, and is unreachable for a while when the pod goes.
    configure(f"""link set lo up
        link add pods address 02:00:00:00:00:01 up type bridge
        address add {HOST}/16 dev pods""")


@contextmanager
def pod_network() -> Iterator[str]:
    """Yields a new IP address, which is also the name of its network namespace."""
    number = next(NUMBERS)
    address = str(ipaddress.ip_address(HOST) + number)
    configure(f"""netns add {address}
        link add pod{number} type veth peer name eth0 netns {address}
        link set pod{number} master pods up""")
    configure(f"address add {address}/16 dev eth0\nlink set eth0 up\nlink set lo up", "-netns", address)
    try:
        yield address
    finally:
        configure(f"link delete pod{number}\nnetns delete {address}")


def resolver_file(namespace: str) -> str:
    return f"nameserver {HOST}\nsearch {namespace}.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n"


def addresses_of(name: str, cache: Cache) -> list[str]:
    found = []
    for item in cache.all("endpointslices"):
        metadata = item["metadata"]
        service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
        # A proxy has no route to the pods that lack the Service's target port.
        for endpoint in item["ports"] and item["endpoints"] or []:
            if endpoint["conditions"]["ready"] and name in (service, f"{endpoint.get('hostname')}.{service}"):
                found += endpoint["addresses"]
    return found


def answer(query: bytes, cache: Cache) -> bytes:
    """Answers a question for an A record with one address, as RFC 1035 encodes it."""
    labels = []
    end = 12
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode(errors="replace").lower())
        end += 1 + length
    addresses = addresses_of(".".join(labels), cache)
    record = b""
    if addresses and query[end + 1 : end + 3] == b"\0\1":
        record = struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(random.choice(addresses))
    no_such_name = 0 if addresses else 3
    return query[:2] + struct.pack(">5H", 0x8580 | no_such_name, 1, bool(record), 0, 0) + query[12 : end + 5] + record


def serve_names(cache: Cache) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((HOST, 53))
        while True:
            query, client = server.recvfrom(512)
            server.sendto(answer(query, cache), client)
