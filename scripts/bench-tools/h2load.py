"""Load from h2load, which speaks both HTTP/1.1 (our nodes) and gRPC (etcd). It sends one body, so all writes go to one key."""

import subprocess
import tempfile
from collections.abc import Callable

from kit import installed, value

Load = tuple[float, dict[str, str]]
"""Writes per second, and latencies by percentile in the form that wrk prints."""


def put(address: str, seconds: int, in_flight: int, written: Callable[[], int]) -> Load:
    """Writes to one of our nodes, with a connection for each request in flight."""
    flags = ["--h1", f"-c{in_flight}", "-H", ":method: PUT", f"http://{address}/key/k"]
    return run(flags, value(1).encode(), seconds, written)


def put_over_grpc(address: str, seconds: int, in_flight: int, written: Callable[[], int]) -> Load:
    """Writes to etcd as its clients do, with all requests on one connection."""
    request = field(1, b"k") + field(2, value(1).encode())
    body = b"\0" + len(request).to_bytes(4, "big") + request
    headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"]
    return run(["-c1", f"-m{in_flight}", *headers, f"http://{address}/etcdserverpb.KV/Put"], body, seconds, written)


def field(number: int, content: bytes) -> bytes:
    """Encodes a field of bytes as Protocol Buffers do."""
    head, length = bytearray([number << 3 | 2]), len(content)
    while length > 0x7F:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes(head) + bytes([length]) + content


def run(flags: list[str], body: bytes, seconds: int, written: Callable[[], int]) -> Load:
    """The store counts the writes, because an error of gRPC has status 200 too."""
    installed("h2load", "nghttp2-client")
    # A log on the disk would compete with the syncs of the store.
    with tempfile.NamedTemporaryFile() as data, tempfile.NamedTemporaryFile("r", dir="/dev/shm") as log:
        data.write(body)
        data.flush()
        before = written()
        command = ["h2load", f"-D{seconds}", "-d", data.name, f"--log-file={log.name}", *flags]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        count = written() - before
        micros = sorted(int(line.split()[2]) for line in log)
    assert count >= len(micros) > 0, f"{len(micros)} answers, but only {count} writes"
    return count / seconds, {str(share): f"{micros[len(micros) * share // 100]}us" for share in (50, 99)}
