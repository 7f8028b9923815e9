/*
 * Produces at a steady rate with acks=all while a consumer reads the records as they arrive, both with librdkafka.
 *
 *   steady -b HOST:PORT -t TOPIC [-t TOPIC]... -p PARTITIONS -r RATE -s BYTES -T SECONDS [-w WARM_UP_SECONDS] [-k KEYS] [-o FILE]
 *          [-X name=value]...
 *
 * The topics must be empty. First, one record goes through each partition, so that all connections are open and all followers fetch. Then
 * RATE records per second go to the partitions in turn. With -k they have one of KEYS keys. -X sets a property of both clients.
 *
 * The load is open-loop: each record is due on schedule, regardless of earlier ones, and is measured from its due time. So a stall counts
 * for every record that it delays. Sending, delivery reports and consuming each have a thread that sleeps until it has work, so that no
 * polling interval adds to a latency.
 *
 * Prints one line for the records after the warm-up, with times in ms, where startMs is the due time of the first of them in Unix time:
 * {"records":…,"startMs":…,"acknowledged":{"p50":…,"p99":…,"p999":…,"max":…},"fetched":{…},"late":{…}}
 * `late` is the delay between due time and send time. If it is as large as the latencies, the generator or the machine is their cause.
 * FILE gets the `acknowledged` time of each of these records, and then its `late` time, as two arrays of doubles in the order of sending.
 */
#include <errno.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "times.h"
#include "wire.h"

#define TOPICS_MAX 8
/* The maximum time without progress. */
#define STALL_MS_MAX 30000
#define CHECK_MS 10
/* A value begins with the number of its record. The first record of each partition has this instead. */
#define PRIMING SIZE_MAX

struct client {
  rd_kafka_t *kafka;
  rd_kafka_topic_t *topics[TOPICS_MAX];
  /* The records that have been acknowledged or fetched, including the priming ones. */
  atomic_size_t done;
  struct times ms;
};

struct bench {
  const char *topics[TOPICS_MAX];
  size_t topic_count, partitions, bytes, keys;
  double rate, seconds, warm_up_seconds;
  const char *path;

  size_t warm_up, total;
  char *value;
  _Atomic double start;
  struct client producer, consumer;
  struct times late_ms;
};

static void set_property(rd_kafka_conf_t *conf, const char *name, const char *value) {
  char error[256];
  if (value == nullptr) fail("-X \"%s\" does not have the form name=value", name);
  if (rd_kafka_conf_set(conf, name, value, error, sizeof error) != RD_KAFKA_CONF_OK) fail("%s", error);
}

static void parse(int argc, char **argv, struct bench *bench, rd_kafka_conf_t *conf) {
  for (int option; (option = getopt(argc, argv, "b:t:p:r:s:T:w:k:o:X:")) != -1;) {
    if (option == 'b') set_property(conf, "bootstrap.servers", optarg);
    else if (option == 't' && bench->topic_count == TOPICS_MAX) fail("At most %d topics", TOPICS_MAX);
    else if (option == 't') bench->topics[bench->topic_count++] = optarg;
    else if (option == 'p') bench->partitions = (size_t)number_argument('p', optarg, 1);
    else if (option == 'r') bench->rate = number_argument('r', optarg, 1);
    else if (option == 's') bench->bytes = (size_t)number_argument('s', optarg, sizeof(size_t));
    else if (option == 'T') bench->seconds = number_argument('T', optarg, 0);
    else if (option == 'w') bench->warm_up_seconds = number_argument('w', optarg, 0);
    else if (option == 'k') bench->keys = (size_t)number_argument('k', optarg, 1);
    else if (option == 'o') bench->path = optarg;
    else if (option == 'X') {
      const char *name = strsep(&optarg, "=");
      set_property(conf, name, optarg);
    } else fail("See the header comment of steady.c for the options");
  }
  if (bench->topic_count == 0 || bench->partitions == 0 || bench->rate == 0 || bench->bytes == 0) fail("-t, -p, -r and -s are needed");
}

static double due_at(const struct bench *bench, size_t record) {
  return bench->start + (double)record / bench->rate;
}

static void note(const struct bench *bench, struct times *times, size_t record) {
  if (record == PRIMING || record < bench->warm_up) return;
  if (record >= bench->total) fail("Received record %zu, which was not sent", record);
  times->ms[record - bench->warm_up] = (monotonic_seconds() - due_at(bench, record)) * 1000;
  times->count++;
}

static void finish(struct bench *bench, struct client *client, const rd_kafka_message_t *message) {
  size_t record;
  if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) fail("%s", rd_kafka_err2str(message->err));
  if (message->len != bench->bytes) fail("Received a record of %zu bytes, which was not sent", message->len);
  memcpy(&record, message->payload, sizeof record);
  note(bench, &client->ms, record);
  client->done++;
}

static void on_delivery(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *bench) {
  (void)kafka;
  finish(bench, &((struct bench *)bench)->producer, message);
}

static void *serve_reports(void *bench) {
  for (;;) rd_kafka_poll(((struct bench *)bench)->producer.kafka, STALL_MS_MAX);
  return nullptr;
}

