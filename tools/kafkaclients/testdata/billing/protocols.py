"""The billing service with Kafka 4's protocols. Its arguments are share or consumer, and the bug as in service.py."""

import os
import sys

from confluent_kafka import AcknowledgeType, Consumer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from service import CHARGES, charge

CONNECTION = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
MEMBER = CONNECTION | {"group.id": "billing", "topic.metadata.refresh.interval.ms": 10000}

# With these protocols, the timeouts are settings of the group. After each crash, its messages wait this long.
GROUP = {
    "consumer.session.timeout.ms": "6000",
    "consumer.heartbeat.interval.ms": "1000",
    "share.record.lock.duration.ms": "6000",
    "share.auto.offset.reset": "earliest",
}


def configure_group() -> None:
    entries = [ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET) for key, value in GROUP.items()]
    admin = AdminClient(CONNECTION)
    resource = ConfigResource(ResourceType.GROUP, "billing", incremental_configs=entries)
    admin.incremental_alter_configs([resource])[resource].result()


def share(bug: str) -> None:
    consumer = ShareConsumer(MEMBER | {"share.acknowledgement.mode": "explicit", "max.poll.records": 10})
    consumer.subscribe(["payments"])
    while True:
        for message in consumer.poll(1):
            if bug == "early-commit":
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
                consumer.commit_sync()
            charge((message.value() or b"").decode(), idempotent=bug != "not-idempotent")
            if bug != "early-commit":
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)


def consume(bug: str) -> None:
    settings = {"group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    consumer = Consumer(MEMBER | settings)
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


def main(protocol: str, bug: str) -> None:
    if bug not in ("none", "early-commit", "not-idempotent"):
        sys.exit(f"unknown bug {bug}")
    if not CHARGES.exists():  # its first start
        configure_group()
        CHARGES.touch()
    {"share": share, "consumer": consume}[protocol](bug)


main(*sys.argv[1:])
