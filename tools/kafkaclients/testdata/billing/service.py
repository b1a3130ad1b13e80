"""Charges each payment once. The argument early-commit or not-idempotent plants that bug."""

import os
import sqlite3
import sys
import time

from confluent_kafka import Consumer


def charge(database: sqlite3.Connection, payment: str, *, idempotent: bool) -> None:
    time.sleep(0.05)  # the bank's response time
    with database:
        known = database.execute("SELECT 1 FROM charges WHERE payment = ?", [payment]).fetchone()
        if not known or not idempotent:
            database.execute("INSERT INTO charges VALUES (?)", [payment])


def main(bug: str) -> None:
    if bug not in ("none", "early-commit", "not-idempotent"):
        sys.exit(f"unknown bug {bug}")
    database = sqlite3.connect(os.environ["TAPEDECK_SIM_DIR"] + "/bank.db")
    database.execute("CREATE TABLE IF NOT EXISTS charges (payment TEXT)")
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            # After each crash, the group waits this long for the dead member.
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
        }
    )
    consumer.subscribe(["payments"])
    while True:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        # A commit that fails ends the process, which then starts again at the last committed offset.
        if bug == "early-commit":
            consumer.commit(message=message, asynchronous=False)
        charge(database, (message.value() or b"").decode(), idempotent=bug != "not-idempotent")
        if bug != "early-commit":
            consumer.commit(message=message, asynchronous=False)


main(sys.argv[1] if len(sys.argv) > 1 else "none")
