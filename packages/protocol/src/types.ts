/**
 * The building blocks of a message table: field types and their modifiers. A table lists the fields of a message in
 * their order on the wire. codec.ts compiles it for one version. TypeScript infers the types of the message from the
 * same table.
 *
 * Example: `members: array({ … }).since(3).nullable(5).default([])`
 * - `since`, `until`  the first and last version with the field; default: all versions of the message
 * - `nullable`        the first and last version in which null is allowed; default: all versions
 * - `default`         the value of an absent field; default: 0, false, '', an empty value, or null for records
 * - `tag`             a tagged field starting with that version, which is not written if it equals its default
 * - `ignorable`       a value is dropped if the version lacks the field; without this modifier the write fails
 *
 * A writer may omit some fields. An omitted field with a tag or a default gets its default. An omitted nullable field
 * becomes null, or its zero value in a version that does not allow null.
 */
import { assert } from '@ottla/base'
import type { MessagePart } from '@ottla/base/sending'
import { type Uuid, ZERO_UUID } from './wire.ts'

export type Primitive =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'uint16'
  | 'int32'
  | 'int64'
  | 'int64Saturating'
  | 'expiry64'
  | 'timestamp64'
  | 'bigint64'
  | 'float64'
  | 'uuid'
export type LengthPrefixed = 'string' | 'bytes' | 'records'

export type FieldType =
  | { readonly kind: Primitive | LengthPrefixed }
  | { readonly kind: 'array'; readonly element: FieldType }
  | { readonly kind: 'struct'; readonly table: Table }

export type Rules = {
  readonly since: number
  readonly until: number
  readonly nullableFrom: number
  readonly nullableTo: number
  /** The default value. Undefined means the zero value of the type. */
  readonly default: unknown
  readonly tag: number | null
  readonly tagFrom: number
  readonly ignorable: boolean
}

/** One field of a table. Each method returns a modified copy. */
export class Field<Out, In = Out, Omittable extends boolean = false> {
  readonly type: FieldType
  readonly rules: Rules
  /** Only for the type checker; it has no value at run time. */
  declare readonly types: { readonly out: Out; readonly in: In; readonly omittable: Omittable }

  constructor(type: FieldType, rules: Rules = plainRules) {
    this.type = type
    this.rules = rules
  }

  since(version: number): Field<Out, In, Omittable> {
    return new Field(this.type, { ...this.rules, since: version })
  }

  until(version: number): Field<Out, In, Omittable> {
    return new Field(this.type, { ...this.rules, until: version })
  }

  nullable(from = 0, to = Number.POSITIVE_INFINITY): Field<Out | null, In | null, true> {
    return new Field(this.type, { ...this.rules, nullableFrom: from, nullableTo: to })
  }

  /** Sets the default value. A struct can only default to null, and an array only to null or the empty array. */
  default(value: Out): Field<Out, In, true> {
    const isPlain = this.type.kind !== 'struct' && !(Array.isArray(value) && value.length > 0)
    assert(value === null || isPlain, 'A default must be null, an empty array or a primitive value')
    return new Field(this.type, { ...this.rules, default: value })
  }

  tag(tag: number, from: number): Field<Out, In, true> {
    return new Field(this.type, { ...this.rules, tag, tagFrom: from, since: Math.max(this.rules.since, from) })
  }

  ignorable(): Field<Out, In, Omittable> {
    return new Field(this.type, { ...this.rules, ignorable: true })
  }
}

export type Table = { readonly [name: string]: Field<unknown, unknown, boolean> }

type OmittableKeys<T extends Table> = { [K in keyof T]: T[K]['types']['omittable'] extends true ? K : never }[keyof T]

/** The type that a reader returns. It has the fields of all versions. */
export type Output<T extends Table> = { [K in keyof T]: T[K]['types']['out'] }

/** The type that a writer accepts. Fields with a default or a tag, and nullable fields, may be omitted. */
export type Input<T extends Table> = {
  readonly [K in Exclude<keyof T, OmittableKeys<T>>]: T[K]['types']['in']
} & {
  readonly [K in OmittableKeys<T>]?: T[K]['types']['in'] | undefined
}

