"""Reads a running node's log entries from the files of its log, because no request returns them."""

import io
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

BLOCK_BYTES = 32 << 10
FULL, LAST = 1, 4
DELETE, PUT, DELETE_RANGE = 0, 1, 15
SEGMENT_HEAD_BYTES, FRAME_HEADER_BYTES, MARK = 36, 38, 0xA5
ENTRY_TABLE = b"\0\0\0\0\x12"
# The operations of the key-value machine. OWN stands for all that no client gets a reply to.
PUT_KEY, DELETE_KEY, RUN, TICK, BACKUP, OWN = 1, 2, 3, 4, 8, -1
PART, TIME_OFFSET = 4, 6
# A command of one call that has no namespace and one word, up to the length of that word.
RESERVED_CALL = struct.pack("<BIIII", RUN, 0, 1, 0, 1)
# From level 8 on, the call before those of a short transaction, up to their number.
TRANSACTION_MARK = struct.pack("<III", 0, 1, 6) + b"\0\x08"
# Evicting, noting used keys, limiting the memory of commands, evicting from namespaces, and counting reads.
OWN_CALLS = b"\0\3", b"\0\4", b"\0\x0b", b"\0\x0d", b"\0\x0f"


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

    def new_puts(self) -> Iterator[tuple[bytes, bytes]]:
        for batch in self.new_batches():
            yield from puts(batch)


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


class SegmentFile:
    """A segment that still grows, as in Docs/internals/segments.md."""

    def __init__(self, path: Path) -> None:
        self.file: BinaryIO = path.open("rb", buffering=0)
        self.offset = SEGMENT_HEAD_BYTES

    def new_puts(self) -> Iterator[tuple[bytes, bytes]]:
        while True:
            self.file.seek(self.offset)
            header = self.file.read(FRAME_HEADER_BYTES)
            if len(header) < FRAME_HEADER_BYTES or header[-1] != MARK:
                return
            length = int.from_bytes(header[1:9], "little")
            body = self.file.read(length)
            if len(body) < length or body[-1] != MARK:
                return
            self.offset += FRAME_HEADER_BYTES + length
            changes = io.BytesIO(body)
            while (kind := changes.read(1)[0]) != MARK:
                texts = [changes.read(int.from_bytes(changes.read(4), "little")) for _ in range(1 if kind == 2 else 2)]
                if kind == 1:
                    yield texts[0], texts[1]


class LogFollower:
    """The entries of a volume, as in the disk format, without version and checksum."""

    def __init__(self, volume: Path) -> None:
        self.folder = volume / "consensus"
        self.files: dict[Path, WriteAheadFile | SegmentFile] = {}
        self.last = 0

    def new_entries(self) -> Iterator[tuple[int, bytes]]:
        for pattern, kind in (("*.log", WriteAheadFile), ("*.segment", SegmentFile)):
            for path in sorted(set(self.folder.glob(pattern)) - set(self.files)):
                self.files[path] = kind(path)
        for file in self.files.values():
            for key, value in file.new_puts():
                # The move into segments writes all entries again.
                if key.startswith(ENTRY_TABLE) and (index := int.from_bytes(key[5:])) > self.last:
                    self.last = index
                    yield index, value[5:]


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
        body = batch[offset + (37 if kind & 0x80 else 5) : end]
        if kind == TIME_OFFSET:
            found.append(OWN)
        else:
            found.append(operation_of_part(body) if kind & 0x7F == PART else operation(body))
        offset = end
    return found


def operation(command: bytes) -> int:
    if not command:
        return 0
    is_own = command[1] in (TICK, BACKUP) or command[1:18] == RESERVED_CALL and command[22:24] in OWN_CALLS
    return OWN if is_own else command[1]


def operation_of_part(part: bytes) -> int:
    """Only the last part of a large command has a reply."""
    total, offset = struct.unpack_from("<II", part, 8)
    return RUN if offset + len(part) - 16 == total else OWN
