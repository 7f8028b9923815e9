/** Stores the delayed copies of the jobs that one caller postpones. */
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { attemptOf, canHandBack, copyOfJob, delayClockOf, jobRetentionMs } from '@ottla/client/queue'
import { ProtocolError } from '@ottla/protocol'
import { invalid } from '../route.ts'
import type { Receipt } from './receipt.ts'

/** Shorter than a renewed lock lasts by default. */
const DELIVERY_TIMEOUT_MS = 20_000

export class JobCopies {
  readonly #client: Client
  /** It is closed when the client is closed. */
  readonly #producer: Producer
  readonly #wallMs: () => number

  constructor(client: Client) {
    this.#client = client
    this.#producer = new Producer(client, {
      autoCreateTopics: false,
      isRelay: true,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    })
    this.#wallMs = delayClockOf(client)
  }

  /** The caller must hold the job's lock. The copy has the attempt of the receipt. */
  async store(queue: string, { receipt, delayMs }: { receipt: Receipt; delayMs: number }): Promise<void> {
    const client = this.#client
    const { topicId, partition, offset, deliveryCount } = receipt
    if (!(await canHandBack(client))) throw invalid('Cannot postpone a job: these brokers do not delay records')
    const retentionMs = await jobRetentionMs(client, queue)
    if (delayMs >= retentionMs) {
      const reason = `the topic's retention.ms of ${retentionMs} would delete the job before it is due`
      throw invalid(`Cannot postpone a job by ${delayMs} ms: ${reason}`)
    }
    const found = await client.metadata.find(queue, { timeoutMs: 0, autoCreate: false })
    if (found.topicId !== topicId) throw new ProtocolError('UNKNOWN_TOPIC_ID')
    const assignments = [{ topic: queue, partition, from: offset, until: offset + 1 }]
    // A broker returns at least one batch. A larger fetch would read the whole backlog for each job.
    const oneBatch = { partitionBytesMax: 1, isolation: 'read_uncommitted' } as const
    await using reader = await AssignedConsumer.open(client, { assignments, ...oneBatch })
    const [record] = await Array.fromAsync(reader.records())
    if (record === undefined) throw new ProtocolError('INVALID_RECORD_STATE')
    const attempts = attemptOf({ headers: record.headers, deliveryCount }) - 1
    await this.#producer.send(queue, copyOfJob(record, { attempts, dueMs: this.#wallMs() + delayMs, waitedMs: null }))
  }
}
