"""Rows that compare private networks with the rewriting of addresses, on one Compose project."""

import json
import shutil
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from kit import CLUSTER, Up, compare, installed, pairs, report, wrk
from students import NODES, Case, classic_mistakes, grade_all

NETWORKS = ("private", "shared")


@contextmanager
def project(count: int, command: list[str], variables: dict[str, str]) -> Iterator[str]:
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(NODES, folder, dirs_exist_ok=True)
        Path(folder, "Dockerfile").write_text(f"FROM python\nWORKDIR /app\nCOPY . .\nCMD {json.dumps(command)}\n")
        names = [f"node-{number}" for number in range(1, count + 1)]
        services = {}
        for name in names:
            peers = ",".join(f"http://{other}:4000" for other in names if other != name)
            own = {"NODE_ID": name, "PORT": "4000", "PEERS": peers, "DATA_DIR": "/data"}
            services[name] = {"build": ".", "environment": own | variables}
        Path(folder, "compose.yaml").write_text(json.dumps({"services": services}))
        yield folder


def start(folder: str, network: str) -> tuple[float, None]:
    up = Up(0, "--compose", folder, "--network", network)
    seconds = time.perf_counter() - up.started
    up.end()
    return seconds, None


def load(folder: str, network: str, seconds: int) -> tuple[float, dict[str, str]]:
    up = Up(0, "--compose", folder, "--network", network)
    measured: tuple[float, dict[str, str]] = wrk(up.settle(), "PUT", 100, seconds, connections=8)
    up.end()
    return measured


def rest(folder: str, count: int, seconds: int) -> None:
    up = Up(0, "--compose", folder, "--network", "private")
    started = time.perf_counter() - up.started
    up.settle()
    before, _ = up.usage()
    time.sleep(seconds)
    cpu, memory = up.usage()
    up.end()
    share = 100 * (cpu - before) / seconds
    value = f"started in {started:.2f} s; {share:.1f} % of a core, {memory:.0f} MiB"
    report("networks", f"{count} nodes in private networks, at rest", value, "5 % with 3 nodes", share < 5 if count == 3 else None)


def networks(options: Namespace) -> None:
    installed("wrk", "wrk")
    with project(3, ["python", "raft.py"], {}) as folder:
        found = pairs(lambda: start(folder, "private"), lambda: start(folder, "shared"), 4 * options.pairs)
        value = f"{found['ours']:.3f} s beside {found['other']:.3f} s: {found['ratio']:.2f}"
        report("networks", "start of 3 nodes, private beside shared", value, "at most 1", found["ratio"] <= 1)
        seconds = options.seconds
        found = pairs(lambda: load(folder, "private", seconds), lambda: load(folder, "shared", seconds), options.pairs)
        compare("networks", "PUT on a Raft in Python, private beside shared", found, 0.9, "shared")
        rest(folder, 3, options.idle)
    with project(30, [CLUSTER, "node"], {}) as folder:
        rest(folder, 30, options.idle)


def grades(options: Namespace) -> None:
    """Grades the correct Raft node and its eight classic mistakes with both networks."""
    for case in [Case("correct", "", "raft"), *classic_mistakes()]:
        with project(3, ["python", "replica.py"], {"MISTAKE": case.name if case.check else ""}) as folder:
            runs = grade_all(options, [replace(case, compose=(folder, network)) for network in NETWORKS])
        value = "; ".join(f"{network}: {run.outcome}" for network, run in zip(NETWORKS, runs))
        report("network-grades", f"grade {case.name}", value, case.expected, all(run.is_expected for run in runs))
