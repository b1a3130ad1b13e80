"""The matrix's driver for confluent-kafka and kafka-python. ../../matrix/main.go describes the roles and the output."""

import gc
import logging
import os
import sys
import threading
import time
from collections.abc import Iterator

BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
PREFIX = os.environ.get("MATRIX_PREFIX", "")
INTERVAL_MS = int(os.environ.get("MATRIX_INTERVAL_MS", "100"))
TOKEN = os.environ.get("MATRIX_TOKEN")
USE_WORKAROUNDS = os.environ.get("MATRIX_WORKAROUNDS") != "off"
CONSUMER_PROTOCOL = os.environ.get("MATRIX_GROUP_PROTOCOL") == "consumer"
SHARE_GROUPS = os.environ.get("MATRIX_GROUP_PROTOCOL") == "share"
TOPIC = PREFIX + "matrix"
ARCHIVE = "archive"
PRODUCERS = {"default", "idempotent", "serial"}
SETTINGS = {
    "idempotent": {"enable.idempotence": True},
    "serial": {"enable.idempotence": False, "max.in.flight.requests.per.connection": 1, "request.timeout.ms": 3000},
    "static": {"group.instance.id": "static", "session.timeout.ms": 10000},
}
input_ended = threading.Event()
owners: dict[tuple[str, str, int], object] = {}  # the consumer that was last given each partition of a group


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def numbers() -> Iterator[int]:
    number = 0
    while not input_ended.wait(INTERVAL_MS / 1000):
        yield number
        number += 1


def group_of(role: str) -> str:
    return "dynamic" if role == "member" else role


def topics_of(role: str) -> list[str]:
    return [ARCHIVE, TOPIC] if role == ARCHIVE else [TOPIC]


def say_read(role: str, topic: str, partition: int, offset: int, payload: bytes) -> None:
    say("archived" if topic == ARCHIVE else "read", group_of(role), partition, offset, payload.decode())


def confluent_settings(role: str) -> dict[str, object]:
    settings = {"bootstrap.servers": BROKERS, **SETTINGS.get(role, {})}
    if TOKEN:
        settings |= {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": os.environ["MATRIX_CA"],
            "sasl.mechanism": "PLAIN",
            "sasl.username": "matrix",
            "sasl.password": TOKEN,
        }
    return settings


def confluent_produce(role: str) -> int:
    from confluent_kafka import Producer

    def delivered(error, message) -> None:
        if error:
            say("failed", message.value().decode(), error)
        else:
            offset = message.offset()
            say("acked", message.value().decode(), -1 if offset is None else offset)

    settings = confluent_settings(role)
    if role == "serial":
        settings["socket.timeout.ms"] = 3000  # request.timeout.ms only reaches the broker
    producer = Producer(settings)
    for number in numbers():
        producer.produce(TOPIC, f"{role} {number}", partition=number % 3, on_delivery=delivered)
        if USE_WORKAROUNDS and role == "serial":
            # The limit applies per connection. When the leader moves, librdkafka sends newer records to the
            # new leader while an older one is still under way at the old leader.
            producer.flush()
        producer.poll(0)
    producer.flush()
    return number + 1


def check_owners(role: str) -> dict[str, object]:
    """Returns callbacks that report a partition that was given to another member before its owner had to revoke it."""

    def assigned(consumer, partitions) -> None:
        owners.update({(group_of(role), p.topic, p.partition): consumer for p in partitions})

    def revoked(consumer, partitions) -> None:
        for p in partitions:
            if owners.get((group_of(role), p.topic, p.partition), consumer) is not consumer:
                say("fatal", role, "two owners of", p.topic, p.partition)

    # A member that has lost its partitions was removed, so the coordinator did not have to wait for it.
    return {"on_assign": assigned, "on_revoke": revoked, "on_lost": lambda _consumer, _partitions: None}


def confluent_consume(role: str) -> None:
    from confluent_kafka import Consumer, KafkaError, KafkaException

    settings = {**confluent_settings(role), "group.id": PREFIX + group_of(role), "debug": "cgrp"}
    if USE_WORKAROUNDS:
        # If its first Metadata request is lost, librdkafka joins only after its next refresh: by default in 5 minutes.
        settings["topic.metadata.refresh.interval.ms"] = 30000
    callbacks = {}
    if CONSUMER_PROTOCOL:
        settings["group.protocol"] = "consumer"
        settings.pop("session.timeout.ms", None)
        callbacks = check_owners(role)
    consumer = None
    while True:
        if consumer is None:
            consumer = Consumer(settings)
            consumer.subscribe(topics_of(role), **callbacks)
        message = consumer.poll()
        if message.error() and "instance ID is still used" in message.error().str():
            consumer.close()  # a killed static member keeps its ID until its session ends
            consumer = None
            time.sleep(2)
            continue
        if USE_WORKAROUNDS and message.error() and message.error().code() == KafkaError._TRANSPORT:
            continue  # an OffsetFetch was lost, and the session timed out before its retry
        if message.error():
            raise KafkaException(message.error())
        say_read(role, message.topic(), message.partition(), message.offset(), message.value())


