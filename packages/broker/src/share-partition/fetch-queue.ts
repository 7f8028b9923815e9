/**
 * The queue of fetches that wait for records from one share partition. They are woken one at a time in FIFO order;
 * otherwise one append would wake a thousand consumers for a single record. After a change, each fetch checks for
 * records once, and only one fetch reads the log at a time.
 *
 * A fetch is identified by its `wake` callback. A woken fetch must promptly call `begin` or `remove`.
 */
type Wake = () => void

export class FetchQueue {
  readonly #hasRecords: () => boolean
  /** Fetches that have not checked for records since the last change. */
  readonly #waiting = new Set<Wake>()
  /** Fetches that have checked and found too few records. */
  readonly #unsatisfied = new Set<Wake>()
  /** The fetch that was woken and has not checked for records yet. */
  #called: Wake | null = null
  #isReading = false

  /** `hasRecords` returns whether a consumer can acquire records. */
  constructor({ hasRecords }: { readonly hasRecords: () => boolean }) {
    this.#hasRecords = hasRecords
  }

  add(wake: Wake): void {
    this.#waiting.add(wake)
  }

  remove(wake: Wake): void {
    this.#waiting.delete(wake)
    this.#unsatisfied.delete(wake)
    this.#markChecked(wake)
    this.#callNext()
  }

  /** Returns whether the fetch may read the log now. If so, the fetch must call `end` afterwards. */
  begin(wake: Wake): boolean {
    this.#markChecked(wake)
    if (this.#isReading) return false
    if (this.#waiting.delete(wake)) this.#unsatisfied.add(wake)
    this.#isReading = this.#hasRecords()
    return this.#isReading
  }

  end(): void {
    this.#isReading = false
    this.#callNext()
  }

  /** Signals that more records may be available. */
  more(): void {
    for (const wake of this.#unsatisfied) this.#waiting.add(wake)
    this.#unsatisfied.clear()
    this.#callNext()
  }

  /** Wakes all fetches, because no more records will become available. */
  endAll(): void {
    for (const wake of [...this.#waiting, ...this.#unsatisfied]) wake()
  }

  #markChecked(wake: Wake): void {
    if (this.#called === wake) this.#called = null
  }

  #callNext(): void {
    if (this.#waiting.size === 0 || this.#called !== null || this.#isReading || !this.#hasRecords()) return
    const [next] = this.#waiting
    this.#called = next!
    next!()
  }
}
