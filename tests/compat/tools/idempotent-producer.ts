/**
 * An idempotent producer that keeps its producer id and sequence numbers when its broker is replaced: it resumes on
 * the broker that now hosts the log. It writes to partition 0.
 */
import assert from 'node:assert/strict'
import { deferred } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { type Produced, produce } from '../../support/requests.ts'

const BATCH_RECORDS = 3
const ID_TRIES_MAX = 100
const ID_RETRY_MS = 50
const NONE = 0

interface Acknowledged {
  readonly bytes: Buffer
  readonly offset: number
}

export class IdempotentProducer {
  readonly #topic: string
  #producerId = -1
  #nextSequence = 0
  #newest: Acknowledged | null = null

  constructor(topic: string) {
    this.#topic = topic
  }

  async begin(connection: BrokerConnection): Promise<void> {
    this.#producerId = await newProducerId(connection)
  }

  /** Sends all batches without waiting for responses. The broker must append them in order. */
  async send(connection: BrokerConnection, count: number): Promise<void> {
    const batches = Array.from({ length: count }, () => this.#batch())
    const responses = await Promise.all(batches.map((batch) => this.#produce(connection, batch)))
    for (const [index, { error, message, baseOffset }] of responses.entries()) {
      assert.equal(error, 'NONE', `The idempotent producer must be able to continue: ${message}`)
      if (this.#newest !== null) assert(baseOffset >= this.#newest.offset + BATCH_RECORDS, 'Offsets ascend')
      this.#newest = { bytes: batches[index]!, offset: baseOffset }
    }
  }

  /** Resends the latest batch, and returns the broker's response. */
  async resendNewest(connection: BrokerConnection): Promise<'duplicate' | Produced> {
    assert(this.#newest !== null, 'A batch was sent before')
    const response = await this.#produce(connection, this.#newest.bytes)
    return response.error === 'NONE' && response.baseOffset === this.#newest.offset ? 'duplicate' : response
  }

  #batch(): Buffer {
    const builder = new BatchBuilder()
    const baseSequence = this.#nextSequence
    // Kafka expires a producer's state when the timestamp of its newest record is a day old.
    for (let number = 0; number < BATCH_RECORDS; number++) {
      builder.append({ timestampMs: systemClock.wallMs(), key: null, value: `of producer ${baseSequence + number}` })
    }
    this.#nextSequence += BATCH_RECORDS
    return Buffer.from(builder.build({ producerId: this.#producerId, producerEpoch: 0, baseSequence }))
  }

  async #produce(connection: BrokerConnection, batch: Buffer): Promise<Produced> {
    // Send a copy, because the broker assigns offsets by modifying the buffer in place.
    return await produce(connection, { topic: this.#topic }, Buffer.from(batch))
  }
}

/**
 * Skips the producer ids that a log copied from another cluster already contains. Each cluster assigns ids from 0, so a
 * new producer could otherwise be mistaken for an old producer, and its batches would be out of sequence.
 */
export async function passForeignIds(connection: BrokerConnection, count: number): Promise<void> {
  for (let passed = 0; passed < count; passed++) await newProducerId(connection)
}

/** Kafka returns a retriable error until it has received its first block of ids from the controller. */
export async function newProducerId(connection: BrokerConnection): Promise<number> {
  const request = { transactionalId: null, transactionTimeoutMs: 60_000 }
  for (let tries = 0; tries < ID_TRIES_MAX; tries++) {
    const { errorCode, producerId } = await connection.request(InitProducerId, request)
    if (errorCode === NONE) return producerId
    assert.equal(
      errorName(errorCode),
      'COORDINATOR_LOAD_IN_PROGRESS',
      'InitProducerId may fail only with a retriable error',
    )
    const { promise, resolve } = deferred<void>()
    setTimeout(resolve, ID_RETRY_MS)
    await promise
  }
  throw new Error(`Cannot get a producer id in ${ID_TRIES_MAX} tries`)
}
