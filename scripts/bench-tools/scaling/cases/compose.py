"""Compose projects with many services, many files or much output.

A service prints a file, opens its port in its private network, and sleeps.
"""

import json
import time

from scaling import inputs
from scaling.trial import Case, Trial, expect

DOCKERFILE = """FROM python:3
WORKDIR /app
COPY . .
CMD ["sh", "start.sh"]
"""
START = "cat output.txt; exec python3 -S -c 'import socket, time; server = socket.create_server((\"\", 8000)); time.sleep(600)'\n"
COMPOSE = "compose --network private -f project/compose.yaml"


def write_project(trial: Trial, services: int, files: int, lines: int = 1) -> None:
    trial.write("project/Dockerfile", DOCKERFILE)
    trial.write("project/start.sh", START)
    trial.write("project/output.txt", "".join(f"printed {inputs.text(trial.random, 20)}\n" for _ in range(lines)))
    for number in range(files):
        trial.write(f"project/src/module{number // 20}/file{number}.js", inputs.text(trial.random, 2000))

    service = {"build": ".", "environment": {"PORT": "8000"}}
    trial.write("project/compose.yaml", json.dumps({"services": {f"node{number}": service for number in range(1, services + 1)}}))


def expect_services(trial: Trial, count: int) -> None:
    expect("running services", trial.cluster(f"{COMPOSE} ps --quiet").count("\n"), count)


def lifecycle(trial: Trial, services: int) -> None:
    for name, arguments in (("up", "up -d"), ("up without a change", "up -d"), ("restart", "restart")):
        with trial.step(f"compose {name}"):
            trial.cluster(f"{COMPOSE} {arguments}")
            expect_services(trial, services)

    trial.write("project/output.txt", "edited\n")
    with trial.step("compose up --build after an edit"):
        trial.cluster(f"{COMPOSE} up -d --build")
        await_logs(trial, "edited", services)

    with trial.step("compose down"):
        trial.cluster(f"{COMPOSE} down")
        expect("running clusters", trial.states(), [])


def await_logs(trial: Trial, word: str, count: int) -> None:
    while trial.cluster(f"{COMPOSE} logs").count(word) < count:
        time.sleep(0.5)


def many_services(trial: Trial) -> None:
    write_project(trial, trial.size, files=100)
    lifecycle(trial, trial.size)


def many_files(trial: Trial) -> None:
    write_project(trial, services=3, files=trial.size)
    lifecycle(trial, 3)


def much_output(trial: Trial) -> None:
    write_project(trial, services=3, files=0, lines=trial.size)
    trial.cluster(f"{COMPOSE} up -d")
    await_logs(trial, "printed", 3 * trial.size)

    with trial.step("compose logs"):
        expect("lines", trial.cluster(f"{COMPOSE} logs").count("printed"), 3 * trial.size)


CASES = [
    Case("compose-services", 2, "services", many_services),
    Case("compose-files", 300, "files", many_files),
    Case("compose-logs", 200, "lines", much_output),
]
