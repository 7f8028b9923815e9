/**
 * Sends the records of one caller's requests, so that no request fails because of another. A broker rejects a whole batch for one invalid
 * record. A request with several records therefore has a producer to itself. Single records share batches, which lets them share an fsync,
 * and each is sent again alone if its batch is rejected.
 */
import { Semaphore } from '@ottla/base'
import type { Client } from '@ottla/client'
import { DeliveryTimeoutError, OverloadError, RecordTooLargeError } from '@ottla/client/errors'
import { Producer, type ProducerRecord, RejectedBatchError } from '@ottla/client/producer'
import { httpErrorOf } from '@ottla/service'
import type { Position } from './recent-writes.ts'

/** The producer's record size limit is above the limit for a request body, so that only the topic's limit rejects large records. */
export const RECORD_BYTES_MAX = 32 * 1024 * 1024
/** The service's memory budget bounds the records in flight. A producer that is full would copy each further record. */
const BUFFER_BYTES_MAX = 256 * 1024 * 1024
/** The delivery timeout is shorter than typical proxy timeouts, so that the caller receives the outcome of each record. */
const DELIVERY_TIMEOUT_MS = 25_000
/** The requests of a caller that have a producer to themselves at the same time. Further requests wait. */
const OWN_PRODUCERS_MAX = 64

/** With these errors, a broker rejects a whole batch because of one record. */
const CAUSED_BY_ONE_RECORD: readonly (string | undefined)[] = ['INVALID_RECORD', 'INVALID_TIMESTAMP']

export interface Failure {
  readonly status: number
  readonly message: string
  readonly code?: string
  readonly outcome: 'rejected' | 'unknown'
}

export type Outcome = Position | Failure

export class CallerProducers {
  readonly #client: Client
  readonly #shared: Producer
  readonly #idle: Producer[] = []
  readonly #turns = new Semaphore({ permitsMax: OWN_PRODUCERS_MAX })

  constructor(client: Client) {
    this.#client = client
    this.#shared = this.#newProducer()
  }

  /** Resolves with the outcome of each record. Never rejects. */
  async send(topic: string, records: readonly ProducerRecord[]): Promise<Outcome[]> {
    if (records.length === 1) {
      const outcome = await outcomeOf(this.#shared.send(topic, records[0]!))
      const isSuspect =
        'outcome' in outcome && outcome.outcome === 'rejected' && CAUSED_BY_ONE_RECORD.includes(outcome.code)
      if (!isSuspect) return [outcome]
    }
    await this.#turns.acquire()
    const producer = this.#idle.pop() ?? this.#newProducer()
    const outcomes = await Promise.all(records.map((record) => outcomeOf(producer.send(topic, record))))
    this.#idle.push(producer)
    this.#turns.release()
    return outcomes
  }

  /** Creates a producer that is closed when the client is closed. */
  #newProducer(): Producer {
    return new Producer(this.#client, {
      recordBytesMax: RECORD_BYTES_MAX,
      bufferBytesMax: BUFFER_BYTES_MAX,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    })
  }
}

function outcomeOf(sending: Promise<Position>): Promise<Outcome> {
  return sending.then(positionOf, failureOf)
}

function positionOf({ partition, offset }: Position): Position {
  return { partition, offset }
}

function failureOf(error: unknown): Failure {
  const { status, message, code } = httpErrorOf(error)
  const isRejected = [RangeError, OverloadError, RecordTooLargeError, RejectedBatchError].some(
    (kind) => error instanceof kind,
  )
  if (isRejected) return { status, message, ...(code !== null && { code }), outcome: 'rejected' }
  // Use a 5xx status for an unknown outcome, because a lower status would imply that nothing was written.
  const ownStatus = error instanceof DeliveryTimeoutError ? status : 503
  return { status: ownStatus, message, ...(code !== null && { code }), outcome: 'unknown' }
}
