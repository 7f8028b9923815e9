/**
 * A topic gets a second replica while in use. Its `min.insync.replicas` is already 2, as it may be through a cluster
 * default. Writes must succeed before the new replica has fetched any records. This can be checked only without other
 * faults, so the workload runs after all faults have healed.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { alterPartitionReassignments, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import type { Workload } from './workload.ts'

export interface RaisedFactorOptions {
  readonly time: FakeTime
  readonly seed: number | string
  /**
   * Starts a client that is exempt from faults. It needs its own connections: responses are ordered, and other records
   * may wait for the partitioned replica.
   */
  readonly openClient: () => Promise<Client>
  readonly events: Events
  readonly brokers: readonly number[]
  readonly controllerId: () => number
  /** Returns the time since which no fault has been active and all brokers have been serving, or null otherwise. */
  readonly calmSinceMs: () => number | null
  /** Partitions two brokers from each other. Returns a function that heals the partition. */
  readonly cut: (left: number, right: number) => () => void
}

/** The minimum time without faults, which is long enough for clients and brokers to reconnect. */
const CALM_MS_MIN = 3_000
/**
 * The allowed write latency. It is longer than a normal write, and shorter than the maximum time between two fetches of
 * a follower.
 */
const SERVED_MS_MAX = 1_500
const POLL_MS = 200
const TIMEOUT_MS = 5_000

export class RaisedFactor implements Workload {
  readonly #options: RaisedFactorOptions
  readonly #random: Random
  readonly #anomalies: string[] = []
  readonly #stop = new AbortController()
  #isDone = false
  #running: Promise<void> = Promise.resolve()

  constructor(options: RaisedFactorOptions) {
    this.#options = options
    this.#random = seededRandom(`raised factor of ${options.seed}`)
  }

  quiesce(): void {
    this.#running = this.#run()
  }

  unrest(): string | null {
    return this.#isDone ? null : 'no topic has been given a second replica yet'
  }

  check(): string[] {
    return this.#anomalies
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  /** Retries until a topic gets its second replica without an intervening fault. */
  async #run(): Promise<void> {
    const { time, calmSinceMs } = this.#options
    for (let number = 1; !this.#isDone && !this.#stop.signal.aborted; number++) {
      await time.sleep(POLL_MS, { signal: this.#stop.signal }).catch(() => undefined)
      const sinceMs = calmSinceMs()
      if (sinceMs === null || time.monotonicMs() - sinceMs < CALM_MS_MIN) continue
      const servedMs = await this.#raise(`raised-${number}`).catch(() => null)
      if (servedMs === null || calmSinceMs() !== sinceMs) continue
      this.#isDone = true
      this.#options.events.count('replica added')
      if (servedMs > SERVED_MS_MAX) this.#anomalies.push(`held up: a record waited ${servedMs} ms for a new replica`)
    }
  }

  /** Adds the second replica, and returns the latency of a write made while that replica cannot fetch. */
  async #raise(name: string): Promise<number> {
    const { time, openClient, brokers, controllerId, cut } = this.#options
    await using client = await openClient()
    // Exclude the controller, because it must be able to reach both brokers while they are partitioned from each other.
    const others = brokers.filter((id) => id !== controllerId())
    const [first, second] = this.#random.below(2) === 0 ? others : others.toReversed()
    const configs = { 'min.insync.replicas': '2' }
    const [made] = await createTopics(client, [{ name, assignments: [[first!]], configs }], { timeoutMs: TIMEOUT_MS })
    if (made?.error !== null) throw made?.error
    await using producer = new Producer(client, { deliveryTimeoutMs: TIMEOUT_MS })
    await producer.send(name, { partition: 0, value: 'before' })
    const heal = cut(first!, second!)
    const healing = time.sleep(SERVED_MS_MAX + POLL_MS).then(heal)
    const move = { topic: name, partition: 0, replicas: [first!, second!] }
    const [moving] = await alterPartitionReassignments(client, [move], { timeoutMs: TIMEOUT_MS })
    const sentMs = time.monotonicMs()
    if (moving?.error === null) await producer.send(name, { partition: 0, value: 'meanwhile' })
    const servedMs = time.monotonicMs() - sentMs
    await healing
    if (moving?.error !== null) throw moving?.error
    return servedMs
  }
}
