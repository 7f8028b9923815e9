/*
 * Measures the latency of single records at a steady rate, from the time at which each was due to be sent until a long-poll
 * fetch on another connection receives it. The load is open-loop: each record is due on schedule, regardless of earlier
 * ones, and a late record is measured from its due time. So a stall of the broker or of this program affects every record
 * that it delays.
 *
 *   latency -b HOST:PORT -p PRODUCE -e ERROR_AT -f FETCH -o OFFSET_AT -E FETCH_ERROR_AT -R RECORDS_AT
 *           [-r RATE] [-w WARM_UP_SECONDS] [-t SECONDS]
 *
 * PRODUCE and FETCH are frame files (wire.h) with one request each: a single-record batch for an empty partition, and a
 * fetch of that partition. ERROR_AT and FETCH_ERROR_AT are the positions of the responses' int16 error codes, OFFSET_AT is
 * that of the fetch's int64 offset, and RECORDS_AT is that of the int32 records length in the fetch response. All are
 * relative to the start of the frame, including its prefix. Record n has offset n, so the record itself need not be parsed.
 *
 * Between records, the process sleeps, because spinning would take a core from the broker.
 *
 * Prints one line for the records after the warm-up, with times in ms:
 * {"records":…,"fetched":{"p50":…,"p99":…,"p999":…,"max":…},"acknowledged":{…},"late":{…},"cpuSeconds":…}
 * `late` is the delay between due time and send time. If it is as large as the latencies, the generator is the bottleneck.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "times.h"
#include "wire.h"

/* Large enough for a response with all records that a stall of several seconds has delayed. */
#define INPUT_BYTES (16 * 1024 * 1024)
/* The timeout for the last record, in seconds. */
#define DRAIN_SECONDS_MAX 10

/* The layout of a record batch: int64 base offset, int32 remaining length, …, int32 last offset delta, … */
#define BATCH_LENGTH_AT 8
#define BATCH_PREFIX_BYTES 12
#define BATCH_LAST_OFFSET_DELTA_AT 23
#define BATCH_HEADER_BYTES 61

struct stream {
  const char *name;
  int fd;
  struct frame request;
  size_t error_at;
  uint8_t *input;
  size_t input_bytes;
};

struct bench {
  const char *address;
  struct stream produce;
  struct stream fetch;
  size_t offset_at;
  size_t records_at;
  double rate;
  double warm_up_seconds;
  double seconds;

  size_t total;
  size_t warm_up;
  double start;
  size_t sent;
  size_t acknowledged;
  size_t fetched;
  struct times late_ms;
  struct times acknowledged_ms;
  struct times fetched_ms;
};

static void read_frame(const char *path, struct frame *frame) {
  struct frame *frames;
  if (read_frames(path, &frames) != 1) fail("\"%s\" holds more than one frame", path);
  *frame = frames[0];
}

static void parse(int argc, char **argv, struct bench *bench) {
  int option;
  while ((option = getopt(argc, argv, "b:p:e:f:o:E:R:r:w:t:")) != -1) {
    if (option == 'b') bench->address = optarg;
    else if (option == 'p') read_frame(optarg, &bench->produce.request);
    else if (option == 'e') bench->produce.error_at = (size_t)number_argument('e', optarg, 8);
    else if (option == 'f') read_frame(optarg, &bench->fetch.request);
    else if (option == 'o') bench->offset_at = (size_t)number_argument('o', optarg, 8);
    else if (option == 'E') bench->fetch.error_at = (size_t)number_argument('E', optarg, 8);
    else if (option == 'R') bench->records_at = (size_t)number_argument('R', optarg, 8);
    else if (option == 'r') bench->rate = number_argument('r', optarg, 1);
    else if (option == 'w') bench->warm_up_seconds = number_argument('w', optarg, 0);
    else if (option == 't') bench->seconds = number_argument('t', optarg, 0);
    else fail("See the header comment of latency.c for the options");
  }
  int has_places = bench->produce.error_at > 0 && bench->offset_at > 0 && bench->fetch.error_at > 0 && bench->records_at > 0;
  if (bench->address == nullptr || bench->produce.request.bytes == nullptr || bench->fetch.request.bytes == nullptr || !has_places) {
    fail("-b, -p, -e, -f, -o, -E and -R are needed");
  }
}

static double due_at(const struct bench *bench, size_t record) {
  return bench->start + (double)record / bench->rate;
}

static void note(const struct bench *bench, struct times *times, size_t record, double now) {
  if (record >= bench->warm_up) add_time(times, (now - due_at(bench, record)) * 1000);
}

static void send_request(struct stream *stream, uint32_t correlation) {
  write_uint32(stream->request.bytes + REQUEST_CORRELATION_AT, correlation);
  send_all(stream->fd, stream->request.bytes, stream->request.size);
}

static void send_due(struct bench *bench) {
  while (bench->sent < bench->total) {
    double now = monotonic_seconds();
    if (now < due_at(bench, bench->sent)) return;
    note(bench, &bench->late_ms, bench->sent, now);
    send_request(&bench->produce, (uint32_t)bench->sent);
    bench->sent++;
  }
}

static void send_fetch(struct bench *bench) {
  write_uint64(bench->fetch.request.bytes + bench->offset_at, bench->fetched);
  send_request(&bench->fetch, (uint32_t)bench->fetched);
}

