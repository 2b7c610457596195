"""The row `first-run`: how long a newcomer waits, from a clean clone to the first write, and to a green `cargo test`.

It runs the first `cargo run` line of the README at HEAD. The crates are downloaded beforehand. With `--base`, it
does the same for that commit, and gives the ratio of each command. The builds of the two commits take turns.
"""

import argparse
import os
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import kit
from kit import report
from turns import Build, run_in_turns

FREE_PORTS = ["--port", "0", "--control-port", "0"]
POLL_SECONDS = 0.2


@dataclass
class Result:
    """The seconds of each command."""

    first_write: float
    tests: float


def first_run(options: argparse.Namespace) -> None:
    # A newcomer builds in the clone, and reuses nothing.
    os.environ.pop("CARGO_TARGET_DIR", None)
    commits = ["HEAD", options.base] if options.base else ["HEAD"]

    with ExitStack() as stack:
        clones = [stack.enter_context(fresh_clone(commit)) for commit in commits]

        programs = [Build(build_command(clone), clone) for clone in clones]
        run_in_turns(programs)

        tests = [Build(["cargo", "test", "-q", "--no-run"], clone) for clone in clones]
        run_in_turns(tests)

        results = list(map(run_both_commands, commits, programs, tests))

    if not options.base:
        return

    head, base = results
    ratios = {"the first write": head.first_write / base.first_write, "`cargo test`": head.tests / base.tests}

    for what, ratio in ratios.items():
        report("first-run", f"{what}, beside {options.base}", f"{ratio:.2f}", "at most 1.05", ratio <= 1.05)


def run_both_commands(commit: str, program: Build, tests: Build) -> Result:
    """Runs the commands in a clone that has both builds. Each time includes its build."""
    clone = program.folder
    first_write = program.seconds + time_of_first_write(clone)

    began = time.perf_counter()
    tested = subprocess.run(["cargo", "test", "-q", "--no-fail-fast"], cwd=clone, check=False, stdout=2)
    seconds_of_tests = tests.seconds + time.perf_counter() - began

    gigabytes = max(program.peak_kib, tests.peak_kib) * 1024 / 1e9
    fits = gigabytes <= 4.6

    report("first-run", f"{commit}: to the first acknowledged write", f"{first_write:.0f} s", "-", None)
    kit.report_tests("first-run", f"{commit}: `cargo test` after it", seconds_of_tests, tested.returncode == 0)
    report("first-run", f"{commit}: of that, the build", f"{tests.seconds:.0f} s", "-", None)
    report("first-run", f"{commit}: memory of the compilers", f"{gigabytes:.2f} GB", "at most 4.6 GB", fits)
    return Result(first_write, seconds_of_tests)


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


def build_command(clone: str) -> list[str]:
    profile = ["--release"] if "--release" in first_command(clone) else []
    return ["cargo", "build", "-q", *profile]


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
