"""Runs producers without idempotence until standard input ends, and then prints what each has sent and seen.

A record's value is the producer's index and the record's number, followed by padding.
"""

import json
import select
import sys
import time

from confluent_kafka import Producer

bootstrap, ca, topic, partitions, settings = *sys.argv[1:4], int(sys.argv[4]), json.loads(sys.argv[5])
INTERVAL_S = 0.005
FLUSH_S = 60
PADDING = "." * 200


class Sender:
    def __init__(self, index, own):
        self.index, self.sent, self.failed, self.errors, self.longest_s = index, 0, [], [], 0
        common = {"bootstrap.servers": bootstrap, "security.protocol": "ssl", "ssl.ca.location": ca, "log_level": 0}
        # By default the backoff doubles for ten seconds, so each round of an operation would depend on the previous ones.
        common["reconnect.backoff.max.ms"] = 100
        self.producer = Producer({**common, "enable.idempotence": False, "error_cb": self.on_error, **own})

    def on_error(self, error):
        self.errors.append(error.name())

    def send(self):
        number, sent_at = self.sent, time.monotonic()

        def on_delivery(error, _message):
            self.longest_s = max(self.longest_s, time.monotonic() - sent_at)
            if error is not None:
                self.failed.append(number)
                self.errors.append(error.name())

        self.producer.produce(topic, f"{self.index} {number} {PADDING}", partition=number % partitions, on_delivery=on_delivery)
        self.producer.poll(0)
        self.sent += 1

    def flush(self):
        if self.producer.flush(FLUSH_S) > 0:
            sys.exit("Some records have no delivery report")

    def report(self):
        return {"sent": self.sent, "failed": self.failed, "errors": self.errors, "longestMs": round(self.longest_s * 1000)}


senders = [Sender(index, own) for index, own in enumerate(settings)]
# The first records open the connections, which is not part of the measurement.
for sender in senders:
    for _ in range(partitions):
        sender.send()
    sender.flush()
    sender.longest_s, sender.errors = 0, []
print("ready", flush=True)
# The schedule is fixed, so that a busy machine does not lower the rate.
due = time.monotonic()
while not select.select([sys.stdin], [], [], max(0, due - time.monotonic()))[0]:
    due += INTERVAL_S
    for sender in senders:
        sender.send()
for sender in senders:
    sender.flush()
# With acks=0, the delivery report precedes the append.
time.sleep(0.5)
print(json.dumps([sender.report() for sender in senders]), flush=True)
