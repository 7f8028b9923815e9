/**
 * Serializes the bounds of columns and partitions (the specification's appendix D). A wrong bound makes queries lose
 * rows without an error, so a bound that cannot be stated is left out.
 */
import type { Bound } from './data-file.ts'
import { decimalOf, type PrimitiveType } from './schema.ts'

/** The code points of a string, or the bytes of a binary, that a bound keeps. It is Iceberg's default. */
const LENGTH_MAX = 16
const CODE_POINT_MAX = 0x10ffff
const [BEFORE_SURROGATES, AFTER_SURROGATES] = [0xd7ff, 0xe000]

export function boundBytes(type: PrimitiveType, value: Bound, side: 'lower' | 'upper'): Buffer | null {
  switch (type) {
    case 'boolean':
      return Buffer.of(value ? 1 : 0)
    case 'int':
    case 'date':
      return filled(4, (bytes) => bytes.writeInt32LE(Number(value)))
    case 'long':
    case 'time':
    case 'timestamp':
    case 'timestamptz':
      return filled(8, (bytes) => bytes.writeBigInt64LE(BigInt(value as number | bigint)))
    case 'float':
    case 'double':
      return floatBound(type, value as number, side)
    case 'string':
      return stringBound(value as string | Uint8Array, side)
    case 'binary':
      return binaryBound(value as Uint8Array, side)
    default:
      return decimalOf(type) === null ? Buffer.from(value as Uint8Array) : twosComplement(BigInt(value as bigint))
  }
}

function filled(length: number, write: (bytes: Buffer) => void): Buffer {
  const bytes = Buffer.alloc(length)
  write(bytes)
  return bytes
}

/** Iceberg sorts -0 before 0, and `<` does not. So a bound of zero is widened to include both. */
function floatBound(type: 'float' | 'double', value: number, side: 'lower' | 'upper'): Buffer | null {
  if (Number.isNaN(value)) return null
  const zero = side === 'lower' ? -0 : 0
  if (type === 'float') return filled(4, (bytes) => bytes.writeFloatLE(Math.fround(value) || zero))
  return filled(8, (bytes) => bytes.writeDoubleLE(value || zero))
}

function stringBound(value: string | Uint8Array, side: 'lower' | 'upper'): Buffer | null {
  // A code point has at most four bytes, so these slices contain the kept ones, and one more if there is one.
  const end = 4 * (LENGTH_MAX + 1)
  const start = typeof value === 'string' ? value.slice(0, end) : Buffer.from(value.subarray(0, end)).toString()
  const points = Array.from(start.toWellFormed(), (character) => character.codePointAt(0)!)
  const bound = shortened(points, side, CODE_POINT_MAX)
  if (bound === null) return null
  const valid = bound.map((point) => (point === BEFORE_SURROGATES + 1 ? AFTER_SURROGATES : point))
  return Buffer.from(String.fromCodePoint(...valid))
}

function binaryBound(value: Uint8Array, side: 'lower' | 'upper'): Buffer | null {
  const bound = shortened(Array.from(value.subarray(0, LENGTH_MAX + 1)), side, 0xff)
  return bound === null ? null : Buffer.from(bound)
}

/** A prefix is a lower bound. It becomes an upper bound when its last unit that can be incremented is. */
function shortened(units: readonly number[], side: 'lower' | 'upper', unitMax: number): number[] | null {
  const prefix = units.slice(0, LENGTH_MAX)
  if (side === 'lower' || units.length <= LENGTH_MAX) return prefix
  const last = prefix.findLastIndex((unit) => unit < unitMax)
  return last < 0 ? null : [...prefix.slice(0, last), prefix[last]! + 1]
}

/** Big-endian, in the fewest bytes. */
function twosComplement(value: bigint): Buffer {
  let length = 1
  while (BigInt.asIntN(8 * length, value) !== value) length++
  const digits = BigInt.asUintN(8 * length, value).toString(16)
  return Buffer.from(digits.padStart(2 * length, '0'), 'hex')
}
