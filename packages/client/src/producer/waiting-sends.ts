/**
 * Queues the calls for one topic whose records cannot be accepted yet, because the topic's metadata is missing or
 * expired, or the buffer is full. Their records are accepted in call order. A call that waits longer than `deliveryTimeoutMs` fails.
 */
import { asError, BoundedQueue } from '@ottla/base'
import type { Timer } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import { BATCH_OVERHEAD } from '@ottla/protocol/records'
import type { Client } from '../client.ts'
import { DeliveryTimeoutError, OverloadError } from '../errors.ts'
import { topicError } from '../metadata.ts'
import { isRetriable, retryRequest } from '../retry.ts'
import type { ProducerSettings } from './producer-options.ts'
import { copyOf, sizeOf } from './producer-record.ts'
import type { RecordAccumulator, SendCall } from './record-accumulator.ts'

/** The default reasons that are included in the error message when a send times out. */
const NO_METADATA = 'no broker has returned metadata for the topic'
const BUFFER_FULL = 'the producer buffer is full (bufferBytesMax)'

interface WaitingCall extends SendCall {
  readonly sinceMs: number
  /** The size of the records that were not yet accepted when the call started waiting. */
  readonly bytes: number
}

export interface WaitingSendsOptions {
  readonly topic: string
  readonly client: Client
  readonly settings: ProducerSettings
  readonly accumulator: RecordAccumulator
  /** Called when the total size of the waiting records changes, with the difference in bytes. */
  readonly onBytes: (change: number) => void
  /** Called when no call waits and no lookup runs, so that this object can be dropped. */
  readonly onDrained: () => void
  /** Aborts the topic lookup. */
  readonly signal: AbortSignal
}

export class WaitingSends {
  readonly #options: WaitingSendsOptions
  readonly #calls: BoundedQueue<WaitingCall>
  #isDraining = false
  /** The calls that wait only for a refresh. The buffer would have taken them, so they do not count as waiting. */
  #refreshing: { count: number; bytes: number } | null = null
  /** The last error of the topic lookup. */
  #lastError: Error | null = null
  /** Fires when the oldest call times out. */
  #timer: Timer | null = null

  constructor(options: WaitingSendsOptions) {
    this.#options = options
    // `add` enforces both limits, and a call takes at least one byte of the buffer.
    this.#calls = new BoundedQueue({ lengthMax: options.settings.waitingSendsMax + options.settings.bufferBytesMax })
  }

  get isEmpty(): boolean {
    return this.#calls.length === 0
  }

