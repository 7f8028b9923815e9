/*
 * The load of the production row: many producers that send small batches over TLS in bursts, and consumer groups that read them.
 *
 *   production -b HOST:PORT,… -t TOPIC -p PARTITIONS -f FRAMES -e ERROR_AT -n BATCHES -s BATCH_BYTES -r RECORDS
 *              -P PRODUCERS -G GROUPS [-W] [-X name=value]...
 *
 * FRAMES is a frame file (wire.h). Frame i is for broker i, modulo the number of brokers. It ends with BATCHES partitions, each with one
 * batch of BATCH_BYTES, and has RECORDS records in all. A producer is one connection to each broker. It only patches the timestamps and
 * CRCs of a frame, because hundreds of real clients would take the cores from the brokers. Each group has one librdkafka consumer, which
 * subscribes and commits as usual; -X sets its properties. With -W the consumers read without a group, because the floor has none.
 *
 * A burst sends its requests at once, and ends when all are acknowledged and every consumer has their records. That fixes how much work can
 * share a wake-up, so the cost of a request depends little on the speed of the machine.
 *
 * The program is a session (generator-session.ts): it prints {} when all consumers have their partitions. For each line "REQUESTS BURSTS"
 * on standard input it runs that many bursts of that many requests, and prints {}.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "channel.h"
#include "crc32c.h"
#include "kafka.h"

#define BROKERS_MAX 16
#define EVENTS_MAX 1024
/* The default of max.in.flight.requests.per.connection. */
#define IN_FLIGHT_MAX 5
#define BATCH_BASE_TIMESTAMP_AT 27
#define BATCH_MAX_TIMESTAMP_AT 35
/* The int32 index and the int32 size before each batch of a request. */
#define PARTITION_PREFIX_BYTES 8
/* The timeout for the assignment of the groups, and for a burst. */
#define WAIT_SECONDS_MAX 60
#define IDLE_MS 5
/* The pause after a burst, in which the next fetches reach the brokers. */
#define SETTLE_MS 2

static struct {
  char *brokers[BROKERS_MAX];
  const char *topic;
  struct frame *frames;
  size_t broker_count, partitions, frame_count, error_at, batches, batch_bytes, records, producers, groups;
  int is_groupless;
} settings;

/* The state that the consumer threads share with the main thread. */
static struct {
  pthread_mutex_t lock;
  size_t assigned_groups;
  size_t received;
} shared = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct channel *channels;
static int epoll;

static uint64_t wall_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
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

static void *run_consumer(void *queue) {
  for (;;) {
    rd_kafka_message_t *message = rd_kafka_consume_queue(queue, 1000);
    if (message == NULL) continue;
    if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) fail("%s", rd_kafka_message_errstr(message));
    rd_kafka_message_destroy(message);
    pthread_mutex_lock(&shared.lock);
    shared.received++;
    pthread_mutex_unlock(&shared.lock);
  }
  return NULL;
}

static void start_groupless(rd_kafka_conf_t *conf) {
  for (size_t i = 0; i < settings.groups; i++) {
    rd_kafka_t *kafka = open_kafka(RD_KAFKA_CONSUMER, conf, NULL);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(kafka, settings.topic, NULL);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(kafka);
    for (size_t index = 0; index < settings.partitions; index++) rd_kafka_consume_start_queue(topic, (int32_t)index, 0, queue);
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_consumer, queue) != 0) fail("Cannot start a thread");
  }
  shared.assigned_groups = settings.groups;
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
    if (pthread_create(&thread, NULL, run_consumer, rd_kafka_queue_get_consumer(kafka)) != 0) fail("Cannot start a thread");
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

static void send_request(size_t number, uint64_t now_ms) {
  size_t connections = settings.producers * settings.broker_count;
  struct channel *channel = &channels[number % connections];
  if (channel->in_flight == IN_FLIGHT_MAX) fail("A burst must not exceed %d requests for each connection", IN_FLIGHT_MAX);
  /* In each round over the connections, a connection moves on to the next frame for its broker. */
  struct frame *frame = &settings.frames[(number + number / connections * settings.broker_count) % settings.frame_count];
  for (size_t i = 0; i < settings.batches; i++) {
    uint8_t *batch = frame->bytes + frame->size - settings.batch_bytes - i * (PARTITION_PREFIX_BYTES + settings.batch_bytes);
    write_uint64(batch + BATCH_BASE_TIMESTAMP_AT, now_ms);
    write_uint64(batch + BATCH_MAX_TIMESTAMP_AT, now_ms);
    write_uint32(batch + BATCH_CRC_AT, crc32c(batch + BATCH_ATTRIBUTES_AT, settings.batch_bytes - BATCH_ATTRIBUTES_AT));
  }
  begin_request(channel, frame);
  if (!flush_channel(channel)) fail("A socket did not accept a small request");
}

static void run_burst(size_t requests) {
  static size_t sent, responses;
  for (size_t i = 0; i < requests; i++) send_request(sent++, wall_ms());
  double end = monotonic_seconds() + WAIT_SECONDS_MAX;
  while (responses < sent || read_shared(&shared.received) < sent * settings.records * settings.groups) {
    if (monotonic_seconds() > end) fail("A burst did not arrive within %d s", WAIT_SECONDS_MAX);
    responses += poll_responses(IDLE_MS);
  }
  poll_responses(SETTLE_MS);
}

static void parse(int argc, char **argv, rd_kafka_conf_t *conf) {
  char *brokers = NULL;
  for (int option; (option = getopt(argc, argv, "b:t:p:f:e:n:s:r:P:G:WX:")) != -1;) {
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
    else if (option == 'W') settings.is_groupless = 1;
    else if (option == 'X') set_pair(conf, optarg);
    else fail("See the header comment of production.c for the options");
  }
  size_t counts = settings.partitions * settings.frame_count * settings.batches * settings.records * settings.producers * settings.groups;
  if (brokers == NULL || settings.topic == NULL || settings.error_at == 0 || settings.batch_bytes == 0 || counts == 0) {
    fail("All options except -W and -X are needed");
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
  if (settings.is_groupless) start_groupless(conf);
  else start_groups(conf);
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
  for (size_t requests, bursts; scanf("%zu %zu", &requests, &bursts) == 2; puts("{}")) {
    for (size_t i = 0; i < bursts; i++) run_burst(requests);
  }
  /* Skip closing librdkafka, which is slow and not part of the measurement. */
  _exit(0);
}
