/* Shared code of the librdkafka load generators: command-line properties, messages and consumer queues. */
#ifndef OTTLA_BENCH_KAFKA_H
#define OTTLA_BENCH_KAFKA_H

#include <librdkafka/rdkafka.h>
#include <stddef.h>
#include <stdint.h>

/* The maximum time without progress, in ms. */
#define STALL_MS_MAX 30000

/* Sets one of librdkafka's properties. */
void set_property(rd_kafka_conf_t *conf, const char *name, const char *value);

/* Like `set_property`, but parses "name=value". */
void set_pair(rd_kafka_conf_t *conf, char *pair);

/* The caller keeps ownership of the configuration. `opaque` is passed to delivery reports. */
rd_kafka_t *open_kafka(rd_kafka_type_t type, const rd_kafka_conf_t *conf, void *opaque);

struct message {
  int32_t partition;
  /* Must stay unchanged until the delivery report. */
  char *value;
  size_t bytes;
  /* Returned in the delivery report. */
  void *mark;
};

/*
 * Enqueues a message. While librdkafka's queue is full, serves delivery reports, which must increment `*reported`.
 */
void produce(rd_kafka_t *kafka, rd_kafka_topic_t *topic, const struct message *message, const uint64_t *reported);

/* Waits for the delivery reports of all enqueued messages, as long as reports keep arriving. */
void wait_for_delivery(rd_kafka_t *kafka, const uint64_t *reported);

/* Returns a queue that consumes all partitions of the topic from the beginning. */
rd_kafka_queue_t *consume_from_beginning(rd_kafka_t *kafka, rd_kafka_topic_t *topic, int32_t partitions);

struct consumed {
  uint64_t messages;
  uint64_t bytes;
};

/* Waits for messages, consumes up to one batch of them, and adds them to the totals. */
void consume_batch(rd_kafka_queue_t *queue, struct consumed *consumed);

#endif
