/** Events that run one after the other, and their cluster. Lanes can run concurrently. */
import type { TestedClient } from './clients.ts'
import { type Cluster, type System, startCluster } from './cluster.ts'
import type { ClusterEvent } from './events.ts'
import { Trial } from './trial.ts'
import type { Result } from './verdict.ts'

export class Lane implements AsyncDisposable {
  readonly name: string
  readonly events: readonly ClusterEvent[]
  readonly #system: System
  #cluster: Cluster | null = null

  /** Events with the same settings share a lane, except those of disks. */
  static allOf(events: readonly ClusterEvent[], system: System): Lane[] {
    const lanes = Map.groupBy(events, ({ name, disk, settings }) =>
      disk ? name : (JSON.stringify(settings) ?? 'defaults'),
    )
    return Array.from(lanes, ([name, events]) => new Lane(system, { name, events }))
  }

  private constructor(system: System, { name, events }: Pick<Lane, 'name' | 'events'>) {
    this.name = name
    this.events = events
    this.#system = system
  }

  /** Runs the event once, and returns the results in the order of the clients. */
  async run(event: ClusterEvent, clients: readonly TestedClient[]): Promise<Result[]> {
    this.#cluster ??= await startCluster(this.#system, event.settings ?? {})
    let isReusable = false
    try {
      await using trial = await Trial.start(this.#cluster, { clients, metadataAgeMs: event.metadataAgeMs })
      await event.run(trial)
      const results = await trial.finish()
      // A broker remembers a slow disk for hours.
      if (event.disk !== undefined) return results
      await trial.topics.delete()
      isReusable = true
      return results
    } finally {
      if (!isReusable) await this[Symbol.asyncDispose]()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster?.[Symbol.asyncDispose]()
    this.#cluster = null
  }
}
