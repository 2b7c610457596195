"""What one stale read at the end of a long history costs `cluster check`."""

import argparse
import json
import subprocess
import tempfile
import time
from functools import partial
from pathlib import Path

import histories
import kit


def seconds(path: Path, exit_code: int) -> tuple[float, None]:
    began = time.perf_counter()
    run = subprocess.run([kit.CLUSTER, "check", path], capture_output=True, check=False)
    assert run.returncode == exit_code, run
    return time.perf_counter() - began, None


def with_stale_read(history: str) -> str:
    """Appends a read of a value that was replaced a few dozen writes before the end."""
    events = [json.loads(line) for line in history.splitlines()[-200:]]
    write = next(event for event in events if (event["type"], event["f"]) == ("ok", "write"))
    read = write | {"process": "late", "f": "read", "time": events[-1]["time"] + 1}
    return history + "".join(json.dumps(read | {"type": kind}) + "\n" for kind in ("invoke", "ok"))


def stale(options: argparse.Namespace) -> None:
    for operations in (100_000, 1_000_000):
        with tempfile.TemporaryDirectory() as folder:
            valid, violated = Path(folder, "valid"), Path(folder, "violated")
            histories.history(valid, operations=operations, keys=1, clients=5, ambiguous=0)
            violated.write_text(with_stale_read(valid.read_text()))
            found = kit.pairs(partial(seconds, violated, 1), partial(seconds, valid, 0), options.pairs)
        what = f"a stale read after {operations:,} operations on one key, beside the valid history"
        value = f"{found['ours']:.2f} s beside {found['other']:.2f} s: {found['ratio']:.2f}"
        kit.report("stale", what, value, "at most 3", found["ratio"] <= 3, **found)
