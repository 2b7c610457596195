"""The row that compares this build with another one of `cluster`, such as that of the commit before a change."""

import argparse
import os
import shutil
import statistics
import tempfile
from collections.abc import Callable
from functools import partial

import h2load
import kit
from basic import quiet
from durable import last_index
from kit import Up, pairs, preload, report, wrk
from simulated import LOADED, simulated

Measure = Callable[[str], h2load.Load]
"""Takes the path of a program."""


def builds(options: argparse.Namespace) -> None:
    assert options.other, "name the other build: scripts/bench builds --other PATH"
    measures: dict[str, Measure] = {
        "PUT/s, default mode": partial(requests, options, "PUT"),
        "GET/s, default mode": partial(requests, options, "GET"),
        **{f"durable raft PUT/s, {count} in flight": partial(durable, options, count) for count in (1, 32, 128)},
        "% of a core at rest": partial(at_rest, options),
        "loaded simulation, times real time": simulation,
    }
    for what, measure in measures.items():
        found = pairs(partial(measure, kit.CLUSTER), partial(measure, options.other), options.pairs)
        spread = f"{found['ratios'][0]:.2f} to {found['ratios'][-1]:.2f}"
        value = f"{found['ours']:,.2f} beside {found['other']:,.2f}: {statistics.median(found['ratios']):.2f} ({spread})"
        report("builds", f"{what}, beside the other build", value, "-", None, **found)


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
