/*
 * What the disk charges any durable broker: each replica is a thread that appends to a file of its own, and calls fdatasync. There is no
 * network and no protocol, and no replica waits for another.
 *
 *   append -d DIRECTORY -c REPLICAS -n RECORDS -s BYTES [-g RECORDS] [-r RATE]
 *
 * With -r, RATE records per second become due, and otherwise all are due at the start. A replica takes all records that are due, but at most
 * -g, with one write and one fdatasync. The latency of a record lasts from its due time until the last replica has it.
 *
 * Prints one line, with latencies in ms: {"seconds":…,"cpuSeconds":…,"acknowledged":{"p50":…,"p99":…,"p999":…,"max":…}}
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "times.h"
#include "wire.h"

#define REPLICAS_MAX 8

struct load {
  const char *directory;
  size_t replicas, records, bytes, group_max;
  double rate, start;
  char *values;
};

struct replica {
  const struct load *load;
  pthread_t thread;
  int fd;
  struct times ms;
};

static double due_at(const struct load *load, size_t record) {
  return load->start + (load->rate == 0 ? 0 : (double)record / load->rate);
}

static void *replicate(void *opaque) {
  struct replica *replica = opaque;
  const struct load *load = replica->load;
  for (size_t from = 0, to; from < load->records; from = to) {
    if (due_at(load, from) > monotonic_seconds()) sleep_until(due_at(load, from));
    double now = monotonic_seconds();
    for (to = from + 1; to < load->records && to - from < load->group_max && due_at(load, to) <= now;) to++;
    size_t bytes = (to - from) * load->bytes;
    if (write(replica->fd, load->values, bytes) != (ssize_t)bytes || fdatasync(replica->fd) != 0) fail("Cannot append: %s", strerror(errno));
    now = monotonic_seconds();
    for (size_t record = from; record < to; record++) add_time(&replica->ms, (now - due_at(load, record)) * 1000);
  }
  return nullptr;
}

static struct load parse(int argc, char **argv) {
  struct load load = {.group_max = 1000};
  for (int option; (option = getopt(argc, argv, "d:c:n:s:g:r:")) != -1;) {
    if (option == 'd') load.directory = optarg;
    else if (option == 'c') load.replicas = (size_t)number_argument('c', optarg, 1);
    else if (option == 'n') load.records = (size_t)number_argument('n', optarg, 1);
    else if (option == 's') load.bytes = (size_t)number_argument('s', optarg, 1);
    else if (option == 'g') load.group_max = (size_t)number_argument('g', optarg, 1);
    else if (option == 'r') load.rate = number_argument('r', optarg, 1);
    else fail("See the header comment of append.c for the options");
  }
  if (load.directory == nullptr || load.replicas == 0 || load.records == 0 || load.bytes == 0) fail("-d, -c, -n and -s are needed");
  if (load.replicas > REPLICAS_MAX) fail("At most %d replicas", REPLICAS_MAX);
  return load;
}

static struct replica open_replica(const struct load *load, size_t number) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%zu.log", load->directory, number);
  struct replica replica = {.load = load, .fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600), .ms = make_times(load->records)};
  if (replica.fd < 0) fail("Cannot create \"%s\": %s", path, strerror(errno));
  return replica;
}

int main(int argc, char **argv) {
  struct load load = parse(argc, argv);
  struct replica replicas[REPLICAS_MAX];
  load.values = malloc(load.group_max * load.bytes);
  if (load.values == nullptr) fail("Out of memory for the records");
  memset(load.values, 'x', load.group_max * load.bytes);
  for (size_t i = 0; i < load.replicas; i++) replicas[i] = open_replica(&load, i);
  /* By default, the kernel may extend a sleep by 50 µs of timer slack. */
  prctl(PR_SET_TIMERSLACK, 1);

  double cpu_before = cpu_seconds();
  load.start = monotonic_seconds();
  for (size_t i = 0; i < load.replicas; i++) {
    if (pthread_create(&replicas[i].thread, nullptr, replicate, &replicas[i]) != 0) fail("Cannot start a thread");
  }
  for (size_t i = 0; i < load.replicas; i++) pthread_join(replicas[i].thread, nullptr);
  printf("{\"seconds\":%.6f,\"cpuSeconds\":%.6f,", monotonic_seconds() - load.start, cpu_seconds() - cpu_before);

  struct times *slowest = &replicas[0].ms;
  for (size_t i = 1; i < load.replicas; i++) {
    for (size_t record = 0; record < load.records; record++) {
      if (replicas[i].ms.ms[record] > slowest->ms[record]) slowest->ms[record] = replicas[i].ms.ms[record];
    }
  }
  print_times("acknowledged", slowest);
  printf("}\n");
  return 0;
}
