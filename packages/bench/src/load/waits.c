/*
 * Repeats an operation that an application waits for, with librdkafka. Waits in KafkaTools.java has the same operations.
 *
 *   waits -b HOST:PORT -t TOPIC -p PARTITIONS -o send|commit|transaction -n COUNT -s BYTES -c CALLERS
 *
 * `send` writes COUNT records to the partitions in turn, and `commit` commits COUNT offsets. `transaction` writes COUNT records, and commits
 * one offset with them. Each caller has its own client, and begins an operation when its previous one has ended.
 *
 * The program is a session (generator-session.ts). It is ready when each caller has completed one operation. A line of standard input has
 * a duration in seconds, and the response is {"operations":…,"seconds":…,"waited":{"p50":…,"p99":…,"p999":…,"max":…}}, with times in ms.
 */
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "times.h"
#include "wire.h"

#define CALLERS_MAX 16
#define OPERATIONS_MAX 1000000
#define WAIT_MS_MAX 60000

struct caller {
  /* Names its group and its transactional id. */
  char name[300];
  rd_kafka_t *kafka;
  rd_kafka_topic_t *topic;
  size_t turn, undelivered;
  pthread_t thread;
};

static const char *bootstrap, *topic;
static size_t partitions, count, bytes, caller_count;
static void (*operation)(struct caller *);
static char *value;
static double end;
static struct times waited;
static pthread_mutex_t waited_lock = PTHREAD_MUTEX_INITIALIZER;

static void check(rd_kafka_error_t *error) {
  if (error != nullptr) fail("%s", rd_kafka_error_string(error));
}

static void check_code(rd_kafka_resp_err_t code) {
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR) fail("%s", rd_kafka_err2str(code));
}

static void on_delivery(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *caller) {
  (void)kafka;
  check_code(message->err);
  ((struct caller *)caller)->undelivered--;
}

static void produce(struct caller *caller) {
  for (size_t i = 0; i < count; i++, caller->undelivered++) {
    int32_t partition = (int32_t)(caller->turn++ % partitions);
    if (rd_kafka_produce(caller->topic, partition, 0, value, bytes, nullptr, 0, nullptr) != 0) check_code(rd_kafka_last_error());
  }
}

static rd_kafka_topic_partition_list_t *next_offsets(struct caller *caller, size_t offset_count) {
  rd_kafka_topic_partition_list_t *offsets = rd_kafka_topic_partition_list_new((int)offset_count);
  for (size_t i = 0; i < offset_count; i++) rd_kafka_topic_partition_list_add(offsets, topic, (int32_t)i)->offset = (int64_t)caller->turn;
  return offsets;
}

static void send_records(struct caller *caller) {
  produce(caller);
  while (caller->undelivered > 0) rd_kafka_poll(caller->kafka, WAIT_MS_MAX);
}

static void commit(struct caller *caller) {
  caller->turn++;
  rd_kafka_topic_partition_list_t *offsets = next_offsets(caller, count);
  check_code(rd_kafka_commit(caller->kafka, offsets, 0));
  rd_kafka_topic_partition_list_destroy(offsets);
}

static void transaction(struct caller *caller) {
  check(rd_kafka_begin_transaction(caller->kafka));
  produce(caller);
  rd_kafka_topic_partition_list_t *offsets = next_offsets(caller, 1);
  rd_kafka_consumer_group_metadata_t *group = rd_kafka_consumer_group_metadata_new(caller->name);
  check(rd_kafka_send_offsets_to_transaction(caller->kafka, offsets, group, WAIT_MS_MAX));
  check(rd_kafka_commit_transaction(caller->kafka, -1));
  rd_kafka_consumer_group_metadata_destroy(group);
  rd_kafka_topic_partition_list_destroy(offsets);
}

static void set_property(rd_kafka_conf_t *conf, const char *name, const char *text) {
  char error[256];
  if (rd_kafka_conf_set(conf, name, text, error, sizeof error) != RD_KAFKA_CONF_OK) fail("%s", error);
}

