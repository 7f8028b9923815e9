"""plain_producer.py SETTINGS PREFIX

Produces to the topic "plain" with librdkafka's defaults, and so without idempotence, until its input ends. Prints each acknowledged
value, and exits with 1 if a record has failed.
"""
import itertools
import json
import select
import sys

from confluent_kafka import Producer

producer = Producer({**json.loads(sys.argv[1]), 'log_level': 0})
errors = []


def delivered(error, message):
    if error:
        errors.append(error)
    else:
        print(message.value().decode(), flush=True)


for number in itertools.count():
    producer.produce('plain', f'{sys.argv[2]}-{number}', key=str(number), on_delivery=delivered)
    producer.poll(0)
    if select.select([sys.stdin], [], [], 0.02)[0]:
        break
if producer.flush(120) or errors:
    sys.exit(f'Not all records were acknowledged: {errors[:3]}')
