/** Writes varint and varlong, the zigzag LEB128 integers in records. record-cursor.ts reads them. */

const SMALL_MIN = -0x4000_0000
const SMALL_MAX = 0x3fff_ffff

/** The number of bytes that writeVarint writes for an int32. */
export function varintBytes(value: number): number {
  const raw = ((value << 1) ^ (value >> 31)) >>> 0
  if (raw < 0x80) return 1
  if (raw < 0x4000) return 2
  if (raw < 0x20_0000) return 3
  return raw < 0x1000_0000 ? 4 : 5
}

/** The number of bytes that writeVarlong writes for a safe integer. */
export function varlongBytes(value: number): number {
  if (value >= SMALL_MIN && value <= SMALL_MAX) return varintBytes(value)
  let bytes = 1
  for (let rest = Math.floor(magnitude(value) / 0x40); rest > 0; rest = Math.floor(rest / 0x80)) bytes++
  return bytes
}

/** Writes an int32 and returns the position after it. */
export function writeVarint(buffer: Buffer, value: number, at: number): number {
  let raw = ((value << 1) ^ (value >> 31)) >>> 0
  if (raw < 0x80) {
    buffer[at] = raw
    return at + 1
  }
  let next = at
  while (raw >= 0x80) {
    buffer[next++] = (raw & 0x7f) | 0x80
    raw >>>= 7
  }
  buffer[next++] = raw
  return next
}

/** Writes a safe integer and returns the position after it. */
export function writeVarlong(buffer: Buffer, value: number, at: number): number {
  if (value >= SMALL_MIN && value <= SMALL_MAX) return writeVarint(buffer, value, at)
  // Doubling a safe integer may exceed the safe range. So the sign and the lowest six bits are written separately, as
  // the first byte.
  const half = magnitude(value)
  let rest = Math.floor(half / 0x40)
  let next = at
  buffer[next++] = ((half % 0x40) << 1) | Number(value < 0) | 0x80
  while (rest >= 0x80) {
    buffer[next++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  buffer[next++] = rest
  return next
}

/**
 * Reads a varlong as a bigint, preserving all 64 bits. The varlong must already have been validated by RecordCursor.
 */
export function readVarlong64(buffer: Buffer, start: number): bigint {
  let raw = 0n
  let at = start
  for (let shift = 0n; ; shift += 7n) {
    const byte = buffer[at++]!
    raw |= BigInt(byte & 0x7f) << shift
    if (byte < 0x80) return (raw >> 1n) ^ -(raw & 1n)
  }
}

/** Writes an int64 as a varlong and returns the position after it. */
export function writeVarlong64(buffer: Buffer, value: bigint, at: number): number {
  let raw = BigInt.asUintN(64, (value << 1n) ^ (value >> 63n))
  let next = at
  for (; raw >= 0x80n; raw >>= 7n) buffer[next++] = Number(raw & 0x7fn) | 0x80
  buffer[next++] = Number(raw)
  return next
}

/** Returns the zigzag encoding of the value without its sign bit (the lowest bit). */
function magnitude(value: number): number {
  return value < 0 ? -value - 1 : value
}
