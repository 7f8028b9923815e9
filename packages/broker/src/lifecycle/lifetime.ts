/**
 * A broker from the beginning of its start to the end of its stop: what it has to dispose, and why it cannot continue. Does not
 * know its parts.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Logger, TaskHealth } from '@ottla/base/logging'

export class BrokerLifetime {
  /**
   * The parts, in the order in which they were made. They are disposed in reverse. A part that is made later than its place in
   * this order gets a stack of its own there.
   */
  readonly parts = new AsyncDisposableStack()
  /** The background tasks that are failing while the broker continues. */
  readonly health: TaskHealth
  readonly #logger: Logger
  readonly #failed: Deferred<never> = deferred()
  #state: 'starting' | 'serving' | 'stopping' = 'starting'
  #ending: Promise<void> | null = null

  constructor(logger: Logger, health: TaskHealth) {
    this.health = health
    this.#logger = logger
    // An owner that does not wait for `failed` finds the error in the log.
    this.#failed.promise.catch(() => {})
  }

  get isServing(): boolean {
    return this.#state === 'serving'
  }

  get isStopping(): boolean {
    return this.#state === 'stopping'
  }

  /** Rejects when the broker cannot continue. Never resolves. */
  get failed(): Promise<never> {
    return this.#failed.promise
  }

  /** Logs why the broker cannot continue. Its owner disposes it then. */
  fail(message: string, error: unknown): void {
    this.#logger.error(message, { event: 'broker.failed', error })
    this.#failed.reject(error)
  }

  /** A step of the start. Also rejects when the broker fails, because the step may never end then. */
  step<Result>(step: Promise<Result>): Promise<Result> {
    return Promise.race([step, this.failed])
  }

  serves(): void {
    this.#state = 'serving'
  }

  /** Disposes all parts. Idempotent. */
  async end(): Promise<void> {
    this.#state = 'stopping'
    this.#ending ??= this.parts.disposeAsync()
    await this.#ending
  }
}
