/*
 * A connection that pipelines copies of one Produce request. One system call sends all queued requests, and only the
 * length, correlation id and one error code of a response are inspected, so that the client costs far less than the broker.
 */
#ifndef OTTLA_BENCH_CONNECTION_H
#define OTTLA_BENCH_CONNECTION_H

#include <stddef.h>
#include <stdint.h>

#include "wire.h"

/* Larger than most responses. For a longer one, this prefix is kept until the rest has arrived. */
#define CONNECTION_INPUT_BYTES (64 * 1024)

/* Requests are numbered from 0. Request n occupies slot n % depth until its response arrives, and n is its correlation id. */
struct connection {
  int fd;
  size_t depth;
  uint8_t *slots;
  size_t slots_bytes;
  size_t frame_bytes;
  uint64_t queued;
  uint64_t sent_bytes;
  uint64_t completed;
  uint8_t input[CONNECTION_INPUT_BYTES];
  size_t input_bytes;
  /* The remaining bytes of a response that is longer than the input buffer. */
  size_t rest_bytes;
};

/*
 * Opens `count` connections with up to `depth` requests in flight each. Connection i sends frame i, modulo the number of
 * frames. Registers each with `epoll`, edge-triggered, with the connection as its data. Raises the open file limit as far
 * as allowed.
 */
struct connection *open_connections(int epoll, const char *address, const char *frames_path, size_t count, size_t depth);

/* Whether another request may be queued. */
int has_capacity(const struct connection *connection);

/* The caller must have checked that there is capacity. */
void queue_request(struct connection *connection);

/* Sends as much queued data as the socket accepts. epoll signals when it accepts more. */
void send_queued(struct connection *connection);

/* Reads all available responses. `error_at` is the position of their int16 error code. An error exits the process. */
void receive_responses(struct connection *connection, size_t error_at);

uint64_t count_completed(const struct connection *connections, size_t count);
uint64_t count_queued(const struct connection *connections, size_t count);

#endif
