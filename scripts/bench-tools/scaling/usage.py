"""Reads the CPU time and the peak memory of running processes, on Linux.

CPU time comes from the clock of each process, which counts nanoseconds and includes threads that have ended. Peak
memory is `VmHWM`, which a `Meter` resets when it starts. The kernel forgets both when a process ends, so a `Meter` keeps
its last reading of each.
"""

import re
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

RESET_PEAK_MEMORY = "5"
CPUCLOCK_SCHED = 2


@dataclass(frozen=True)
class Usage:
    seconds: float = 0
    mebibytes: float = 0


def cpu_seconds(pid: int) -> float:
    # Python lacks `clock_getcpuclockid`, which computes this number.
    return time.clock_gettime(~pid << 3 | CPUCLOCK_SCHED)


def peak_mebibytes(pid: int) -> float:
    peak = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    # A zombie has no memory.
    return int(peak[1]) / 1024 if peak else 0


def with_descendants(roots: Iterable[int]) -> list[int]:
    children = defaultdict(list)
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            parent = stat.read_text().rpartition(")")[2].split()[1]
            children[int(parent)].append(int(stat.parent.name))

    found = list(roots)
    for pid in found:
        found.extend(children.pop(pid, []))
    return found


def runs_program(pid: int, program: str) -> bool:
    try:
        return Path(f"/proc/{pid}/exe").samefile(program)
    except OSError:
        return False


def renders_pages(pid: int) -> bool:
    try:
        arguments = Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False

    # Chromium draws its own toolbar in a renderer too, even when headless.
    return b"--type=renderer" in arguments and b"--top-chrome-webui" not in arguments


class Meter:
    """Adds up what the commands of one step use, and what the processes that `find` returns use meanwhile."""

    def __init__(self, find: Callable[[], list[int]]) -> None:
        self.find = find
        self.commands: list[Usage] = []
        self.seconds_before: dict[int, float] = {}
        self.readings: dict[int, Usage] = {}

        for pid in find():
            with suppress(OSError):
                Path(f"/proc/{pid}/clear_refs").write_text(RESET_PEAK_MEMORY)
                self.seconds_before[pid] = cpu_seconds(pid)

    def read(self, pid: int) -> None:
        with suppress(OSError):
            seconds = cpu_seconds(pid) - self.seconds_before.get(pid, 0)
            peak = max(peak_mebibytes(pid), self.readings.get(pid, Usage()).mebibytes)
            self.readings[pid] = Usage(seconds, peak)

    def sample(self) -> None:
        """Call this often while a process may end."""
        for pid in self.seconds_before:
            self.read(pid)

    def finish(self) -> Usage:
        for pid in self.find():
            self.read(pid)

        # Commands run one after the other, whereas the other processes run side by side.
        largest_command = max((command.mebibytes for command in self.commands), default=0)
        mebibytes = largest_command + sum(reading.mebibytes for reading in self.readings.values())
        seconds = sum(usage.seconds for usage in [*self.commands, *self.readings.values()])
        return Usage(seconds, mebibytes)
