"""Evolves the schema of docs/guides/schema-registry.md, or prints all payments. BROKERS names the cluster.

schemas.py REGISTRY_URL evolve|read
"""

import json
import os
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

CONFIG = {"bootstrap.servers": os.environ["BROKERS"], "enable.metrics.push": False}
TOPIC = "payments"
SUBJECT = f"{TOPIC}-value"
CONTEXT = SerializationContext(TOPIC, MessageField.VALUE)


def schema_with(field: dict[str, str]) -> str:
    return json.dumps({"type": "record", "name": "Payment", "fields": [{"name": "cents", "type": "long"}, field]})


def evolve(registry: SchemaRegistryClient) -> None:
    registry.set_compatibility(SUBJECT, "BACKWARD")
    serialize = AvroSerializer(registry, schema_with({"name": "currency", "type": "string", "default": "EUR"}))
    producer = Producer(CONFIG | {"enable.idempotence": True})
    producer.produce(TOPIC, serialize({"cents": 100, "currency": "USD"}, CONTEXT))
    assert producer.flush(60) == 0


def read(registry: SchemaRegistryClient) -> None:
    try:
        registry.register_schema(SUBJECT, Schema(schema_with({"name": "payer", "type": "string"}), "AVRO"))
    except SchemaRegistryError as error:
        print("incompatible schema:", error.http_status_code)
    print("versions:", registry.get_versions(SUBJECT))
    consumer = Consumer(CONFIG | {"group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    deserialize = AvroDeserializer(registry)
    for record in consumer.consume(2, 60):
        print(deserialize(record.value(), CONTEXT))
    consumer.close()


{"evolve": evolve, "read": read}[sys.argv[2]](SchemaRegistryClient({"url": sys.argv[1]}))
