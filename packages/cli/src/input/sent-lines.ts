/**
 * Tracks the outcome of each input line of `ottla produce`, so that a failure can say exactly what a second run must
 * send.
 */
import { errorMessageOf, Notifier } from '@ottla/base'
import { DeliveryTimeoutError, DisposedError, RecordTooLargeError } from '@ottla/client/errors'
import { type RecordOutcomes, RejectedBatchError } from '@ottla/client/producer'
import { CommandError } from '../exit-codes.ts'
import { countText } from '../output/output.ts'
import { type LineRange, LineRanges, rangeText, withSkippedLines } from './line-ranges.ts'

/** The maximum number of line ranges in a message. */
const RANGES_MAX = 20
const NONE_STORED = 'No record was acknowledged'

/** Why and where a load has ended early. */
export interface Stop {
  /** The reason why the input was not read to its end. */
  readonly ended: unknown
  /** The first line that was not sent, or null if there is none. */
  readonly nextLine: number | null
  readonly advice: string
  /** Absent if the input cannot be given again. */
  readonly rerun?: Rerun | undefined
}

export interface Rerun {
  /** The lines that this run has ignored. */
  readonly ignored: LineRanges
  /** The lines of the invalid row that has ended this run. */
  readonly invalid: LineRange | null
  /** Returns the options with which a second run skips these lines. */
  optionsFor(lines: LineRanges): string
}

export class SentLines {
  stored = 0
  /** The failure with the lowest line number. */
  #first: { readonly line: number; readonly error: unknown } | null = null
  #sent = 0
  /** The input is no longer read after a failure, so the number of pending lines bounds these lists. */
  readonly #rejected: LineRange[] = []
  readonly #unknown: LineRange[] = []
  readonly #unsent: LineRange[] = []
  /** From the first line of the first record to the last line of the last one. */
  #span: LineRange | null = null
  readonly #completed = new Notifier()

  get hasFailed(): boolean {
    return this.#first !== null
  }

  get firstError(): unknown {
    return this.#first?.error
  }

  /** Returns the receiver for the outcomes of the records that begin and end in these lines. */
  add(lines: readonly number[], lastLines = lines): RecordOutcomes {
    if (lines.length > 0) this.#span = [this.#span?.[0] ?? lines[0]!, lastLines.at(-1)!]
    this.#sent += lines.length
    return {
      stored: (count) => {
        this.stored += count
        this.#completed.notifyAll()
      },
      failed: (index, error, wasSent) => {
        this.#fail([lines[index]!, lastLines[index]!], { error, wasSent })
        this.#completed.notifyAll()
      },
    }
  }

  #fail(lines: LineRange, { error, wasSent }: { error: Error; wasSent: boolean }): void {
    const [line] = lines
    const isRejected = [RangeError, RecordTooLargeError, RejectedBatchError].some((kind) => error instanceof kind)
    ;(isRejected ? this.#rejected : wasSent ? this.#unknown : this.#unsent).push(lines)
    if (this.#first === null || line < this.#first.line) this.#first = { line, error }
  }

  get pendingCount(): number {
    return this.#sent - this.stored - this.#rejected.length - this.#unknown.length - this.#unsent.length
  }

  /** Resolves when at most this many lines have no outcome yet. Rejects with the signal's reason. */
  async settled({ pendingMax = 0, ...abort }: { pendingMax?: number; signal?: AbortSignal } = {}): Promise<void> {
    while (this.pendingCount > pendingMax) await this.#completed.wait(abort)
  }

  /** Returns the error for a failed line, or else for `ended`. */
  failure({ ended, nextLine, advice, rerun }: Stop): unknown {
    if (this.#sent === 0) return ended
    const cause = this.#first?.error ?? ended
    const wasInFlight = cause instanceof DeliveryTimeoutError || cause instanceof DisposedError
    const stoppedAtLine = this.#rejected.length > 0 && nextLine !== null
    // For an error of the whole input, such as a missing permission, line numbers would add nothing.
    if (this.stored === 0 && !wasInFlight && !stoppedAtLine)
      return new CommandError(`${errorMessageOf(cause)}${advice}\n${NONE_STORED}`, { cause })
    const done = this.#linesExcept([...this.#rejected, ...this.#unsent], rerun)
    const reasons = [
      ...(this.#first === null ? [] : [`Line ${this.#first.line}: ${errorMessageOf(cause)}${advice}`]),
      ...(ended === null ? [] : [withSkippedLines(errorMessageOf(ended), rerun && done)]),
    ]
    const count = `${countText(this.stored)} of ${countText(this.#sent)} records were stored`
    const outcome = [
      this.stored === 0 ? NONE_STORED : this.#unknown.length === 0 ? count : `At least ${count}`,
      ...(this.#rejected.length === 0 ? [] : [`Not stored: ${linesText(this.#rejected)}`]),
      ...(this.#unknown.length === 0 ? [] : [`Not acknowledged, but possibly stored: ${linesText(this.#unknown)}`]),
      ...(this.#unsent.length === 0 ? [] : [`Not sent: ${linesText(this.#unsent)}`]),
      ...(nextLine === null ? [] : [`The command stopped before line ${nextLine}: nothing from there on was sent`]),
      ...(rerun === undefined ? [] : this.#continuations(done, rerun)),
    ]
    return new CommandError([...reasons, ...outcome].join('\n'), { cause })
  }

  /** Returns the lines that have been read, without these. */
  #linesExcept(left: readonly LineRange[], rerun: Rerun | undefined): LineRanges {
    return new LineRanges([...new LineRanges(left).gapsIn(this.#span!), ...(rerun?.ignored.ranges ?? [])])
  }

  /** The last one stores no record twice, and needs no change of the input. */
  #continuations(done: LineRanges, rerun: Rerun): string[] {
    const { invalid, optionsFor } = rerun
    const run = (lines: LineRanges): string =>
      lines.ranges.length === 0 ? 'run the command again' : `run the command again with ${optionsFor(lines)}`
    const texts: string[] = []
    if (this.#unknown.length > 0) {
      const stored = this.#linesExcept([...this.#rejected, ...this.#unsent, ...this.#unknown], rerun)
      texts.push(`To continue without a loss, but perhaps with duplicates, ${run(stored)}`)
    }
    const risk = this.#unknown.length > 0 ? ', but without the possibly stored lines' : ''
    if (invalid === null) return [...texts, `To continue without a duplicate${risk}, ${run(done)}`]
    return [
      ...texts,
      `To continue after you have corrected line ${invalid[0]}${risk}, ${run(done)}`,
      `To continue without line ${invalid[0]}, ${run(new LineRanges([...done.ranges, invalid]))}`,
    ]
  }
}

/** For example, `lines 4, 7-9`. */
function linesText(lines: readonly LineRange[]): string {
  const { ranges } = new LineRanges(lines)
  const shown = ranges.slice(0, RANGES_MAX).map(rangeText).join(', ')
  const more = `, and more up to line ${ranges.at(-1)![1]} (${countText(lines.length)} records in all)`
  return `${/\D/.test(shown) ? 'lines' : 'line'} ${shown}${ranges.length > RANGES_MAX ? more : ''}`
}
