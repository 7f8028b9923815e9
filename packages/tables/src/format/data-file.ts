/** A Parquet file of a table, with the statistics by which readers skip it. */
import type { PrimitiveType } from './schema.ts'

export interface DataFile {
  /** The full URI. */
  readonly path: string
  /**
   * The partition: the UTC day of the time column in all rows, counted from 1970-01-01. Null if that column is null in
   * all rows.
   */
  readonly day: number | null
  readonly rows: number
  readonly bytes: number
  /** Readers assume nothing about a column that is not listed. */
  readonly columns: readonly ColumnStatistics[]
  /** The position of each row group, in ascending order. Engines split a large file there. */
  readonly splitOffsets?: readonly number[]
}

/** The statistics of a primitive field. Fields within lists and maps should have none. */
export interface ColumnStatistics {
  readonly id: number
  readonly type: PrimitiveType
  /** Includes nulls and NaNs. */
  readonly values: number
  readonly nulls: number
  /** Only for `float` and `double`. */
  readonly nans?: number
  /** The compressed size of the column. */
  readonly bytes?: number
  /**
   * The least and the greatest value that is neither null nor NaN. Long strings and binaries are truncated in the
   * manifest.
   */
  readonly lower?: Bound
  readonly upper?: Bound
}

/**
 * - `boolean`: a boolean.
 * - `int`, `date` (days), `float`, `double`: a number.
 * - `long`, `time`, `timestamp`, `timestamptz` (microseconds), `decimal` (unscaled): a bigint, or a safe integer.
 * - `string`: a string or its UTF-8 bytes. The order is that of the bytes, which differs from JavaScript's `<`.
 * - `uuid`, `fixed`, `binary`: bytes.
 */
export type Bound = boolean | number | bigint | string | Uint8Array
