"""What a step of `cluster time` and `time back` cost, and what a long stop does to a cluster."""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import kit

Command = Callable[[str], Any]

MODES = ["--election lowest-id", "--election bully", "--raft"]

FIGURE_8_FLAGS = "--raft --no-pre-vote --no-check-quorum --time stopped --seed 1"

# Cases (a) to (d), as in the manual.
FIGURE_8 = """time expire 1; time step 100ms; link all --only replicate --hold requests
    put x 1 --no-wait; time deliver 44
    kill 1; time step 20ms; time expire 5; time step --until 5=leader
    kill 5; revive 1; time step 20ms; time expire 1; time step 40ms; time deliver 81; time step 10ms
    kill 1; revive 5; time expire 5; time expire 5; time step 20ms; heal; time step --until leader equal"""

# Ten actions with two writes and a failover.
FAILOVER = """put x 1 --no-wait; time step 30ms; kill leader; time step --until leader; time step 10ms
    put y 2 --no-wait; time step 30ms; revive all; time step --until leader equal; time step 10ms"""


@contextmanager
def five_nodes(flags: str) -> Iterator[Command]:
    """Yields a function that runs a command, and returns its JSON."""
    with tempfile.TemporaryDirectory() as home:
        environment = os.environ | {"HOME": home, "XDG_RUNTIME_DIR": home}

        def run(command: str) -> Any:
            words = [kit.CLUSTER, "--json", *command.split()]
            output = subprocess.run(words, env=environment, capture_output=True, check=False).stdout
            return json.loads(output or "null")

        run(f"up --detach --nodes 5 --port 0 --control-port 0 {flags}")
        try:
            yield run
        finally:
            run("down")


@contextmanager
def stopped_cluster(flags: str) -> Iterator[Command]:
    with five_nodes(flags) as run:
        run("put name Alice")
        run("wait equal")
        run("time stop")
        yield run


def steps(options: argparse.Namespace) -> None:
    """Steps through elections until nothing changes any more. Each time includes the start of the command."""
    to_change: list[float] = []
    to_nothing: list[float] = []

    with stopped_cluster("--raft") as run:
        for command in ["kill leader", "revive all"] * options.pairs:
            run(command)
            has_changed = True
            while has_changed:
                began = time.perf_counter()
                has_changed = not run("time step")["hasGivenUp"]
                times = to_change if has_changed else to_nothing
                times.append(1000 * (time.perf_counter() - began))

    for what, times in [("to the next change", to_change), ("through ten idle election timeouts", to_nothing)]:
        value = f"{statistics.median(times):.0f} ms, at most {max(times):.0f} ms ({len(times)} steps)"
        kit.report("steps", f"a step of 5 nodes {what}", value, "at most 50 ms", max(times) <= 50)


def commands_of(script: str) -> list[str]:
    return script.replace("\n", ";").split(";")


def back(options: argparse.Namespace) -> None:
    """Undoes the last action of a run, and takes it again. Each time includes the start of the command."""
    long_run = ["time step --until leader", *commands_of(FAILOVER) * 100]
    runs = [
        ("Figure 8", FIGURE_8_FLAGS, commands_of(FIGURE_8), 0.5),
        ("1,000 actions", "--raft --time stopped --seed 1", long_run, 5.0),
    ]

    for what, flags, commands, goal in runs:
        times: list[float] = []

        with five_nodes(flags) as run:
            for command in commands:
                run(command)

            for _ in range(options.pairs):
                began = time.perf_counter()
                answer = run("time back")
                times.append(time.perf_counter() - began)

                if not answer or not answer.get("undone") or answer.get("divergence"):
                    raise RuntimeError(f"`time back` has failed after {what}: {answer}")
                run(commands[-1])

        value = f"{statistics.median(times):.2f} s, at most {max(times):.2f} s"
        kit.report("back", f"`time back` after {what}, 5 nodes", value, f"under {goal} s", max(times) < goal)


def terms(run: Command) -> list[int]:
    return [node["answer"]["term"] for node in run("status")["nodes"]]


def long_stop(options: argparse.Namespace) -> None:
    """The copies of a write are on their way during the whole stop."""
    seconds = 10 if options.quick else 600

    with ExitStack() as stack:
        clusters = {mode: stack.enter_context(stopped_cluster(mode)) for mode in MODES}
        for run in clusters.values():
            run("put name Bob --timeout 1s")
        time.sleep(seconds)

        for mode, run in clusters.items():
            before = terms(run)
            run("time run")
            time.sleep(3)

            new_terms = max(terms(run)) - max(before)
            holders = sum(run(f"get name --from node-{number}")["value"] == "Bob" for number in range(1, 6))
            value = f"{new_terms} new terms, {holders} of 5 nodes have the write"
            is_met = new_terms == 0 and holders == 5
            kit.report("long-stop", f"{mode}, after a stop of {seconds} s", value, "no election, no loss", is_met)
