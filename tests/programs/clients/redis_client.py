"""Increments a counter twice through redis-py, with Sentinel and retries, and checks it.

The optional argument is the timeout in seconds. The default is long, so that a busy machine causes no retries.
"""

import os
import sys
from urllib.parse import urlsplit

from redis.backoff import ConstantBackoff
from redis.exceptions import ConnectionError, TimeoutError
from redis.retry import Retry
from redis.sentinel import Sentinel

timeout = float(sys.argv[1]) if len(sys.argv) > 1 else 30
addresses = [urlsplit(url) for url in os.environ["CLUSTER_SENTINEL_URLS"].split(",")]
sentinel = Sentinel([(url.hostname, url.port) for url in addresses], socket_timeout=timeout)
master = sentinel.master_for(
    "mymaster",
    socket_timeout=timeout,
    retry=Retry(ConstantBackoff(0.2), 60),
    retry_on_error=[ConnectionError, TimeoutError],
)
master.incr("n")
master.incr("n")
found = int(master.get("n") or 0)
if found != 2:
    sys.exit(f"n is {found} after 2 increments")
