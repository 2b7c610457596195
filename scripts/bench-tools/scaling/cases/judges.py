"""The commands that run a workload and give a verdict. Exit code 0 means that the run passed, with evidence."""

import re
from functools import partial

from scaling import inputs
from scaling.trial import Case, Trial, expect, expect_at_least, expect_in

HTML = "--html run.html"
HISTORY = "--history run.jsonl"
SIMULATED_KINDS = ["one-key", "faults", "timed-faults", "kills", "failovers", "conditions", "always"]

# Its argument is the number of writes. A sweep may break one connection.
CLIENT = """
import http.client, os, sys
connection = http.client.HTTPConnection(os.environ["CLUSTER_URLS"].removeprefix("http://"))
for number in range(int(sys.argv[1])):
    for attempt in range(3):
        try:
            connection.request("PUT", f"/key/k{number}", "1", {"Idempotency-Key": str(number)})
            connection.getresponse().read()
            break
        except OSError:
            connection.close()
    else:
        sys.exit(1)
"""


def number_before(text: str, word: str) -> int:
    found = re.search(rf"([\d,]+) {word}", text)
    return int(found[1].replace(",", "")) if found else 0


def expect_files(trial: Trial, flags: str) -> None:
    """Only the cases `page-*` look inside a page."""
    if HTML in flags:
        expect_at_least("bytes of the page", len(trial.read("run.html")), 10_000)
    if HISTORY in flags:
        expect_at_least("lines of the history", trial.read("run.jsonl").count("\n"), 100 * trial.size)


def scenario(kind: str, variants: list[str], trial: Trial) -> None:
    trial.write("steps.toml", inputs.scenario(trial.random, kind, trial.size))

    for flags in variants:
        with trial.step(f"run {flags}".strip()):
            output = trial.cluster(f"run steps.toml {flags}" + ("" if "--check" in flags else f" --seed {trial.seed}"))
            expect("steps", number_before(output, "steps"), trial.size)
            expect_files(trial, flags)


def scenario_files(trial: Trial) -> None:
    names = [f"steps-{number}.toml" for number in range(trial.size)]
    for name in names:
        trial.write(name, inputs.scenario(trial.random, "keys", 10))

    with trial.step("run --sim"):
        output = trial.cluster(f"run --sim --seed {trial.seed} {' '.join(names)}")
        expect_at_least("passed runs", output.count("all 10 steps"), trial.size)


