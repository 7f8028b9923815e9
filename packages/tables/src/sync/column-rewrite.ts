/**
 * Commits a change of a table's columns, together with copies of the data files in which a new column has the values of
 * its former ones.
 */
import { columnsAfterRollback, derivedColumn, type Retyped } from '../columns/retyping.ts'
import { SOURCES_PROPERTY, sourcesText, tableColumnsOf } from '../columns/table-columns.ts'
import type { DataFile } from '../format/data-file.ts'
import { FILE_BYTES_MAX } from '../parquet/day-files.ts'
import { mergeFiles } from '../parquet/merge-files.ts'
import { mayHaveColumns } from '../parquet/partial-reads.ts'
import { packed } from '../table/merge-plan.ts'
import type { RestoreColumns, StoredFile, TopicTable } from '../table/topic-table.ts'

/**
 * The size of the files that are copied for a change that no user has asked for. The table gets no records meanwhile.
 */
export const RETYPE_BYTES_MAX = 256 * 2 ** 20

export type RewriteOutcome =
  /** `lostCount` values are only in the former column. */
  | { readonly is: 'committed'; readonly lostCount: number }
  | { readonly is: 'superseded' }
  | { readonly is: 'impossible'; readonly reason: string }

/** A change that the user has stated may take any time, and may leave values behind in the former column. */
export async function rewriteColumns(
  table: TopicTable,
  { change, isStated, signal }: { change: Retyped; isStated: boolean; signal: AbortSignal },
): Promise<RewriteOutcome> {
  const { state: base, files } = table
  const { columns, copy } = change
  const { schema } = columns
  const sources = new Map(columns.sources)
  const inputs: StoredFile[] = []
  const outputs: DataFile[] = []
  let lostCount = 0
  if (copy !== undefined) {
    const ids = copy.from.map(({ id }) => id)
    if (ids.some((id) => base.pinnedIds.has(id)))
      return { is: 'impossible', reason: 'the table is partitioned or sorted by it' }
    for await (const file of table.storedFiles()) {
      if (!copy.isRepeated && ids.every((id) => file.valuesMax(id) === 0)) continue
      if (file.isOwn && !file.isMasked) inputs.push(file)
      else if (await mayHaveColumns(file, { files, ids }))
        return { is: 'impossible', reason: 'another engine has rewritten or deleted some of its rows' }
    }
    if (!isStated && inputs.reduce((sum, { bytes }) => sum + bytes, 0) > RETYPE_BYTES_MAX)
      return { is: 'impossible', reason: `its files have more than ${RETYPE_BYTES_MAX} bytes` }
    const derived = derivedColumn({ ...change, copy }, () => lostCount++)
    for (const group of groupsOf(inputs)) {
      signal.throwIfAborted()
      outputs.push(...(await mergeFiles({ inputs: group, day: group[0]!.day!, schema, files, derived })))
      if (lostCount > 0 && !(isStated && copy.keepsFormer))
        return { is: 'impossible', reason: `the type ${copy.to.type} cannot hold all of its values` }
    }
    if (lostCount > 0) sources.set(copy.to.id, { ...sources.get(copy.to.id), isPartial: true })
  }
  const properties = { [SOURCES_PROPERTY]: sourcesText({ ...columns, sources }) }
  const outcome = await table.rewrite({ base, schema, properties, inputs, outputs })
  return outcome === 'committed' ? { is: outcome, lostCount } : { is: outcome }
}

/** The change of the columns that accepting a rollback needs, if it has taken back a rewrite. */
export const restoreColumns: RestoreColumns = (state, restored) => {
  const before = tableColumnsOf(state)
  const columns = columnsAfterRollback(before, restored)
  return columns === before
    ? null
    : { schema: columns.schema, properties: { [SOURCES_PROPERTY]: sourcesText(columns) } }
}

function* groupsOf(files: readonly StoredFile[]): Generator<StoredFile[]> {
  for (const ofDay of Map.groupBy(files, ({ day }) => day).values())
    yield* packed(ofDay, {
      bytesOf: ({ bytes }) => bytes,
      bytesMax: FILE_BYTES_MAX,
      countMax: Number.POSITIVE_INFINITY,
    })
}
