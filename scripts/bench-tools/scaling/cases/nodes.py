"""Many nodes. Only Raft's elections and the replication between sites need messages between all pairs."""

from functools import partial

from scaling.trial import Case, Trial, expect, expect_at_least, expect_in


def expect_running(trial: Trial, count: int) -> None:
    states = [node["state"] for node in trial.control().get("/api/status")["nodes"]]
    expect("running nodes", states.count("up"), count)


def many_nodes(flags: str, trial: Trial, all_pairs: bool = False) -> None:
    start_nodes(trial, flags, all_pairs)
    show_nodes(trial, all_pairs)
    break_nodes(trial, all_pairs)


def many_sites(trial: Trial) -> None:
    start_nodes(trial, f"--leaders {trial.size}", all_pairs=True)


def start_nodes(trial: Trial, flags: str, all_pairs: bool) -> None:
    with trial.step("up", all_pairs):
        trial.up(f"--nodes {trial.size} {flags}")
        trial.cluster("wait equal --timeout 80s")
        expect_running(trial, trial.size)

    with trial.step("put, wait equal", all_pairs):
        trial.cluster("put name Alice")
        trial.cluster("wait equal --timeout 80s")
        expect("the value", trial.cluster(f"get name --from node-{trial.size}"), "Alice\n")


def show_nodes(trial: Trial, all_pairs: bool) -> None:
    last = f"node-{trial.size}"
    for line in ("status", "status --entries", "logs"):
        with trial.step(line):
            expect_in(trial.cluster(line), last)

    for path in ("/api/status", "/api/entries", "/metrics"):
        with trial.step(f"GET {path}"):
            expect_in(trial.control().send("GET", path), last)

    with trial.step("save FILE.html", all_pairs):
        trial.cluster("save run.html")
        expect_at_least("bytes", len(trial.read("run.html")), 10_000)


def break_nodes(trial: Trial, all_pairs: bool) -> None:
    names = [f"node-{number}" for number in range(2, trial.size + 1)]
    minority = ",".join(trial.random.sample(names, (trial.size - 1) // 2))

    with trial.step("partition", all_pairs):
        expect_in(trial.cluster(f"partition {minority}"), "partition-1")
    with trial.step("status --links", may_grow=True):
        expect_in(trial.cluster("status --links"), "partition-1")
    with trial.step("heal --wait", all_pairs):
        expect_in(trial.cluster("heal --wait --timeout 80s"), "partition-1")

    with trial.step("link all, heal"):
        expect_in(trial.cluster("link all --delay 1ms"), "delay-1")
        trial.cluster("heal")

    with trial.step("kill leader --wait", all_pairs):
        trial.cluster("kill leader --wait --timeout 80s")
        expect_running(trial, trial.size - 1)
    with trial.step("kill all"):
        trial.cluster("kill all")
        expect_running(trial, 0)
    with trial.step("revive all --wait", all_pairs):
        trial.cluster("revive all --wait --timeout 80s")
        expect_running(trial, trial.size)


def stepped_nodes(trial: Trial) -> None:
    trial.up(f"--nodes {trial.size} --time stopped --seed {trial.seed}")

    with trial.step("time step"):
        expect_in(trial.cluster("time step --until leader equal"), "leads")
        trial.cluster("time step 1s")
    with trial.step("time"):
        expect_in(trial.cluster("time"), f"node-{trial.size}")
    with trial.step("time back"):
        expect_in(trial.cluster("time back"), "undone")


def node_processes(trial: Trial) -> None:
    with trial.step("up --exec", may_grow=True):
        trial.up(f"--nodes {trial.size} --exec 'cluster node --heartbeat 200ms --election-timeout 2s'")
        expect_running(trial, trial.size)


CASES = [
    Case("nodes", 50, "nodes", partial(many_nodes, "")),
    Case("nodes-raft", 5, "nodes", partial(many_nodes, "--raft", all_pairs=True)),
    # Sites allow at most 12 nodes.
    Case("nodes-sites", 1, "sites", many_sites),
    Case("nodes-time", 20, "nodes", stepped_nodes),
    # A cluster of processes has at most 25 nodes.
    Case("nodes-exec", 2, "nodes", node_processes),
]
