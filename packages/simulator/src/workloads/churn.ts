/**
 * An operator deletes the oldest records of a partition, and changes its `retention.bytes`. A request may have an unknown outcome; only
 * confirmed deletions are held against the cluster.
 */
import { type Random, seededRandom } from '@ottla/base/random.ts'
import type { FakeTime } from '@ottla/base/time/fake-time.ts'
import { deleteRecords, incrementalAlterConfigs } from '@ottla/client/admin.ts'
import type { Client } from '@ottla/client/client.ts'
import { checkBounded } from '../checkers/bounded.ts'
import type { Events } from '../checkers/events.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { holders, logOn } from '../final-checks.ts'
import type { ProduceAndRead } from './produce-and-read.ts'
import { nameOf, type Place, type Workload } from './workload.ts'

export interface ChurnOptions {
  readonly cluster: SimulatedCluster
  readonly time: FakeTime
  readonly seed: number | string
  readonly client: Client
  readonly events: Events
  readonly log: (line: string) => void
  readonly place: Place
  readonly traffic: ProduceAndRead
  readonly highWatermark: (place: Place) => number
  /** The log start offset on a broker, by default the leader; null if it has no open replica. */
  readonly startOffset: (brokerId?: number) => number | null
}

const PAUSE_MS_MAX = 2_000
const TIMEOUT_MS = 4_000
const RETENTION_BYTES = ['-1', '2000', '10000'] as const

export class Churn implements Workload {
  readonly #options: ChurnOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #running: Promise<void>
  /** By broker, when the run has ended. */
  readonly #startOffsets = new Map<number, number>()
  /** The cluster has confirmed that the records below this offset are deleted. */
  #deletedTo = 0
  #highestStart = 0
  #isChanging = true
  #undone: string | null = null

  constructor(options: ChurnOptions) {
    this.#options = options
    this.#random = seededRandom(`churn of ${options.seed}`)
    this.#running = this.#keepChanging()
  }

  calmDown(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#isChanging ? 'a request of the operator has no outcome' : null
  }

  /** Whichever broker leads, deleted records stay deleted. */
  look(): void {
    const { place, startOffset } = this.#options
    const start = startOffset()
    this.#highestStart = Math.max(this.#highestStart, start ?? 0)
    if (start === null || start >= this.#deletedTo) return
    this.#undone ??= `deletion undone: ${nameOf(place)} starts at ${start} again, after ${this.#deletedTo}`
  }

  check(): string[] {
    const { cluster, place, traffic } = this.#options
    const replicas = holders(cluster, place).flatMap((id) => {
      const { log, wrong } = logOn(cluster, id, place)
      // Retention may have deleted more between the end of the run and the shutdown of the broker.
      const startOffset = Math.max(this.#startOffsets.get(id) ?? 0, log.records[0]?.offset ?? 0)
      const bounds = { startOffset, deletedTo: this.#deletedTo, highestStart: this.#highestStart }
      return [...wrong, ...checkBounded(log, bounds, traffic).map((text) => `${text} on ${id}`)]
    })
    return [...(this.#undone === null ? [] : [this.#undone]), ...replicas]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { cluster, startOffset } = this.#options
    for (const id of cluster.ids) this.#startOffsets.set(id, startOffset(id) ?? 0)
    this.#calm.abort()
    await this.#running
  }

  async #keepChanging(): Promise<void> {
    const { time, log } = this.#options
    const { signal } = this.#calm
    for (;;) {
      await time.sleep(1 + this.#random.below(PAUSE_MS_MAX), { signal }).catch(() => undefined)
      if (signal.aborted) break
      const change = this.#random.below(3) === 0 ? this.#configure() : this.#deleteRecords()
      await change.catch((error: Error) => log(`a request of the operator has an unknown outcome: ${error.message}`))
    }
    this.#isChanging = false
  }

  async #deleteRecords(): Promise<void> {
    const { client, events, log, place, highWatermark } = this.#options
    const end = highWatermark(place)
    const beforeOffset = Number.isFinite(end) && this.#random.below(2) === 0 ? this.#random.below(end + 1) : 'end'
    const [done] = await deleteRecords(client, [{ ...place, beforeOffset }], { timeoutMs: TIMEOUT_MS })
    if (done?.error !== null) return
    events.count('records deleted')
    this.#deletedTo = Math.max(this.#deletedTo, done.logStartOffset)
    log(`records of ${nameOf(place)} below ${done.logStartOffset} are deleted`)
  }

  async #configure(): Promise<void> {
    const { client, events, log, place } = this.#options
    const value = RETENTION_BYTES[this.#random.below(RETENTION_BYTES.length)]!
    const change = {
      resource: { type: 'topic', name: place.topic },
      changes: [{ name: 'retention.bytes', operation: 'set', value }],
    } as const
    const [done] = await incrementalAlterConfigs(client, [change], { timeoutMs: TIMEOUT_MS })
    if (done?.error !== null) return
    events.count('config altered')
    log(`${place.topic} has retention.bytes=${value}`)
  }
}
