"""Changes to the files of a stopped node."""

import glob
import os
import shutil


def pick(volume, pattern):
    """The file that a pattern refers to. It's the largest match, or the one with the lowest name if several are equally
    large."""
    found = all_of(volume, pattern)
    if not found:
        raise LookupError(f"no file {pattern} in the prepared volume")
    return min(found, key=lambda path: (-os.path.getsize(path), path))


def oldest(volume, pattern):
    return min(all_of(volume, pattern))


def newest(volume, pattern):
    return max(all_of(volume, pattern))


def written(path):
    """The length of a file, without the zeros that a segment has in advance."""
    with open(path, "rb") as file:
        content = file.read()
    return len(content.rstrip(b"\0") if path.endswith(".segment") else content)


def all_of(volume, pattern):
    return [path for path in glob.glob(os.path.join(volume, pattern)) if os.path.isfile(path)]


def flip(path, place):
    """Flips one bit. The place is 'beginning', 'middle' or 'end'."""
    size = written(path)
    offset = {"beginning": 0, "middle": size // 2, "end": size - 1}[place]
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


def cut_half(path):
    os.truncate(path, written(path) // 2)


def cut_few(path):
    os.truncate(path, written(path) - 5)


def empty(path):
    os.truncate(path, 0)


def append_torn(path):
    """The remains of a record after a power failure during its write: its beginning, followed by zeros."""
    size = os.path.getsize(path)
    with open(path, "r+b") as file:
        header = file.read(7)
        body = file.read(60)
        file.seek(size)
        # A length beyond the end of the data.
        file.write(header[:4] + b"\x00\x40" + header[6:] + body)


def cut_record(path, synced, part):
    """Keeps only part of the unsynced bytes."""
    os.truncate(path, synced + int((os.path.getsize(path) - synced) * part))


def blank_record(path, synced, part):
    """Keeps only part of the unsynced bytes, and replaces the rest with zeros. The length was written, but the data
    wasn't."""
    size = os.path.getsize(path)
    cut_record(path, synced, part)
    os.truncate(path, size)


def blank(path, start, end):
    with open(path, "r+b") as file:
        file.seek(start)
        file.write(bytes(end - start))


def blank_sector(path, part):
    """Replaces a sector of the written bytes with zeros."""
    start = int((written(path) - 1) * part) // 512 * 512
    blank(path, start, start + 512)


def lose_sectors(path, synced, lost):
    """Replaces a slice of the unsynced sectors with the zeros that they held before."""
    for start in range(synced // 512 * 512, written(path), 512)[lost]:
        blank(path, max(start, synced), start + 512)


def append_zeros(path):
    with open(path, "ab") as file:
        file.write(bytes(4096))


def append_noise(path):
    with open(path, "ab") as file:
        file.write(bytes((i * 37 + 11) % 251 for i in range(600)))


def restore(shadow, volume, target):
    """The data that the shim recorded as durable, as a folder. Without a shadow, all existing data is durable."""
    if os.path.exists(os.path.join(shadow, "complete")):
        _restore(shadow, "root", target)
    elif os.path.exists(volume):
        shutil.copytree(volume, target)


def _restore(shadow, names, folder):
    os.mkdir(folder, 0o700)
    path = os.path.join(shadow, "names", names)
    if not os.path.exists(path):
        return
    with open(path, encoding="utf-8") as file:
        lines = file.read().splitlines()
    for line in lines:
        kind, key, name = line.split(" ", 2)
        if kind == "d":
            _restore(shadow, f"{names}%{name}", os.path.join(folder, name))
            continue
        source = os.path.join(shadow, "inodes", key)
        if os.path.exists(source):
            shutil.copyfile(source, os.path.join(folder, name))
        else:
            open(os.path.join(folder, name), "wb").close()


def empty_folder(folder):
    shutil.rmtree(folder)
    os.mkdir(folder, 0o700)


def remove_all(volume, pattern):
    for path in glob.glob(os.path.join(volume, pattern)):
        os.remove(path)


def write(volume, name, text):
    with open(os.path.join(volume, name), "w", encoding="utf-8") as file:
        file.write(text)


def exchange(volume):
    one, other, between = (os.path.join(volume, name) for name in ["consensus", "data-1", "between"])
    os.rename(one, between)
    os.rename(other, one)
    os.rename(between, other)


def contents(path):
    """The contents of all files in a folder, or of one file, by name."""
    if os.path.isfile(path):
        with open(path, "rb") as file:
            return {"": file.read()}
    found = {}
    for folder, _, names in os.walk(path):
        for name in names:
            full = os.path.join(folder, name)
            with open(full, "rb") as file:
                found[os.path.relpath(full, path)] = file.read()
    return found
