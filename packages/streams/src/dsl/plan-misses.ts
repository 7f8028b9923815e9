/**
 * Decides what a join of a stream with a table counts, so that no record silently lacks the row of its time. See
 * `MissType`.
 */
import { getOrInsert } from '@ottla/base'
import { countingLateRows } from '../operators/late-rows.ts'
import { MissedRows } from '../operators/missed-rows.ts'
import type { Scope } from '../operators/operator.ts'
import { ReplacedRows } from '../operators/replaced-rows.ts'
import type { MissCounter } from '../operators/table-joins.ts'
import type { TableJoin } from './graph.ts'
import type { TableFlow } from './plan-tables.ts'
import { extractsTime, inputsBefore, sharesSource, triggersOf } from './plan-waits.ts'

interface Join {
  readonly sides: Omit<TableJoin, 'node'>
  readonly table: TableFlow
}

export function missCounter(scope: Scope, join: Join): MissCounter {
  return join.table.isVersioned ? versionCounter(scope, join) : rowCounter(scope, join)
}

function rowCounter(scope: Scope, { sides, table }: Join): MissCounter {
  const { name, loadsFirst } = sides
  const { graph, store, isRegrouped } = table
  const inputs = inputsBefore(sides.table)
  const isRepartitioned = inputs.some(({ isInternal }) => isInternal)
  // If both come from one source partition, the order of its records decides which row each finds.
  const isOrdered = !isRepartitioned && new Set([...inputs, ...triggersOf(graph, sides.stream)]).size === 1
  if (loadsFirst !== undefined || isOrdered) return () => {}
  const topics = inputs.map(({ reads }) => reads)
  const isOwnTable = sharesSource(graph, sides)
  const missed = isOwnTable ? null : new MissedRows(scope, { name, table, topics, type: 'unread-row' })
  const replacedRows = getOrInsert(
    scope.replacedRows,
    store,
    () => new ReplacedRows(scope.store(store), { isRegrouped, isRepartitioned }),
  )
  const noteJoined = countingLateRows(scope, { name, store })
  return (item, hasRow, stored) => {
    if (replacedRows.isReplaced(item, stored))
      return scope.context.report({ type: 'replaced-row', source: name, count: 1 })
    if (!hasRow && scope.hasBacklog(topics)) missed?.add(item.key)
    // An earlier change may be in a repartition, or in a backlog that is out of order.
    if (!isRepartitioned && !(hasRow && scope.hasBacklog(topics))) return
    // The record's own change of its table has its time, and is no missed row.
    noteJoined(isOwnTable ? { key: item.key, timestampMs: item.timestampMs - 1 } : item)
  }
}

function versionCounter(scope: Scope, { sides, table }: Join): MissCounter {
  const { name } = sides
  const { graph, store } = table
  const topics = inputsBefore(sides.table).map(({ reads }) => reads)
  const noteJoined = countingLateRows(scope, { name, store })
  // The versions of such a table begin when it was written, which can be long after the events.
  const lacksTime = extractsTime(graph, sides.stream) && !extractsTime(graph, sides.table)
  const missed = lacksTime ? new MissedRows(scope, { name, table, topics, type: 'past-history' }) : null
  return (item, hasRow, stored) => {
    noteJoined(item)
    if (hasRow) return
    const { key, timestampMs } = item
    if (stored === undefined) {
      if (scope.hasBacklog(topics)) missed?.add(key)
    } else if (stored[1] > timestampMs && (lacksTime || timestampMs < scope.versions.get(store)!.expiredBeforeMs))
      scope.context.report({ type: 'past-history', source: name, count: 1 })
  }
}
