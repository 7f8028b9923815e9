/**
 * The questions of partition leaders to transaction coordinators. A leader asks whether its partition is in a producer's
 * transaction. For producers of version 2 (KIP-890) it asks the coordinator to add the partition. Each coordinator has a few
 * requests in flight, so that a producer does not wait for the syncs of another producer. Further questions wait, and share the
 * next request.
 *
 * If a producer's question waits already, a repeated one shares its answer. Kafka answers the earlier question with an error,
 * and the producer must retry.
 */
import { deferred } from '@ottla/base'
import { type ErrorName, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import type { ProducerIdAndEpoch } from './decisions.ts'

export type EnlistmentRequest = RequestInputOf<typeof AddPartitionsToTxn>
export type EnlistmentResponse = Pick<ResponseOf<typeof AddPartitionsToTxn>, 'errorCode' | 'resultsByTransaction'>

export interface Question extends ProducerIdAndEpoch {
  readonly transactionalId: string
  readonly topic: string
  readonly index: number
  /** Only checks: adds no partition. */
  readonly verifyOnly: boolean
}

export interface EnlistmentsOptions {
  /** The broker that coordinates the transactional id; null if there is none now. */
  readonly coordinatorOf: (transactionalId: string) => number | null
  /** Asks a broker, which may be this one. Rejects if there is no answer. */
  readonly ask: (brokerId: number, request: EnlistmentRequest) => Promise<EnlistmentResponse>
}

/** The largest number of transactions in one request. */
const TRANSACTIONS_MAX = 1_000
/** The largest number of requests in flight to one coordinator. */
const REQUESTS_MAX = 10

interface Entry extends Omit<Question, 'topic' | 'index'> {
  /** The partitions of the question, each with the callers that wait for its answer. */
  readonly topics: Map<string, Map<number, ((error: ErrorName) => void)[]>>
}

interface Destination {
  /** The transactions that wait for a request, in the order of their first question. */
  readonly waiting: Map<string, Entry>
  /** The number of requests in flight. */
  requests: number
  /** `#send` is about to run. */
  isDue: boolean
}

export class Enlistments {
  readonly #options: EnlistmentsOptions
  readonly #destinations = new Map<number, Destination>()

  constructor(options: EnlistmentsOptions) {
    this.#options = options
  }

  /** The coordinator's answer; COORDINATOR_NOT_AVAILABLE or NETWORK_EXCEPTION if there is none. Never rejects. */
  ask(question: Question): Promise<ErrorName> {
    const coordinator = this.#options.coordinatorOf(question.transactionalId)
    if (coordinator === null) return Promise.resolve('COORDINATOR_NOT_AVAILABLE')
    const { promise, resolve } = deferred<ErrorName>()
    this.#enqueue(coordinator, question, resolve)
    return promise
  }

  #enqueue(coordinator: number, question: Question, resolve: (error: ErrorName) => void): void {
    const destination = this.#destinations.get(coordinator) ?? { waiting: new Map(), requests: 0, isDue: false }
    this.#destinations.set(coordinator, destination)
    const { transactionalId, producerId, epoch, verifyOnly, topic, index } = question
    const key = `${verifyOnly} ${producerId} ${epoch} ${transactionalId}`
    const entry = destination.waiting.get(key) ?? { transactionalId, producerId, epoch, verifyOnly, topics: new Map() }
    destination.waiting.set(key, entry)
    const partitions = entry.topics.get(topic) ?? new Map<number, ((error: ErrorName) => void)[]>()
    entry.topics.set(topic, partitions)
    partitions.set(index, [...(partitions.get(index) ?? []), resolve])
    if (destination.isDue) return
    destination.isDue = true
    // Runs in a microtask, so that all partitions of one Produce request share a request.
    void Promise.resolve().then(() => this.#send(coordinator, destination))
  }

  #send(coordinator: number, destination: Destination): void {
    destination.isDue = false
    while (destination.waiting.size > 0 && destination.requests < REQUESTS_MAX) {
      destination.requests++
      void this.#ask(coordinator, takeDistinct(destination.waiting)).then(() => {
        destination.requests--
        this.#send(coordinator, destination)
      })
    }
  }

  async #ask(coordinator: number, entries: readonly Entry[]): Promise<void> {
    try {
      answerAll(entries, await this.#options.ask(coordinator, { transactions: entries.map(transactionRow) }))
    } catch {
      for (const entry of entries) answerEntry(entry, () => 'NETWORK_EXCEPTION')
    }
  }
}

/** The answers name a transaction only by its id, so a request has each id once. */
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

function answerAll(entries: readonly Entry[], { errorCode, resultsByTransaction }: EnlistmentResponse): void {
  const results = new Map(resultsByTransaction.map((result) => [result.transactionalId, result.topicResults]))
  for (const entry of entries) {
    const errors = new Map<string, ErrorName>()
    for (const { name, resultsByPartition } of results.get(entry.transactionalId) ?? []) {
      for (const { partitionIndex, partitionErrorCode } of resultsByPartition) {
        errors.set(`${name}:${partitionIndex}`, errorName(partitionErrorCode))
      }
    }
    const ofAll = errorCode === 0 ? 'UNKNOWN_SERVER_ERROR' : errorName(errorCode)
    answerEntry(entry, (topic, index) => errors.get(`${topic}:${index}`) ?? ofAll)
  }
}

function answerEntry({ topics }: Entry, errorOf: (topic: string, index: number) => ErrorName): void {
  for (const [topic, partitions] of topics) {
    for (const [index, resolves] of partitions) for (const resolve of resolves) resolve(errorOf(topic, index))
  }
}
