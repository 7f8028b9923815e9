/*
 * The load of the production row: many producers that send small batches over TLS at a steady rate, and consumer groups that read them.
 *
 *   production -b HOST:PORT,… -t TOPIC -p PARTITIONS -f FRAMES -e ERROR_AT -n BATCHES -s BATCH_BYTES -r RECORDS
 *              -P PRODUCERS -G GROUPS [-X name=value]...
 *
 * FRAMES is a frame file (wire.h). Frame i is for broker i, modulo the number of brokers. It ends with BATCHES partitions, each with one
 * batch of BATCH_BYTES, and has RECORDS records in all. A producer is one connection to each broker. It only patches the timestamps and
 * CRCs of a frame, because hundreds of real clients would take the cores from the brokers. Each group has one librdkafka consumer, which
 * subscribes and commits as usual; -X sets its properties.
 *
 * The load is open-loop: a record's timestamp is the time at which it was due, and its latency lasts until a group receives it.
 *
 * The program is a session (generator-session.ts): it prints {} when all groups have their partitions. For each line
 * "RECORDS_PER_SECOND WARM_UP_SECONDS SECONDS" on standard input it runs one step, waits until every group has every record, and prints
 * {"latency":{"p50":…,"p99":…,"p999":…,"max":…},"records":…,"isOverloaded":0 or 1,"cpuSeconds":…}
 * A step is overloaded, and ends early, if a request is due on a connection that has reached its in-flight limit.
 */
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "channel.h"
#include "crc32c.h"
#include "kafka.h"
#include "times.h"

#define BROKERS_MAX 16
#define EVENTS_MAX 1024
/* The default of max.in.flight.requests.per.connection. */
#define IN_FLIGHT_MAX 5
#define BATCH_BASE_TIMESTAMP_AT 27
#define BATCH_MAX_TIMESTAMP_AT 35
/* The int32 index and the int32 size before each batch of a request. */
#define PARTITION_PREFIX_BYTES 8
/* The timeout for the assignment of the groups, and for the last records of a step. */
#define WAIT_SECONDS_MAX 60
#define IDLE_MS 10

static struct {
  char *brokers[BROKERS_MAX];
  const char *topic;
  struct frame *frames;
  size_t broker_count, partitions, frame_count, error_at, batches, batch_bytes, records, producers, groups;
} settings;

/* The state that the consumer threads share with the main thread. */
static struct {
  pthread_mutex_t lock;
  size_t assigned_groups;
  /* Records with an earlier timestamp belong to the warm-up. */
  int64_t measured_from_ms;
  size_t received;
  struct times latencies;
} shared = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct channel *channels;
static int epoll;

static double wall_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static size_t read_shared(const size_t *counter) {
  pthread_mutex_lock(&shared.lock);
  size_t value = *counter;
  pthread_mutex_unlock(&shared.lock);
  return value;
}

/* Every partition starts at offset 1, because the bench has written one record to check the partition's leader. */
static void on_rebalance(rd_kafka_t *kafka, rd_kafka_resp_err_t event, rd_kafka_topic_partition_list_t *assigned, void *opaque) {
  (void)opaque;
  if (event != RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS) fail("A group lost its partitions: %s", rd_kafka_err2str(event));
  if ((size_t)assigned->cnt != settings.partitions) fail("A group was assigned only %d partitions", assigned->cnt);
  for (int i = 0; i < assigned->cnt; i++) assigned->elems[i].offset = 1;
  rd_kafka_assign(kafka, assigned);
  pthread_mutex_lock(&shared.lock);
  shared.assigned_groups++;
  pthread_mutex_unlock(&shared.lock);
}

static void *run_consumer(void *kafka) {
  for (;;) {
    rd_kafka_message_t *message = rd_kafka_consumer_poll(kafka, 1000);
    if (message == NULL) continue;
    if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) fail("%s", rd_kafka_message_errstr(message));
    int64_t due_ms = rd_kafka_message_timestamp(message, NULL);
    rd_kafka_message_destroy(message);
    pthread_mutex_lock(&shared.lock);
    if (due_ms >= shared.measured_from_ms) add_time(&shared.latencies, wall_ms() - (double)due_ms);
    shared.received++;
    pthread_mutex_unlock(&shared.lock);
  }
  return NULL;
}

static void start_groups(rd_kafka_conf_t *conf) {
  rd_kafka_conf_set_rebalance_cb(conf, on_rebalance);
  rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
  rd_kafka_topic_partition_list_add(topics, settings.topic, RD_KAFKA_PARTITION_UA);
  for (size_t i = 0; i < settings.groups; i++) {
    char group[32];
    snprintf(group, sizeof group, "production-%zu", i);
    set_property(conf, "group.id", group);
    rd_kafka_t *kafka = open_kafka(RD_KAFKA_CONSUMER, conf, NULL);
    rd_kafka_poll_set_consumer(kafka);
    if (rd_kafka_subscribe(kafka, topics) != RD_KAFKA_RESP_ERR_NO_ERROR) fail("Cannot subscribe to %s", settings.topic);
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_consumer, kafka) != 0) fail("Cannot start a thread");
  }
}

/* Waits for responses until the timeout expires, and returns their number. */
static size_t poll_responses(int timeout_ms) {
  struct epoll_event events[EVENTS_MAX];
  size_t responses = 0;
  int ready = epoll_wait(epoll, events, EVENTS_MAX, timeout_ms);
  for (int i = 0; i < ready; i++) responses += receive_responses(events[i].data.ptr, settings.error_at);
  return responses;
}

