"""A consumer or copier of the library that the first argument names. tests/compat/events/reader.ts describes the other arguments and the
output."""

import asyncio
import os
import sys

library, bootstrap, source, group, metadata_age_ms, *copying = sys.argv[1:]
target, transactional_id = copying or (None, None)
MEMBER = {"group_id": group, "enable_auto_commit": False, "auto_offset_reset": "earliest"}


def metadata_age(setting):
    return {setting: int(metadata_age_ms)} if metadata_age_ms else {}


def report(word, keys):
    print(word, b" ".join(keys).decode(), flush=True)


def report_failure(error):
    print("failed", repr(error), flush=True)


def run_librdkafka():
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    def retrying(call, *arguments):
        while True:
            try:
                return call(*arguments)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise

    member = {name.replace("_", "."): value for name, value in MEMBER.items()}
    consumer = Consumer({"bootstrap.servers": bootstrap, **member, **metadata_age("topic.metadata.refresh.interval.ms")})
    consumer.subscribe([source])
    if copying:
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": transactional_id})
        retrying(producer.init_transactions)

    def poll():
        # Unlike `poll`, `consume` can run a rebalance in the middle of a batch.
        record = consumer.poll(1)
        if record is not None and record.error():
            return report_failure(record.error())
        return record

    while True:
        if (record := poll()) is None:
            continue
        offsets = [TopicPartition(source, record.partition(), record.offset() + 1)]
        report("read", [record.key()])
        try:
            if copying:
                producer.begin_transaction()
                producer.produce(target, record.key(), record.key())
                retrying(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
                retrying(producer.commit_transaction)
            else:
                consumer.commit(offsets=offsets, asynchronous=False)
            report("committed", [record.key()])
        except KafkaException as error:
            report_failure(error)
            if copying:
                retrying(producer.abort_transaction)
                consumer.seek(TopicPartition(source, record.partition(), record.offset()))


def survive_stopped_coordinator(producer):
    """kafka-python 3.0 drops a transactional request, and waits for it forever, if it cannot connect to the coordinator. It does retry
    the request if `await_ready` returns False."""
    from kafka.errors import KafkaConnectionError

    client = producer._sender._client
    await_ready = client.await_ready

    def is_ready(*arguments, **options):
        try:
            return await_ready(*arguments, **options)
        except KafkaConnectionError:
            return False

    client.await_ready = is_ready


def run_kafka_python():
    from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
    from kafka.errors import KafkaConnectionError, KafkaError

    consumer = KafkaConsumer(source, bootstrap_servers=bootstrap.split(","), **MEMBER, **metadata_age("metadata_max_age_ms"))
    if copying:
        producer = KafkaProducer(bootstrap_servers=bootstrap.split(","), transactional_id=transactional_id)
        survive_stopped_coordinator(producer)
        producer.init_transactions()

    def poll():
        try:
            # The timeout must outlast a rebalance, after which version 3 could otherwise fail every commit.
            return consumer.poll(60_000)
        except KafkaConnectionError as error:
            return report_failure(error)

    while True:
        if not (batches := poll()):
            continue
        keys = [record.key for records in batches.values() for record in records]
        report("read", keys)
        try:
            if copying:
                producer.begin_transaction()
                for key in keys:
                    producer.send(target, key, key)
                offsets = {partition: OffsetAndMetadata(records[-1].offset + 1, "", -1) for partition, records in batches.items()}
                producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
                producer.commit_transaction()
            else:
                consumer.commit()
            report("committed", keys)
        except KafkaError as error:
            report_failure(error)
            if copying:
                producer.abort_transaction()
                for partition in batches.keys() & consumer.assignment():
                    consumer.seek(partition, batches[partition][0].offset)


async def run_aiokafka():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
    from aiokafka.errors import KafkaError

    processing = asyncio.Lock()

    class Listener(ConsumerRebalanceListener):
        """aiokafka rebalances in the background, so it must be made to wait for the batch's commit."""

        async def on_partitions_revoked(self, revoked):
            async with processing:
                pass

        def on_partitions_assigned(self, assigned):
            pass

    consumer = AIOKafkaConsumer(bootstrap_servers=bootstrap, **MEMBER, **metadata_age("metadata_max_age_ms"))
    consumer.subscribe([source], listener=Listener())
    await consumer.start()
    if copying:
        producer = AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=transactional_id)
        await producer.start()
    while True:
        if not (batches := await consumer.getmany(timeout_ms=1000)):
            continue
        keys = [record.key for records in batches.values() for record in records]
        offsets = {partition: records[-1].offset + 1 for partition, records in batches.items()}
        report("read", keys)
        async with processing:
            try:
                if copying:
                    await producer.begin_transaction()
                    await asyncio.gather(*[await producer.send(target, key, key) for key in keys])
                    await producer.send_offsets_to_transaction(offsets, group)
                    await producer.commit_transaction()
                else:
                    await consumer.commit(offsets)
                report("committed", keys)
            except KafkaError as error:
                report_failure(error)
                if copying:
                    await producer.abort_transaction()
                    for partition, records in batches.items():
                        consumer.seek(partition, records[0].offset)


try:
    {
        "librdkafka": run_librdkafka,
        "kafka-python": run_kafka_python,
        "aiokafka": lambda: asyncio.new_event_loop().run_until_complete(run_aiokafka()),
    }[library]()
except Exception as fatal:
    print(repr(fatal), file=sys.stderr, flush=True)
    # A normal exit would wait for the library's threads.
    os._exit(1)
