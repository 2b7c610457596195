"""The row `scaling`: what ten times the input costs, in CPU time and in peak memory.

Each case runs twice, at its usual size and at ten times that, on inputs from the same seed. Each of its steps checks
its result, and becomes one row of the table. Failures come first, and then the highest ratios. Rows also go to standard
error as soon as they are measured.

A step counts the commands that it runs, the running cluster, and Chromium's renderers. It does not count this script,
or an engine's servers. Start-up counts too, so a step of a few milliseconds shows only steep growth. The cluster's
heartbeats count as well, and add more on a busy machine. Each size runs once, so repeat a case before you trust a ratio
near the goal.

| module | contents |
|---|---|
| `cases` | the cases, one module for each subject |
| `inputs`, `operations` | generate keys, scenarios and histories |
| `trial` | plays one case at one size; read it before you add a case |
| `usage` | reads CPU time and memory |
"""

import argparse
import math
import sys
import tempfile
from dataclasses import asdict, dataclass
from fnmatch import fnmatch
from pathlib import Path

import kit

from scaling.cases import CASES
from scaling.trial import Case, Outcome, Trial

FACTOR = 10
GOAL = 13
PACKAGES = {"time": "time", "redis-server": "redis-server", "redis-sentinel": "redis-sentinel", "etcd": "etcd-server"}
NOT_REACHED = Outcome(error="the case ended before this step")


@dataclass(frozen=True)
class Row:
    case: Case
    step: str
    usual: Outcome
    large: Outcome

    def what(self) -> str:
        return f"{self.case.name}: {self.step}, {self.case.size:,} → {self.case.size * FACTOR:,} {self.case.unit}"

    def error(self) -> str | None:
        for size, outcome in (("the usual size", self.usual), ("ten times the size", self.large)):
            if outcome.error and outcome is not NOT_REACHED:
                return f"FAILED at {size}: {outcome.error}"

        if NOT_REACHED in (self.usual, self.large):
            return f"FAILED: {NOT_REACHED.error}"
        if not (self.usual.usage.seconds and self.usual.usage.mebibytes):
            return "FAILED: no process was measured"
        return None

    def cpu_ratio(self) -> float:
        return self.large.usage.seconds / self.usual.usage.seconds

    def memory_ratio(self) -> float:
        return self.large.usage.mebibytes / self.usual.usage.mebibytes

    def worst_ratio(self) -> float:
        return math.inf if self.error() else max(self.cpu_ratio(), self.memory_ratio())

    def measured(self) -> str:
        if error := self.error():
            return error

        usual, large = self.usual.usage, self.large.usage
        cpu = f"CPU ×{self.cpu_ratio():.1f} ({usual.seconds:.3f} → {large.seconds:.3f} s)"
        memory = f"memory ×{self.memory_ratio():.1f} ({usual.mebibytes:.0f} → {large.mebibytes:.0f} MiB)"
        return f"{cpu}, {memory}"

    def report(self, seed: int) -> None:
        is_exempt = self.usual.may_grow and not self.error()
        asked = "may grow faster" if is_exempt else f"at most ×{GOAL}"
        met = None if is_exempt else self.worst_ratio() <= GOAL

        figures = {"seed": seed, "usual": asdict(self.usual), "large": asdict(self.large)}
        kit.report("scaling", self.what(), self.measured(), asked, met, **figures)


def selected(patterns: list[str]) -> list[Case]:
    for pattern in patterns:
        if not any(fnmatch(case.name, pattern) for case in CASES):
            sys.exit(f"no such case: {pattern} (cases: {', '.join(case.name for case in CASES)})")

    return [case for case in CASES if any(fnmatch(case.name, pattern) for pattern in patterns)]


def play(case: Case, size: int, options: argparse.Namespace) -> dict[str, Outcome]:
    if options.keep:
        directory = Path(options.keep, f"{case.name}-{size}").resolve()
        if directory.exists():
            sys.exit(f"{directory} already exists; remove it, or name another directory with --keep")
        return Trial(directory, size, options.seed).play(case.play)

    with tempfile.TemporaryDirectory() as temporary:
        return Trial(Path(temporary), size, options.seed).play(case.play)


def measure(case: Case, options: argparse.Namespace) -> list[Row]:
    usual = play(case, case.size, options)
    large = play(case, case.size * FACTOR, options)

    return [Row(case, step, usual.get(step, NOT_REACHED), large.get(step, NOT_REACHED)) for step in usual | large]


def scaling(options: argparse.Namespace) -> None:
    cases = selected(options.cases or ["*"])
    for program, package in PACKAGES.items():
        kit.installed(program, package)

    rows: list[Row] = []
    for case in cases:
        for row in measure(case, options):
            print(f"{row.what()}: {row.measured()}", file=sys.stderr)
            rows.append(row)

    for row in sorted(rows, key=Row.worst_ratio, reverse=True):
        row.report(options.seed)
        if row.error():
            kit.failed_test_runs.append(f"{row.case.name}: {row.step}")
