"""The rows `tests` and `browser-tests`: whether the tests pass every time.

A pair has two runs. One is a background job of a script, which ignores SIGINT, beside four busy processes. The other runs
in the foreground, without them. The output of each run stays in target/repeated-tests.
"""

import argparse
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import kit

BUSY_PROCESSES = 4
LOGS = Path(kit.ROOT, "target/repeated-tests")


def plain(options: argparse.Namespace) -> None:
    repeat("tests", "cargo test", options.pairs)


def browser(options: argparse.Namespace) -> None:
    repeat("browser-tests", "RUST_TEST_THREADS=2 cargo test --profile checked --test browser", options.pairs)


def repeat(row: str, command: str, pairs: int) -> None:
    subprocess.run(["sh", "-c", f"{command} --quiet --no-run"], cwd=kit.ROOT, check=True)
    LOGS.mkdir(parents=True, exist_ok=True)

    for pair in range(1, pairs + 1):
        with busy_cores():
            run(row, f"{row}-{pair}-busy", f"{command} & wait $!")

        run(row, f"{row}-{pair}", command)


def run(row: str, name: str, script: str) -> None:
    began = time.perf_counter()
    with (LOGS / f"{name}.log").open("wb") as log:
        tests = subprocess.Popen(
            ["sh", "-c", script], cwd=kit.ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
        )

    try:
        tests.wait()
    finally:
        # After Ctrl-C, the background job would go on.
        with suppress(ProcessLookupError):
            os.killpg(tests.pid, signal.SIGTERM)

    seconds = time.perf_counter() - began

    kit.report_tests(row, name, seconds, tests.returncode == 0)


@contextmanager
def busy_cores() -> Iterator[None]:
    processes = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(BUSY_PROCESSES)]
    try:
        yield
    finally:
        for process in processes:
            kit.end(process)


def determinism(_options: argparse.Namespace) -> None:
    """Plays 200 random scripts with stopped time, on idle and then on busy cores, and compares their text."""
    LOGS.mkdir(parents=True, exist_ok=True)
    command = "cargo test --profile checked --test live -- --ignored scripts_repeat_on_busy_cores_at_length"

    run("determinism", "determinism", command)


def predictions(_options: argparse.Namespace) -> None:
    """Checks the prediction of each fault in the simulator, and live where the simulator lacks the fault."""
    LOGS.mkdir(parents=True, exist_ok=True)
    command = "cargo test --profile checked --lib --test live -- --ignored predictions_hold"

    run("predictions", "predictions", command)
