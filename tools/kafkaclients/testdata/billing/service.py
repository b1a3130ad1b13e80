"""Charges each payment once. The argument early-commit or not-idempotent plants that bug."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer

# The file stands in for a database. It has one line per charge.
CHARGES = Path(os.environ["TAPEDECK_SIM_DIR"], "charges.txt")


def charge(payment: str, *, idempotent: bool) -> None:
    time.sleep(0.05)  # the bank's response time
    if idempotent and payment in CHARGES.read_text().splitlines():
        return
    with CHARGES.open("a") as charges:
        charges.write(payment + "\n")


def main(bug: str) -> None:
    if bug not in ("none", "early-commit", "not-idempotent"):
        sys.exit(f"unknown bug {bug}")
    CHARGES.touch()
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            # The client commits the stored offsets every five seconds. By default, poll stores them too early.
            "enable.auto.offset.store": False,
            # After each crash, the group waits this long for the dead member.
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            # If its first metadata request is lost, the client joins only after the next refresh.
            "topic.metadata.refresh.interval.ms": 10000,
        }
    )
    consumer.subscribe(["payments"])
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            print(message.error(), file=sys.stderr)
            continue
        if bug == "early-commit":
            consumer.commit(message=message, asynchronous=False)
        charge((message.value() or b"").decode(), idempotent=bug != "not-idempotent")
        consumer.store_offsets(message=message)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "none")
