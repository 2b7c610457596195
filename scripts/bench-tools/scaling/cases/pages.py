"""Saved pages and the live page, each in a new headless Chromium.

A case knows nothing about the inside of a saved page. It waits until the page has drawn the element that it expects,
however late that is.
"""

import time

from lessons import Browser, open_browser

from scaling import operations
from scaling.cases.recordings import start_stopped, write_and_step
from scaling.trial import Case, Trial, expect

IDLE_SECONDS = 2
NEXT_FRAME = "requestAnimationFrame(() => requestAnimationFrame(arguments[0]))"


def holds(browser: Browser, condition: str) -> bool:
    """Evaluates a JavaScript expression in the page."""
    return bool(browser.post("/execute/sync", {"script": f"return Boolean({condition})", "args": []}))


def open_page(browser: Browser, url: str, condition: str) -> None:
    """Returns once `condition` holds, and the page has drawn since."""
    browser.post("/url", {"url": url})
    while not holds(browser, condition):
        time.sleep(0.1)
    browser.post("/execute/async", {"script": NEXT_FRAME, "args": []})


def measure_page(trial: Trial, name: str, url: str, condition: str) -> None:
    with open_browser() as browser:
        with trial.step(f"open {name}"):
            open_page(browser, url, condition)
        with trial.step(f"leave {name} untouched"):
            time.sleep(IDLE_SECONDS)
            expect(condition, holds(browser, condition), True)


def saved_page(trial: Trial, condition: str) -> None:
    measure_page(trial, "the saved page", (trial.directory / "run.html").as_uri(), condition)


def has_nodes(count: int) -> str:
    return f"document.querySelectorAll('#ring .node').length === {count}"


def chaos_page(trial: Trial) -> None:
    trial.cluster(f"chaos --sim --raft --nodes 3 --seed {trial.seed} --for {trial.size}s --html run.html")
    saved_page(trial, has_nodes(3) + " && document.querySelector('#report').textContent")


def check_page(trial: Trial) -> None:
    trial.write("history.jsonl", operations.as_lines(operations.history(trial.random, trial.size, keys=3)))
    trial.cluster("check history.jsonl --html run.html")
    saved_page(trial, f"document.body.innerText.includes('{trial.size:,} operations')")


def live_page(trial: Trial, condition: str) -> None:
    measure_page(trial, "the live page", trial.cluster("open --print").strip(), condition)


def live_actions(trial: Trial) -> None:
    start_stopped(trial)
    write_and_step(trial)
    live_page(trial, has_nodes(3) + " && document.querySelector('#ring').textContent.includes('written')")


def live_nodes(trial: Trial) -> None:
    trial.up(f"--nodes {trial.size}")
    live_page(trial, has_nodes(trial.size))


CASES = [
    Case("page-chaos", 10, "virtual seconds", chaos_page),
    Case("page-check", 500, "operations", check_page),
    Case("page-live", 100, "actions", live_actions),
    Case("page-nodes", 5, "nodes", live_nodes),
]
