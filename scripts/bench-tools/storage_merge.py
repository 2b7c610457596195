"""The row `merge`: what `cluster` reads from several seeded Compose files, beside `docker-compose config`.

`config` merges the files into one. `cluster` reads that file, and also the several ones, and its debug log has hashes
of the settings of each service. Both readings must give the same lines. As in `storage`, nothing starts.
"""

import os
import re
import subprocess
import sys
import tempfile
from argparse import Namespace
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from random import Random

from kit import CLUSTER, report
from storage import DISAGREEMENT, find_compose
from storage_files import mapping, sequence

LOGGED_SETTINGS = re.compile(r"the file has these settings (.*)")
VARIABLES = {"TARGET": "/data", "NUMBER": "8001", "PAIR": "B=pair", "C": "shell"}
OTHER_FILES = {
    "Dockerfile": 'FROM alpine\nCMD ["sleep", "1"]\n',
    "dev.Dockerfile": 'FROM alpine\nCMD ["sleep", "2"]\n',
    "one.env": "A=one\nE=one\n",
    "two.env": "B=two\nE=two\n",
}
OVERRIDES = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"]
# Against its specification, Compose keeps two equal ports if one has an unquoted `published`.
PORTS = ['"8001:8000"', '"${NUMBER}:8000/tcp"', "{target: 8000, published: '8001'}", '"8002:8000"', '"127.0.0.1:8001:8000"', "9000"]
MOUNTS = ["first:/data", '"second:${TARGET}:ro"', "/data/", "./inner:/code", "{type: volume, source: second, target: /code}", "/cache"]
TESTS = ['"true"', "[CMD, ls]", '[CMD-SHELL, "ls $$HOME"]', "[NONE]"]
CONDITIONS = ["service_started", "service_healthy", "service_completed_successfully"]
TAGGED = 0.1


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.has_tags = False
        # Compose 5.5.1 cannot reset one variable of a list, and each merge turns a map of variables into a list.
        self.has_variable_list = False

    def few(self, values: list[str]) -> list[str]:
        return self.random.sample(values, self.random.randint(1, 2))

    def some(self, settings: dict[str, str], share: float = 0.5) -> dict[str, str]:
        """Keeps a part of the settings. In an overriding file, some of those get a tag."""
        return {key: self.tagged(value) for key, value in settings.items() if self.random.random() < share}

    def tagged(self, value: str) -> str:
        if not self.has_tags or self.random.random() > TAGGED:
            return value

        # Compose does not look for tags below `!override`, and it takes a tagged scalar for a text.
        may_override = value.startswith(("[", "{")) and "!" not in value
        return f"!override {value}" if may_override and self.random.random() < 0.5 else "!reset null"

    def variables(self) -> str:
        value = self.random.choice(["x", "010", "true", '"$$5"', '"${NUMBER}"', '"a=b"', '""'])
        if self.random.random() < 0.5:
            self.has_variable_list = True
            # No list has a name twice, because Compose 5.5.1 may then drop the later entry.
            spellings = [["A=line"], ["B=", '"${PAIR}"'], ["C", "C=line"]]
            return sequence(self.few([self.random.choice(lines) for lines in spellings]))

        variables = self.some({"A": value, "B": "map", "C": "null"})
        if self.has_variable_list:
            variables = {name: value for name, value in variables.items() if "!" not in value}
        return mapping(variables)

    def build(self) -> str:
        settings = {"dockerfile": self.random.choice(["Dockerfile", "dev.Dockerfile"]), "args": self.variables()}
        context = self.random.choice([".", "inner"])
        return self.random.choice([context, mapping({"context": context} | self.some(settings))])

    def dependencies(self) -> str:
        names = self.few(["db", "job"])
        required = self.random.choice([{}, {"required": "false"}])
        long = {name: mapping({"condition": self.random.choice(CONDITIONS)} | required) for name in names}
        return self.random.choice([sequence(names), mapping(self.some(long, 1))])

    def networks(self) -> str:
        # `config` sorts the networks, and our hash has them in their written order.
        names = sorted(self.few(["front", "back"]))
        long = {name: mapping(self.some({"aliases": sequence(self.few([f"{name}-1", f"{name}-2"]))})) for name in names}
        return self.random.choice([sequence(names), mapping(long)])

    def healthcheck(self) -> str:
        times = {key: f"{self.random.randint(1, 9)}s" for key in ["interval", "timeout", "start_period"]}
        return mapping(self.some({"test": self.random.choice(TESTS), "retries": str(self.random.randint(1, 5))} | times))

    def service(self) -> dict[str, str]:
        command = partial(self.random.choice, ["sleep 3", "[sleep, '4']", "[env]"])
        settings = {
            "command": self.random.choice([command(), command(), "null"]),
            "entrypoint": command(),
            "environment": self.variables(),
            "env_file": self.random.choice(["one.env", sequence(self.few(["one.env", "two.env", "{path: two.env}"]))]),
            "ports": sequence([self.random.choice(PORTS)]),
            "expose": sequence(self.few(['"7000"', '"7001"'])),
            "volumes": sequence([self.random.choice(MOUNTS)]),
            "tmpfs": self.random.choice(["/run", "[/run]", "[/tmp]"]),
            "depends_on": self.dependencies(),
            "networks": self.networks(),
            "healthcheck": self.healthcheck(),
            "labels": self.random.choice(["[a=b]", "{a: c}"]),
            "restart": self.random.choice(["always", "on-failure"]),
            "hostname": self.random.choice(["one", "two"]),
        }
        return self.some(settings, 0.6)

    def main_file(self) -> str:
        app = mapping({"build": self.build()} | self.service())
        services = mapping({"app": app, "db": "{build: .}", "job": "{build: .}"})
        return f"services: {services}\nvolumes: {{first: , second: {{name: own}}}}\nnetworks: {{front: , back: }}\n"

    def overriding_file(self) -> str:
        self.has_tags = True
        build = {"build": self.build()} if self.random.random() < 0.5 else {}
        volumes = mapping({"first": self.random.choice(["null", "{name: other}", "{external: true}"]), "second": "null"})
        app = mapping(build | self.service())

        self.has_variable_list = True
        return f"services:\n  app: {app}\nvolumes: {volumes}\n"

    def project(self) -> tuple[dict[str, str], list[str], dict[str, str]]:
        """Returns the Compose files by their names, and the flags and the variables that select them."""
        files = {"compose.yaml": self.main_file()}
        if self.random.random() < 0.4:
            return files | {self.random.choice(OVERRIDES): self.overriding_file()}, [], {}

        files |= {name: self.overriding_file() for name in self.few(["dev.yaml", "inner/test.yaml"])}
        if self.random.random() < 0.3:
            return files, [], {"COMPOSE_FILE": ":".join(files)}
        return files, [word for name in files for word in ("-f", name)], {}


