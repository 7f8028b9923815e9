/*
 * The floor in C: the least work that a broker must do for a Produce request of frames.ts. It reads the request in place, checks the CRC
 * of each batch, decompresses lz4, writes each partition's file once per turn, and responds with zeros. It neither parses records nor
 * keeps an index. It trusts its input, and serves only the bench on 127.0.0.1. floor.ts is the same program for Node.
 *
 *   floor -d DIRECTORY [-k KEY_AND_CERTIFICATE] [-j]
 *
 * -k uses TLS. -j also writes each request over the zeros of a journal file, and fsyncs that file before it responds.
 * Prints {"port":…} when it listens, and runs until it is killed.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <lz4frame.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "crc32c.h"
#include "wire.h"

#define MEBIBYTE (1024 * 1024)
#define PARTITIONS_MAX 1000
#define EVENTS_MAX 1024
/* Larger batches are written at once. Smaller ones are buffered until the end of the turn. */
#define BUFFERED_BATCH_BYTES_MAX 4096
#define JOURNAL_BYTES (8 * MEBIBYTE)
#define PAGE_BYTES 4096
#define RESPONSE_BYTES 64
#define IN_FLIGHT_MAX 64
#define CLIENT_ID_AT 12
/* The transactional id (null), acks, the timeout and the number of topics. */
#define BEFORE_TOPIC_BYTES 12
#define BATCH_HEADER_BYTES 61
#define CODEC_MASK 7
#define CODEC_LZ4 3

struct client {
  int fd;
  SSL *ssl;
  uint8_t *input;
  size_t input_bytes;
  size_t capacity;
  size_t responses_due;
};

struct log {
  int fd;
  off_t size;
  uint8_t *buffer;
  size_t buffered_bytes;
};

static struct log logs[PARTITIONS_MAX];
static struct log *dirty[PARTITIONS_MAX];
static size_t dirty_count;
static struct log journal = {.fd = -1};
static LZ4F_dctx *lz4;
static uint8_t scratch[4 * MEBIBYTE];
static uint8_t responses[IN_FLIGHT_MAX * RESPONSE_BYTES];

static void write_log(struct log *log, const uint8_t *bytes, size_t size) {
  if (pwrite(log->fd, bytes, size, log->size) != (ssize_t)size) fail("Cannot write: %s", strerror(errno));
  log->size += (off_t)size;
}

static void check_batch(const uint8_t *batch, size_t size) {
  if (crc32c(batch + BATCH_ATTRIBUTES_AT, size - BATCH_ATTRIBUTES_AT) != read_uint32(batch + BATCH_CRC_AT)) fail("Invalid batch CRC");
  if ((read_uint16(batch + BATCH_ATTRIBUTES_AT) & CODEC_MASK) != CODEC_LZ4) return;
  size_t output_bytes = sizeof scratch, input_bytes = size - BATCH_HEADER_BYTES;
  if (LZ4F_decompress(lz4, scratch, &output_bytes, batch + BATCH_HEADER_BYTES, &input_bytes, NULL) != 0) fail("Cannot decompress");
}

static void buffer_batch(struct log *log, const uint8_t *batch, size_t size) {
  if (log->buffer == NULL) log->buffer = malloc(MEBIBYTE);
  if (log->buffer == NULL || log->buffered_bytes + size > MEBIBYTE) fail("A partition buffer overflowed within one turn");
  if (log->buffered_bytes == 0) dirty[dirty_count++] = log;
  memcpy(log->buffer + log->buffered_bytes, batch, size);
  log->buffered_bytes += size;
}

static void produce(const uint8_t *frame, size_t frame_bytes) {
  const uint8_t *topic = frame + CLIENT_ID_AT + 2 + read_uint16(frame + CLIENT_ID_AT) + BEFORE_TOPIC_BYTES;
  /* The partitions follow the topic's name and their count. Each has an int32 index, an int32 size and one batch. */
  for (const uint8_t *at = topic + 2 + read_uint16(topic) + 4; at < frame + frame_bytes;) {
    struct log *log = &logs[read_uint32(at) % PARTITIONS_MAX];
    size_t size = read_uint32(at + 4);
    check_batch(at + 8, size);
    if (size > BUFFERED_BATCH_BYTES_MAX) write_log(log, at + 8, size);
    else buffer_batch(log, at + 8, size);
    at += 8 + size;
  }
  if (journal.fd < 0) return;
  write_log(&journal, frame, frame_bytes);
  journal.size %= JOURNAL_BYTES;
}

static void handle_frames(struct client *client) {
  size_t at = 0;
  while (client->input_bytes - at >= PREFIX_BYTES) {
    size_t size = PREFIX_BYTES + read_uint32(client->input + at);
    if (client->input_bytes - at < size) break;
    produce(client->input + at, size);
    client->responses_due++;
    at += size;
  }
  client->input_bytes -= at;
  if (at > 0) memmove(client->input, client->input + at, client->input_bytes);
}

/* A large frame is read only up to the prefix of the next one, so that almost nothing has to be moved. */
static void read_requests(struct client *client) {
  for (;;) {
    size_t end = client->input_bytes < PREFIX_BYTES ? client->capacity : 2 * PREFIX_BYTES + read_uint32(client->input);
    if (end > client->capacity) client->input = realloc(client->input, client->capacity = end);
    size_t space = end - client->input_bytes;
    uint8_t *into = client->input + client->input_bytes;
    errno = 0;
    ssize_t got = client->ssl != NULL ? SSL_read(client->ssl, into, (int)space) : read(client->fd, into, space);
    if (got <= 0 && errno == EAGAIN) return;
    /* The generator's connections last as long as the measurement. */
    if (got <= 0) exit(0);
    client->input_bytes += (size_t)got;
    handle_frames(client);
    if (client->ssl == NULL && (size_t)got < space) return;
  }
}

