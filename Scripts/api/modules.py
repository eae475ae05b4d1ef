"""Tells the compiler's tools where the debug build has its modules."""

import functools
import json
import subprocess

from harness.releases import ROOT

BUILD = ROOT / ".build/debug"


@functools.cache
def search_options() -> list[str]:
    if not (BUILD / "Modules").is_dir():
        raise SystemExit(f"{ROOT} has no debug build; run `make build` there")
    target = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["target"]["triple"]
    folders = [BUILD / "Modules", *sorted(path.parent for path in ROOT.glob("Sources/**/*.modulemap"))]
    options = ["-target", target, "-module-cache-path", str(ROOT / ".build/api")]
    return options + [word for folder in folders for word in ("-I", str(folder))]
