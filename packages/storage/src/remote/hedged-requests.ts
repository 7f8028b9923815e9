/**
 * Sends a request to an object store again if it takes much longer than others. Object stores answer some requests very late or never, and
 * the next ones as fast as ever. Whoever waits for records would otherwise wait until the request times out.
 *
 * Only for requests that the store may carry out any number of times, in any order: each read, and an object that always has the same
 * content.
 */
import { deferred } from '@ottla/base'
import { hasFailed } from '@ottla/base/objects'
import type { Clock, Timer, Timers } from '@ottla/base/time'

/** The intervals double. So the last request follows the first after 15 s or more, and a short outage does not swallow them all. */
const REQUESTS_MAX = 5
/** After so many failures the caller gets the error, and does not wait for the timeouts of requests that hang. */
const FAILURES_MAX = 2
/** How many times as long as usual a request may take before the next one is sent. */
const PATIENCE = 4
const PATIENCE_MS_MIN = 1_000
/** For large objects. On a slower line the usual time is longer, too. */
const BYTES_PER_MS = 10_000
/** The usual time is the median of so many requests. */
const REMEMBERED = 15

export interface RepeatedRequestsOptions {
  readonly clock: Clock
  readonly timers: Timers
}

export class RepeatedRequests {
  readonly #options: RepeatedRequestsOptions
  readonly #durationsMs: number[] = []

  constructor(options: RepeatedRequestsOptions) {
    this.#options = options
  }

  /**
   * The first answer. `send` ends its request if the signal aborts. Rejects with the first error that tells something about the object, or
   * if the store is unavailable, when no request is left or `FAILURES_MAX` have failed.
   */
  async run<T>(bytes: number, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, timers } = this.#options
    const beganMs = clock.monotonicMs()
    const patienceMs = this.#patienceMs + bytes / BYTES_PER_MS
    const end = new AbortController()
    const answered = deferred<T>()
    const requests = { begun: 0, failed: 0, next: null as Timer | null }
    const begin = (): void => {
      const delayMs = patienceMs * 2 ** requests.begun++
      requests.next = requests.begun < REQUESTS_MAX ? timers.after(delayMs, begin) : null
      send(end.signal).then(answered.resolve, (error: Error) => {
        const isLast = ++requests.failed >= Math.min(requests.begun, FAILURES_MAX)
        if (isLast || !hasFailed(error, 'unavailable')) answered.reject(error)
      })
    }
    begin()
    try {
      const answer = await answered.promise
      this.#note(clock.monotonicMs() - beganMs)
      return answer
    } finally {
      requests.next?.cancel()
      end.abort()
    }
  }

  get #patienceMs(): number {
    const sorted = this.#durationsMs.toSorted((left, right) => left - right)
    return Math.max(PATIENCE_MS_MIN, PATIENCE * (sorted[Math.floor(sorted.length / 2)] ?? 0))
  }

  #note(durationMs: number): void {
    this.#durationsMs.push(durationMs)
    if (this.#durationsMs.length > REMEMBERED) this.#durationsMs.shift()
  }
}