/* The responses are so small that the socket always accepts them. */
static void respond(struct client *client) {
  if (client == NULL || client->responses_due == 0) return;
  if (client->responses_due > IN_FLIGHT_MAX) fail("More than %d requests are in flight", IN_FLIGHT_MAX);
  size_t size = client->responses_due * RESPONSE_BYTES;
  ssize_t sent = client->ssl != NULL ? SSL_write(client->ssl, responses, (int)size) : write(client->fd, responses, size);
  if (sent != (ssize_t)size) fail("Cannot respond: %s", strerror(errno));
  client->responses_due = 0;
}

static void accept_client(int listener, int epoll, SSL_CTX *tls) {
  struct client *client = calloc(1, sizeof *client);
  client->fd = accept(listener, NULL, NULL);
  if (client->fd < 0) fail("Cannot accept: %s", strerror(errno));
  client->input = malloc(client->capacity = 1024);
  if (tls != NULL) {
    client->ssl = SSL_new(tls);
    if (SSL_set_fd(client->ssl, client->fd) != 1 || SSL_accept(client->ssl) != 1) fail("The TLS handshake failed");
    /* Read-ahead during the handshake could buffer the first requests, and epoll would never report them. */
    SSL_set_read_ahead(client->ssl, 1);
  }
  fcntl(client->fd, F_SETFL, O_NONBLOCK);
  epoll_ctl(epoll, EPOLL_CTL_ADD, client->fd, &(struct epoll_event){.events = EPOLLIN, .data.ptr = client});
}

static void serve_turn(int listener, int epoll, SSL_CTX *tls) {
  struct epoll_event events[EVENTS_MAX];
  int ready = epoll_wait(epoll, events, EVENTS_MAX, -1);
  for (int i = 0; i < ready; i++) {
    if (events[i].data.ptr == NULL) accept_client(listener, epoll, tls);
    else read_requests(events[i].data.ptr);
  }
  while (dirty_count > 0) {
    struct log *log = dirty[--dirty_count];
    write_log(log, log->buffer, log->buffered_bytes);
    log->buffered_bytes = 0;
  }
  if (journal.fd >= 0 && fdatasync(journal.fd) != 0) fail("Cannot fsync: %s", strerror(errno));
  for (int i = 0; i < ready; i++) respond(events[i].data.ptr);
}

static int create_file(const char *directory, int number) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%d.log", directory, number);
  int fd = open(path, O_RDWR | O_CREAT, 0600);
  if (fd < 0) fail("Cannot create \"%s\": %s", path, strerror(errno));
  return fd;
}

static void open_journal(const char *directory) {
  journal.fd = create_file(directory, PARTITIONS_MAX);
  while (journal.size < JOURNAL_BYTES + MEBIBYTE) write_log(&journal, scratch, PAGE_BYTES);
  journal.size = 0;
  fsync(journal.fd);
}

static SSL_CTX *open_tls(const char *pem) {
  SSL_CTX *tls = SSL_CTX_new(TLS_server_method());
  SSL_CTX_set_default_read_buffer_len(tls, MEBIBYTE / 4);
  if (SSL_CTX_use_certificate_chain_file(tls, pem) != 1 || SSL_CTX_use_PrivateKey_file(tls, pem, SSL_FILETYPE_PEM) != 1) {
    fail("Cannot load \"%s\"", pem);
  }
  return tls;
}

static int listen_and_report(void) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  socklen_t size = sizeof address;
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (bind(fd, (struct sockaddr *)&address, size) != 0 || listen(fd, 4096) != 0) fail("Cannot listen: %s", strerror(errno));
  getsockname(fd, (struct sockaddr *)&address, &size);
  printf("{\"port\":%d}\n", ntohs(address.sin_port));
  fflush(stdout);
  return fd;
}

int main(int argc, char **argv) {
  const char *directory = NULL;
  SSL_CTX *tls = NULL;
  int has_journal = 0;
  for (int option; (option = getopt(argc, argv, "d:k:j")) != -1;) {
    if (option == 'd') directory = optarg;
    else if (option == 'k') tls = open_tls(optarg);
    else if (option == 'j') has_journal = 1;
    else fail("See the header comment of floor.c for the options");
  }
  if (directory == NULL) fail("-d is needed");
  for (int i = 0; i < PARTITIONS_MAX; i++) logs[i].fd = create_file(directory, i);
  if (has_journal) open_journal(directory);
  for (int i = 0; i < IN_FLIGHT_MAX; i++) write_uint32(responses + i * RESPONSE_BYTES, RESPONSE_BYTES - PREFIX_BYTES);
  LZ4F_createDecompressionContext(&lz4, LZ4F_VERSION);
  int listener = listen_and_report(), epoll = epoll_create1(EPOLL_CLOEXEC);
  epoll_ctl(epoll, EPOLL_CTL_ADD, listener, &(struct epoll_event){.events = EPOLLIN});
  for (;;) serve_turn(listener, epoll, tls);
}