/* All records up to the end of the last batch have arrived. A truncated batch is fetched again. */
static void take_records(struct bench *bench, const uint8_t *response, size_t size, double now) {
  size_t at = bench->records_at + 4;
  if (size < at) fail("A fetch response of %zu bytes is too short", size);
  while (size - at >= BATCH_HEADER_BYTES) {
    size_t batch_bytes = BATCH_PREFIX_BYTES + (size_t)read_uint32(response + at + BATCH_LENGTH_AT);
    if (size - at < batch_bytes) return;
    uint64_t base = read_uint64(response + at);
    if (base != bench->fetched) fail("Received offset %llu, expected %zu", (unsigned long long)base, bench->fetched);
    size_t end = (size_t)base + read_uint32(response + at + BATCH_LAST_OFFSET_DELTA_AT) + 1;
    if (end > bench->sent) fail("Received offset %zu before its record was sent", end - 1);
    for (; bench->fetched < end; bench->fetched++) note(bench, &bench->fetched_ms, bench->fetched, now);
    at += batch_bytes;
  }
}

/* Reads the available bytes. */
static void receive(struct stream *stream) {
  ssize_t got = recv(stream->fd, stream->input + stream->input_bytes, INPUT_BYTES - stream->input_bytes, MSG_DONTWAIT);
  if (got < 0 && errno != EAGAIN && errno != EINTR) fail("Cannot receive: %s", strerror(errno));
  if (got == 0) fail("The broker closed a connection, or a response is larger than %d bytes", INPUT_BYTES);
  if (got > 0) stream->input_bytes += (size_t)got;
}

/* Returns the size of the response that starts here, or 0 while it is incomplete. */
static size_t complete_response_size(const struct stream *stream, size_t at) {
  size_t left = stream->input_bytes - at;
  if (left < PREFIX_BYTES) return 0;
  size_t size = PREFIX_BYTES + (size_t)read_uint32(stream->input + at);
  return left < size ? 0 : size;
}

static void check_error(const struct stream *stream, const uint8_t *response, size_t size) {
  if (size < stream->error_at + 2) fail("A response of %zu bytes is too short", size);
  int error = (int16_t)read_uint16(response + stream->error_at);
  if (error != 0) fail("The broker responded to a %s with error %d", stream->name, error);
}

/* Only one fetch is in flight, so there is at most one response. */
static void receive_fetch(struct bench *bench) {
  struct stream *stream = &bench->fetch;
  receive(stream);
  double now = monotonic_seconds();
  size_t size = complete_response_size(stream, 0);
  if (size == 0) return;
  check_error(stream, stream->input, size);
  take_records(bench, stream->input, size, now);
  stream->input_bytes = 0;
  if (bench->fetched < bench->total) send_fetch(bench);
}

static void receive_acknowledgements(struct bench *bench) {
  struct stream *stream = &bench->produce;
  receive(stream);
  double now = monotonic_seconds();
  size_t at = 0;
  for (size_t size = complete_response_size(stream, at); size > 0; size = complete_response_size(stream, at)) {
    check_error(stream, stream->input + at, size);
    note(bench, &bench->acknowledged_ms, bench->acknowledged++, now);
    at += size;
  }
  stream->input_bytes -= at;
  memmove(stream->input, stream->input + at, stream->input_bytes);
}

/* Waits until the next record is due or a response arrives. */
static void wait_for_next(struct bench *bench, struct pollfd polled[2]) {
  double left = bench->sent < bench->total ? due_at(bench, bench->sent) - monotonic_seconds() : 1;
  if (left < 0) left = 0;
  struct timespec timeout = {.tv_sec = (time_t)left, .tv_nsec = (long)((left - (double)(time_t)left) * 1e9)};
  if (ppoll(polled, 2, &timeout, nullptr) < 0 && errno != EINTR) fail("Cannot poll: %s", strerror(errno));
}

static void run(struct bench *bench) {
  struct pollfd polled[2] = {{.fd = bench->fetch.fd, .events = POLLIN}, {.fd = bench->produce.fd, .events = POLLIN}};
  double end = due_at(bench, bench->total) + DRAIN_SECONDS_MAX;
  while (bench->fetched < bench->total || bench->acknowledged < bench->total) {
    if (monotonic_seconds() > end) fail("%zu of %zu records did not arrive", bench->total - bench->fetched, bench->total);
    send_due(bench);
    wait_for_next(bench, polled);
    if (polled[0].revents != 0) receive_fetch(bench);
    if (polled[1].revents != 0) receive_acknowledgements(bench);
  }
}

static void open_stream(struct stream *stream, const char *address) {
  stream->fd = connect_to(address);
  stream->input = malloc(INPUT_BYTES);
  if (stream->input == nullptr) fail("Out of memory for input");
}

int main(int argc, char **argv) {
  struct bench bench = {.produce.name = "produce", .fetch.name = "fetch", .rate = 1000, .warm_up_seconds = 1, .seconds = 5};
  parse(argc, argv, &bench);
  /* By default, the kernel may extend a sleep by 50 µs of timer slack. */
  prctl(PR_SET_TIMERSLACK, 1);
  open_stream(&bench.produce, bench.address);
  open_stream(&bench.fetch, bench.address);
  bench.warm_up = (size_t)(bench.warm_up_seconds * bench.rate);
  bench.total = bench.warm_up + (size_t)(bench.seconds * bench.rate);
  if (bench.total == 0) fail("Nothing to send: -w and -t are both 0");
  bench.late_ms = make_times(bench.total);
  bench.acknowledged_ms = make_times(bench.total);
  bench.fetched_ms = make_times(bench.total);
  bench.start = monotonic_seconds();
  send_fetch(&bench);
  run(&bench);
  printf("{\"records\":%zu,", bench.fetched_ms.count);
  print_times("fetched", &bench.fetched_ms);
  printf(",");
  print_times("acknowledged", &bench.acknowledged_ms);
  printf(",");
  print_times("late", &bench.late_ms);
  printf(",\"cpuSeconds\":%.6f}\n", cpu_seconds());
  return 0;
}
