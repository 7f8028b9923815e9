/**
 * A compare-and-set for any number of processes, built from one partition and transactions. Job ids and schedules use
 * it to add a job once.
 *
 * Invariant: a claim is decided with the knowledge of every committed claim that precedes it in the log.
 *
 * A process appends its claim in a transaction, and reads the log with `read_committed` up to that claim. The last
 * stable offset reaches the claim only when all earlier transactions have ended. If the claim is still valid then, the
 * process writes its jobs in the same transaction and commits; otherwise it aborts. A process waits only for earlier
 * claims, so there is no deadlock and no leader. The claim of a killed process delays later claims until the
 * coordinator aborts it.
 */
import { randomUuid } from '@ottla/base'
import { withinLimits } from '../abort.ts'
import { blameOf } from '../blame.ts'
import { DeliveryTimeoutError, ProducerFencedError, RequestTimeoutError } from '../errors.ts'
import { Producer } from '../producer/producer.ts'
import type { ProducerRecord } from '../producer/producer-record.ts'
import type { Transaction } from '../producer/transaction.ts'
import { isRetriable } from '../retry.ts'
import type { QueueConnection } from './queue-host.ts'
import { type Tail, TopicView, type TopicViewOptions } from './topic-view.ts'

export interface Claim<State, Result> {
  /** The records of the claim. They must fit in one batch. */
  readonly records: readonly Omit<ProducerRecord, 'partition'>[]
  readonly isValid: (state: State) => boolean
  /** Writes what the claim stands for. */
  readonly write: (transaction: Transaction) => Promise<Result>
}

const TRANSACTION_TIMEOUT_MS = 5_000
const CLAIM_BYTES_MAX = 256 * 1024
const CONFLICT = new Error('An earlier claim has made this claim invalid')

export class ClaimLog<State> {
  readonly #connection: QueueConnection
  readonly #topic: string
  readonly #view: TopicView<State>
  readonly #transactionalId: string
  #producer: Producer | null = null

  constructor(
    connection: QueueConnection,
    options: Pick<TopicViewOptions<State>, 'topic' | 'begin' | 'apply' | 'onEnded'>,
  ) {
    const { client } = connection
    this.#connection = connection
    this.#topic = options.topic
    this.#view = new TopicView({ ...options, client, isolation: 'read_committed' })
    this.#transactionalId = `${options.topic}.${randomUuid(client.ports.random)}`
  }

  /** Returns the committed claims. The newest may be missing. */
  read(): Promise<Tail<State>> {
    return this.#view.verifiedTail()
  }

  /**
   * Returns the result of `write`, or null if the claim was invalid. After a rejection, the claim may have been
   * committed.
   */
  async commit<Result>(tail: Tail<State>, { records, isValid, write }: Claim<State, Result>): Promise<Result | null> {
    const producer = this.#openProducer()
    try {
      return await producer.transaction(async (transaction) => {
        const { ranges } = await transaction.sendBatch(
          this.#topic,
          records.map((record) => ({ ...record, partition: 0 })),
        )
        await this.#awaitEarlierClaims(tail, ranges.length === 1 ? ranges[0]!.firstOffset : -1)
        if (!isValid(tail.state)) throw CONFLICT
        return await write(transaction)
      })
    } catch (error) {
      if (error === CONFLICT) return null
      if (error instanceof ProducerFencedError && this.#producer === producer) {
        // No other process has this transactional id, so the transaction has timed out.
        this.#producer = null
        await producer.discard()
      }
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#view[Symbol.asyncDispose]()
  }

  async #awaitEarlierClaims(tail: Tail<State>, offset: number): Promise<void> {
    const limits = {
      timeoutMs: TRANSACTION_TIMEOUT_MS,
      timers: this.#connection.client.activeTime,
      what: 'earlier claims',
    }
    const reached = await withinLimits(limits, (signal) => tail.reach({ partition: 0, offset }, signal)).catch(
      (cause: Error) => {
        throw new RequestTimeoutError(`Cannot read "${this.#topic}": ${cause.message}`, { cause })
      },
    )
    if (reached === offset) return
    // A reader cannot pass an open transaction. Either the transaction has timed out, or the tail belongs to a deleted
    // topic.
    const error = new RequestTimeoutError(`Cannot find the claim of this process in "${this.#topic}"`)
    tail.end(error)
    throw error
  }

  #openProducer(): Producer {
    const { client, producerOptions, closed } = this.#connection
    closed.throwIfAborted()
    this.#producer ??= new Producer(client, {
      ...producerOptions,
      lingerMs: 0,
      batchBytesMax: CLAIM_BYTES_MAX,
      transactionalId: this.#transactionalId,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      deliveryTimeoutMs: TRANSACTION_TIMEOUT_MS,
      requestTimeoutMs: TRANSACTION_TIMEOUT_MS / 2,
    })
    return this.#producer
  }
}

/**
 * Whether another attempt may succeed. The next attempt sets up a deleted topic again, and replaces a fenced producer.
 */
export function isTemporary(error: unknown): boolean {
  const isTimedOut = error instanceof ProducerFencedError || error instanceof DeliveryTimeoutError
  return isTimedOut || isRetriable(error) || blameOf(error) === 'transient'
}
