"""A second client, to compare with `cluster load`. It uses only the HTTP routes of the nodes.

Each write has a thread and a key of its own, so no write waits for another. It tries the nodes in turn until one
acknowledges it, and then reads the key at the next node.
"""
import http.client
import itertools
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus


@dataclass(frozen=True)
class Write:
    """An acknowledged write. Its times are in seconds."""

    key: str
    sent: float
    acknowledged: float
    read_was_stale: bool


def status_of(node: str, method: str, key: str, body: str | None = None) -> int | None:
    """Returns None if the node gives no answer."""
    with closing(http.client.HTTPConnection(node, timeout=2)) as connection:
        try:
            connection.request(method, f"/key/{key}", body)
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return None


def lacks(node: str, key: str) -> bool:
    return status_of(node, "GET", key) == HTTPStatus.NOT_FOUND


def write(nodes: list[str], key: str) -> Write | None:
    for node, next_node in itertools.pairwise([*nodes, nodes[0]]):
        sent = time.monotonic()
        if status_of(node, "PUT", key, "1") == HTTPStatus.OK:
            acknowledged = time.monotonic()
            return Write(key, sent, acknowledged, lacks(next_node, key))

    return None


def write_steadily(nodes: list[str], rate: int, seconds: int) -> list[Write]:
    began = time.monotonic()
    count = rate * seconds
    attempts = []
    with ThreadPoolExecutor(count) as threads:
        for number in range(count):
            due = began + number / rate
            time.sleep(max(0, due - time.monotonic()))
            attempts.append(threads.submit(write, nodes, f"witness-{began}-{number}"))

    outcomes = [attempt.result() for attempt in attempts]
    return [outcome for outcome in outcomes if outcome]


def median_ms(writes: list[Write]) -> float:
    return 1000 * statistics.median(write.acknowledged - write.sent for write in writes)


def outage_ms(writes: list[Write]) -> float:
    """The longest time between two acknowledgements."""
    times = sorted(write.acknowledged for write in writes)
    return 1000 * max(later - earlier for earlier, later in itertools.pairwise(times))
