/*
 * Produces or fetches with less CPU time than a broker needs for it. Each connection has a thread.
 *
 *   replay -b HOST:PORT [-s] [-c CONNECTIONS] -n REQUESTS -f FRAMES [-d DEPTH]
 *   replay -b HOST:PORT [-s] [-c CONNECTIONS] -n RECORDS -t TOPIC -p PARTITIONS [-m BYTES] [-T SECONDS]
 *
 * With -f, each connection sends a Produce request of frames.ts REQUESTS times, with DEPTH in flight. FRAMES is a frame file (wire.h), and
 * connection i sends frame i, modulo their number. With -t, each connection fetches up to BYTES from each partition, until it has RECORDS
 * or SECONDS have passed. It checks that the offsets are consecutive, and returns to the beginning at the end of a partition.
 * -s uses TLS. The certificate is not verified, because the bench has just started that server.
 *
 * Prints one line, with the requests or records of all connections: {"count":…,"seconds":…}
 */
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "wire.h"

#define CONNECTIONS_MAX 1000
#define PARTITIONS_MAX 100
#define TOPIC_BYTES_MAX 249
#define INPUT_BYTES (256 * 1024)
#define RESPONSE_BYTES_MAX (50 * 1024 * 1024)
#define FETCH_KEY 1
#define FETCH_VERSION 11
#define FETCH_WAIT_MS 500
/* The size of a record batch up to its length field, and up to its last offset delta. */
#define BATCH_PREFIX_BYTES 12
#define BATCH_HEAD_BYTES 27

struct settings {
  const char *address;
  SSL_CTX *tls;
  size_t connections;
  int64_t count;
  struct frame *frames;
  size_t frame_count;
  int64_t depth;
  const char *topic;
  int partitions;
  int64_t partition_bytes;
  double seconds;
};

struct link {
  const struct settings *settings;
  size_t index;
  pthread_t thread;
  int fd;
  SSL *ssl;
  /* The bytes from `at` to `end` have been received, but not yet parsed. */
  uint8_t input[INPUT_BYTES];
  size_t at, end;
  /* The bytes of the current response that have not been parsed. */
  int64_t left;
  int64_t offsets[PARTITIONS_MAX];
  int64_t count;
};

static void transmit(struct link *link, const uint8_t *bytes, size_t size) {
  if (link->ssl == nullptr) send_all(link->fd, bytes, size);
  else if (SSL_write(link->ssl, bytes, (int)size) <= 0) fail("The server closed a connection");
}

static void refill(struct link *link) {
  ssize_t got = link->ssl == nullptr ? read(link->fd, link->input, INPUT_BYTES) : SSL_read(link->ssl, link->input, INPUT_BYTES);
  if (got <= 0) fail("The server closed a connection");
  link->at = 0;
  link->end = (size_t)got;
}

/* Reads a signed big-endian integer. */
static int64_t take(struct link *link, int bytes) {
  int64_t value = 0;
  for (int i = 0; i < bytes; i++) {
    if (link->at == link->end) refill(link);
    uint8_t byte = link->input[link->at++];
    value = i == 0 ? (int8_t)byte : value * 256 + byte;
  }
  link->left -= bytes;
  return value;
}

/* A negative size is the length of null, and skips nothing. */
static void skip(struct link *link, int64_t bytes) {
  while (bytes > 0) {
    if (link->at == link->end) refill(link);
    int64_t held = (int64_t)(link->end - link->at), part = held < bytes ? held : bytes;
    link->at += (size_t)part;
    link->left -= part;
    bytes -= part;
  }
}

static void take_error(struct link *link) {
  int error = (int)take(link, 2);
  if (error != 0) fail("The broker responded with error %d", error);
}

/* Reads the size and the correlation id. */
static void begin_response(struct link *link) {
  int64_t size = take(link, 4);
  link->left = size;
  skip(link, 4);
}

