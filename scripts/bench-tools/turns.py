"""Times long builds in turns: one runs for a few seconds, while the others are stopped.

The speed of a shared core can change by half within an hour, so two builds in a row cannot be compared. In turns, they
meet the same speeds, and each still has all cores. This does not suit tests, whose timers would go on.
"""

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

TURN_SECONDS = 3


@dataclass
class Build:
    """A command in a folder, and what its turns have cost so far."""

    command: list[str]
    folder: str
    seconds: float = 0
    # The most memory that its compilers held at the end of a turn. Cargo runs several at a time.
    peak_kib: int = 0
    process: subprocess.Popen[bytes] | None = None

    def has_ended(self) -> bool:
        return self.process is not None and self.process.returncode is not None

    def take_turn(self) -> None:
        began = time.perf_counter()
        if self.process is None:
            self.process = subprocess.Popen(self.command, cwd=self.folder, process_group=0)
        else:
            self.signal(signal.SIGCONT)

        with suppress(subprocess.TimeoutExpired):
            status = self.process.wait(TURN_SECONDS)
            assert status == 0, f"{self.command} failed in {self.folder}"

        self.signal(signal.SIGSTOP)
        self.seconds += time.perf_counter() - began
        self.peak_kib = max(self.peak_kib, compiler_kib(self.process.pid))

    def signal(self, number: signal.Signals) -> None:
        if self.process is not None and not self.has_ended():
            os.killpg(self.process.pid, number)


def run_in_turns(builds: Sequence[Build]) -> None:
    try:
        while unfinished := [build for build in builds if not build.has_ended()]:
            for build in unfinished:
                build.take_turn()
    finally:
        for build in builds:
            build.signal(signal.SIGKILL)


def compiler_kib(process_group: int) -> int:
    listed = subprocess.run(["ps", "-C", "rustc", "-o", "pgid=,rss="], check=False, stdout=subprocess.PIPE)
    rows = [line.split() for line in listed.stdout.splitlines()]

    return sum(int(kib) for group, kib in rows if int(group) == process_group)
