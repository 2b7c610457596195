"""The row `typed-lessons`: types the commands of each lesson at a person's speed, and compares the results with the lesson's.

A result is the value of a read, the outcome of a write, or the numbers of leaders, running nodes and lost writes. Which
follower wins an election, and in which term, may differ.
"""

import argparse
import os
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import kit
from lessons import ALL_LESSONS

TYPING_SECONDS = 3.0
TIMEOUT_SECONDS = 300
AFTER = re.compile(r"  \(after (\d+) ms\)")


@dataclass
class Shown:
    command: str
    # How long the student waits before it.
    pause: float
    output: str = ""


def shell(command: str, home: str) -> subprocess.CompletedProcess[str]:
    path = os.pathsep.join([os.path.dirname(kit.CLUSTER), os.environ["PATH"]])
    environment = dict(os.environ, XDG_RUNTIME_DIR=home, TMPDIR=home, PATH=path)
    command = command.replace("cluster up ", "cluster up --port 0 --control-port 0 ")

    words = ["sh", "-c", command]
    return subprocess.run(words, check=False, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)


def read_transcript(transcript: str) -> list[Shown]:
    commands: list[Shown] = []
    pause, is_output, joins_next = TYPING_SECONDS, False, False

    for line in transcript.replace("\\\n", "").splitlines():
        if line.startswith("  $ "):
            is_joined = joins_next and bool(commands) and commands[-1].command.split()[1] in ("partition", "isolate")
            commands.append(Shown(line[4:], 0 if is_joined else pause))
            pause, is_output, joins_next = TYPING_SECONDS, True, joins_next and not is_joined
        elif is_output and (line.startswith("    ") or not line):
            commands[-1].output += line.strip() + "\n"
        else:
            after = AFTER.fullmatch(line)
            pause += int(after[1]) / 1000 if after else 0
            is_output, joins_next = False, joins_next or "&&" in line

    return commands


def result_of(command: str, output: str) -> str:
    """Reduces an output to what the lesson and the real command have in common."""
    words = " ".join(output.partition("note: ")[0].split())

    match command.split()[1]:
        case "put" if re.search("outcome unknown|is unknown", words):
            return "unknown"
        case "put":
            return "not written" if "not written" in words else "acknowledged" if re.search(r"\(node-|acknowledges", words) else words
        case "get" if "--no-wait" in command and "client:" in words:
            value = re.search(r'answers get \S+ "(\w+)"', words)
            return value[1] if value else "fails"
        case "get":
            return "fails" if ":" in words or "has no key" in words else words
        case "status":
            running = re.findall(r"\d of \d up", words)
            return f"{len(re.findall(r'up +leader', words))} leaders, {running}, lost: {'✗ lost' in words}"
        case "lost":
            return words.partition(" is lost")[0]
        case _:
            return "error" if words.startswith("cluster:") else "done"


def differences(name: str) -> tuple[int, list[str]]:
    """Returns the number of commands, and a sentence for each one with another result."""
    with tempfile.TemporaryDirectory() as home:
        lesson = shell(f"cluster exercise {name}", home)
        lesson.check_returncode()

        commands = read_transcript(lesson.stdout)
        found = []
        try:
            for shown in commands:
                time.sleep(shown.pause)
                typed = shell(shown.command, home)

                output = typed.stderr if typed.returncode else typed.stdout
                expected, actual = result_of(shown.command, shown.output), result_of(shown.command, output)
                if actual != expected:
                    found.append(f"`{shown.command}` gives {actual} instead of {expected}")
        finally:
            shell("cluster down", home)

    return len(commands), found


def typed_lessons(_options: argparse.Namespace) -> None:
    with ThreadPoolExecutor(len(ALL_LESSONS)) as pool:
        for name, (count, found) in zip(ALL_LESSONS, pool.map(differences, ALL_LESSONS)):
            value = "; ".join([f"{count - len(found)} of {count} commands", *found])
            kit.report("typed-lessons", f"same results when lesson {name} is typed", value, "all", count > 0 and not found)
