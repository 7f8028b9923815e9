/** Runs a scenario on real kafkajs or on the adapter, with its own topics and groups on a shared broker, and disconnects what it created. */
import { createRequire } from 'node:module'
import { Socket } from 'node:net'
import { systemClock, systemTimers } from '@ottla/base/time'
import type * as Api from '../../../types/index.js'
import * as adapter from '../index.ts'

export type Library = typeof Api

export const LIBRARIES = {
  kafkajs: createRequire(import.meta.url)('kafkajs') as Library,
  adapter: adapter as unknown as Library,
}

/** This timeout only guards against hangs. */
const WAIT_MS_MAX = 60_000
export const QUICK_RETRY = { retries: 2, initialRetryTime: 5, maxRetryTime: 20 }

/**
 * kafkajs keeps listening to a socket that it has ended. If it has reconnected by the time the broker closes that socket, it takes the
 * event for the end of the new one, and ends that too. With short backoffs, this repeats until no retry is left.
 */
class ForgottenOnEnd extends Socket {
  override end(): this {
    this.removeAllListeners('end').removeAllListeners('error')
    this.on('error', () => {})
    return super.end()
  }
}

const socketFactory: Api.ISocketFactory = ({ host, port, onConnect }) =>
  new ForgottenOnEnd().connect({ host, port }, onConnect)

export class Stage implements AsyncDisposable {
  readonly library: Library
  readonly kafka: Api.Kafka
  readonly admin: Api.Admin
  readonly config: Api.KafkaConfig
  /** The name of the scenario's topic and group, and the prefix of its other names. */
  readonly name: string
  readonly #opened: { disconnect(): Promise<void> }[] = []

  constructor(library: keyof typeof LIBRARIES, { bootstrap, name }: { bootstrap: string; name: string }) {
    this.library = LIBRARIES[library]
    this.name = name
    const sockets = library === 'kafkajs' ? { socketFactory } : {}
    this.config = { brokers: [bootstrap], clientId: 'shop', logLevel: 0, connectionTimeout: WAIT_MS_MAX, ...sockets }
    this.kafka = new this.library.Kafka(this.config)
    this.admin = this.owned(this.kafka.admin({ retry: QUICK_RETRY }))
  }

  owned<Part extends { disconnect(): Promise<void> }>(part: Part): Part {
    this.#opened.push(part)
    return part
  }

  async topic(numPartitions = 1, topic = this.name): Promise<string> {
    await this.admin.createTopics({ topics: [{ topic, numPartitions }] })
    return topic
  }

  async producer(config: Api.ProducerConfig = {}): Promise<Api.Producer> {
    const producer = this.owned(
      this.kafka.producer({ createPartitioner: this.library.Partitioners.DefaultPartitioner, ...config }),
    )
    await producer.connect()
    return producer
  }

  /** Creates the topic, and sends the values "0", "1" and so on to each partition. */
  async filled(count: number, partitions = 1): Promise<Api.Producer> {
    const topic = await this.topic(partitions)
    const producer = await this.producer()
    const messages = range(partitions).flatMap((partition) =>
      range(count).map((index) => ({ partition, value: `${index}` })),
    )
    await producer.send({ topic, messages })
    return producer
  }

  consumer(config: Partial<Api.ConsumerConfig> = {}): Api.Consumer {
    return this.owned(
      this.kafka.consumer({ groupId: this.name, maxWaitTimeInMs: 50, heartbeatInterval: 100, ...config }),
    )
  }

  /** Returns a consumer that is subscribed to the topic from its beginning. */
  async subscribed(config: Partial<Api.ConsumerConfig> = {}): Promise<Api.Consumer> {
    const consumer = this.consumer(config)
    await consumer.connect()
    await consumer.subscribe({ topics: [this.name], fromBeginning: true })
    return consumer
  }

  async committed(): Promise<string[]> {
    const [found] = await this.admin.fetchOffsets({ groupId: this.name, topics: [this.name] })
    return found!.partitions.toSorted((a, b) => a.partition - b.partition).map(({ offset }) => offset)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#opened.map((part) => part.disconnect()))
  }
}

export function range(length: number): number[] {
  return Array.from({ length }, (_, index) => index)
}

export async function until(isDone: () => unknown): Promise<void> {
  const deadlineMs = systemClock.monotonicMs() + WAIT_MS_MAX
  while (!(await isDone())) {
    if (systemClock.monotonicMs() > deadlineMs) throw new Error(`Timed out while waiting for ${isDone}`)
    await systemTimers.sleep(10)
  }
}

/** Collects the payloads of an event. */
export function recorded(
  part: Api.Consumer | Api.Producer | Api.Admin,
  key: keyof Api.ConsumerEvents,
): Record<string, unknown>[] {
  const payloads: Record<string, unknown>[] = []
  const consumer = part as Api.Consumer
  consumer.on(consumer.events[key], ({ payload }) => payloads.push(payload))
  return payloads
}

/** Resolves with what a program can test about the call's error. Messages are left out, because the adapter has its own. */
export async function failure(call: () => unknown): Promise<unknown> {
  try {
    await call()
  } catch (error) {
    return shapeOf(error)
  }
  throw new Error(`Expected an error from ${call}`)
}

export function shapeOf(error: unknown): unknown {
  const { name, retriable, type, code, retryCount, topic, cause, errors, groups } = error as Record<string, never>
  const nested = [cause, ...(errors ?? []), ...((groups ?? []) as { error: Error }[]).map((group) => group.error)]
  return { name, retriable, type, code, retryCount, topic, nested: nested.filter(Boolean).map(shapeOf) }
}
