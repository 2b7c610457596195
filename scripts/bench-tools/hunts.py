"""Rows about `cluster chaos --hunt`: it convicts the etcd that has a bug, and no store that keeps its promise."""

import json
import os
import shlex
import subprocess
import sys
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import Any

from kit import CLUSTER, ROOT, installed, report
from students import python

FINDS = Path(ROOT, "target/bench-hunts")
OLD_ETCD = Path(ROOT, "target/etcd-3.4.16")
NATS = shlex.quote(str(Path(ROOT, "scripts/engines/nats.toml")))


def hunt(name: str, up: str, seed: int, duration: str, path: str) -> dict[str, Any]:
    """Returns the report. The scenario and the page of a violation stay in FINDS."""
    FINDS.mkdir(parents=True, exist_ok=True)
    files = ["--scenario", str(FINDS / f"{name}-{seed}.toml"), "--html", str(FINDS / f"{name}-{seed}.html")]
    command = [CLUSTER, "chaos", "--hunt", "--json", "-q", "--for", duration, "--seed", str(seed), "--up", up, *files]
    began = time.perf_counter()
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False, env={**os.environ, "PATH": path})
    found: dict[str, Any] = {"seed": seed, "verdict": "error", "shapes": {}, **json.loads(done.stdout or "{}")}
    found["seconds"] = time.perf_counter() - began
    sys.stderr.write(f"{name}, seed {seed}: {found['verdict']} in {found['seconds']:.0f} s\n")
    return found


def hunt_seeds(options: Namespace, seeds: int, name: str, up: str, path: str) -> list[dict[str, Any]]:
    count = options.seeds or (1 if options.quick else seeds)
    with ThreadPoolExecutor(options.parallel) as pool:
        return list(pool.map(lambda seed: hunt(name, up, seed, "2m", path), range(1, count + 1)))


def total(runs: list[dict[str, Any]], field: str) -> int:
    return sum(shape[field] for run in runs for shape in run["shapes"].values())


def describe(runs: list[dict[str, Any]]) -> str:
    others = [f"; seed {run['seed']}: {run['verdict']}" for run in runs if run["verdict"] != "kept"]
    schedules = f"{total(runs, 'played')} schedules, {total(runs, 'failovers')} with a write at a new leader"
    return f"{len(runs) - len(others)} of {len(runs)} kept; {schedules}" + "".join(others)


def path_with_old_etcd() -> str:
    """Installs etcd 3.4.16, which does not repeat reads, from conda-forge."""
    if not (OLD_ETCD / "bin/etcd").exists():
        create = ["micromamba", "create", "-qy", "-p", str(OLD_ETCD), "-c", "conda-forge", "etcd=3.4.16"]
        subprocess.run(create, check=True, stdout=subprocess.DEVNULL)
    return f"{OLD_ETCD / 'bin'}:{os.environ['PATH']}"


def etcd_bug(options: Namespace) -> None:
    installed("etcd", "etcd-server")
    runs = hunt_seeds(options, 10, "etcd", "--engine etcd", os.environ["PATH"])
    convicted = [run for run in runs if run["verdict"] == "broken"]
    shown = [run["broken"]["shown"] for run in convicted]
    value = f"{len(convicted)} of {len(runs)} convicted; replays that showed it: {shown}"
    value += f"; median {median(run['seconds'] for run in runs):.0f} s with shrinking and replays"
    met = 10 * len(convicted) >= 8 * len(runs) and all(count >= 4 for count in shown)
    report("hunt", f"hunt on {runs[0].get('version')}, seeds of 2 minutes", value, "8 of 10; 4 of 5 replays", met)


def false_alarms(options: Namespace) -> None:
    student = f"--exec {shlex.quote(python('replica.py'))} --contract raft --failover 1s"
    for name, up, path in [
        ("etcd-3.4.16", "--engine etcd", path_with_old_etcd()),
        ("raft", "--raft", os.environ["PATH"]),
        ("student", student, os.environ["PATH"]),
    ]:
        runs = hunt_seeds(options, 20, name, up, path)
        met = all(run["verdict"] == "kept" for run in runs)
        report("hunt-alarms", f"hunt on {name}, seeds of 2 minutes", describe(runs), "no false alarm", met)


def long_hunts(options: Namespace) -> None:
    installed("redis-server", "redis-server")
    installed("nats-server", "nats-server")
    duration = "1m" if options.quick else "30m"
    stores = [
        ("redis", "--engine redis", os.environ["PATH"]),
        ("nats", f"--engine {NATS}", os.environ["PATH"]),
        ("etcd-alone", "--engine etcd --nodes 1", path_with_old_etcd()),
    ]
    with ThreadPoolExecutor(options.parallel) as pool:
        runs = list(pool.map(lambda store: hunt(store[0], store[1], 1, duration, store[2]), stores))
    for (name, _, _), run in zip(stores, runs):
        what = f"hunt on {name} ({run.get('version')}) for {duration}"
        broken = run.get("broken")
        value = describe([run])
        value += f": {broken['what']}; {broken['scenario']} showed it in {broken['shown']} replays" if broken else ""
        report("long-hunts", what, value, "-", None, broken=broken)
