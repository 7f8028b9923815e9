/*
 * Shared code of the load generators: connections, prebuilt frames, the clock, and the process's CPU time.
 *
 * A frame file contains consecutive length-prefixed requests in wire format. The generators change only the correlation id
 * of a request, and read only the response positions given on their command line, so they need no other protocol knowledge
 * and cost almost nothing.
 */
#ifndef OTTLA_BENCH_WIRE_H
#define OTTLA_BENCH_WIRE_H

#include <stddef.h>
#include <stdint.h>

/* The layout of a request frame, including its prefix: int32 size, int16 API key, int16 API version, int32 correlation id. */
#define REQUEST_CORRELATION_AT 8
/* The layout of a response frame: int32 size, int32 correlation id. */
#define RESPONSE_CORRELATION_AT 4
#define PREFIX_BYTES 4

struct frame {
  uint8_t *bytes;
  size_t size;
};

/* Prints to standard error and exits the process with status 1. */
[[noreturn, gnu::format(printf, 1, 2)]] void fail(const char *format, ...);

/* Returns a connected TCP socket with Nagle's algorithm disabled. `address` is HOST:PORT with a numeric host. */
int connect_to(const char *address);

/* Reads a whole frame file, allocates the frames, and returns their number. */
size_t read_frames(const char *path, struct frame **frames);

/* Sends all bytes, blocking as long as necessary. */
void send_all(int fd, const void *bytes, size_t size);

uint16_t read_uint16(const uint8_t *at);
uint32_t read_uint32(const uint8_t *at);
uint64_t read_uint64(const uint8_t *at);
void write_uint32(uint8_t *at, uint32_t value);
void write_uint64(uint8_t *at, uint64_t value);

double monotonic_seconds(void);

/* Sleeps until `monotonic_seconds` has this value. */
void sleep_until(double seconds);

/* User and system time of all threads of this process. */
double cpu_seconds(void);

/* Parses an integer or decimal command-line argument, which must be at least `least`. */
double number_argument(char option, const char *text, double least);

#endif
