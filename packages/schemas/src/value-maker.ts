/**
 * The interface that builds decoded values. The Avro and Protobuf decoders call these functions: plain-values.ts builds
 * JavaScript values for applications, and the console builds JSON text.
 */

/** The number of fractional second digits of a stored time: 3 for milliseconds. */
export type SecondDigits = 0 | 3 | 6 | 9

export interface StoredTime {
  /**
   * `instant`: since the Unix epoch in UTC. `local`: the same without a time zone. `clock`: since midnight. `date`:
   * days since the Unix epoch.
   */
  readonly of: 'instant' | 'local' | 'clock' | 'date'
  readonly digits: SecondDigits
  /** The stored values from which on a time is `-infinity` and `infinity`. */
  readonly infinities?: readonly [bigint, bigint]
  /** Whether 24:00:00 is a valid time of day. */
  readonly hasEndOfDay?: boolean
}

/** A time that is readable as it is stored: as ISO 8601 text, or as a number of `microseconds`. */
export type Temporal = StoredTime['of'] | 'zoned-clock' | 'interval' | 'microseconds'

export interface ValueMaker<T> {
  readonly null: T
  boolean(value: boolean): T
  /** The value is a bigint if it is not a safe integer. */
  integer(value: number | bigint, bits: 32 | 64): T
  float(value: number): T
  double(value: number): T
  /** The bytes are a view of the record, so copy them to retain them. */
  bytes(value: Buffer): T
  string(value: string): T
  decimal(unscaled: bigint, scale: number): T
  /** Replaces `decimal` for a negative scale, which is otherwise multiplied out. */
  powerOfTen?(unscaled: bigint, exponent: number): T
  time(value: number | bigint, time: StoredTime): T
  /** Replaces `string` and `integer` for such a time. */
  temporal?(text: string, type: Temporal): T
  list(items: T[]): T
  map(names: readonly string[], values: readonly T[]): T
  /** Called once for each type. The values come in the order of the names. */
  record(names: readonly string[]): (values: readonly T[]) => T
  /**
   * Builds a value that is wrapped in its type name, because it could otherwise be mistaken for another branch of its
   * union.
   */
  named(type: string, value: T): T
  /** Returns another maker for the values in the fields of this name, or null. */
  forField?(name: string): ValueMaker<T> | null
}

export function uuidText(bytes: Buffer): string {
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
