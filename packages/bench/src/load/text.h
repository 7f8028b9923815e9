/*
 * Generates message values. A broker's work on a batch may depend on the compression ratio, so values are neither identical
 * nor random: they consist of made-up words with a skewed frequency distribution, interspersed with numbers.
 */
#ifndef OTTLA_BENCH_TEXT_H
#define OTTLA_BENCH_TEXT_H

#include <stddef.h>

/* Larger than the largest batches of a few partitions together, so that no batch repeats a passage. */
#define TEXT_BYTES (8 * 1024 * 1024)

/* Consecutive values of one size from a text. They wrap around at the end of the text, with a small shift. */
struct values {
  char *text;
  size_t bytes;
  size_t at;
};

/* The text is the same in every process. It is never freed, because messages reference it until the process exits. */
char *make_text(void);

/* Several value sequences may share one text. Each starts at a different position. */
struct values make_values(char *text, size_t bytes, size_t begin);

/* The next value, of `values->bytes` bytes. */
char *next_value(struct values *values);

#endif
