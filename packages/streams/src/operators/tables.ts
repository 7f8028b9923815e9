/**
 * The operators that maintain tables: the latest value of each key, versioned tables (KIP-889), aggregations, and
 * regrouping.
 *
 *     key                     value
 *     "v" key id              Row
 *     "h" key id END time     versioned tables: an earlier value or null, in an array
 *     "x" time key id         versioned tables: the expiry schedule, in which each version expires the earlier versions
 *     "e"                     versioned tables: `expiredBeforeMs`
 *     "d"                     replaced-rows.ts
 */
import { END, keyId, scan, timeKey } from '../encoding/keys.ts'
import { copyValue } from '../encoding/values.ts'
import type { ReadonlyStore, Store } from '../topology.ts'
import type { Item, Receiver } from './item.ts'
import { changed, NO_HEADERS, NOWHERE, relay, type Scope, type Versions } from './operator.ts'
import { Schedule, type Scheduled } from './schedule.ts'
import { TimedOperator } from './timed.ts'
import type { Fold } from './windowed.ts'

export const ROWS = 'v'
const HISTORY = 'h'
const EXPIRED_KEY = 'e'
/** With more keys than this, the store's cache holds only a few tombstones of each. */
const CLEARED_KEYS_MAX = 10_000
/**
 * What remains of a number after a group's last row is subtracted is a rounding error if it is below this share of the
 * number.
 */
const ROUNDING_SHARE_MAX = 1e-6

/**
 * In an aggregation, the value is the accumulator. In a versioned table, it is null if the latest version is a
 * tombstone. The aggregation of a table also counts the rows of a group. That count is only a hint, because earlier
 * releases do not maintain it. In other tables, replaced-rows.ts uses that place.
 */
export type Row = [value: unknown, timestampMs: number, memberCount?: number]

/** Turns the stored value of a row into the table's value, or into null if the table does not contain the row. */
export type View = (stored: unknown, key: unknown) => unknown

/** Reads a table that may be a filtered or mapped view of a store. */
export class TableLookup {
  readonly #store: ReadonlyStore
  readonly #view: View
  readonly #isVersioned: boolean
  readonly #ttlMs: number

  constructor(scope: Scope, table: { store: string; view: View; isVersioned: boolean; ttlMs?: number }) {
    this.#store = scope.store(table.store)
    this.#view = table.view
    this.#ttlMs = table.ttlMs ?? Infinity
    this.#isVersioned = table.isVersioned
  }

  storedRow(key: unknown): Row | undefined {
    return this.#store.get(ROWS + keyId(key)) as Row | undefined
  }

