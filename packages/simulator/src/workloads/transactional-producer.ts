/**
 * One incarnation of a transactional producer that sends raw protocol requests and behaves like a worst-case client: it
 * abandons in-flight requests, retries while the original request is still in flight, and crashes mid-transaction. It
 * runs until it receives a fencing error.
 */

import type { Random } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { Client } from '@ottla/client'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Events } from '../checkers/events.ts'
import { copyWhatLeavesNow, delayTrafficTo, pause } from './stale-request.ts'
import type { RecordedTransaction, TransactionHistory } from './transaction-history.ts'
import { TransactionRequests, type TransactionRequestsOptions } from './transaction-requests.ts'
import { nameOf, type TopicPartition } from './workload.ts'

export interface ProducerIncarnationOptions extends Omit<TransactionRequestsOptions, 'clock'> {
  readonly client: Client
  readonly host: string
  readonly network: MemoryNetwork
  readonly brokers: readonly number[]
  readonly random: Random
  readonly events: Events
  readonly history: TransactionHistory
  readonly topicPartitions: readonly TopicPartition[]
  readonly log: (line: string) => void
  readonly nowMs: () => number
}

/** The timeout of one request, including retries. Longer than the transaction timeout. */
const DEADLINE_MS = 8_000
const RETRY_MS_MAX = 200
/** The maximum pause between two requests of a transaction. */
const WORK_MS_MAX = 250
const PAUSE_MS_MAX = 600
const BATCHES_MAX = 4
const RECORDS_MAX = 3
/** One in this many requests is duplicated. */
const COPIED_ONE_IN = 12
/** One in this many transactions is aborted. */
const ABORTED_ONE_IN = 4
const DIES_ONE_IN = 12
const HASTY_ONE_IN = 10
const OFFSETS_ONE_IN = 2

const AGAIN: readonly ErrorName[] = [
  'CONCURRENT_TRANSACTIONS',
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'NOT_LEADER_OR_FOLLOWER',
  'LEADER_NOT_AVAILABLE',
  'NOT_ENOUGH_REPLICAS',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'REQUEST_TIMED_OUT',
  'KAFKA_STORAGE_ERROR',
  'NETWORK_EXCEPTION',
  'UNKNOWN_TOPIC_OR_PARTITION',
]
/** Errors that the broker must never return, regardless of the producer's behaviour. */
const NEVER: readonly ErrorName[] = ['UNKNOWN_SERVER_ERROR', 'INVALID_REQUEST', 'OUT_OF_ORDER_SEQUENCE_NUMBER']

/** The result of a request. `gave up` means that the outcome is unknown. */
type Outcome = ErrorName | 'gave up'

export class ProducerIncarnation {
  readonly #options: ProducerIncarnationOptions
  readonly #requests: TransactionRequests
  /** The next sequence number for each partition. */
  readonly #sequences = new Map<string, number>()
  /** Whether a request that was sent in this epoch may still be in flight. */
  #isUncertain = false
  /** The time at which the producer received its id and epoch. */
  #sinceMs = Number.NEGATIVE_INFINITY

  constructor(options: ProducerIncarnationOptions) {
    this.#options = options
    this.#requests = new TransactionRequests({ ...options, clock: options.client.ports.clock })
  }

