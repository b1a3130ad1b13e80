"""Runs the client of exactly_once_test.go with the official Python library."""

import os
import queue
import re
import sys

from google.cloud import pubsub_v1

BILLING = "projects/shop/subscriptions/billing"
MESSAGES = 120


def main():
    """Acks an outdated and a current delivery of each message."""
    endpoint = os.environ.get("PUBSUB_EMULATOR_HOST", "")
    if not re.fullmatch(r"127\.0\.0\.1:\d+", endpoint) or os.environ.get("NO_GCE_CHECK") != "true":
        sys.exit("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT, and NO_GCE_CHECK must be true")
    subscriber, deliveries = pubsub_v1.SubscriberClient(), queue.Queue()
    stream = subscriber.subscribe(BILLING, deliveries.put, await_callbacks_on_shutdown=True)
    old = [deliveries.get() for _ in range(MESSAGES)]
    subscriber.seek({"subscription": BILLING, "time": {"seconds": 1}})
    new = [deliveries.get() for _ in range(MESSAGES)]

    results = []
    for outdated, current in zip(old, new, strict=True):
        results += [("old", outdated.ack_with_response()), ("new", current.ack_with_response())]
    for name, result in results:
        if result.exception() is None:
            print(name)

    stream.cancel()
    stream.result()
    subscriber.close()


if __name__ == "__main__":
    main()
