"""Many keys, large values and many requests, on each kind of store."""

import json
from functools import partial

from scaling import inputs
from scaling.trial import Case, Server, Trial, expect, expect_in

# With this timeout, a busy machine causes no election.
CALM = "--election-timeout 3s"
WAIT_EQUAL = "wait equal --timeout 80s"


def import_keys(trial: Trial) -> inputs.Pairs:
    data = inputs.pairs(trial.random, trial.size)
    trial.write("keys.jsonl", inputs.as_lines(data))

    with trial.step("import"):
        expect_in(trial.cluster("import keys.jsonl"), f"{trial.size:,} keys")
    return data


def expect_key(trial: Trial, data: inputs.Pairs, flags: str = "") -> None:
    """Reads the key that was written last."""
    key = next(reversed(data))
    expect("the last value", trial.cluster(f"get {key} {flags}").strip(), data[key])


def listed_keys(server: Server, path: str, field: str = "keys") -> int:
    page = server.get(f"{path}?values=yes")
    count = len(page[field])
    while page["next"]:
        page = server.get(f"{path}?values=yes&after={page['next']}")
        count += len(page[field])
    return count


def read_keys(trial: Trial, data: inputs.Pairs) -> None:
    """The commands that every store offers."""
    with trial.step("wait equal"):
        trial.cluster(WAIT_EQUAL)
        expect_key(trial, data, "--from follower")

    for line in ("export", "export --from follower --prefix user", "keys"):
        with trial.step(line):
            expect("lines", trial.cluster(line).count("\n"), trial.size)

    with trial.step("status"):
        expect_in(trial.cluster("status"), "node-3")


def catch_up(trial: Trial, data: inputs.Pairs) -> None:
    trial.cluster("kill node-3 --wipe")
    with trial.step("revive after kill --wipe"):
        trial.cluster("revive node-3 --wait --timeout 80s")
        trial.cluster(WAIT_EQUAL)
        expect_key(trial, data, "--from node-3")


def keys_in_memory(trial: Trial) -> None:
    trial.up(CALM)
    data = import_keys(trial)
    read_keys(trial, data)

    with trial.step("status --entries"):
        expect_in(trial.cluster("status --entries"), "user-")
    with trial.step("GET /keys"):
        expect("keys", listed_keys(trial.leader(), "/keys"), trial.size)
    with trial.step("GET /status"):
        expect_in(trial.leader().send("GET", "/status"), str(trial.size))
    for path in ("/api/status", "/metrics"):
        with trial.step(f"GET {path}"):
            expect_in(trial.control().send("GET", path), str(trial.size))

    catch_up(trial, data)
    with trial.step("stop"):
        trial.cluster("stop")
        expect("running clusters", trial.states(), [])
    with trial.step("start"):
        trial.cluster("start")
        expect_key(trial, data)


def keys_on_disk(trial: Trial) -> None:
    trial.up("--raft --data-dir data --election-timeout 1s")
    data = import_keys(trial)
    read_keys(trial, data)
    catch_up(trial, data)

    with trial.step("add"):
        trial.cluster("add")
        trial.cluster(WAIT_EQUAL)
        expect_key(trial, data, "--from node-4")

    trial.cluster("down")
    with trial.step("up --data-dir"):
        trial.up("--data-dir data")
        expect_key(trial, data, "--consistency linearizable")


def keys_in_sites(trial: Trial) -> None:
    trial.up(f"--leaders 2 {CALM}")
    data = import_keys(trial)
    read_keys(trial, data)
    catch_up(trial, data)


def keys_in_external_store(flags: str, trial: Trial) -> None:
    trial.up(flags)
    read_keys(trial, import_keys(trial))

    with trial.step("GET /api/nodes/ID/keys"):
        expect("keys", listed_keys(trial.control(), "/api/nodes/node-1/keys", "entries"), trial.size)


def import_formats(trial: Trial) -> None:
    """A single node leaves more of the time to the parser."""
    trial.up("--nodes 1")
    data = inputs.pairs(trial.random, trial.size)

    for name, encode in inputs.IMPORT_FORMATS.items():
        trial.write(f"keys.{name}", encode(data))
        with trial.step(f"import --format {name}"):
            expect_in(trial.cluster(f"import - --format {name}", stdin=f"keys.{name}"), f"{trial.size:,} keys")


