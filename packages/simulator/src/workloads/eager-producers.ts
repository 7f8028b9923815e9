/**
 * Creates topic after topic, and idempotent producers write to each without waiting for it. Like librdkafka, and unlike
 * Ottla's producer, they pipeline their very first batches. After an error they wait for all responses, and then retry
 * from the earliest batch that is not acknowledged. Some give that batch up instead, and continue in a new epoch.
 *
 * Invariant: in each epoch of a producer, the log has the batches from the first on, in order, and each once. The
 * earliest unacknowledged batch is never out of order, which would be fatal for librdkafka. Every producer finishes.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import type { BrokerConnection } from '@ottla/client/connection'
import { type ErrorName, errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import type { SimulatedCluster } from '../cluster.ts'
import { pause } from './stale-request.ts'
import { type FinalLogs, nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface EagerProducersOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly cluster: Pick<SimulatedCluster, 'image'>
  /** The admin client and the producers' client. */
  readonly steady: Client
  readonly writer: Client
  readonly brokers: readonly number[]
  readonly log: (line: string) => void
}

/** A producer in one epoch. */
interface Writer extends TopicPartition {
  readonly producerId: number
  readonly epoch: number
  /** The number of leading batches that are acknowledged, which is also the next sequence number. */
  acknowledged: number
}

const PARTITIONS = 2
const PRODUCERS_PER_PARTITION = 2
const BATCHES = 7
const IN_FLIGHT_MAX = 5
const GIVES_UP_ONE_IN = 5
const TOPIC_PAUSE_MS_MAX = 2_500
const START_PAUSE_MS_MAX = 400
const BATCH_PAUSE_MS_MAX = 40
const RETRY_PAUSE_MS_MAX = 300
const TIMEOUT_MS = 8_000
const BATCH_BYTES_MAX = 1_000
/** The brokers never assign ids this high in a run. */
const FIRST_PRODUCER_ID = 1_000_000
/** The last Produce version that identifies topics by name. */
const BY_NAME = { versionMax: 12 }

export class EagerProducers implements Workload {
  readonly #options: EagerProducersOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #writers: Writer[] = []
  readonly #anomalies: string[] = []
  readonly #unfinished = new Set<Promise<void>>()
  #nextProducerId = FIRST_PRODUCER_ID

  constructor(options: EagerProducersOptions) {
    this.#options = options
    this.#random = seededRandom(`eager producers of ${options.seed}`)
    this.#track(this.#run())
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#unfinished.size === 0 ? null : `${this.#unfinished.size} eager producers have not finished`
  }

