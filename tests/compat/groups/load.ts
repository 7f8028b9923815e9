/** Continuous load while groups change: writes records sequentially to each partition of some topics. */
import { systemTimers } from '@ottla/base/time'
import type { GroupObserver } from './group-view.ts'
import type { TopicFeed } from './topic-feed.ts'

/** The pause between two records of a partition, in addition to the broker's latency. */
const PAUSE_MS = 100

export interface Loaded {
  readonly feed: TopicFeed
  /** Returns the current partition count. Called before each record is sent. */
  readonly partitions: () => number
}

export class Load implements AsyncDisposable {
  readonly #ending = new AbortController()
  readonly #running: Promise<void>

  constructor(observer: GroupObserver, topics: readonly Loaded[]) {
    this.#running = this.#run(observer, topics)
    // Prevent an unhandled rejection. The error is rethrown when the load is disposed.
    this.#running.catch(() => {})
  }

  /** Resolves when no record is in flight. Rejects if the broker rejected a record. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort()
    await this.#running
  }

  async #run(observer: GroupObserver, topics: readonly Loaded[]): Promise<void> {
    const { signal } = this.#ending
    while (!signal.aborted) {
      for (const { feed, partitions } of topics)
        await feed.add(observer.connection, { partitions: partitions(), records: 1 })
      await systemTimers.sleep(PAUSE_MS, { signal }).catch(() => {})
    }
  }
}
