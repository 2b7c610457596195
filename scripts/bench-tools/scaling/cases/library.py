"""`TestCluster`, through the example `test_cluster`, which checks its own results.

The example holds the nodes, so it measures the library of its own build, whatever `CLUSTER_BINARY` says.
"""

from functools import partial
from pathlib import Path

import kit

from scaling.trial import Case, Failure, Trial, expect

EXAMPLE = Path(kit.ROOT, "target/release/examples/test_cluster")


def example(workload: str, what: str, trial: Trial, may_grow: bool = False) -> None:
    with trial.step(what, may_grow):
        if not EXAMPLE.exists():
            raise Failure("the example is not built; run: cargo build --release --example test_cluster")

        output = trial.run([str(EXAMPLE), workload, str(trial.size), str(trial.seed)])
        expect("the output", output, f"{workload} {trial.size}\n")


CASES = [
    Case("library-nodes", 30, "nodes", partial(example, "nodes", "start, partition, heal, kill, revive")),
    Case("library-raft", 5, "nodes", partial(example, "raft", "the same with raft()", may_grow=True)),
    Case("library-keys", 1_000, "keys", partial(example, "keys", "write, wait, start again from data_dir()")),
    Case("library-writes", 100, "writes", partial(example, "writes", "put_no_wait, step_for, entries")),
    Case("library-messages", 100, "messages", partial(example, "messages", "messages, deliver")),
    Case("library-time", 6, "virtual seconds", partial(example, "time", "step_for")),
]
