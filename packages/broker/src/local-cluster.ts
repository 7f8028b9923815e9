/**
 * Several brokers in one process with one metadata store, for tests and for applications that embed them. Each is a
 * complete broker, with its own id, data directory and port. They replicate over the network, as brokers on several
 * machines do. They all exit with the process. `ottla start --brokers N` runs each broker in its own process.
 */
import { checkNodeVersion, type Deferred, deferred } from '@ottla/base'
import { ConfigError } from '@ottla/config'
import { StoreView } from '@ottla/metadata/memory'
import { Broker, type StartOptions } from './broker.ts'
import {
  checkClusterOptions,
  hasExternalStore,
  initialTopicsOf,
  type LocalClusterOptions,
  lockSharedDirectory,
  openSharedStore,
  optionsOfBroker,
  optionsWithExternalStore,
} from './cluster-options.ts'
import { portsFor } from './default-ports.ts'

export type { LocalClusterOptions }

/** A cluster of several brokers in this process. */
export class LocalCluster implements AsyncDisposable {
  readonly brokers: readonly Broker[]
  readonly #stack: AsyncDisposableStack
  readonly #failed: Deferred<never> = deferred()

  /** Resolves when all brokers are serving. Rejects as `Broker.start` does, and leaves nothing running in that case. */
  static async start(options: LocalClusterOptions): Promise<LocalCluster> {
    checkNodeVersion()
    checkClusterOptions(options)
    const isExternal = hasExternalStore(options)
    if (isExternal && options.brokers > 1)
      throw new ConfigError(['Cannot use etcd or PostgreSQL for several brokers in one process'])
    const stack = new AsyncDisposableStack()
    try {
      lockSharedDirectory(options, stack)
      const store = isExternal ? null : await openSharedStore(options, stack)
      const brokers: Broker[] = []
      const memoryBytes = portsFor(options).memoryBytesMax() / options.brokers
      // Start them sequentially: the first broker formats the cluster, and the others then join it.
      for (let id = 1; id <= options.brokers; id++) {
        const ports = {
          ...options.ports,
          memoryBytesMax: () => memoryBytes,
          ...(store !== null && { openStore: async () => new StoreView(store) }),
        }
        const own = isExternal ? optionsWithExternalStore(options, id) : optionsOfBroker(options, id)
        const initialTopics = initialTopicsOf(options, { isLast: id === options.brokers, brokers: options.brokers })
        // biome-ignore lint/complexity/noThisInStatic: the subclass starts its own brokers
        brokers.push(stack.use(await this.startBroker({ ...own, initialTopics, ports })))
      }
      return new this(brokers, stack)
    } catch (error) {
      await stack.disposeAsync()
      throw error
    }
  }

  /** @internal */
  protected static startBroker(options: StartOptions): Promise<Broker> {
    return Broker.start(options)
  }

  /** @internal */
  protected constructor(brokers: readonly Broker[], stack: AsyncDisposableStack) {
    this.brokers = brokers
    this.#stack = stack
    for (const broker of brokers) broker.failed.catch((error) => this.#failed.reject(error))
    this.#failed.promise.catch(() => {})
  }

  /** HOST:PORT of every broker, separated by commas. */
  get bootstrap(): string {
    return this.brokers.map((broker) => broker.bootstrap).join(',')
  }

  /** Rejects when a broker cannot continue. Never resolves. */
  get failed(): Promise<never> {
    return this.#failed.promise
  }

  /** Stops the brokers sequentially, in reverse order. Idempotent. */
  async close(): Promise<void> {
    await this[Symbol.asyncDispose]()
  }

  /** Like `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
