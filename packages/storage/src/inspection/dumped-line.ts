/** Owns what `ottla log dump` returns for each batch, record and index entry, and the options that it takes. */
import type { Disk } from '@ottla/base/disk'
import type { RecordHeader } from '@ottla/protocol/records'

export type DumpedValue = string | number | boolean | null | Buffer | readonly RecordHeader[]
/** In the order in which they are shown. */
export type DumpedFields = Readonly<Record<string, DumpedValue>>

export type DumpedLine =
  | { readonly kind: 'batch' | 'record' | 'entry'; readonly fields: DumpedFields }
  | { readonly kind: 'problem'; readonly position: number | null; readonly problem: string }

export interface DumpOptions {
  readonly disk: Disk
  /** Also show the records of each batch. */
  readonly records: boolean
  /** Show only batches and entries at or behind this offset. */
  readonly offset: number
  /** The largest number of records for each file; of batches or entries if no records are shown. */
  readonly limit: number
}
