/**
 * What decoded records become. The decoders of Avro and Protobuf read bytes and call these functions: plain-values.ts makes the
 * values that programs get, and the console makes JSON text.
 */

/** By how much a time that is stored as an integer is finer than a second: 3 for milliseconds. */
export type SecondDigits = 0 | 3 | 6 | 9

export interface StoredTime {
  /** `instant`: since 1970 in UTC. `local`: the same without a time zone. `clock`: since midnight. `date`: days since 1970. */
  readonly of: 'instant' | 'local' | 'clock' | 'date'
  readonly digits: SecondDigits
}

export interface ValueMaker<T> {
  readonly null: T
  boolean(value: boolean): T
  /** A bigint if it is no safe integer. */
  integer(value: number | bigint, bits: 32 | 64): T
  float(value: number): T
  double(value: number): T
  /** The bytes are those of the record: a value that is kept needs a copy. */
  bytes(value: Buffer): T
  string(value: string): T
  decimal(unscaled: bigint, scale: number): T
  time(value: number | bigint, time: StoredTime): T
  list(items: T[]): T
  map(names: readonly string[], values: readonly T[]): T
  /** Called once for each type. The values come in the order of the names. */
  record(names: readonly string[]): (values: readonly T[]) => T
  /** A value whose type must be told, because other types of the same place look alike. */
  named(type: string, value: T): T
}

export function uuidText(bytes: Buffer): string {
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
