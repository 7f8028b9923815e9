/**
 * Computes CRC-32C (Castagnoli, reflected polynomial 0x82f63b78), the checksum of record batches and producer
 * snapshots. The native module is faster above a few hundred bytes. For smaller inputs, or if that module is missing,
 * JavaScript lookup tables are used.
 */
import { LazyModule } from '@ottla/base'

interface Crc32Module {
  crc32c(input: Uint8Array, previous: number): number
}

/**
 * A WebAssembly module with one 128-bit SIMD instruction. V8 rejects it on x64 processors without SSE 4.1, such as the
 * oldest virtual CPU models.
 */
const SIMD_MODULE = Uint8Array.from([
  ...[0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00, 0x01, 0x04, 0x01, 0x60, 0x00, 0x00, 0x03, 0x02, 0x01, 0x00],
  ...[0x0a, 0x09, 0x01, 0x07, 0x00, 0x41, 0x00, 0xfd, 0x0f, 0x1a, 0x0b],
])

/** The minimum size at which a native call is faster than the lookup tables, as measured on Node 26. */
const NATIVE_BYTES_MIN = 256

const POLYNOMIAL = 0x82f63b78
const SLICES = 8
const TABLES = buildTables()
/** The version that .github/dependabot.yml holds is the fastest, but crashes on x64 processors without SSE 4. */
const crc32Module = new LazyModule<Crc32Module>('@node-rs/crc32', () => WebAssembly.validate(SIMD_MODULE))

/**
 * The CRC-32C of `buffer[start, end)` as an unsigned 32-bit number. `previous` is the CRC of the preceding bytes, for a
 * running checksum.
 */
export function crc32c(buffer: Buffer, start = 0, end = buffer.length, previous = 0): number {
  const native = end - start < NATIVE_BYTES_MIN ? undefined : crc32Module.loadIfPresent()
  if (native === undefined) return crc32cPlain(buffer, start, end, previous)
  const whole = start === 0 && end === buffer.length
  return native.crc32c(whole ? buffer : buffer.subarray(start, end), previous)
}

/** Like `crc32c`, in JavaScript. Handles eight bytes in each step, with one table for each byte ("slicing by 8"). */
export function crc32cPlain(buffer: Buffer, start: number, end: number, previous = 0): number {
  let crc = ~previous
  let at = start
  for (; at + SLICES <= end; at += SLICES) {
    crc ^= buffer[at]! | (buffer[at + 1]! << 8) | (buffer[at + 2]! << 16) | (buffer[at + 3]! << 24)
    crc =
      TABLES[0x700 | (crc & 0xff)]! ^
      TABLES[0x600 | ((crc >>> 8) & 0xff)]! ^
      TABLES[0x500 | ((crc >>> 16) & 0xff)]! ^
      TABLES[0x400 | (crc >>> 24)]! ^
      TABLES[0x300 | buffer[at + 4]!]! ^
      TABLES[0x200 | buffer[at + 5]!]! ^
      TABLES[0x100 | buffer[at + 6]!]! ^
      TABLES[buffer[at + 7]!]!
  }
  for (; at < end; at++) crc = TABLES[(crc ^ buffer[at]!) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

/** Builds the lookup tables. Table k holds the CRC of each byte value followed by k zero bytes. */
function buildTables(): Int32Array {
  const tables = new Int32Array(SLICES * 256)
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
    tables[byte] = crc
  }
  for (let i = 256; i < tables.length; i++) {
    const shorter = tables[i - 256]!
    tables[i] = tables[shorter & 0xff]! ^ (shorter >>> 8)
  }
  return tables
}
