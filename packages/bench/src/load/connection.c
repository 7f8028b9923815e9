#include "connection.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>

static void raise_file_limit(void) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) fail("Cannot read the open file limit: %s", strerror(errno));
  limit.rlim_cur = limit.rlim_max;
  if (setrlimit(RLIMIT_NOFILE, &limit) != 0) fail("Cannot raise the open file limit: %s", strerror(errno));
}

static void open_connection(struct connection *connection, const char *address, const struct frame *frame, size_t depth) {
  connection->depth = depth;
  connection->frame_bytes = frame->size;
  connection->slots_bytes = frame->size * depth;
  connection->slots = malloc(connection->slots_bytes);
  if (connection->slots == NULL) fail("Out of memory for %zu frames", depth);
  for (size_t i = 0; i < depth; i++) memcpy(connection->slots + i * frame->size, frame->bytes, frame->size);
  connection->fd = connect_to(address);
  if (fcntl(connection->fd, F_SETFL, O_NONBLOCK) != 0) fail("Cannot set O_NONBLOCK: %s", strerror(errno));
}

struct connection *open_connections(int epoll, const char *address, const char *frames_path, size_t count, size_t depth) {
  raise_file_limit();
  struct frame *frames;
  size_t frame_count = read_frames(frames_path, &frames);
  struct connection *connections = calloc(count, sizeof *connections);
  if (connections == NULL) fail("Out of memory for %zu connections", count);
  for (size_t i = 0; i < count; i++) {
    open_connection(&connections[i], address, &frames[i % frame_count], depth);
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = &connections[i]};
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, connections[i].fd, &event) != 0) fail("Cannot poll: %s", strerror(errno));
  }
  return connections;
}

int has_capacity(const struct connection *connection) {
  return connection->queued - connection->completed < connection->depth;
}

void queue_request(struct connection *connection) {
  size_t at = (connection->queued % connection->depth) * connection->frame_bytes;
  write_uint32(connection->slots + at + REQUEST_CORRELATION_AT, (uint32_t)connection->queued);
  connection->queued++;
}

void send_queued(struct connection *connection) {
  uint64_t end = connection->queued * connection->frame_bytes;
  while (connection->sent_bytes < end) {
    size_t at = connection->sent_bytes % connection->slots_bytes;
    size_t left = connection->slots_bytes - at;
    size_t size = end - connection->sent_bytes < left ? (size_t)(end - connection->sent_bytes) : left;
    ssize_t sent = send(connection->fd, connection->slots + at, size, MSG_NOSIGNAL);
    if (sent < 0 && errno == EAGAIN) return;
    if (sent < 0) fail("Cannot send: %s", strerror(errno));
    connection->sent_bytes += (uint64_t)sent;
  }
}

static void check_response(const struct connection *connection, const uint8_t *response, size_t size, size_t error_at) {
  if (size < error_at + 2) fail("A response of %zu bytes is too short", size);
  uint32_t correlation = read_uint32(response + RESPONSE_CORRELATION_AT);
  if (correlation != (uint32_t)connection->completed) {
    fail("Received correlation id %u, expected %llu", correlation, (unsigned long long)connection->completed);
  }
  if (connection->completed == connection->queued) fail("Received a response with no request in flight");
  int error = (int16_t)read_uint16(response + error_at);
  if (error != 0) fail("The broker responded with error %d", error);
}

/* Discards the received part of a response that does not fit into the input buffer. Returns the number of bytes. */
static size_t skip_rest(struct connection *connection) {
  size_t there = connection->input_bytes < connection->rest_bytes ? connection->input_bytes : connection->rest_bytes;
  connection->rest_bytes -= there;
  if (there > 0 && connection->rest_bytes == 0) connection->completed++;
  return there;
}

/* Consumes complete responses from the input buffer, and keeps the start of the next one. */
static void consume_responses(struct connection *connection, size_t error_at) {
  size_t at = skip_rest(connection);
  while (connection->input_bytes - at >= PREFIX_BYTES) {
    size_t size = PREFIX_BYTES + (size_t)read_uint32(connection->input + at);
    size_t there = connection->input_bytes - at;
    if (there < size && there < CONNECTION_INPUT_BYTES) break;
    check_response(connection, connection->input + at, size, error_at);
    if (there < size) {
      connection->rest_bytes = size - there;
      at += there;
      break;
    }
    connection->completed++;
    at += size;
  }
  connection->input_bytes -= at;
  memmove(connection->input, connection->input + at, connection->input_bytes);
}

/* Reads until the socket is drained, as edge-triggered epoll requires. A short read means that it is drained. */
void receive_responses(struct connection *connection, size_t error_at) {
  for (;;) {
    size_t room = CONNECTION_INPUT_BYTES - connection->input_bytes;
    ssize_t got = recv(connection->fd, connection->input + connection->input_bytes, room, 0);
    if (got < 0 && errno == EAGAIN) return;
    if (got < 0) fail("Cannot receive: %s", strerror(errno));
    if (got == 0) fail("The broker closed a connection");
    connection->input_bytes += (size_t)got;
    consume_responses(connection, error_at);
    if ((size_t)got < room) return;
  }
}

uint64_t count_completed(const struct connection *connections, size_t count) {
  uint64_t completed = 0;
  for (size_t i = 0; i < count; i++) completed += connections[i].completed;
  return completed;
}

uint64_t count_queued(const struct connection *connections, size_t count) {
  uint64_t queued = 0;
  for (size_t i = 0; i < count; i++) queued += connections[i].queued;
  return queued;
}