def exercise(trial: Trial) -> None:
    trial.write("steps.toml", inputs.scenario(trial.random, "exercise", trial.size))

    with trial.step("exercise"):
        expect("experiments", trial.cluster("exercise steps.toml").count("We write"), trial.size // 2)
    with trial.step("exercise --html"):
        trial.cluster(f"exercise steps.toml {HTML}")
        expect_files(trial, HTML)


def chaos(flags: str, variants: list[str], trial: Trial) -> None:
    for variant in variants:
        with trial.step(f"chaos --sim {variant}".strip()):
            output = trial.cluster(f"chaos --sim --seed {trial.seed} --for {trial.size}s {flags} {variant}")
            expect_at_least("operations", number_before(output, "operations"), 50 * trial.size)
            expect_files(trial, variant)


def chaos_rate(command: str, seconds: int, trial: Trial) -> None:
    with trial.step(command):
        output = trial.cluster(f"{command} --raft --seed {trial.seed} --clients 20 --for {seconds}s --rate {trial.size}")
        expect_at_least("operations", number_before(output, "operations"), seconds * trial.size / 4)


def sim(variant: str, trial: Trial) -> None:
    with trial.step(f"sim {variant}".strip()):
        output = trial.cluster(f"sim --raft --nodes 5 --clients 4 --ops 50 --seed {trial.seed} --for {trial.size}s {variant}")
        expect_at_least("events", number_before(output, "events"), 20 * trial.size)
        expect_files(trial, variant)


def sim_seeds(trial: Trial) -> None:
    first = trial.seed * 1000
    with trial.step("sim"):
        output = trial.cluster(f"sim --raft --nodes 3 --ops 20 --for 20s --seeds {first}..{first + trial.size}")
        expect_at_least("seeds", number_before(output, "seeds"), trial.size)


def exhaustive(trial: Trial) -> None:
    """The verdict is unknown, because the search stops at its limit."""
    with trial.step("sim --exhaustive", may_grow=True):
        output = trial.cluster(f"sim --exhaustive --raft --most-states {trial.size}", exit_code=4)
        expect_at_least("states", number_before(output, "states"), trial.size)


def compare(trial: Trial) -> None:
    with trial.step("compare --sim"):
        expect_in(trial.cluster(f"compare --sim --only raft+quorum --seeds {trial.size}"), f"{trial.size} seeds")


def load(trial: Trial) -> None:
    trial.up("--election-timeout 3s")

    for name, flags in (("load --rate", f"--rate {trial.size} --for 1s"), ("load --for", f"--rate 1000 --for {trial.size}ms")):
        with trial.step(name):
            expect_at_least("writes", number_before(trial.cluster(f"load {flags}"), "writes were"), trial.size / 2)


def sweep(flags: str, trial: Trial, may_grow: bool = False) -> None:
    trial.write("client.py", CLIENT)

    with trial.step("sweep", may_grow):
        output = trial.cluster(f"sweep --up '--nodes 1' {flags} -- python3 -S client.py {trial.size}")
        expect("requests", number_before(output, "requests"), trial.size)


def crashtest(trial: Trial) -> None:
    data = inputs.pairs(trial.random, trial.size)
    trial.write("keys.txt", "".join(f"SET {key} {value}\r\n" for key, value in data.items()))
    before = """--before 'redis-cli -u "$REDIS_URL" --pipe < keys.txt'"""
    command = """sh -c 'redis-cli -u "$REDIS_URL" set done 1'"""

    with trial.step("crashtest"):
        expect_in(trial.cluster(f"crashtest --engine redis --env REDIS_URL --faults crash {before} -- {command}"), "PASSED")


CASES = [
    Case("run-sim-keys", 1_000, "steps", partial(scenario, "keys", ["--check", "--sim", f"--sim {HTML}"])),
    *(Case(f"run-sim-{kind}", 500, "steps", partial(scenario, kind, ["--sim"])) for kind in SIMULATED_KINDS),
    Case("run-keys", 200, "steps", partial(scenario, "keys", ["", HTML])),
    *(Case(f"run-{kind}", 100, "steps", partial(scenario, kind, [""])) for kind in ("one-key", "faults", "time")),
    *(Case(f"run-{kind}", 20, "steps", partial(scenario, kind, [""])) for kind in ("kills", "conditions")),
    Case("run-files", 20, "files", scenario_files),
    Case("exercise", 6, "steps", exercise),
    Case("chaos", 20, "virtual seconds", partial(chaos, "--raft", ["", HISTORY, HTML])),
    Case("chaos-async", 40, "virtual seconds", partial(chaos, "--nodes 5", [""])),
    Case("chaos-rate", 200, "operations/s", partial(chaos_rate, "chaos --sim", 30)),
    Case("chaos-live", 200, "operations/s", partial(chaos_rate, "chaos --faults delay", 3)),
    Case("sim", 200, "virtual seconds", partial(sim, "")),
    Case("sim-html", 20, "virtual seconds", partial(sim, HTML)),
    Case("sim-exhaustive", 20_000, "states", exhaustive),
    Case("sim-seeds", 10, "seeds", sim_seeds),
    Case("compare", 2, "seeds", compare),
    Case("load", 300, "writes", load),
    Case("sweep-point", 300, "requests", partial(sweep, "--point 1:applied:reset")),
    # Each point runs all requests again.
    Case("sweep", 2, "requests", partial(sweep, "--faults reset --at applied", may_grow=True)),
    Case("crashtest", 1_000, "keys", crashtest),
]
