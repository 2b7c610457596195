"""Whether a script without sleeps gives the same values each time."""

import argparse
import os
import subprocess
import tempfile
from collections import Counter

import kit

# The second half revives a node that has missed a write.
SCRIPT = """
set -e
"$CLUSTER" up --nodes "$NODES" --port 0 --control-port 0 >/dev/null &
trap 'kill $!; wait' EXIT

"$CLUSTER" put name Alice >/dev/null
"$CLUSTER" kill node-1 >/dev/null
"$CLUSTER" get name
"$CLUSTER" revive node-1 >/dev/null
"$CLUSTER" get name --from node-1

"$CLUSTER" kill node-1 >/dev/null
"$CLUSTER" put name Bob >/dev/null
"$CLUSTER" revive node-1 >/dev/null
"$CLUSTER" get name --from node-1
"""
VALUES = "Alice\nAlice\nBob\n"


def play(nodes: int) -> str:
    """Returns the values that the script has read, and its errors if they are the wrong ones."""
    with tempfile.TemporaryDirectory() as home:
        environment = dict(os.environ, XDG_RUNTIME_DIR=home, CLUSTER=kit.CLUSTER, NODES=str(nodes))
        run = subprocess.run(["bash", "-c", SCRIPT], env=environment, capture_output=True, text=True, check=False)

    return run.stdout if run.stdout == VALUES else run.stdout + run.stderr


def script(options: argparse.Namespace) -> None:
    rounds = options.kills
    for nodes in (2, 3, 10):
        outputs = Counter(play(nodes) for _ in range(rounds))
        right = outputs[VALUES]

        what = f"`put; kill; get; revive; get --from` right after `up &`, {nodes} nodes"
        kit.report("script", what, f"the right values in {right} of {rounds} runs", "all", right == rounds, outputs=outputs)