static void open_caller(struct caller *caller, size_t index) {
  char error[256];
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  snprintf(caller->name, sizeof caller->name, "%s-%d-%zu", topic, getpid(), index);
  set_property(conf, "bootstrap.servers", bootstrap);
  set_property(conf, "socket.nagle.disable", "true");
  if (operation == commit) set_property(conf, "group.id", caller->name);
  else {
    set_property(conf, "linger.ms", "0");
    set_property(conf, "enable.idempotence", "true");
    if (operation == transaction) set_property(conf, "transactional.id", caller->name);
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    rd_kafka_conf_set_opaque(conf, caller);
  }
  caller->kafka = rd_kafka_new(operation == commit ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER, conf, error, sizeof error);
  if (caller->kafka == nullptr) fail("%s", error);
  caller->topic = rd_kafka_topic_new(caller->kafka, topic, nullptr);
  /* Otherwise the client may learn of the topic only at its next periodic scan, a second later. */
  const struct rd_kafka_metadata *metadata;
  check_code(rd_kafka_metadata(caller->kafka, 0, caller->topic, &metadata, WAIT_MS_MAX));
  rd_kafka_metadata_destroy(metadata);
  if (operation == transaction) check(rd_kafka_init_transactions(caller->kafka, WAIT_MS_MAX));
}

/* Completes at least one operation. */
static void *repeat(void *caller) {
  for (double began = monotonic_seconds(), now;; began = now) {
    operation(caller);
    now = monotonic_seconds();
    pthread_mutex_lock(&waited_lock);
    add_time(&waited, (now - began) * 1000);
    pthread_mutex_unlock(&waited_lock);
    if (now >= end) return nullptr;
  }
}

static void run(struct caller *callers, double seconds) {
  double start = monotonic_seconds();
  end = start + seconds;
  waited.count = 0;
  for (size_t i = 0; i < caller_count; i++) {
    if (pthread_create(&callers[i].thread, nullptr, repeat, &callers[i]) != 0) fail("Cannot start a thread");
  }
  for (size_t i = 0; i < caller_count; i++) pthread_join(callers[i].thread, nullptr);
  printf("{\"operations\":%zu,\"seconds\":%.6f,", waited.count, monotonic_seconds() - start);
  print_times("waited", &waited);
  printf("}\n");
  fflush(stdout);
}

static void parse(int argc, char **argv) {
  for (int option; (option = getopt(argc, argv, "b:t:p:o:n:s:c:")) != -1;) {
    if (option == 'b') bootstrap = optarg;
    else if (option == 't') topic = optarg;
    else if (option == 'p') partitions = (size_t)number_argument('p', optarg, 1);
    else if (option == 'o' && strcmp(optarg, "send") == 0) operation = send_records;
    else if (option == 'o' && strcmp(optarg, "commit") == 0) operation = commit;
    else if (option == 'o' && strcmp(optarg, "transaction") == 0) operation = transaction;
    else if (option == 'n') count = (size_t)number_argument('n', optarg, 1);
    else if (option == 's') bytes = (size_t)number_argument('s', optarg, 0);
    else if (option == 'c') caller_count = (size_t)number_argument('c', optarg, 1);
    else fail("See the header comment of waits.c for the options");
  }
  if (bootstrap == nullptr || topic == nullptr || partitions == 0 || operation == nullptr || count == 0) fail("-b, -t, -p, -o and -n are needed");
  if (caller_count == 0 || caller_count > CALLERS_MAX) fail("-c must be from 1 to %d", CALLERS_MAX);
}

int main(int argc, char **argv) {
  static struct caller callers[CALLERS_MAX];
  parse(argc, argv);
  waited = make_times(OPERATIONS_MAX);
  value = calloc(1, bytes + 1);
  if (value == nullptr) fail("Out of memory for a value");
  for (size_t i = 0; i < caller_count; i++) open_caller(&callers[i], i);
  double seconds = 0;
  do run(callers, seconds);
  while (scanf("%lf", &seconds) == 1);
  /* Skip closing librdkafka, which is slow and not part of the measurement. */
  _exit(0);
}
