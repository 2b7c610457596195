"""Generates keys with their values, and scenarios. The same random generator gives the same input."""

import base64
import json
from collections.abc import Callable
from random import Random

Pairs = dict[str, str]


def text(random: Random, length: int) -> str:
    """Begins with a letter, so that no reader takes it for a number."""
    return "v" + random.randbytes(length // 2).hex()[1:]


def pairs(random: Random, count: int, prefix: str = "user") -> Pairs:
    """The keys are in random order."""
    numbers = random.sample(range(10**9), count)
    return {f"{prefix}-{number}": text(random, random.randint(10, 60)) for number in numbers}


def document(random: Random, size: int) -> str:
    """Returns a JSON array of small objects, with about `size` bytes."""
    items = [{"id": random.randrange(10**5, 10**6), "tags": [text(random, 26)]} for _ in range(size // 52)]
    return json.dumps(items, separators=(",", ":"))


def as_lines(data: Pairs) -> str:
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in data.items())


def as_array(data: Pairs) -> str:
    return json.dumps([{"key": key, "value": value} for key, value in data.items()])


def as_csv(data: Pairs) -> str:
    return "key,value\n" + "".join(f"{key},{value}\n" for key, value in data.items())


def as_etcdctl(data: Pairs) -> str:
    def encoded(plain: str) -> str:
        return base64.b64encode(plain.encode()).decode()

    entries = [{"key": encoded(key), "version": 1, "value": encoded(value)} for key, value in data.items()]
    return json.dumps({"header": {"cluster_id": 1, "revision": 1}, "kvs": entries, "count": len(data)})


IMPORT_FORMATS: dict[str, Callable[[Pairs], str]] = {
    "lines": as_lines,
    "array": as_array,
    "object": json.dumps,
    "csv": as_csv,
    "etcd": as_etcdctl,
}

# Each list is one round of steps. `KEY` and `VALUE` are new in each round.
ROUNDS = {
    "keys": [
        'put = { key = "KEY", value = "VALUE" }',
        'get = { key = "KEY", expect = { value = "VALUE" } }',
    ],
    "one-key": [
        'put = { key = "k", value = "VALUE" }',
        'cas = { key = "k", from = "VALUE", value = "VALUE-2" }',
        'get = { key = "k", expect = { value = "VALUE-2" } }',
        'delete = { key = "k" }',
    ],
    "faults": [
        'link = { from = "leader", delay = "1ms" }\nname = "KEY"',
        'heal = "KEY"',
        'isolate = "follower"',
        "heal = true",
    ],
    "kills": [
        'kill = "node-3"',
        'put = { key = "KEY", value = "VALUE" }',
        'revive = "node-3"',
        "eventually = { up = 3 }",
    ],
    "conditions": [
        'put = { key = "KEY", value = "VALUE" }',
        'eventually = { key = "KEY", value = "VALUE", node = "all" }',
        'eventually = "equal"',
        "eventually = { leaders = 1 }",
    ],
    "timed-faults": [
        'link = { from = "leader", delay = "1ms" }\nfor = "50ms"',
        'put = { key = "KEY", value = "VALUE" }',
    ],
    "failovers": [
        'after = "equal"\nput = { key = "KEY", value = "VALUE" }',
        'after = "equal"\nkill = "leader"',
        'after = "leader"\nrevive = "all"',
    ],
    "always": [
        "always = { max-leaders = 1 }",
        'put = { key = "KEY", value = "VALUE" }',
        'always = { key = "KEY", value = "VALUE" }\nfor = "10ms"',
    ],
    "time": [
        'time = "step 20ms"',
        'put = { key = "KEY", value = "VALUE" }',
    ],
    "exercise": [
        'say = "We write KEY."\nput = { key = "KEY", value = "VALUE" }',
        'get = { key = "KEY", expect = { value = "VALUE" } }',
    ],
}


def scenario(random: Random, kind: str, count: int) -> str:
    """Returns a scenario with `count` steps. It waits for a leader, writes a key, and then repeats a round."""
    steps = ['after = "leader"\nput = { key = "first", value = 1 }']
    while len(steps) < count:
        key, value = text(random, 12), text(random, 20)
        steps += [step.replace("KEY", key).replace("VALUE", value) for step in ROUNDS[kind]]

    # With this timeout, a busy machine causes no election.
    header = f'name = "{kind}"\n[cluster]\nelection-timeout = "3s"\n'
    return header + "".join(f"[[step]]\n{step}\n" for step in steps[:count])
