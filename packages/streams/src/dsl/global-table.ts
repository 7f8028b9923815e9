/** Global tables: their definition, their typed handle, and the join of a stream with one. */
import { keyId } from '../encoding/keys.ts'
import { ProcessingError } from '../operators/errors.ts'
import { changed, relay } from '../operators/operator.ts'
import { type AnyTopic, synchronous } from '../operators/stateless.ts'
import { KEYLESS_KEY, ROWS, type Row } from '../operators/tables.ts'
import type { GlobalTableDefinition, Queryable, StateAccess } from '../topology.ts'
import type { Flow, Graph } from './graph.ts'
import { checkedFunction, checkOptions, loadsFirstOf } from './options.ts'
import type { JoinPlan } from './plan-joins.ts'
import { append } from './plan-streams.ts'
import { serveRows, type TableReader, tableReader } from './queries.ts'

export interface GlobalTableOptions {
  /** Whether a record that cannot be decoded stops the application, or is skipped and counted. Default: `'fail'`. */
  readonly undecodable?: 'fail' | 'skip'
}

/** A table of which each instance has all rows. A stream can look it up by any key, without a repartition. */
export class GlobalTable<K, V> implements Queryable<TableReader<K, V>> {
  /** @internal */
  readonly definition: GlobalTableDefinition

  /** @internal */
  constructor(graph: Graph, { name, typed, options }: { name: string; typed: AnyTopic; options: GlobalTableOptions }) {
    checkOptions('globalTable()', options, ['undecodable'])
    const { undecodable = 'fail' } = options
    if (undecodable !== 'fail' && undecodable !== 'skip')
      throw new RangeError(`"undecodable" of "${name}" must be 'fail' or 'skip', not ${String(undecodable)}`)
    if (graph.globalTables.some(({ topic }) => topic === typed.name))
      throw new Error(`The topic "${typed.name}" is already a global table: reuse that table`)
    const { codec, serve } = graph.store(name, { kind: 'global table' }, serveRows)
    this.definition = { name, topic: typed.name, codec, serve, apply: applying(typed, undecodable === 'skip') }
    graph.globalTables.push(this.definition)
  }

  /** Not for direct use: call `query` on the running application or on the test driver instead. */
  readerOn(access: StateAccess): TableReader<K, V> {
    return tableReader(access, {
      store: this.definition.name,
      view: (stored) => stored,
      keyFormat: null,
    }) as TableReader<K, V>
  }
}

function applying(typed: AnyTopic, skipsUndecodable: boolean): GlobalTableDefinition['apply'] {
  return async (records, { store, report }) => {
    const all = await Promise.all(records.map((record) => typed.decode(record)))
    for (const [index, decoded] of all.entries()) {
      if (decoded.error !== null) {
        const origin = records[index]!
        const advice = "To continue past such records, set undecodable: 'skip' on the global table"
        if (!skipsUndecodable)
          throw new ProcessingError({ origin, key: origin.key?.toString() ?? null }, decoded.error.message, advice)
        report({ type: 'undecodable', source: typed.name })
      } else if (decoded.key === null) {
        store.put(KEYLESS_KEY, true)
        report({ type: 'skipped', source: typed.name })
      } else if (decoded.value === null) store.delete(ROWS + keyId(decoded.key))
      else store.put(ROWS + keyId(decoded.key), [decoded.value, decoded.timestampMs] satisfies Row)
    }
  }
}

export function joinGlobalTable(stream: Flow, table: GlobalTableDefinition, { name, kind, options }: JoinPlan): Flow {
  const of = `the join "${name}"`
  checkOptions(`The join "${name}"`, options, ['on', 'combine', 'loadTableFirst'])
  if (kind === 'outer') throw new TypeError(`The outer join "${name}" needs two streams or two tables`)
  if (!stream.graph.globalTables.includes(table))
    throw new Error(`The inputs of ${of} belong to different applications`)
  const combine = checkedFunction(options.combine, `"combine" of "${name}"`)
  const on = options.on === undefined ? null : checkedFunction(options.on, `"on" of "${name}"`)
  const waits = loadsFirstOf(name, options) !== false
  const joined = append(stream, {
    label: `${kind} join ${name} with ${table.name}`,
    create(scope, next, analysis) {
      const store = scope.context.globalStores.get(table.name)!
      const [keys, rows] = [analysis.joinKeys(name), { name: table.name, store, hasRecordKeys: true }]
      return relay(next, (item) => {
        const key = on === null ? item.key : (synchronous(on(item.value, item), of) ?? null)
        if (key === null && kind === 'inner') return scope.skip(name)
        keys.checkLookup(key, rows)
        const row = key === null ? undefined : (store.get(ROWS + keyId(key)) as Row | undefined)
        if (row === undefined && kind === 'inner') return
        const value = synchronous(combine(item.value, row?.[0] ?? null, { key: item.key }), of)
        next.push(changed(item, item.key, value ?? null))
      })
    },
  })
  if (waits) stream.graph.globalJoins.push({ node: joined.port.node, name: table.name, topic: table.topic })
  return joined
}
