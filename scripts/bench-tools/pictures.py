#!/usr/bin/env python3
"""Makes board.svg, lesson.png, live.png and chaos.png in scripts/pictures, with the release build or with CLUSTER_BINARY.

`pictures.py board` makes only the first one, which needs no browser. `pictures.py lesson` makes only the second one.
"""

import argparse
import base64
import subprocess
import tempfile
import time
from pathlib import Path

import kit
from lessons import Browser, open_browser, open_lesson
from terminal import Board, svg_of

PICTURES = Path(kit.ROOT, "scripts/pictures")
# The page shows the cluster a little late, and then moves its nodes.
SETTLING_SECONDS = 2
SECONDS_BEFORE_KILL = 5
SECONDS_AFTER_KILL = 4

PREDICT = "document.querySelector('#lesson label')?.click(); document.querySelector('#lesson .primary').click()"
HAS_DELAYED_COPY = "return document.querySelector('#ring .token.waiting') !== null"


def save_picture(browser: Browser, name: str) -> None:
    time.sleep(SETTLING_SECONDS)
    picture = browser.chromium("Page.captureScreenshot", {"format": "png"})
    (PICTURES / name).write_bytes(base64.b64decode(picture["data"]))


def make_lesson(browser: Browser) -> None:
    """Shows the stale read of exercise 2: a follower answers while its copy is still on the way."""
    with open_lesson(browser, "2"):
        while True:
            browser.await_element("#lesson form")
            browser.post("/execute/sync", {"script": PREDICT, "args": []})
            browser.click(".replaying #skip")
            browser.await_element("#lesson-outcome")
            if browser.post("/execute/sync", {"script": HAS_DELAYED_COPY, "args": []}):
                break
            browser.click("#lesson-outcome ~ .action .primary")

        save_picture(browser, "lesson.png")


def make_live(browser: Browser) -> None:
    """Shows a split brain."""
    up = kit.Up()

    def run(command: str) -> str:
        return subprocess.run([kit.CLUSTER, *command.split()], env=up.env, capture_output=True, text=True, check=True).stdout

    try:
        browser.post("/url", {"url": run("open --print").strip()})
        for command in ["put seat free", "isolate node-1 --wait", "put seat Ann --to node-1", "put seat Bob --to node-2"]:
            time.sleep(1)
            run(command)
        save_picture(browser, "live.png")
    finally:
        up.end()


def make_chaos(browser: Browser) -> None:
    """Shows a run of the default mode under random faults."""
    with tempfile.TemporaryDirectory() as folder:
        page = f"{folder}/run.html"
        command = ["chaos", "--sim", "--up", "--nodes 5", "--seed", "1", "--for", "20s", "--html", page]
        subprocess.run([kit.CLUSTER, *command], capture_output=True, check=True)

        browser.post("/url", {"url": f"file://{page}"})
        browser.await_element(".node")
        save_picture(browser, "chaos.png")


def make_board() -> None:
    """Shows `watch` under load, a few seconds after the death of the leader."""
    up = kit.Up()
    try:
        up.settle()
        board = Board(up)
        load = kit.spawn([kit.CLUSTER, "load", "--for", "10s"], env=up.env, stdout=subprocess.DEVNULL)
        try:
            time.sleep(SECONDS_BEFORE_KILL)
            subprocess.run([kit.CLUSTER, "kill", "leader"], env=up.env, stdout=subprocess.DEVNULL, check=True)
            time.sleep(SECONDS_AFTER_KILL)
        finally:
            screen = board.end()
            exit_code = load.wait()
        assert exit_code == 0, "cluster load failed"
    finally:
        up.end()

    title = "cluster watch under load: the leader is killed, the writes pause, and another node leads"
    (PICTURES / "board.svg").write_text(svg_of(screen, title), encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="?", choices=["board", "lesson"])
    options = parser.parse_args()

    if options.only != "lesson":
        make_board()
    if options.only == "board":
        return

    with open_browser() as browser:
        browser.chromium("Emulation.setDeviceMetricsOverride", {"width": 1280, "height": 720, "deviceScaleFactor": 1, "mobile": False})
        make_lesson(browser)
        if not options.only:
            make_live(browser)
            make_chaos(browser)


if __name__ == "__main__":
    main()
