"""
Copies one topic to another in transactions until it is killed. Arguments: bootstrap, source, target, and the name used as
group id and transactional id. Prints a line for each error, and exits if its producer fails fatally.

In librdkafka 2.16, send_offsets_to_transaction may hang after the group coordinator fails (librdkafka issues 5511 and
5456), so SIGALRM terminates the process after CALL_SECONDS_MAX.

If the group had no coordinator for session.timeout.ms, a static consumer resets its member id and then fences itself (issue
3437). The process then exits, because the consumer is no longer usable.
"""

import signal
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

BATCH_MAX = 20
# This timeout is shorter than an outage in random-kills.ts.
CALL_SECONDS = 5
CALL_SECONDS_MAX = 15

bootstrap, source, target, name = sys.argv[1:]
known = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200}
taken = []


def report(what):
    print(what, flush=True)


def repeated(call):
    """Retries a call whose error is marked as retriable."""
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            report(f"again: {error.args[0].str()}")


def on_revoke(_consumer, partitions):
    """Runs inside poll. From here on, records fetched from a revoked partition belong to the next owner."""
    lost = {partition.partition for partition in partitions}
    taken[:] = [message for message in taken if message.partition() not in lost]


def take():
    taken.clear()
    while len(taken) < BATCH_MAX:
        message = consumer.poll(0.01 if taken else 0.5)
        if message is None:
            return
        if message.error() is None:
            taken.append(message)
        elif message.error().code() == KafkaError._FATAL:
            report(f"ended: {message.error().str()}")
            sys.exit(1)


def copy():
    next_offsets = {}
    producer.begin_transaction()
    for message in taken:
        producer.produce(target, message.value(), partition=message.partition())
        next_offsets[message.partition()] = message.offset() + 1
    offsets = [TopicPartition(source, partition, offset) for partition, offset in next_offsets.items()]
    group = consumer.consumer_group_metadata()
    repeated(lambda: producer.send_offsets_to_transaction(offsets, group, CALL_SECONDS))
    repeated(lambda: producer.commit_transaction(CALL_SECONDS))


def rewind():
    for partition in repeated(lambda: consumer.committed(consumer.assignment(), CALL_SECONDS)):
        if partition.offset < 0:
            partition.offset = OFFSET_BEGINNING
        consumer.seek(partition)


timeouts = {"transaction.timeout.ms": 20_000, "message.timeout.ms": CALL_SECONDS * 1000}
producer = Producer(known | timeouts | {"transactional.id": name, "linger.ms": 0})
repeated(lambda: producer.init_transactions(CALL_SECONDS))
consumer = Consumer(
    known
    | {"group.id": name, "group.instance.id": name, "session.timeout.ms": 6_000, "heartbeat.interval.ms": 500}
    | {"enable.auto.commit": False, "auto.offset.reset": "earliest", "isolation.level": "read_committed"}
    | {"fetch.wait.max.ms": 50}
)
consumer.subscribe([source], on_revoke=on_revoke)
report("ready")
while True:
    take()
    if not taken:
        continue
    signal.alarm(CALL_SECONDS_MAX)
    try:
        copy()
    except KafkaException as error:
        reason = error.args[0]
        report(f"{'aborted' if reason.txn_requires_abort() else 'ended'}: {reason.str()}")
        if not reason.txn_requires_abort():
            sys.exit(1)
        repeated(lambda: producer.abort_transaction(CALL_SECONDS))
        rewind()
    signal.alarm(0)
