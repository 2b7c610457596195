"""Rows about `cluster grade`: it is quick, passes correct nodes, and fails each mistake at the right check."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

from kit import CLUSTER, ROOT, end, report, spawn

NODES = Path(ROOT, "tests/programs/students/nodes")
SURPRISES = Path(ROOT, "target/bench-surprises")
MAX_SECONDS = 60


@dataclass(frozen=True)
class Case:
    name: str
    command: str
    level: str
    expected: str = "passed"
    check: str | None = None
    seed: int = 1
    checks: str | None = None
    routes: str | None = None
    # A project and its network, in place of the command.
    compose: tuple[str, str] | None = None


@dataclass(frozen=True)
class Run:
    outcome: str
    is_expected: bool
    seconds: float


def python(program: str) -> str:
    return shlex.join([sys.executable, "-B", str(NODES / program)])


CHAPTER = Case("chapter.py", python("chapter.py"), "chapter")
CORRECT = [
    Case("cluster node", f"{shlex.quote(CLUSTER)} node", "chapter"),
    CHAPTER,
    Case("cluster node --raft", f'{shlex.quote(CLUSTER)} node --raft --data-dir "$DATA_DIR"', "raft"),
]


def outcome_of(output: str, exit_code: int) -> str:
    """Returns "passed", or names the first check that failed, or else the first that did not pass."""
    checks = json.loads(output or "{}").get("checks", [])
    # Routes rule some checks out, and the grading can still pass.
    for verdict in ("failed", "unknown", "skipped") if exit_code else ():
        for check in checks:
            if check["verdict"] == verdict:
                return f"{verdict} {check['id']}"
    return "passed" if checks and exit_code == 0 else f"exit code {exit_code}"


def grade(case: Case) -> Run:
    """Grades a node once, and keeps all files of a surprising run."""
    program = ["--compose", case.compose[0], "--network", case.compose[1]] if case.compose else ["--exec", case.command]
    command = [CLUSTER, "grade", *program, "--level", case.level, "--seed", str(case.seed), "--json"]
    command += ["--check", case.check] if case.check else []
    command += ["--checks", case.checks] if case.checks else []
    command += ["--routes", case.routes] if case.routes else []
    SURPRISES.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=case.name.replace(" ", "-") + "-", dir=SURPRISES))
    started = time.perf_counter()
    child = spawn([*command, "--pages", directory], stderr=subprocess.PIPE, text=True)
    output, errors = child.communicate()
    outcome = outcome_of(output, child.returncode)
    run = Run(outcome, outcome == case.expected, time.perf_counter() - started)
    line = f"{case.name} at {case.check or case.level}, seed {case.seed}: {outcome} in {run.seconds:.1f} s"
    if run.is_expected:
        shutil.rmtree(directory)
    else:
        (directory / "grade.json").write_text(output)
        (directory / "stderr").write_text(errors)
        line += f"; expected: {case.expected}; see {directory}"
    sys.stderr.write(line + "\n")
    return run


def grade_all(options: Namespace, cases: list[Case]) -> list[Run]:
    with ThreadPoolExecutor(options.parallel) as pool:
        return list(pool.map(grade, cases))


def repeat(options: Namespace, case: Case, default: int) -> list[Run]:
    count = options.seeds or (1 if options.quick else default)
    return grade_all(options, [replace(case, seed=seed) for seed in range(1, count + 1)])


@contextmanager
def busy_cores(loops_per_core: int = 1) -> Iterator[None]:
    count = loops_per_core * len(os.sched_getaffinity(0))
    loops = [spawn([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            end(loop)


def grading(options: Namespace) -> None:
    runs = repeat(options, CHAPTER, 3)
    seconds = [run.seconds for run in runs]
    passed = sum(run.is_expected for run in runs)
    value = f"median {median(seconds):.1f} s, at most {max(seconds):.1f} s; {passed} of {len(runs)} passed"
    met = passed == len(runs) and max(seconds) <= MAX_SECONDS
    report("grading", "grade at chapter, with the chapter's timers", value, f"{MAX_SECONDS} s", met, seconds=seconds)


def correct(options: Namespace) -> None:
    with busy_cores():
        for case in CORRECT:
            runs = repeat(options, case, 50)
            others = [run.outcome for run in runs if not run.is_expected]
            value = "; ".join([f"{len(runs) - len(others)} of {len(runs)} passed", *sorted(set(others))])
            what = f"grade {case.name} at {case.level}, all cores busy"
            report("correct", what, value, "no false failure", not others, others=others)


def read_mistakes() -> list[Case]:
    return [
        Case(m["name"], f"MISTAKE={m['name']} {python(m['program'])}", m["level"], f"failed {m['check']}", m["check"])
        for m in tomllib.loads((NODES / "mistakes.toml").read_text())["mistake"]
    ]


def classic_mistakes() -> list[Case]:
    known = read_mistakes()
    names = [case.name for case in known]
    return known[names.index("accepts-old-term") : names.index("vote-in-memory") + 1]


def mistakes(options: Namespace) -> None:
    cases = read_mistakes()
    whole_runs = grade_all(options, [replace(case, check=None) for case in cases])
    caught = 0
    for case, whole in zip(cases, whole_runs):
        runs = repeat(options, case, 10)
        again = sum(run.is_expected for run in runs)
        met = whole.is_expected and 10 * again >= 9 * len(runs)
        caught += met
        value = f"{whole.outcome}; {case.check} alone failed {again} of {len(runs)}"
        report("mistakes", f"grade {case.name} at {case.level}", value, f"{case.expected}; 9 of 10", met)
    what = "mistakes that fail at the right check, and again"
    report("mistakes", what, f"{caught} of {len(cases)}", "19 of 20", 20 * caught >= 19 * len(cases))


def variants(options: Namespace) -> None:
    """The check no-disruption demands a pre-vote, so these gradings leave it out."""
    count = options.seeds or (1 if options.quick else 7)
    with tempfile.TemporaryDirectory() as checks, busy_cores():
        subprocess.run([CLUSTER, "grade", "--write-checks", checks], check=True, stdout=subprocess.DEVNULL)
        Path(checks, "13-no-disruption.toml").unlink()
        for variant in ["", "no-pre-vote", "no-entry", "short", "blocking", "one-way"]:
            case = Case(variant or "default", f"VARIANT={variant} {python('replica.py')}", "raft", checks=checks)
            runs = grade_all(options, [replace(case, seed=seed) for seed in range(1, count + 1)])
            others = [run.outcome for run in runs if not run.is_expected]
            seconds = f"median {median(run.seconds for run in runs):.0f} s"
            value = "; ".join([f"{len(runs) - len(others)} of {len(runs)} passed", seconds, *others])
            met = not any(outcome.startswith("failed") for outcome in others)
            report("variants", f"grade {case.name} at raft, all cores busy", value, "no false failure", met)


@contextmanager
def four_apis() -> Iterator[list[Case]]:
    """Yields the correct node with and without terms, and with reads at every node or only at the leader."""
    text = (NODES / "replica.toml").read_text()
    cases = []
    with tempfile.TemporaryDirectory() as directory:
        for terms in ("terms", "no terms"):
            for reads in ("any node", "leader only"):
                changed = text.replace("elections = true", 'term = "/term"') if terms == "terms" else text
                changed = changed.replace("leader-only = true", "") if reads == "any node" else changed
                file = Path(directory, f"{terms}, {reads}.toml")
                file.write_text(changed)
                variant = "forwards" if reads == "any node" else ""
                cases.append(Case(file.stem, f"VARIANT={variant} {python('replica.py')}", "raft", routes=str(file)))
        yield cases


def routes(options: Namespace) -> None:
    """Grades the correct node through routes, and runs the check for each of eight well-known mistakes."""
    eight = classic_mistakes()
    with four_apis() as apis:
        for api in apis:
            wrong = [
                replace(it, command=f"MISTAKE={it.name} {api.command}", routes=api.routes, name=f"{it.name}, {api.name}")
                for it in eight
            ]
            runs = zip(eight, grade_all(options, wrong))
            missed = [f"{case.name}: {run.outcome}" for case, run in runs if not run.is_expected]
            value = "; ".join([f"{len(eight) - len(missed)} of {len(eight)} failed", *missed])
            report("routes", f"eight mistakes, {api.name}", value, "6 of 8", len(missed) <= 2)
        for api in apis:
            outcomes = [run.outcome for run in repeat(options, api, 5)]
            others = [outcome for outcome in outcomes if outcome != "passed"]
            value = "; ".join([f"{len(outcomes) - len(others)} of {len(outcomes)} passed", *others])
            report("routes", f"correct node at raft, {api.name}", value, "5 of 5", not others)


def overload(options: Namespace) -> None:
    """With twelve busy loops for each core, a result may be unknown, but never wrong."""
    early = next(case for case in read_mistakes() if case.name == "acknowledges-early")
    with four_apis() as apis, busy_cores(12):
        for case, wrong in [(early, "passed"), *((api, "failed") for api in apis)]:
            outcomes = [run.outcome for run in repeat(options, case, 1)]
            met = not any(outcome.startswith(wrong) for outcome in outcomes)
            report("overload", f"grade {case.name} under heavy load", "; ".join(outcomes), f"never {wrong}", met)
