"""Generates the history of a correct store for each model of `check`, and writes it in each format.

Operations run in rounds. All clients invoke one, these take effect in random order, and then all complete. The history
ends with two rounds in which every key is read, because the weaker properties need final reads as evidence.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random
from typing import Any

CALLS = {
    "register": ["read", "write"],
    "kv": ["read", "read", "write", "write", "delete"],
    "cas": ["read", "read", "write", "cas", "delete"],
    "append": ["read", "append"],
    "set": ["read", "add"],
}


@dataclass(frozen=True)
class Event:
    process: int
    type: str
    f: str
    key: int
    value: Any


def apply(store: dict[int, Any], call: str, key: int, unique: int) -> Any:
    """Executes a call, and returns the value of its completion."""
    old = store.get(key)
    match call:
        case "write":
            store[key] = unique
            return unique
        case "cas":
            store[key] = unique
            return [old, unique]
        case "append":
            store[key] = f"{old or ''}{unique} "
            return f"{unique} "
        case "add":
            store[key] = [*(old or []), unique]
            return unique
        case "delete":
            store[key] = None
            return None
        case _:
            return old


def history(random: Random, count: int, keys: int, model: str = "register", clients: int = 5) -> list[Event]:
    """Returns the events of `count` operations."""
    final_reads = [("read", key) for key in range(keys) for _ in range(2)]
    workload = [(random.choice(CALLS[model]), random.randrange(keys)) for _ in range(count - len(final_reads))]

    store: dict[int, Any] = {}
    events: list[Event] = []
    for calls in [*rounds(workload, clients), *rounds(final_reads, clients)]:
        done = []
        for process, (call, key) in zip(random.sample(range(clients), len(calls)), calls, strict=True):
            value = apply(store, call, key, len(events) + process + 1)
            done.append(Event(process, "ok", call, key, value))

        events += [invocation(event) for event in random.sample(done, len(done))]
        events += random.sample(done, len(done))
    return events


def rounds(calls: list[tuple[str, int]], clients: int) -> Iterator[list[tuple[str, int]]]:
    return (calls[start : start + clients] for start in range(0, len(calls), clients))


def invocation(done: Event) -> Event:
    return Event(done.process, "invoke", done.f, done.key, None if done.f == "read" else done.value)


def with_stale_read(events: list[Event]) -> list[Event]:
    """Appends a read of the first value that was written."""
    write = next(event for event in events if event.f == "write")
    read = Event(write.process, "ok", "read", write.key, write.value)
    return [*events, invocation(read), read]


def as_lines(events: list[Event]) -> str:
    return "".join(json.dumps(vars(event)) + "\n" for event in events)


def as_array(events: list[Event]) -> str:
    return json.dumps([vars(event) for event in events])


def jepsen_pair(event: Event) -> str:
    return f"[{event.key} {'nil' if event.value is None else event.value}]"


def as_edn(events: list[Event]) -> str:
    return "".join(f"{{:process {one.process}, :type :{one.type}, :f :{one.f}, :value {jepsen_pair(one)}}}\n" for one in events)


def as_columns(events: list[Event]) -> str:
    return "".join(f"{one.process}\t:{one.type}\t:{one.f}\t{jepsen_pair(one)}\n" for one in events)


def as_log(events: list[Event]) -> str:
    return "".join(f"INFO  jepsen.util - {line}\n" for line in as_columns(events).splitlines())


# The formats of Jepsen take only the model `register`.
FORMATS: dict[str, Callable[[list[Event]], str]] = {
    "history.jsonl": as_lines,
    "history.json": as_array,
    "history.edn": as_edn,
    "history.txt": as_columns,
    "jepsen.log": as_log,
}
