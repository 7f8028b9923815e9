/** Decides what a join of a stream with a table counts, so that no record silently lacks a row that exists. See `MissType`. */
import type { Item } from '../operators/item.ts'
import { countingLateRows } from '../operators/late-rows.ts'
import { MissedRows } from '../operators/missed-rows.ts'
import type { Scope } from '../operators/operator.ts'
import { TableLookup } from '../operators/tables.ts'
import type { TableJoin } from './graph.ts'
import type { TableFlow } from './plan-tables.ts'
import { extractsTime, inputsBefore, sharesSource } from './plan-waits.ts'

/** Returns the function that receives each record with a key, and whether it has found a row. */
export function missCounter(
  scope: Scope,
  { sides, table }: { sides: Omit<TableJoin, 'node'>; table: TableFlow },
): (item: Item, hasRow: boolean) => void {
  const { name, loadsFirst } = sides
  const { graph, store, isVersioned } = table
  if (!isVersioned && loadsFirst !== undefined) return () => {}
  const isOwnTable = !isVersioned && sharesSource(graph, sides)
  const inputs = inputsBefore(sides.table)
  const lookup = new TableLookup(scope, table)
  const options = { name, table: lookup, topics: inputs.map(({ reads }) => reads) }
  const mayTrail = isVersioned || inputs.some(({ isInternal }) => isInternal)
  const noteJoined = mayTrail ? countingLateRows(scope, { name, store }) : () => {}
  // The record's own change of such a table has its time, and is no missed row.
  if (isOwnTable) return ({ key, timestampMs }) => noteJoined({ key, timestampMs: timestampMs - 1 })
  if (!isVersioned) {
    const missed = new MissedRows(scope, { ...options, type: 'unread-row' })
    return (item, hasRow) => {
      noteJoined(item)
      if (!hasRow && scope.hasBacklog(options.topics)) missed.add(item.key)
    }
  }
  // The versions of such a table begin when it was written, which can be long after the events.
  const lacksTime = extractsTime(graph, sides.stream) && !extractsTime(graph, sides.table)
  const missed = lacksTime ? new MissedRows(scope, { ...options, type: 'past-history' }) : null
  return (item, hasRow) => {
    noteJoined(item)
    if (hasRow) return
    const { key, timestampMs } = item
    const [, latestMs] = lookup.latest(key)
    if (latestMs === -Infinity && scope.hasBacklog(options.topics)) missed?.add(key)
    else if (latestMs > timestampMs && (lacksTime || timestampMs < scope.versions.get(store)!.expiredBeforeMs))
      scope.context.report({ type: 'past-history', source: name, count: 1 })
  }
}
