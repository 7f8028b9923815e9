"""
Arguments: bootstrap, name prefix, replicas, and the calls at which producers are fenced (default: all).
tests/README.md describes this program.
"""

import json
import sys
import time

import confluent_kafka
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = 3
RECORDS = 300
BATCH = 30
SECONDS_MAX = 30

bootstrap, prefix, replicas = sys.argv[1], sys.argv[2], int(sys.argv[3])
source, target = f"{prefix}-in", f"{prefix}-out"
values = [f"{number:04}" for number in range(RECORDS)]
known = {"bootstrap.servers": bootstrap}


def main():
    admin = AdminClient(known)
    topics = [NewTopic(name, PARTITIONS, replicas) for name in (source, target)]
    for made in admin.create_topics(topics).values():
        made.result(SECONDS_MAX)
    filled = Producer(known | {"acks": "all"})
    for number, value in enumerate(values):
        filled.produce(source, value, partition=number % PARTITIONS)
    filled.flush(SECONDS_MAX)

    copy()
    expect("committed values", read("read_committed", RECORDS), values)
    uncommitted = read("read_uncommitted", RECORDS + 1)
    expect("aborted records with read_uncommitted", len(uncommitted) > RECORDS, True)
    calls = sys.argv[4:] or list(LATE)
    for name in calls:
        fence(name, LATE[name])
    wanted = values + ["newer"] * len(calls)
    expect("committed values after fencing", read("read_committed", len(wanted)), wanted)


def copy():
    """Every third transaction is aborted, and its input records are consumed again."""
    group = {"group.id": f"{prefix}-group", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer(known | group | {"isolation.level": "read_committed", "fetch.wait.max.ms": 10})
    consumer.subscribe([source])
    producer = transactional(f"{prefix}-copy")
    copied, transactions, end = 0, 0, time.monotonic() + SECONDS_MAX
    while copied < RECORDS:
        if time.monotonic() > end:
            raise RuntimeError(f"only {copied} of {RECORDS} were copied")
        messages = [message for message in consumer.consume(BATCH, 0.2) if message.error() is None]
        if not messages:
            continue
        producer.begin_transaction()
        for message in messages:
            producer.produce(target, message.value(), partition=message.partition())
        offsets = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), SECONDS_MAX)
        transactions += 1
        if transactions % 3 == 0:
            producer.flush(SECONDS_MAX)
            producer.abort_transaction(SECONDS_MAX)
            for first in first_offsets(messages):
                consumer.seek(first)
        else:
            producer.commit_transaction(SECONDS_MAX)
            copied += len(messages)
    committed = consumer.committed([TopicPartition(source, number) for number in range(PARTITIONS)], SECONDS_MAX)
    consumer.close()
    expect("committed offsets", [one.offset for one in committed], [RECORDS // PARTITIONS] * PARTITIONS)


def first_offsets(messages):
    first = {}
    for message in messages:
        first.setdefault(message.partition(), message.offset())
    return [TopicPartition(source, partition, offset) for partition, offset in first.items()]


def read(isolation, count):
    """Waits for `count` records, reads to the end of each partition, and returns the sorted values."""
    settings = {"group.id": "none", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    consumer = Consumer(known | settings | {"isolation.level": isolation})
    consumer.assign([TopicPartition(target, partition, 0) for partition in range(PARTITIONS)])
    found, ended, end = [], set(), time.monotonic() + SECONDS_MAX
    while (len(found) < count or len(ended) < PARTITIONS) and time.monotonic() < end:
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error() is None:
            found.append(message.value().decode())
            ended.discard(message.partition())
        else:
            ended.add(message.partition())
    consumer.close()
    return sorted(found)


def fence(name, act):
    """The older producer has an open transaction when a newer one starts with the same transactional id."""
    older = transactional(f"{prefix}-{name}")
    older.begin_transaction()
    older.produce(target, "older", partition=0)
    older.flush(SECONDS_MAX)
    newer = transactional(f"{prefix}-{name}")
    try:
        act(older)
    except KafkaException as error:
        expect(f"fatal at {name}", error.args[0].fatal(), True)
    else:
        raise AssertionError(f"the older producer was not fenced at {name}")
    newer.begin_transaction()
    newer.produce(target, "newer", partition=0)
    newer.commit_transaction(SECONDS_MAX)


def write_and_commit(producer):
    producer.produce(target, "late", partition=1)
    producer.flush(SECONDS_MAX)
    producer.commit_transaction(SECONDS_MAX)


def send_offsets(producer):
    consumer = Consumer(known | {"group.id": f"{prefix}-late"})
    offsets = [TopicPartition(source, 0, 1)]
    try:
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), SECONDS_MAX)
    finally:
        consumer.close()


LATE = {
    "commit": lambda producer: producer.commit_transaction(SECONDS_MAX),
    "abort": lambda producer: producer.abort_transaction(SECONDS_MAX),
    "write": write_and_commit,
    "offsets": send_offsets,
}


def transactional(transactional_id):
    producer = Producer(known | {"transactional.id": transactional_id, "linger.ms": 0})
    producer.init_transactions(SECONDS_MAX)
    return producer


def expect(what, found, wanted):
    if found != wanted:
        raise AssertionError(f"{what}: {found}, not {wanted}")


summary = {"client": "confluent-kafka", "version": confluent_kafka.libversion()[0], "ok": True, "error": ""}
start = time.monotonic()
try:
    main()
except Exception as error:
    summary |= {"ok": False, "error": repr(error)}
print(json.dumps(summary | {"seconds": round(time.monotonic() - start, 1)}), flush=True)