static void read_produced(struct link *link) {
  begin_response(link);
  for (int64_t topics = take(link, 4); topics > 0; topics--) {
    skip(link, take(link, 2));
    for (int64_t partitions = take(link, 4); partitions > 0; partitions--) {
      skip(link, 4);
      take_error(link);
      /* Two offsets, a timestamp, no record errors, and then an error message. */
      skip(link, 28);
      skip(link, take(link, 2));
    }
  }
  skip(link, link->left);
  link->count++;
}

/* All requests for which the window has space are sent in one write. */
static void produce(struct link *link) {
  const struct settings *settings = link->settings;
  const struct frame *frame = &settings->frames[link->index % settings->frame_count];
  uint8_t *window = malloc(frame->size * (size_t)settings->depth);
  if (window == nullptr) fail("Out of memory for the requests");
  for (int64_t i = 0; i < settings->depth; i++) memcpy(window + (size_t)i * frame->size, frame->bytes, frame->size);
  for (int64_t sent = 0; link->count < settings->count;) {
    int64_t due = link->count + settings->depth < settings->count ? link->count + settings->depth : settings->count;
    if (due > sent) transmit(link, window, frame->size * (size_t)(due - sent));
    sent = due;
    do read_produced(link);
    while (link->at < link->end);
  }
  free(window);
}

static void put(uint8_t **at, int bytes, int64_t value) {
  while (bytes-- > 0) *(*at)++ = (uint8_t)((uint64_t)value >> (8 * bytes));
}

static void send_fetch(struct link *link) {
  const struct settings *settings = link->settings;
  uint8_t request[4096], *at = request + PREFIX_BYTES;
  size_t length = strlen(settings->topic);
  put(&at, 2, FETCH_KEY);
  put(&at, 2, FETCH_VERSION);
  put(&at, 4, 0);  /* correlation id */
  put(&at, 2, 0);  /* client id */
  put(&at, 4, -1); /* replica id */
  put(&at, 4, FETCH_WAIT_MS);
  put(&at, 4, 1); /* minimum bytes */
  put(&at, 4, RESPONSE_BYTES_MAX);
  put(&at, 1, 0);  /* isolation level */
  put(&at, 4, 0);  /* session id */
  put(&at, 4, -1); /* session epoch */
  put(&at, 4, 1);  /* topics */
  put(&at, 2, (int64_t)length);
  memcpy(at, settings->topic, length);
  at += length;
  put(&at, 4, settings->partitions);
  for (int partition = 0; partition < settings->partitions; partition++) {
    put(&at, 4, partition);
    put(&at, 4, -1); /* leader epoch */
    put(&at, 8, link->offsets[partition]);
    put(&at, 8, -1); /* log start offset */
    put(&at, 4, settings->partition_bytes);
  }
  put(&at, 4, 0); /* forgotten topics */
  put(&at, 2, 0); /* rack id */
  write_uint32(request, (uint32_t)(at - request - PREFIX_BYTES));
  transmit(link, request, (size_t)(at - request));
}

/* The last batch may be cut off, and is then fetched again. */
static void read_batches(struct link *link, int64_t *offset) {
  int64_t size = take(link, 4), end = link->left - size;
  while (link->left - end >= BATCH_HEAD_BYTES) {
    int64_t base_offset = take(link, 8), length = take(link, 4);
    if (length > link->left - end) break;
    if (base_offset != *offset) fail("Received offset %lld instead of %lld", (long long)base_offset, (long long)*offset);
    skip(link, BATCH_HEAD_BYTES - BATCH_PREFIX_BYTES - 4);
    int64_t records = take(link, 4) + 1;
    skip(link, length - (BATCH_HEAD_BYTES - BATCH_PREFIX_BYTES));
    *offset += records;
    link->count += records;
  }
  skip(link, link->left - end);
}

static void read_fetched(struct link *link) {
  begin_response(link);
  skip(link, 4); /* throttle time */
  take_error(link);
  skip(link, 4); /* session id */
  for (int64_t topics = take(link, 4); topics > 0; topics--) {
    skip(link, take(link, 2));
    for (int64_t partitions = take(link, 4); partitions > 0; partitions--) {
      int64_t *offset = &link->offsets[(uint64_t)take(link, 4) % PARTITIONS_MAX];
      take_error(link);
      int64_t high_watermark = take(link, 8);
      skip(link, 16);                 /* last stable offset, log start offset */
      skip(link, 16 * take(link, 4)); /* aborted transactions */
      skip(link, 4);                  /* preferred replica */
      read_batches(link, offset);
      if (*offset >= high_watermark) *offset = 0;
    }
  }
  skip(link, link->left);
}

