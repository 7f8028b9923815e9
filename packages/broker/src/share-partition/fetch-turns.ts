/**
 * The fetches that wait for records of one share partition. They come one after the other, the longest waiting first: one append would
 * otherwise wake a thousand consumers for one record. Each looks once after a change, and while one reads the log, the others wait.
 *
 * A fetch is known by its `wake`. It must call `begin` soon after it was woken, or `remove`.
 */
type Wake = () => void

export class FetchTurns {
  readonly #hasRecords: () => boolean
  /** Those that have not looked since the last change. */
  readonly #waiting = new Set<Wake>()
  /** Those that have, and found too little. */
  readonly #unsatisfied = new Set<Wake>()
  /** It was woken, and has not looked yet. */
  #called: Wake | null = null
  #isReading = false

  /** `hasRecords` tells whether a consumer can acquire any. */
  constructor({ hasRecords }: { readonly hasRecords: () => boolean }) {
    this.#hasRecords = hasRecords
  }

  add(wake: Wake): void {
    this.#waiting.add(wake)
  }

  remove(wake: Wake): void {
    this.#waiting.delete(wake)
    this.#unsatisfied.delete(wake)
    this.#looked(wake)
    this.#callNext()
  }

  /** Whether the fetch may read the log now. Then it calls `end` afterwards. */
  begin(wake: Wake): boolean {
    this.#looked(wake)
    if (this.#isReading) return false
    if (this.#waiting.delete(wake)) this.#unsatisfied.add(wake)
    this.#isReading = this.#hasRecords()
    return this.#isReading
  }

  end(): void {
    this.#isReading = false
    this.#callNext()
  }

  /** There may be more records than before. */
  more(): void {
    for (const wake of this.#unsatisfied) this.#waiting.add(wake)
    this.#unsatisfied.clear()
    this.#callNext()
  }

  /** There is nothing to wait for any more. */
  endAll(): void {
    for (const wake of [...this.#waiting, ...this.#unsatisfied]) wake()
  }

  #looked(wake: Wake): void {
    if (this.#called === wake) this.#called = null
  }

  #callNext(): void {
    if (this.#waiting.size === 0 || this.#called !== null || this.#isReading || !this.#hasRecords()) return
    const [next] = this.#waiting
    this.#called = next!
    next!()
  }
}
