/**
 * Adds the nodes of joins to the graph, with a repartition topic for each side that is not co-partitioned with the
 * other side.
 */
import { checkNames } from '@ottla/client'
import { type Duration, durationMs } from '../duration.ts'
import type { Item, Receiver } from '../operators/item.ts'
import type { JoinedTable, JoinSide } from '../operators/join-keys.ts'
import { countingLateRows } from '../operators/late-rows.ts'
import { mergeInputs, NOWHERE, type Scope } from '../operators/operator.ts'
import { synchronous } from '../operators/stateless.ts'
import { type JoinWindow, StreamJoin } from '../operators/stream-join.ts'
import {
  checkingKeys,
  type JoinKind,
  type JoinOptions,
  resolving,
  responding,
  retainingVersions,
  streamTableJoin,
  subscribing,
  tableJoin,
} from '../operators/table-joins.ts'
import { TableLookup, type View } from '../operators/tables.ts'
import { expiredBeforeMs, versionAt } from '../operators/versions.ts'
import type { Flow, GraphAnalysis } from './graph.ts'
import { checkedFunction, checkOptions, loadsFirstOf } from './options.ts'
import {
  append,
  checkCopartitioned,
  type Partitioned,
  partitionedLike,
  placed,
  rekeyed,
  repartitioned,
} from './plan-streams.ts'
import { materialized, type TableFlow } from './plan-tables.ts'
import { canWait, extractsTime, inputsBefore, isDelayedAt, triggersOf } from './plan-waits.ts'
import { serveRows } from './queries.ts'

export interface JoinPlan {
  readonly name: string
  readonly kind: JoinKind
  readonly options: {
    readonly combine: unknown
    readonly on?: unknown
    readonly loadTableFirst?: unknown
    readonly within?: Duration | { readonly before: Duration; readonly after: Duration }
    readonly grace?: Duration
  }
}

export function joinStreamWithTable(stream: Flow, table: TableFlow, plan: JoinPlan): Flow {
  const { name, kind, options } = plan
  const { graph } = stream
  const combine = combineOf(plan, ['on', 'combine', 'loadTableFirst'])
  if (kind === 'outer') throw new TypeError(`The outer join "${name}" needs two streams or two tables`)
  const store = graph.store(name, { kind: 'stream-table join' })
  const keyed = options.on === undefined ? stream : rekeyed(stream, options.on, `"${name}"`)
  const aligned = alignedWith(keyed, { name, store: name, target: table })
  const { waits, readsVersions } = rowChoiceOf(aligned, table, plan)
  const isBuffered = waits && !canWait(graph, { stream: aligned.port.node, table: table.port.node })
  const { port: input } = isBuffered ? repartitioned(aligned, { name, keyFormat: null, keepsPartition: true }) : aligned
  const isRepartitioned = inputsBefore(input.node).some(({ isInternal }) => isInternal)
  const streamTopics = triggersOf(graph, input.node).map(({ reads }) => reads)
  const isDelayed = isDelayedAt(graph, input.node)
  // The versions of such a table begin when it was written, which can be long after the events.
  const lacksTime = extractsTime(graph, input.node) && !extractsTime(graph, table.port.node)
  const port = graph.add({
    label: `${kind} join ${name}`,
    // The last parent keeps both ends of the buffering topic in one task, and so gives them the same partition count.
    parents: [input, table.port, ...(isBuffered ? [aligned.port] : [])],
    // The store is needed only if the stream is repartitioned.
    ...(input === keyed.port ? {} : { store }),
    usesTime: readsVersions && isRepartitioned && (table.versions === 'history' || table.ttlMs !== Infinity),
    isDelaying: false,
    create(scope, [next], analysis) {
      const [keys, rows, lookup] = [analysis.joinKeys(name), joinedTable(scope, table), new TableLookup(scope, table)]
      // A key of another type can hash to another task, so each task shows its keys even if it looks up none.
      scope.stage.flushes.push(() => keys.sample(1, rows))
      const valueAt = readsVersions ? versionReader(scope, { name, table, lacksTime }) : null
      const valueFor = (item: Item): unknown => {
        keys.checkLookup(item.key, rows)
        return valueAt === null ? lookup.valueFor(item, lookup.storedRow(item.key)) : valueAt(item)
      }
      const join = streamTableJoin(valueFor, { kind, combine, next: next!, skip: () => scope.skip(name) })
      // The last windows and timers of a batch job need their versions after the stream's backlog has ended.
      const alwaysLags = isRepartitioned || (isDelayed && scope.context.isBounded)
      const mayLag = (): boolean =>
        alwaysLags || scope.busy.size > 0 || (isDelayed && scope.coalescingCount > 0) || scope.hasBacklog(streamTopics)
      return [readsVersions ? retainingVersions(scope, { store: table.store, join, mayLag }) : join, NOWHERE, NOWHERE]
    },
  })
  graph.tableJoins.push({ node: port.node, stream: input.node, table: table.port.node, waits })
  return { ...joined(aligned, table), port }
}

