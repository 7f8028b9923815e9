/*
 * A non-blocking client connection, with or without TLS, that sends varying prebuilt Produce requests. Only the length and the first
 * error code of a response are inspected. The server's certificate is not verified, because the bench has just started that server.
 */
#ifndef OTTLA_BENCH_CHANNEL_H
#define OTTLA_BENCH_CHANNEL_H

#include <openssl/ssl.h>

#include "wire.h"

/* The first error code of a response must lie within this many bytes. */
#define RESPONSE_HEAD_BYTES 128

struct channel {
  int fd;
  /* NULL without TLS. */
  SSL *ssl;
  /* The requests that await their response, including one that is partly sent. */
  size_t in_flight;
  const uint8_t *unsent;
  size_t unsent_bytes;
  uint8_t head[RESPONSE_HEAD_BYTES];
  /* The bytes of the current response that have arrived. */
  size_t received_bytes;
};

/* Connects, and registers the channel with `epoll`, edge-triggered, with the channel as its data. */
void open_channel(struct channel *channel, int epoll, const char *address, int uses_tls);

/* The previous request must have been sent completely. The frame must not change until `flush_channel` returns 1. */
void begin_request(struct channel *channel, const struct frame *frame);

/* Sends as much as the socket accepts, and returns whether nothing is left. */
int flush_channel(struct channel *channel);

/* Reads all available responses and returns their number. `error_at` is the position of their error code. An error exits the process. */
size_t receive_responses(struct channel *channel, size_t error_at);

#endif
