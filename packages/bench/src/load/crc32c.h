/* CRC-32C with three interleaved streams of the processor's instruction. It needs x86-64 with SSE 4.2 and PCLMUL. */
#ifndef OTTLA_BENCH_CRC32C_H
#define OTTLA_BENCH_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Positions in a record batch. The CRC covers everything from the attributes to the end of the batch. */
#define BATCH_CRC_AT 17
#define BATCH_ATTRIBUTES_AT 21

uint32_t crc32c(const uint8_t *bytes, size_t size);

#endif
