"""A producer of the library that the first argument names. tests/compat/events/sender.ts describes the other arguments, the input and the
output."""

import asyncio
import os
import sys
import threading
from functools import partial

library, bootstrap, topic, mode, *metadata_age_ms = sys.argv[1:]


def metadata_age(setting):
    return {setting: int(ms) for ms in metadata_age_ms}


def records_of(line):
    return [word.split(b"=") for word in line.split()]


def report(key, error):
    os.write(1, b"%s %s\n" % (key, b"ok" if error is None else repr(error).encode()))


def send_input(send):
    print("ready", flush=True)
    for line in sys.stdin.buffer:
        for key, value in records_of(line):
            try:
                send(key, value)
            except Exception as error:
                report(key, error)


def run_librdkafka():
    from confluent_kafka import Producer

    settings = {
        "defaults": {},
        "idempotent": {"enable.idempotence": True},
        "retries=0": {"retries": 0},
        "acks=1": {"acks": 1},
        "acks=0": {"acks": 0},
    }[mode]
    if mode == "idempotent":
        # Its threads spin while they wait for a slow broker.
        os.nice(5)
    producer = Producer({"bootstrap.servers": bootstrap, **settings, **metadata_age("topic.metadata.refresh.interval.ms")})

    def poll():
        while True:
            try:
                producer.poll(1)
            except Exception as fatal:
                # The delivery reports of the remaining records follow.
                print(fatal, file=sys.stderr)

    threading.Thread(target=poll, daemon=True).start()
    send_input(lambda key, value: producer.produce(topic, value, key, on_delivery=lambda error, _: report(key, error)))


def run_kafka_python():
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=bootstrap.split(","), **metadata_age("metadata_max_age_ms"))

    def send(key, value):
        future = producer.send(topic, value, key)
        future.add_callback(lambda _: report(key, None))
        future.add_errback(partial(report, key))
        # Version 2 can miss a callback that is added while its other thread completes the future.
        if future.is_done:
            report(key, future.exception)

    send_input(send)


async def run_aiokafka():
    from aiokafka import AIOKafkaProducer

    producer = AIOKafkaProducer(bootstrap_servers=bootstrap, enable_idempotence=mode == "idempotent", **metadata_age("metadata_max_age_ms"))
    await producer.start()
    print("ready", flush=True)
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):
        for key, value in records_of(line):
            try:
                future = await producer.send(topic, value, key)
                future.add_done_callback(lambda done, key=key: report(key, done.exception()))
            except Exception as error:
                report(key, error)


{"librdkafka": run_librdkafka, "kafka-python": run_kafka_python, "aiokafka": lambda: asyncio.run(run_aiokafka())}[library]()
