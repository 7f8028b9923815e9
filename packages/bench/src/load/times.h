/* Latency samples that a generator collects and prints as quantiles. */
#ifndef OTTLA_BENCH_TIMES_H
#define OTTLA_BENCH_TIMES_H

#include <stddef.h>

struct times {
  double *ms;
  size_t count;
  size_t count_max;
};

struct times make_times(size_t count_max);

/* Exits the process if the capacity is exceeded. */
void add_time(struct times *times, double ms);

/* Prints "NAME":{"p50":…,"p99":…,"p999":…,"max":…} without a trailing comma. Sorts the samples in place. */
void print_times(const char *name, struct times *times);

#endif
