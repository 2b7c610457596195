"""The row `storage`: the mounts that `cluster` reads from seeded Compose files, beside those of `docker-compose config`.

`config` needs no engine. `cluster compose up` reads the file before it finds that a service is unknown, so it starts
nothing, and its debug log has the mounts.
"""

import json
import os
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from argparse import Namespace
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from kit import CLUSTER, report
from storage_files import VARIABLES, Generator

LOGGED_MOUNT = re.compile(r"the file asks for a mount .*?mount=(\{.*\})")
# Each of these notes names a difference that cannot change a file of the user.
HARMLESS = [
    "Docker refuses",
    "the empty `",
    "warning: unused volume",
    "is no map, so it declares nothing",
    "accepts only in quotes",
]
DRIVE = "a drive of Windows"
# `config` accepts these mounts, and we warn that we read them in another way.
OF_ENGINE = re.compile(r"Docker refuses this: (its target|its `type`|two mounts|a tmpfs has no|it has no `source`|it names no)")
DISAGREEMENT = "disagree"

Settings = dict[str, Any]


class Mount(NamedTuple):
    kind: str
    source: str
    target: str
    read_only: bool
    nocopy: bool


def is_tmpfs_volume(item: Settings, config: Settings) -> bool:
    """A volume that is declared as a tmpfs is one, unless several mounts share it."""
    items = config["services"]["app"].get("volumes", [])
    mounts = [other for other in items if other["type"] == "volume" and other.get("source") == item.get("source")]
    declared = config.get("volumes", {}).get(item.get("source"), {})

    return mounts == [item] and declared.get("driver_opts", {}).get("type") == "tmpfs"


def mount_of_item(item: Settings, config: Settings) -> Mount:
    kind, source = item["type"], item.get("source", "")
    if kind == "bind":
        source = posixpath.normpath(source)
    elif is_tmpfs_volume(item, config):
        kind, source = "tmpfs", ""
    elif kind == "volume" and not source:
        kind = "anonymous"
    elif kind == "volume":
        declared = config["volumes"][source]
        kind = "external" if declared.get("external") else "volume"
        # We keep the volumes of each project apart, so their names need no prefix.
        if declared.get("name", "") not in ("", f"shop_{source}"):
            source = declared["name"]

    nocopy = item["type"] == "volume" and item.get("volume", {}).get("nocopy", False)
    return Mount(kind, source, posixpath.normpath(item.get("target", "")), item.get("read_only", False), nocopy)


def mount_of_tmpfs(line: str) -> Mount:
    target, _, options = line.partition(":")
    return Mount("tmpfs", "", posixpath.normpath(target), "ro" in options.split(","), False)


def mounts_of(config: Settings) -> list[Mount]:
    service = config["services"]["app"]
    mounts = [mount_of_item(item, config) for item in service.get("volumes", [])]
    return sorted(mounts + [mount_of_tmpfs(line) for line in service.get("tmpfs", [])])


def other_settings(config: Settings) -> list[tuple[str, Any]]:
    """Returns the settings that a `Mount` lacks. A note must name each one, by its key or by its value."""
    service = config["services"]["app"]
    found = [("read_only", service.get("read_only"))]
    for line in service.get("tmpfs", []):
        found += [(option, option) for option in line.partition(":")[2].split(",") if option not in ("ro", "rw")]

    for item in service.get("volumes", []):
        found.append(("consistency", item.get("consistency")))
        for section in ("bind", "volume", "tmpfs"):
            found += item.get(section, {}).items()
        declared = config.get("volumes", {}).get(item.get("source"), {})
        found += [pair for pair in declared.items() if pair[0] != "driver_opts" or not is_tmpfs_volume(item, config)]

    honoured = ("create_host_path", "external", "name", "nocopy")
    return [(key, value) for key, value in found if value and value != "local" and key not in honoured]


def judge(theirs: subprocess.CompletedProcess[str], ours: subprocess.CompletedProcess[str]) -> str:
    lines = ours.stderr.splitlines()
    said = "\n".join(line for line in lines if not line.startswith("cluster-debug["))
    if "no such service" not in said:
        if ours.returncode != 2:
            return DISAGREEMENT
        return "both refuse" if theirs.returncode else "only we refuse"
    if theirs.returncode:
        return "noted" if any(note in said for note in HARMLESS) else DISAGREEMENT

    config = json.loads(theirs.stdout)
    mounts = sorted(Mount(**json.loads(text)) for text in LOGGED_MOUNT.findall(ours.stderr))
    if mounts != mounts_of(config):
        return "noted" if DRIVE in said or OF_ENGINE.search(said) else DISAGREEMENT

    others = other_settings(config)
    ignored = "".join(line for line in lines if line.startswith(("note: ignored", "warning: service")))
    if not all(key in ignored or f"mode {value}" in ignored for key, value in others):
        return DISAGREEMENT
    return "noted" if others else "same"


def compare(compose: str, seed: int) -> str:
    text = Generator(seed).file()
    with tempfile.TemporaryDirectory() as scratch:
        home = Path(scratch).resolve()
        folder = home / "shop"
        (folder / "present").mkdir(parents=True)
        (folder / "compose.yaml").write_text(text, encoding="utf-8")
        (folder / "Dockerfile").write_text('FROM alpine\nCMD ["sleep", "1"]\n', encoding="utf-8")

        env = VARIABLES | {"PATH": os.environ["PATH"], "HOME": str(home), "XDG_RUNTIME_DIR": str(home), "PWD": str(folder)}
        run = partial(subprocess.run, cwd=folder, capture_output=True, text=True, check=False)
        theirs = run([compose, "config", "--format", "json"], env=env)
        ours = run([CLUSTER, "compose", "--network", "shared", "up", "-d", "nobody"], env=env | {"CLUSTER_LOG": "debug"})

    outcome = judge(theirs, ours)
    if outcome == DISAGREEMENT:
        print(f"seed {seed}:\n{text}{theirs.stdout}{theirs.stderr}{ours.stderr}", file=sys.stderr)
    return outcome


def find_compose() -> str:
    compose = shutil.which(os.environ.get("DOCKER_COMPOSE", "docker-compose"))
    if not compose:
        sys.exit("this row needs docker-compose of conda-forge, in PATH or in the variable DOCKER_COMPOSE")
    return compose


def storage(options: Namespace) -> None:
    files = options.seeds or 500
    with ThreadPoolExecutor(options.parallel) as pool:
        counts = Counter(pool.map(partial(compare, find_compose()), range(files)))

    value = ", ".join(f"{name}: {counts[name]}" for name in ["same", "noted", "both refuse", "only we refuse", DISAGREEMENT])
    what = f"the mounts of {files} Compose files, beside docker-compose config"
    report("storage", what, value, "no disagreement", counts[DISAGREEMENT] == 0, counts=counts)
