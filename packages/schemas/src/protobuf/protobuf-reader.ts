/** Decodes Protobuf messages with protobufjs. The decoded values are converted by a ValueMaker. */
import { isBytes } from '@ottla/base'
import protobuf, { type Field, type Message } from 'protobufjs'
import { variableDecimal } from '../connect-types.ts'
import { integerFromBytes, precisionOf } from '../decimal-text.ts'
import { jsonNameAccessors } from '../legacy/field-names.ts'
import type { ValueMaker } from '../value-maker.ts'
import { fieldNames, type NameStyle } from './field-names.ts'

export interface MessageStyle {
  readonly names: NameStyle
  /** Whether empty lists and maps are included rather than omitted. */
  readonly showsEmpty: boolean
  /** Whether the decimals of Kafka Connect and Debezium are converted. Default: true. */
  readonly connectTypes?: boolean
  /** Whether the fields that the schema lacks are included, as the bytes of the member `UNKNOWN_FIELDS`. */
  readonly showsUnknown?: boolean
  /**
   * With `showsUnknown`, a decimal is `{ value, precision }` if its precision rounds it. This extends that to each
   * precision that is not the number of its digits.
   */
  readonly showsPrecision?: boolean
}

export const UNKNOWN_FIELDS = '@unknown'

type Stored = Readonly<Record<string, unknown>>

const NANOS_PER_SECOND = 1_000_000_000n

export function decodeMessage(type: protobuf.Type, bytes: Buffer, keepsUnknown = false): Message {
  const reader = new WireReader(bytes)
  reader.discardUnknown = !keepsUnknown
  return type.decode(reader)
}

class WireReader extends protobuf.BufferReader {
  /** For proto2, protobufjs would substitute U+FFFD for invalid UTF-8. */
  override string(): string {
    return this.stringVerify()
  }
}

// protobufjs uses the number 0 for an omitted map key. A written 0 must be a number too, or the map would have two
// entries for that key.
for (const type of ['int64', 'uint64', 'sint64', 'fixed64', 'sfixed64'] as const) {
  const read = protobuf.Reader.prototype[type]
  Object.assign(WireReader.prototype, {
    [type](this: WireReader): protobuf.Long | 0 {
      const value = read.call(this)
      return value.low === 0 && value.high === 0 ? 0 : value
    },
  })
}

export class MessageReader<T> {
  readonly #make: ValueMaker<T>
  readonly #style: MessageStyle
  readonly #readers = new WeakMap<protobuf.Type, (stored: Stored) => T>()

  constructor(make: ValueMaker<T>, style: MessageStyle) {
    this.#make = make
    this.#style = style
  }

  read(type: protobuf.Type, body: Buffer): T {
    return this.#message(type, decodeMessage(type, body, this.#style.showsUnknown))
  }

  /** Returns a function like `read` that converts only some of the message's own fields. */
  partialReader(type: protobuf.Type, isWanted: (field: Field) => boolean): (body: Buffer) => T {
    const read = this.#compile(type, type.fieldsArray.filter(isWanted))
    return (body) => read(decodeMessage(type, body) as unknown as Stored)
  }

