"""Produces 50 MB/s with librdkafka, or as much as the broker accepts, until it is killed."""

import sys
import time

from confluent_kafka import Producer

bootstrap, topic, record_bytes, per_second = sys.argv[1], sys.argv[2], *map(int, sys.argv[3:5])
producer = Producer({"bootstrap.servers": bootstrap, "client.id": "greedy-librdkafka", "queue.buffering.max.kbytes": 16_000})
value = "g" * record_bytes
start, sent = time.monotonic(), 0
while True:
    try:
        while sent < (time.monotonic() - start) * per_second:
            producer.produce(topic, value=value, partition=0)
            sent += 1
    except BufferError:
        pass
    producer.poll(0.005)
