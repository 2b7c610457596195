"""Rows about PostgreSQL: sweeps of applications, the cost of the proxy, and the failover of Patroni."""

import os
import re
import subprocess
import sys
import time
import tomllib
import uuid
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from clients import CLIENTS, sweep
from engine_verdicts import run_seeds
from kit import ROOT, Up, pairs, report

SHOPS = CLIENTS / "postgres"
PACKAGES = Path(ROOT, "target/bench-postgres")


@contextmanager
def server(*settings: str) -> Iterator[str]:
    """Yields the URL of a server's own port, so that no proxy stands before it."""
    up = Up(1, "--engine", "postgres", *(f"--set={setting}" for setting in settings))
    try:
        url = up.state["nodes"][0]["url"]
        yield f"{url.split('@')[0]}@127.0.0.1:{sql(url, 'show port')}/postgres"
    finally:
        up.end()


def sql(url: str, statement: str) -> str:
    return subprocess.check_output(["psql", "-XAt", url, "-c", statement], text=True).strip()


def install_libraries() -> None:
    subprocess.run([sys.executable, "-m", "venv", PACKAGES], check=True)
    subprocess.run([PACKAGES / "bin/pip", "install", "--quiet", "-r", SHOPS / "requirements.txt"], check=True)
    (PACKAGES / "package.json").write_text((SHOPS / "package.json").read_text())
    subprocess.run(["npm", "install", "--silent"], cwd=PACKAGES, check=True)
    os.environ["NODE_PATH"] = str(PACKAGES / "node_modules")


def shop(program: str, case: str, version: str) -> list[str]:
    interpreter = str(PACKAGES / "bin/python") if program.endswith(".py") else "node"
    return [interpreter, str(SHOPS / program), case, version]


def mistakes(options: Namespace) -> None:
    """Each sweep has a database of its own, so `--parallel` of them can share the server."""
    install_libraries()
    runs = options.seeds or (1 if options.quick else 10)
    cases = tomllib.loads((SHOPS / "mistakes.toml").read_text())["mistake"]
    with server("max_connections=300") as url, ThreadPoolExecutor(options.parallel) as pool:

        def run(command: list[str]) -> dict[str, Any]:
            name = f"shop_{uuid.uuid4().hex}"
            sql(url, f"create database {name}")
            own = f"DATABASE_URL={url.removesuffix('postgres')}{name}"
            return sweep(["--env", "DATABASE_URL", "--budget", "1h"], command, wrapper=("env", own))

        wanted = [(case, *pair) for case in cases for pair in (("wrong", "failed"), ("right", "passed"))]
        commands = [shop(case["program"], case["name"], version) for case, version, _ in wanted]
        # Round after round, so that the sweeps that run together differ.
        rounds = [[pool.submit(run, command) for command in commands] for _ in range(runs)]
        for (case, version, verdict), futures in zip(wanted, zip(*rounds, strict=True), strict=True):
            found = [future.result() for future in futures]
            for other in (it for it in found if it["verdict"] != verdict):
                print(case["name"], version, other["verdict"], other.get("doubts"), other["failures"], file=sys.stderr)
            hits = sum(it["verdict"] == verdict for it in found)
            failures = [failure for it in found for failure in it["failures"]]
            kinds = sorted({"folded" if failure["folded"] else failure["kind"] for failure in failures})
            warned = sum(bool(it.get("warnings")) for it in found)
            value = f"{verdict} in {hits} of {runs}; {len(found[0]['points'])} points; {kinds}; {warned} warned"
            report("shops", f"sweep of {case['name']}, {version}", value, "all", hits == runs)


def points(_options: Namespace) -> None:
    started = time.perf_counter()
    flags = ["--engine", "postgres", "--env", "DATABASE_URL", "--sample", "100"]
    inserts = " ".join(f"-c 'insert into paid values ({number}) on conflict do nothing'" for number in range(11))
    psql = f"psql -X $DATABASE_URL -v ON_ERROR_STOP=1 -c 'create table if not exists paid (n int unique)' {inserts}"
    found = sweep(flags, ["sh", "-c", f"until {psql}; do sleep 0.2; done"])
    seconds, count = time.perf_counter() - started, len(found["points"])
    value = f"{count} points in {seconds:.1f} s, {found['verdict']}"
    met = found["verdict"] == "passed" and count == 100 and seconds < 60
    report("postgres-points", "sweep on --engine postgres", value, "100 in 60 s", met)


def pgbench(options: Namespace) -> None:
    """Compares the rate through the proxy with the direct rate, on the same server.

    The proxy shares the cores with the server and pgbench, and each statement passes the kernel two more times.
    """
    for fsync in ("fsync=on", "fsync=off"):
        pgbench_with(options, fsync)


def pgbench_with(options: Namespace, setting: str) -> None:
    def rate(url: str, clients: int) -> tuple[float, None]:
        load = ["-n", "-c", str(clients), "-T", str(options.seconds)]
        output = subprocess.check_output(["pgbench", *load, url], text=True)
        return float(re.findall(r"tps = ([\d.]+)", output)[0]), None

    with server(setting) as direct:
        subprocess.run(["pgbench", "-iq", "-s", "16", direct], check=True, stderr=subprocess.DEVNULL)
        proxy = Up(None, "--server", direct)
        front = f"{direct.split('@')[0]}@{proxy.state['nodes'][0]['url'].split('/')[2]}/postgres"
        for clients in (1, 16):
            found = pairs(partial(rate, front, clients), partial(rate, direct, clients), options.pairs)
            spread = f"{found['ratios'][0]:.2f}–{found['ratios'][-1]:.2f}"
            value = f"{found['ours']:,.0f}/s beside {found['other']:,.0f}/s: {found['ratio']:.2f} ({spread})"
            report("pgbench", f"pgbench -c {clients} through the proxy, {setting}", value, "0.7", found["ratio"] >= 0.7)
        proxy.end()


def patroni(options: Namespace) -> None:
    flags = "--faults partition --target leader --expect no-lost-acks"
    strict = "patroni --set synchronous_mode=true --set synchronous_mode_strict=true"
    for engine, verdict, share in [("patroni", "broken", 0.9), (strict, "kept", 1.0)]:
        runs = run_seeds(options, 10, engine, flags, duration="25s")
        others = [run for run in runs if run["verdict"] != verdict]
        acknowledged = sum(run.get("acknowledged", 0) for run in runs)
        value = f"{len(runs) - len(others)} of {len(runs)} {verdict}, {acknowledged:,} acknowledged writes"
        value += "".join(f"; seed {run['seed']}: {run['verdict']}" for run in others)
        met = len(runs) - len(others) >= share * len(runs)
        report("patroni", f"chaos on {engine}, seeds of 25 s", value, f"{share:.0%}", met, others=others)
