"""Increments a counter ROUNDS times, and checks it. It is correct unless MISTAKE names one of mistakes.toml."""

import http.client
import json
import os
import sys
import time

MISTAKE = os.environ.get("MISTAKE")
URLS = os.environ["CLUSTER_URLS"].split(",")
PATIENCE = float(os.environ.get("PATIENCE", "20"))
TIMEOUT = None if MISTAKE == "no-timeout" else float(os.environ.get("TIMEOUT", "0.5"))
NO_ANSWER = (TimeoutError, ConnectionRefusedError) if MISTAKE == "reset-is-fatal" else (OSError, http.client.HTTPException)


class Client:
    def __init__(self):
        self.url = URLS[0]

    def send(self, method, path, body, headers):
        """Returns the status, which is None without an answer, the body and the version."""
        connection = http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=TIMEOUT)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, json.load(response), response.getheader("ETag")
        except NO_ANSWER as error:
            return None, {"error": error}, None
        finally:
            connection.close()

    def attempts(self, method, path, body=None, headers=dict):
        deadline, count = time.monotonic() + PATIENCE, 0
        while time.monotonic() < deadline and not (MISTAKE == "gives-up-during-election" and count == 3):
            status, answer, version = self.send(method, path, body, headers())
            count += 1
            if status in (None, 503, 504) and MISTAKE != "keeps-old-leader":
                following = URLS[(URLS.index(self.url) + 1) % len(URLS)]
                is_expected = status == 503 and MISTAKE == "every-503-names-a-leader"
                self.url = answer["leaderUrl"] if is_expected else answer.get("leaderUrl", following)
            yield status, answer, version
            if MISTAKE != "gives-up-during-election":
                time.sleep(0.05)
        sys.exit(f"gave up on {method} {path}")

    def read(self):
        for status, answer, version in self.attempts("GET", "/key/n?consistency=linearizable"):
            if status == 200:
                return answer["value"], version
            if status == 404 or MISTAKE == "error-is-missing-key":
                return 0, None

    def increment(self):
        """Returns whether the counter has grown."""
        value, version = self.read()
        condition = {"If-Match": version} if version else {"If-None-Match": "*"}
        key = os.urandom(8).hex()

        def headers():
            return condition | {"Idempotency-Key": os.urandom(8).hex() if MISTAKE == "new-key-for-each-attempt" else key}

        for status, answer, _ in self.attempts("PUT", "/key/n", str(value + 1), headers):
            is_unknown = status in (None, 504)
            if status == 200 or (is_unknown and MISTAKE == "unknown-is-success"):
                return True
            if status == 412 or (is_unknown and MISTAKE == "repeats-unknown-write"):
                return self.increment()
            if isinstance(answer["error"], TimeoutError) and MISTAKE == "timeout-is-failure":
                return False


client = Client()
counted = sum(client.increment() for _ in range(int(os.environ.get("ROUNDS", "1"))))
found, _ = client.read()
if found != counted:
    sys.exit(f"n is {found} after {counted} increments")
