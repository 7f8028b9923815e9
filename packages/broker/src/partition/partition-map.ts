/**
 * A map keyed by topic and partition index. A lookup allocates nothing, whereas a combined string key would be built
 * and hashed each time.
 */
export class PartitionMap<Value> {
  readonly #topics = new Map<string, Map<number, Value>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  get(topic: string, index: number): Value | undefined {
    return this.#topics.get(topic)?.get(index)
  }

  set(topic: string, index: number, value: Value): void {
    const partitions = this.#topics.get(topic) ?? new Map<number, Value>()
    if (!partitions.has(index)) this.#size++
    this.#topics.set(topic, partitions.set(index, value))
  }

  delete(topic: string, index: number): void {
    const partitions = this.#topics.get(topic)
    if (partitions?.delete(index) !== true) return
    this.#size--
    if (partitions.size === 0) this.#topics.delete(topic)
  }

  /** Unlike an iterator, this allocates nothing. */
  forEachTopic(visit: (partitions: ReadonlyMap<number, Value>, topic: string) => void): void {
    this.#topics.forEach(visit)
  }

  /** The values, grouped by topic. */
  *values(): IterableIterator<Value> {
    for (const partitions of this.#topics.values()) yield* partitions.values()
  }
}