  /**
   * Runs transactions. Stops after the current transaction when `calm` aborts, or when the producer crashes or is
   * fenced.
   */
  async live(forMs: number, calm: AbortSignal): Promise<void> {
    const { nowMs, random, signal, client } = this.#options
    const endMs = nowMs() + forMs
    if (!(await this.#takeOver(false))) return
    while (!signal.aborted && !calm.aborted && nowMs() < endMs) {
      if (!(await this.#transact())) return
      await pause(client.ports.timers, 1 + random.below(PAUSE_MS_MAX), calm)
    }
  }

  async #takeOver(isSame: boolean): Promise<boolean> {
    const { history, transactionalId, protocol, host, nowMs, events } = this.#options
    const requestedMs = nowMs()
    const outcome = await this.#retry('InitProducerId', () => this.#requests.begin(isSame))
    if (outcome !== 'NONE') return false
    this.#sinceMs = nowMs()
    const owner = { ...this.#requests.identity, host, protocol, requestedMs, sinceMs: this.#sinceMs }
    const before = history.tookOver(transactionalId, owner)
    if (before !== null && before.protocol !== protocol) events.count('protocol changed')
    this.#sequences.clear()
    this.#isUncertain = false
    return true
  }

  /** Runs one transaction. Returns false if the producer must stop afterwards. */
  async #transact(): Promise<boolean> {
    const { history, transactionalId, random, events } = this.#options
    const transaction = history.begin(transactionalId)
    const problem = await this.#fill(transaction)
    if (problem === 'PRODUCER_FENCED' || problem === 'INVALID_PRODUCER_ID_MAPPING') return this.#fenced()
    if (random.below(DIES_ONE_IN) === 0) {
      events.count('producer dies')
      return false
    }
    if (problem !== null || random.below(ABORTED_ONE_IN) === 0) return await this.#abort(transaction)
    return await this.#commit(transaction)
  }

  /** Sends the requests of the transaction. Returns null if all of them were accepted. */
  async #fill(transaction: RecordedTransaction): Promise<Outcome | 'hasty' | null> {
    const { topicPartitions, random, protocol } = this.#options
    const batches = Array.from(
      { length: 1 + random.below(BATCHES_MAX) },
      () => topicPartitions[random.below(topicPartitions.length)]!,
    )
    if (protocol === 1) {
      const added = await this.#retry('AddPartitionsToTxn', () => this.#requests.add([...new Set(batches)]))
      if (added !== 'NONE') return added
    }
    for (const [i, topicPartition] of batches.entries()) {
      const problem = await this.#produce(transaction, topicPartition, i)
      if (problem !== null) return problem
      await this.#work()
    }
    return random.below(OFFSETS_ONE_IN) === 0 ? await this.#commitOffset(transaction) : null
  }

  async #produce(
    transaction: RecordedTransaction,
    topicPartition: TopicPartition,
    batch: number,
  ): Promise<Outcome | 'hasty' | null> {
    const { random, transactionalId, leaderOf, client } = this.#options
    const values = Array.from({ length: 1 + random.below(RECORDS_MAX) }, (_, i) => {
      return `${transactionalId} ${transaction.number} ${batch}.${i}`
    })
    transaction.records.push(...values.map((value) => ({ ...topicPartition, value })))
    const baseSequence = this.#sequences.get(nameOf(topicPartition)) ?? 0
    const attempt = (): Promise<ErrorName> => this.#requests.produce(topicPartition, { values, baseSequence })
    // Abort early more often on the first batch, because that batch makes the leader verify the transaction with the
    // coordinator.
    if (random.below(batch === 0 ? HASTY_ONE_IN / 2 : HASTY_ONE_IN) === 0) {
      // Abort while the leader may still be verifying the transaction, so that the marker can arrive before the
      // verification response.
      this.#isUncertain = true
      void attempt().catch(() => undefined)
      await delayTrafficTo(leaderOf(topicPartition), { ...this.#options, timers: client.ports.timers })
      return 'hasty'
    }
    const outcome = await this.#retry('Produce', attempt)
    if (outcome !== 'NONE') return outcome
    this.#sequences.set(nameOf(topicPartition), baseSequence + values.length)
    return null
  }

  async #commitOffset(transaction: RecordedTransaction): Promise<Outcome | null> {
    const { protocol, topicPartitions } = this.#options
    if (protocol === 1) {
      const added = await this.#retry('AddOffsetsToTxn', () => this.#requests.addOffsets())
      if (added !== 'NONE') return added
    }
    transaction.hasOffsets = true
    const committing = this.#retry('TxnOffsetCommit', () => {
      return this.#requests.commitOffset(topicPartitions[0]!, transaction.number)
    })
    const outcome = await committing
    return outcome === 'NONE' ? null : outcome
  }

  async #commit(transaction: RecordedTransaction): Promise<boolean> {
    transaction.outcome = 'unknown'
    const outcome = await this.#retry('EndTxn', () => this.#requests.end(true))
    if (outcome === 'NONE') {
      transaction.outcome = 'committed'
      this.#options.events.count('transaction committed')
      return await this.#next()
    }
    // The transaction has already timed out.
    if (outcome === 'INVALID_TXN_STATE') return await this.#abort(transaction)
    return this.#fenced()
  }

  async #abort(transaction: RecordedTransaction): Promise<boolean> {
    transaction.outcome = 'aborted'
    const outcome = await this.#retry('EndTxn', () => this.#requests.end(false))
    if (outcome !== 'NONE') return this.#fenced()
    this.#options.events.count('transaction aborted')
    return await this.#next()
  }

  /**
   * Prepares the next transaction. With protocol 1, the producer itself must prevent delayed requests of this
   * transaction from becoming part of the next transaction.
   */
  async #next(): Promise<boolean> {
    if (this.#options.protocol === 2) {
      this.#sequences.clear()
      return true
    }
    return this.#isUncertain ? await this.#takeOver(true) : true
  }

  #fenced(): false {
    this.#options.events.count('producer fenced')
    return false
  }

  /** Retries the request until it succeeds, fails with a non-retriable error, or the deadline expires. */
  async #retry(api: string, attempt: () => Promise<ErrorName>): Promise<Outcome> {
    const { nowMs, signal, random, client, history, transactionalId, host, log } = this.#options
    const endMs = nowMs() + DEADLINE_MS
    while (!signal.aborted && nowMs() < endMs) {
      const { identity } = this.#requests
      const sentMs = nowMs()
      this.#mayBeCopied()
      const error = await attempt().catch((reason: unknown) => (reason instanceof ProtocolError ? reason.error : null))
      if (error === 'NONE') {
        const obeyed = { ...identity, sinceMs: this.#sinceMs, host, api, sentMs }
        if (api !== 'InitProducerId') history.obeyed(transactionalId, obeyed)
        return error
      }
      if (error === null) this.#isUncertain = true
      else if (!AGAIN.includes(error)) {
        log(`${api} of ${host} for ${transactionalId} in epoch ${identity.epoch} returned ${error}`)
        if (NEVER.includes(error)) history.anomalies.push(`refused: ${api} of ${host} returned ${error}`)
        return error
      }
      await pause(client.ports.timers, 1 + random.below(RETRY_MS_MAX), signal)
    }
    return 'gave up'
  }

  #mayBeCopied(): void {
    const { random, client } = this.#options
    if (random.below(COPIED_ONE_IN) > 0) return
    this.#isUncertain = true
    copyWhatLeavesNow({ ...this.#options, timers: client.ports.timers })
  }

  async #work(): Promise<void> {
    const { random, client, signal } = this.#options
    await pause(client.ports.timers, 1 + random.below(WORK_MS_MAX), signal)
  }
}
