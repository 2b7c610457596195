"""The row `sequences`: random edits and commands of Compose run with real services, beside the model of Docker.

The tests in tests/programs/students/sequences do the work. So this row builds them, even with CLUSTER_BINARY.
"""

import os
import subprocess
import sys
from argparse import Namespace

from kit import CLUSTER, ROOT, report

MODULES = {"a shared network": "students::sequences", "private networks": "students::sequences::private_networks"}
TEST = "services_keep_what_docker_keeps_at_length"


def sequences(_options: Namespace) -> None:
    variables = os.environ | {"CLUSTER_BINARY": CLUSTER}

    for network, module in MODULES.items():
        command = ["cargo", "test", "--locked", "-q", "--test", "programs", "--"]
        command += ["--ignored", "--show-output", "--exact", f"{module}::{TEST}"]
        done = subprocess.run(command, cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True, check=False)

        summaries = [line for line in done.stdout.splitlines() if "sequences agree" in line]
        if not summaries:
            sys.exit(f"the test {module}::{TEST} did not run:\n{done.stdout}")

        has_passed = done.returncode == 0
        if not has_passed:
            print(done.stdout, file=sys.stderr)
        report("sequences", f"Compose beside the model of Docker, with {network}", summaries[0], "all", has_passed)
