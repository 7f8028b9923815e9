/** Checks the copies of one partition's orders, which are numbered from 0. */

const REUSED_KEYS = 1000
/** One order in this many has a key of its own, so it must survive every compaction. */
const OWN_KEY_INTERVAL = 1000

export function keyOf(number: number): number {
  return number % OWN_KEY_INTERVAL === 0 ? number : number % REUSED_KEYS
}

export class Copies {
  /** The number that the next copy should have. */
  next = 0
  #found = 0
  #repeated = 0
  readonly #latestByKey = new Map<number, number>()

  /** Takes the next record of the topic that has all copies. */
  read(number: number): void {
    if (number < this.next) this.#repeated++
    else this.#found++
    this.next = Math.max(this.next, number + 1)
  }

  /** Takes the next record of the compacted topic. */
  readLatest(number: number): void {
    if (number <= (this.#latestByKey.get(keyOf(number)) ?? -1)) this.#repeated++
    this.#latestByKey.set(keyOf(number), number)
  }

  /** Call this after both topics have been read, with the number of orders. */
  audit(acknowledged: number): { lost: number; repeated: number; staleKeys: number } {
    const expected = new Map<number, number>()
    for (let number = 0; number < acknowledged; number++) expected.set(keyOf(number), number)
    const staleKeys = [...expected].filter(([key, number]) => this.#latestByKey.get(key) !== number).length
    return { lost: acknowledged - this.#found, repeated: this.#repeated, staleKeys }
  }
}