  /** Returns one promise per waiting call, which settles when that call succeeds or fails. */
  outcomes(): Promise<unknown>[] {
    return Array.from(this.#calls, ({ delivery }) => delivery.outcome)
  }

  /** Queues the call with copies of its records. Throws OverloadError if too many calls are waiting. */
  add(call: SendCall, { isExpired }: { isExpired: boolean }): void {
    const { topic, client, settings, onBytes } = this.#options
    const records = call.records.slice(call.taken).map(copyOf)
    const bytes = records.reduce((sum, record) => sum + sizeOf(record), 0)
    if (isExpired && !this.#isDraining) this.#refreshing = { count: 0, bytes: 0 }
    if (this.#refreshing !== null && this.#refreshing.bytes < settings.bufferBytesMax) {
      this.#refreshing.count++
      this.#refreshing.bytes += bytes - records.length * BATCH_OVERHEAD
    } else if (this.#calls.length - (this.#refreshing?.count ?? 0) >= settings.waitingSendsMax) {
      const reason = `${settings.waitingSendsMax} calls are already queued: await earlier sends, or raise waitingSendsMax`
      throw new OverloadError(`Cannot send to "${topic}": ${reason}`)
    }
    this.#calls.push({ ...call, records, taken: 0, sinceMs: client.activeTime.monotonicMs(), bytes })
    onBytes(bytes)
    this.#armTimer()
    if (!this.#isDraining) void this.#takeAll()
  }

  rejectAll(error: Error): void {
    for (let call = this.#shift(); call !== undefined; call = this.#shift()) {
      this.#fail(call, error)
    }
  }

  async #takeAll(): Promise<void> {
    const { topic, accumulator } = this.#options
    this.#isDraining = true
    try {
      await this.#findTopic({ again: this.#refreshing !== null })
      this.#refreshing = null
      for (let call = this.#calls.peek(); call !== undefined; call = this.#calls.peek()) {
        const waitReason = accumulator.append(topic, call)
        if (waitReason === null) this.#shift()
        else if (waitReason === 'room') await accumulator.waitForSpace()
        else {
          for (const waiting of this.#calls) waiting.hasRefreshed = true
          await this.#findTopic({ again: true })
        }
      }
    } catch (error) {
      this.rejectAll(asError(error))
    } finally {
      this.#isDraining = false
      this.#options.onDrained()
    }
  }

  /**
   * Waits up to `topicTimeoutMs` for a missing topic. If the brokers are unreachable, retries as long as calls are
   * queued.
   */
  async #findTopic({ again }: { again: boolean }): Promise<void> {
    const { topic, client, settings, signal } = this.#options
    const { topicTimeoutMs: timeoutMs, autoCreateTopics: autoCreate } = settings
    const { metadata } = client
    const attempt = async (): Promise<void> => {
      if (again) await metadata.refresh({ signal })
      await metadata.find(topic, { timeoutMs, autoCreate, signal })
      this.#lastError = null
    }
    const canRetry = (error: unknown): boolean => {
      if (error instanceof Error) this.#lastError = error
      return (
        !this.isEmpty && settings.isSingleAttempt !== true && !(error instanceof ProtocolError) && isRetriable(error)
      )
    }
    await retryRequest(client, attempt, { timeoutMs: Number.POSITIVE_INFINITY, canRetry, signal })
  }

  /** Arms the timer for the oldest call. One timer is enough, because calls time out in arrival order. */
  #armTimer(): void {
    const oldest = this.#calls.peek()
    if (this.#timer !== null || oldest === undefined) return
    const { client, settings } = this.#options
    const { activeTime } = client
    const leftMs = oldest.sinceMs + settings.deliveryTimeoutMs - activeTime.monotonicMs()
    this.#timer = activeTime.after(Math.max(1, leftMs), () => {
      this.#timer = null
      this.#failExpired()
      this.#armTimer()
    })
  }

  #failExpired(): void {
    const { topic, client, settings } = this.#options
    const { deliveryTimeoutMs } = settings
    const cutoffMs = client.activeTime.monotonicMs() - deliveryTimeoutMs
    const known = client.metadata.topic(topic)
    const isUsable = known === undefined || known.error === 'NONE'
    const cause = this.#lastError ?? (isUsable ? null : topicError(topic, known.error))
    const reason = cause?.message ?? (known === undefined ? NO_METADATA : BUFFER_FULL)
    const text = `Cannot deliver to "${topic}" within ${deliveryTimeoutMs} ms: ${reason}`
    while ((this.#calls.peek()?.sinceMs ?? Number.POSITIVE_INFINITY) <= cutoffMs) {
      const call = this.#shift()!
      this.#fail(call, new DeliveryTimeoutError(text, cause === null ? {} : { cause }))
    }
  }

  #fail(call: WaitingCall, error: Error): void {
    const count = call.records.length - call.taken
    this.#options.client.events.recordsFailed += count
    call.delivery.failed(error, count)
  }

  /** Removes the oldest call, after its records were accepted or it has failed. */
  #shift(): WaitingCall | undefined {
    const call = this.#calls.shift()
    if (call !== undefined) this.#options.onBytes(-call.bytes)
    if (this.isEmpty) {
      this.#timer?.cancel()
      this.#timer = null
    }
    this.#options.accumulator.notifySpace()
    return call
  }
}
