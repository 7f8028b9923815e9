/**
 * A topic gets a second replica while it is in use. Its `min.insync.replicas` is 2 already, as the default of a cluster may be.
 * Producers must be served before the new replica has copied anything. That can only be told without other faults, so it happens
 * when everything has healed.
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
   * Starts a program without faults. It has its connections for itself: a reply waits for those before it, and other records may wait
   * for the replica that is cut off.
   */
  readonly openClient: () => Promise<Client>
  readonly events: Events
  readonly brokers: readonly number[]
  readonly controllerId: () => number
  /** Since when there is no fault and every broker serves; null if that is not so. */
  readonly calmSinceMs: () => number | null
  /** Separates two brokers until the function is called that it returns. */
  readonly cut: (left: number, right: number) => () => void
}

/** Then clients and brokers know each other again. */
const CALM_MS_MIN = 3_000
/** Longer than a record needs, and shorter than a follower may be silent. */
const SERVED_MS_MAX = 1_500
const LOOK_MS = 200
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

  calmDown(): void {
    this.#running = this.#run()
  }

  unrest(): string | null {
    return this.#isDone ? null : 'no topic has got a second replica'
  }

  check(): string[] {
    return this.#anomalies
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  /** Until a topic has got its second replica without a fault. */
  async #run(): Promise<void> {
    const { time, calmSinceMs } = this.#options
    for (let number = 1; !this.#isDone && !this.#stop.signal.aborted; number++) {
      await time.sleep(LOOK_MS, { signal: this.#stop.signal }).catch(() => undefined)
      const sinceMs = calmSinceMs()
      if (sinceMs === null || time.monotonicMs() - sinceMs < CALM_MS_MIN) continue
      const servedMs = await this.#raise(`raised-${number}`).catch(() => null)
      if (servedMs === null || calmSinceMs() !== sinceMs) continue
      this.#isDone = true
      this.#options.events.count('replica added')
      if (servedMs > SERVED_MS_MAX) this.#anomalies.push(`held up: a record waited ${servedMs} ms for a new replica`)
    }
  }

  /** Returns how long a record has needed while the new replica could copy nothing. */
  async #raise(name: string): Promise<number> {
    const { time, openClient, brokers, controllerId, cut } = this.#options
    await using client = await openClient()
    // The controller has to reach both.
    const others = brokers.filter((id) => id !== controllerId())
    const [first, second] = this.#random.below(2) === 0 ? others : others.toReversed()
    const configs = { 'min.insync.replicas': '2' }
    const [made] = await createTopics(client, [{ name, assignments: [[first!]], configs }], { timeoutMs: TIMEOUT_MS })
    if (made?.error !== null) throw made?.error
    await using producer = new Producer(client, { deliveryTimeoutMs: TIMEOUT_MS })
    await producer.send(name, { partition: 0, value: 'before' })
    const heal = cut(first!, second!)
    const healing = time.sleep(SERVED_MS_MAX + LOOK_MS).then(heal)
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
