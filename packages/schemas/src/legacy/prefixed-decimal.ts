/**
 * If a whole Avro schema is a decimal, Ottla 0.2.0 wrote a length prefix before the value, which Confluent's
 * serializers omit. The bytes do not always tell the two forms apart: `02 05` is 5 with a prefix, and 517 without one.
 *
 * Invariant: bytes that are valid in both forms are decoded only if the form has been stated. A schema states it with a
 * property, an application with `decimalPrefix`, and a process with OTTLA_DECIMAL_PREFIX, in this order of precedence.
 * Unless it has been stated, writers avoid such bytes with a leading zero, which does not change the number.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: The environment states the form of old decimals for all readers.
import type { AvroType } from '../avro/avro-schema.ts'
import { ByteReader, FormatError } from '../byte-reader.ts'
import { decimalText, integerFromBytes } from '../decimal-text.ts'

/** The schema property that states the form. */
export const PREFIX_PROPERTY = 'ottla.decimal.prefix'
const VARIABLE = 'OTTLA_DECIMAL_PREFIX'

export interface WholeDecimal {
  readonly scale: number
  readonly precision: number
  /** Undefined if the form has not been stated. */
  readonly hasPrefix: boolean | undefined
}

/** Returns null unless the schema is a decimal on `bytes`. `chosen` is the application's option. */
export function wholeDecimalOf(type: AvroType, chosen?: boolean): WholeDecimal | null {
  if (type.kind !== 'bytes' || type.logical?.as !== 'decimal') return null
  return { ...type.logical, hasPrefix: type.logical.hasPrefix ?? chosen ?? choiceOfProcess() }
}

function choiceOfProcess(): boolean | undefined {
  const text = process.env[VARIABLE]
  if (text === undefined || text === '') return undefined
  if (text !== 'true' && text !== 'false') throw new FormatError(`${VARIABLE} must be true or false, not "${text}"`)
  return text === 'true'
}

/**
 * Returns the stored bytes without their length prefix, if they have one. Throws FormatError if that cannot be known.
 */
export function withoutPrefix(stored: Buffer, { hasPrefix, scale, precision }: WholeDecimal): Buffer {
  const rest = hasPrefix === false ? null : afterLength(stored)
  if (rest === null) return stored
  const [prefixed, bare] = [integerFromBytes(rest), integerFromBytes(stored)]
  if (hasPrefix === true || String(bare).replace('-', '').length > precision) return rest
  throw new FormatError(
    `the decimal is ${decimalText(prefixed, scale)} if it has a length prefix, as Ottla 0.2.0 wrote it, and ${decimalText(bare, scale)} if it has none, as Confluent's serializers write it: set the option decimalPrefix, or the environment variable ${VARIABLE}, to true or false`,
  )
}

/** Returns bytes for the same number that cannot be mistaken for the prefixed form. */
export function unambiguous(bytes: Buffer): Buffer {
  return afterLength(bytes) === null ? bytes : Buffer.concat([Buffer.of(bytes[0]! < 0x80 ? 0 : 0xff), bytes])
}

/** Returns the rest of the bytes if they begin with its length, and otherwise null. */
function afterLength(bytes: Buffer): Buffer | null {
  const from = new ByteReader(bytes)
  try {
    const length = Number(from.zigzag())
    return length > 0 && length === from.left ? from.take(length) : null
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}
