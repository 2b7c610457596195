"""`cluster load` at its highest rate: how fast it writes, and whether its memory grows."""
import argparse
import json
import re
import signal
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

import kit
from kit import Up, report

CLIENTS = 32
LOAD = [kit.CLUSTER, "load", "--rate", "max", "--clients", str(CLIENTS), "--json"]
LONGEST_RUN = 3
"""Seconds of one side in a pair."""
SHARE_OF_WRK = 0.8
MOST_GROWTH = 1.1
LONGEST_OUTAGE = 10
"""After so many seconds without an acknowledged write, the row gives up."""


def writes_per_second(up: Up, seconds: int) -> tuple[float, None]:
    """Runs `load` once. Returns its rate, and no latencies, in the form that `kit.pairs` takes."""
    command = [*LOAD, "--for", f"{seconds}s"]
    output = subprocess.run(command, env=up.env, stdout=subprocess.PIPE, text=True, check=True).stdout

    summary = json.loads(output.splitlines()[-1])["summary"]
    return summary["acknowledged"] / summary["seconds"], None


def rate(options: argparse.Namespace) -> None:
    """The acknowledged writes of `load`, compared with those of wrk on the same cluster."""
    up = Up(3)
    leader = up.settle()
    seconds = min(options.seconds, LONGEST_RUN)
    found = kit.pairs(
        lambda: writes_per_second(up, seconds),
        lambda: kit.wrk(leader, "PUT", options.keys, seconds, CLIENTS),
        options.pairs,
    )
    up.end()

    spread = f"{found['ratios'][0]:.2f}–{found['ratios'][-1]:.2f}"
    value = f"{found['ours']:,.0f}/s beside {found['other']:,.0f}/s: {found['ratio']:.2f} ({spread})"
    met = found["ratio"] >= SHARE_OF_WRK
    report("load", f"PUT/s of load --rate max, {CLIENTS} clients", value, f"{SHARE_OF_WRK} of wrk", met, **found)


def running_totals(lines: Iterable[str]) -> Iterator[int]:
    """Yields, after each second of `load`, how many writes were acknowledged so far."""
    total = 0
    outage = 0
    for line in lines:
        printed = json.loads(line)
        if "second" not in printed:
            continue

        outage = 0 if printed["acknowledged"] else outage + 1
        assert outage < LONGEST_OUTAGE, f"no write was acknowledged for {outage} s"
        total += printed["acknowledged"]
        yield total

    raise AssertionError(f"load ended after {total:,} writes")


def resident_mib(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) / 1024


def memory(options: argparse.Namespace) -> None:
    """The resident memory of `load`, in the first second that ends after each of two counts of writes."""
    goals = (10_000, 100_000) if options.quick else (100_000, 1_000_000)
    up = Up(3)
    up.settle()
    load = kit.spawn(LOAD, env=up.env, text=True)

    totals = running_totals(load.stdout)
    counts, sizes = [], []
    for goal in goals:
        counts.append(next(total for total in totals if total >= goal))
        sizes.append(resident_mib(load.pid))

    load.send_signal(signal.SIGINT)
    load.communicate(timeout=30)
    assert load.returncode == 0, f"load exited with {load.returncode}"
    up.end()

    value = ", ".join(f"{size:.1f} MiB after {count:,}" for size, count in zip(sizes, counts, strict=True))
    met = sizes[1] <= MOST_GROWTH * sizes[0]
    report("load-memory", "memory of load, by acknowledged writes", value, f"grows by at most {MOST_GROWTH - 1:.0%}", met)
