"""Rows about `cluster sweep`: it is quick, finds each mistake of a client, and passes a correct one."""

import json
import subprocess
import sys
import tempfile
import time
import tomllib
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from kit import CLUSTER, ROOT, report, spawn
from students import busy_cores

CLIENTS = Path(ROOT, "tests/programs/clients")
CLIENT = [sys.executable, "-IS", str(CLIENTS / "client.py")]


def sweep(flags: list[str], command: list[str], wrapper: tuple[str, ...] = ()) -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as pages:
        words = [*wrapper, CLUSTER, "sweep", "-q", "--json", "--pages", pages, *flags, "--", *command]
        child = spawn(words, text=True)
        output, _ = child.communicate()
    found: dict[str, Any] = json.loads(output or '{"verdict": "unknown", "points": [], "failures": []}')
    return found


def count(options: Namespace, default: int, verdict: str, flags: list[str], command: list[str]) -> tuple[int, int]:
    """Returns how many sweeps had this verdict, and how many ran."""
    runs = options.seeds or (1 if options.quick else default)
    with ThreadPoolExecutor(options.parallel) as pool:
        reports = list(pool.map(lambda _: sweep(flags, command), range(runs)))
    for other in (found for found in reports if found["verdict"] != verdict):
        print(command, other["verdict"], other["failures"], file=sys.stderr)
    return sum(found["verdict"] == verdict for found in reports), runs


def points(_options: Namespace) -> None:
    started = time.perf_counter()
    found = sweep(["--sample", "300"], ["env", "ROUNDS=12", *CLIENT])
    seconds = time.perf_counter() - started

    met = found["verdict"] == "passed" and len(found["points"]) == 300 and seconds < 60
    report("points", "sweep of 300 points, 25 requests each", f"{seconds:.1f} s, {found['verdict']}", "60 s", met)


def sweeps(options: Namespace) -> None:
    for mistake in tomllib.loads((CLIENTS / "mistakes.toml").read_text())["mistake"]:
        # Two of the mistakes make the client wait, for its own deadline or for that of the run.
        command = ["env", f"MISTAKE={mistake['name']}", "PATIENCE=5", *CLIENT]
        found, runs = count(options, 20, "failed", ["--timeout", "8s"], command)
        report("sweeps", f"sweep of a client with {mistake['name']}", f"found in {found} of {runs}", "all", found == runs)


def passes(options: Namespace) -> None:
    with busy_cores():
        passed, runs = count(options, 100, "passed", [], CLIENT)
    report("passes", "sweep of a correct client, all cores busy", f"{passed} of {runs} passed", "all", passed == runs)


def redis_py(_options: Namespace) -> None:
    environment = Path(ROOT, "target/bench-python")
    subprocess.run([sys.executable, "-m", "venv", environment], check=True)
    subprocess.run([environment / "bin/pip", "install", "--quiet", "--upgrade", "redis"], check=True)
    python = str(environment / "bin/python")
    version = subprocess.check_output([python, "-c", "import redis; print(redis.__version__)"], text=True).strip()
    found = sweep(["--up", "--engine redis", "--jobs", "8"], [python, str(CLIENTS / "redis_client.py"), "0.5"])
    failed = sum(point["verdict"] == "failed" for point in found["points"])
    what = f"sweep of redis-py {version} with Sentinel and retries"
    report("redis-py", what, f"{failed} of {len(found['points'])} points failed", "a report", bool(found["points"]))
    for failure in found["failures"]:
        print(f"{failure['what']}: {failure['output'][-1:]} at {', '.join(failure['points'])}", file=sys.stderr)
