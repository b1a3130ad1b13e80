"""Administers a topic, produces and consumes, also in a group, with confluent-kafka. BROKERS names the cluster."""

import os

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic

CONFIG = {"bootstrap.servers": os.environ["BROKERS"], "enable.metrics.push": False}
TOPIC = "Python"
HEADERS = [("b", b"\xff"), ("a", None), ("b", b"")]
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]

admin = AdminClient(CONFIG)
admin.create_topics([NewTopic(TOPIC, 1, config={"retention.ms": "86400000"})])[TOPIC].result()
admin.create_partitions([NewPartitions(TOPIC, 2)])[TOPIC].result()
resource = ConfigResource("topic", TOPIC)
assert admin.describe_configs([resource])[resource].result()["retention.ms"].value == "86400000"

sent = []
for codec in CODECS:
    producer = Producer(CONFIG | {"compression.type": codec, "enable.idempotence": True})
    for i in range(200):
        key, value = f"{codec}{i}".encode(), b"v" * 100 if i % 2 else None
        producer.produce(TOPIC, value, key, partition=1, timestamp=1000 + i, headers=HEADERS)
        sent.append((len(sent), key, value, 1000 + i, HEADERS))
    assert producer.flush(60) == 0

consumer = Consumer(CONFIG | {"group.id": "unused", "enable.auto.commit": False})
consumer.assign([TopicPartition(TOPIC, 1, 0)])
received = consumer.consume(len(sent), 60)
assert [(m.offset(), m.key(), m.value(), m.timestamp()[1], m.headers()) for m in received] == sent

[deleted] = admin.delete_records([TopicPartition(TOPIC, 1, 10)]).values()
assert deleted.result().low_watermark == 10
assert consumer.get_watermark_offsets(TopicPartition(TOPIC, 1)) == (10, len(sent))
consumer.close()

group = CONFIG | {"group.id": "g", "auto.offset.reset": "earliest"}
# Each member starts at the offset that the previous one committed when it closed. An epoch above the records'
# must not keep the first from committing.
admin.alter_consumer_group_offsets(
    [ConsumerGroupTopicPartitions("g", [TopicPartition(TOPIC, 1, 10, leader_epoch=1000)])]
)["g"].result()
for start, protocol, topic in ((10, "classic", TOPIC), (340, "consumer", "^Pyt.*"), (670, "classic", TOPIC)):
    member = Consumer(group | {"group.protocol": protocol})
    member.subscribe([topic])
    assert [member.poll(60).offset() for _ in range(330)] == list(range(start, start + 330))
    [described] = admin.describe_consumer_groups(["g"])["g"].result().members
    assert len(described.assignment.topic_partitions) == 2
    member.close()
assert [g.group_id for g in admin.list_consumer_groups().result().valid] == ["g"]
admin.delete_consumer_groups(["g"])["g"].result()

try:
    Producer(CONFIG | {"transactional.id": "t"}).init_transactions(30)
    raise AssertionError("a transactional producer started")
except KafkaException as e:
    assert e.args[0].code() == KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, e

admin.delete_topics([TOPIC])[TOPIC].result()
