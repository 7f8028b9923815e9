/**
 * Batches the partitions that are added to or removed from a link's fetcher at about the same time. Batching is needed
 * because, on each change, the fetcher scans all its partitions and requests metadata for unknown topics one by one,
 * and a starting broker may lead thousands of mirrors.
 */
import type { Client } from '@ottla/client'
import type { Fetcher, PartitionPosition } from '@ottla/client/consumer'

export interface BatchedPositionsOptions {
  readonly fetcher: Fetcher
  /** A client of the source cluster. */
  readonly client: Client
  readonly signal: AbortSignal
  readonly onBug: (error: unknown) => void
}

const LINGER_MS = 10
/** Interval between attempts to reach the source. */
const REACH_MS = 1000

export class BatchedPositions {
  readonly #options: BatchedPositionsOptions
  readonly #joining = new Set<PartitionPosition>()
  readonly #leaving = new Set<PartitionPosition>()
  #isChanging = false

  constructor(options: BatchedPositionsOptions) {
    this.#options = options
  }

  add(position: PartitionPosition): void {
    this.#joining.add(position)
    this.#change()
  }

  /** Removes a partition. The fetcher may still deliver a batch of that partition afterwards. */
  remove(position: PartitionPosition): void {
    if (this.#joining.delete(position)) return
    this.#leaving.add(position)
    this.#change()
  }

  #change(): void {
    if (this.#isChanging) return
    this.#isChanging = true
    this.#changeAll().catch(this.#options.onBug)
  }

  async #changeAll(): Promise<void> {
    const { fetcher, signal } = this.#options
    while (this.#joining.size + this.#leaving.size > 0 && !signal.aborted) {
      if (!(await this.#findTopics())) continue
      const [leaving, joining] = [[...this.#leaving], [...this.#joining]]
      this.#leaving.clear()
      this.#joining.clear()
      if (leaving.length > 0) fetcher.remove(leaving)
      if (joining.length > 0) fetcher.add(joining)
    }
    this.#isChanging = false
  }

  /** Requests the metadata of the added topics, and returns whether the source was reachable. */
  async #findTopics(): Promise<boolean> {
    const { client, signal } = this.#options
    const { timers } = client.ports
    try {
      await timers.sleep(LINGER_MS, { signal })
      const topics = new Set([...this.#joining].map(({ topic }) => topic))
      await client.metadata.findAll([...topics], { signal })
      return true
    } catch {
      await timers.sleep(REACH_MS, { signal }).catch(() => undefined)
      return false
    }
  }
}
