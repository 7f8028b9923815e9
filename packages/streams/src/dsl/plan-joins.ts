/**
 * Adds the nodes of joins to the graph, with a repartition topic for each side that is not co-partitioned with the
 * other side.
 */
import { type Duration, durationMs } from '../duration.ts'
import { mergeInputs, NOWHERE } from '../operators/operator.ts'
import { synchronous } from '../operators/stateless.ts'
import { type JoinWindow, StreamJoin } from '../operators/stream-join.ts'
import {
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
import type { Flow } from './graph.ts'
import { checkedFunction, checkOptions } from './options.ts'
import { missCounter } from './plan-misses.ts'
import {
  append,
  hasPassedRepartition,
  type Partitioned,
  partitionedLike,
  placed,
  rekeyed,
  repartitioned,
} from './plan-streams.ts'
import { materialized, type TableFlow } from './plan-tables.ts'
import { delaysBefore, triggersOf } from './plan-waits.ts'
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
  const combine = combineOf(plan, ['on', 'combine', 'loadTableFirst'])
  const { loadTableFirst: loadsFirst } = options
  if (loadsFirst !== undefined && typeof loadsFirst !== 'boolean')
    throw new TypeError(`"loadTableFirst" of "${name}" must be true or false`)
  if (kind === 'outer') throw new TypeError(`The outer join "${name}" needs two streams or two tables`)
  const store = stream.graph.store(name, { kind: 'stream-table join' })
  const keyed = options.on === undefined ? stream : rekeyed(stream, options.on, `"${name}"`)
  const aligned = alignedWith(keyed, { name, store: name, target: table })
  const isRepartitioned = hasPassedRepartition(aligned)
  const streamTopics = triggersOf(stream.graph, aligned.port.node).map(({ reads }) => reads)
  const isDelayed = delaysBefore(stream.graph, aligned.port.node).length > 0
  const versions = table.isVersioned ? table.store : undefined
  const sides = { name, stream: aligned.port.node, table: table.port.node, versions, loadsFirst }
  const port = stream.graph.add({
    label: `${kind} join ${name}`,
    parents: [aligned.port, table.port],
    // The store is needed only if the stream is repartitioned.
    ...(aligned.port === keyed.port ? {} : { store }),
    usesTime: table.isVersioned && isRepartitioned,
    create(scope, [next]) {
      const skip = (): void => scope.skip(name)
      const count = missCounter(scope, { sides, table })
      const join = streamTableJoin(new TableLookup(scope, table), { kind, combine, next: next!, skip, count })
      // The last windows and timers of a batch job need their versions after the stream's backlog has ended.
      const alwaysLags = isRepartitioned || (isDelayed && scope.context.isBounded)
      const mayLag = (): boolean =>
        alwaysLags || scope.busy.size > 0 || (isDelayed && scope.coalescingCount > 0) || scope.hasBacklog(streamTopics)
      return [versions === undefined ? join : retainingVersions(scope, { store: versions, join, mayLag }), NOWHERE]
    },
  })
  stream.graph.tableJoins.push({ ...sides, node: port.node })
  return { ...joined(aligned, table), port }
}

/** Adds a stream-stream join, whose second output emits the late records. */
export function joinStreams(left: Flow, right: Flow, plan: JoinPlan): Flow {
  const { name, kind } = plan
  const combine = combineOf(plan, ['within', 'grace', 'combine'])
  const window = joinWindowOf(plan)
  for (const key of Object.keys(Object(plan.options.within)))
    if (typeof plan.options.within === 'object' && key !== 'before' && key !== 'after')
      left.graph.ignoredOptions.add(`"within" of "${name}" has only "before" and "after", and ignores "${key}"`)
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
    delayMsMax: kind === 'inner' ? null : 0,
    dropsLate: true,
    create(scope, [next, late]) {
      const join = new StreamJoin(scope, { name, kind, combine, ...window, next: next!, late: late! })
      return mergeInputs([(item) => join.push(item, 'l'), (item) => join.push(item, 'r')], { scope, next: join })
    },
  })
  return { ...joined(first, second), port }
}

export function joinTables(left: TableFlow, right: TableFlow, plan: JoinPlan): TableFlow {
  const { name, kind, options } = plan
  const combine = combineOf(plan, kind === 'outer' ? ['combine'] : ['on', 'combine'])
  if (options.on !== undefined) return joinByForeignKey(left, right, { ...plan, combine })
  const isAligned = partitionedLike(right, left) !== null
  // A copy that is added later lacks the existing rows, and one that is removed may have unprocessed changes.
  const description = `${kind} table-table join${isAligned ? '' : ' with a copy of the right table'}`
  const store = left.graph.store(name, { kind: description }, serveRows)
  const other = isAligned ? right : alignedCopy(right, `${name}-right`, left)
  const port = left.graph.add({
    label: `${kind} join ${name}`,
    parents: [left.port, other.port],
    create: (scope, [next]) =>
      tableJoin([new TableLookup(scope, left), new TableLookup(scope, other)], { scope, kind, combine, next: next! }),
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
    create: (scope, [next]) =>
      responding(scope.store(subscribers.name), { scope, right: new TableLookup(scope, right), next: next! }),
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
  const sources = Array.from(new Set([...first.partitioning.sources, ...second.partitioning.sources]))
  for (const topic of sources) graph.joinedTopics.add(topic)
  return { graph, partitioning: { keyFormat: first.partitioning.keyFormat, sources } }
}
