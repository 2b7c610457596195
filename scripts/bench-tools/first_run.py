"""The row `first-run`: how long a newcomer waits, from a clean clone to the first write, and to a green `cargo test`.

It runs the first `cargo run` line of the README at HEAD. The crates are downloaded beforehand. With `--base`, it
then does the same for that commit, and gives the ratio of each command.
"""

import argparse
import os
import re
import shlex
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import kit
from kit import report

FREE_PORTS = ["--port", "0", "--control-port", "0"]
POLL_SECONDS = 0.2
SAMPLE_SECONDS = 1


@dataclass
class Result:
    """The seconds of each command."""

    first_write: float
    tests: float


def first_run(options: argparse.Namespace) -> None:
    # A newcomer builds in the clone, and reuses nothing.
    os.environ.pop("CARGO_TARGET_DIR", None)

    head = run_both_commands("HEAD")
    if not options.base:
        return

    base = run_both_commands(options.base)
    ratios = {"the first write": head.first_write / base.first_write, "`cargo test`": head.tests / base.tests}

    for what, ratio in ratios.items():
        report("first-run", f"{what}, beside {options.base}", f"{ratio:.2f}", "at most 1.05", ratio <= 1.05)


def run_both_commands(commit: str) -> Result:
    with fresh_clone(commit) as clone, sampled_memory() as samples:
        first_write = time_of_first_write(clone)

        began = time.perf_counter()
        tests = subprocess.run(["cargo", "test", "-q", "--no-fail-fast"], cwd=clone, check=False, stdout=2)
        seconds_of_tests = time.perf_counter() - began

    has_passed = tests.returncode == 0
    gigabytes = max(samples) * 1024 / 1e9
    fits = gigabytes <= 4.6

    report("first-run", f"{commit}: to the first acknowledged write", f"{first_write:.0f} s", "-", None)
    kit.report_tests("first-run", f"{commit}: `cargo test` after it", seconds_of_tests, has_passed)
    report("first-run", f"{commit}: memory of the compilers", f"{gigabytes:.2f} GB", "at most 4.6 GB", fits)
    return Result(first_write, seconds_of_tests)


@contextmanager
def sampled_memory() -> Iterator[list[int]]:
    """Yields a growing list with the KiB of all Rust compilers on this machine. Cargo runs several at a time."""
    samples: list[int] = []
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(SAMPLE_SECONDS):
            sizes = subprocess.run(["ps", "-C", "rustc", "-o", "rss="], check=False, stdout=subprocess.PIPE)
            samples.append(sum(map(int, sizes.stdout.split())))

    threading.Thread(target=sample).start()
    try:
        yield samples
    finally:
        ended.set()


@contextmanager
def fresh_clone(commit: str = "HEAD") -> Iterator[str]:
    """Yields a folder with the files of a commit, whose crates are downloaded."""
    with tempfile.TemporaryDirectory() as clone:
        files = subprocess.run(["git", "archive", commit], cwd=kit.ROOT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "-x", "-C", clone], input=files.stdout, check=True)
        subprocess.run(["cargo", "fetch", "--locked", "-q"], cwd=clone, check=True)
        yield clone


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
