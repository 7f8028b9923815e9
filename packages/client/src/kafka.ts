/** The `Kafka` class, a facade that shares one client across an application and shuts its components down in the right order. */
import * as operations from './admin.ts'
import { parseBootstrap } from './bootstrap.ts'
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
import type { RegistryAddress } from './registry/registry-connection.ts'
import type { SchemaRegistry, SchemaRegistryOptions } from './registry/schema-registry.ts'

export interface KafkaOptions extends Omit<ClientOptions, 'bootstrap'> {
  /** The bootstrap brokers: `['host:port', …]`, or a comma-separated string. */
  readonly brokers: string | readonly string[]
}

type Operations = typeof operations
type OnClient<F> = F extends (client: Client, ...rest: infer R) => infer T ? (...rest: R) => T : never

/** The result of `kafka.admin()`: all admin functions, without their client argument. */
export type Admin = { readonly [Name in keyof Operations]: OnClient<Operations[Name]> }

/** An application's entry point to a cluster. Everything created from one `Kafka` shares its connections, and is closed by `close`. */
export class Kafka {
  readonly #options: ClientOptions
  readonly #closing = new AbortController()
  #opening: Promise<Client> | null = null
  #opened: Client | null = null
  #queueParts: QueueParts | null = null

  /** Connects lazily, on the first method call. Throws TypeError for unknown options. */
  constructor(options: KafkaOptions) {
    checkOptions('Kafka', options)
    const { brokers, ...others } = options
    if (brokers === undefined || brokers.length === 0)
      throw new TypeError("Kafka requires at least one bootstrap broker: brokers: ['HOST:PORT']")
    this.#options = { ...others, bootstrap: typeof brokers === 'string' ? brokers : brokers.join(',') }
  }

  /**
   * Returns the client that producers, consumers and admin functions share. Rejects with BrokersUnreachableError or AuthenticationError, as
   * do all other methods. The next call retries.
   */
  async client(): Promise<Client> {
    const { signal } = this.#closing
    signal.throwIfAborted()
    this.#opening ??= openClient(this.#options, { signal }).catch((error) => {
      this.#opening = null
      throw error
    })
    this.#opened = await this.#opening
    return this.#opened
  }

  /** Creates a producer. Throws MissingModuleError if the module for its `compression` is not installed. */
  async producer(options: ProducerOptions = {}): Promise<Producer> {
    return new Producer(await this.client(), options)
  }

  /** Joins a group: see GroupConsumer.join. */
  async consumer(options: GroupConsumerOptions, abort: { signal?: AbortSignal } = {}): Promise<GroupConsumer> {
    return await GroupConsumer.join(await this.client(), options, abort)
  }

  /**
   * Joins a share group, which delivers each record to one member: see ShareConsumer.join. Resolves when the group's start offsets are
   * initialized, so that no record sent afterwards is missed. Waits at most 15 seconds, and does not wait for leaderless partitions.
   */
  async shareConsumer(options: ShareConsumerOptions): Promise<ShareConsumer> {
    const consumer = ShareConsumer.join(await this.client(), options)
    await consumer.started()
    return consumer
  }

  /** Returns a job queue, which connects on first use: see Queue. Throws if the name is invalid or the format is missing. */
  queue<In, Out = In>(name: string, options: QueueOptions<In, Out>): Queue<In, Out> {
    return new Queue({ parts: () => this.#openQueueParts(), closing: this.#closing.signal }, name, options)
  }

  /**
   * Returns the formats backed by a schema registry, without sending a request. Without `url`, it uses Ottla's built-in registry, with this
   * client's TLS settings and credentials. Requests then fail over between the bootstrap brokers and the brokers that the client has
   * discovered. Rejects with TypeError for unknown options, and with TlsSettingsError.
   */
  async registry(options: Partial<SchemaRegistryOptions> = {}): Promise<SchemaRegistry> {
    // The module is imported lazily, so that applications without schemas do not load it.
    const { SchemaRegistry } = await import('./registry/schema-registry.ts')
    const { builtInAddress } = await import('./registry/built-in-address.ts')
    const { tlsOf } = await import('./ssl.ts')
    const { url } = options
    if (url !== undefined) return new SchemaRegistry({ ...options, url })
    const { bootstrap, ssl = false, sasl } = this.#options
    const given = parseBootstrap(bootstrap!)
    const access = { tls: ssl === false ? undefined : tlsOf(ssl), sasl: options.auth === undefined ? sasl : undefined }
    const address = (): RegistryAddress =>
      builtInAddress({ ...access, brokers: [...given, ...(this.#opened?.connections.brokers.values() ?? [])] })
    return new SchemaRegistry({ ...options, url: [], address })
  }

  /** Reads given partitions without a group: see AssignedConsumer.open. */
  async reader(options: AssignedConsumerOptions, abort: { signal?: AbortSignal } = {}): Promise<AssignedConsumer> {
    return await AssignedConsumer.open(await this.client(), options, abort)
  }

  /** Returns the admin functions, bound to this client: `admin.createTopics([…])`. */
  async admin(): Promise<Admin> {
    const client = await this.client()
    const bound = Object.entries(operations).map(([name, operation]) => {
      return [name, (operation as (client: Client, ...rest: unknown[]) => unknown).bind(null, client)]
    })
    return Object.fromEntries(bound) as Admin
  }

  /**
   * Shuts down gracefully: consumers leave their groups, then producers flush, then the connections are closed. Takes at most as long as
   * one consumer's `leave` plus one producer's `close`. Idempotent.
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

  /** Like `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /**
   * Opens the resources that queues share. They stay available during `close`, because the handlers that `close` waits for may add jobs to
   * any queue.
   */
  async #openQueueParts(): Promise<QueueParts> {
    const client = this.#queueParts?.client ?? (await this.client())
    this.#queueParts ??= { client, producer: new Producer(client, { autoCreateTopics: false }) }
    return this.#queueParts
  }
}

async function disposeAll(parts: readonly AsyncDisposable[]): Promise<void> {
  await Promise.all(parts.map((part) => part[Symbol.asyncDispose]()))
}