  #message(type: protobuf.Type, message: Message): T {
    let read = this.#readers.get(type)
    if (read === undefined) {
      read = this.#compile(type, type.fieldsArray)
      this.#readers.set(type, read)
    }
    return read(message as unknown as Stored)
  }

  /** Inspects the type once, because protobufjs computes names and features on each access. */
  #compile(type: protobuf.Type, wanted: readonly Field[]): (stored: Stored) => T {
    const nameOf = fieldNames(type, this.#style.names)
    const jsonNames = this.#style.names === 'legacy' ? fieldNames(type, 'json') : null
    const accessors = jsonNames && jsonNameAccessors(jsonNames)
    const fields = wanted.map((field) => ({
      key: field.name,
      name: nameOf.get(field)!,
      absent: this.#default(field),
      read: this.#forField([field.name, nameOf.get(field), jsonNames?.get(field)]).#fieldReader(field),
    }))
    const readFields = (stored: Stored): T => {
      const names: string[] = []
      const values: T[] = []
      for (const { key, name, absent, read } of fields) {
        const value = Object.hasOwn(stored, key) ? stored[key] : absent
        if (value == null) continue
        names.push(name)
        values.push(read(value))
      }
      if (stored['$unknowns'] !== undefined) {
        names.push(UNKNOWN_FIELDS)
        values.push(this.#make.bytes(Buffer.concat(stored['$unknowns'] as Uint8Array[])))
      }
      const message = this.#make.map(names, values)
      return accessors === null ? message : Object.defineProperties(message, accessors)
    }
    const logical = this.#logicalReader(type)
    return logical === null
      ? readFields
      : (stored) => (stored['$unknowns'] === undefined ? logical : readFields)(stored)
  }

  #logicalReader(type: protobuf.Type): ((stored: Stored) => T) | null {
    if (type.fullName === '.google.protobuf.Timestamp') return (stored) => this.#timestamp(stored)
    if (this.#style.connectTypes === false || !isDecimalMessage(type)) return null
    const make = this.#make
    return ({ value, scale, precision }) => {
      const bytes = Buffer.from(value as Uint8Array)
      const decimal = variableDecimal(make, bytes, Number(scale))
      if (this.#style.showsUnknown !== true || precision === undefined) return decimal
      const digits = precisionOf(integerFromBytes(bytes))
      // Confluent's readers round a decimal to its precision, unless that is 0.
      const isRounded = precision !== 0 && Number(precision) < digits
      if (!isRounded && (this.#style.showsPrecision !== true || precision === digits)) return decimal
      return make.map(['value', 'precision'], [decimal, make.integer(Number(precision), 32)])
    }
  }

  #forField(names: readonly (string | undefined)[]): MessageReader<T> {
    const make = names.map((name) => (name === undefined ? null : this.#make.forField?.(name))).find(Boolean) ?? null
    return make === null ? this : new MessageReader(make, this.#style)
  }

  /** Returns the default of a field, because proto3 does not serialize a field that has its default value. */
  #default(field: Field): unknown {
    if (field.repeated || field.map) return this.#style.showsEmpty ? [] : null
    if (field.hasPresence || field.resolvedType instanceof protobuf.Type) return null
    return ownValue({}, field)
  }

  #fieldReader(field: Field): (value: unknown) => T {
    if (field instanceof protobuf.MapField) return (value) => this.#map(field, value as Stored)
    if (isMapEntry(field)) return (value) => this.#entries(field.resolvedType, value as readonly Stored[])
    const read = this.#valueReader(field)
    return field.repeated ? (value) => this.#make.list((value as readonly unknown[]).map(read)) : read
  }

  #map(field: protobuf.MapField, map: Stored): T {
    return this.#mapOf(entriesOf(field, map), this.#valueReader(field))
  }

  #entries({ fields }: protobuf.Type, entries: readonly Stored[]): T {
    const [key, value] = [fields['key']!, fields['value']!]
    const empty = value.resolvedType instanceof protobuf.Type ? value.resolvedType.create() : null
    const pairs = entries.map((entry) => [String(ownValue(entry, key)), ownValue(entry, value) ?? empty] as const)
    return this.#mapOf(pairs, this.#valueReader(value))
  }

  /** If several entries have the same key, the last one applies. */
  #mapOf(entries: readonly (readonly [string, unknown])[], read: (value: unknown) => T): T {
    const byKey = new Map(entries)
    return this.#make.map([...byKey.keys()], [...byKey.values()].map(read))
  }

  #valueReader({ type, resolvedType }: Pick<Field, 'type' | 'resolvedType'>): (value: unknown) => T {
    const make = this.#make
    if (resolvedType instanceof protobuf.Type) return (value) => this.#message(resolvedType, value as Message)
    if (resolvedType instanceof protobuf.Enum) {
      return (value) => {
        const name = resolvedType.valuesById[Number(value)]
        return name === undefined ? make.integer(Number(value), 32) : make.string(name)
      }
    }
    if (type === 'float' || type === 'double') return (value) => make[type](Number(value))
    const bits = type.endsWith('64') ? 64 : 32
    return (value) => {
      if (typeof value === 'string') return make.string(value)
      if (typeof value === 'boolean') return make.boolean(value)
      if (isBytes(value)) return make.bytes(Buffer.from(value.buffer, value.byteOffset, value.length))
      return make.integer(integer(value), bits)
    }
  }

  #timestamp({ seconds, nanos }: Readonly<Record<string, unknown>>): T {
    const time = BigInt(String(seconds ?? 0)) * NANOS_PER_SECOND + BigInt(String(nanos ?? 0))
    return this.#make.time(time, { of: 'instant', digits: 9 })
  }
}

/**
 * Confluent's ProtobufConverter writes Connect's decimals as its own message, and declares Debezium's in each schema.
 */
export function isDecimalMessage({ name, fullName, fields, fieldsArray }: protobuf.Type): boolean {
  const isNamed =
    fullName === '.confluent.type.Decimal' || (name === 'VariableScaleDecimal' && fieldsArray.length === 2)
  return isNamed && fields['value']?.type === 'bytes' && fields['scale']?.type === 'int32'
}

/**
 * In schemas that a registry generated from a descriptor, a map is a list of entry messages, which are included in
 * message indexes.
 */
export function isMapEntry(field: Field): field is Field & { readonly resolvedType: protobuf.Type } {
  return (
    field.repeated && field.resolvedType instanceof protobuf.Type && field.resolvedType.options?.['map_entry'] === true
  )
}

function ownValue(stored: Readonly<Record<string, unknown>>, field: Field): unknown {
  if (Object.hasOwn(stored, field.name)) return stored[field.name]
  return field.bytes ? Buffer.alloc(0) : field.defaultValue
}

/** Returns the entries of a decoded map. protobufjs represents an omitted `bytes` value as an array. */
export function entriesOf({ keyType }: protobuf.MapField, map: object): (readonly [string, unknown])[] {
  return Object.entries(map).map(([key, value]) => [
    keyText(keyType, key),
    Array.isArray(value) ? Buffer.alloc(0) : value,
  ])
}

/** protobufjs represents a 64-bit map key as a string of eight characters, and the key 0 as "0". */
function keyText(keyType: string, key: string): string {
  if (!keyType.endsWith('64') || key === '0') return key
  return String(protobuf.util.longFromHash(key, /^u|^fixed/.test(keyType)))
}

/** protobufjs represents a 64-bit integer as an object. */
function integer(value: unknown): number | bigint {
  if (typeof value === 'number') return value
  const number = (value as { toNumber?(): number }).toNumber?.() ?? Number(value)
  return Number.isSafeInteger(number) ? number : BigInt(String(value))
}
