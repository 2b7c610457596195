"""Opens a lesson in Chromium, for the row `lesson` and for the pictures of the manual.

The row `lesson-answers` needs no browser. It saves each lesson many times while all cores are busy, and compares the
right choices in the saved files.
"""

import argparse
import base64
import gzip
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import kit

GOAL_SECONDS = 1.0
MAX_SAVED_BYTES = 2_000_000

ALL_LESSONS = ["1", "2", "3", "4", "split-brain", "stale-read", "lost-write", "cap", "consistency", "log"]
REPEATS = 20
SAVE_TIMEOUT_SECONDS = 600
SAVED_LESSON = re.compile(r"<script [^>]*id=saved-lesson>(.*?)</script>", re.DOTALL)

AWAIT_ELEMENT = """
const [selector, done] = arguments;
const look = () => (document.querySelector(selector) ? requestAnimationFrame(done) : requestAnimationFrame(look));
look();
"""


class Browser:
    """A WebDriver session."""

    def __init__(self, driver: str) -> None:
        flags = ["--headless", "--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking"]
        if os.getuid() == 0:
            flags.append("--no-sandbox")

        self.url = f"{driver}/session"
        session = self.post("", {"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": flags}}}})
        self.url += f"/{session['sessionId']}"

    def post(self, path: str, body: dict[str, Any]) -> Any:
        request = urllib.request.Request(self.url + path, json.dumps(body).encode(), {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)["value"]

    def chromium(self, command: str, parameters: dict[str, Any]) -> Any:
        return self.post("/goog/cdp/execute", {"cmd": command, "params": parameters})

    def await_element(self, selector: str) -> None:
        """Returns once the page has drawn such an element."""
        self.post("/execute/async", {"script": AWAIT_ELEMENT, "args": [selector]})

    def click(self, selector: str) -> None:
        self.await_element(selector)
        self.post("/execute/sync", {"script": "document.querySelector(arguments[0]).click()", "args": [selector]})

    def close(self) -> None:
        urllib.request.urlopen(urllib.request.Request(self.url, method="DELETE"), timeout=60).close()


def rest_of_line(process: subprocess.Popen[str], before: str) -> str:
    """Reads the output of a process until a line has `before`, and returns what follows it."""
    assert process.stdout
    line = next(line for line in process.stdout if before in line)
    return line.partition(before)[2].strip()


@contextmanager
def open_browser() -> Iterator[Browser]:
    kit.installed("chromedriver", "chromium-driver")
    driver = kit.spawn(["chromedriver", "--port=0"], text=True)
    try:
        port = rest_of_line(driver, "successfully on port ").rstrip(".")
        browser = Browser(f"http://127.0.0.1:{port}")
        try:
            yield browser
        finally:
            browser.close()
    finally:
        kit.end(driver)


@contextmanager
def open_lesson(browser: Browser, name: str) -> Iterator[None]:
    """Starts a lesson, and enters the block when the page shows its first question."""
    with tempfile.TemporaryDirectory() as home:
        environment = dict(os.environ, XDG_RUNTIME_DIR=home, BROWSER="echo opened %s")
        exercise = kit.spawn([kit.CLUSTER, "exercise", name, "--open"], env=environment, text=True, stderr=subprocess.DEVNULL)
        try:
            browser.post("/url", {"url": rest_of_line(exercise, "opened ")})
            browser.await_element("#lesson legend")
            yield
        finally:
            browser.post("/url", {"url": "about:blank"})
            kit.end(exercise)


def seconds_to_first_question(browser: Browser, name: str) -> float:
    began = time.perf_counter()
    with open_lesson(browser, name):
        return time.perf_counter() - began


def saved_page(name: str) -> bytes:
    """Saves a lesson. Its cluster has a registry of its own, so that several lessons can run at once."""
    with tempfile.TemporaryDirectory() as home:
        file = Path(home, "lesson.html")
        environment = dict(os.environ, XDG_RUNTIME_DIR=home)
        command = [kit.CLUSTER, "exercise", name, "--html", str(file)]

        subprocess.run(command, env=environment, capture_output=True, text=True, check=True, timeout=SAVE_TIMEOUT_SECONDS)
        return file.read_bytes()


def lesson(options: argparse.Namespace) -> None:
    """The browser runs already, as it does on a student's laptop."""
    with open_browser() as browser:
        for name in "1234":
            times = [seconds_to_first_question(browser, name) for _ in range(options.runs)]
            median = statistics.median(times)
            value = f"{median:.2f} s ({min(times):.2f}–{max(times):.2f})"
            kit.report("lesson", f"first question of exercise {name}", value, f"{GOAL_SECONDS} s", median <= GOAL_SECONDS)

    for name in "4" if options.quick else "1234":
        size = len(saved_page(name))
        kit.report("lesson", f"saved exercise {name}", f"{size / 1e6:.2f} MB", "2 MB", size <= MAX_SAVED_BYTES)


@dataclass
class SavedRun:
    # The position of the right choice of each question.
    answers: tuple[int | None, ...] = ()
    size: int = 0
    failure: str | None = None


def saved_run(name: str) -> SavedRun:
    try:
        page = saved_page(name)
    except subprocess.CalledProcessError as error:
        return SavedRun(failure=f"exit {error.returncode}: {' '.join(error.stderr.split())}")
    except subprocess.TimeoutExpired:
        return SavedRun(failure=f"no end within {SAVE_TIMEOUT_SECONDS} s")

    element = SAVED_LESSON.search(page.decode())
    assert element, "the page has no saved lesson"
    cards = json.loads(gzip.decompress(base64.b64decode(element[1])))["cards"]

    answers = tuple(card["answer"]["right"] for card in cards if card["question"])
    if not answers or None in answers:
        return SavedRun(failure="a question has no right choice, or there is no question")

    return SavedRun(answers, len(page))


@contextmanager
def busy_cores() -> Iterator[None]:
    loops = [kit.spawn([sys.executable, "-c", "while True: pass"]) for _ in range(os.cpu_count() or 1)]
    try:
        yield
    finally:
        for loop in loops:
            kit.end(loop)


def report_answers(name: str, runs: list[SavedRun]) -> None:
    answers = [run.answers for run in runs if run.failure is None]
    same = max(map(answers.count, answers), default=0)
    size = max(run.size for run in runs)
    failures = sorted({run.failure for run in runs if run.failure})

    value = "; ".join([f"{same} of {len(runs)} runs, at most {size / 1e6:.2f} MB", *failures])
    is_met = same == len(runs) and size <= MAX_SAVED_BYTES
    kit.report("lesson-answers", f"same answers in lesson {name}, on busy cores", value, "all runs, 2 MB", is_met, answers=answers)


def same_answers(options: argparse.Namespace) -> None:
    """The runs of one lesson follow each other. The lessons run side by side, because they mostly wait."""
    repeats = options.seeds or (2 if options.quick else REPEATS)

    def repeat(name: str) -> list[SavedRun]:
        return [saved_run(name) for _ in range(repeats)]

    with busy_cores(), ThreadPoolExecutor(len(ALL_LESSONS)) as pool:
        for name, runs in zip(ALL_LESSONS, pool.map(repeat, ALL_LESSONS)):
            report_answers(name, runs)
