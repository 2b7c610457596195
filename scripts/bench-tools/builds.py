"""The rows that compare this build with another one of `cluster`, such as that of the commit before a change."""

import argparse
import glob
import os
import shutil
import statistics
import subprocess
import tempfile
import time
import venv
from collections.abc import Callable
from functools import partial

import clients
import h2load
import kit
from basic import quiet
from durable import last_index
from kit import Up, pairs, preload, report, wrk
from proxied import first_put, running
from simulated import LOADED, simulated

Measure = Callable[[str], h2load.Load]
"""Takes the path of a program."""


def builds(options: argparse.Namespace) -> None:
    measures: dict[str, Measure] = {
        "PUT/s, default mode": partial(requests, options, "PUT"),
        "GET/s, default mode": partial(requests, options, "GET"),
        **{f"durable raft PUT/s, {count} in flight": partial(durable, options, count) for count in (1, 32, 128)},
        "% of a core at rest": partial(at_rest, options),
        "loaded simulation, times real time": simulation,
    }
    for what, measure in measures.items():
        compare("builds", what, measure, options.other, options.pairs)


def starts(options: argparse.Namespace) -> None:
    """Measures what starts processes. Less is better."""
    kit.installed("etcd", "etcd-server")
    measures: list[tuple[str, Measure, int]] = [
        ("ms from `up --engine etcd` to the first put", etcd_boot, 4 * options.runs),
        ("ms for `up --engine etcd -- true`", partial(command, ["--engine", "etcd"]), 4 * options.runs),
        ("ms for `up -- true`", partial(command, []), 4 * options.runs),
        ("s for the sweep of 300 points", sweep, options.pairs),
    ]
    for what, measure, count in measures:
        compare("starts", what, measure, options.other, count)


def first_build(options: argparse.Namespace) -> None:
    """Builds this checkout and another commit in empty directories. Less is better."""
    with tempfile.TemporaryDirectory() as other:
        files = subprocess.run(["git", "archive", options.commit], cwd=kit.ROOT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "-x", "-C", other], input=files.stdout, check=True)
        found = pairs(partial(build_time, kit.ROOT), partial(build_time, other), options.pairs)
    value = f"{found['ours']:.0f} s beside {found['other']:.0f} s: {found['ratio']:.2f}"
    report("build", f"first release build, beside {options.commit}", value, "-", None, **found)


def build_time(checkout: str) -> h2load.Load:
    subprocess.run(["cargo", "fetch", "--locked", "-q"], cwd=checkout, check=True)
    with tempfile.TemporaryDirectory() as target:
        began = time.perf_counter()
        subprocess.run(["cargo", "build", "--release", "--locked", "-q", "--target-dir", target], cwd=checkout, check=True)
        return time.perf_counter() - began, {}


def wheel(options: argparse.Namespace) -> None:
    """Packages the program, and installs it as a student without Rust would."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([os.path.join(kit.ROOT, "scripts/package"), folder], check=True, stdout=subprocess.DEVNULL)
        [file] = glob.glob(os.path.join(folder, "*.whl"))
        times = [install_time(file) for _ in range(options.pairs)]
        value = f"{statistics.median(times):.1f} s; worst {max(times):.1f} s; {os.path.getsize(file) / 2**20:.1f} MiB"
    report("wheel", "from `pip install` to the first acknowledged write", value, "10 s", max(times) < 10)


def install_time(wheel: str) -> float:
    with tempfile.TemporaryDirectory() as home:
        venv.create(home, with_pip=True)
        run = partial(subprocess.run, check=True, stdout=subprocess.DEVNULL)
        environment = {"PATH": os.path.join(home, "bin"), "HOME": home, "XDG_RUNTIME_DIR": home}
        began = time.perf_counter()
        run(["pip", "install", "--no-index", "--disable-pip-version-check", wheel], env=environment)
        run(["cluster", "up", "--nodes", "3", "--", "cluster", "put", "name", "Alice"], env=environment)
        return time.perf_counter() - began


def compare(row: str, what: str, measure: Measure, other: str | None, count: int) -> None:
    assert other, f"name the other build: scripts/bench {row} --other PATH"
    found = pairs(partial(measure, kit.CLUSTER), partial(measure, other), count)
    spread = f"{found['ratios'][0]:.2f} to {found['ratios'][-1]:.2f}"
    value = f"{found['ours']:,.2f} beside {found['other']:,.2f}: {statistics.median(found['ratios']):.2f} ({spread})"
    report(row, f"{what}, beside the other build", value, "-", None, **found)


def etcd_boot(program: str) -> h2load.Load:
    with running(Up(3, "--engine", "etcd", program=(program,))) as up:
        seconds, _ = first_put(up.nodes[0], up.started)
    return 1000 * seconds, {}


def command(flags: list[str], program: str) -> h2load.Load:
    started = time.perf_counter()
    subprocess.run([program, "up", *flags, "--", "true"], check=True)
    return 1000 * (time.perf_counter() - started), {}


def sweep(program: str) -> h2load.Load:
    seconds, found = clients.sweep_300_points(program)
    assert found["verdict"] == "passed" and len(found["points"]) == 300, f"{program}: {found['verdict']}"
    return seconds, {}


def requests(options: argparse.Namespace, method: str, program: str) -> h2load.Load:
    up = Up(program=(program,))
    leader = up.settle()
    preload(leader, options.keys)
    found: h2load.Load = wrk(leader, method, options.keys, options.seconds)
    up.end()
    return found


def durable(options: argparse.Namespace, in_flight: int, program: str) -> h2load.Load:
    folder = tempfile.mkdtemp(dir=os.path.join(kit.ROOT, "target"))
    up = Up(3, "--raft", "--data-dir", folder, program=(program,))
    leader = up.settle()
    found = h2load.put(leader, options.seconds, in_flight, lambda: last_index(up, leader))
    up.end()
    shutil.rmtree(folder)
    return found


def at_rest(options: argparse.Namespace, program: str) -> h2load.Load:
    up = Up(program=(program,))
    up.settle()
    share, _ = quiet(up, options.idle)
    up.end()
    return 100 * share, {}


def simulation(program: str) -> h2load.Load:
    found, took = simulated("--raft", "--nodes", "5", *LOADED.split(), program=program)
    return found["virtual_seconds"] / took, {}
