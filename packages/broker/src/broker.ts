/**
 * A broker, as a program or the command line uses it. `Broker.start` is the whole API for embedding: a broker on a disk, or one in
 * memory inside a test process. `lifecycle/startup.ts` has the order of a start.
 */

import { TaskHealth } from '@ottla/base/logging'
import type { IgnoredKey } from '@ottla/config'
import { verifyImage } from '@ottla/metadata'
import { portsFor } from './default-ports.ts'
import { type ForwardedPrincipal, signPrincipal } from './handlers/request/forwarded-principal.ts'
import { BrokerLifetime } from './lifecycle/lifetime.ts'
import { type Serving, startServing } from './lifecycle/startup.ts'
import type { Partition } from './partition/partition.ts'
import { type BrokerPorts, bracketed, configFor, type StartOptions } from './start-options.ts'

export type { BrokerPorts, StartOptions }

/** A broker in this process. */
export class Broker implements AsyncDisposable {
  readonly #life: BrokerLifetime
  readonly #serving: Serving
  /** Settings that have no effect here, each with its reason. */
  readonly ignoredSettings: readonly IgnoredKey[]

  /**
   * Starts a broker and resolves when it serves. Rejects with ConfigError, LogDirectoryError, NetworkError, DiskError,
   * StoreUnavailable, StoreBroken, DocumentError or UnsupportedFeatureError. Each message says what to do. Nothing is left
   * running then.
   */
  static async start(options: StartOptions = {}): Promise<Broker> {
    const loaded = configFor(options)
    const given = portsFor(options)
    const health = new TaskHealth(given.clock)
    const ports = { ...given, logger: health.observing(given.logger) }
    const life = new BrokerLifetime(ports.logger, health)
    try {
      return new Broker(life, await startServing(options, { loaded, ports, life }), loaded.ignored)
    } catch (error) {
      await life.end()
      throw error
    }
  }

  private constructor(life: BrokerLifetime, serving: Serving, ignoredSettings: readonly IgnoredKey[]) {
    this.#life = life
    this.#serving = serving
    this.ignoredSettings = ignoredSettings
  }

  /** HOST:PORT of the first listener, as clients are told it. */
  get bootstrap(): string {
    const [listener] = this.#serving.current.config.listeners
    return `${bracketed(listener!.advertisedHost)}:${listener!.advertisedPort || this.port}`
  }

  /** The first listener's real port. */
  get port(): number {
    return this.#serving.listeners.ports[0]!
  }

  /**
   * All open partitions of this broker.
   * @internal
   */
  partitions(): IteratorObject<Partition> {
    return this.#serving.partitions.all()
  }

  /**
   * For tests and the simulator: asserts what must be true of the metadata and the coordinators between two turns of the event
   * loop. The logs of `partitions` have a `verify` of their own.
   * @internal
   */
  verify(): void {
    const { current, groups, transactions, shares } = this.#serving
    verifyImage(current.image)
    groups.verify()
    transactions.coordinator.verify()
    shares.verify()
  }

  /** The proof with which a service in this process connects on behalf of a caller. Null before the registration. @internal */
  signPrincipal(caller: ForwardedPrincipal): Buffer | null {
    const { current, brokerId } = this.#serving
    return signPrincipal(current.image, brokerId, caller)
  }

  /** For `ottla/testing`, which has it encode the error responses that a test injects. @internal */
  get requests(): Pick<Serving['requests'], 'refuse'> {
    return this.#serving.requests
  }

  /** The port of the operator's HTTP endpoint. Null if there is none. */
  get httpPort(): number | null {
    return this.#serving.httpPort
  }

  /** Rejects when the broker cannot continue. The owner disposes it then. Never resolves. */
  get failed(): Promise<never> {
    return this.#life.failed
  }

  /** Takes no more requests, answers those that have begun, and closes every log. Idempotent. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#life.end()
  }
}
