"""Long runs: their events, their recording, and stopped time."""

import json
import time

from scaling import inputs
from scaling.trial import Case, Trial, expect, expect_at_least, expect_in


def inject_delays(trial: Trial) -> None:
    control = trial.control()
    for _ in range(trial.size):
        source, target = trial.random.sample(["node-1", "node-2", "node-3"], 2)
        delay = {"kind": "links", "from": [source], "to": [target], "delayMs": trial.random.randint(1, 5)}
        control.post("/api/faults", delay)
        control.post("/api/heal", {})


def await_text(trial: Trial, file: str, text: str) -> None:
    while text not in trial.read(file):
        time.sleep(0.05)


def many_events(trial: Trial) -> None:
    trial.up("--election-timeout 3s")
    last = f"delay-{trial.size}"

    with trial.step("POST /api/faults and /api/heal"):
        inject_delays(trial)
        expect("active faults", "delay-" in trial.cluster("faults"), False)

    for line in ("logs", "logs --events --json", "logs --tail 10"):
        with trial.step(line):
            expect_in(trial.cluster(line), last)
    for path in ("/api/events", "/api/log", "/api/recording"):
        with trial.step(f"GET {path}"):
            expect_in(trial.control().send("GET", f"{path}?follow=no"), last)
    save(trial)

    trial.follow("watch --plain", "watch.txt")
    await_text(trial, "watch.txt", "node-3")
    with trial.step("watch --plain"):
        inject_delays(trial)
        await_text(trial, "watch.txt", f"delay-{2 * trial.size}")


def save(trial: Trial) -> None:
    with trial.step("save FILE.html"):
        trial.cluster("save run.html")
        expect_at_least("bytes", len(trial.read("run.html")), 10_000)

    for arguments in ("run.md", "run.mmd --last 50"):
        with trial.step(f"save {arguments.replace('run', 'FILE')}"):
            trial.cluster(f"save {arguments}")
            expect_in(trial.read(arguments.split()[0]), "sequenceDiagram")

    for path in ("/api/diagram", "/api/outline"):
        with trial.step(f"GET {path}"):
            expect_in(trial.control().send("GET", path), "node-1")


def start_stopped(trial: Trial) -> None:
    trial.up(f"--time stopped --seed {trial.seed}")
    trial.cluster("time step --until leader")


def write_and_step(trial: Trial) -> None:
    """Takes `trial.size` actions. The last write is `last = "written"`."""
    control, leader = trial.control(), trial.leader()
    data = inputs.pairs(trial.random, trial.size // 2 - 1) | {"last": "written"}

    for key, value in data.items():
        leader.send("PUT", f"/key/{key}", json.dumps(value))
        control.post("/api/time", {"do": "step", "forUs": 30_000})
    expect("the last value", trial.cluster("get last --from follower"), "written\n")


def many_actions(trial: Trial) -> None:
    start_stopped(trial)
    with trial.step("PUT /key and POST /api/time"):
        write_and_step(trial)

    with trial.step("time history"):
        expect_in(trial.cluster("time history"), "put last")
    with trial.step("GET /api/history"):
        expect_in(trial.control().send("GET", "/api/history"), "put last")
    with trial.step("logs"):
        expect_in(trial.cluster("logs"), "last")
    with trial.step("GET /api/recording"):
        expect_in(trial.control().send("GET", "/api/recording?follow=no"), "written")

    save(trial)
    with trial.step("save FILE.sh"):
        trial.cluster("save run.sh")
        expect_in(trial.read("run.sh"), "put last")

    with trial.step("time back"):
        expect_in(trial.cluster("time back"), "undone")
    trial.cluster("time back --to 0")
    with trial.step("time forward"):
        trial.cluster(f"time forward {trial.size + 1}")
        expect("the last value", trial.cluster("get last"), "written\n")


def saved_script(trial: Trial) -> None:
    start_stopped(trial)
    write_and_step(trial)

    trial.cluster("save run.sh")
    trial.cluster("down")
    trial.write("run.sh", trial.read("run.sh").replace("--port-fallback", "--port 0 --control-port 0"))

    with trial.step("sh FILE.sh"):
        trial.run(["sh", "run.sh"])
        expect("the last value", trial.cluster("get last"), "written\n")


def long_step(trial: Trial) -> None:
    trial.up(f"--raft --nodes 5 --time stopped --seed {trial.seed}")

    with trial.step("time step"):
        expect_in(trial.cluster(f"time step {trial.size}s"), "leads")

    trial.cluster("kill majority")
    with trial.step("time step -v without a majority"):
        expect_in(trial.cluster(f"time step -v {trial.size}s"), "node-")
    save(trial)
    with trial.step("time back"):
        expect_in(trial.cluster("time back"), "undone")


def messages_in_flight(trial: Trial) -> None:
    """Every 20 ms, the leader sends a heartbeat to each of two followers. None arrives before the last step."""
    trial.up(f"--time stopped --seed {trial.seed} --heartbeat 20ms --election-timeout 5m")
    trial.cluster("time step --until leader equal")
    trial.cluster("link all --delay 1m")

    with trial.step("time step, sending"):
        trial.cluster(f"time step {trial.size * 10}ms")
        expect_at_least("messages", count_in_flight(trial), trial.size)
    with trial.step("time"):
        expect_in(trial.cluster("time"), "heartbeat")

    trial.cluster("heal")
    with trial.step("time step, delivering"):
        trial.cluster("kill leader")
        trial.cluster("time step 2m")
        expect("messages", count_in_flight(trial), 0)


def count_in_flight(trial: Trial) -> int:
    state = trial.control().get("/api/time")
    return len(state["messages"]) + int(state["omitted"])


def active_faults(trial: Trial) -> None:
    """Each fault has a link of its own, so that none can replace another."""
    names = [f"node-{number}" for number in range(1, 51)]
    links = trial.random.sample([(source, target) for source in names for target in names if source != target], trial.size)
    trial.up(f"--nodes {len(names)} --heartbeat 1s --election-timeout 10s")
    control = trial.control()

    with trial.step("POST /api/faults"):
        for source, target in links:
            control.post("/api/faults", {"kind": "links", "from": [source], "to": [target], "oneWay": True, "delayMs": 1})
        expect_in(control.send("GET", "/api/faults"), f"delay-{trial.size}")

    for line in ("faults", "status", "heal"):
        with trial.step(line):
            expect_in(trial.cluster(line), f"delay-{trial.size}")


CASES = [
    Case("events", 300, "faults", many_events),
    Case("faults", 100, "active faults", active_faults),
    Case("actions", 200, "actions", many_actions),
    Case("script", 20, "actions", saved_script),
    Case("time", 20, "virtual seconds", long_step),
    # A link carries at most 2,048 messages at once.
    Case("messages", 400, "messages in flight", messages_in_flight),
]
