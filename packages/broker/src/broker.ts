/**
 * The broker's public interface for applications and the command line. `Broker.start` is the whole API for embedding a
 * broker, on disk or in memory inside a test process. `lifecycle/startup.ts` defines the startup order.
 */

import type { BrokerConfig, IgnoredKey } from '@ottla/config'
import { verifyImage } from '@ottla/metadata'
import { portsFor } from './default-ports.ts'
import { type ForwardedPrincipal, signPrincipal } from './handlers/request/forwarded-principal.ts'
import { BrokerRuns } from './lifecycle/broker-runs.ts'
import type { Serving } from './lifecycle/startup.ts'
import type { Partition } from './partition/partition.ts'
import {
  type BrokerPorts,
  bracketed,
  configFor,
  type OpenListener,
  type ServiceTrail,
  type StartOptions,
} from './start-options.ts'

export type { BrokerPorts, StartOptions }

/**
 * A broker in this process. As exported by `ottla/broker`, it also serves the schema registry and the HTTP gateway on
 * its listeners.
 */
export class Broker implements AsyncDisposable {
  readonly #runs: BrokerRuns
  #dependent: AsyncDisposable | null = null
  /** The settings that this broker ignores, each with the reason. */
  readonly ignoredSettings: readonly IgnoredKey[]

  /**
   * Starts a broker and resolves when it serves requests. Rejects with ConfigError, LogDirectoryError, NetworkError,
   * DiskError, StoreUnavailable, StoreBroken, DocumentError or UnsupportedFeatureError. Each message says what to do. A
   * failed start leaves nothing running. If the cluster is on hold, the promise stays pending until
   * `ottla cluster recover` has run.
   */
  static async start(options: StartOptions = {}): Promise<Broker> {
    const { signal } = options
    signal?.throwIfAborted()
    const loaded = configFor(options)
    const runs = new BrokerRuns({ options, loaded, ports: portsFor(options) })
    const broker = new this(runs, loaded.ignored)
    const interrupt = (): void => runs.interrupt(signal!.reason)
    signal?.addEventListener('abort', interrupt)
    try {
      await runs.start(() => options.onHold?.(broker))
      signal?.throwIfAborted()
      return broker
    } catch (error) {
      await runs[Symbol.asyncDispose]()
      throw error
    } finally {
      signal?.removeEventListener('abort', interrupt)
    }
  }

  /** @internal */
  protected constructor(runs: BrokerRuns, ignoredSettings: readonly IgnoredKey[]) {
    this.#runs = runs
    this.ignoredSettings = ignoredSettings
  }

  get #serving(): Serving {
    return this.#runs.serving
  }

  /** The advertised HOST:PORT of the first listener. */
  get bootstrap(): string {
    const { advertisedHost, advertisedPort } = this.listeners[0]!
    return `${bracketed(advertisedHost)}:${advertisedPort}`
  }

  /** The port that the first listener is bound to. */
  get port(): number {
    return this.listeners[0]!.bindPort
  }

  /** The open listeners. It is a new array after each change. @internal */
  get listeners(): readonly OpenListener[] {
    return this.#serving.listeners.opened
  }

  /**
   * All open partitions of this broker.
   * @internal
   */
  partitions(): IteratorObject<Partition> {
    return this.#serving.partitions.all()
  }

  /**
   * For tests and the simulator: asserts the invariants of the metadata and the coordinators between two turns of the
   * event loop. The logs of `partitions` have their own `verify`.
   * @internal
   */
  verify(): void {
    const { current, groups, transactions, shares } = this.#serving
    verifyImage(current.image)
    groups.verify()
    transactions.coordinator.verify()
    shares.verify()
  }

  /**
   * Signs a principal, so that an in-process service can connect on behalf of that principal. Returns null until the
   * broker has registered. @internal
   */
  signPrincipal(caller: ForwardedPrincipal): Buffer | null {
    const { current, brokerId } = this.#serving
    return signPrincipal(current.image, brokerId, caller)
  }

  /**
   * The audit trail, for the services of this process. Null without `audit.enable`, and while the cluster is on
   * hold. @internal
   */
  get auditTrail(): ServiceTrail | null {
    return this.#serving.audit?.trail ?? null
  }

  /** The broker's current settings while it is the active controller, and otherwise null. @internal */
  get controllerConfig(): BrokerConfig | null {
    const { controller, current } = this.#serving
    return controller.isActive ? current.config : null
  }

  /** For `ottla/testing`, which uses it to encode the error responses that a test injects. @internal */
  get requests(): Pick<Serving['requests'], 'reject'> {
    return this.#serving.requests
  }

  /**
   * Registers a client to be disposed before this broker stops, because the client's open requests would delay the
   * shutdown. @internal
   */
  stopAfter(dependent: AsyncDisposable): void {
    this.#dependent = dependent
  }

  /** The port of the HTTP endpoint for operators, or null if there is none. */
  get httpPort(): number | null {
    return this.#serving.httpPort
  }

  /** Rejects when the broker cannot continue; the owner must then dispose it. Never resolves. */
  get failed(): Promise<never> {
    return this.#runs.failed
  }

  /** Stops accepting requests, completes the requests in flight, and closes every log. Idempotent. */
  async close(): Promise<void> {
    await this[Symbol.asyncDispose]()
  }

  /** Like `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#dependent !== null) await this.#dependent[Symbol.asyncDispose]()
    await this.#runs[Symbol.asyncDispose]()
  }
}
