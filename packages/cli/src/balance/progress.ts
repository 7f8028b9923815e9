/**
 * Displays the progress of a plan's execution. On a terminal it updates a single line, and otherwise it prints a new
 * line every 10 seconds.
 */
import type { MoveProgress } from '@ottla/balance'
import type { Stdio } from '@ottla/base/terminal'
import type { Clock } from '@ottla/base/time'
import { errorText } from '../exit-codes.ts'
import { bytesText } from '../output/output.ts'

const BAR_WIDTH = 24
const LINE_INTERVAL_MS = 10_000
const RETRY_REPORT_INTERVAL_MS = 60_000

export class BalanceProgress {
  readonly #streams: Stdio
  readonly #clock: Clock
  #startMs: number
  #lineMs = Number.NEGATIVE_INFINITY
  #retryReportedMs = Number.NEGATIVE_INFINITY
  #isShown = false

  constructor(streams: Stdio, clock: Clock) {
    this.#streams = streams
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
  }

  /** Called when a round of moves starts. The rate is measured from this point. */
  begin(): void {
    this.#startMs = this.#clock.monotonicMs()
  }

  /** Reports an error that the command is retrying, at most once per minute. */
  reportRetry(error: Error): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#retryReportedMs < RETRY_REPORT_INTERVAL_MS) return
    this.#retryReportedMs = nowMs
    this.clear()
    this.#streams.writeError(`${errorText(error)}\nRetrying for up to an hour.\n`)
  }

  update(progress: MoveProgress): void {
    const nowMs = this.#clock.monotonicMs()
    const text = progressText(progress, (nowMs - this.#startMs) / 1000)
    if (this.#streams.errorIsTerminal) {
      this.#streams.writeError(`\r\x1b[2K${bar(progress)} ${text}`)
      this.#isShown = true
    } else if (nowMs - this.#lineMs >= LINE_INTERVAL_MS) {
      this.#lineMs = nowMs
      this.#streams.writeError(`${text}\n`)
    }
  }

  /** Clears the progress line. */
  clear(): void {
    if (this.#isShown) this.#streams.writeError('\r\x1b[2K')
    this.#isShown = false
  }
}

export function progressText({ movesDone, moves, bytesDone, bytes }: MoveProgress, seconds: number): string {
  const rate = seconds > 0 ? bytesDone / seconds : 0
  const left = rate > 0 && bytesDone < bytes ? `, ${durationText((bytes - bytesDone) / rate)} left` : ''
  return `${movesDone} of ${moves} moves, ${bytesText(Math.round(bytesDone))} of ${bytesText(bytes)}, ${bytesText(Math.round(rate))}/s${left}`
}

function bar({ movesDone, moves, bytesDone, bytes }: MoveProgress): string {
  const share = bytes > 0 ? bytesDone / bytes : movesDone / Math.max(1, moves)
  const full = Math.round(Math.min(1, share) * BAR_WIDTH)
  return `[${'#'.repeat(full)}${'.'.repeat(BAR_WIDTH - full)}]`
}

function durationText(seconds: number): string {
  if (seconds < 90) return `${Math.ceil(seconds)} s`
  return seconds < 5400 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`
}
