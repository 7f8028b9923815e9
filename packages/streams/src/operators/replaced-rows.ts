/**
 * Lets a join recognize that a table without a history has replaced or deleted the row of a record's time. The first
 * value of a key also applies to earlier records, because a table is often loaded after the events that it describes.
 *
 * Each row stores from when it applies. The deleted keys are only in memory, and the store has one entry for them all:
 *
 *     key           value
 *     "v" key id    DatedRow. Earlier releases ignore its optional fields
 *     "d"           the highest event time of a deletion
 *
 * Invariant: `isReplaced` holds for each such record. It holds for another only if that precedes a deletion whose key
 * is forgotten, or if the changes of its key were reordered.
 */
import { isDeepStrictEqual } from 'node:util'
import { BoundedMap } from '@ottla/base'
import { keyId } from '../encoding/keys.ts'
import type { Store } from '../topology.ts'
import type { Item } from './item.ts'

/** The number of deleted keys that a table of a task remembers. */
export const DELETED_KEYS_MAX = 100_000
const DELETED_KEY = 'd'

/**
 * `fromMs` is 0 by default, and Infinity if the row has overwritten a later one. `highestMs` is the time of the key's
 * latest change.
 */
type DatedRow = readonly [value: unknown, timestampMs: number, fromMs?: number, highestMs?: number]
type Keyed = Pick<Item, 'key' | 'timestampMs'>

interface TableShape {
  /** Whether the table aggregates another table. Its rows have no `fromMs`, and apply from their timestamps. */
  readonly isRegrouped: boolean
  /** Whether the changes of a key can arrive in another order than they were written. */
  readonly isRepartitioned: boolean
}

export class ReplacedRows {
  readonly #store: Store
  readonly #shape: TableShape
  /** The highest time of a deletion that is not in `#deletedMs`. */
  #forgottenMs: number
  /** By key id. */
  readonly #deletedMs = new BoundedMap<string, number>(DELETED_KEYS_MAX, (timeMs) => {
    this.#forgottenMs = Math.max(this.#forgottenMs, timeMs)
  })

  constructor(store: Store, shape: TableShape) {
    this.#store = store
    this.#shape = shape
    this.#forgottenMs = this.#lastDeletedMs
  }

  /** Returns the row to store for a change that is no deletion. */
  rowAfter(previous: DatedRow | undefined, change: Item): DatedRow {
    const { value, timestampMs } = change
    if (previous === undefined) {
      const fromMs = this.newRowFromMs(change)
      return fromMs === 0 ? [value, timestampMs] : [value, timestampMs, fromMs]
    }
    const [previousValue, previousMs, fromMs = 0, highestMs = previousMs] = previous
    const isSame = fromMs !== Infinity && isDeepStrictEqual(value, previousValue)
    if (this.#shape.isRepartitioned && timestampMs < highestMs)
      return [value, timestampMs, isSame ? fromMs : Infinity, highestMs]
    return [value, timestampMs, isSame ? fromMs : timestampMs]
  }

  /** The `fromMs` for a key that has no row. */
  newRowFromMs({ key, timestampMs }: Keyed): number {
    return this.#deletedMs.has(keyId(key)) ? timestampMs : Math.min(timestampMs, this.#forgottenMs)
  }

  noteDeleted({ key, timestampMs }: Keyed): void {
    this.#deletedMs.set(keyId(key), timestampMs)
    if (timestampMs > this.#lastDeletedMs) this.#store.put(DELETED_KEY, timestampMs)
  }

  /** `row` is the stored row of the record's key. */
  isReplaced({ key, timestampMs }: Keyed, row: DatedRow | undefined): boolean {
    if (row === undefined) return timestampMs < (this.#deletedMs.get(keyId(key)) ?? this.#forgottenMs)
    return timestampMs < (this.#shape.isRegrouped ? row[1] : (row[2] ?? 0))
  }

  get #lastDeletedMs(): number {
    return (this.#store.get(DELETED_KEY) as number | undefined) ?? 0
  }
}
