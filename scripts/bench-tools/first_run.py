"""The row `first-run`: how long a newcomer waits, from a clean clone to the first write, and to a green `cargo test`.

Each side runs the first `cargo run` line of its own README. The crates are downloaded beforehand.
"""

import argparse
import os
import re
import shlex
import subprocess
import tempfile
import time
from dataclasses import asdict, dataclass

import kit
from kit import report

GOAL = 0.45
FREE_PORTS = ["--port", "0", "--control-port", "0"]
POLL_SECONDS = 0.2


@dataclass
class Steps:
    """The seconds of each step."""

    first_write: float
    build_of_tests: float
    tests: float
    is_green: bool

    def total(self) -> float:
        return self.first_write + self.build_of_tests + self.tests


def first_run(options: argparse.Namespace) -> None:
    """Measures HEAD, and then the commit of --commit. Less is better."""
    ours = measure("HEAD")
    other = measure(options.commit)

    for what, own_time, other_time, goal in [
        ("to the first acknowledged write", ours.first_write, other.first_write, GOAL),
        ("the build of the tests", ours.build_of_tests, other.build_of_tests, None),
        ("the tests", ours.tests, other.tests, None),
        ("to the end of `cargo test`", ours.total(), other.total(), GOAL),
    ]:
        ratio = own_time / other_time
        value = f"{own_time:.0f} s beside {other_time:.0f} s: {ratio:.2f}"
        is_met = None if goal is None else ratio <= goal
        report("first-run", f"{what}, beside {options.commit}", value, str(goal or "-"), is_met)

    value = f"ours: {ours.is_green}; the other: {other.is_green}"
    report("first-run", "`cargo test` is green", value, "ours", ours.is_green, ours=asdict(ours), other=asdict(other))


def measure(commit: str) -> Steps:
    with tempfile.TemporaryDirectory() as clone:
        files = subprocess.run(["git", "archive", commit], cwd=kit.ROOT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "-x", "-C", clone], input=files.stdout, check=True)
        subprocess.run(["cargo", "fetch", "--locked", "-q"], cwd=clone, check=True)

        first_write = time_of_first_write(clone)

        began = time.perf_counter()
        subprocess.run(["cargo", "test", "-q", "--no-run"], cwd=clone, check=True)
        built = time.perf_counter()
        tests = subprocess.run(["cargo", "test", "-q", "--no-fail-fast"], cwd=clone, check=False, stdout=2)
        return Steps(first_write, built - began, time.perf_counter() - built, tests.returncode == 0)


def first_command(clone: str) -> list[str]:
    with open(os.path.join(clone, "README.md"), encoding="utf-8") as readme:
        line = re.search(r"^cargo run .*", readme.read(), re.MULTILINE)
    assert line, "the README has no line with cargo run"
    return shlex.split(line[0], comments=True)


def time_of_first_write(clone: str) -> float:
    command = first_command(clone)
    program = os.path.join(clone, "target", "release" if "--release" in command else "debug", "cluster")
    environment = os.environ | {"XDG_RUNTIME_DIR": clone, "CARGO_TERM_QUIET": "true"}

    def has_written() -> bool:
        if not os.path.exists(program):
            return False
        put = subprocess.run([program, "put", "name", "Alice"], env=environment, check=False, capture_output=True)
        return put.returncode == 0

    began = time.perf_counter()
    with subprocess.Popen([*command, *FREE_PORTS], cwd=clone, env=environment, stdout=subprocess.DEVNULL) as up:
        try:
            while not has_written():
                assert up.poll() is None, f"{shlex.join(command)} has ended"
                time.sleep(POLL_SECONDS)
            return time.perf_counter() - began
        finally:
            up.terminate()
