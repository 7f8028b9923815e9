/**
 * Decodes MessagePack into JSON text. MessagePack has no magic number, so only a map with string keys that spans all
 * the bytes is recognized.
 *
 * The @msgpack/msgpack library is not used: it allocates memory for as many items as a count declares, so 500 bytes can
 * take a gigabyte. The tests use its encoder.
 */
import { ByteReader, FormatError } from '../byte-reader.ts'
import { instantText } from '../time-text.ts'
import { bytesJson, floatJson, listJson, numberJson, objectJson, plainText } from './json-values.ts'

const TIMESTAMP = -1

/** Whether the bytes start with a non-empty map. */
export function mayBeMessagePack(bytes: Buffer): boolean {
  const first = bytes[0]
  return first !== undefined && ((first > 0x80 && first < 0x90) || first === 0xde || first === 0xdf)
}

/** Returns null if the bytes are not MessagePack. */
export function messagePackJson(bytes: Buffer): string | null {
  if (!mayBeMessagePack(bytes)) return null
  const from = new ByteReader(bytes)
  try {
    const json = valueJson(from)
    from.end()
    return json === '{}' ? null : json
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

type Read = (from: ByteReader) => string

const big = (from: ByteReader, bytes: number): number => from.take(bytes).readUIntBE(0, bytes)

/** Readers indexed by the first byte, starting at 0xc0. */
const FORMS: readonly (Read | null)[] = [
  () => 'null',
  null,
  () => 'false',
  () => 'true',
  (from) => bytesJson(from.take(big(from, 1))),
  (from) => bytesJson(from.take(big(from, 2))),
  (from) => bytesJson(from.take(big(from, 4))),
  (from) => extension(from, big(from, 1)),
  (from) => extension(from, big(from, 2)),
  (from) => extension(from, big(from, 4)),
  (from) => floatJson(from.take(4).readFloatBE()),
  (from) => numberJson(from.take(8).readDoubleBE()),
  (from) => String(big(from, 1)),
  (from) => String(big(from, 2)),
  (from) => String(big(from, 4)),
  (from) => String(from.take(8).readBigUInt64BE()),
  (from) => String(from.take(1).readInt8()),
  (from) => String(from.take(2).readInt16BE()),
  (from) => String(from.take(4).readInt32BE()),
  (from) => String(from.take(8).readBigInt64BE()),
  (from) => extension(from, 1),
  (from) => extension(from, 2),
  (from) => extension(from, 4),
  (from) => extension(from, 8),
  (from) => extension(from, 16),
  (from) => text(from, big(from, 1)),
  (from) => text(from, big(from, 2)),
  (from) => text(from, big(from, 4)),
  (from) => list(from, big(from, 2)),
  (from) => list(from, big(from, 4)),
  (from) => map(from, big(from, 2)),
  (from) => map(from, big(from, 4)),
]

function valueJson(from: ByteReader): string {
  const first = from.byte()
  if (first < 0x80) return String(first)
  if (first < 0x90) return map(from, first - 0x80)
  if (first < 0xa0) return list(from, first - 0x90)
  if (first < 0xc0) return text(from, first - 0xa0)
  if (first >= 0xe0) return String(first - 0x100)
  const read = FORMS[first - 0xc0]
  if (read == null) throw new FormatError('invalid type byte')
  return read(from)
}

function text(from: ByteReader, length: number): string {
  const found = plainText(from.take(length))
  if (found === null) throw new FormatError('a string is not printable text')
  return JSON.stringify(found)
}

function list(from: ByteReader, count: number): string {
  from.enter()
  const items = Array.from({ length: from.expect(count) }, () => valueJson(from))
  from.leave()
  return listJson(items)
}

function map(from: ByteReader, count: number): string {
  const field = (): string => {
    const name = valueJson(from)
    if (!name.startsWith('"')) throw new FormatError('a map key is not a string')
    return `${name}:${valueJson(from)}`
  }
  from.enter()
  const fields = Array.from({ length: from.expect(count) }, field)
  from.leave()
  return `{${fields.join(',')}}`
}

function extension(from: ByteReader, length: number): string {
  const type = from.take(1).readInt8()
  const bytes = from.take(length)
  if (type === TIMESTAMP && length === 4) return `"${instantText(BigInt(bytes.readUInt32BE()), 0)}"`
  if (type === TIMESTAMP && length === 8) {
    const both = bytes.readBigUInt64BE()
    return `"${instantText((both & 0x3_ffff_ffffn) * 1_000_000_000n + (both >> 34n), 9)}"`
  }
  return objectJson([
    ['type', String(type)],
    ['data', bytesJson(bytes)],
  ])
}
