"""The contents of a snapshot of the key-value store."""

import hashlib
import io
import struct

# The tables that change while no client writes: the time of the log, and the results of backups.
RESTLESS_TABLES = (4, 6)


def header_length(snapshot: bytes) -> int:
    """The length of level, last entry, time and revision. Version 0.2 wrote no revision."""
    return 33 if snapshot[0] & 0x80 else 25


def contents(snapshot: bytes) -> tuple[object, list[tuple[bytes, bytes]]]:
    """Returns the sessions, and the pairs of keys and values."""
    stream = io.BytesIO(snapshot[header_length(snapshot) :])

    def number(layout: str) -> int:
        return int(struct.unpack(layout, stream.read(struct.calcsize(layout)))[0])

    def text() -> bytes:
        return stream.read(number("<I"))

    sessions = [(stream.read(24), [(number("<Q"), text()) for _ in range(number("<Q"))]) for _ in range(number("<Q"))]
    if snapshot[24] & 0x40:  # Bit 62 of the time announces the skipped commands.
        text()
    pairs = []
    while number("B"):
        pairs.append((text(), text()))
    return sessions, pairs


def is_converting(snapshot: bytes) -> bool:
    """Whether ticks have yet to convert the collections of earlier feature levels."""
    pairs = dict(contents(snapshot)[1])
    latest, end_of_keys = bytes([0, 0, 0, 0, 10]), bytes([0, 0, 0, 0, 2])
    level = snapshot[0] & 0x3F
    cursor = latest + bytes([1 if level == 9 else 2])
    return level >= 9 and latest in pairs and pairs.get(cursor) != end_of_keys


def data_digest(snapshot: bytes) -> str:
    """Returns the SHA-256 of all that clients have stored, sessions included, at whatever time and level."""
    sessions, pairs = contents(snapshot)
    digest = hashlib.sha256(repr(sessions).encode())
    for key, value in pairs:
        if key[4] not in RESTLESS_TABLES:
            digest.update(struct.pack("<II", len(key), len(value)) + key + value)
    return digest.hexdigest()
