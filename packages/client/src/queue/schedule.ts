/**
 * Adds the jobs of a schedule. Guarantee: each slot gets one job, however many processes run the schedule and however often they restart,
 * unless the slot is missed (see `dueSlots`).
 *
 * The compacted topic `NAME.schedules` is a claim log (claim-log.ts). A record's key is the schedule's name, and its value is the time up
 * to which slots have their jobs, in ms since the Unix epoch. A process moves that time forward in the transaction that adds the jobs.
 */
import { assert } from '@ottla/base'
import { pause } from '@ottla/base/time'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { NewRecord, ProducerRecord } from '../producer/producer-record.ts'
import { backoffMs, retryRequest } from '../retry.ts'
import { ClaimLog, isTemporary } from './claim-log.ts'
import { withJobHeaders } from './job-headers.ts'
import type { QueueConnection } from './queue-host.ts'
import { COMPACTED, ensureOwnTopic, type Priority } from './queue-setup.ts'
import { dueSlots, type NextSlot, type SlotOptions } from './slots.ts'

export interface ScheduleOptions extends SlotOptions {
  /** Identifies the schedule in its queue. All processes that use the same name run one schedule together. */
  readonly name: string
  /**
   * How late a slot may still get its job, in ms, for example after all processes were stopped. The newest slot gets its job however late
   * it is. Default: 300,000. With 0, only the newest slot is made up; with Infinity, all are.
   */
  readonly catchUpMs?: number
  /** The priority of the jobs, as for `add`. */
  readonly priority?: Priority
  /** The headers of the jobs, as for `add`. */
  readonly headers?: NonNullable<NewRecord['headers']>
}

/** A schedule that this process runs, from `queue.schedule`. */
export interface Schedule {
  /** The time of the next slot, in ms since the Unix epoch. Infinity if there is none. */
  readonly nextMs: number
  /** Stops adding jobs in this process. Other processes continue. `kafka.close` stops all schedules. */
  stop(): Promise<void>
}

export interface ScheduleParts {
  readonly queue: string
  readonly name: string
  readonly next: NextSlot
  readonly catchUpMs: number
  readonly topic: string
  readonly record: ProducerRecord
  /** Makes sure that the job's topic exists. */
  readonly prepare: () => Promise<unknown>
  readonly closing: AbortSignal
}

/** Processes wake up at different times after a slot, so that most find its job added and need no transaction. */
const JITTER_MS_MAX = 50
/** The wall clock is read again after this time, because it may have been set. */
const SLEEP_MS_MAX = 10_000
const BACKOFF = { firstMs: 100, maxMs: 5_000 }

export class RunningSchedule implements Schedule {
  readonly #connection: QueueConnection
  readonly #parts: ScheduleParts
  readonly #claims: ClaimLog<Map<string, number>>
  readonly #stopping = new AbortController()
  #running: Promise<void> = Promise.resolve()
  #nextMs = Number.NEGATIVE_INFINITY

  /** Resolves when the cluster knows the schedule, so that a later process can tell which slots were missed. */
  static async start(connection: QueueConnection, parts: ScheduleParts): Promise<Schedule> {
    const schedule = new RunningSchedule(connection, parts)
    const signal = AbortSignal.any([parts.closing, schedule.#stopping.signal])
    const retries = { timeoutMs: connection.producerOptions.deliveryTimeoutMs, canRetry: isTemporary, signal }
    while (schedule.#nextMs < 0) await retryRequest(connection.client, () => schedule.#advance(), retries)
    schedule.#running = schedule.#run(signal)
    return schedule
  }

  private constructor(connection: QueueConnection, parts: ScheduleParts) {
    this.#connection = connection
    this.#parts = parts
    const topic = `${parts.queue}.schedules`
    this.#claims = connection.shared(topic, () => {
      const begin = async () => {
        await ensureOwnTopic(connection, { name: topic, configs: COMPACTED })
        return { state: new Map<string, number>(), windowMs: Number.POSITIVE_INFINITY }
      }
      return new ClaimLog(connection, { topic, begin, apply: applyClaim })
    })
  }

  get nextMs(): number {
    return this.#nextMs
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { events, ports } = this.#connection.client
    const { clock, timers, random } = ports
    const { queue, name } = this.#parts
    let failingSinceMs: number | null = null
    for (let failures = 0; !signal.aborted; ) {
      const leftMs = this.#nextMs - clock.wallMs()
      try {
        if (leftMs <= 0) await this.#advance()
        else await pause(Math.min(leftMs + random.below(JITTER_MS_MAX), SLEEP_MS_MAX), { timers, signal })
        ;[failures, failingSinceMs] = [0, null]
      } catch (error) {
        failingSinceMs ??= clock.monotonicMs()
        const isLasting = clock.monotonicMs() - failingSinceMs >= this.#connection.producerOptions.deliveryTimeoutMs
        if (!signal.aborted && (isLasting || !isTemporary(error)))
          events.emit({ type: 'queue-failed', queue, task: `add the job of schedule "${name}"`, error: error as Error })
        await pause(backoffMs(++failures, { backoff: BACKOFF, random }), { timers, signal })
      }
    }
  }

  /** Adds the jobs that are due. If another process was faster, `#nextMs` stays in the past, and the next call reads its claim. */
  async #advance(): Promise<void> {
    const { name, next, catchUpMs, topic, record, prepare } = this.#parts
    const tail = await this.#claims.read()
    const lastMs = tail.state.get(name)
    const nowMs = this.#connection.client.ports.clock.wallMs()
    const slots = lastMs === undefined ? [] : dueSlots(next, { lastMs, nowMs, catchUpMs })
    // A new schedule begins now, and has no missed slots.
    const untilMs = slots.at(-1) ?? lastMs ?? nowMs
    if (untilMs !== lastMs) {
      assert(lastMs === undefined || untilMs > lastMs, 'A claim must move the time of its schedule forward')
      await prepare()
      const jobs = slots.map((slot) => ({
        ...record,
        // The delivery time keeps a process with a fast clock from starting a job early.
        headers: withJobHeaders(record.headers ?? [], { slot, deliverAt: slot }),
      }))
      const stored = await this.#claims.commit(tail, {
        records: [{ key: name, value: String(untilMs) }],
        isValid: (state) => state.get(name) === lastMs,
        write: (transaction) => transaction.sendBatch(topic, jobs),
      })
      if (stored === null) return
    }
    this.#nextMs = next(untilMs)
  }
}

/** A tombstone, or a value that is not a time, makes it a new schedule. */
function applyClaim(state: Map<string, number>, { key, value }: ConsumerRecord): void {
  const untilMs = Number.parseInt(String(value), 10)
  if (Number.isSafeInteger(untilMs)) state.set(String(key), untilMs)
  else state.delete(String(key))
}
