/** The options of `ottla log dump`, and its output for each batch, record and index entry. */
import type { Disk } from '@ottla/base/disk'
import type { RecordHeader } from '@ottla/protocol/records'

export type DumpedValue = string | number | boolean | null | Buffer | readonly RecordHeader[]
/** The fields of one output line, in display order. */
export type DumpedFields = Readonly<Record<string, DumpedValue>>

export type DumpedLine =
  | { readonly kind: 'batch' | 'record' | 'entry'; readonly fields: DumpedFields }
  | { readonly kind: 'problem'; readonly position: number | null; readonly problem: string }

export interface DumpOptions {
  readonly disk: Disk
  /** Also show the records of each batch. */
  readonly records: boolean
  /** Show only batches and entries at or after this offset. */
  readonly offset: number
  /** The maximum number of records per file, or of batches or entries if records are not shown. */
  readonly limit: number
}
