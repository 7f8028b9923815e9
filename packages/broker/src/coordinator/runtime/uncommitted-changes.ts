/**
 * Tracks, by key, the previous values of state that records above the high watermark have changed. A reader can then
 * read the committed value, or wait only until that key's records are committed. Only these previous values are stored:
 * at most one entry per key, however long the high watermark stalls.
 */
import { assert } from '@ottla/base'

interface Change<Before> {
  /** The end offsets of the first and the last batch that changed the key. */
  firstEndOffset: number
  lastEndOffset: number
  readonly before: Before
}

/**
 * How to read a key: either use the value `before`, or use the current value once the high watermark has reached
 * `requiredHighWatermark`.
 */
export type Reading<Before> =
  { readonly before: Before } | { readonly before: null; readonly requiredHighWatermark: number }

/** The required high watermark for state that is already committed. Any high watermark satisfies it. */
const COMMITTED = 0

export class Uncommitted<Before extends object> {
  /** Ordered by last change, most recent last. */
  readonly #changes = new Map<string, Change<Before>>()
  #committedOffset = 0

  get count(): number {
    return this.#changes.size
  }

  /** Reports that everything below `offset` is committed. */
  committed(offset: number): void {
    this.#committedOffset = offset
    for (const [key, { lastEndOffset }] of this.#changes) {
      if (lastEndOffset > offset) return
      this.#changes.delete(key)
    }
  }

  /**
   * Must be called after replay. The previous coordinator may have committed the replayed records and exposed them to
   * clients, so readers must no longer receive the values from before those records.
   */
  takeOver(): void {
    for (const change of this.#changes.values()) change.firstEndOffset = COMMITTED
  }

  /**
   * Must be called before a record changes the key; `endOffset` is the offset after the record's batch. Returns the
   * key's value from before its first uncommitted change, which is captured by calling `capture` at that first change.
   * Returns null if the record is already committed, as most records are during replay.
   */
  changing(key: string, endOffset: number, capture: () => Before): Before | null {
    if (endOffset <= this.#committedOffset) return null
    const known = this.#changes.get(key)
    const change = known ?? { firstEndOffset: endOffset, lastEndOffset: endOffset, before: capture() }
    assert(endOffset >= change.lastEndOffset, 'Changes to a key must be applied in offset order')
    change.lastEndOffset = endOffset
    if (known !== undefined) this.#changes.delete(key)
    this.#changes.set(key, change)
    return change.before
  }

  /**
   * If only some of the changes are committed, the intermediate value is unknown, so the reader has to wait for all of
   * them.
   */
  read(key: string): Reading<Before> {
    const change = this.#changes.get(key)
    if (change === undefined) return { before: null, requiredHighWatermark: COMMITTED }
    if (change.firstEndOffset > this.#committedOffset) return { before: change.before }
    return { before: null, requiredHighWatermark: change.lastEndOffset }
  }

  /** The high watermark at which the key's current value is committed. */
  endOf(key: string): number {
    return this.#changes.get(key)?.lastEndOffset ?? COMMITTED
  }

  /** The keys whose current values are not committed. */
  keys(): Iterable<string> {
    return this.#changes.keys()
  }
}
