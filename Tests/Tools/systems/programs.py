"""Installs the programs from conda-forge in .build/systems."""

import shutil
import subprocess
from pathlib import Path

PREFIX = Path(__file__).resolve().parents[3] / ".build/systems"
# redis-py refuses to cache with a Redis below 7.4, and Traefik's limiter can use Redis from 3.4 on.
PACKAGES = ["redis-server>=7.4", "traefik>=3.4", "seaweedfs>=4.18", "oauth2-proxy", "gitea"]


def installed(name: str) -> Path:
    """Returns the path of an executable. If it is missing, installs all packages."""
    path = PREFIX / "bin" / name
    if not path.exists():
        if not shutil.which("micromamba"):
            raise RuntimeError(f"{name} comes from conda-forge: install micromamba, and put it on the PATH")
        options = ["--quiet", "--yes", "--prefix", str(PREFIX), "--override-channels", "--channel", "conda-forge"]
        subprocess.run(["micromamba", "create", *options, *PACKAGES], check=True)
    return path
