/** An application's producer. It is idempotent, uses `acks=all`, and retries each batch until it is acknowledged. */
import { errorMessageOf } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { queuedMsSince } from './dial-queue.ts'
import { numberedBatch } from './ledger.ts'
import { backoffMs, checkCode, idle, type Link } from './links.ts'
import { BY_NAME, type Partition, type Topic } from './topic.ts'

export interface ProducerOptions {
  /** The interval at which a record becomes due in each partition. */
  readonly periodMs: number
  /** A fraction of the period, which spreads the producers over it. */
  readonly phase: number
  readonly onAcknowledged: (delivery: Delivery) => void
}

export interface Delivery {
  /** The time from when the first record of a batch was due until it was acknowledged. */
  readonly delayMs: number
  /** The part of it in which the connection that took the batch waited for the clients' thread. */
  readonly queuedMs: number
  /** The times, the broker and the outcome of each attempt. */
  readonly attempts: readonly string[]
}

/** The unacknowledged records of one partition. */
interface Queue {
  readonly partition: Partition
  /** The records that are in no batch yet, and the time at which the first became due. */
  dueCount: number
  dueMs: number
  batch: {
    readonly records: Buffer
    readonly count: number
    readonly dueMs: number
    readonly attempts: string[]
  } | null
  /** Whether the batch is in flight or in its backoff. */
  isBusy: boolean
}

const PRODUCE_TIMEOUT_MS = 30_000
const BATCH_RECORDS_MAX = 1000

export class Producer {
  readonly #topic: Topic
  readonly #options: ProducerOptions
  readonly #queues: readonly Queue[]
  /**
   * The brokers with a request in flight. With one at a time, the requests to a slow broker grow, and do not multiply.
   */
  readonly #awaited = new Set<number>()
  #identity = { producerId: -1, producerEpoch: -1 }
  #isStopped = false

  constructor(topic: Topic, options: ProducerOptions) {
    this.#topic = topic
    this.#options = options
    this.#queues = topic.partitions.map((partition) => ({
      partition,
      dueCount: 0,
      dueMs: 0,
      batch: null,
      isBusy: false,
    }))
  }

  /** Whether every record that was due is acknowledged. */
  get isDrained(): boolean {
    return this.#queues.every(({ batch, dueCount }) => batch === null && dueCount === 0)
  }

  /** Resolves when the producer has its id. */
  async start(): Promise<void> {
    const topic = this.#topic
    await topic.refresh()
    this.#identity = await topic.retry(async () => {
      const request = { transactionalId: null, transactionTimeoutMs: -1 }
      const { errorCode, producerId, producerEpoch } = await topic.anyLink().request(InitProducerId, request)
      checkCode(errorCode)
      return { producerId, producerEpoch }
    })
    this.#schedule().catch(topic.onFailure)
  }

  /** No further records become due. */
  stop(): void {
    this.#isStopped = true
  }

  /** Records become due on a fixed schedule, so a stall counts for every record that it delays. */
  async #schedule(): Promise<void> {
    const { periodMs, phase } = this.#options
    for (
      let dueMs = (Math.ceil(systemClock.monotonicMs() / periodMs - phase) + phase) * periodMs;
      ;
      dueMs += periodMs
    ) {
      await idle(dueMs - systemClock.monotonicMs())
      if (this.#isStopped) return
      for (const queue of this.#queues) if (queue.dueCount++ === 0) queue.dueMs = dueMs
      this.#sendDue()
    }
  }

  #sendDue(): void {
    if (this.#topic.signal.aborted) return
    const ready = this.#queues.filter(({ isBusy, batch, dueCount }) => !isBusy && (batch !== null || dueCount > 0))
    for (const [leader, queues] of Map.groupBy(ready, ({ partition }) => partition.leader)) {
      if (this.#awaited.has(leader)) continue
      for (const queue of queues) {
        queue.isBusy = true
        queue.batch ??= this.#takeBatch(queue)
      }
      this.#send(leader, queues).catch(this.#topic.onFailure)
    }
  }

  #takeBatch(queue: Queue): Queue['batch'] {
    const { dueCount, dueMs, partition } = queue
    const count = Math.min(dueCount, BATCH_RECORDS_MAX)
    queue.dueCount -= count
    queue.dueMs += count * this.#options.periodMs
    const fields = { ...this.#identity, baseSequence: partition.ledger.acknowledged }
    return { records: numberedBatch(fields, { count, timestampMs: systemClock.wallMs() }), count, dueMs, attempts: [] }
  }

  async #send(leader: number, queues: readonly Queue[]): Promise<void> {
    const { name, producerLinks, onError } = this.#topic
    const partitionData = queues.map(({ partition, batch }) => ({ index: partition.index, records: batch!.records }))
    const request = { acks: -1, timeoutMs: PRODUCE_TIMEOUT_MS, topicData: [{ name, partitionData }] }
    const sentMs = systemClock.monotonicMs()
    this.#awaited.add(leader)
    const link = producerLinks.get(leader)!
    const target = `broker ${leader}${link.isOpen ? '' : ', connecting'}`
    const note = ({ batch }: Queue, outcome: string): void => {
      const times = [sentMs, systemClock.monotonicMs()].map((atMs) => Math.round(atMs - batch!.dueMs))
      batch!.attempts.push(`${times.join(' to ')} ms, ${target}: ${outcome}`)
    }
    const response = await link.request(Produce, request, BY_NAME.produce).catch((error) => {
      for (const queue of queues) note(queue, errorMessageOf(error))
      onError(error)
    })
    this.#awaited.delete(leader)
    for (const { index, errorCode } of response?.responses[0]?.partitionResponses ?? []) {
      note(this.#queues[index]!, errorName(errorCode))
      if (errorCode === 0) this.#acknowledged(this.#queues[index]!, { sentMs, link })
      else onError(errorName(errorCode))
    }
    const failed = queues.filter(({ batch }) => batch !== null)
    this.#sendDue()
    if (failed.length === 0) return
    await idle(backoffMs(Math.max(...failed.map(({ batch }) => batch!.attempts.length))))
    await this.#topic.refresh()
    for (const queue of failed) queue.isBusy = false
    this.#sendDue()
  }

  #acknowledged(queue: Queue, { sentMs, link }: { sentMs: number; link: Link }): void {
    const { partition, batch } = queue
    const { dueMs, attempts } = batch!
    const delayMs = systemClock.monotonicMs() - dueMs
    this.#options.onAcknowledged({ delayMs, queuedMs: queuedMsSince(link.queued, dueMs), attempts })
    partition.ledger.acknowledged += batch!.count
    partition.writtenMs = sentMs
    queue.batch = null
    queue.isBusy = false
  }
}
