"""Publishes payments under tapedeck-sim exec, and checks that the billing service charges each of them once."""

import argparse
import os
import sys
import time
from collections import Counter
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from confluent_kafka import KafkaError, KafkaException, Message, Producer


def control(path: str, **parameters: str) -> None:
    direct = build_opener(ProxyHandler({}))  # ignores http_proxy
    direct.open(os.environ["TAPEDECK_SIM_CONTROL"] + path, urlencode(parameters).encode()).close()


def require_delivery(error: KafkaError | None, _: Message) -> None:
    if error:  # or else the service would be blamed for a payment that it never got
        raise KafkaException(error)


def read_final_charges() -> list[str]:
    """Waits until the charges stop, because a service that commits early is still at work."""
    file = Path(os.environ["TAPEDECK_SIM_DIR"], "charges.txt")
    previous = None
    while (current := file.read_text()) != previous:
        previous = current
        time.sleep(2)
    return current.splitlines()


def main(count: int, *, heal: bool) -> None:
    payments = [f"payment-{i}" for i in range(count)]
    producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
    for payment in payments:
        producer.produce("payments", payment.encode(), on_delivery=require_delivery)
        time.sleep(0.25)
    if heal:
        control("/faults/heal")
    producer.flush()
    control("/wait", group="billing", topic="payments")

    charges = Counter(read_final_charges())
    for payment in payments:
        if charges[payment] != 1:
            control("/explain", topic="payments", payload=payment)
            sys.exit(f"{payment} was charged {charges[payment]} times")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--payments", type=int, default=200, help="four are published per second")
parser.add_argument("--no-heal", action="store_true", help="wait for the service while the faults go on")
arguments = parser.parse_args()
main(arguments.payments, heal=not arguments.no_heal)
