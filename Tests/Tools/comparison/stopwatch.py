"""The tolerance for times, which follows from how long the servers really took."""

import time

# The milliseconds that rounding, and the rate of a node's own clock, can add.
LEAST = 20


class Stopwatch:
    """Measures laps. Each begins before a write to all servers, and ends after the commands that follow that write."""

    def __init__(self) -> None:
        self.longest = 0.0
        self.resume()

    def resume(self) -> None:
        """Begins a lap, and leaves out the time since the last call."""
        self.start = time.monotonic()

    def lap(self) -> None:
        now = time.monotonic()
        self.longest, self.start = max(self.longest, now - self.start), now

    def slack(self) -> float:
        """Returns the milliseconds by which the times of two correct servers can differ.

        They have set a time at most one lap apart. A node reads it by the clock of its last write, so they have also
        read it at most one lap apart."""
        self.longest = max(self.longest, time.monotonic() - self.start)
        return LEAST + 2000 * self.longest
