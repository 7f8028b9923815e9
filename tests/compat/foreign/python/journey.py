"""Shared code of the Python programs: the records to produce, the verification of consumed records, and the result line."""

import json
import sys

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
PARTITIONS = 3
TIMESTAMP_MS = 1_700_000_000_000
SECONDS_MAX = 30


def partition_of(number):
    return number % PARTITIONS


def key_of(number):
    return b"key %d" % (number % 7)


def value_of(number):
    """Every tenth record is a tombstone."""
    return None if number % 10 == 7 else f"value {number} λόγος {'.' * (number % 300)}".encode()


def headers_of(number, codec):
    return [("number", str(number).encode()), ("codec", codec.encode())]


class Check:
    """Verifies that each consumed record is the next one in its partition. Ignores further records once the wanted
    number has arrived."""

    def __init__(self, codec, wanted):
        self.codec = codec
        self.wanted = wanted
        self.next = list(range(PARTITIONS))
        self.count = 0

    def offsets(self):
        """The next offset to consume, by partition."""
        return {partition: number // PARTITIONS for partition, number in enumerate(self.next)}

    def take(self, *, partition, offset, key, value, timestamp, headers):
        if self.count == self.wanted:
            return
        number = self.next[partition]
        received = (offset, key, value, timestamp, list(headers or []))
        sent = (
            number // PARTITIONS,
            key_of(number),
            value_of(number),
            TIMESTAMP_MS + number,
            headers_of(number, self.codec),
        )
        if received != sent:
            raise AssertionError(f"record {number} was sent as {sent}, but received as {received}")
        self.next[partition] += PARTITIONS
        self.count += 1


def in_group(member, protocol, *, bootstrap, topic, codec, records):
    """Two successive members each read half of a topic. Returns the total number of records."""
    check = Check(codec, records // 2)
    settings = {"bootstrap": bootstrap, "topic": topic, "group": f"{topic}-{protocol}", "protocol": protocol}
    member(check, **settings)
    check.wanted = records
    member(check, **settings)
    return check.count


def main(client, version, round_trip, member, protocols=("classic",)):
    """
    For each codec, runs `round_trip(bootstrap, topic, codec, records)`, which returns the number of consumed records. For each
    protocol, runs `member(check, bootstrap, topic, group, protocol)` twice. That function joins the group, passes records to
    `check` until the wanted number has arrived, commits, and leaves the group.
    """
    bootstrap, prefix, records = sys.argv[1], sys.argv[2], int(sys.argv[3])
    summary = {"client": client, "version": version, "produced": 0, "consumed": 0, "ok": True}
    summary["groups"] = dict.fromkeys(protocols, 0)
    for codec in CODECS:
        try:
            trip = {"bootstrap": bootstrap, "topic": f"{prefix}-{codec}", "codec": codec, "records": records}
            summary["consumed"] += round_trip(**trip)
            summary["produced"] += records
            for protocol in protocols:
                summary["groups"][protocol] += in_group(member, protocol, **trip)
        except Exception as error:
            summary |= {"ok": False, "error": f"{codec}: {error!r}"}
            break
    print(json.dumps(summary), flush=True)
