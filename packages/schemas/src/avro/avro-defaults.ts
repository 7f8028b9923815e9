/**
 * An Avro schema gives field defaults as JSON. This file encodes them as Avro binary, which is then decoded like a
 * record.
 */
import { FormatError } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import type { AvroField, AvroType } from './avro-schema.ts'

/** Java accepts a string as the default of a float or double, because JSON has no number for NaN or infinity. */
const FLOATING_TEXT = /^[+-]?(NaN|Infinity|\d+(\.\d*)?([eE][+-]?\d+)?)$/

/** Throws FormatError if the default does not match the field's type. */
export function defaultBytes({ name, type, default: given }: AvroField): Buffer {
  const isFloating = type.kind === 'float' || type.kind === 'double'
  const value = isFloating && typeof given === 'string' && FLOATING_TEXT.test(given) ? Number(given) : given
  const to = new ByteWriter()
  if (!write(to, type, value)) throw new FormatError(`the default of the field "${name}" does not match its type`)
  return to.take()
}

/** Returns false if the value does not match the type. */
function write(to: ByteWriter, type: AvroType, value: unknown): boolean {
  switch (type.kind) {
    case 'null':
      return value === null
    case 'boolean':
      to.byte(value === true ? 1 : 0)
      return typeof value === 'boolean'
    case 'int':
    case 'long':
      if (!isInteger(value, type.kind === 'int' ? 32 : 64)) return false
      to.zigzag(value)
      return true
    case 'float':
    case 'double':
      to[type.kind](Number(value))
      return typeof value === 'number' || typeof value === 'bigint'
    case 'string':
      to.text(String(value))
      return typeof value === 'string'
    case 'enum':
      to.zigzag(type.symbols.indexOf(String(value)))
      return type.symbols.includes(String(value))
    default:
      return writeParts(to, type, value)
  }
}

function isInteger(value: unknown, bits: 32 | 64): value is number | bigint {
  if (typeof value !== 'bigint' && !Number.isSafeInteger(value)) return false
  const exact = BigInt(value as number | bigint)
  return BigInt.asIntN(bits, exact) === exact
}

function writeParts(to: ByteWriter, type: AvroType, value: unknown): boolean {
  if (type.kind === 'union') {
    // A default usually matches the first branch. Newer versions of Avro allow any branch.
    const index = type.branches.findIndex((branch) => write(new ByteWriter(), branch, value))
    to.zigzag(index)
    return index >= 0 && write(to, type.branches[index]!, value)
  }
  if (type.kind === 'bytes' || type.kind === 'fixed') {
    // Each character is a byte.
    const bytes = Buffer.from(String(value), 'latin1')
    if (type.kind === 'bytes') to.zigzag(bytes.length)
    to.bytes(bytes)
    return bytes.toString('latin1') === value && (type.kind !== 'fixed' || bytes.length === type.size)
  }
  if (typeof value !== 'object' || value === null) return false
  if (type.kind === 'array') return Array.isArray(value) && writeItems(to, value, (item) => write(to, type.items, item))
  // Real-world schemas use `[]` for an empty map.
  if (Array.isArray(value) && value.length > 0) return false
  if (type.kind === 'map') {
    return writeItems(to, Object.entries(value), ([name, item]) => {
      to.text(name)
      return write(to, type.values, item)
    })
  }
  if (type.kind !== 'record') return false
  const values = value as Readonly<Record<string, unknown>>
  return type.fields.every((field) => {
    return write(to, field.type, Object.hasOwn(values, field.name) ? values[field.name] : field.default)
  })
}

function writeItems<Item>(to: ByteWriter, items: readonly Item[], writeItem: (item: Item) => boolean): boolean {
  if (items.length > 0) to.zigzag(items.length)
  const isWritten = items.every(writeItem)
  to.zigzag(0)
  return isWritten
}