  check(logs: FinalLogs): string[] {
    const wrong = this.#writers.flatMap((writer) => {
      const stored = logs(writer)
        .records.filter(({ key }) => key === keyOf(writer))
        .map(({ value }) => Number(value))
      const text = `${nameOf(writer)} has the batches [${stored}] of ${keyOf(writer)}`
      if (stored.some((sequence, at) => sequence !== at)) return `overtaken: ${text}`
      return stored.length < writer.acknowledged ? `lost: ${text}, but ${writer.acknowledged} were acknowledged` : []
    })
    return [...wrong, ...this.#anomalies].slice(0, 3)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort()
    await Promise.all(this.#unfinished)
  }

  #track(work: Promise<void>): void {
    const tracked = work.then(() => void this.#unfinished.delete(tracked))
    this.#unfinished.add(tracked)
  }

  async #run(): Promise<void> {
    const { brokers, time } = this.#options
    for (let number = 0; !this.#calm.signal.aborted; number++) {
      const topic = `eager-${number}`
      const assignments = Array.from({ length: PARTITIONS }, () => {
        const first = this.#random.below(brokers.length)
        return [...brokers.slice(first), ...brokers.slice(0, first)].slice(0, 3)
      })
      this.#track(this.#create(topic, assignments))
      for (const [partition, [firstLeader]] of assignments.entries()) {
        for (let count = 0; count < PRODUCERS_PER_PARTITION; count++)
          this.#track(this.#produce({ topic, partition }, firstLeader!))
      }
      await pause(time, 1 + this.#random.below(TOPIC_PAUSE_MS_MAX), this.#calm.signal)
    }
  }

  async #create(name: string, assignments: readonly number[][]): Promise<void> {
    const { steady, cluster } = this.#options
    while (!this.#stop.signal.aborted && !cluster.image.topicsByName.has(name)) {
      await this.#pause(RETRY_PAUSE_MS_MAX)
      await createTopics(steady, [{ name, assignments }], { timeoutMs: TIMEOUT_MS }).catch(() => {})
    }
  }

  async #produce(topicPartition: TopicPartition, firstLeader: number): Promise<void> {
    const { cluster, log } = this.#options
    let writer = this.#begin({ ...topicPartition, producerId: this.#nextProducerId++, epoch: 0 })
    await this.#pause(START_PAUSE_MS_MAX)
    while (writer.acknowledged < BATCHES && !this.#stop.signal.aborted) {
      const leader = cluster.image.topicsByName.get(writer.topic)?.partitions[writer.partition]?.leader ?? firstLeader
      const outcomes = await this.#sendWindow(writer, leader)
      const failed = outcomes.findIndex((outcome) => outcome !== 'NONE')
      writer.acknowledged += failed < 0 ? outcomes.length : failed
      if (failed < 0) continue
      log(`${keyOf(writer)} gets ${outcomes.join(', ')} from broker ${leader} for ${nameOf(writer)}`)
      if (outcomes[failed] === 'OUT_OF_ORDER_SEQUENCE_NUMBER') {
        this.#anomalies.push(`overtaken: batch ${writer.acknowledged} of ${keyOf(writer)} is out of order`)
        return
      }
      if (this.#random.below(GIVES_UP_ONE_IN) === 0) writer = this.#begin({ ...writer, epoch: writer.epoch + 1 })
      await this.#pause(RETRY_PAUSE_MS_MAX)
    }
  }

  #begin(identity: Omit<Writer, 'acknowledged'>): Writer {
    const writer = { ...identity, acknowledged: 0 }
    this.#writers.push(writer)
    return writer
  }

  /** Sends the next batches on one connection without waiting for responses, and returns their outcomes. */
  async #sendWindow(writer: Writer, leader: number): Promise<(ErrorName | 'no response')[]> {
    const { connections, metadata } = this.#options.writer
    // The client forgets a broker that was fenced during its last refresh.
    if (leader >= 0 && !connections.brokers.has(leader))
      await metadata.refresh({ signal: this.#stop.signal }).catch(() => {})
    const connection = await connections.to(leader, `producer ${writer.producerId}`).catch(() => null)
    if (connection === null) return ['no response']
    const outcomes = []
    const end = Math.min(BATCHES, writer.acknowledged + IN_FLIGHT_MAX)
    for (let sequence = writer.acknowledged; sequence < end; sequence++) {
      outcomes.push(this.#send(connection, { writer, sequence }).catch(() => 'no response' as const))
      await this.#pause(BATCH_PAUSE_MS_MAX)
    }
    return await Promise.all(outcomes)
  }

  async #send(connection: BrokerConnection, { writer, sequence }: { writer: Writer; sequence: number }) {
    const { producerId, epoch: producerEpoch, topic: name, partition: index } = writer
    const builder = new BatchBuilder({ bytesMax: BATCH_BYTES_MAX })
    builder.append({ timestampMs: this.#options.time.wallMs(), key: keyOf(writer), value: String(sequence) })
    const records = Buffer.from(builder.build({ producerId, producerEpoch, baseSequence: sequence }))
    const request = { acks: -1, timeoutMs: TIMEOUT_MS, topicData: [{ name, partitionData: [{ index, records }] }] }
    const { responses } = await connection.request(Produce, request, { timeoutMs: TIMEOUT_MS, ...BY_NAME })
    return errorName(responses[0]!.partitionResponses[0]!.errorCode)
  }

  #pause(delayMsMax: number): Promise<void> {
    return pause(this.#options.time, 1 + this.#random.below(delayMsMax), this.#stop.signal)
  }
}

function keyOf({ producerId, epoch }: Writer): string {
  return `producer ${producerId} in epoch ${epoch}`
}