def compare(compose: str, seed: int) -> str:
    files, flags, selection = Generator(seed).project()
    with tempfile.TemporaryDirectory() as scratch:
        home = Path(scratch).resolve()
        folder = home / "shop"
        (folder / "inner").mkdir(parents=True)
        for name, text in (files | OTHER_FILES | {f"inner/{name}": text for name, text in OTHER_FILES.items()}).items():
            (folder / name).write_text(text, encoding="utf-8")

        env = VARIABLES | selection | {"PATH": os.environ["PATH"], "HOME": str(home), "XDG_RUNTIME_DIR": str(home)}
        run = partial(subprocess.run, cwd=folder, capture_output=True, text=True, check=False)
        theirs = run([compose, *flags, "config"], env=env)
        if theirs.returncode:
            return "Compose refuses"
        (folder / "merged.yaml").write_text(theirs.stdout, encoding="utf-8")

        def read(selecting: list[str]) -> str:
            line = [CLUSTER, "compose", *selecting, "--network", "shared", "up", "-d", "nobody"]
            return run(line, env=env | {"CLUSTER_LOG": "debug"}).stderr

        logs = [read(flags), read(["-f", "merged.yaml"])]

    ours, expected = (sorted(set(LOGGED_SETTINGS.findall(log))) for log in logs)
    if ours and ours == expected:
        return "same"

    texts = "".join(f"# {name}\n{text}" for name, text in files.items())
    said = [line for line in logs[0].splitlines() if not line.startswith("cluster-debug[")]
    print(f"seed {seed}:\n{texts}# merged\n{theirs.stdout}", *said, *ours, *expected, sep="\n", file=sys.stderr)
    return DISAGREEMENT


def merge(options: Namespace) -> None:
    projects = options.seeds or 500
    with ThreadPoolExecutor(options.parallel) as pool:
        counts = Counter(pool.map(partial(compare, find_compose()), range(projects)))

    value = ", ".join(f"{name}: {counts[name]}" for name in ["same", "Compose refuses", DISAGREEMENT])
    what = f"{projects} projects of several Compose files, beside docker-compose config"
    report("merge", what, value, "no disagreement", counts[DISAGREEMENT] == 0, counts=counts)
