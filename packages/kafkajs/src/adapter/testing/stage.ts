/** Runs a scenario on real kafkajs or on the adapter, and disconnects what it created. */
import { assert } from '@ottla/base'
import type { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import type { Settings } from '@ottla/broker/testing/broker-fixture.ts'
import type * as Api from '../../../types/index.js'
import { type Library, type LibraryName, World } from './world.ts'

export const QUICK_RETRY = { retries: 2, initialRetryTime: 5, maxRetryTime: 20 }

/** Runs the scenario in a new world. */
export async function staged<Result>(
  scenario: (stage: Stage) => Promise<Result>,
  {
    library = 'adapter',
    settings,
    canStall = false,
  }: { library?: LibraryName; settings?: Settings; canStall?: boolean } = {},
): Promise<Result> {
  const world = await World.start(settings)
  return await world.run(async () => {
    await using stage = new Stage(world, { library, canStall })
    return await scenario(stage)
  })
}

export class Stage implements AsyncDisposable {
  readonly world: World
  readonly host: string
  readonly libraryName: LibraryName
  readonly library: Library
  readonly kafka: Api.Kafka
  readonly admin: Api.Admin
  readonly config: Api.KafkaConfig
  /** The name of the scenario's topic and group, and the prefix of its other names. */
  readonly name: string = 'orders'
  readonly #process: StallingProcess | undefined
  readonly #opened: { disconnect(): Promise<void> }[] = []

  constructor(
    world: World,
    { library, host = 'client', canStall }: { library: LibraryName; host?: string; canStall?: boolean },
  ) {
    const stalling = canStall ? world.stalling(library, host) : null
    this.#process = stalling?.process
    this.world = world
    this.host = host
    this.libraryName = library
    this.library = stalling?.library ?? world.library(library)
    this.config = world.configOf(library, host, this.#process)
    this.kafka = new this.library.Kafka(this.config)
    this.admin = this.owned(this.kafka.admin({ retry: QUICK_RETRY }))
  }

  get process(): StallingProcess {
    assert(this.#process !== undefined, 'Only a stage with canStall has a process of its own')
    return this.#process
  }

  owned<Part extends { disconnect(): Promise<void> }>(part: Part): Part {
    this.#opened.push(part)
    return part
  }

  until(isDone: () => unknown): Promise<void> {
    return this.world.until(isDone)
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

/**
 * Resolves with what a program can test about the call's error. Messages are left out, because the adapter has its own.
 */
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
