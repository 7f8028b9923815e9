/**
 * A simple idempotent producer without a client library. It has up to five batches in flight for each partition. When
 * its connection breaks, it resends them on a new connection, in the same order and with the same sequence numbers.
 */
import { type Deferred, deferred, type Random } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { type BrokerAddress, connect, type Produced, produce } from '../../support/requests.ts'
import { type Lane, recordText } from './lanes.ts'
import type { CrashProducer } from './producer.ts'

/** A broker retains the metadata of this many batches per producer, for deduplication. */
const IN_FLIGHT_MAX = 5
const BATCH_RECORDS_MAX = 5
const PADDING_BYTES_MAX = 400

interface Batch {
  readonly first: number
  readonly count: number
  readonly bytes: Buffer
}

export class RawProducer implements CrashProducer {
  readonly name = 'raw protocol'
  readonly lanes: readonly Lane[]
  readonly #address: BrokerAddress
  readonly #random: Random
  readonly #inFlight = new Map<Lane, Batch[]>()
  readonly #made = new Map<Lane, number>()
  readonly #done: Promise<void>
  #producerId = -1
  #isFinishing = false
  #back: Deferred<void> = deferred()

  constructor(options: { address: BrokerAddress; lanes: readonly Lane[]; random: Random }) {
    this.lanes = options.lanes
    this.#address = options.address
    this.#random = options.random
    for (const lane of this.lanes) this.#inFlight.set(lane, [])
    this.#done = this.#run()
    // Prevent an unhandled rejection. `finish` rethrows the error.
    this.#done.catch(() => {})
  }

  brokerIsBack(): void {
    const { resolve } = this.#back
    this.#back = deferred()
    resolve()
  }

  async finish(): Promise<void> {
    this.#isFinishing = true
    await this.#done
  }

  async #run(): Promise<void> {
    while (!this.#isDone()) {
      // Capture the promise first, so that a broker restart during the following calls is not missed.
      const { promise: back } = this.#back
      const connection = await this.#connect()
      if (connection !== null) await this.#driveAll(connection)
      if (!this.#isDone()) await back
    }
  }

  #isDone(): boolean {
    return this.#isFinishing && this.lanes.every((lane) => this.#inFlight.get(lane)!.length === 0)
  }

  /** Returns null if the broker is down, or goes down meanwhile. */
  async #connect(): Promise<BrokerConnection | null> {
    try {
      const connection = await connect(this.#address, 'crash')
      if (this.#producerId >= 0) return connection
      const response = await connection.request(InitProducerId, { transactionalId: null, transactionTimeoutMs: 60_000 })
      this.#producerId = response.producerId
      return connection
    } catch {
      return null
    }
  }

  async #driveAll(connection: BrokerConnection): Promise<void> {
    try {
      await Promise.all(this.lanes.map((lane) => this.#drive(lane, connection)))
    } finally {
      await connection[Symbol.asyncDispose]()
    }
  }

  /** Resolves when the connection breaks, or when all records are acknowledged and no more are needed. */
  async #drive(lane: Lane, connection: BrokerConnection): Promise<void> {
    const inFlight = this.#inFlight.get(lane)!
    const responses = inFlight.map((batch) => send(connection, lane, batch))
    for (;;) {
      while (inFlight.length < IN_FLIGHT_MAX && !this.#isFinishing) {
        const batch = this.#make(lane)
        inFlight.push(batch)
        responses.push(send(connection, lane, batch))
      }
      const [batch] = inFlight
      if (batch === undefined) return
      const response = await responses.shift()!
      if (response === null) return
      if (response.error !== 'NONE')
        throw new Error(`Record ${batch.first} of ${lane}: ${response.error} ${response.message}`)
      lane.acknowledge({ ...batch, offset: response.baseOffset })
      inFlight.shift()
    }
  }

  #make(lane: Lane): Batch {
    const first = this.#made.get(lane) ?? 0
    const count = 1 + this.#random.below(BATCH_RECORDS_MAX)
    const builder = new BatchBuilder()
    for (let number = first; number < first + count; number++) {
      const value = recordText(number, this.#random.below(PADDING_BYTES_MAX))
      builder.append({ timestampMs: systemClock.wallMs(), key: null, value })
    }
    this.#made.set(lane, first + count)
    const fields = { producerId: this.#producerId, producerEpoch: 0, baseSequence: first }
    return { first, count, bytes: Buffer.from(builder.build(fields)) }
  }
}

/** Sends a batch. Resolves with null if the connection closes before the response arrives. */
async function send(connection: BrokerConnection, lane: Lane, batch: Batch): Promise<Produced | null> {
  const { topic, partition } = lane
  return await produce(connection, { topic, partition }, batch.bytes).catch(() => null)
}