static void *consume(void *opaque) {
  struct bench *bench = opaque;
  rd_kafka_queue_t *queue = rd_kafka_queue_new(bench->consumer.kafka);
  for (size_t i = 0; i < bench->topic_count * bench->partitions; i++) {
    rd_kafka_topic_t *topic = bench->consumer.topics[i / bench->partitions];
    if (rd_kafka_consume_start_queue(topic, (int32_t)(i % bench->partitions), 0, queue) != 0) fail("Cannot consume");
  }
  for (;;) {
    rd_kafka_message_t *message = rd_kafka_consume_queue(queue, STALL_MS_MAX);
    if (message == nullptr) continue;
    finish(bench, &bench->consumer, message);
    rd_kafka_message_destroy(message);
  }
  return nullptr;
}

/* Takes ownership of the configuration. */
static void open_client(struct bench *bench, rd_kafka_type_t type, rd_kafka_conf_t *conf) {
  struct client *client = type == RD_KAFKA_PRODUCER ? &bench->producer : &bench->consumer;
  char error[256];
  pthread_t thread;
  client->ms = make_times(bench->total);
  client->kafka = rd_kafka_new(type, conf, error, sizeof error);
  if (client->kafka == nullptr) fail("%s", error);
  for (size_t i = 0; i < bench->topic_count; i++) client->topics[i] = rd_kafka_topic_new(client->kafka, bench->topics[i], nullptr);
  if (pthread_create(&thread, nullptr, type == RD_KAFKA_PRODUCER ? serve_reports : consume, bench) != 0) fail("Cannot start a thread");
}

/* `turn` selects the partition and the key. */
static void produce(struct bench *bench, size_t turn, size_t record) {
  size_t at = turn % (bench->topic_count * bench->partitions), key = bench->keys == 0 ? 0 : turn % bench->keys;
  memcpy(bench->value, &record, sizeof record);
  int failed = rd_kafka_produce(bench->producer.topics[at / bench->partitions], (int32_t)(at % bench->partitions), RD_KAFKA_MSG_F_COPY,
                                bench->value, bench->bytes, bench->keys == 0 ? nullptr : &key, bench->keys == 0 ? 0 : sizeof key, nullptr);
  if (failed) fail("Cannot keep up the rate: %s", rd_kafka_err2str(rd_kafka_last_error()));
}

static void wait_for(const struct client *client, size_t count) {
  for (size_t seen, stalled_ms = 0; (seen = client->done) < count;) {
    usleep(CHECK_MS * 1000);
    stalled_ms = client->done == seen ? stalled_ms + CHECK_MS : 0;
    if (stalled_ms > STALL_MS_MAX) fail("%s has only %zu of %zu records", rd_kafka_name(client->kafka), seen, count);
  }
}

static void report(struct bench *bench) {
  size_t count = bench->late_ms.count;
  if (bench->consumer.ms.count != count) fail("Received %zu records instead of %zu", bench->consumer.ms.count, count);
  if (bench->path != nullptr) {
    FILE *file = fopen(bench->path, "wb");
    int is_written = file != nullptr && fwrite(bench->producer.ms.ms, sizeof(double), count, file) == count &&
                     fwrite(bench->late_ms.ms, sizeof(double), count, file) == count && fclose(file) == 0;
    if (!is_written) fail("Cannot write \"%s\": %s", bench->path, strerror(errno));
  }
  struct timespec wall;
  clock_gettime(CLOCK_REALTIME, &wall);
  double start = (double)wall.tv_sec + (double)wall.tv_nsec / 1e9 - monotonic_seconds() + due_at(bench, bench->warm_up);
  printf("{\"records\":%zu,\"startMs\":%.3f,", count, start * 1000);
  print_times("acknowledged", &bench->producer.ms);
  printf(",");
  print_times("fetched", &bench->consumer.ms);
  printf(",");
  print_times("late", &bench->late_ms);
  printf("}\n");
}

int main(int argc, char **argv) {
  static struct bench bench;
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  set_property(conf, "socket.nagle.disable", "true");
  set_property(conf, "linger.ms", "1");
  /* As in Kafka's Java producer. Without a limit, batches would not grow when the broker falls behind, and the queue would never drain. */
  set_property(conf, "max.in.flight", "5");
  parse(argc, argv, &bench, conf);
  /* By default, the kernel may extend a sleep by 50 µs of timer slack. */
  prctl(PR_SET_TIMERSLACK, 1);
  bench.warm_up = (size_t)(bench.warm_up_seconds * bench.rate);
  bench.total = bench.warm_up + (size_t)(bench.seconds * bench.rate);
  bench.late_ms = make_times(bench.total);
  bench.value = calloc(1, bench.bytes);
  if (bench.value == nullptr) fail("Out of memory for a value");

  rd_kafka_conf_t *producing = rd_kafka_conf_dup(conf);
  rd_kafka_conf_set_dr_msg_cb(producing, on_delivery);
  rd_kafka_conf_set_opaque(producing, &bench);
  open_client(&bench, RD_KAFKA_PRODUCER, producing);
  size_t priming = bench.topic_count * bench.partitions;
  for (size_t turn = 0; turn < priming; turn++) produce(&bench, turn, PRIMING);
  wait_for(&bench.producer, priming);
  open_client(&bench, RD_KAFKA_CONSUMER, conf);
  wait_for(&bench.consumer, priming);

  bench.start = monotonic_seconds();
  for (size_t record = 0; record < bench.total; record++) {
    sleep_until(due_at(&bench, record));
    note(&bench, &bench.late_ms, record);
    produce(&bench, record, record);
  }
  wait_for(&bench.producer, priming + bench.total);
  wait_for(&bench.consumer, priming + bench.total);
  report(&bench);
  fflush(stdout);
  /* Skip closing librdkafka, which is slow and not part of the measurement. */
  _exit(0);
}