  /** Returns the latest row for the key. Its value is null if the row is absent. */
  latest(key: unknown): Row {
    const row = this.storedRow(key)
    return row === undefined ? [null, -Infinity] : [this.#view(row[0], key), row[1]]
  }

  /**
   * The value of the record's time if the table is versioned, and otherwise the latest value. `row` is the stored row
   * of its key.
   */
  valueFor({ key, timestampMs }: Item, row: Row | undefined): unknown {
    // The table's own event time may be behind that of the stream.
    if (row === undefined || timestampMs >= row[1] + this.#ttlMs) return null
    if (!this.#isVersioned || row[1] <= timestampMs) return this.#view(row[0], key)
    const from = HISTORY + keyId(key) + END
    const [version] = this.#store.range({ from, to: from + timeKey(timestampMs + 1), limit: 1, isReverse: true })
    return version === undefined ? null : this.#view((version[1] as [unknown])[0], key)
  }
}

/** Applies changes to a store and forwards them. A tombstone for an absent key changes nothing, and is dropped. */
export function materializing(scope: Scope, { name, next }: { name: string; next: Receiver }): Receiver {
  const store = scope.store(name)
  const replacedRows = scope.replacedRows.get(name)
  return relay(next, (item) => {
    if (item.key === null) return scope.skip(name)
    const key = ROWS + keyId(item.key)
    if (item.value !== null)
      store.put(key, replacedRows?.rowAfter(store.get(key) as Row | undefined, item) ?? [item.value, item.timestampMs])
    else if (store.get(key) === undefined) return
    else {
      store.delete(key)
      replacedRows?.noteDeleted(item)
    }
    next.push(item)
  })
}

/**
 * A change that an operator derives from `item`. It keeps the watermark, so it is late downstream only if `item` would
 * be.
 */
export function derived({ key, watermarkMs, signal, origin }: Item, value: unknown, timestampMs: number): Item {
  return { key, value, timestampMs, watermarkMs, headers: NO_HEADERS, signal, origin }
}

/** Orders the versions of a key by event time. Only changes of the latest version are forwarded. */
export class VersionedTable extends TimedOperator implements Receiver, Versions {
  expiredBeforeMs = (this.store.get(EXPIRED_KEY) as number | undefined) ?? -Infinity
  readonly #historyMs: number
  readonly #retainedTime = this.scope.combinedTime()
  readonly #next: Receiver
  readonly #versions = new Schedule(this.store, 'x')
  /**
   * Invariant: the history of each of these key ids has no version before its time. An expiry scans from there, because
   * it would otherwise pass the tombstones of all earlier ones.
   */
  readonly #clearedToMs = new Map<string, number>()

  constructor(scope: Scope, { name, historyMs, next }: { name: string; historyMs: number; next: Receiver }) {
    super(scope, name, historyMs)
    this.#historyMs = historyMs
    this.#next = next
    scope.versions.set(name, this)
    this.store.onUndo?.(() => this.#clearedToMs.clear())
  }

  get finalBeforeMs(): number {
    return this.watermarkMs - this.#historyMs
  }

  push(item: Item): void {
    if (item.key === null) return this.scope.skip(this.name)
    const { value, timestampMs } = item
    if (timestampMs < this.timeFor(item) - this.#historyMs) return this.reportLate(item)
    const id = keyId(item.key)
    const latest = this.store.get(ROWS + id) as Row | undefined
    if (latest !== undefined || value === null) this.#versions.add(timestampMs, id)
    if (latest !== undefined && latest[1] > timestampMs) {
      this.#addToHistory(id, [value, timestampMs])
      this.#versions.add(latest[1], id)
      return
    }
    if (latest !== undefined && latest[1] < timestampMs) this.#addToHistory(id, latest)
    this.store.put(ROWS + id, [value, timestampMs])
    this.#next.push(item)
  }

  #addToHistory(id: string, [value, timestampMs]: Row): void {
    this.store.put(HISTORY + id + END + timeKey(timestampMs), [value])
    if (timestampMs < (this.#clearedToMs.get(id) ?? -Infinity)) this.#clearedToMs.delete(id)
  }

  protected expire(): boolean {
    // While a backlog is processed, a stream can lag the table by any amount, and still needs the versions at its own
    // event time.
    const streams = this.scope.joinedTimes.get(this.name) ?? []
    const own = { watermarkMs: this.watermarkMs, idleAsOfMs: null }
    let timeMs = this.#retainedTime.of([own, ...streams], this.scope.readMs).watermarkMs
    // The history counts from the last version that the stream has reached, as it does when the table is not ahead.
    if (timeMs < own.watermarkMs && this.#versions.firstMs < timeMs - this.#historyMs)
      timeMs = this.#versions.lastMsBy(timeMs)
    return this.takeDue(this.#versions, timeMs - this.#historyMs, (version) => this.#expireBefore(version))
  }

  #expireBefore({ timeMs, subject: id }: Scheduled): void {
    this.expiredBeforeMs = Math.max(this.expiredBeforeMs, timeMs)
    this.store.put(EXPIRED_KEY, this.expiredBeforeMs)
    const prefix = HISTORY + id + END
    const clearedMs = this.#clearedToMs.get(id)
    const from = clearedMs === undefined ? prefix : prefix + timeKey(Math.min(clearedMs, timeMs))
    for (const [key] of scan(this.store, { from, to: prefix + timeKey(timeMs) })) this.store.delete(key)
    if (this.#clearedToMs.size === CLEARED_KEYS_MAX) this.#clearedToMs.clear()
    this.#clearedToMs.set(id, timeMs)
    const latest = this.store.get(ROWS + id) as Row | undefined
    if (latest?.[0] === null && latest[1] === timeMs) this.store.delete(ROWS + id)
  }

  protected forward(_timeMs: number, idleAsOfMs: number | null): void {
    this.#next.advance(this.inputWatermarkMs, idleAsOfMs)
  }

  protected hasPendingResults(): boolean {
    return false
  }
}

/** The values to remove from and add to a group when a row of a table changes. */
export type Regrouped = [removed: unknown, added: unknown]

/**
 * Aggregates the records of a stream, or the `Regrouped` changes of a table. A result gets the highest input timestamp
 * so far.
 */
export function aggregating(
  scope: Scope,
  { name, fold, isOfTable, next }: { name: string; fold: Fold; isOfTable: boolean; next: Receiver },
): Receiver {
  const store = scope.store(name)
  const replacedRows = isOfTable ? undefined : scope.replacedRows.get(name)
  return relay(next, (item) => {
    if (item.key === null) return scope.skip(name)
    const key = ROWS + keyId(item.key)
    const timeMs = scope.trustedTimeOf(item)
    const stored = store.get(key) as Row | undefined
    const row: Row = stored ?? (isOfTable ? [fold.start(), timeMs, 0] : [fold.start(), timeMs])
    if (isOfTable) applyChange(fold, row, item)
    else row[0] = fold.add(row[0], item.value, item.timestampMs)
    if (timeMs > row[1]) row[1] = timeMs
    if (replacedRows !== undefined) row[2] = stored === undefined ? replacedRows.newRowFromMs(item) : row[1]
    store.put(key, row)
    if (next !== NOWHERE) next.push(derived(item, fold.result(row[0]), row[1]))
  })
}

function applyChange(fold: Fold, row: Row, { value, timestampMs }: Item): void {
  const [removed, added] = value as Regrouped
  if (removed !== null && row[2] === 1) {
    const before = copyValue(row[0])
    row[0] = withoutRoundingError(fold.subtract(row[0], removed), before)
  } else if (removed !== null) row[0] = fold.subtract(row[0], removed)
  if (added !== null) row[0] = fold.add(row[0], added, timestampMs)
  if (row[2] !== undefined) row[2] += Number(added !== null) - Number(removed !== null)
}

function withoutRoundingError(rest: unknown, before: unknown): unknown {
  if (Array.isArray(rest) && Array.isArray(before))
    return rest.map((part, at) => withoutRoundingError(part, before[at]))
  if (typeof rest !== 'number' || typeof before !== 'number' || Number.isInteger(rest)) return rest
  return Math.abs(rest) < Math.abs(before) * ROUNDING_SHARE_MAX ? 0 : rest
}

/** Converts row changes into group changes. The store records the group and value that each row last contributed. */
export function regrouping(
  store: Store,
  { groupOf, next }: { groupOf(value: unknown, key: unknown): unknown; next: Receiver },
): Receiver {
  return relay(next, (item) => {
    const key = ROWS + keyId(item.key)
    const [oldGroup, oldValue] = (store.get(key) as [unknown, unknown] | undefined) ?? [null, null]
    const group = item.value === null ? null : groupOf(item.value, item.key)
    if (group !== null) store.put(key, [group, item.value])
    else if (oldGroup !== null) store.delete(key)
    const isSameGroup = group !== null && oldGroup !== null && keyId(group) === keyId(oldGroup)
    if (oldGroup !== null && !isSameGroup) next.push(changed(item, oldGroup, [oldValue, null]))
    if (group !== null) next.push(changed(item, group, [isSameGroup ? oldValue : null, item.value]))
  })
}
