/**
 * The names of the files that Ottla writes into a table: `ottla-TABLE-[r]SEQUENCE-RANDOM.parquet` or `.avro`. A name
 * shows, without a clock, whether the file can still be committed.
 *
 * TABLE is the start of the table's UUID, and SEQUENCE is its last sequence number as the writer knew it. A file of
 * rejected records is committed by the topic's table, so it has that table's number, marked with `r`.
 */
import type { Random } from '@ottla/base'
import type { TableMetadata } from '../format/metadata.ts'

/** A file may be committed only by one of this many snapshots that follow its sequence number. */
export const PENDING_COMMITS_MAX = 100

const NAME = /(?:^|\/)(ottla-[\da-f]{8}-)(r?)(\d+)-[\da-f]{20}\.(?:parquet|avro)$/

type Table = Pick<TableMetadata, 'table-uuid' | 'last-sequence-number'>

/** A table, and for rejected records also the table of their topic. */
export interface Deciders {
  readonly table: Table
  readonly source?: Table | undefined
}

export function namePrefix(table: Table): string {
  return `ottla-${table['table-uuid'].slice(0, 8).toLowerCase()}-`
}

export function newName({ table, source }: Deciders, extension: 'parquet' | 'avro', random: Random): string {
  const sequence = source === undefined ? table['last-sequence-number'] : `r${source['last-sequence-number']}`
  return `${namePrefix(table)}${sequence}-${random.bytes(10).toString('hex')}.${extension}`
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

export function isOwn(path: string, table: Table): boolean {
  return NAME.exec(path)?.[1] === namePrefix(table)
}

/** `pending` if the next snapshot may commit the file, and `void` if neither it nor any later one may. */
export function standingOf(path: string, { table, source }: Deciders): 'foreign' | 'pending' | 'void' {
  const [, prefix, mark, sequence] = NAME.exec(path) ?? []
  const decider = mark === 'r' ? source : table
  if (prefix !== namePrefix(table) || decider === undefined) return 'foreign'
  return decider['last-sequence-number'] < Number(sequence) + PENDING_COMMITS_MAX ? 'pending' : 'void'
}
