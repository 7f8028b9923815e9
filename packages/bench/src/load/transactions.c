/*
 * Produces transactions with librdkafka, as fast as possible.
 *
 *   transactions -b HOST:PORT -t TOPIC -p PARTITIONS -n RECORDS -s BYTES -T SECONDS [-P PRODUCERS] -O SAMPLES
 *                [-F] [-X name=value]...
 *
 * Each producer writes back-to-back transactions of RECORDS, spread evenly over the partitions, for SECONDS. Each
 * producer's first transaction is not counted. SAMPLES receives the latency of each transaction, from its start until its
 * commit is acknowledged, in nanoseconds per line. -F disables transactions: each producer instead waits for
 * acknowledgements at the same points.
 *
 * Prints one line: {"transactions":…,"messages":…,"bytes":…,"seconds":…,"cpuSeconds":…,"committed":{"p50":…,…}}, times in ms.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "kafka.h"
#include "text.h"
#include "times.h"
#include "wire.h"

#define PRODUCERS_MAX 100
#define TRANSACTIONS_MAX 1000000

struct settings {
  const char *topic;
  const char *samples;
  int32_t partitions;
  uint64_t records;
  size_t bytes;
  double seconds;
  size_t producers;
  int flushes;
};

struct producer {
  const struct settings *settings;
  rd_kafka_t *kafka;
  rd_kafka_topic_t *topic;
  struct values values;
  uint64_t reported;
  struct times times;
  pthread_t thread;
};

static struct settings parse(int argc, char **argv, rd_kafka_conf_t *conf) {
  struct settings settings = {.producers = 1};
  int option;
  while ((option = getopt(argc, argv, "b:t:p:n:s:T:P:O:X:F")) != -1) {
    if (option == 'b') set_property(conf, "bootstrap.servers", optarg);
    else if (option == 't') settings.topic = optarg;
    else if (option == 'p') settings.partitions = (int32_t)number_argument('p', optarg, 1);
    else if (option == 'n') settings.records = (uint64_t)number_argument('n', optarg, 1);
    else if (option == 's') settings.bytes = (size_t)number_argument('s', optarg, 1);
    else if (option == 'T') settings.seconds = number_argument('T', optarg, 0);
    else if (option == 'P') settings.producers = (size_t)number_argument('P', optarg, 1);
    else if (option == 'O') settings.samples = optarg;
    else if (option == 'F') settings.flushes = 1;
    else if (option == 'X') set_pair(conf, optarg);
    else fail("See the header comment of transactions.c for the options");
  }
  if (settings.topic == NULL || settings.partitions == 0 || settings.records == 0 || settings.bytes == 0) {
    fail("-t, -p, -n and -s are needed");
  }
  if (settings.samples == NULL) fail("-O is needed");
  if (settings.producers > PRODUCERS_MAX) fail("At most %d producers", PRODUCERS_MAX);
  return settings;
}

static void on_delivery(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *opaque) {
  (void)kafka;
  if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) fail("Delivery failed: %s", rd_kafka_err2str(message->err));
  ((struct producer *)opaque)->reported++;
}

static void check(rd_kafka_error_t *error, const char *what) {
  if (error != NULL) fail("Cannot %s: %s", what, rd_kafka_error_string(error));
}

static void write_transaction(struct producer *producer) {
  const struct settings *settings = producer->settings;
  if (!settings->flushes) check(rd_kafka_begin_transaction(producer->kafka), "begin a transaction");
  for (uint64_t record = 0; record < settings->records; record++) {
    struct message message = {.partition = (int32_t)(record % (uint64_t)settings->partitions),
                              .value = next_value(&producer->values),
                              .bytes = settings->bytes};
    produce(producer->kafka, producer->topic, &message, &producer->reported);
  }
  if (settings->flushes) wait_for_delivery(producer->kafka, &producer->reported);
  else check(rd_kafka_commit_transaction(producer->kafka, STALL_MS_MAX), "commit");
}

static void open_producer(struct producer *producer, rd_kafka_conf_t *conf, size_t index) {
  int flushes = producer->settings->flushes;
  char id[256];
  snprintf(id, sizeof id, "%s-%zu", producer->settings->topic, index);
  if (!flushes) set_property(conf, "transactional.id", id);
  producer->kafka = open_kafka(RD_KAFKA_PRODUCER, conf, producer);
  producer->topic = rd_kafka_topic_new(producer->kafka, producer->settings->topic, NULL);
  producer->times = make_times(TRANSACTIONS_MAX);
  if (!flushes) check(rd_kafka_init_transactions(producer->kafka, STALL_MS_MAX), "initialize transactions");
  write_transaction(producer);
}

static void *run_producer(void *opaque) {
  struct producer *producer = opaque;
  double now = monotonic_seconds();
  double end = now + producer->settings->seconds;
  do {
    double began = now;
    write_transaction(producer);
    now = monotonic_seconds();
    add_time(&producer->times, (now - began) * 1000);
  } while (now < end);
  return NULL;
}

int main(int argc, char **argv) {
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  struct settings settings = parse(argc, argv, conf);
  rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
  struct producer *producers = calloc(settings.producers, sizeof *producers);
  if (producers == NULL) fail("Out of memory for %zu producers", settings.producers);
  char *text = make_text();
  for (size_t i = 0; i < settings.producers; i++) {
    producers[i].settings = &settings;
    producers[i].values = make_values(text, settings.bytes, i * (TEXT_BYTES / settings.producers));
    open_producer(&producers[i], conf, i);
  }
  double cpu = cpu_seconds();
  double start = monotonic_seconds();
  for (size_t i = 0; i < settings.producers; i++) pthread_create(&producers[i].thread, NULL, run_producer, &producers[i]);
  struct times times = make_times(TRANSACTIONS_MAX);
  for (size_t i = 0; i < settings.producers; i++) {
    pthread_join(producers[i].thread, NULL);
    for (size_t t = 0; t < producers[i].times.count; t++) add_time(&times, producers[i].times.ms[t]);
  }
  double seconds = monotonic_seconds() - start;
  uint64_t messages = times.count * settings.records;
  write_times(settings.samples, &times);
  printf("{\"transactions\":%zu,\"messages\":%llu,\"bytes\":%llu,\"seconds\":%.6f,\"cpuSeconds\":%.6f,", times.count,
         (unsigned long long)messages, (unsigned long long)(messages * settings.bytes), seconds, cpu_seconds() - cpu);
  print_times("committed", &times);
  printf("}\n");
  fflush(stdout);
  /* Skip closing librdkafka, which is slow and not part of the measurement. */
  _exit(0);
}
