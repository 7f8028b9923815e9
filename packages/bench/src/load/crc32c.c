#pragma GCC target("sse4.2,pclmul")
#include "crc32c.h"

#include <immintrin.h>
#include <string.h>

/* The number of consecutive bytes that each of the three streams processes. */
#define LANE_BYTES 2048

static uint64_t word_at(const uint8_t *at) {
  uint64_t word;
  memcpy(&word, at, sizeof word);
  return word;
}

/* Returns the CRC state after one more lane of zeros, by a single carry-less multiplication. */
static uint64_t shift_by_lane(uint64_t crc) {
  static uint64_t factor;
  if (factor == 0) {
    factor = 1;
    for (size_t i = 8; i < LANE_BYTES; i += 8) factor = _mm_crc32_u64(factor, 0);
  }
  __m128i product = _mm_clmulepi64_si128(_mm_cvtsi32_si128((int)crc), _mm_cvtsi32_si128((int)factor), 0);
  return _mm_crc32_u64(0, (uint64_t)_mm_cvtsi128_si64(product));
}

uint32_t crc32c(const uint8_t *bytes, size_t size) {
  uint64_t first = 0xffffffff;
  for (; size >= 3 * LANE_BYTES; size -= 3 * LANE_BYTES, bytes += 3 * LANE_BYTES) {
    uint64_t second = 0, third = 0;
    for (size_t i = 0; i < LANE_BYTES; i += 8) {
      first = _mm_crc32_u64(first, word_at(bytes + i));
      second = _mm_crc32_u64(second, word_at(bytes + LANE_BYTES + i));
      third = _mm_crc32_u64(third, word_at(bytes + 2 * LANE_BYTES + i));
    }
    first = shift_by_lane(shift_by_lane(first) ^ second) ^ third;
  }
  for (; size >= 8; size -= 8, bytes += 8) first = _mm_crc32_u64(first, word_at(bytes));
  uint32_t crc = (uint32_t)first;
  while (size-- > 0) crc = _mm_crc32_u8(crc, *bytes++);
  return ~crc;
}
