"""A trial plays one case at one size, in a directory and with a registry of clusters of its own.

A case is a function that prepares its input, and wraps each thing to measure in `with trial.step(NAME)`. An error
inside a step fails that step, and the case goes on. An error between steps ends the case. An alarm turns a step, or
the preparation before it, into such an error if it takes too long.

The trial writes its commands to `commands.sh`, to repeat them with a profiler.
"""

import http.client
import json
import os
import random
import select
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import kit

from scaling.usage import Meter, Usage, renders_pages, runs_program, with_descendants

LIMIT_SECONDS = 90
SAMPLE_SECONDS = 0.02
FREE_PORTS = "--port 0 --control-port 0"
MAX_ERROR_CHARACTERS = 300
PREPARATION = "preparation"


class Failure(Exception):
    """A command failed, took too long, or gave a wrong result."""


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failure(f"wrong result: {what}: {found!r:.80} instead of {wanted!r:.80}")


def expect_at_least(what: str, found: int, least: float) -> None:
    if found < least:
        raise Failure(f"wrong result: {what}: {found:,} instead of at least {least:,.0f}")


def expect_in(text: str, part: str) -> None:
    if part not in text:
        raise Failure(f"wrong result: no {part!r:.80} in {text[-200:]!r}")


@dataclass(frozen=True)
class Outcome:
    usage: Usage = field(default_factory=Usage)
    error: str | None = None
    may_grow: bool = False


