/**
 * The reports of the option `onRequest`, for the requests of one connection. Without that option, nothing here runs.
 */
import type { Clock } from '@ottla/base/time'
import type { Pending } from './pending-requests.ts'

/**
 * One step of a request. A request that expects no response, or whose connection is lost, has no report after `sent`.
 */
export interface RequestReport {
  readonly stage: 'sent' | 'responded' | 'timed-out'
  /** The broker's `host:port`. */
  readonly broker: string
  /** The name of the API, such as `Fetch` or `Heartbeat`. */
  readonly apiName: string
  readonly apiKey: number
  readonly apiVersion: number
  /** Identifies the request on its connection. −1 if the request timed out before it was sent. */
  readonly correlationId: number
  /** How long the request was queued before it was sent, in ms. */
  readonly queuedMs: number
  /** The time since it was sent, in ms. */
  readonly durationMs: number
  /** The number of requests that are queued on the connection. */
  readonly waitingCount: number
  /** The size of the response in bytes, or 0 if there is none. */
  readonly responseBytes: number
  /** The error code of the whole response, or 0. Errors of single partitions are not included. */
  readonly errorCode: number
}

interface RequestReportsOptions {
  readonly broker: string
  readonly clock: Clock
  readonly queue: { readonly waitingCount: number }
  readonly onRequest: (report: RequestReport) => void
}

export class RequestReports {
  readonly #options: RequestReportsOptions
  readonly #sentMs = new WeakMap<Pending, number>()

  constructor(options: RequestReportsOptions) {
    this.#options = options
  }

  sent(pending: Pending): void {
    this.#sentMs.set(pending, this.#options.clock.monotonicMs())
    this.#report(pending, { stage: 'sent', responseBytes: 0, errorCode: 0 })
  }

  responded(pending: Pending, { response, bytes }: { response: unknown; bytes: number }): void {
    const { errorCode = 0 } = response as { readonly errorCode?: number }
    this.#report(pending, { stage: 'responded', responseBytes: bytes, errorCode })
  }

  timedOut(pending: Pending): void {
    this.#report(pending, { stage: 'timed-out', responseBytes: 0, errorCode: 0 })
  }

  /** The listener runs after the connection's code, so that its errors and its calls cannot disturb the connection. */
  #report(pending: Pending, outcome: Pick<RequestReport, 'stage' | 'responseBytes' | 'errorCode'>): void {
    const { broker, clock, queue, onRequest } = this.#options
    const { api, version, correlationId, deadlineMs, timeoutMs } = pending
    const nowMs = clock.monotonicMs()
    const sentMs = this.#sentMs.get(pending) ?? nowMs
    const report = {
      stage: outcome.stage,
      broker,
      apiName: api.name,
      apiKey: api.key,
      apiVersion: version,
      correlationId,
      queuedMs: Math.max(0, sentMs - (deadlineMs - timeoutMs)),
      durationMs: nowMs - sentMs,
      waitingCount: queue.waitingCount,
      responseBytes: outcome.responseBytes,
      errorCode: outcome.errorCode,
    }
    void Promise.resolve(report).then(onRequest)
  }
}
