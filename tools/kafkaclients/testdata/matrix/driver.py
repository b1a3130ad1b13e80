"""The matrix's driver for confluent-kafka and kafka-python. ../../matrix/main.go describes the roles and the output."""

import os
import sys
import threading
from collections.abc import Iterator

BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
TOPIC = "matrix"
GROUPS = {"member": "dynamic", "static": "static"}
SETTINGS = {
    "default": {},
    "idempotent": {"enable.idempotence": True},
    "serial": {"enable.idempotence": False, "max.in.flight.requests.per.connection": 1, "request.timeout.ms": 3000},
    "member": {},
    "static": {"group.instance.id": "static", "session.timeout.ms": 10000},
}
input_ended = threading.Event()


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def numbers() -> Iterator[int]:
    number = 0
    while not input_ended.wait(0.1):
        yield number
        number += 1


def confluent_produce(role: str) -> int:
    from confluent_kafka import Producer

    def delivered(error, message) -> None:
        if error:
            say("failed", message.value().decode(), error)
        else:
            offset = message.offset()
            say("acked", message.value().decode(), -1 if offset is None else offset)

    settings = {"bootstrap.servers": BROKERS, **SETTINGS[role]}
    if role == "serial":
        settings["socket.timeout.ms"] = 3000  # request.timeout.ms only reaches the broker
    producer = Producer(settings)
    for number in numbers():
        producer.produce(TOPIC, f"{role} {number}", partition=number % 3, on_delivery=delivered)
        if role == "serial":
            # The limit applies per connection. When the leader moves, librdkafka sends newer records to the
            # new leader while an older one is still under way at the old leader.
            producer.flush()
        producer.poll(0)
    producer.flush()
    return number + 1


def confluent_consume(role: str) -> None:
    from confluent_kafka import Consumer, KafkaError, KafkaException

    settings = {"bootstrap.servers": BROKERS, "group.id": GROUPS[role], "debug": "cgrp", **SETTINGS[role]}
    # If its first Metadata request is lost, librdkafka joins only after its next refresh: by default in five minutes.
    consumer = Consumer({**settings, "topic.metadata.refresh.interval.ms": 30000})
    consumer.subscribe([TOPIC])
    while True:
        message = consumer.poll()
        if message.error() and message.error().code() == KafkaError._TRANSPORT:
            continue  # an OffsetFetch was lost, and the session timed out before its retry
        if message.error():
            raise KafkaException(message.error())
        say("read", GROUPS[role], message.partition(), message.offset(), message.value().decode())


def underscored(role: str) -> dict[str, object]:
    return {name.replace(".", "_"): value for name, value in SETTINGS[role].items()}


def kafka_python_produce(role: str) -> int:
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=BROKERS.split(","), **underscored(role))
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
                TOPIC, bootstrap_servers=BROKERS.split(","), group_id=GROUPS[role], **underscored(role)
            )
            for message in consumer:
                say("read", GROUPS[role], message.partition, message.offset, message.value.decode())
        except (KafkaConnectionError, KafkaTimeoutError, RequestTimedOutError) as error:
            # The client raises these if it loses a connection while it looks for brokers or for the coordinator.
            print(role, repr(error), file=sys.stderr)


def run(role: str) -> None:
    produce, consume = {
        "confluent": (confluent_produce, confluent_consume),
        "kafka-python": (kafka_python_produce, kafka_python_consume),
    }[os.environ["MATRIX_CLIENT"]]
    try:
        if role in GROUPS:
            consume(role)
        else:
            say("flushed", role, produce(role))
    except Exception as error:
        say("fatal", role, repr(error))
        raise


for name in os.environ["MATRIX_ROLES"].split(","):
    threading.Thread(target=run, args=[name]).start()
sys.stdin.read()
input_ended.set()
threading.Event().wait()  # some clients stop working once the main thread has ended