class Server:
    """A connection to a node or to the control API. The CPU time of this client does not count."""

    def __init__(self, url: str, headers: dict[str, str]) -> None:
        self.address = url.removeprefix("http://")
        self.headers = headers
        self.connection = http.client.HTTPConnection(self.address)

    def send(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> str:
        try:
            self.connection.request(method, path, body and body.encode(), self.headers | (headers or {}))
            response = self.connection.getresponse()
            text = response.read().decode()
        except BaseException:
            # The next step needs a connection without half a request.
            self.connection.close()
            raise

        if response.status >= 300:
            raise Failure(f"{method} {path} returned {response.status}: {text}")
        return text

    def get(self, path: str) -> Any:
        return json.loads(self.send("GET", path))

    def post(self, path: str, body: object) -> Any:
        return json.loads(self.send("POST", path, json.dumps(body)))


class Trial:
    def __init__(self, directory: Path, size: int, seed: int) -> None:
        self.directory = directory
        self.size = size
        self.seed = seed
        self.random = random.Random(seed)
        self.outcomes: dict[str, Outcome] = {}
        self.meter: Meter | None = None
        self.followers: list[subprocess.Popen[bytes]] = []

        self.home = directory / ".home"
        (self.home / "bin").mkdir(parents=True)
        self.home.chmod(0o700)
        (self.home / "bin/cluster").symlink_to(kit.CLUSTER)

        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("CLUSTER_", "COMPOSE_"))}
        private = dict.fromkeys(["HOME", "XDG_RUNTIME_DIR", "TMPDIR"], str(self.home))
        self.environment = inherited | private | {"PATH": f"{self.home}/bin:{os.environ['PATH']}"}

    def play(self, case: Callable[["Trial"], None]) -> dict[str, Outcome]:
        signal.signal(signal.SIGALRM, time_out)
        signal.alarm(LIMIT_SECONDS)
        try:
            case(self)
        except Exception as error:  # noqa: BLE001 (the table reports it)
            self.outcomes[PREPARATION] = Outcome(error=describe(error))
        finally:
            signal.alarm(0)
            self.end_processes()
        return self.outcomes

    @contextmanager
    def step(self, name: str, may_grow: bool = False) -> Iterator[None]:
        """Measures its block. `may_grow` marks a search, or work for each pair of nodes."""
        self.note(f"# {name}")
        self.meter = Meter(self.processes)
        signal.alarm(LIMIT_SECONDS)

        error = None
        try:
            yield
        except Exception as caught:  # noqa: BLE001 (the table reports it)
            error = describe(caught)

        signal.alarm(LIMIT_SECONDS)
        self.outcomes[name] = Outcome(self.meter.finish(), error, may_grow)
        self.meter = None
        self.note("")

    def cluster(self, line: str, stdin: str | None = None, exit_code: int = 0) -> str:
        return self.run(["cluster", *shlex.split(line)], stdin, exit_code)

    def json(self, line: str) -> Any:
        return json.loads(self.cluster(f"--json {line}"))

    def up(self, flags: str = "") -> None:
        self.cluster(f"up --detach {FREE_PORTS} {flags}")

    def run(self, command: list[str], stdin: str | None = None, exit_code: int = 0) -> str:
        """Returns the standard output. `stdin` names a file."""
        self.note(shlex.join(command) + (f" < {stdin}" if stdin else ""))
        output, errors, peak = (self.home / name for name in ("stdout", "stderr", "peak"))

        # A child of Python would report Python's peak memory, if that is higher. GNU time is small.
        timed = ["time", "--quiet", "--format=%M", f"--output={peak}", *command]
        child = self.spawn(timed, self.directory / (stdin or os.devnull), output, errors)
        seconds = self.wait(child)

        if self.meter:
            self.meter.commands.append(Usage(seconds, int(peak.read_text()) / 1024))
        if child.returncode != exit_code:
            last_lines = errors.read_text().strip() or output.read_text()[-MAX_ERROR_CHARACTERS:]
            raise Failure(f"exit code {child.returncode} of `{shlex.join(command[:3])}`: {last_lines}")
        return output.read_text()

    def follow(self, line: str, output: str) -> None:
        """Starts a command that runs until the trial ends."""
        self.note(f"cluster {line} > {output} &")
        command = ["cluster", *shlex.split(line)]
        self.followers.append(self.spawn(command, Path(os.devnull), self.directory / output, Path(os.devnull)))

    def spawn(self, command: list[str], stdin: Path, stdout: Path, stderr: Path) -> subprocess.Popen[bytes]:
        with stdin.open() as source, stdout.open("w") as output, stderr.open("w") as errors:
            return subprocess.Popen(
                command, stdin=source, stdout=output, stderr=errors, cwd=self.directory, env=self.environment, process_group=0
            )

    def wait(self, child: subprocess.Popen[bytes]) -> float:
        """Returns the CPU time of a child, including the children for which it has waited."""
        ended = os.pidfd_open(child.pid)
        try:
            while not select.select([ended], [], [], SAMPLE_SECONDS)[0]:
                if self.meter:
                    self.meter.sample()
        except BaseException:
            os.killpg(child.pid, signal.SIGKILL)
            raise
        finally:
            os.close(ended)
            _, status, used = os.wait4(child.pid, 0)
            child.returncode = os.waitstatus_to_exitcode(status)
        return used.ru_utime + used.ru_stime

    def states(self) -> list[dict[str, Any]]:
        """Returns the state files of the running clusters."""
        states = [json.loads(file.read_text()) for file in self.home.glob("cluster/*.json")]
        return [state for state in states if "pid" in state and runs_program(state["pid"], kit.CLUSTER)]

    def processes(self) -> list[int]:
        """Returns our processes, and those in which Chromium runs a page. An engine's servers are not among them."""
        roots = [os.getpid(), *(state["pid"] for state in self.states())]
        candidates = set(with_descendants(roots))
        return [pid for pid in candidates if runs_program(pid, kit.CLUSTER) or renders_pages(pid)]

    def control(self) -> Server:
        [state] = self.states()
        return Server(state["control"], {"Authorization": f"Bearer {state['token']}"})

    def leader(self) -> Server:
        status = self.control().get("/api/wait?for=leader")
        [url] = [node["url"] for node in status["nodes"] if node["id"] == status["leader"]]
        return Server(url, {})

    def write(self, name: str, text: str) -> None:
        file = self.directory / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def read(self, name: str) -> str:
        return (self.directory / name).read_text()

    def note(self, line: str) -> None:
        with (self.directory / "commands.sh").open("a") as script:
            print(line, file=script)

    def end_processes(self) -> None:
        for follower in self.followers:
            kit.end(follower)
        for state in self.states():
            end_cluster(state["pid"])


def end_cluster(pid: int) -> None:
    """SIGTERM comes first, so that the cluster ends its nodes."""
    with suppress(ProcessLookupError), open(os.pidfd_open(pid), "rb") as process:
        for number in (signal.SIGTERM, signal.SIGKILL):
            signal.pidfd_send_signal(process.fileno(), number)
            if select.select([process], [], [], 20)[0]:
                return


def time_out(*_: object) -> None:
    raise Failure(f"timeout after {LIMIT_SECONDS} s")


def describe(error: Exception) -> str:
    """Returns text that fits into a cell of a Markdown table."""
    text = str(error) if isinstance(error, Failure) else repr(error)
    return " ".join(text.replace("|", "/").split())[:MAX_ERROR_CHARACTERS]


@dataclass(frozen=True)
class Case:
    name: str
    # The usual size, and what it counts.
    size: int
    unit: str
    play: Callable[[Trial], None]
