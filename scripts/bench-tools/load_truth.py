"""Whether the figures of `cluster load` describe the store.

Each experiment starts a cluster, and runs `load` and the second client of `witness.py` at the same time and pace.
The comment of an experiment derives the figures that both must show.
"""
import argparse
import json
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import kit
import witness
from kit import Up

ROW = "load-truth"
RATE = 10
"""The writes of plain `load` in each second."""
SECONDS = 6
DELAY_MS = 100


@dataclass(frozen=True)
class Run:
    """What `load --json` printed, and the writes of the second client."""

    whole_seconds: list[dict[str, Any]]
    summary: dict[str, Any]
    witnessed: list[witness.Write]

    def median_ms(self) -> float:
        return float(self.summary["latencyMs"]["p50"])


@contextmanager
def running(*flags: str) -> Iterator[Up]:
    up = Up(3, *flags)
    try:
        up.settle()
        yield up
    finally:
        up.end()


def cluster(up: Up, words: str) -> str:
    command = [kit.CLUSTER, "--quiet", *words.split()]
    return subprocess.run(command, env=up.env, stdout=subprocess.PIPE, text=True, check=True).stdout


def observe(up: Up, *flags: str, fault: Callable[[], object] = lambda: None) -> Run:
    """Runs both clients, and injects the fault when `load` has printed its first second."""
    command = [kit.CLUSTER, "load", "--json", "--for", f"{SECONDS}s", *flags]
    load = kit.spawn(command, env=up.env, text=True)
    with ThreadPoolExecutor(1) as thread:
        witnessed = thread.submit(witness.write_steadily, up.nodes, RATE, SECONDS)
        first_line = load.stdout.readline()
        fault()
        printed = [json.loads(line) for line in [first_line, *load.stdout]]

    assert load.wait() == 0, f"load exited with {load.returncode}"
    return Run(printed[:SECONDS], printed[-1]["summary"], witnessed.result())


def late_copies() -> None:
    """A read comes about 1 ms after its write, and the copy 100 ms after it. So nearly all reads are stale.

    The leader waits for no copy, so the delay adds nothing to a write. A twentieth of it allows for noise.
    """
    with running() as up:
        healthy = observe(up)
        cluster(up, f"link from leader --only replicate --delay {DELAY_MS}ms")
        late = observe(up)

    stale = [second["staleReads"] for second in late.whole_seconds]
    witnessed = sum(write.read_was_stale for write in late.witnessed)
    value = f"{stale}; second client: {witnessed} of {len(late.witnessed)}"
    kit.report(ROW, "late copies: stale reads", value, "some in every second", all(stale))

    noise_ms = DELAY_MS / 20
    value = f"{late.median_ms():.1f} ms; healthy: {healthy.median_ms():.1f} ms"
    met = late.median_ms() <= healthy.median_ms() + noise_ms
    kit.report(ROW, "late copies: median", value, f"at most {noise_ms:.0f} ms more", met)


def late_links(mode: str) -> None:
    """A write waits for its copy and for the answer to it: at least 2 * 100 ms.

    A mode can take longer, so the second client sets the goal. Writes overlap, so the rate stays at 10.
    The first second lacks the writes in flight, and the last may have them in addition, so the rate leaves both out.
    """
    with running(*mode.split(), "--election-timeout", "1s") as up:
        cluster(up, f"link all --delay {DELAY_MS}ms")
        run = observe(up)

    counts = [second["acknowledged"] for second in run.whole_seconds[1:-1]]
    rate = sum(counts) / len(counts)
    kit.report(ROW, f"{mode}, late links: writes/s", f"{rate:.1f}", f"{RATE} ± 0.5", abs(rate - RATE) <= 0.5)

    witnessed = witness.median_ms(run.witnessed)
    value = f"{run.median_ms():.0f} ms; second client: {witnessed:.0f} ms"
    met = run.median_ms() >= 2 * DELAY_MS and abs(run.median_ms() - witnessed) <= 0.2 * witnessed
    kit.report(ROW, f"{mode}, late links: median", value, f"at least {2 * DELAY_MS} ms, and within 20%", met)


def killed_leader(clients: int) -> None:
    """No node takes writes until the election timeout has passed, however many clients there are.

    Writes are 100 ms apart, so a client can miss each end of the outage by that much: 200 ms in all.
    """
    with running() as up:
        run = observe(up, "--clients", str(clients), fault=lambda: cluster(up, "kill leader"))

    outage = run.summary["longestOutage"]
    shown = outage["ms"] if outage else 0
    witnessed = witness.outage_ms(run.witnessed)

    value = f"{shown:.0f} ms; second client: {witnessed:.0f} ms"
    met = shown > 0 and abs(shown - witnessed) <= 200
    kit.report(ROW, f"kill leader, --clients {clients}: outage", value, "within 200 ms", met)


def lose_one_second(up: Up) -> None:
    cluster(up, "link from leader --only replicate --loss 100%")
    time.sleep(1)

    # The old leader must return as a follower, or it could keep its writes.
    cluster(up, "kill leader --wait")
    cluster(up, "heal")
    cluster(up, "revive all --wait")


def dropped_copies() -> None:
    """Only the killed leader has the writes of 1 s. So each client loses 10, and the cluster 20.

    The commands take time, which may add up to 3 writes. The clients can differ by one write at each end.
    """
    with running() as up:
        run = observe(up, fault=lambda: lose_one_second(up))
        leader = up.settle()
        witnessed = sum(witness.lacks(leader, write.key) for write in run.witnessed)
        in_all = json.loads(cluster(up, "lost --json"))["count"]

    lost = run.summary["lost"]
    value = f"{lost}; second client: {witnessed}; cluster lost: {in_all}"
    met = lost == in_all - witnessed and abs(lost - RATE) <= 3 and abs(lost - witnessed) <= 2
    kit.report(ROW, "copies dropped for 1 s: losses", value, f"about {RATE}, and only its own", met)


def isolated_leader() -> None:
    """The old leader goes on, and the two other nodes elect a second one.

    A client that stays with the old leader risks all writes after the first second: 5 * 10. The heal loses them.
    """
    with running() as up:
        run = observe(up, fault=lambda: cluster(up, "isolate leader"))
        writable = sum(witness.write([node], "probe") is not None for node in up.nodes)

        cluster(up, "heal --wait")
        leader = up.settle()
        witnessed = sum(witness.lacks(leader, write.key) for write in run.witnessed)

    leaders = len(run.summary.get("rivalLeaders", []))
    value = f"{leaders}; second client: {writable}"
    kit.report(ROW, "isolate leader: leaders", value, "2", leaders == writable == 2)

    at_risk = run.summary.get("atRisk", False)
    value = f"{at_risk}; the heal lost {witnessed} of the second client"
    kit.report(ROW, "isolate leader: writes at risk", value, "True", at_risk and witnessed > 0)


def table(_options: argparse.Namespace) -> None:
    late_copies()
    late_links("--replication sync")
    late_links("--raft")
    killed_leader(clients=1)
    killed_leader(clients=32)
    dropped_copies()
    isolated_leader()