/** Decides which row a record finds. Throws if the definition has two readings, and the options choose neither. */
function rowChoiceOf(stream: Flow, table: TableFlow, plan: JoinPlan): { waits: boolean; readsVersions: boolean } {
  const { name, options } = plan
  const loadsFirst = loadsFirstOf(name, options)
  const readsVersions = table.versions === 'history' || (table.versions === 'time' && loadsFirst !== true)
  if (loadsFirst !== undefined || readsVersions) return { waits: loadsFirst !== false, readsVersions }
  const { graph, port } = stream
  if (table.versions === 'lost' && extractsTime(graph, port.node))
    throw new TypeError(
      `The join "${name}" cannot find the row of a record's event time, because "${table.store}" is a join of tables, which keeps no versions. ` +
        'Join the stream with each of those tables in turn, or set loadTableFirst: true to join the latest row',
    )
  if (triggersOf(graph, port.node).some((input) => triggersOf(graph, table.port.node).includes(input)))
    throw new TypeError(
      `The table of the join "${name}" is made from the records of its stream. To join each record with the row as it is at that record, such as ` +
        'a running total, set loadTableFirst: false. To join the latest row, set loadTableFirst: true, which adds a repartition topic',
    )
  return { waits: true, readsVersions }
}

/** Returns the lookup of the value at a record's event time, which counts the rows that it may have missed. */
function versionReader(
  scope: Scope,
  { name, table, lacksTime }: { name: string; table: TableFlow; lacksTime: boolean },
): (item: Item) => unknown {
  const [store, lookup] = [scope.store(table.store), new TableLookup(scope, table)]
  const noteJoined = countingLateRows(scope, { name, store: table.store })
  const isNewest = table.versions === 'history'
  return (item) => {
    noteJoined(item)
    const version = versionAt(store, { item, isNewest })
    const mayHaveExpired = version === undefined && (lacksTime || item.timestampMs < expiredBeforeMs(store))
    if (mayHaveExpired && (!isNewest || lookup.storedRow(item.key) !== undefined))
      scope.context.report({ type: 'past-history', source: name, count: 1 })
    return lookup.valueFor(item, version)
  }
}

function joinedTable(scope: Scope, { store, hasRecordKeys }: TableFlow): JoinedTable {
  return { name: store, store: scope.store(store), hasRecordKeys }
}

/** Puts the check of the keys before the two inputs of a join. `tables` has the sides that are tables. */
function withKeyChecks(
  receivers: readonly Receiver[],
  options: { scope: Scope; analysis: GraphAnalysis; name: string; tables: readonly (TableFlow | null)[] },
): Receiver[] {
  const { scope, analysis, name, tables } = options
  return receivers.map((receiver, side) => {
    const flow = tables[side]
    const table = flow && {
      ...joinedTable(scope, flow),
      topics: inputsBefore(flow.port.node).map(({ reads }) => reads),
    }
    return checkingKeys(receiver, {
      scope,
      keys: analysis.joinKeys(name),
      side: side as JoinSide,
      ...(table && { table }),
    })
  })
}

/** Adds a stream-stream join, whose second output emits the late records. */
export function joinStreams(left: Flow, right: Flow, plan: JoinPlan): Flow {
  const { name, kind } = plan
  const combine = combineOf(plan, ['within', 'grace', 'combine'])
  checkNames(`"within" of "${name}"`, plan.options.within, { before: true, after: true })
  const window = joinWindowOf(plan)
  const description = `${window.beforeMs} ms before to ${window.afterMs} ms after`
  const store = left.graph.store(name, { kind: `${kind} stream-stream join`, window: description })
  const target = left.partitioning === null ? right : left
  const first = alignedWith(left, { name: `${name}-left`, store: name, target })
  const second = alignedWith(right, { name: `${name}-right`, store: name, target })
  const port = left.graph.add({
    label: `${kind} join ${name}`,
    outputs: ['', 'late'],
    parents: [first.port, second.port],
    store: placed(store, first, second),
    usesTime: true,
    isDelaying: kind !== 'inner',
    dropsLate: true,
    create(scope, [next, late], analysis) {
      const join = new StreamJoin(scope, { name, kind, combine, ...window, next: next!, late: late! })
      const sides = mergeInputs([(item) => join.push(item, 'l'), (item) => join.push(item, 'r')], { scope, next: join })
      return withKeyChecks(sides, { scope, analysis, name, tables: [] })
    },
  })
  return { ...joined(first, second), port }
}

