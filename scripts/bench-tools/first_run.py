"""The row `first-run`: how long a newcomer waits, from a clean clone to the first write, and to a green `cargo test`.

It runs the first `cargo run` line of the README at HEAD. The crates are downloaded beforehand. With `--base`, it
then does the same for that commit, and gives the ratio.
"""

import argparse
import os
import re
import resource
import shlex
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager

import kit
from kit import report

FREE_PORTS = ["--port", "0", "--control-port", "0"]
POLL_SECONDS = 0.2


def first_run(options: argparse.Namespace) -> None:
    total = time_of_both_commands("HEAD")

    kibibytes = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss
    gigabytes = kibibytes * 1024 / 1e9
    report("first-run", "HEAD: memory of the largest process", f"{gigabytes:.2f} GB", "at most 4 GB", gigabytes <= 4)

    if options.base:
        ratio = total / time_of_both_commands(options.base)
        report("first-run", f"both commands, beside {options.base}", f"{ratio:.2f}", "at most 1.05", ratio <= 1.05)


def time_of_both_commands(commit: str) -> float:
    with fresh_clone(commit) as clone:
        first_write = time_of_first_write(clone)

        began = time.perf_counter()
        tests = subprocess.run(["cargo", "test", "-q", "--no-fail-fast"], cwd=clone, check=False, stdout=2)
        total = first_write + time.perf_counter() - began

    report("first-run", f"{commit}: to the first acknowledged write", f"{first_write:.0f} s", "-", None)
    report("first-run", f"{commit}: to the end of `cargo test`", f"{total:.0f} s", "all pass", tests.returncode == 0)
    return total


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
