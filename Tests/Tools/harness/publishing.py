"""The checkout as a package that programs outside it can depend on."""

import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
VERSION = "0.4.0"


def publish(folder: Path) -> str:
    """Puts the files of the checkout into a new repository with a tag, and returns the dependency on it."""
    listing = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=ROOT, text=True)
    for name in listing.split("\0"):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "init.defaultBranch=main"]
    for step in (["init", "-q"], ["add", "."], ["commit", "-qm", VERSION], ["tag", VERSION]):
        subprocess.run(git + step, cwd=folder, check=True)
    return f'.package(url: "{folder.as_uri()}", from: "{VERSION}")'