export function joinTables(left: TableFlow, right: TableFlow, plan: JoinPlan): TableFlow {
  const combine = combineOf(plan, plan.kind === 'outer' ? ['combine'] : ['on', 'combine'])
  const table = (plan.options.on === undefined ? joinByKey : joinByForeignKey)(left, right, { ...plan, combine })
  return { ...table, versions: [left, right].every(({ versions }) => versions === 'none') ? 'none' : 'lost' }
}

function joinByKey(left: TableFlow, right: TableFlow, plan: JoinPlan & Pick<JoinOptions, 'combine'>): TableFlow {
  const { name, kind, combine } = plan
  const isAligned = partitionedLike(right, left) !== null
  // A copy that is added later lacks the existing rows, and one that is removed may have unprocessed changes.
  const description = `${kind} table-table join${isAligned ? '' : ' with a copy of the right table'}`
  const store = left.graph.store(name, { kind: description }, serveRows)
  const other = isAligned ? right : alignedCopy(right, `${name}-right`, left)
  const port = left.graph.add({
    label: `${kind} join ${name}`,
    parents: [left.port, other.port],
    create(scope, [next], analysis) {
      const lookups = [new TableLookup(scope, left), new TableLookup(scope, other)] as const
      const sides = tableJoin(lookups, { scope, kind, combine, next: next! })
      return withKeyChecks(sides, { scope, analysis, name, tables: [left, other] })
    },
  })
  return materialized({ ...joined(left, other), port }, store)
}

function joinByForeignKey(left: TableFlow, right: TableFlow, plan: JoinPlan & Pick<JoinOptions, 'combine'>): TableFlow {
  const { name, kind, combine } = plan
  const { graph } = left
  const on = checkedFunction(plan.options.on, `"on" of "${name}"`)
  const foreignKeyOf: View = (value, key) => synchronous(on(value, { key }), `"${name}"`) ?? null
  const store = graph.store(name, { kind: `${kind} foreign-key join` }, serveRows)
  const subscribers = graph.store(`${name}-right`, { kind: 'foreign-key subscriptions' })
  const requests = append(left, {
    label: `subscribe ${name}`,
    create: (scope, next) => subscribing(scope.store(name), { foreignKeyOf, next }),
  })
  const subscriptions = repartitioned(requests, { name: subscribers.name, keyFormat: right.partitioning.keyFormat })
  const responder = graph.add({
    label: `respond ${name}`,
    parents: [subscriptions.port, right.port],
    store: placed(subscribers, right),
    create(scope, [next], analysis) {
      const sides = responding(scope.store(subscribers.name), {
        scope,
        right: new TableLookup(scope, right),
        next: next!,
      })
      return withKeyChecks(sides, { scope, analysis, name, tables: [null, right] })
    },
  })
  const responses = repartitioned(
    { ...joined(subscriptions, right), port: responder },
    { name, keyFormat: left.partitioning.keyFormat },
  )
  const port = graph.add({
    label: `${kind} join ${name}`,
    parents: [responses.port, left.port],
    create: (scope, [next]) =>
      resolving(new TableLookup(scope, left), { scope, kind, combine, foreignKeyOf, next: next! }),
  })
  return materialized({ ...joined(responses, left), port }, store)
}

function combineOf({ name, options }: JoinPlan, known: readonly string[]): JoinOptions['combine'] {
  checkOptions(`The join "${name}"`, options, known)
  const combine = checkedFunction(options.combine, `"combine" of "${name}"`)
  const of = `the join "${name}"`
  return (left, right, key) => synchronous(combine(left, right, { key }), of) ?? null
}

function joinWindowOf({ name, options: { within, grace } }: JoinPlan): JoinWindow {
  const { before, after } = typeof within === 'object' ? within : { before: within!, after: within! }
  const what = `"within" of "${name}"`
  return {
    beforeMs: durationMs(before, what),
    afterMs: durationMs(after, what),
    graceMs: durationMs(grace!, `"grace" of "${name}"`),
  }
}

function alignedWith(flow: Flow, { target, ...names }: { name: string; store: string; target: Flow }): Partitioned {
  const keyFormat = target.partitioning?.keyFormat ?? null
  return partitionedLike(flow, target) ?? repartitioned(flow, { ...names, keyFormat })
}

/** Returns a copy of the table that is co-partitioned with `target`. */
function alignedCopy(table: TableFlow, name: string, target: TableFlow): TableFlow {
  const { keyFormat } = target.partitioning
  const store = table.graph.store(name, { kind: `copy of the table ${table.store}` })
  return materialized(repartitioned(table, { name, keyFormat }), store)
}

/**
 * Records that the join depends on both sides being partitioned correctly, and returns the partitioning of the result.
 */
function joined(first: Partitioned, second: Partitioned): Omit<Partitioned, 'port'> {
  const { graph } = first
  const sources = checkCopartitioned([first, second])
  return { graph, partitioning: { keyFormat: first.partitioning.keyFormat, sources } }
}
