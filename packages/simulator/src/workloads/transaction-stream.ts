/**
 * Application instances that run back-to-back transactions through the real producer, like a stream processor.
 * Occasionally an instance switches to a new transactional id, so that no later transaction can complete a hanging
 * transaction.
 */
import type { Random } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import type { CommittedLog } from '../checkers/committed-records.ts'
import { checkTransactions } from '../checkers/transactions.ts'
import type { Trial } from '../search/trial.ts'
import type { Reading } from './produce-and-read.ts'
import { pause } from './stale-request.ts'
import { TransactionHistory } from './transaction-history.ts'
import { TRANSACTION_TIMEOUT_MS } from './transaction-requests.ts'
import type { TopicPartition, Workload } from './workload.ts'

export interface TransactionStreamOptions {
  readonly trial: Trial
  readonly time: FakeTime
  readonly client: Client
  /** Partitions of one topic, to which no other workload writes. */
  readonly topicPartitions: readonly TopicPartition[]
  /**
   * The read_committed readers. Null if the topic may lose records, in which case only hanging transactions are
   * checked.
   */
  readonly readings: readonly Reading[] | null
  /** Called when a record was acknowledged. */
  readonly onExposed: (topicPartition: TopicPartition, offset: number) => void
  /** Returns the committed records of the partition. Called after all brokers have stopped. */
  readonly committed: (topicPartition: TopicPartition) => CommittedLog
}

const TIMEOUTS = { deliveryTimeoutMs: 6_000, requestTimeoutMs: 2_000, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
/** The maximum pause between two records of a transaction. */
const WORK_MS_MAX = [100, 20, 250] as const
/** The maximum number of transactions per transactional id. */
const TRANSACTIONS_MAX = [40, 4] as const
const INSTANCES = 3
const RECORDS_MAX = 3
const ABORTED_ONE_IN = 8
const FAILURE_PAUSE_MS = 50

export class TransactionStream implements Workload {
  readonly #options: TransactionStreamOptions
  readonly #random: Random
  readonly #history = new TransactionHistory()
  readonly #calm = new AbortController()
  readonly #running: Promise<unknown>
  #writing = INSTANCES
  #ids = 0

  constructor(options: TransactionStreamOptions) {
    this.#options = options
    this.#random = options.trial.random(`stream to ${options.topicPartitions[0]!.topic}`)
    this.#running = Promise.all(Array.from({ length: INSTANCES }, () => this.#keepWriting()))
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#writing > 0 ? 'a transaction of the stream is still in progress' : null
  }

  check(): string[] {
    const { topicPartitions, committed, readings } = this.#options
    const transactions = readings === null ? [] : this.#history.transactions
    return checkTransactions(topicPartitions.map(committed), transactions, readings ?? [])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    await this.#running
  }

  async #keepWriting(): Promise<void> {
    const { trial, client, topicPartitions } = this.#options
    const { signal } = this.#calm
    while (!signal.aborted) {
      const transactionalId = `${topicPartitions[0]!.topic} ${++this.#ids}`
      await using producer = new Producer(client, { ...TIMEOUTS, transactionalId })
      const count = 1 + this.#random.below(trial.pick('short-lived-ids', TRANSACTIONS_MAX))
      for (let left = count; left > 0 && !signal.aborted; left--) await this.#transact(producer, transactionalId)
    }
    this.#writing--
  }

  async #transact(producer: Producer, transactionalId: string): Promise<void> {
    const { trial, time, topicPartitions, onExposed } = this.#options
    const [random, { signal }] = [this.#random, this.#calm]
    const recorded = this.#history.begin(transactionalId)
    try {
      await producer.transaction(async (transaction) => {
        for (let left = 1 + random.below(RECORDS_MAX); left > 0; left--) {
          const { topic, partition } = topicPartitions[random.below(topicPartitions.length)]!
          const value = `${transactionalId} ${recorded.number}.${left}`
          recorded.records.push({ topic, partition, value })
          const { offset } = await transaction.send(topic, { partition, value })
          onExposed({ topic, partition }, offset!)
          if (left > 1) await pause(time, random.below(trial.pick('stream-pace', WORK_MS_MAX)), signal)
        }
        if (random.below(ABORTED_ONE_IN) === 0) throw new Error('The application aborts the transaction')
        recorded.outcome = 'unknown'
      })
      recorded.outcome = 'committed'
      trial.count('transaction committed')
    } catch {
      await pause(time, FAILURE_PAUSE_MS, signal)
    }
  }
}