def confluent_consume_shared(role: str) -> None:
    """Acknowledges as ../../matrix/share.go describes. librdkafka cannot renew."""
    from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

    group = group_of(role)
    settings = {**confluent_settings("member"), "group.id": PREFIX + group, "share.acknowledgement.mode": "explicit"}
    consumer = ShareConsumer(settings)
    consumer.subscribe(topics_of(role))
    while True:
        ended = []
        for message in consumer.poll(1):
            if message.error():
                raise KafkaException(message.error())
            topic, partition, offset = message.topic(), message.partition(), message.offset()
            if offset % 7 == 2 and message.delivery_count() == 1:
                say("held", group, partition, offset)
                consumer.acknowledge(message, AcknowledgeType.RELEASE)
                continue
            say_read(role, topic, partition, offset, message.value())
            consumer.acknowledge(message, AcknowledgeType.REJECT if offset % 7 == 4 else AcknowledgeType.ACCEPT)
            if topic == TOPIC:
                ended.append((partition, offset))
        outcomes = consumer.commit_sync()
        confirmed = {p.partition for p, error in outcomes.items() if p.topic == TOPIC and error is None}
        for partition, offset in ended:
            if partition in confirmed:
                say("settled", group, partition, offset)


def kafka_python_settings(role: str) -> dict[str, object]:
    from kafka import __version__

    settings = {name.replace(".", "_"): value for name, value in SETTINGS.get(role, {}).items()}
    if __version__.startswith("2.0."):  # it has neither idempotence nor static members
        settings.pop("enable_idempotence", None)
        settings.pop("group_instance_id", None)
    if TOKEN:
        settings |= {
            "security_protocol": "SASL_SSL",
            "ssl_cafile": os.environ["MATRIX_CA"],
            "sasl_mechanism": "PLAIN",
            "sasl_plain_username": "matrix",
            "sasl_plain_password": TOKEN,
        }
    return {"bootstrap_servers": BROKERS.split(","), **settings}


def kafka_python_produce(role: str) -> int:
    from kafka import KafkaProducer

    producer = KafkaProducer(**kafka_python_settings(role))
    for number in numbers():
        payload = f"{role} {number}"
        future = producer.send(TOPIC, payload.encode(), partition=number % 3)
        future.add_callback(lambda payload, result: say("acked", payload, result.offset), payload)
        future.add_errback(lambda payload, error: say("failed", payload, repr(error)), payload)
    producer.flush()
    return number + 1


def kafka_python_consume(role: str) -> None:
    from kafka import KafkaConsumer
    from kafka.errors import KafkaConnectionError, KafkaTimeoutError, RequestTimedOutError

    consumer = None
    while True:
        try:
            consumer = consumer or KafkaConsumer(
                *topics_of(role), group_id=PREFIX + group_of(role), **kafka_python_settings(role)
            )
            for message in consumer:
                say_read(role, message.topic, message.partition, message.offset, message.value)
        except (KafkaConnectionError, KafkaTimeoutError, RequestTimedOutError) as error:
            # The client raises these if it loses a connection while it looks for brokers or for the coordinator.
            if not USE_WORKAROUNDS:
                raise
            print(role, repr(error), file=sys.stderr)


def run(role: str) -> None:
    produce, consume = {
        "confluent": (confluent_produce, confluent_consume_shared if SHARE_GROUPS else confluent_consume),
        "kafka-python": (kafka_python_produce, kafka_python_consume),
    }[os.environ["MATRIX_CLIENT"]]
    try:
        if role in PRODUCERS:
            say("flushed", role, produce(role))
        else:
            consume(role)
    except Exception as error:
        say("fatal", role, repr(error))
        raise


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")  # for kafka-python
if os.environ["MATRIX_CLIENT"] == "kafka-python":
    # Its threads can create a response class twice. Once one copy is collected, no such response can be parsed.
    gc.disable()
for name in os.environ["MATRIX_ROLES"].split(","):
    threading.Thread(target=run, args=[name]).start()
for line in sys.stdin:
    threading.Thread(target=run, args=[line.strip()]).start()
input_ended.set()
threading.Event().wait()  # some clients stop working once the main thread has ended
