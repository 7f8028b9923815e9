/**
 * All clients of a drill, and what they have observed. Thousands of them share one thread, and the cores with the
 * brokers. So they are not Ottla's client, but do only what a broker can observe, and use no extension of the protocol.
 */
import { createHistogram } from 'node:perf_hooks'
import { errorMessageOf } from '@ottla/base'
import type { Tally } from '../load/group-member.ts'
import { auditTopic } from './audit.ts'
import { Consumer } from './consumer.ts'
import { type Audit, sumOfAudits } from './ledger.ts'
import { type Dial, Link, retryAsClient } from './links.ts'
import { type Delivery, Producer } from './producer.ts'
import { BROKER_IDS, MEMBERS_PER_GROUP, type Shape, topicsOf } from './shape.ts'
import { type Partition, Topic } from './topic.ts'

interface Application {
  readonly topic: Topic
  readonly producer: Producer
  readonly consumers: readonly Consumer[]
}

export interface LoadFigures {
  /** The longest time from when a record was due until it was acknowledged. */
  readonly unwritableMs: number
  /** The attempts to write that record. */
  readonly slowestAttempts: readonly string[]
  /**
   * The longest time without the wait in the `DialQueue`. It is a lower bound, because the broker may have been
   * unavailable meanwhile.
   */
  readonly unwritableWithoutQueueMs: number
  /** The members that a coordinator has removed from their group. */
  readonly expiredMembers: number
}

/** The number of applications that start, or are audited, concurrently. */
const CONCURRENCY = 20
const ERRORS_SHOWN = 5

export class Load implements Disposable {
  readonly #applications: readonly Application[]
  readonly #dial: Dial
  readonly #stop = new AbortController()
  readonly #tally: Tally = { heartbeats: 0, lost: 0, rejoins: 0, heartbeatMs: [] }
  readonly #errors = new Map<string, number>()
  readonly #retrying = { signal: this.#stop.signal, onError: (error: unknown) => this.#countError(error) }
  readonly #delaysUs = createHistogram()
  #delays = noDelays()
  #failure: unknown = null

  constructor(shape: Shape, dial: Dial) {
    this.#dial = dial
    const periodMs = (shape.partitions / shape.recordsPerSecond) * 1000
    const onAcknowledged = ({ delayMs, queuedMs, attempts }: Delivery): void => {
      this.#delaysUs.record(Math.max(1, Math.round(delayMs * 1000)))
      const delays = this.#delays
      delays.unwritableWithoutQueueMs = Math.max(delays.unwritableWithoutQueueMs, delayMs - queuedMs)
      if (delayMs <= delays.unwritableMs) return
      delays.unwritableMs = delayMs
      delays.slowestAttempts = attempts
    }
    const onFailure = (error: unknown): void => {
      this.#failure ??= error
    }
    this.#applications = topicsOf(shape).map((name, index) => {
      const topic = new Topic({ ...this.#retrying, name, dial, onFailure })
      const phase = index / shape.applications
      const group = { protocol: index % 2 === 0 ? 'classic' : 'consumer', phase, tally: this.#tally } as const
      return {
        topic,
        producer: new Producer(topic, { periodMs, phase, onAcknowledged }),
        consumers: Array.from(
          { length: MEMBERS_PER_GROUP },
          (_, i) => new Consumer(topic, { ...group, name: `${name}-${i}` }),
        ),
      }
    })
  }

  /** The most frequent errors since the figures were last taken. */
  get errorsText(): string {
    const counts = [...this.#errors].toSorted(([, one], [, other]) => other - one).slice(0, ERRORS_SHOWN)
    return counts.map(([message, count]) => `${count} × ${message}`).join('; ') || 'none'
  }

  /** Whether every record that was due is acknowledged. */
  get isDrained(): boolean {
    return this.#applications.every(({ producer }) => producer.isDrained)
  }

  /** Throws if a client has ended with an error. */
  checkRunning(): void {
    if (this.#failure !== null) throw this.#failure
  }

  async start(): Promise<void> {
    await this.#forEach(async ({ producer, consumers }) => {
      await producer.start()
      for (const consumer of consumers) consumer.start()
    })
  }

  /** Returns the number of topics that have a partition for which the condition does not hold yet. */
  countWithout(condition: (partition: Partition) => boolean): number {
    return this.#applications.filter(({ topic }) => !topic.partitions.every(condition)).length
  }

  /**
   * Resolves when every client has authenticated to every broker that it uses. Coordinators are dialed first, because a
   * member's session could otherwise expire in the `DialQueue`.
   */
  async connect(): Promise<void> {
    const consumers = this.#applications.flatMap((application) => application.consumers)
    const links = new Set([...consumers.flatMap(({ coordinator }) => coordinator ?? []), ...this.#links()])
    await Promise.all(Array.from(links, (link) => retryAsClient(() => link.open(), this.#retrying)))
  }

  disconnect(): void {
    for (const link of this.#links()) link.close()
  }

  /** A percentile of the time from when a batch was due until it was acknowledged, since the figures were last taken. */
  delayMs(percentile: number): number {
    return this.#delaysUs.percentile(percentile) / 1000
  }

  /** Returns the figures since the previous call. */
  takeFigures(): LoadFigures {
    const figures = { ...this.#delays, expiredMembers: this.#tally.lost }
    this.#delays = noDelays()
    this.#delaysUs.reset()
    this.#tally.lost = 0
    this.#tally.heartbeatMs.length = 0
    this.#errors.clear()
    return figures
  }

  stopProducing(): void {
    for (const { producer } of this.#applications) producer.stop()
  }

  /** Compares every topic and group with what was acknowledged. The producers must have stopped. */
  async audit(): Promise<Audit> {
    const links = BROKER_IDS.map((id) => new Link(id, this.#dial))
    try {
      return sumOfAudits(await this.#forEach(({ topic }) => auditTopic(topic, links)))
    } finally {
      for (const link of links) link.close()
    }
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
    this.stopProducing()
    for (const { consumers } of this.#applications) for (const consumer of consumers) consumer.stop()
    for (const link of this.#links()) link.drop()
  }

  #links(): Link[] {
    return this.#applications.flatMap(({ topic }) => [...topic.links])
  }

  async #forEach<T>(work: (application: Application) => Promise<T>): Promise<T[]> {
    const results: T[] = []
    for (let at = 0; at < this.#applications.length; at += CONCURRENCY)
      results.push(...(await Promise.all(this.#applications.slice(at, at + CONCURRENCY).map(work))))
    return results
  }

  #countError(error: unknown): void {
    const message = errorMessageOf(error)
    this.#errors.set(message, (this.#errors.get(message) ?? 0) + 1)
  }
}

function noDelays() {
  return { unwritableMs: 0, unwritableWithoutQueueMs: 0, slowestAttempts: [] as readonly string[] }
}
