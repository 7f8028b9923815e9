/**
 * Tracks the order and timeouts of a connection's pending requests. Performs no I/O.
 *
 * Requests do not time out while the broker is sending bytes or throttling the client.
 */
import { assert, BoundedQueue, type Deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { AnyApi } from '@ottla/protocol'

export interface Pending {
  readonly api: AnyApi
  readonly version: number
  readonly value: unknown
  readonly response: Deferred<unknown>
  readonly timeoutMs: number
  readonly waitMs: number
  readonly expectsResponse: boolean
  readonly isLogin: boolean
  readonly deadlineMs: number
  correlationId: number
  /** The encoded size without its prefix, once the request is sent. */
  sizeBytes: number
  /** Whether the caller has aborted the request. Its response is still read, and then discarded. */
  isAbandoned: boolean
}

export interface PendingRequestsOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly inFlightMax: number
  readonly waitingMax: number
  /** Whether a response has begun to arrive. */
  readonly isArriving: () => boolean
  readonly onTimeout: (pending: Pending) => void
}

export class PendingRequests {
  readonly #options: PendingRequestsOptions
  readonly #inFlight: BoundedQueue<Pending>
  /**
   * Requests that expect no response and are not yet written to the socket. Writes stall if the broker does not read.
   */
  readonly #leaving = new Set<Pending>()
  readonly #waiting: BoundedQueue<Pending>
  #timer: Timer | null = null
  #timerMs = 0
  /**
   * When the broker last showed activity, by sending bytes or, if no response is outstanding, by reading bytes. After
   * an idle period, this is the time at which the first request was sent.
   */
  #lastActivityMs = 0
  /** The broker throttles this client until this time (KIP-219). */
  #throttledUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: PendingRequestsOptions) {
    this.#options = options
    // The queue has one extra slot, so that an authentication request never has to wait.
    this.#inFlight = new BoundedQueue({ lengthMax: options.inFlightMax + 1 })
    this.#waiting = new BoundedQueue({ lengthMax: options.waitingMax })
  }

  /** Requests that were sent and are awaiting a response. */
  get inFlightCount(): number {
    return this.#inFlight.length
  }

  /** Requests that are waiting to be sent. */
  get waitingCount(): number {
    return this.#waiting.length
  }

  get isFull(): boolean {
    return this.#outstandingCount >= this.#options.inFlightMax
  }

  /** The oldest in-flight request, whose response is expected next. */
  get next(): Pending | undefined {
    return this.#inFlight.peek()
  }

  /** How long pending requests have waited since the broker last showed activity, in ms. 0 if no request is pending. */
  get unresponsiveMs(): number {
    if (this.#outstandingCount === 0) return 0
    const sinceMs = Math.max(this.#lastActivityMs, this.#throttledUntilMs)
    return Math.max(0, this.#nowMs - sinceMs - (this.next?.waitMs ?? 0))
  }

  /** Registers a request that is being sent. */
  send(pending: Pending): void {
    if (this.#outstandingCount === 0) this.#lastActivityMs = this.#nowMs
    if (pending.expectsResponse)
      assert(this.#inFlight.push(pending), 'A request must not be sent above the in-flight limit')
    else this.#leaving.add(pending)
  }

  /** Marks a fire-and-forget request as written to the socket. Returns false if the request has already failed. */
  taken(pending: Pending): boolean {
    if (!this.#leaving.delete(pending)) return false
    // Writes succeed even if the broker hangs, so only received bytes prove liveness while a response is outstanding.
    if (this.#inFlight.length === 0) this.#lastActivityMs = this.#nowMs
    return true
  }

  /** Removes and returns the request whose response has arrived. */
  takeResponded(): Pending | undefined {
    return this.#inFlight.shift()
  }

  /** Queues the request. Returns false if the queue is full. */
  wait(pending: Pending): boolean {
    return this.#waiting.push(pending)
  }

  /** Returns the next request to send. */
  takeWaiting(): Pending | undefined {
    return this.#waiting.shift()
  }

  /** Records that bytes were received from the broker. */
  onBytesReceived(): void {
    this.#lastActivityMs = this.#nowMs
  }

  throttled(throttleMs: number): void {
    this.#throttledUntilMs = this.#nowMs + throttleMs
  }

  /**
   * Arms the timer that all requests share. It fires at the earliest deadline, and is restarted if no request has timed
   * out.
   */
  watch(deadlineMs: number): void {
    if (this.#timer !== null && this.#timerMs <= deadlineMs) return
    this.#timer?.cancel()
    this.#timerMs = deadlineMs
    const leftMs = deadlineMs - this.#nowMs
    // After a stall, rounding can leave a rest that is too small to advance a simulated clock.
    const delayMs = leftMs > 0 ? Math.max(leftMs, 0.001) : 0
    this.#timer = this.#options.timers.after(delayMs, () => this.#onTimer())
  }

  /** Removes and returns all requests, so that the caller can fail them. */
  end(): Pending[] {
    this.#timer?.cancel()
    this.#timer = null
    const left = this.#all()
    this.#inFlight.clear()
    this.#leaving.clear()
    this.#waiting.clear()
    return left
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  get #outstandingCount(): number {
    return this.#inFlight.length + this.#leaving.size
  }

  #all(): Pending[] {
    return [...this.#inFlight, ...this.#leaving, ...this.#waiting]
  }

  /**
   * While a response is arriving, every request's timeout is measured from the last received bytes. Otherwise a large
   * response on a slow link would be aborted and retried indefinitely. The timeout is also suspended while the client
   * is throttled.
   */
  #endMs({ expectsResponse, deadlineMs, timeoutMs }: Pending): number {
    const isArriving = expectsResponse && this.#options.isArriving()
    const sinceMs = isArriving ? Math.max(this.#lastActivityMs, this.#throttledUntilMs) : this.#throttledUntilMs
    return Math.max(deadlineMs, sinceMs + timeoutMs)
  }

  #onTimer(): void {
    this.#timer = null
    const nowMs = this.#nowMs
    const all = this.#all()
    const expired = all.find((pending) => this.#endMs(pending) <= nowMs)
    if (expired !== undefined) return this.#options.onTimeout(expired)
    if (all.length > 0) this.watch(all.reduce((nextMs, pending) => Math.min(nextMs, this.#endMs(pending)), Infinity))
  }
}
