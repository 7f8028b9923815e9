/**
 * Remembers, by key, the values that records above the high watermark have changed. So a reader can get the committed
 * value, or wait for the records of this key alone. Owns only these earlier values: at most one entry for each key,
 * however long nothing is committed.
 */
import { assert } from '@ottla/base'

interface Change<Before> {
  /** The offsets behind the first and the last batch that have changed the key. */
  firstEndOffset: number
  lastEndOffset: number
  readonly before: Before
}

/**
 * How to read a key: as it was `before`, or as it is now, when the high watermark has reached `requiredHighWatermark`.
 */
export type Reading<Before> =
  | { readonly before: Before }
  | { readonly before: null; readonly requiredHighWatermark: number }

/** A high watermark that every partition has reached. */
const COMMITTED = 0

export class Uncommitted<Before extends object> {
  /** The key that was changed last is the last. */
  readonly #changes = new Map<string, Change<Before>>()
  #committedOffset = 0

  get count(): number {
    return this.#changes.size
  }

  /** Everything below `offset` is committed. */
  committed(offset: number): void {
    this.#committedOffset = offset
    for (const [key, { lastEndOffset }] of this.#changes) {
      if (lastEndOffset > offset) return
      this.#changes.delete(key)
    }
  }

  /**
   * Must be called after the replay. The changes so far were read from the log. The last coordinator may have committed
   * these records and told clients of them. So the values before them must not be read any more.
   */
  takeOver(): void {
    for (const change of this.#changes.values()) change.firstEndOffset = COMMITTED
  }

  /**
   * Must be called before a record changes the key; `endOffset` is the offset behind the record's batch. Returns the
   * value from before the first uncommitted change, which `look` reads at that change. Returns null if the record is
   * committed already, as most are in a replay.
   */
  changing(key: string, endOffset: number, look: () => Before): Before | null {
    if (endOffset <= this.#committedOffset) return null
    const known = this.#changes.get(key)
    const change = known ?? { firstEndOffset: endOffset, lastEndOffset: endOffset, before: look() }
    assert(endOffset >= change.lastEndOffset, 'Records change a key in the order of their offsets')
    change.lastEndOffset = endOffset
    if (known !== undefined) this.#changes.delete(key)
    this.#changes.set(key, change)
    return change.before
  }

  /**
   * If only some of the changes are committed, the value between them is not known: the reader has to wait for all of
   * them.
   */
  read(key: string): Reading<Before> {
    const change = this.#changes.get(key)
    if (change === undefined) return { before: null, requiredHighWatermark: COMMITTED }
    if (change.firstEndOffset > this.#committedOffset) return { before: change.before }
    return { before: null, requiredHighWatermark: change.lastEndOffset }
  }

  /** The high watermark at which the present value of the key is committed. */
  endOf(key: string): number {
    return this.#changes.get(key)?.lastEndOffset ?? COMMITTED
  }

  /** The keys whose present values are not committed. */
  keys(): Iterable<string> {
    return this.#changes.keys()
  }
}
