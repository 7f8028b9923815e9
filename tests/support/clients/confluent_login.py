"""
Arguments: topic, text, and the credentials as JSON (tests/compat/logins/sasl-fixture.ts). Produces the text with librdkafka, and prints
the topic's contents. If authentication fails, prints the error and exits.
"""

import json
import sys
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

topic, text = sys.argv[1:3]
login = json.loads(sys.argv[3])


def on_error(error):
    if error.code() == KafkaError._AUTHENTICATION:
        print(error, flush=True)
        sys.exit(1)


settings = {
    "bootstrap.servers": login["bootstrap"],
    "security.protocol": "SASL_PLAINTEXT" if login["ca"] is None else "SASL_SSL",
    "sasl.mechanism": login["mechanism"],
    "error_cb": on_error,
}
if login["ca"] is not None:
    settings["ssl.ca.location"] = login["ca"]
if login["mechanism"] == "OAUTHBEARER":
    settings["oauth_cb"] = lambda _config: (login["token"], time.time() + 500)
else:
    settings["sasl.username"] = login["username"]
    settings["sasl.password"] = login["password"]

producer = Producer(settings)
producer.produce(topic, text)
while producer.flush(0.05) > 0:
    pass
consumer = Consumer({**settings, "group.id": "logins", "enable.partition.eof": True})
consumer.assign([TopicPartition(topic, 0, 0)])
while True:
    message = consumer.poll(10)
    if message is None or message.error():
        break
    print(message.value().decode(), flush=True)
consumer.close()
