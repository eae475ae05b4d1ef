"""Keeps a copy of the package in which bugs are planted."""

import pathlib
import subprocess


def update_copy(root: pathlib.Path, copy: pathlib.Path, planted: dict[str, str]) -> None:
    """Copies the files of `root` that Git doesn't ignore. The texts of `planted` replace or add files, by their paths.

    Unchanged files keep their times, so that they aren't compiled again."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=root, text=True)
    files = {name: (root / name).read_bytes() for name in listed.split("\0") if (root / name).is_file()}
    files |= {name: text.encode() for name, text in planted.items()}
    for path in list(copy.glob("[!.]*/**/*.swift")):
        if str(path.relative_to(copy)) not in files:
            path.unlink()
    for name, content in files.items():
        path = copy / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        if name not in planted:
            path.chmod((root / name).stat().st_mode)
