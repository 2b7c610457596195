"""The rows `baseline-put` and `key-memory`: this build beside fixed commits, so that small losses cannot add up unseen.

Each commit is built once, with its own release profile, and stays in target/baselines. `--base` names another one.
"""

import argparse
import shutil
import subprocess
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import Any

import kit
from first_run import fresh_clone

PUT_BASELINE = "8047fad"
MEMORY_BASELINE = "5bcc0afe"
NODES = 3
FEW_KEYS = 100_000
MANY_KEYS = 1_000_000
RECONNECTING_PUT = """
wrk.method = "PUT"
wrk.path = "/key/k"
wrk.body = "1"
wrk.headers["Connection"] = "close"
"""


def release_build(commit: str) -> str:
    """Returns the path of the program of `commit`."""
    full_id = subprocess.check_output(["git", "rev-parse", commit], cwd=kit.ROOT, text=True).strip()
    program = Path(kit.ROOT, "target/baselines", full_id)

    if not program.exists():
        program.parent.mkdir(parents=True, exist_ok=True)
        with fresh_clone(commit) as clone:
            build = ["cargo", "build", "--release", "--locked", "-q", "--target-dir", "target"]
            subprocess.run(build, cwd=clone, check=True)
            shutil.copy(Path(clone, "target/release/cluster"), program)

    return str(program)


def put(options: argparse.Namespace) -> None:
    commit = options.base or PUT_BASELINE
    baseline = release_build(commit)

    for what, is_durable in [("in memory, 32 clients", False), ("with durable Raft, 1 client", True)]:
        rate = partial(put_rate, options, is_durable)
        found = kit.pairs(partial(rate, kit.CLUSTER), partial(rate, baseline), options.pairs)
        kit.compare("baseline-put", f"PUT/s {what}", found, 1.0, commit)

    # The node asks the kernel for the user of each connection.
    rate = partial(reconnecting_rate, options)
    found = kit.pairs(partial(rate, kit.CLUSTER), partial(rate, baseline), options.pairs)
    kit.compare("baseline-put", "PUT/s with a new connection for each request", found, 0.9, commit)


def reconnecting_rate(options: argparse.Namespace, program: str) -> Any:
    up = kit.Up(NODES, program=(program,))
    try:
        return kit.wrk_script(up.settle(), RECONNECTING_PUT, {}, options.seconds, 32)
    finally:
        up.end()


def put_rate(options: argparse.Namespace, is_durable: bool, program: str) -> Any:
    # The system's temporary folder may be in memory.
    with tempfile.TemporaryDirectory(dir=Path(kit.ROOT, "target")) as folder:
        flags = ["--raft", "--data-dir", folder] if is_durable else []
        clients = 1 if is_durable else 32

        up = kit.Up(NODES, *flags, program=(program,))
        try:
            leader = up.settle()
            kit.preload(leader, options.keys)
            return kit.wrk(leader, "PUT", options.keys, options.seconds, clients)
        finally:
            up.end()


def key_memory(options: argparse.Namespace) -> None:
    commit = options.base or MEMORY_BASELINE
    baseline = release_build(commit)

    # Ascending keys leave the leaves of a B-tree half empty, and random keys touch all of them.
    for order in ["ascending", "random"]:
        growth = partial(bytes_per_key, order)
        found = kit.pairs(partial(growth, kit.CLUSTER), partial(growth, baseline), options.pairs)

        what = f"RSS for each key and node, {order} keys"
        value = f"{found['ours']:.0f} bytes beside {found['other']:.0f}: {found['ratio']:.2f}"
        kit.report("key-memory", what, value, f"at most 0.6 of {commit}", found["ratio"] <= 0.6)


def bytes_per_key(order: str, program: str) -> tuple[float, None]:
    """Returns no latencies, which `kit.pairs` expects in second place."""
    up = kit.Up(NODES, program=(program,))
    try:
        keys_before = fill(up, order, FEW_KEYS)
        _, mebibytes_before = up.usage()

        keys = fill(up, order, MANY_KEYS)
        _, mebibytes = up.usage()
    finally:
        up.end()

    growth = (mebibytes - mebibytes_before) * 2**20
    return growth / (keys - keys_before) / NODES, None


def fill(up: kit.Up, order: str, goal: int) -> int:
    """Writes new keys of about 12 bytes until there are at least `goal`. Returns their number."""
    while (keys := count_keys(up)) < goal:
        kit.wrk(up.settle(), "PUT", 10**11, 1, order=order, first=10**10 + 2 * keys)

    # The followers catch up, and the allocator returns free pages.
    time.sleep(1)
    return keys


def count_keys(up: kit.Up) -> int:
    nodes = up.ask("GET", "/api/status")["nodes"]
    return max(int(node["answer"]["totalKeys"]) for node in nodes if node["answer"])