def large_value(flags: str, trial: Trial) -> None:
    trial.up(flags)
    value = inputs.document(trial.random, trial.size * 1000)
    trial.write("value.json", value)

    with trial.step("put"):
        trial.cluster("put big - --timeout 60s", stdin="value.json")
        trial.cluster(WAIT_EQUAL)
    with trial.step("get"):
        expect("the value", trial.cluster("get big").strip(), value)
    with trial.step("export"):
        trial.cluster("export big.jsonl")
        expect_in(trial.read("big.jsonl"), value[-25:-4])
    with trial.step("delete"):
        trial.cluster("delete big")
        trial.cluster("get big", exit_code=1)
    with trial.step("import"):
        expect_in(trial.cluster("import big.jsonl"), "1 key")
        trial.cluster(WAIT_EQUAL)

    # The control API passes requests on only to an external store.
    if "--engine" in flags:
        with trial.step("PUT and GET /api/nodes/ID/key"):
            write_and_read(trial.control(), gateway_path(trial, "other"), value)
    else:
        with trial.step("PUT and GET /key"):
            write_and_read(trial.leader(), "/key/other", value)


def gateway_path(trial: Trial, key: str) -> str:
    leader = trial.control().get("/api/status")["leader"]
    return f"/api/nodes/{leader}/key/{key}"


def write_and_read(server: Server, path: str, value: str, headers: dict[str, str] | None = None) -> None:
    server.send("PUT", path, value, headers)
    expect_in(server.send("GET", path), value)


def requests(trial: Trial) -> None:
    trial.up("--raft --election-timeout 1s")
    data = inputs.pairs(trial.random, trial.size)
    leader = trial.leader()

    with trial.step("PUT and GET /key"):
        for key, value in data.items():
            write_and_read(leader, f"/key/{key}", json.dumps(value), {"Idempotency-Key": key})

    with trial.step("DELETE /key"):
        for key in data:
            leader.send("DELETE", f"/key/{key}")
        expect("keys", listed_keys(leader, "/keys"), 0)


def gateway_requests(trial: Trial) -> None:
    trial.up("--engine redis")
    control = trial.control()
    prefix = gateway_path(trial, "")

    with trial.step("PUT and GET /api/nodes/ID/key"):
        for key, value in inputs.pairs(trial.random, trial.size).items():
            write_and_read(control, prefix + key, json.dumps(value))


def lost_writes(trial: Trial) -> None:
    trial.up(CALM)
    trial.cluster("link all --only replicate --loss 100%")
    trial.cluster("link all --only snapshots --loss 100%")
    data = import_keys(trial)

    with trial.step("kill --wipe"):
        trial.cluster("kill leader --wipe")
        expect_in(trial.cluster("status --json"), str(trial.size))
    with trial.step("lost"):
        expect_in(trial.cluster("lost"), f"{trial.size:,}")
    with trial.step("lost KEY"):
        key = next(reversed(data))
        expect_in(trial.cluster(f"lost {key}"), key)
    with trial.step("GET /api/lost"):
        expect_in(trial.control().send("GET", "/api/lost"), str(trial.size))


CASES = [
    Case("keys", 10_000, "keys", keys_in_memory),
    Case("keys-raft", 4_000, "keys", keys_on_disk),
    Case("keys-sites", 3_000, "keys", keys_in_sites),
    Case("keys-redis", 10_000, "keys", partial(keys_in_external_store, "--engine redis")),
    Case("keys-etcd", 3_000, "keys", partial(keys_in_external_store, "--engine etcd --set election-timeout=1000")),
    Case("keys-exec", 300, "keys", partial(keys_in_external_store, f"--exec 'cluster node {CALM}'")),
    Case("import", 1_000, "keys", import_formats),
    Case("value", 3_000, "kB", partial(large_value, f"--max-value 32MiB {CALM}")),
    Case("value-redis", 1_000, "kB", partial(large_value, "--engine redis")),
    Case("requests", 300, "keys", requests),
    Case("requests-redis", 150, "keys", gateway_requests),
    Case("lost", 2_000, "lost writes", lost_writes),
]
