/**
 * Tracks a broker from the beginning of startup to the end of shutdown. It records the components to dispose, and the
 * failure that stopped the broker, if any. This file does not depend on the components themselves.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Logger, TaskHealth } from '@ottla/base/logging'

export class BrokerLifetime {
  /**
   * The components in creation order. They are disposed in reverse order. If a component must be disposed later than
   * its creation order implies, a nested stack reserves its position.
   */
  readonly parts: AsyncDisposableStack
  /** Reports what the shutdown is waiting for. It is undefined if the broker's owner does not ask. */
  readonly onShutdownStep: ((what: string) => void) | undefined
  /** Tracks background tasks that are failing without stopping the broker. */
  readonly health: TaskHealth
  /** Whether a failure is resolved by restarting the broker within its process (`broker-runs.ts`). */
  restartsAfter: (error: unknown) => boolean = () => false
  #restartCause: unknown = null
  readonly #logger: Logger
  readonly #failed: Deferred<never> = deferred()
  #state: 'starting' | 'serving' | 'stopping' = 'starting'
  #ending: Promise<void> | null = null

  constructor(logger: Logger, health: TaskHealth, onShutdownStep?: (what: string) => void) {
    this.parts = onShutdownStep === undefined ? new AsyncDisposableStack() : new ReportingStack(onShutdownStep)
    this.onShutdownStep = onShutdownStep
    this.health = health
    this.#logger = logger
    // Avoid an unhandled rejection. If the owner does not await `failed`, the error is still logged.
    this.#failed.promise.catch(() => {})
  }

  get isServing(): boolean {
    return this.#state === 'serving'
  }

  get isStopping(): boolean {
    return this.#state === 'stopping'
  }

  get isRestarting(): boolean {
    return this.#restartCause !== null
  }

  /** The failure that requires a restart, or null. */
  get restartCause(): unknown {
    return this.#restartCause
  }

  /** Rejects when the broker cannot continue. Never resolves. */
  get failed(): Promise<never> {
    return this.#failed.promise
  }

  /** Logs why the broker cannot continue, and rejects `failed`. The broker's owner then disposes it. */
  fail(message: string, error: unknown): void {
    if (this.restartsAfter(error)) this.#restartCause ??= error
    // Later failures are consequences of the one that requires the restart.
    if (!this.isRestarting) this.#logger.error(message, { event: 'broker.failed', error })
    this.#failed.reject(error)
  }

  /** Rejects `failed` without logging an error, which also ends a startup in progress. */
  interrupt(reason: unknown): void {
    this.#failed.reject(reason)
  }

  /** Awaits a startup step. Also rejects if the broker fails, because the step may then never complete. */
  step<Result>(step: Promise<Result>): Promise<Result> {
    return Promise.race([step, this.failed])
  }

  /**
   * Awaits a step that opens a component, and adds the component to `parts`. If the startup ends first, it is disposed
   * once it is open.
   */
  async open<Part extends AsyncDisposable>(opening: Promise<Part>): Promise<Part> {
    try {
      return this.parts.use(await this.step(opening))
    } catch (error) {
      opening.then((part) => part[Symbol.asyncDispose]()).catch(() => {})
      throw error
    }
  }

  serves(): void {
    this.#state = 'serving'
  }

  /** Disposes all components. Idempotent. */
  async end(): Promise<void> {
    this.#state = 'stopping'
    this.#ending ??= this.parts.disposeAsync()
    await this.#ending
  }
}

/** Reports the name of each component before it disposes that component. */
class ReportingStack extends AsyncDisposableStack {
  readonly #report: (what: string) => void

  constructor(report: (what: string) => void) {
    super()
    this.#report = report
  }

  override use<Part extends AsyncDisposable | Disposable | null | undefined>(part: Part): Part {
    super.use(part)
    if (!part) return part
    // A plain object names itself by its tag.
    const { [Symbol.toStringTag]: name = part.constructor.name } = part as { [Symbol.toStringTag]?: string }
    this.defer(() => this.#report(`the broker's ${name} to stop`))
    return part
  }
}
