"""Runs the scenario of clients_test.go with the official Python client and prints each delivery."""

import os
import queue
import re
import sys

from google.cloud import pubsub_v1

PROJECT = "projects/shop"
ORDERS, DEAD = f"{PROJECT}/topics/orders", f"{PROJECT}/topics/dead"
BILLING, AUDIT, MARKER = (f"{PROJECT}/subscriptions/{name}" for name in ("billing", "audit", "marker"))
SNAPSHOT = f"{PROJECT}/snapshots/checkpoint"


def publish(publisher, start):
    """Publishes 30 numbered messages over three ordering keys."""
    futures = [publisher.publish(ORDERS, str(n).encode(), ordering_key=f"k{n % 3}") for n in range(start, start + 30)]
    for future in futures:
        future.result()


def subscribe(subscriber, name):
    """Opens a stream and returns its future and the queue of its deliveries."""
    deliveries = queue.Queue()

    def handle(message):
        deliveries.put(message)
        if name == BILLING and message.data == b"poison":
            message.nack()
        else:
            message.ack()

    return subscriber.subscribe(name, handle, await_callbacks_on_shutdown=True), deliveries


def report(deliveries, phase, count):
    """Prints the next deliveries and returns their earliest publish time."""
    times = []
    for _ in range(count):
        message = deliveries.get()
        print(phase, message.ordering_key, message.data.decode())
        times.append(message.publish_time)
    return min(times)


def main():
    """Runs the scenario."""
    endpoint = os.environ.get("PUBSUB_EMULATOR_HOST", "")
    if not re.fullmatch(r"127\.0\.0\.1:\d+", endpoint) or os.environ.get("NO_GCE_CHECK") != "true":
        sys.exit("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT, and NO_GCE_CHECK must be true")

    options = pubsub_v1.types.PublisherOptions(enable_message_ordering=True)
    publisher = pubsub_v1.PublisherClient(publisher_options=options)
    subscriber = pubsub_v1.SubscriberClient()
    publisher.create_topic(name=ORDERS)
    publisher.create_topic(name=DEAD)
    subscriber.create_subscription(name=AUDIT, topic=DEAD)
    subscriber.create_subscription(
        {
            "name": BILLING,
            "topic": ORDERS,
            "enable_message_ordering": True,
            "retain_acked_messages": True,
            "dead_letter_policy": {"dead_letter_topic": DEAD, "max_delivery_attempts": 5},
        }
    )
    billing, deliveries = subscribe(subscriber, BILLING)
    audit, dead_letters = subscribe(subscriber, AUDIT)

    publish(publisher, 0)
    report(deliveries, "live", 30)
    if os.environ.get("SCENARIO_PAUSE"):  # see recovery_test.go
        dead_letters.get()
    publish(publisher, 30)
    second_batch = report(deliveries, "live", 30)
    subscriber.create_subscription(name=MARKER, topic=ORDERS)
    subscriber.create_snapshot(name=SNAPSHOT, subscription=MARKER)
    publish(publisher, 60)
    report(deliveries, "live", 30)

    subscriber.seek({"subscription": BILLING, "time": second_batch})
    report(deliveries, "time", 60)
    subscriber.seek({"subscription": BILLING, "snapshot": SNAPSHOT})
    report(deliveries, "snapshot", 30)

    publisher.publish(ORDERS, b"poison", ordering_key="k0", origin="test").result()
    for _ in range(5):
        message = deliveries.get()
        print("nack", message.data.decode(), message.delivery_attempt)
    message = dead_letters.get()
    count = message.attributes["CloudPubSubDeadLetterSourceDeliveryCount"]
    print("dead", message.data.decode(), message.attributes["origin"], count)

    for stream in (billing, audit):
        stream.cancel()
        stream.result()
    subscriber.close()


if __name__ == "__main__":
    main()
