/**
 * The producer for NestJS: kafkajs's API, implemented by Ottla's producers. kafkajs sets acks and compression per call,
 * whereas Ottla sets them per producer, so there is one producer for each combination in use.
 */
import { getOrInsert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { type NewMessage, producerRecord } from '@ottla/client/kafkajs/messages'
import { type BatchResult, Producer, type ProducerOptions, type ProducerRecord } from '@ottla/client/producer'
import { codecOf } from '@ottla/protocol/records'
import { CallQueue } from './call-queue.ts'
import type { Connection } from './connection.ts'
import type { Events } from './events.ts'

const EVENTS = { CONNECT: 'producer.connect', DISCONNECT: 'producer.disconnect' } as const

interface Way {
  readonly acks?: number
  /** The numeric id of the compression codec, as in a batch header. */
  readonly compression?: number
}

interface TopicMessages {
  readonly topic: string
  readonly messages: readonly NewMessage[]
}

interface Stored {
  readonly topicName: string
  readonly partition: number
  readonly errorCode: 0
  readonly baseOffset: string
}

export class KafkajsProducer {
  readonly events = EVENTS
  readonly #connection: Connection
  readonly #options: ProducerOptions
  readonly #events: Events
  readonly #calls = new CallQueue()
  #client: Client | null = null
  readonly #producers = new Map<string, Producer>()

  constructor(connection: Connection, options: ProducerOptions) {
    this.#connection = connection
    this.#options = options
    this.#events = connection.newEvents(EVENTS)
  }

  on(...args: Parameters<Events['on']>): () => void {
    return this.#events.on(...args)
  }

  connect(): Promise<void> {
    return this.#calls.run(async () => {
      if (this.#client !== null) return
      this.#client = (await this.#connection.enter()).client
      this.#events.emit(EVENTS.CONNECT)
    })
  }

  /** Flushes pending messages, and disconnects. */
  disconnect(): Promise<void> {
    return this.#calls.run(async () => {
      if (this.#client === null) return
      this.#client = null
      await Promise.all(this.#producers.values().map((producer) => producer.close()))
      this.#producers.clear()
      await this.#connection.leave()
      this.#events.emit(EVENTS.DISCONNECT)
    })
  }

  isIdempotent(): boolean {
    return true
  }

  async send({ topic, messages, ...way }: TopicMessages & Way): Promise<Stored[]> {
    return await this.sendBatch({ topicMessages: [{ topic, messages }], ...way })
  }

  async sendBatch({ topicMessages, ...way }: Way & { topicMessages: readonly TopicMessages[] }): Promise<Stored[]> {
    const producer = this.#producer(way)
    const stored = topicMessages.map(async ({ topic, messages }) => {
      return storedAt(topic, await producer.sendBatch(topic, messages.map(producerRecord)))
    })
    return (await Promise.all(stored)).flat()
  }

  /** Sends a record in Ottla's own format, for forwarding a message to another topic. */
  async sendRecord(topic: string, record: ProducerRecord): Promise<void> {
    await this.#producer({}).send(topic, record)
  }

  /** It is synchronous, so that a send has reached its producer before a later `disconnect` closes it. */
  #producer(way: Way): Producer {
    const client = this.#client
    if (client === null) throw new Error('The producer is disconnected')
    const { acks: givenAcks = -1, compression = 0 } = way
    const [acks, codec] = [Number(givenAcks), codecOf(Number(compression))]
    if (codec === undefined) throw new RangeError(`Unknown compression codec ${compression}`)
    if (acks !== -1 && acks !== 0 && acks !== 1)
      throw new RangeError(`Invalid acks ${givenAcks}: it must be -1, 0 or 1`)
    return getOrInsert(this.#producers, `${acks} ${codec}`, () => {
      return new Producer(client, { acks: acks === -1 ? 'all' : acks, compression: codec, ...this.#options })
    })
  }
}

/** Returns one entry per partition, as kafkajs does. */
function storedAt(topicName: string, { ranges }: BatchResult): Stored[] {
  const first = new Map<number, number>()
  for (const { partition, firstOffset } of ranges) {
    first.set(partition, Math.min(firstOffset, first.get(partition) ?? Number.POSITIVE_INFINITY))
  }
  return Array.from(first, ([partition, offset]) => ({ topicName, partition, errorCode: 0, baseOffset: `${offset}` }))
}
