#include "channel.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define INPUT_BYTES (256 * 1024)

static SSL *handshake(int fd, const char *address) {
  static SSL_CTX *context;
  if (context == NULL) {
    context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_CTX_set_read_ahead(context, 1);
  }
  SSL *ssl = SSL_new(context);
  if (SSL_set_fd(ssl, fd) != 1 || SSL_connect(ssl) != 1) fail("The TLS handshake with %s failed", address);
  return ssl;
}

void open_channel(struct channel *channel, int epoll, const char *address, int uses_tls) {
  channel->fd = connect_to(address);
  channel->ssl = uses_tls ? handshake(channel->fd, address) : NULL;
  if (fcntl(channel->fd, F_SETFL, O_NONBLOCK) != 0) fail("Cannot set O_NONBLOCK: %s", strerror(errno));
  struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = channel};
  if (epoll_ctl(epoll, EPOLL_CTL_ADD, channel->fd, &event) != 0) fail("Cannot poll: %s", strerror(errno));
}

/* Exits the process unless the failed read or write would only have blocked. */
static void check_blocked(const struct channel *channel, ssize_t result) {
  int reason = channel->ssl == NULL ? 0 : SSL_get_error(channel->ssl, (int)result);
  if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE) return;
  if (channel->ssl == NULL && result < 0 && errno == EAGAIN) return;
  fail("The server closed a connection");
}

void begin_request(struct channel *channel, const struct frame *frame) {
  channel->unsent = frame->bytes;
  channel->unsent_bytes = frame->size;
  channel->in_flight++;
}

int flush_channel(struct channel *channel) {
  while (channel->unsent_bytes > 0) {
    ssize_t sent = channel->ssl != NULL ? SSL_write(channel->ssl, channel->unsent, (int)channel->unsent_bytes)
                                        : send(channel->fd, channel->unsent, channel->unsent_bytes, MSG_NOSIGNAL);
    if (sent <= 0) {
      check_blocked(channel, sent);
      return 0;
    }
    channel->unsent += sent;
    channel->unsent_bytes -= (size_t)sent;
  }
  return 1;
}

/* The size of the current response, or of its prefix while that is incomplete. */
static size_t expected_bytes(const struct channel *channel) {
  return PREFIX_BYTES + (channel->received_bytes < PREFIX_BYTES ? 0 : (size_t)read_uint32(channel->head));
}

static void consume(struct channel *channel, const uint8_t *bytes, size_t size, size_t error_at) {
  while (size > 0) {
    size_t missing = expected_bytes(channel) - channel->received_bytes;
    size_t part = missing < size ? missing : size;
    if (channel->received_bytes < RESPONSE_HEAD_BYTES) {
      size_t space = RESPONSE_HEAD_BYTES - channel->received_bytes;
      memcpy(channel->head + channel->received_bytes, bytes, part < space ? part : space);
    }
    channel->received_bytes += part;
    bytes += part;
    size -= part;
    if (channel->received_bytes < expected_bytes(channel)) continue;
    int error = (int16_t)read_uint16(channel->head + error_at);
    if (error != 0) fail("The broker responded with error %d", error);
    channel->received_bytes = 0;
    channel->in_flight--;
  }
}

size_t receive_responses(struct channel *channel, size_t error_at) {
  static uint8_t input[INPUT_BYTES];
  if (error_at + 2 > RESPONSE_HEAD_BYTES) fail("The error code must lie within %d bytes", RESPONSE_HEAD_BYTES);
  size_t before = channel->in_flight;
  while (channel->in_flight > 0) {
    ssize_t got = channel->ssl != NULL ? SSL_read(channel->ssl, input, INPUT_BYTES) : recv(channel->fd, input, INPUT_BYTES, 0);
    if (got <= 0) {
      check_blocked(channel, got);
      break;
    }
    consume(channel, input, (size_t)got, error_at);
  }
  return before - channel->in_flight;
}
