"""Payloads of DUMP and RESTORE."""


def sealed(body: bytes) -> bytes:
    """Adds the version of the format, and the CRC-64."""
    body += b"\x0a\0"
    checksum = 0
    for byte in body:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (checksum & 1) * 0x95AC9329AC4BC9B5
    return body + checksum.to_bytes(8, "little")
