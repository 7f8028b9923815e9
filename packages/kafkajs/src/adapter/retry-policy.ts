/** The `retry` option: which errors are retried, how long the backoff is, and which error ends the retries. */
import { DAY_MS, retry } from '@ottla/base/time'
import { numberOr } from '@ottla/client/kafkajs/coercion'
import type { RetryOptions } from '../../types/index.js'
import { mappedError } from './error-mapping.ts'
import { KafkaJSNonRetriableError, KafkaJSNumberOfRetriesExceeded } from './errors.ts'
import type { Ports } from './ports.ts'

/** Errors with these names indicate a bug, which another attempt would not fix. */
const BUGS: readonly unknown[] = ['TypeError', 'RangeError', 'SyntaxError', 'ReferenceError']
/** The limit of `totalBackoffMs`, which timers must be able to wait. */
const TOTAL_MS_MAX = 7 * DAY_MS

export class RetryPolicy {
  readonly retries: number
  readonly restartOnFailure: RetryOptions['restartOnFailure']
  readonly #backoff: { firstMs: number; maxMs: number; multiplier: number; jitter: number }
  readonly #ports: Ports

  constructor(options: RetryOptions, ports: Ports) {
    this.#ports = ports
    // kafkajs retries while the count of retries is below this option.
    this.retries = options.retries === undefined ? 5 : Math.max(0, Math.ceil(numberOr(options.retries, 0)))
    this.restartOnFailure = options.restartOnFailure
    this.#backoff = {
      firstMs: numberOr(options.initialRetryTime, 300),
      maxMs: numberOr(options.maxRetryTime, 30_000),
      multiplier: numberOr(options.multiplier, 2),
      jitter: numberOr(options.factor, 0.2),
    }
  }

  /** The approximate sum of all backoffs. */
  get totalBackoffMs(): number {
    let total = 0
    for (let failures = 1; failures <= this.retries; failures++) {
      const backoffMs = this.#meanBackoffMs(failures)
      if (backoffMs === this.#meanBackoffMs(failures + 1))
        return Math.min(TOTAL_MS_MAX, total + Math.max(1, backoffMs) * (this.retries - failures + 1))
      total += backoffMs
    }
    return Math.min(TOTAL_MS_MAX, total)
  }

  backoffMs(failures: number): number {
    const jitter = this.#backoff.jitter * (2 * this.#ports.random.float() - 1)
    return Math.ceil(this.#meanBackoffMs(failures) * (1 + jitter))
  }

  /** Returns the error that ends the attempts after this many failures, or null if there is another attempt. */
  finalError(error: unknown, failures: number): Error | null {
    if (!isRetriable(error)) return nonRetriable(error)
    return failures > this.retries ? this.exhausted(error) : null
  }

  exhausted(error: unknown): Error {
    const { retries: retryCount } = this
    return new KafkaJSNumberOfRetriesExceeded(error as Error, { retryCount, retryTime: this.backoffMs(retryCount + 1) })
  }

  /** Calls the client until it succeeds. An error that `canRetry` declines is thrown at once, as a kafkajs error. */
  async run<Result>(
    attempt: () => Promise<Result>,
    { canRetry = isRetriable, signal }: { canRetry?: (error: unknown) => boolean; signal?: AbortSignal } = {},
  ): Promise<Result> {
    try {
      return await retry(attempt, {
        timers: this.#ports.timers,
        canRetry: (error, failures) => failures <= this.retries && canRetry(mappedError(error)),
        backoffMs: (failures) => this.backoffMs(failures),
        signal,
      })
    } catch (thrown) {
      const error = mappedError(thrown)
      throw canRetry(error) && signal?.aborted !== true ? this.exhausted(error) : error
    }
  }

  #meanBackoffMs(failures: number): number {
    const { firstMs, maxMs, multiplier } = this.#backoff
    return Math.min(maxMs, firstMs * multiplier ** (failures - 1) || 0)
  }
}

export function isRetriable(error: unknown): boolean {
  const { retriable, name } = Object(error) as { retriable?: unknown; name?: unknown }
  return retriable !== false && !BUGS.includes(name)
}

export function nonRetriable(error: unknown): Error {
  return new KafkaJSNonRetriableError(error as Error, { cause: (Object(error) as Error).cause ?? error })
}
