/**
 * A share group that processes a topic as a queue: consumers join, leave, crash, release records and abandon them. At
 * the end, every record must be acknowledged or archived, and the stored share-partition start offset must have reached
 * the log end. queue-history.ts defines the other invariants.
 */
import { seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, Coordinator } from '@ottla/client'
import { incrementalAlterConfigs, listShareOffsets } from '@ottla/client/admin'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import { QueueHistory } from './queue-history.ts'
import { QueueMember, type QueueMemberOptions } from './queue-member.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface QueueOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly client: Client
  readonly clients: ClientHosts
  readonly events: Events
  readonly log: (line: string) => void
  /** The partitions to consume, which all belong to one topic. */
  readonly topicPartitions: readonly TopicPartition[]
  readonly leadership: QueueMemberOptions['leadership']
  readonly highWatermark: (topicPartition: TopicPartition) => number
}

const GROUP = 'queue'
const CONSUMERS = 4
const LIFETIME_MS_MAX = 6_000
const ABSENCE_MS_MAX = 2_000
const RETRY_MS = 500
const CLOCK_LAG_MS_MAX = 30_000

export class Queue implements Workload {
  readonly #options: QueueOptions
  readonly #history = new QueueHistory()
  readonly #stop = new AbortController()
  readonly #calm = new AbortController()
  readonly #running: Promise<void>[]
  /** The share-partition start offsets that the coordinator last returned. */
  readonly #starts = new Map<string, number>()

  constructor(options: QueueOptions) {
    this.#options = options
    const started = this.#readFromBeginning()
    this.#running = Array.from({ length: CONSUMERS }, (_, slot) => started.then(() => this.#keepConsumer(slot)))
  }

  quiesce(): void {
    this.#calm.abort()
    this.#running.push(this.#watchStarts())
  }

  unrest(): string | null {
    const { topicPartitions, leadership, time } = this.#options
    for (const topicPartition of topicPartitions) {
      // Skip the partition if its leader's clock is far behind, because its delayed records would become due only after
      // the run.
      if (time.wallMs() - leadership(topicPartition).wallMs > CLOCK_LAG_MS_MAX) continue
      const end = this.#options.highWatermark(topicPartition)
      for (let offset = 0; offset < end; offset++) {
        if (!this.#history.isFinished(topicPartition, offset))
          return `record ${offset} of ${nameOf(topicPartition)} is not finished`
      }
      const start = this.#starts.get(nameOf(topicPartition)) ?? 0
      if (start < end)
        return `the share-partition start offset of ${nameOf(topicPartition)} is ${start}, although ${end} records are finished`
    }
    return null
  }

  check(): string[] {
    this.#options.events.count('record finished', this.#history.finishedCount)
    return this.#history.check()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('The run has ended'))
    await Promise.all(this.#running)
  }

  async #readFromBeginning(): Promise<void> {
    const { client, time } = this.#options
    const resource = { type: 'group', name: GROUP } as const
    const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
    while (!this.#stop.signal.aborted) {
      const [outcome] = await incrementalAlterConfigs(client, [{ resource, changes }]).catch(() => [])
      if (outcome?.error === null) return
      await time.sleep(RETRY_MS, { signal: this.#stop.signal }).catch(() => undefined)
    }
  }

  async #watchStarts(): Promise<void> {
    const { client, time } = this.#options
    const { signal } = this.#stop
    while (!signal.aborted) {
      const offsets = await listShareOffsets(new Coordinator(client, GROUP), { signal }).catch(() => null)
      for (const topicPartition of offsets ?? []) this.#starts.set(nameOf(topicPartition), topicPartition.offset)
      await time.sleep(RETRY_MS, { signal }).catch(() => undefined)
    }
  }

  /** Runs successive consumers. */
  async #keepConsumer(slot: number): Promise<void> {
    const random = seededRandom(`queue consumer ${slot} of ${this.#options.seed}`)
    const { signal } = this.#stop
    const isCalm = (): boolean => this.#calm.signal.aborted
    const [topic, history] = [this.#options.topicPartitions[0]!.topic, this.#history]
    while (!signal.aborted) {
      const member = new QueueMember({ ...this.#options, random, history, group: GROUP, topic, isCalm })
      await Promise.race([this.#pause(isCalm() ? Infinity : 1 + random.below(LIFETIME_MS_MAX)), member.ended])
      if (random.below(2) === 0 && !signal.aborted) {
        this.#options.events.count('queue consumer dies')
        member.crash()
      } else await member.leave()
      await this.#pause(1 + random.below(ABSENCE_MS_MAX))
    }
  }

  /** Sleeps until the time has elapsed, the run ends, or all faults have healed. */
  async #pause(ms: number): Promise<void> {
    const signal = this.#calm.signal.aborted
      ? this.#stop.signal
      : AbortSignal.any([this.#stop.signal, this.#calm.signal])
    await this.#options.time.sleep(Math.min(ms, 1e9), { signal }).catch(() => undefined)
  }
}
