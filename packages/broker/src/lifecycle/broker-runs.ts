/**
 * Runs a broker, and restarts it within its process when its cluster goes on hold or is recovered. A restart disposes
 * every component, so no state survives from one timeline to the next, and a hold always begins at the same point of
 * the startup.
 *
 * Only the first start fails for a missing dependency, because a typo is then the likely cause. A restart waits until
 * the dependency is back.
 */
import { type Deferred, deferred } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { TaskHealth } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import { pause } from '@ottla/base/time'
import { ConfigError, type LoadedConfig } from '@ottla/config'
import { StoreBroken, StoreUnavailable } from '@ottla/metadata'
import { DuplicateBrokerError } from '../cluster/membership/registration.ts'
import { StallWatch } from '../conditions/stall-watch.ts'
import type { BrokerPorts, StartOptions } from '../start-options.ts'
import { OtherClusterError } from './directory-owners.ts'
import { BrokerLifetime } from './lifetime.ts'
import { type Serving, startServing } from './startup.ts'
import { WaitingProbes } from './waiting-probes.ts'

/** The backoff before a restart is retried. */
const RETRY_MS = 1_000

/**
 * The errors of a store, a file or a port that is missing, rejects the broker, or belongs to someone else. The session
 * of the previous run looks like a duplicate until it expires, which an outage of the store can delay.
 */
const DEPENDENCY_ERRORS = [
  StoreUnavailable,
  StoreBroken,
  OtherClusterError,
  DiskError,
  NetworkError,
  ConfigError,
  DuplicateBrokerError,
]

export interface BrokerRunsOptions {
  readonly options: StartOptions
  readonly loaded: LoadedConfig
  readonly ports: BrokerPorts
}

export class BrokerRuns implements AsyncDisposable {
  readonly #options: BrokerRunsOptions
  readonly #stop = new AbortController()
  readonly #started: Deferred<void> = deferred()
  readonly #failed: Deferred<never> = deferred()
  #lifetime: BrokerLifetime | null = null
  #serving: Serving | null = null
  #running: Promise<void> = Promise.resolve()

  constructor(options: BrokerRunsOptions) {
    this.#options = options
    // Avoid an unhandled rejection. If the owner does not await `failed`, the error is still logged.
    this.#failed.promise.catch(() => {})
  }

  /** Resolves when the broker first serves records. Until then, `onHold` is called whenever it is on hold. */
  start(onHold: () => void): Promise<void> {
    this.#running = this.#runUntilStopped(onHold).catch((error) => {
      this.#started.reject(error)
      if (!this.#stop.signal.aborted) this.#failed.reject(error)
    })
    return this.#started.promise
  }

  /** The components of the latest run that has started. */
  get serving(): Serving {
    return this.#serving!
  }

  /** Rejects when the broker cannot continue. Never resolves. */
  get failed(): Promise<never> {
    return this.#failed.promise
  }

  /** Makes a pending `start` reject with the reason. The caller must still dispose this object. */
  interrupt(reason?: unknown): void {
    this.#stop.abort(reason)
    this.#lifetime?.interrupt(this.#stop.signal.reason)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.interrupt()
    await this.#running
    await this.#lifetime?.end()
  }

  async #runUntilStopped(onHold: () => void): Promise<void> {
    const { options, loaded, ports: given } = this.#options
    const { signal } = this.#stop
    // A restart disposes the components too, but is no shutdown.
    const onStep = options.onShutdownStep && ((what: string) => void (signal.aborted && options.onShutdownStep?.(what)))
    await using waitingProbes = new WaitingProbes()
    let [hasServed, awaited] = [false, '']
    for (let isRestart = false; ; isRestart = true) {
      signal.throwIfAborted()
      const health = new TaskHealth(given.clock)
      const logger = health.observing(given.logger)
      const { schedulerStats } = given
      using stalls = schedulerStats && new StallWatch({ ...given, schedulerStats, logger })
      const ports = { ...given, logger: stalls?.explaining(logger) ?? logger }
      const lifetime = new BrokerLifetime(ports.logger, health, onStep)
      const previous = this.#serving
      this.#lifetime = lifetime
      try {
        this.#serving = await startServing(options, { loaded, ports, lifetime, previous, waitingProbes })
        stalls?.start()
        hasServed ||= lifetime.isServing
        awaited = ''
        if (hasServed) this.#started.resolve()
        else onHold()
        await lifetime.failed
      } catch (error) {
        const waits = isRestart && this.#serving === previous && DEPENDENCY_ERRORS.some((kind) => error instanceof kind)
        if (signal.aborted || !(waits || lifetime.isRestarting || lifetime.restartsAfter(error))) throw error
        const reason = ((lifetime.restartCause ?? error) as Error).message
        if (!waits)
          given.logger.warn('Restarting this broker within its process; no action is needed', {
            event: 'broker.restarting',
            reason,
          })
        else if (reason !== awaited)
          given.logger.error(
            'This broker cannot restart yet, and serves no clients. It retries, and resumes when the cause is corrected',
            { event: 'broker.restart-failed', reason },
          )
        awaited = waits ? reason : ''
        // A component that still uses the store may fail to stop cleanly. All components are disposed regardless.
        await lifetime.end().catch((error) => {
          given.logger.debug('A component failed during the restart', {
            event: 'broker.restart-disposal-failed',
            error,
          })
        })
        if (!waits) continue
        // The certificates belong to a run.
        if (options.http !== undefined && options.http.tls !== true)
          await waitingProbes.open({ host: options.http.host, port: previous?.httpPort ?? options.http.port })
        await pause(RETRY_MS, { timers: given.timers, signal })
      }
    }
  }
}
