"""What `up --engine etcd` costs beside members that are started by hand, and the memory of export and import."""

import argparse
import filecmp
import http.client
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import etcd
import h2load
import kit

# These modules have no type hints.
tools: Any = kit
Etcd: Any = etcd.Etcd

START_SECONDS = 60


@contextmanager
def running(cluster: Any) -> Iterator[Any]:
    try:
        yield cluster
    finally:
        cluster.end()


def through_proxy() -> Any:
    tools.installed("etcd", "etcd-server")
    return tools.Up(3, "--engine", "etcd")


def put(address: str) -> int:
    """Writes one key, and returns the new revision."""
    connection = http.client.HTTPConnection(address, timeout=10)
    try:
        connection.request("POST", "/v3/kv/put", body='{"key":"aw==","value":"dg=="}')
        return int(json.load(connection.getresponse())["header"]["revision"])
    finally:
        connection.close()


def put_rate(address: str, in_flight: int, seconds: int) -> h2load.Load:
    # A put shows the revision, and adds one write to thousands.
    return h2load.put_over_grpc(address, seconds, in_flight, lambda: put(address))


def ratio(found: dict[str, Any]) -> str:
    return f"{found['ratio']:.2f} ({found['ratios'][0]:.2f} to {found['ratios'][-1]:.2f})"


def proxy(options: argparse.Namespace) -> None:
    """Each run has a new cluster and the machine to itself. Both the client and the peers pass the proxy."""

    def compare(in_flight: int) -> None:
        def ours() -> h2load.Load:
            with running(through_proxy()) as up:
                return put_rate(up.settle(), in_flight, options.seconds)

        def direct() -> h2load.Load:
            with running(Etcd(None)) as members:
                return put_rate(members.leader, in_flight, options.seconds)

        found = tools.pairs(ours, direct, options.pairs)
        value = f"{found['ours']:,.0f}/s beside {found['other']:,.0f}/s: {ratio(found)}"
        what = f"etcd's puts through the proxy, {in_flight} in flight"
        tools.report("proxy", what, value, "0.8 of direct", found["ratio"] >= 0.8, **found)

    for in_flight in (1, 32, 128):
        compare(in_flight)


def first_put(address: str, started: float) -> tuple[float, None]:
    while time.perf_counter() - started < START_SECONDS:
        with suppress(OSError, KeyError, ValueError, http.client.HTTPException):
            put(address)
            return time.perf_counter() - started, None
        time.sleep(0.005)
    raise TimeoutError(f"{address} took no put")


class StartingEtcd(Etcd):  # type: ignore[misc]
    """Does not look for the leader, whose slow polling would count against etcd."""

    def find_leader(self) -> None:
        return None


def boot(options: argparse.Namespace) -> None:
    def ours() -> tuple[float, None]:
        with running(through_proxy()) as up:
            return first_put(up.nodes[0], up.started)

    def by_hand() -> tuple[float, None]:
        started = time.perf_counter()
        with running(StartingEtcd(None)) as members:
            return first_put(members.addresses[0], started)

    found = tools.pairs(ours, by_hand, options.runs)
    value = f"{found['ours']:.2f} s beside {found['other']:.2f} s: {ratio(found)}"
    what, asked = "`up --engine etcd` to the first put", "under 0.5 of three members with defaults"
    tools.report("boot", what, value, asked, found["ratio"] < 0.5, **found)


def measure(up: Any, *arguments: str) -> tuple[float, float]:
    """Returns the seconds and the peak memory in MiB of a command."""
    command = ["time", "-f", "%e %M", kit.CLUSTER, "-q", *arguments]
    ended = subprocess.run(command, env=up.env, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    seconds, kibibytes = ended.stderr.split()[-2:]
    return float(seconds), int(kibibytes) / 1024


def export(options: argparse.Namespace) -> None:
    """The file is larger than the goal, so a command that held all keys would miss it."""
    tools.installed("time", "time")
    keys = 20_000 if options.quick else 1_000_000
    with tempfile.TemporaryDirectory() as folder:
        given, exported = (os.path.join(folder, name) for name in ("given", "exported"))
        with open(given, "w") as file:
            file.writelines(f'{{"key":"user/{n:07}","value":"v{n:099}"}}\n' for n in range(keys))
        for store in ("built-in", "etcd"):
            with running(through_proxy() if store == "etcd" else tools.Up(3, "--raft")) as up:
                found = {"import": measure(up, "import", given), "export": measure(up, "export", exported)}
            assert filecmp.cmp(given, exported, shallow=False), f"{store} returned other keys"
            value = "; ".join(f"{name} {memory:.0f} MiB, {seconds:.1f} s" for name, (seconds, memory) in found.items())
            met = all(memory < 100 for _, memory in found.values())
            tools.report("export", f"import and export of {keys:,} keys, {store}", value, "under 100 MiB", met)
