"""Produces to and consumes all partitions of a topic with confluent-kafka (librdkafka), with idempotence and otherwise default
settings. STEADY_IDEMPOTENCE=false restores that default too. tests/chaos/hosts/steady-commands.ts describes the
arguments and the output."""

import json
import os
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition

ROUND_SECONDS = int(os.environ.get("STEADY_ROUND_MS", "20")) / 1000
IS_IDEMPOTENT = os.environ.get("STEADY_IDEMPOTENCE") != "false"
UNDER_WAY_MAX = 200
OUTPUT = threading.Lock()

bootstrap, topic, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
settings = {"bootstrap.servers": bootstrap}
if len(sys.argv) > 4:
    with open(sys.argv[4], encoding="utf-8") as file:
        login = json.load(file)
    settings |= {"security.protocol": "ssl", "ssl.ca.pem": login["ca"]}
    if "mechanism" in login:
        settings |= {"security.protocol": "sasl_ssl", "sasl.mechanism": login["mechanism"]}
        settings |= {"sasl.username": login["username"], "sasl.password": login["password"]}
over = threading.Event()
next_numbers = [0] * count
under_way = [0] * count


def report(line):
    with OUTPUT:
        sys.stdout.write(json.dumps(line) + "\n")
        sys.stdout.flush()


def report_record(what, message):
    record = [message.partition(), message.offset(), int(message.value())]
    report({what: record, "atMs": time.time() * 1000})


def delivered(error, message):
    under_way[message.partition()] -= 1
    if error is None:
        report_record("acked", message)
    else:
        report({"failed": str(error)})


def failed(error):
    if error.fatal():
        report({"failed": f"fatal: {error}"})


def read():
    consumer = Consumer({**settings, "group.id": "assigned-alone", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(count)])
    while True:
        message = consumer.poll(0.1)
        if message is not None and message.error() is None:
            report_record("read", message)


def end_of_input():
    sys.stdin.read()
    over.set()


producer = Producer({**settings, "enable.idempotence": IS_IDEMPOTENT, "acks": "all", "error_cb": failed})
threading.Thread(target=end_of_input, daemon=True).start()
threading.Thread(target=read, daemon=True).start()
while not over.is_set():
    for partition in range(count):
        if under_way[partition] < UNDER_WAY_MAX:
            value = str(next_numbers[partition])
            producer.produce(topic, value, partition=partition, on_delivery=delivered)
            next_numbers[partition] += 1
            under_way[partition] += 1
    producer.poll(0)
    time.sleep(ROUND_SECONDS)
while producer.flush(1) > 0:
    pass
report({"finished": True})
threading.Event().wait()
