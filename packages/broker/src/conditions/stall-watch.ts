/**
 * Reports that the process stalls or is starved of CPU, with the cause that the system shows. Every timeout expires
 * during a stall, and its message would blame a peer, the store or a disk. `explaining` names the stall in those
 * messages instead.
 */
import { type LogFields, type Logger, taskFields } from '@ottla/base/logging'
import type { SchedulerStats } from '@ottla/base/process'
import type { Clock, Timer, Timers } from '@ottla/base/time'

const TICK_MS = 1_000
/**
 * A shorter delay is not logged, and a stall up to STALL_WARNED_MS only as information, because clients do not fail
 * from it.
 */
const STALL_MS_MIN = 2_000
const STALL_WARNED_MS = 5_000
/** A broker is starved if it waits for a core during half of this time. */
const PERIOD_MS = 30_000
/**
 * The problem ends after this time without a stall or starvation, so recurring stalls are one problem.
 * OttlaBrokerStalled only waits for the problem to last, and for longer than this, so that a single stall fires no
 * alert.
 */
const RECOVERY_MS = 180_000
/** A stall explains the timeouts that are logged within this time after it. */
const EXPLAINS_MS = 15_000
/** With at least this many major page faults per second, the process was waiting for its memory. */
const FAULTS_PER_SECOND_MIN = 20

const TASK = taskFields('process-stall')
const STARVED = 'It was waiting for a core. Reduce the other load on its host, or raise its CPU limit'

/** The events of timeouts that a stall of this process causes by itself. */
const TIMEOUT_EVENTS: ReadonlySet<unknown> = new Set([
  'controller.candidacy-failed',
  'controller.resigned',
  'controller.unreachable',
  'etcd.watch-lost',
  'leader.unresponsive',
  'listener.unreached',
  'metadata-copy.write-stalled',
  'metadata-store.unreachable',
  'object-store.request-failed',
  'postgres.watch-lost',
  'replica.leader-connection-lost',
  'retention.paused',
  'session.ended',
  'session.update-failed',
])

export interface StallWatchOptions {
  readonly schedulerStats: () => SchedulerStats
  readonly diskWatchdog?: { readonly slowPath: string | null } | undefined
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

interface Reading extends SchedulerStats {
  readonly atMs: number
}

export class StallWatch implements Disposable {
  readonly #options: StallWatchOptions
  /** The readings at the last tick and at the start of the period. Null unless the watch runs. */
  #readings: { last: Reading; period: Reading } | null = null
  #timer: Timer | null = null
  #stall = { endMs: Number.NEGATIVE_INFINITY, seconds: 0 }
  /** The cause in the last warning, and when the process last stalled or starved. Null while there is no problem. */
  #problem: { readonly cause: string; readonly lastMs: number } | null = null

  constructor(options: StallWatchOptions) {
    this.#options = options
  }

  start(): void {
    const last = this.#read()
    this.#readings = { last, period: last }
    this.#arm()
  }

  /**
   * Wraps a logger. The advice of a timeout that follows a stall, which is all but its first sentence, is replaced by
   * the stall.
   */
  explaining(logger: Logger): Logger {
    const at = (level: 'debug' | 'info' | 'warn' | 'error') => (message: string, fields?: LogFields) =>
      logger[level](TIMEOUT_EVENTS.has(fields?.event) ? this.#explained(message) : message, fields)
    const child = (fields: LogFields) => this.explaining(logger.child(fields))
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child, levels: logger.levels }
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
    this.#readings = null
  }

  #explained(message: string): string {
    if (this.#readings === null) return message
    // The timeout's timer may have fired before the tick.
    this.#detectStall()
    const { endMs, seconds } = this.#stall
    if (this.#options.clock.monotonicMs() - endMs > EXPLAINS_MS) return message
    return `${message.split('. ', 1)[0]}. The likely cause is that this process has just stalled for ${seconds} s`
  }

  #arm(): void {
    this.#timer = this.#options.timers.after(TICK_MS, () => {
      this.#detectStall()
      this.#detectStarvation()
      this.#detectRecovery()
      this.#arm()
    })
  }

  #detectStall(): void {
    const { logger, diskWatchdog } = this.#options
    const { last } = this.#readings!
    const now = this.#read()
    this.#readings!.last = now
    const stalledMs = Math.round(now.atMs - last.atMs - TICK_MS)
    if (stalledMs < STALL_MS_MIN) return
    this.#stall = { endMs: now.atMs, seconds: Math.round(stalledMs / 1000) }
    const cause = causeOf(last, now, diskWatchdog?.slowPath ?? null)
    const message = `This process stalled for ${this.#stall.seconds} s. ${cause}`
    if (stalledMs < STALL_WARNED_MS) return logger.info(message, { event: 'process.stalled', stalledMs })
    this.#problem = { cause, lastMs: now.atMs }
    logger.warn(message, { event: 'process.stalled', stalledMs, ...TASK })
  }

  #detectStarvation(): void {
    const { logger } = this.#options
    const { last: now, period } = this.#readings!
    if (now.atMs - period.atMs < PERIOD_MS) return
    this.#readings!.period = now
    const share = (now.coreWaitMs - period.coreWaitMs) / (now.atMs - period.atMs)
    if (share <= 0.5) return
    const isReported = this.#problem?.cause === STARVED
    this.#problem = { cause: STARVED, lastMs: now.atMs }
    if (isReported) return
    logger.warn(`This process could not run for ${Math.round(100 * share)} % of the time. ${STARVED}`, {
      event: 'process.starved',
      ...TASK,
    })
  }

  #detectRecovery(): void {
    const { logger, clock } = this.#options
    if (this.#problem === null || clock.monotonicMs() - this.#problem.lastMs < RECOVERY_MS) return
    this.#problem = null
    logger.info('This process no longer stalls', { event: 'process.recovered', ...TASK })
  }

  #read(): Reading {
    return { ...this.#options.schedulerStats(), atMs: this.#options.clock.monotonicMs() }
  }
}

function causeOf(before: Reading, after: Reading, slowPath: string | null): string {
  const elapsedMs = after.atMs - before.atMs
  const [runningMs, waitingMs] = [after.cpuMs - before.cpuMs, after.coreWaitMs - before.coreWaitMs]
  if (runningMs + waitingMs > elapsedMs / 2)
    return waitingMs > runningMs
      ? STARVED
      : 'It was busy with one task, or collecting garbage. If this recurs, report a bug'
  if (slowPath !== null) return `The disk of "${slowPath}" had blocked it. Check that disk`
  if (after.majorFaults - before.majorFaults > (FAULTS_PER_SECOND_MIN * elapsedMs) / 1000)
    return 'Its memory was paged out. Give its host more memory, or turn off swap'
  return 'It was neither running nor waiting for a core. Check whether the process or its virtual machine was paused'
}