/* Returns 0 if the request's connection has reached its in-flight limit. */
static int send_request(size_t number, double due_ms) {
  size_t connections = settings.producers * settings.broker_count;
  struct channel *channel = &channels[number % connections];
  if (channel->in_flight == IN_FLIGHT_MAX) return 0;
  /* In each round over the connections, a connection moves on to the next frame for its broker. */
  struct frame *frame = &settings.frames[(number + number / connections * settings.broker_count) % settings.frame_count];
  for (size_t i = 0; i < settings.batches; i++) {
    uint8_t *batch = frame->bytes + frame->size - settings.batch_bytes - i * (PARTITION_PREFIX_BYTES + settings.batch_bytes);
    write_uint64(batch + BATCH_BASE_TIMESTAMP_AT, (uint64_t)llround(due_ms));
    write_uint64(batch + BATCH_MAX_TIMESTAMP_AT, (uint64_t)llround(due_ms));
    write_uint32(batch + BATCH_CRC_AT, crc32c(batch + BATCH_ATTRIBUTES_AT, settings.batch_bytes - BATCH_ATTRIBUTES_AT));
  }
  begin_request(channel, frame);
  if (!flush_channel(channel)) fail("A socket did not accept a small request");
  return 1;
}

static void run_step(double rate, double warm_up_seconds, double seconds) {
  double interval_ms = 1000 * (double)settings.records / rate, cpu = cpu_seconds();
  size_t requests = (size_t)((warm_up_seconds + seconds) * 1000 / interval_ms), sent = 0, responses = 0;
  double start_ms = wall_ms();
  pthread_mutex_lock(&shared.lock);
  shared.measured_from_ms = (int64_t)(start_ms + warm_up_seconds * 1000);
  shared.received = 0;
  shared.latencies = make_times(requests * settings.records * settings.groups);
  pthread_mutex_unlock(&shared.lock);
  int is_overloaded = 0;
  while (sent < requests && !is_overloaded) {
    double due_ms = start_ms + (double)sent * interval_ms, wait_ms = due_ms - wall_ms();
    if (wait_ms > 0) responses += poll_responses((int)ceil(wait_ms));
    else if (send_request(sent, due_ms)) sent++;
    else {
      size_t more = poll_responses(0);
      responses += more;
      is_overloaded = more == 0;
    }
  }
  double end = monotonic_seconds() + WAIT_SECONDS_MAX;
  while (responses < sent || read_shared(&shared.received) < sent * settings.records * settings.groups) {
    if (monotonic_seconds() > end) fail("The last records of a step did not arrive within %d s", WAIT_SECONDS_MAX);
    responses += poll_responses(IDLE_MS);
  }
  printf("{");
  print_times("latency", &shared.latencies);
  printf(",\"records\":%zu,\"isOverloaded\":%d,\"cpuSeconds\":%.6f}\n", sent * settings.records, is_overloaded, cpu_seconds() - cpu);
  free(shared.latencies.ms);
}

static void parse(int argc, char **argv, rd_kafka_conf_t *conf) {
  char *brokers = NULL;
  for (int option; (option = getopt(argc, argv, "b:t:p:f:e:n:s:r:P:G:X:")) != -1;) {
    if (option == 'b') brokers = optarg;
    else if (option == 't') settings.topic = optarg;
    else if (option == 'p') settings.partitions = (size_t)number_argument('p', optarg, 1);
    else if (option == 'f') settings.frame_count = read_frames(optarg, &settings.frames);
    else if (option == 'e') settings.error_at = (size_t)number_argument('e', optarg, 8);
    else if (option == 'n') settings.batches = (size_t)number_argument('n', optarg, 1);
    else if (option == 's') settings.batch_bytes = (size_t)number_argument('s', optarg, 1);
    else if (option == 'r') settings.records = (size_t)number_argument('r', optarg, 1);
    else if (option == 'P') settings.producers = (size_t)number_argument('P', optarg, 1);
    else if (option == 'G') settings.groups = (size_t)number_argument('G', optarg, 1);
    else if (option == 'X') set_pair(conf, optarg);
    else fail("See the header comment of production.c for the options");
  }
  size_t counts = settings.partitions * settings.frame_count * settings.batches * settings.records * settings.producers * settings.groups;
  if (brokers == NULL || settings.topic == NULL || settings.error_at == 0 || settings.batch_bytes == 0 || counts == 0) {
    fail("All options except -X are needed");
  }
  set_property(conf, "bootstrap.servers", brokers);
  for (char *address = strtok(brokers, ","); address != NULL; address = strtok(NULL, ",")) {
    if (settings.broker_count == BROKERS_MAX) fail("At most %d brokers", BROKERS_MAX);
    settings.brokers[settings.broker_count++] = address;
  }
}

int main(int argc, char **argv) {
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  parse(argc, argv, conf);
  start_groups(conf);
  size_t connections = settings.producers * settings.broker_count;
  channels = calloc(connections, sizeof *channels);
  if (channels == NULL) fail("Out of memory for %zu connections", connections);
  epoll = epoll_create1(EPOLL_CLOEXEC);
  for (size_t i = 0; i < connections; i++) open_channel(&channels[i], epoll, settings.brokers[i % settings.broker_count], 1);
  for (double end = monotonic_seconds() + WAIT_SECONDS_MAX; read_shared(&shared.assigned_groups) < settings.groups;) {
    if (monotonic_seconds() > end) fail("The groups had no partitions after %d s", WAIT_SECONDS_MAX);
    poll_responses(IDLE_MS);
  }
  setlinebuf(stdout);
  puts("{}");
  for (double rate, warm_up, seconds; scanf("%lf %lf %lf", &rate, &warm_up, &seconds) == 3;) run_step(rate, warm_up, seconds);
  /* Skip closing librdkafka, which is slow and not part of the measurement. */
  _exit(0);
}