const plainRules: Rules = {
  since: 0,
  until: Number.POSITIVE_INFINITY,
  nullableFrom: Number.POSITIVE_INFINITY,
  nullableTo: Number.POSITIVE_INFINITY,
  default: undefined,
  tag: null,
  tagFrom: Number.POSITIVE_INFINITY,
  ignorable: false,
}

export const bool = new Field<boolean>({ kind: 'bool' })
export const int8 = new Field<number>({ kind: 'int8' })
export const int16 = new Field<number>({ kind: 'int16' })
export const uint16 = new Field<number>({ kind: 'uint16' })
export const int32 = new Field<number>({ kind: 'int32' })
/** An int64 for offsets, times, sizes, epochs and producer ids. Decoding a value beyond 2^53 throws a DecodeError. */
export const int64 = new Field<number>({ kind: 'int64' })
/**
 * For fields that clients may set to Long.MAX or Long.MIN, meaning "unlimited" or "the end". Such a value is read as
 * the nearest safe integer, because Kafka accepts it and an error would close the client's connection. Values are
 * written unchanged.
 */
export const int64Saturating = new Field<number>({ kind: 'int64Saturating' })
/** A time at which something expires. "Never" is Long.MAX on the wire, and the highest safe integer in memory. */
export const expiry64 = new Field<number>({ kind: 'expiry64' })
/** An int64 for record timestamps, which may exceed 2^53. See records/int64.ts. */
export const timestamp64 = new Field<number>({ kind: 'timestamp64' })
/**
 * An int64 decoded as a bigint, for fields that need all 64 bits, such as hashes and fields with defaults beyond 2^53.
 */
export const bigint64 = new Field<bigint>({ kind: 'bigint64' })
export const float64 = new Field<number>({ kind: 'float64' })
export const string = new Field<string>({ kind: 'string' })
/** A bytes field, which is decoded as a view of the message's buffer. */
export const bytes = new Field<Buffer>({ kind: 'bytes' })
/** Record batches. Read as a view; written from one buffer, or from a list of buffers and ranges of files. */
export const records = new Field<Buffer, Buffer | readonly MessagePart[]>({ kind: 'records' })
export const uuid = new Field<Uuid>({ kind: 'uuid' })

type ElementOf<E> =
  E extends Field<infer Out, infer In, boolean>
    ? { out: Out; in: In }
    : E extends Table
      ? { out: Output<E>; in: Input<E> }
      : never

/** An array field. Its elements all have the same primitive type, or the same table. */
export function array<E extends Field<unknown, unknown, boolean> | Table>(
  element: E,
): Field<ElementOf<E>['out'][], readonly ElementOf<E>['in'][]> {
  return new Field({
    kind: 'array',
    element: element instanceof Field ? element.type : { kind: 'struct', table: element },
  })
}

export function struct<T extends Table>(table: T): Field<Output<T>, Input<T>> {
  return new Field({ kind: 'struct', table })
}

export function isPresent(rules: Rules, version: number): boolean {
  return rules.since <= version && version <= rules.until
}

export function isTagged(rules: Rules, version: number): boolean {
  return rules.tag !== null && version >= rules.tagFrom
}

export function isNullable(rules: Rules, version: number): boolean {
  return rules.nullableFrom <= version && version <= rules.nullableTo
}

/**
 * Returns the default value of a field, or undefined for a struct, whose fields have their own defaults. Default arrays
 * are shared, so callers must copy them.
 */
export function defaultOf(field: Field<unknown, unknown, boolean>): unknown {
  if (field.rules.default !== undefined) return field.rules.default
  switch (field.type.kind) {
    case 'bool':
      return false
    case 'string':
      return ''
    case 'uuid':
      return ZERO_UUID
    case 'bigint64':
      return 0n
    case 'records':
      return null
    case 'bytes':
      return noBytes
    case 'array':
      return noElements
    case 'struct':
      return undefined
    default:
      return 0
  }
}

const noBytes = Buffer.alloc(0)
const noElements: readonly unknown[] = Object.freeze([])
