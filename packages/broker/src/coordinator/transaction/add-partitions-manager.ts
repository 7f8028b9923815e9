/**
 * Sends requests from partition leaders to transaction coordinators. A leader verifies that its partition is in a
 * producer's transaction or, with transaction version 2 (KIP-890), asks the coordinator to add the partition. A few
 * requests can be in flight to each coordinator, so that a producer does not wait for another producer's fsyncs.
 * Further checks are queued, and batched into the next request.
 *
 * If a check for a producer is already queued, a retry shares its result. Kafka fails the earlier check instead, and
 * the producer must retry.
 */
import { deferred } from '@ottla/base'
import { type ErrorName, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import type { ProducerIdAndEpoch } from './decisions.ts'

export type AddPartitionsToTxnRequest = RequestInputOf<typeof AddPartitionsToTxn>
export type AddPartitionsToTxnResponse = Pick<
  ResponseOf<typeof AddPartitionsToTxn>,
  'errorCode' | 'resultsByTransaction'
>

export interface PartitionCheck extends ProducerIdAndEpoch {
  readonly transactionalId: string
  readonly topic: string
  readonly index: number
  /** If true, the coordinator only verifies that the partition is in the transaction, and does not add it. */
  readonly verifyOnly: boolean
}

export interface AddPartitionsManagerOptions {
  /** Returns the broker that coordinates the transactional id, or null if there currently is none. */
  readonly coordinatorOf: (transactionalId: string) => number | null
  /** Sends the request to a broker, which may be this one. Rejects if there is no response. */
  readonly send: (brokerId: number, request: AddPartitionsToTxnRequest) => Promise<AddPartitionsToTxnResponse>
}

/** The maximum number of transactions in one request. */
const TRANSACTIONS_MAX = 1_000
/** The maximum number of requests in flight to one coordinator. */
const REQUESTS_MAX = 10

interface Entry extends Omit<PartitionCheck, 'topic' | 'index'> {
  /** The partitions to check, each with the callers that wait for its result. */
  readonly topics: Map<string, Map<number, ((error: ErrorName) => void)[]>>
}

interface Destination {
  /** The transactions that are queued for a request, in the order in which they were first queued. */
  readonly waiting: Map<string, Entry>
  /** The number of requests in flight. */
  requests: number
  /** Whether a call of `#send` is scheduled. */
  isDue: boolean
}

export class AddPartitionsManager {
  readonly #options: AddPartitionsManagerOptions
  readonly #destinations = new Map<number, Destination>()

  constructor(options: AddPartitionsManagerOptions) {
    this.#options = options
  }

  /**
   * Resolves with the coordinator's result, or with COORDINATOR_NOT_AVAILABLE or NETWORK_EXCEPTION if no result is
   * received. Never rejects.
   */
  send(check: PartitionCheck): Promise<ErrorName> {
    const coordinator = this.#options.coordinatorOf(check.transactionalId)
    if (coordinator === null) return Promise.resolve('COORDINATOR_NOT_AVAILABLE')
    const { promise, resolve } = deferred<ErrorName>()
    this.#enqueue(coordinator, check, resolve)
    return promise
  }

  #enqueue(coordinator: number, check: PartitionCheck, resolve: (error: ErrorName) => void): void {
    const destination = this.#destinations.get(coordinator) ?? { waiting: new Map(), requests: 0, isDue: false }
    this.#destinations.set(coordinator, destination)
    const { transactionalId, producerId, epoch, verifyOnly, topic, index } = check
    const key = `${verifyOnly} ${producerId} ${epoch} ${transactionalId}`
    const entry = destination.waiting.get(key) ?? { transactionalId, producerId, epoch, verifyOnly, topics: new Map() }
    destination.waiting.set(key, entry)
    const partitions = entry.topics.get(topic) ?? new Map<number, ((error: ErrorName) => void)[]>()
    entry.topics.set(topic, partitions)
    partitions.set(index, [...(partitions.get(index) ?? []), resolve])
    if (destination.isDue) return
    destination.isDue = true
    // Send in a microtask, so that the checks for all partitions of one Produce request are batched into one request.
    void Promise.resolve().then(() => this.#send(coordinator, destination))
  }

  #send(coordinator: number, destination: Destination): void {
    destination.isDue = false
    while (destination.waiting.size > 0 && destination.requests < REQUESTS_MAX) {
      destination.requests++
      void this.#request(coordinator, takeDistinct(destination.waiting)).then(() => {
        destination.requests--
        this.#send(coordinator, destination)
      })
    }
  }

  async #request(coordinator: number, entries: readonly Entry[]): Promise<void> {
    try {
      completeAll(entries, await this.#options.send(coordinator, { transactions: entries.map(transactionRow) }))
    } catch {
      for (const entry of entries) completeEntry(entry, () => 'NETWORK_EXCEPTION')
    }
  }
}

/**
 * Takes queued entries with distinct transactional ids. A request may contain each id only once, because the response
 * identifies a transaction only by its transactional id.
 */
function takeDistinct(waiting: Map<string, Entry>): Entry[] {
  const taken = new Map<string, Entry>()
  for (const [key, entry] of waiting) {
    if (taken.has(entry.transactionalId)) continue
    taken.set(entry.transactionalId, entry)
    waiting.delete(key)
    if (taken.size === TRANSACTIONS_MAX) break
  }
  return [...taken.values()]
}

function transactionRow({ transactionalId, producerId, epoch, verifyOnly, topics }: Entry) {
  return {
    transactionalId,
    producerId,
    producerEpoch: epoch,
    verifyOnly,
    topics: Array.from(topics, ([name, partitions]) => ({ name, partitions: [...partitions.keys()] })),
  }
}

function completeAll(entries: readonly Entry[], { errorCode, resultsByTransaction }: AddPartitionsToTxnResponse): void {
  const results = new Map(resultsByTransaction.map((result) => [result.transactionalId, result.topicResults]))
  for (const entry of entries) {
    const errors = new Map<string, ErrorName>()
    for (const { name, resultsByPartition } of results.get(entry.transactionalId) ?? []) {
      for (const { partitionIndex, partitionErrorCode } of resultsByPartition) {
        errors.set(`${name}:${partitionIndex}`, errorName(partitionErrorCode))
      }
    }
    const ofAll = errorCode === 0 ? 'UNKNOWN_SERVER_ERROR' : errorName(errorCode)
    completeEntry(entry, (topic, index) => errors.get(`${topic}:${index}`) ?? ofAll)
  }
}

function completeEntry({ topics }: Entry, errorOf: (topic: string, index: number) => ErrorName): void {
  for (const [topic, partitions] of topics) {
    for (const [index, resolves] of partitions) for (const resolve of resolves) resolve(errorOf(topic, index))
  }
}
