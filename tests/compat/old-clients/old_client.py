"""Runs one step with an old Python client: LIBRARY STEP BOOTSTRAP TOPIC. Consumers start at the oldest record."""
import sys

RECORDS = 10
library, step, bootstrap, topic = sys.argv[1:]


def kafka_python(**settings):
    from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
    from kafka.admin import ConfigResource, NewTopic

    settings['bootstrap_servers'] = bootstrap
    if step == 'produce':
        producer = KafkaProducer(**settings)
        for _ in range(RECORDS):
            producer.send(topic, b'v').get()
    elif step == 'consume':
        consumer = KafkaConsumer(topic, group_id=topic, auto_offset_reset='earliest', **settings)
        for _ in range(RECORDS):
            next(consumer)
        print('consumed', flush=True)
        consumer.close()
    else:
        admin = KafkaAdminClient(**settings)
        admin.create_topics([NewTopic(topic + '-new', 1, 1)])
        admin.describe_configs([ConfigResource('topic', topic)])
        admin.delete_topics([topic + '-new'])


def librdkafka():
    from confluent_kafka import Consumer, Producer
    from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

    settings = {'bootstrap.servers': bootstrap}
    if step == 'produce':
        producer = Producer(settings)
        for _ in range(RECORDS):
            producer.produce(topic, b'v')
        producer.flush()
    elif step == 'consume':
        consumer = Consumer({**settings, 'group.id': topic, 'auto.offset.reset': 'earliest'})
        consumer.subscribe([topic])
        for _ in range(RECORDS):
            error = consumer.poll().error()
            assert error is None, error
        print('consumed', flush=True)
        consumer.close()
    else:
        admin = AdminClient(settings)
        admin.create_topics([NewTopic(topic + '-new', 1, 1)], operation_timeout=30)[topic + '-new'].result()
        for described in admin.describe_configs([ConfigResource('topic', topic)]).values():
            described.result()
        admin.delete_topics([topic + '-new'], operation_timeout=30)[topic + '-new'].result()


{
    'kafka-python': kafka_python,
    'kafka-python-0.10': lambda: kafka_python(api_version=(0, 10, 1)),
    'librdkafka': librdkafka,
}[library]()
