"""A wrong time of day for chosen processes."""

import struct
import subprocess
from pathlib import Path

# Adds the seconds in the file that CALENDAR names to a process's time of day.
SHIM = Path(__file__).resolve().parents[3] / "Tests/Scenarios/moved_calendar.c"


class Calendar:
    """The time of day of the processes that have its environment."""

    def __init__(self, folder: Path, error: int) -> None:
        library, self.file = folder / "calendar.so", folder / "calendar"
        subprocess.run(["cc", "-shared", "-fPIC", SHIM, "-o", library], check=True)
        self.file.touch()
        self.set(error)
        self.environment = {"LD_PRELOAD": str(library), "CALENDAR": str(self.file)}

    def set(self, error: int) -> None:
        with self.file.open("r+b") as file:
            file.write(struct.pack("q", error))
