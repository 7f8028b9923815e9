"""Writes COUNT records of SIZE bytes to the topic LIBRARY, and reads them in a group. Every name is that of the library."""
import asyncio
import sys

library, bootstrap, password, count, size = sys.argv[1:]
count, value = int(count), b"x" * int(size)


def librdkafka():
    from confluent_kafka import Consumer, Producer

    common = {
        "bootstrap.servers": bootstrap,
        "client.id": library,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": library,
        "sasl.password": password,
    }
    producer = Producer({**common, "acks": 0})
    for index in range(count):
        producer.produce(library, value, partition=index % 3)
    assert producer.flush(60) == 0
    consumer = Consumer({**common, "group.id": library, "auto.offset.reset": "earliest"})
    consumer.subscribe([library])
    for _ in range(count):
        assert consumer.poll(60).error() is None
    consumer.close()


async def aiokafka():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    common = {
        "bootstrap_servers": bootstrap,
        "client_id": library,
        "security_protocol": "SASL_PLAINTEXT",
        "sasl_plain_username": library,
        "sasl_plain_password": password,
    }
    async with AIOKafkaProducer(**common) as producer:
        for index in range(count):
            await producer.send(library, value, partition=index % 3)
    async with AIOKafkaConsumer(library, group_id=library, auto_offset_reset="earliest", **common) as consumer:
        for _ in range(count):
            await consumer.getone()


if library == "aiokafka":
    asyncio.run(aiokafka())
else:
    librdkafka()