static void fetch(struct link *link) {
  double end = monotonic_seconds() + link->settings->seconds;
  while (link->count < link->settings->count && monotonic_seconds() < end) {
    send_fetch(link);
    read_fetched(link);
  }
}

static void *run_link(void *link) {
  (((struct link *)link)->settings->topic == nullptr ? produce : fetch)(link);
  return nullptr;
}

static void open_link(struct link *link) {
  link->fd = connect_to(link->settings->address);
  if (link->settings->tls == nullptr) return;
  link->ssl = SSL_new(link->settings->tls);
  if (SSL_set_fd(link->ssl, link->fd) != 1 || SSL_connect(link->ssl) != 1) fail("The TLS handshake failed");
}

static SSL_CTX *open_tls(void) {
  SSL_CTX *tls = SSL_CTX_new(TLS_client_method());
  SSL_CTX_set_read_ahead(tls, 1);
  SSL_CTX_set_default_read_buffer_len(tls, INPUT_BYTES);
  return tls;
}

static struct settings parse(int argc, char **argv) {
  struct settings settings = {.connections = 1, .depth = 5, .partitions = 1, .partition_bytes = 1024 * 1024, .seconds = 1e9};
  for (int option; (option = getopt(argc, argv, "b:sc:n:f:d:t:p:m:T:")) != -1;) {
    if (option == 'b') settings.address = optarg;
    else if (option == 's') settings.tls = open_tls();
    else if (option == 'c') settings.connections = (size_t)number_argument('c', optarg, 1);
    else if (option == 'n') settings.count = (int64_t)number_argument('n', optarg, 1);
    else if (option == 'f') settings.frame_count = read_frames(optarg, &settings.frames);
    else if (option == 'd') settings.depth = (int64_t)number_argument('d', optarg, 1);
    else if (option == 't') settings.topic = optarg;
    else if (option == 'p') settings.partitions = (int)number_argument('p', optarg, 1);
    else if (option == 'm') settings.partition_bytes = (int64_t)number_argument('m', optarg, 1);
    else if (option == 'T') settings.seconds = number_argument('T', optarg, 0);
    else fail("See the header comment of replay.c for the options");
  }
  if (settings.address == nullptr || settings.count == 0) fail("-b and -n are needed");
  if ((settings.topic == nullptr) == (settings.frames == nullptr)) fail("Either -f or -t is needed");
  if (settings.topic != nullptr && strlen(settings.topic) > TOPIC_BYTES_MAX) fail("The name of the topic is too long");
  if (settings.connections > CONNECTIONS_MAX) fail("At most %d connections", CONNECTIONS_MAX);
  if (settings.partitions > PARTITIONS_MAX) fail("At most %d partitions", PARTITIONS_MAX);
  return settings;
}

int main(int argc, char **argv) {
  struct settings settings = parse(argc, argv);
  struct link *links = calloc(settings.connections, sizeof *links);
  if (links == nullptr) fail("Out of memory for the connections");
  for (size_t i = 0; i < settings.connections; i++) {
    links[i].settings = &settings;
    links[i].index = i;
    open_link(&links[i]);
  }
  double start = monotonic_seconds();
  for (size_t i = 0; i < settings.connections; i++) {
    if (pthread_create(&links[i].thread, nullptr, run_link, &links[i]) != 0) fail("Cannot start a thread");
  }
  int64_t count = 0;
  for (size_t i = 0; i < settings.connections; i++) {
    pthread_join(links[i].thread, nullptr);
    count += links[i].count;
  }
  printf("{\"count\":%lld,\"seconds\":%.6f}\n", (long long)count, monotonic_seconds() - start);
  return 0;
}
