/**
 * Owns the class `Kafka`: one client for a whole program, and the order in which everything on it ends. What it returns are
 * the classes and functions that also take a client.
 */
import * as operations from './admin.ts'
import { type Client, type ClientOptions, openClient } from './client.ts'
import { AssignedConsumer, type AssignedConsumerOptions } from './consumer/assigned-consumer.ts'
import { GroupConsumer } from './consumer/group-consumer.ts'
import type { GroupConsumerOptions } from './consumer/group-consumer-options.ts'
import { ShareConsumer, type ShareConsumerOptions } from './consumer/share-consumer.ts'
import { DisposedError } from './errors.ts'
import { checkOptions } from './option-names.ts'
import { Producer } from './producer/producer.ts'
import type { ProducerOptions } from './producer/producer-options.ts'
import { Queue, type QueueOptions, type QueueParts } from './queue/queue.ts'

export interface KafkaOptions extends Omit<ClientOptions, 'bootstrap'> {
  /** Some brokers of the cluster, which name the others: `['host:port', …]`, or one text with commas. */
  readonly brokers: string | readonly string[]
}

type Operations = typeof operations
type OnClient<F> = F extends (client: Client, ...rest: infer R) => infer T ? (...rest: R) => T : never

/** What `kafka.admin()` returns: all functions of the page Administration, without their first argument. */
export type Admin = { readonly [Name in keyof Operations]: OnClient<Operations[Name]> }

/** The way into a cluster for a whole program. All that comes from one `Kafka` shares its connections, and ends with `close`. */
export class Kafka {
  readonly #options: ClientOptions
  readonly #closing = new AbortController()
  #opening: Promise<Client> | null = null
  #queueParts: QueueParts | null = null

  /** Connects with the first call of a method. Throws TypeError for options that do not exist. */
  constructor(options: KafkaOptions) {
    checkOptions('Kafka', options)
    const { brokers, ...others } = options
    if (brokers === undefined || brokers.length === 0)
      throw new TypeError("Kafka needs the addresses of some brokers: brokers: ['HOST:PORT']")
    this.#options = { ...others, bootstrap: typeof brokers === 'string' ? brokers : brokers.join(',') }
  }

  /**
   * The client that producers, consumers and functions for administration share. Rejects with BrokersUnreachableError or
   * AuthenticationError; the next call tries again. All other methods reject likewise.
   */
  async client(): Promise<Client> {
    const { signal } = this.#closing
    signal.throwIfAborted()
    this.#opening ??= openClient(this.#options, { signal }).catch((error) => {
      this.#opening = null
      throw error
    })
    return await this.#opening
  }

  /** A new producer. Throws MissingModuleError if the module for its `compression` is not installed. */
  async producer(options: ProducerOptions = {}): Promise<Producer> {
    return new Producer(await this.client(), options)
  }

  /** Joins a group: see GroupConsumer.join. */
  async consumer(options: GroupConsumerOptions, abort: { signal?: AbortSignal } = {}): Promise<GroupConsumer> {
    return await GroupConsumer.join(await this.client(), options, abort)
  }

  /**
   * Joins a share group, from which each record goes to one member: see ShareConsumer.join. Resolves when the group has its start offsets,
   * so that it misses no record that is sent from then on. It waits 15 seconds at most, and not for a partition without a leader.
   */
  async shareConsumer(options: ShareConsumerOptions): Promise<ShareConsumer> {
    const consumer = ShareConsumer.join(await this.client(), options)
    await consumer.started()
    return consumer
  }

  /** A job queue: see Queue. It connects with its first call. Throws for an invalid name, or without a format. */
  queue<In, Out = In>(name: string, options: QueueOptions<In, Out>): Queue<In, Out> {
    return new Queue({ parts: () => this.#openQueueParts(), closing: this.#closing.signal }, name, options)
  }

  /** Reads given partitions without a group: see AssignedConsumer.open. */
  async reader(options: AssignedConsumerOptions, abort: { signal?: AbortSignal } = {}): Promise<AssignedConsumer> {
    return await AssignedConsumer.open(await this.client(), options, abort)
  }

  /** The functions for administration, without their first argument: `admin.createTopics([…])`. */
  async admin(): Promise<Admin> {
    const client = await this.client()
    const bound = Object.entries(operations).map(([name, operation]) => {
      return [name, (operation as (client: Client, ...rest: unknown[]) => unknown).bind(null, client)]
    })
    return Object.fromEntries(bound) as Admin
  }

  /**
   * Ends everything on this client: consumers leave their groups, then producers deliver what was sent, then the connections
   * are closed. Takes at most as long as `leave` and `close` of one of them. Idempotent.
   */
  async close(): Promise<void> {
    this.#closing.abort(new DisposedError('client'))
    const client = await this.#opening?.catch(() => null)
    if (client == null) return
    const parts = [...client.parts]
    const isProducer = (part: AsyncDisposable): boolean => part instanceof Producer
    await disposeAll(parts.filter((part) => !isProducer(part)))
    await disposeAll(parts.filter(isProducer))
    await client[Symbol.asyncDispose]()
  }

  /** As `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Once they are open, also during `close`: the handlers that it waits for may add jobs to any queue. */
  async #openQueueParts(): Promise<QueueParts> {
    const client = this.#queueParts?.client ?? (await this.client())
    this.#queueParts ??= { client, producer: new Producer(client, { autoCreateTopics: false }) }
    return this.#queueParts
  }
}

async function disposeAll(parts: readonly AsyncDisposable[]): Promise<void> {
  await Promise.all(parts.map((part) => part[Symbol.asyncDispose]()))
}
