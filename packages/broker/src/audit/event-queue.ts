/**
 * The events of one run that are not stored yet. The queue numbers them, writes them in order, and retries until they
 * are stored. If it is full, it drops new events, and later stores an event with their number.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, exponentialBackoffMs, nextTurn, type Timers } from '@ottla/base/time'
import { BatchBuilder } from '@ottla/protocol/records'
import { type AuditEvent, encodeEvent, type RunName } from './events.ts'

/** The memory of the queued events. It suffices for about 30,000 changes. */
export const QUEUE_BYTES_MAX = 32 * 1_048_576
/**
 * The part of the queue that each class of events may fill. A flood of authentications or denied reads displaces no
 * access to records, a flood of accesses no attempted change, and a flood of attempts no change.
 */
const SHARES = { change: 1, attempt: 3 / 4, access: 5 / 8, routine: 1 / 2 }
export type EventClass = keyof typeof SHARES
/** A batch ends with the event that reaches this size. Encoding it takes a few milliseconds. */
const BATCH_BYTES = 256 * 1024
const BACKOFF = { firstMs: 50, maxMs: 2_000 }
/** A shorter failure is not logged, because every change of the topic's leader causes one. */
export const QUIET_FAILURE_MS = 10_000
const LOG_INTERVAL_MS = 5 * 60_000
/** The estimated memory of a value, in addition to its text. */
const VALUE_BYTES = 24

export interface EventQueueOptions {
  readonly run: RunName
  readonly clusterId: () => string
  /** Resolves once the batch is committed. After a rejection, it may still be. */
  readonly write: (batch: Buffer) => Promise<void>
  readonly bytesMax?: number
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

interface Queued {
  readonly event: AuditEvent
  readonly sequence: number
  readonly bytes: number
  readonly onStored: (() => void) | undefined
}

export class EventQueue implements Disposable {
  storedCount = 0
  droppedCount = 0
  readonly #options: EventQueueOptions
  readonly #queued: Queued[] = []
  readonly #stop = new AbortController()
  #bytes = 0
  #nextSequence = 0
  /** The dropped events that no queued event reports yet. If there are any, the queue is not empty. */
  #lost: { count: number; readonly sinceMs: number; timeMs: number } | null = null
  /** Resolves when the queue is empty. Null while it is. */
  #emptied: Deferred<void> | null = null
  #isStarted = false

  constructor(options: EventQueueOptions) {
    this.#options = options
  }

  get length(): number {
    return this.#queued.length
  }

  get hasUnreportedLoss(): boolean {
    return this.#lost !== null
  }

  start(): void {
    assert(!this.#isStarted, 'A second writer would remove events that it has not stored')
    this.#isStarted = true
    if (this.#emptied !== null) void this.#writeAll()
  }

  /** Queues the event, unless the queue is full. */
  offer(event: AuditEvent, eventClass: EventClass): void {
    const { bytesMax = QUEUE_BYTES_MAX, logger } = this.#options
    const bytes = bytesOf(event)
    if (this.#queued.length === 0 || this.#bytes + bytes <= bytesMax * SHARES[eventClass])
      return this.#push({ event, bytes, onStored: undefined })
    if (this.#lost === null)
      logger.error(
        'Dropping audit events, because their queue is full. The trail will report their number. Check the audit topic',
        { event: 'audit.events-dropped' },
      )
    this.#lost ??= { count: 0, sinceMs: event.timeMs, timeMs: event.timeMs }
    this.#lost.count += event.count ?? 1
    this.#lost.timeMs = event.timeMs
    this.droppedCount += event.count ?? 1
    // The missing number shows where the event would be.
    this.#nextSequence++
  }

  /** Queues an event about the trail itself, even if the queue is full. Clients cannot cause these. */
  add(event: AuditEvent, onStored?: () => void): void {
    this.#push({ event, bytes: bytesOf(event), onStored })
  }

  /** Resolves when every event is stored or reported as lost. */
  async emptied(): Promise<void> {
    await this.#emptied?.promise
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
  }

  #push(queued: Omit<Queued, 'sequence'>): void {
    this.#queued.push({ ...queued, sequence: this.#nextSequence++ })
    this.#bytes += queued.bytes
    if (this.#emptied !== null) return
    this.#emptied = deferred()
    if (this.#isStarted) void this.#writeAll()
  }

  async #writeAll(): Promise<void> {
    const { signal } = this.#stop
    // The response to the request goes first, and the request's other events join the batch.
    await nextTurn(this.#options.timers)
    while (this.#queued.length > 0) {
      const { batch, count } = this.#nextBatch()
      await this.#store(batch)
      if (signal.aborted) return
      this.storedCount += count
      for (const { bytes, onStored } of this.#queued.splice(0, count)) {
        this.#bytes -= bytes
        onStored?.()
      }
      this.#reportLost()
    }
    assert(
      this.#lost === null && this.#bytes === 0,
      'A queue is empty only after it has stored the count of its losses',
    )
    this.#emptied!.resolve()
    this.#emptied = null
  }

  #nextBatch(): { batch: Buffer; count: number } {
    const { run, clusterId } = this.#options
    const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY })
    let count = 0
    let bytes = 0
    for (; count < this.#queued.length && bytes < BATCH_BYTES; count++) {
      const { event, sequence } = this.#queued[count]!
      const value = encodeEvent(event, { clusterId: clusterId(), run, sequence })
      builder.append({ timestampMs: event.timeMs, key: null, value })
      bytes += value.length
    }
    return { batch: Buffer.from(builder.build()), count }
  }

  /** Resolves when the batch is stored, or the queue is disposed. */
  async #store(batch: Buffer): Promise<void> {
    const { write, clock, timers, logger } = this.#options
    const { signal } = this.#stop
    let logFromMs = clock.monotonicMs() + QUIET_FAILURE_MS
    let isLogged = false
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        // The leader writes offsets into the batch.
        await write(Buffer.from(batch))
        if (isLogged) logger.info('Resumed storing audit events', { event: 'audit.recovered', ...taskFields('audit') })
        return
      } catch (error) {
        if (clock.monotonicMs() >= logFromMs && !signal.aborted) {
          logger.error(
            'Cannot store audit events. Requests are still served, and their events wait in memory. Check the audit topic',
            { event: 'audit.write-failed', ...taskFields('audit'), queued: this.#queued.length, error },
          )
          isLogged = true
          logFromMs = clock.monotonicMs() + LOG_INTERVAL_MS
        }
        await timers.sleep(exponentialBackoffMs(failures, BACKOFF), { signal }).catch(() => {})
      }
    }
  }

  #reportLost(): void {
    if (this.#lost === null) return
    const { run } = this.#options
    const message = `Broker ${run.brokerId} dropped events, because its queue was full`
    this.add({ ...this.#lost, what: { kind: 'gap', gap: { code: 'EVENTS_LOST', message, run } } })
    this.#lost = null
  }
}

/** Estimates the memory of a value. */
function bytesOf(value: unknown): number {
  if (typeof value === 'string') return VALUE_BYTES + value.length
  let bytes = VALUE_BYTES
  if (typeof value === 'object' && value !== null) for (const part of Object.values(value)) bytes += bytesOf(part)
  return bytes
}
