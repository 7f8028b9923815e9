/**
 * A link mirrors a topic from another cluster while the local brokers experience faults. The source is one broker on
 * the same network, and its only fault is an occasional network partition. At the end, each replica must equal the
 * source log, byte for byte. In some runs, the mirror is then promoted and accepts writes.
 */
import { assert, type Random, seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
// The link code is loaded before the run, so that creating the first link takes no real time during the run.
import '@ottla/broker/testing/internals.ts'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import { type Client, openClient } from '@ottla/client'
import { createTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { batchLastOffset, batchSize } from '@ottla/protocol/records'
import type { Events } from '../checkers/events.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface MirrorOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly events: Events
  readonly log: (line: string) => void
  /** A client of the destination cluster. Exempt from faults. */
  readonly client: Client
  readonly network: MemoryNetwork
  /** Returns the leader replica, or undefined if the leader is not serving. */
  readonly leading: (topicPartition: TopicPartition) => Partition | undefined
  /** Returns the bytes of the partition's log on each broker, after all brokers have stopped. */
  readonly finalLogs: (topicPartition: TopicPartition) => readonly Buffer[]
}

const SOURCE = 'source'
const TOPIC = 'mirrored'
const TOPIC_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({ topic: TOPIC, partition }))
const PAUSE_MS_MAX = 400
/** One in this many records is transactional, and half of those transactions are aborted. */
const TRANSACTION_ONE_IN = 5
const ISOLATED_ONE_IN = 40
const ISOLATION_MS_MAX = 6_000
const POLL_MS = 100
const TIMEOUT_MS = 10_000

export class Mirror implements Workload {
  readonly #options: MirrorOptions
  readonly #random: Random
  readonly #source: BrokerFixture
  readonly #there: Client
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #running: Promise<void>
  readonly #isPromoted: boolean
  #left = 'the source topic is still receiving records'
  /** The final log of the source, by partition. */
  #wanted: readonly Buffer[] = []

  static async start(options: MirrorOptions): Promise<Mirror> {
    const { time, network, seed } = options
    const settings = { 'advertised.listeners': `PLAINTEXT://${SOURCE}:9092` }
    const source = await BrokerFixture.start({ time, network, host: SOURCE, settings })
    const ports = {
      network: network.join('writer'),
      clock: time,
      timers: time,
      random: seededRandom(`writer of ${seed}`),
    }
    const there = await time.until(openClient({ bootstrap: `${SOURCE}:9092`, ports }))
    await time.until(createTopics(there, [{ name: TOPIC, partitions: TOPIC_PARTITIONS.length }]))
    return new Mirror(options, source, there)
  }

