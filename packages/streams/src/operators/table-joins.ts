/**
 * Stream-table and table-table joins. A join of two tables passes its results through `materializing`, which drops
 * tombstones of absent rows.
 *
 * A foreign-key join has three steps, with a repartition topic after the first and the second:
 *
 * 1. The left task sends a subscription for each changed row to the partition of its foreign key, and cancels the
 *    previous subscription.
 * 2. The right task responds to a subscription with the current right value, and again whenever that value changes.
 * 3. The left task joins a response with the current left row, unless that row now has another foreign key.
 *
 * Invariant: the last response for a row's current foreign key has the current right value, because the responses for
 * one foreign key come from one task, in order.
 *
 *     store          key                                  value
 *     NAME           "f" left key id                      the foreign key, in an array
 *     NAME-right     "v" right key id END left key id     the left key
 */
import { getOrInsert } from '@ottla/base'
import { END, keyId, prefixRange, scan } from '../encoding/keys.ts'
import type { Store } from '../topology.ts'
import type { InputTime } from './combined-time.ts'
import type { Item, Receiver } from './item.ts'
import type { JoinedTable, JoinKeys, JoinSide } from './join-keys.ts'
import { changed, mergeInputs, relay, type Scope } from './operator.ts'
import { derived, type TableLookup } from './tables.ts'

export type JoinKind = 'inner' | 'left' | 'outer'

export interface JoinOptions {
  readonly kind: JoinKind
  combine(left: unknown, right: unknown, key: unknown): unknown
  readonly next: Receiver
}

type Subscription = [leftKey: unknown, isActive: boolean]
type Response = [foreignKey: unknown, rightValue: unknown]

const FOREIGN_KEYS = 'f'
const SUBSCRIPTIONS = 'v'

/** Joins a stream with a table. Only stream records trigger results, and only the stream's event time is forwarded. */
export function streamTableJoin(valueFor: (item: Item) => unknown, options: JoinOptions & { skip(): void }): Receiver {
  const { kind, combine, next } = options
  return relay(next, (item) => {
    if (item.key === null && kind === 'inner') return options.skip()
    const row = item.key === null ? null : valueFor(item)
    if (row !== null || kind === 'left') next.push(changed(item, item.key, combine(item.value, row, item.key)))
  })
}

/** Checks the keys of one side of a join, of which both sides trigger results. `topics` are the inputs of its table. */
export function checkingKeys(
  next: Receiver,
  options: { scope: Scope; keys: JoinKeys; side: JoinSide; table?: JoinedTable & { topics: readonly string[] } },
): Receiver {
  const { scope, keys, side, table } = options
  if (table !== undefined) keys.sample(side, table)
  return {
    push(item) {
      keys.check(side, item.key)
      next.push(item)
    },
    advance(watermarkMs, idleAsOfMs) {
      if (table !== undefined && keys.lacksKeys(side) && !scope.hasBacklog(table.topics)) keys.checkHasKeys(side, table)
      next.advance(watermarkMs, idleAsOfMs)
    },
  }
}

/**
 * Makes the table in `store` retain the versions that a joined stream still needs, as long as that stream may be lagging.
 * In a run that closes all windows, its next record may have any event time.
 */
export function retainingVersions(
  scope: Scope,
  { store, join, mayLag }: { store: string; join: Receiver; mayLag(): boolean },
): Receiver {
  let reachedMs = -Infinity
  const time: InputTime = {
    get watermarkMs() {
      return mayLag() ? reachedMs : Infinity
    },
    idleAsOfMs: null,
  }
  getOrInsert(scope.joinedTimes, store, () => []).push(time)
  return {
    push: (item) => join.push(item),
    advance(watermarkMs, idleAsOfMs) {
      if (watermarkMs === Infinity || !scope.closesAtEnd) reachedMs = watermarkMs
      time.idleAsOfMs = idleAsOfMs
      join.advance(watermarkMs, idleAsOfMs)
    },
  }
}

