"""Rows about verdicts on real engines: no false alarm, and short convictions."""

import json
import subprocess
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kit import CLUSTER, installed, report

MAX_OPERATIONS = 5


def run_seeds(
    options: Namespace, seeds: int, engine: str, flags: str = "", duration: str = "20s"
) -> list[dict[str, Any]]:
    """Returns a report for each seed. A run that ends without one counts as an error."""

    def run(seed: int) -> dict[str, Any]:
        command = [CLUSTER, "chaos", "--json", "-q", "--for", duration, "--seed", str(seed), "--up", f"--engine {engine}"]
        done = subprocess.run(command + flags.split(), stdout=subprocess.PIPE, text=True, check=False)
        return {"seed": seed, "verdict": "error", **json.loads(done.stdout or "{}")}

    count = options.seeds or (1 if options.quick else seeds)
    with ThreadPoolExecutor(options.parallel) as pool:
        return list(pool.map(run, range(1, count + 1)))


def alarms(options: Namespace) -> None:
    installed("etcd", "etcd-server")
    runs = run_seeds(options, 30, "etcd")
    others = [run for run in runs if run["verdict"] != "kept"]
    acknowledged = sum(run.get("acknowledged", 0) for run in runs)
    value = f"{len(runs) - len(others)} of {len(runs)} kept, {acknowledged:,} acknowledged writes"
    value += "".join(f"; seed {run['seed']}: {run['verdict']}" for run in others)
    report("alarms", "chaos on etcd, seeds of 20 s", value, "no false alarm", not others, others=others)


def convictions(options: Namespace) -> None:
    installed("etcd", "etcd-server")
    installed("redis-server", "redis-server")
    for engine, flags in [
        ("etcd", "--consistency local --expect linearizable"),
        ("redis", "--faults partition --target leader --expect no-lost-acks"),
    ]:
        runs = run_seeds(options, 10, engine, flags)
        shown = [len(run["broken"]["operations"] or []) for run in runs if run["verdict"] == "broken"]
        met = 10 * len(shown) >= 9 * len(runs) and all(0 < count <= MAX_OPERATIONS for count in shown)
        value = f"{len(shown)} of {len(runs)} convicted, by at most {max(shown, default=0)} operations"
        goal = f"9 of 10, at most {MAX_OPERATIONS}"
        report("convictions", f"chaos on {engine} with {flags}, seeds of 20 s", value, goal, met, shown=shown)
