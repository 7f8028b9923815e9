/*
 * Values for messages. What a broker does with a batch may depend on how far it compresses, so values are neither all
 * alike nor random: they are text of made-up words, some of them far more frequent than others, with numbers between.
 */
#ifndef OTTLA_BENCH_TEXT_H
#define OTTLA_BENCH_TEXT_H

#include <stddef.h>

/* Larger than the largest batches of a few partitions together, so that no batch repeats a passage. */
#define TEXT_BYTES (8 * 1024 * 1024)

/* Consecutive values of one size from a text. At its end they wrap around, with a small shift. */
struct values {
  char *text;
  size_t bytes;
  size_t at;
};

/* The same text in every process. It is never freed: messages refer to it until the end. */
char *make_text(void);

/* Values from a text that several may share; each begins at its own place. */
struct values make_values(char *text, size_t bytes, size_t begin);

/* The next value, of `values->bytes` bytes. */
char *next_value(struct values *values);

#endif