/** Joins two tables by key. The timestamp of a result is the later of the timestamps of its two rows. */
export function tableJoin(
  [left, right]: readonly [TableLookup, TableLookup],
  options: JoinOptions & { scope: Scope },
): Receiver[] {
  const { next } = options
  const onLeft = (item: Item): void => {
    const [value, timestampMs] = right.latest(item.key)
    next.push(derived(item, joined(options, [item.value, value], item.key), Math.max(item.timestampMs, timestampMs)))
  }
  const onRight = (item: Item): void => {
    const [value, timestampMs] = left.latest(item.key)
    next.push(derived(item, joined(options, [value, item.value], item.key), Math.max(item.timestampMs, timestampMs)))
  }
  return mergeInputs([onLeft, onRight], options)
}

function joined({ kind, combine }: JoinOptions, [left, right]: readonly [unknown, unknown], key: unknown): unknown {
  const hasResult = left === null ? kind === 'outer' && right !== null : kind !== 'inner' || right !== null
  return hasResult ? (combine(left, right, key) ?? null) : null
}

export type ForeignKeyOf = (value: unknown, key: unknown) => unknown

/** Step 1 of a foreign-key join. */
export function subscribing(
  store: Store,
  { foreignKeyOf, next }: { foreignKeyOf: ForeignKeyOf; next: Receiver },
): Receiver {
  return relay(next, (item) => {
    const key = FOREIGN_KEYS + keyId(item.key)
    const [previous] = (store.get(key) as [unknown] | undefined) ?? [null]
    const current = item.value === null ? null : foreignKeyOf(item.value, item.key)
    if (previous !== null && (current === null || keyId(previous) !== keyId(current))) {
      next.push(changed(item, previous, [item.key, false] satisfies Subscription))
    }
    if (current !== null) {
      store.put(key, [current])
      next.push(changed(item, current, [item.key, true] satisfies Subscription))
    } else if (previous !== null) store.delete(key)
  })
}

/** Step 2. Returns the receivers of subscriptions and of the right table's changes. */
export function responding(
  store: Store,
  { scope, right, next }: { scope: Scope; right: TableLookup; next: Receiver },
): Receiver[] {
  const onSubscription = (item: Item): void => {
    const [leftKey, isActive] = item.value as Subscription
    const key = SUBSCRIPTIONS + keyId(item.key) + END + keyId(leftKey)
    if (!isActive) return store.delete(key)
    store.put(key, leftKey)
    const [value, timestampMs] = right.latest(item.key)
    const response = derived(item, [item.key, value] satisfies Response, Math.max(item.timestampMs, timestampMs))
    next.push(changed(response, leftKey, response.value))
  }
  const onRight = (item: Item): void => {
    const prefix = SUBSCRIPTIONS + keyId(item.key) + END
    for (const [, leftKey] of scan(store, prefixRange(prefix))) {
      next.push(changed(item, leftKey, [item.key, item.value] satisfies Response))
    }
  }
  return mergeInputs([onSubscription, onRight], { scope, next })
}

/**
 * Step 3. Returns the receivers of responses and of the left table's changes. A row without a foreign key needs no
 * response.
 */
export function resolving(
  left: TableLookup,
  options: JoinOptions & { scope: Scope; foreignKeyOf: ForeignKeyOf },
): Receiver[] {
  const { foreignKeyOf, next } = options
  const onResponse = (item: Item): void => {
    const [foreignKey, right] = item.value as Response
    const [value, timestampMs] = left.latest(item.key)
    const current = value === null ? null : foreignKeyOf(value, item.key)
    if (current === null || keyId(current) !== keyId(foreignKey)) return
    next.push(derived(item, joined(options, [value, right], item.key), Math.max(item.timestampMs, timestampMs)))
  }
  const onLeft = (item: Item): void => {
    if (item.value !== null && foreignKeyOf(item.value, item.key) !== null) return
    next.push(derived(item, joined(options, [item.value, null], item.key), item.timestampMs))
  }
  return mergeInputs([onResponse, onLeft], options)
}