  private constructor(options: MirrorOptions, source: BrokerFixture, there: Client) {
    this.#options = options
    this.#source = source
    this.#there = there
    this.#random = seededRandom(`mirror of ${options.seed}`)
    this.#isPromoted = this.#random.below(2) === 0
    this.#running = this.#run().catch((error: Error) => {
      if (!this.#stop.signal.aborted) this.#left = `a mirror: ${error.message}`
    })
  }

  quiesce(): void {
    this.#calm.abort()
    this.#options.network.heal(SOURCE)
  }

  unrest(): string | null {
    return this.#left === '' ? null : this.#left
  }

  check(): string[] {
    return TOPIC_PARTITIONS.flatMap((topicPartition, i) => {
      const logs = this.#options.finalLogs(topicPartition)
      const wanted = this.#wanted[i]!
      const isWhole = (log: Buffer) => log.subarray(0, wanted.length).equals(wanted)
      if (!logs.every(isWhole))
        return [`not mirrored: ${nameOf(topicPartition)} has ${logs.map((log) => log.length)} bytes`]
      const rest = logs[0]!.length - wanted.length
      return rest > 0 === this.#isPromoted ? [] : [`not mirrored: ${nameOf(topicPartition)} has ${rest} more bytes`]
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort()
    await this.#running
    await this.#there[Symbol.asyncDispose]()
    await this.#source.broker[Symbol.asyncDispose]()
  }

  async #run(): Promise<void> {
    const { events, log } = this.#options
    await this.#set(
      { type: 'link', name: 'simulated' },
      { 'bootstrap.servers': `${SOURCE}:9092`, topics: TOPIC, 'interval.ms': '1000' },
    )
    await this.#write()
    this.#left = 'the mirror has not caught up'
    await this.#until(() => TOPIC_PARTITIONS.every((topicPartition) => this.#isCopied(topicPartition)))
    this.#wanted = await Promise.all(
      TOPIC_PARTITIONS.map(async (topicPartition) => await this.#bytesOf(topicPartition)),
    )
    events.count('mirrored')
    if (this.#isPromoted) await this.#promote()
    log(`${TOPIC} is ${this.#isPromoted ? 'promoted' : 'complete'}`)
    this.#left = ''
  }

  async #write(): Promise<void> {
    const { signal } = this.#calm
    await using plain = new Producer(this.#there)
    await using ledger = new Producer(this.#there, { transactionalId: 'ledger' })
    for (let i = 0; !signal.aborted; i++) {
      const record = { partition: this.#random.below(TOPIC_PARTITIONS.length), value: `mirrored ${i}` }
      if (this.#random.below(TRANSACTION_ONE_IN) > 0) await plain.send(TOPIC, record)
      else await this.#transact(ledger, record, this.#random.below(2) === 0)
      await this.#pause(this.#random.below(PAUSE_MS_MAX))
      if (this.#random.below(ISOLATED_ONE_IN) === 0) void this.#isolateSource()
    }
  }

  async #transact(producer: Producer, record: { partition: number; value: string }, isAborted: boolean): Promise<void> {
    const transacting = producer.transaction(async (transaction) => {
      await transaction.send(TOPIC, record)
      if (isAborted) throw new Error('aborted on purpose')
    })
    await (isAborted ? transacting.catch(() => undefined) : transacting)
  }

  /** Isolates the source for a while. */
  async #isolateSource(): Promise<void> {
    const { network, log } = this.#options
    log('the source of the mirror is unreachable')
    network.cut(SOURCE)
    await this.#pause(this.#random.below(ISOLATION_MS_MAX))
    network.heal(SOURCE)
  }

  #sourceOf({ partition: index }: TopicPartition): Partition {
    const found = this.#source.broker.partitions().find((one) => one.topicName === TOPIC && one.index === index)
    assert(found !== undefined, 'The source broker must host the partition')
    return found
  }

  #isCopied(topicPartition: TopicPartition): boolean {
    return this.#options.leading(topicPartition)?.highWatermark === this.#sourceOf(topicPartition).logEndOffset
  }

  async #bytesOf(topicPartition: TopicPartition): Promise<Buffer> {
    const { log, logEndOffset: maxOffset } = this.#sourceOf(topicPartition)
    const parts: Buffer[] = []
    for (let offset = 0; offset < maxOffset;) {
      const lease = await log.read({ offset, maxOffset, maxBytes: 100_000, minOneBatch: true })
      const bytes = Buffer.concat(lease.parts)
      lease.release()
      parts.push(bytes)
      offset = lastOffsetIn(bytes) + 1
    }
    return Buffer.concat(parts)
  }

  async #promote(): Promise<void> {
    this.#left = 'the mirror is not promoted yet'
    const { client, events } = this.#options
    await this.#set({ type: 'topic', name: TOPIC }, { 'mirror.promote': 'caught-up' })
    await using producer = new Producer(client, { deliveryTimeoutMs: TIMEOUT_MS })
    const isWritten = async (partition: number): Promise<boolean> => {
      return await producer.send(TOPIC, { partition, value: `own ${partition}` }).then(
        () => true,
        () => false,
      )
    }
    for (const { partition } of TOPIC_PARTITIONS) await this.#until(async () => await isWritten(partition))
    events.count('mirror promoted')
  }

  /** Applies the setting, and retries until the change succeeds. */
  async #set(
    resource: { type: 'link' | 'topic'; name: string },
    values: Readonly<Record<string, string>>,
  ): Promise<void> {
    const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    await this.#until(async () => {
      const altering = incrementalAlterConfigs(this.#options.client, [{ resource, changes }], { timeoutMs: TIMEOUT_MS })
      const [outcome] = await altering.catch(() => [])
      return outcome?.error === null
    })
  }

  async #until(isSo: () => boolean | Promise<boolean>): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted && !(await isSo()))
      await this.#options.time.sleep(POLL_MS, { signal }).catch(() => undefined)
    signal.throwIfAborted()
  }

  async #pause(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}

function lastOffsetIn(bytes: Buffer): number {
  let last = -1
  for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) last = batchLastOffset(bytes, at)
  return last
}
