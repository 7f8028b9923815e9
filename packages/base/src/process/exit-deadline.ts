/**
 * Ends a process whose shutdown makes no progress, and logs what it was waiting for. Only a command that owns its
 * process may use this.
 *
 * A timer ends the process if a step hangs. No timer fires if the event loop is blocked, or if Node hangs after the
 * last line of JavaScript, by which time it has also terminated all worker threads. So a separate process
 * (exit-watchdog.ts) follows the steps too, and kills this one. The watchdog does not replace the timer, because it may
 * fail to start, and cannot kill PID 1 of a container.
 *
 * Neither exists until the shutdown begins.
 */
import type { ChildProcess } from 'node:child_process'
import type { LogFields } from '../logging/logger.ts'
import { NodeLogger, type NodeLoggerOptions } from '../logging/node-logger.ts'
import { systemClock } from '../time/clock.ts'
import { isKnownFatal } from './system-call-filter.ts'

/** The time limit of a step. It is twice the longest timeout within a broker's shutdown. */
const STEP_MS_MAX = 60_000
/** The time from the end of the shutdown, or from an uncaught error, until the process must be gone. */
const EXIT_MS_MAX = 10_000
/** How long after a step's limit the watchdog kills the process. */
const KILL_DELAY_MS = 5_000
/**
 * The watchdog learns of a step's progress once in this fraction of that delay, because a broker reports each of
 * thousands of logs.
 */
const REPORT_INTERVAL_SHARE = 1 / 10

export interface ExitDeadlineOptions extends Pick<NodeLoggerOptions, 'level' | 'format'> {
  /** The fields of each log line. */
  readonly fields?: LogFields
  readonly exitMsMax?: number
  readonly killDelayMs?: number
}

/** The message to the watchdog. It replaces the previous step. */
export interface WatchedStep {
  readonly what: string
  readonly killAfterMs: number
  readonly log: ExitDeadlineOptions
}

export class ExitDeadline implements Disposable {
  readonly #options: ExitDeadlineOptions
  /** Undefined until the first step, and null if the watchdog could not be started. */
  #watchdog: ChildProcess | null | undefined
  #timer: NodeJS.Timeout | undefined
  #isExiting = false
  #reported = { what: '', msMax: 0, untilMs: 0 }

  constructor(options: ExitDeadlineOptions) {
    this.#options = options
    process.prependOnceListener('exit', () => this[Symbol.dispose]())
  }

  /** Starts the deadline, unless a step has already done so. */
  begin(): void {
    if (this.#timer === undefined) this.waitFor('the shutdown to begin')
  }

  /** Begins a step, or reports progress within one. `what` completes the phrase "waiting for". */
  readonly waitFor = (what: string, msMax = STEP_MS_MAX): void => {
    if (this.#isExiting) return
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#giveUp(what, msMax), msMax)
    const { killDelayMs = KILL_DELAY_MS } = this.#options
    const nowMs = systemClock.monotonicMs()
    if (what === this.#reported.what && msMax === this.#reported.msMax && nowMs < this.#reported.untilMs) return
    this.#reported = { what, msMax, untilMs: nowMs + killDelayMs * REPORT_INTERVAL_SHARE }
    this.#report(what, msMax + killDelayMs)
  };

  /** Called when the shutdown is complete. From then on, only the exit itself is timed. */
  [Symbol.dispose](): void {
    if (this.#isExiting) return
    this.#isExiting = true
    clearTimeout(this.#timer)
    // Not every runtime has this function.
    const active = [...new Set(process.getActiveResourcesInfo?.())].join(', ')
    this.#report(`Node to exit (active resources: ${active || 'none'})`, this.#options.exitMsMax ?? EXIT_MS_MAX)
  }

  #giveUp(what: string, waitedMs: number): void {
    const { level, format, fields } = this.#options
    const logger = new NodeLogger({ clock: systemClock, level, format }, fields)
    logger.error(`Timed out waiting for ${what}; exiting. Check the disks, and report this if they are healthy`, {
      event: 'shutdown.timed-out',
      waitedMs,
    })
    process.exit(1)
  }

  #report(what: string, killAfterMs: number): void {
    if (this.#watchdog === undefined) this.#watchdog = startWatchdog()
    const step: WatchedStep = { what, killAfterMs, log: this.#options }
    if (this.#watchdog?.connected) this.#watchdog.send(step, () => {})
  }
}

/** Returns null if no process can be started. The shutdown must then continue without the watchdog. */
function startWatchdog(): ChildProcess | null {
  // The channel to the watchdog is a pair of sockets.
  if (isKnownFatal('socketpair')) return null
  try {
    const { fork } = process.getBuiltinModule('node:child_process')
    const watchdog = fork(new URL('./exit-watchdog.ts', import.meta.url), [`${process.pid}`], {
      // The watchdog must not run the agents or the inspector of this process.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: '' },
      // Standard error becomes descriptor 3. As descriptor 2, libuv would make it blocking for this process too.
      stdio: ['ignore', 'ignore', 'ignore', 2, 'ipc'],
      // Signals to the process group must not reach it. On Windows, only an attached child ends with its parent.
      detached: process.platform !== 'win32',
    })
    watchdog.on('error', () => {}).unref()
    watchdog.channel?.unref?.()
    return watchdog
  } catch {
    return null
  }
}
