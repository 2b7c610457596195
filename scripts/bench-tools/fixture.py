"""The row `fixture`: whether parallel tests that use `up -- SCRIPT` pass on busy cores."""

import argparse
import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import kit
from repeated_tests import BUSY_PROCESSES, busy_cores

RUNS = 80
PARALLEL_RUNS = 8

SCRIPT = """
set -e
"$CLUSTER" put name Alice
"$CLUSTER" kill leader
test "$("$CLUSTER" get name --consistency linearizable)" = Alice
"""


def play(home: str) -> subprocess.CompletedProcess[str]:
    environment = dict(os.environ, XDG_RUNTIME_DIR=home, CLUSTER=kit.CLUSTER)
    command = [kit.CLUSTER, "up", "--raft", "--", "sh", "-c", SCRIPT]

    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=120)


def fixture(_options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as home, busy_cores(), ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        runs = list(pool.map(play, [home] * RUNS))

    errors = [run.stderr for run in runs if run.returncode != 0]
    what = f"put, kill the leader, linearizable get: {PARALLEL_RUNS} at a time, beside {BUSY_PROCESSES} busy processes"
    kit.report("fixture", what, f"{RUNS - len(errors)} of {RUNS} pass", "all", not errors, errors=errors)
