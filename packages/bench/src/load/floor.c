/*
 * The floor: the least work that a broker must do for a Produce request of frames.ts. It reads the request in place, checks the CRC of
 * each batch, appends the batch to its partition's file, and responds with zeros. It neither parses records nor keeps an index. It trusts
 * its input, and serves only the bench on 127.0.0.1.
 *
 *   floor -d DIRECTORY [-j]
 *
 * -j also writes each request over the zeros of a journal file, and fsyncs that file once for all requests that arrived together.
 * Prints {"port":…} when it listens, and runs until it is killed.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "crc32c.h"
#include "wire.h"

#define MEBIBYTE (1024 * 1024)
#define PARTITIONS_MAX 16
#define EVENTS_MAX 1024
#define JOURNAL_BYTES (8 * MEBIBYTE)
#define INPUT_BYTES MEBIBYTE
#define PAGE_BYTES 4096
#define RESPONSE_BYTES 64
#define IN_FLIGHT_MAX 64
#define CLIENT_ID_AT 12
/* The transactional id (null), acks, the timeout and the number of topics. */
#define BEFORE_TOPIC_BYTES 12

struct client {
  int fd;
  uint8_t *input;
  size_t input_bytes;
  size_t responses_due;
};

struct log {
  int fd;
  off_t size;
};

static struct log logs[PARTITIONS_MAX];
static struct log journal = {.fd = -1};
static int has_unsynced_request;
static const uint8_t zeros[PAGE_BYTES];
static uint8_t responses[IN_FLIGHT_MAX * RESPONSE_BYTES];

static void write_log(struct log *log, const uint8_t *bytes, size_t size) {
  if (pwrite(log->fd, bytes, size, log->size) != (ssize_t)size) fail("Cannot write: %s", strerror(errno));
  log->size += (off_t)size;
}

static void check_batch(const uint8_t *batch, size_t size) {
  if (crc32c(batch + BATCH_ATTRIBUTES_AT, size - BATCH_ATTRIBUTES_AT) != read_uint32(batch + BATCH_CRC_AT)) fail("Invalid batch CRC");
}

static void produce(const uint8_t *frame, size_t frame_bytes) {
  const uint8_t *topic = frame + CLIENT_ID_AT + 2 + read_uint16(frame + CLIENT_ID_AT) + BEFORE_TOPIC_BYTES;
  /* The partitions follow the topic's name and their count. Each has an int32 index, an int32 size and one batch. */
  for (const uint8_t *at = topic + 2 + read_uint16(topic) + 4; at < frame + frame_bytes;) {
    struct log *log = &logs[read_uint32(at) % PARTITIONS_MAX];
    size_t size = read_uint32(at + 4);
    check_batch(at + 8, size);
    write_log(log, at + 8, size);
    at += 8 + size;
  }
  if (journal.fd < 0) return;
  write_log(&journal, frame, frame_bytes);
  journal.size %= JOURNAL_BYTES;
  has_unsynced_request = 1;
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

/* One read takes every request in flight. */
static void read_requests(struct client *client) {
  ssize_t got = read(client->fd, client->input + client->input_bytes, INPUT_BYTES - client->input_bytes);
  if (got <= 0) {
    close(client->fd);
    free(client->input);
    return;
  }
  client->input_bytes += (size_t)got;
  handle_frames(client);
}

/* The responses are so small that the socket always accepts them. */
static void respond(struct client *client) {
  if (client == nullptr || client->responses_due == 0) return;
  if (client->responses_due > IN_FLIGHT_MAX) fail("More than %d requests are in flight", IN_FLIGHT_MAX);
  size_t size = client->responses_due * RESPONSE_BYTES;
  ssize_t sent = write(client->fd, responses, size);
  if (sent != (ssize_t)size) fail("Cannot respond: %s", strerror(errno));
  client->responses_due = 0;
}

static void accept_client(int listener, int epoll) {
  struct client *client = calloc(1, sizeof *client);
  client->fd = accept(listener, nullptr, nullptr);
  if (client->fd < 0) fail("Cannot accept: %s", strerror(errno));
  client->input = malloc(INPUT_BYTES);
  epoll_ctl(epoll, EPOLL_CTL_ADD, client->fd, &(struct epoll_event){.events = EPOLLIN, .data.ptr = client});
}

static void serve_turn(int listener, int epoll) {
  struct epoll_event events[EVENTS_MAX];
  int ready = epoll_wait(epoll, events, EVENTS_MAX, -1);
  for (int i = 0; i < ready; i++) {
    if (events[i].data.ptr == nullptr) accept_client(listener, epoll);
    else read_requests(events[i].data.ptr);
  }
  if (has_unsynced_request && fdatasync(journal.fd) != 0) fail("Cannot fsync: %s", strerror(errno));
  has_unsynced_request = 0;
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
  while (journal.size < JOURNAL_BYTES + MEBIBYTE) write_log(&journal, zeros, PAGE_BYTES);
  journal.size = 0;
  fsync(journal.fd);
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
  const char *directory = nullptr;
  int has_journal = 0;
  for (int option; (option = getopt(argc, argv, "d:j")) != -1;) {
    if (option == 'd') directory = optarg;
    else if (option == 'j') has_journal = 1;
    else fail("See the header comment of floor.c for the options");
  }
  if (directory == nullptr) fail("-d is needed");
  for (int i = 0; i < PARTITIONS_MAX; i++) logs[i].fd = create_file(directory, i);
  if (has_journal) open_journal(directory);
  for (int i = 0; i < IN_FLIGHT_MAX; i++) write_uint32(responses + i * RESPONSE_BYTES, RESPONSE_BYTES - PREFIX_BYTES);
  int listener = listen_and_report(), epoll = epoll_create1(EPOLL_CLOEXEC);
  epoll_ctl(epoll, EPOLL_CTL_ADD, listener, &(struct epoll_event){.events = EPOLLIN});
  for (;;) serve_turn(listener, epoll);
}
