/**
 * Sends the records of one caller's requests, and reports the outcome of each. The producer fails only the records that
 * a broker rejects.
 */
import type { Client } from '@ottla/client'
import { DeliveryTimeoutError, OverloadError, RecordTooLargeError } from '@ottla/client/errors'
import { Producer, type ProducerRecord, RejectedBatchError } from '@ottla/client/producer'
import { httpErrorOf } from '@ottla/service'
import type { Position } from './recent-writes.ts'

/**
 * The producer's record size limit is above the limit for a request body, so that only the topic's limit rejects large
 * records.
 */
export const RECORD_BYTES_MAX = 32 * 1024 * 1024
/** The service's memory budget bounds the records in flight. A producer that is full would copy each further record. */
const BUFFER_BYTES_MAX = 256 * 1024 * 1024
/**
 * The delivery timeout is shorter than typical proxy timeouts, so that the caller receives the outcome of each record.
 */
const DELIVERY_TIMEOUT_MS = 25_000

export interface Failure {
  readonly status: number
  readonly message: string
  readonly code?: string
  readonly outcome: 'rejected' | 'unknown'
}

export type Outcome = Position | Failure

export class CallerProducer {
  /** It is closed when the client is closed. */
  readonly #producer: Producer

  constructor(client: Client) {
    this.#producer = new Producer(client, {
      recordBytesMax: RECORD_BYTES_MAX,
      bufferBytesMax: BUFFER_BYTES_MAX,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    })
  }

  /** Resolves with the outcome of each record. Never rejects. */
  send(topic: string, records: readonly ProducerRecord[]): Promise<Outcome[]> {
    return Promise.all(records.map((record) => outcomeOf(this.#producer.send(topic, record))))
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
