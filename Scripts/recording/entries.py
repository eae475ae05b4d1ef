"""Reads a running node's log entries from the write-ahead log of RocksDB, because no request returns them."""

import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

BLOCK_BYTES = 32 << 10
FULL, LAST = 1, 4
DELETE, PUT, DELETE_RANGE = 0, 1, 15
ENTRY_TABLE = b"\0\0\0\0\x12"


class WriteAheadFile:
    """A file that still grows. It stays open, because RocksDB may remove it."""

    def __init__(self, path: Path) -> None:
        self.file: BinaryIO = path.open("rb")
        self.content = bytearray()
        self.offset = 0
        self.batch = b""

    def new_batches(self) -> Iterator[bytes]:
        self.content += self.file.read()
        while True:
            if (left := -self.offset % BLOCK_BYTES) < 7:
                self.offset += left
            if len(self.content) < self.offset + 7:
                return
            length, kind = struct.unpack_from("<HB", self.content, self.offset + 4)
            end = self.offset + 7 + length
            if len(self.content) < end:
                return
            self.batch += self.content[self.offset + 7 : end]
            self.offset = end
            if kind in (FULL, LAST):
                batch, self.batch = self.batch, b""
                yield batch


def puts(batch: bytes) -> Iterator[tuple[bytes, bytes]]:
    offset = 12

    def text() -> bytes:
        nonlocal offset
        length = shift = 0
        while True:
            byte = batch[offset]
            offset, length, shift = offset + 1, length | (byte & 0x7F) << shift, shift + 7
            if byte < 0x80:
                offset += length
                return batch[offset - length : offset]

    while offset < len(batch):
        tag = batch[offset]
        offset += 1
        texts = [text() for _ in range({DELETE: 1, PUT: 2, DELETE_RANGE: 2}[tag])]
        if tag == PUT:
            yield texts[0], texts[1]


class LogFollower:
    """The entries of a volume, as in the disk format, without version and checksum."""

    def __init__(self, volume: Path) -> None:
        self.folder = volume / "consensus"
        self.files: dict[Path, WriteAheadFile] = {}

    def new_entries(self) -> Iterator[tuple[int, bytes]]:
        for path in sorted(set(self.folder.glob("*.log")) - set(self.files)):
            self.files[path] = WriteAheadFile(path)
        for file in self.files.values():
            for batch in file.new_batches():
                for key, value in puts(batch):
                    if key.startswith(ENTRY_TABLE):
                        yield int.from_bytes(key[5:]), value[5:]


def operations(entry: bytes) -> list[int]:
    """Returns the key-value operation of each request in an entry. It is 0 for opening or closing a session."""
    if entry[20] != 2:
        return []
    batch = entry[25:]
    if batch[0] == 1:
        return [operation(batch[34:])]
    found, offset = [], 33
    while offset < len(batch):
        length, kind = struct.unpack_from("<IB", batch, offset)
        end = offset + 4 + length
        found.append(operation(batch[offset + (37 if kind & 0x80 else 5) : end]))
        offset = end
    return found


def operation(command: bytes) -> int:
    return command[1] if command else 0
