/**
 * Hedges a request to an object store: sends it again if it takes much longer than usual. Object stores respond to some
 * requests very late or never, while later requests are unaffected. Without hedging, a client would wait until the
 * request times out.
 *
 * Use hedging only for requests that are idempotent and may be reordered: all reads, and writes of an object whose
 * content never varies.
 */
import { deferred } from '@ottla/base'
import { hasFailed } from '@ottla/base/objects'
import { type Clock, exponentialBackoffMs, type Timer, type Timers } from '@ottla/base/time'

/**
 * The maximum number of attempts. The intervals between them double, so the last attempt starts at least 15 s after the
 * first, and a short outage does not fail them all.
 */
const REQUESTS_MAX = 5
/** After this many failures the caller receives the error, without waiting for hung requests to time out. */
const FAILURES_MAX = 2
/** The next attempt is sent after this multiple of the typical latency. */
const HEDGE_FACTOR = 4
const HEDGE_DELAY_MS_MIN = 1_000
/** The assumed throughput for large objects. On a slower link the typical latency is higher too. */
const BYTES_PER_MS = 10_000
/**
 * A download at this rate or above is not hedged, because it transfers a chunk within the request timeout. On a
 * saturated link, duplicates would slow all downloads until none of them completes.
 */
const PROGRESS_BYTES_PER_MS_MIN = 40
/** The typical latency is the median over this many recent requests. */
const REMEMBERED = 15

export interface HedgedRequestsOptions {
  readonly clock: Clock
  readonly timers: Timers
}

/** Sends one attempt, and may report the bytes of the response as they arrive. */
type Send<T> = (signal: AbortSignal, onProgress: (bytes: number) => void) => Promise<T>

export class HedgedRequests {
  readonly #options: HedgedRequestsOptions
  readonly #durationsMs: number[] = []

  constructor(options: HedgedRequestsOptions) {
    this.#options = options
  }

  /**
   * Resolves with the first response. `send` must abort its request when the signal aborts. Rejects with the first
   * error that is specific to the object or, if the store is unavailable, when no attempt is left or `FAILURES_MAX`
   * attempts have failed.
   */
  async run<T>(bytes: number, send: Send<T>): Promise<T> {
    const { clock, timers } = this.#options
    const beganMs = clock.monotonicMs()
    const hedgeDelayMs = this.#hedgeDelayMs + bytes / BYTES_PER_MS
    const end = new AbortController()
    const firstResponse = deferred<T>()
    const requests = { begun: 0, failed: 0, receivedBytes: 0, next: null as Timer | null }
    const onProgress = (count: number): void => {
      requests.receivedBytes += count
    }
    const hedgeAfter = (delayMs: number): void => {
      const expectedBytes = requests.receivedBytes + delayMs * PROGRESS_BYTES_PER_MS_MIN
      requests.next = timers.after(delayMs, () =>
        requests.receivedBytes < expectedBytes ? begin() : hedgeAfter(delayMs),
      )
    }
    const begin = (): void => {
      const delayMs = exponentialBackoffMs(++requests.begun, { firstMs: hedgeDelayMs, maxMs: Infinity })
      if (requests.begun < REQUESTS_MAX) hedgeAfter(delayMs)
      send(end.signal, onProgress).then(firstResponse.resolve, (error: Error) => {
        const isLast = ++requests.failed >= Math.min(requests.begun, FAILURES_MAX)
        if (isLast || !hasFailed(error, 'unavailable')) firstResponse.reject(error)
      })
    }
    begin()
    try {
      const response = await firstResponse.promise
      this.#note(clock.monotonicMs() - beganMs)
      return response
    } finally {
      requests.next?.cancel()
      // A single attempt has already ended, and an abort would only cost a stack trace.
      if (requests.begun > 1) end.abort()
    }
  }

  get #hedgeDelayMs(): number {
    const sorted = this.#durationsMs.toSorted((left, right) => left - right)
    return Math.max(HEDGE_DELAY_MS_MIN, HEDGE_FACTOR * (sorted[Math.floor(sorted.length / 2)] ?? 0))
  }

  #note(durationMs: number): void {
    this.#durationsMs.push(durationMs)
    if (this.#durationsMs.length > REMEMBERED) this.#durationsMs.shift()
  }
}
