/**
 * Tracks the outcome of each input line of `ottla produce`, so that a failure can say exactly what a second run must
 * send.
 */
import { errorMessageOf, Notifier } from '@ottla/base'
import { DeliveryTimeoutError, DisposedError, RecordTooLargeError } from '@ottla/client/errors'
import { type RecordOutcomes, RejectedBatchError } from '@ottla/client/producer'
import { CommandError } from './exit-codes.ts'
import { countText } from './output.ts'

/** The maximum number of line ranges in a message. */
const RANGES_MAX = 20
const NONE_STORED = 'No record was acknowledged'

export class SentLines {
  stored = 0
  /** The failure with the lowest line number. */
  #first: { readonly line: number; readonly error: unknown } | null = null
  #sent = 0
  /** The input is no longer read after a failure, so the number of pending lines bounds these lists. */
  readonly #rejected: number[] = []
  readonly #unknown: number[] = []
  readonly #completed = new Notifier()

  get hasFailed(): boolean {
    return this.#first !== null
  }

  get firstError(): unknown {
    return this.#first?.error
  }

  /** Returns the receiver for the outcomes of the records from these lines. */
  add(lines: readonly number[]): RecordOutcomes {
    this.#sent += lines.length
    return {
      stored: (count) => {
        this.stored += count
        this.#completed.notifyAll()
      },
      failed: (index, error) => {
        this.#fail(lines[index]!, error)
        this.#completed.notifyAll()
      },
    }
  }

  #fail(line: number, error: Error): void {
    const isRejected = [RangeError, RecordTooLargeError, RejectedBatchError].some((kind) => error instanceof kind)
    ;(isRejected ? this.#rejected : this.#unknown).push(line)
    if (this.#first === null || line < this.#first.line) this.#first = { line, error }
  }

  get pendingCount(): number {
    return this.#sent - this.stored - this.#rejected.length - this.#unknown.length
  }

  /** Resolves when at most this many lines have no outcome yet. Rejects with the signal's reason. */
  async settled({ pendingMax = 0, ...abort }: { pendingMax?: number; signal?: AbortSignal } = {}): Promise<void> {
    while (this.pendingCount > pendingMax) await this.#completed.wait(abort)
  }

  /**
   * Returns the error for a failed line, or else for `ended`, the reason why the input was not read to its end.
   * `nextLine` is the first line that was not sent, or null if there is none.
   */
  failure({ ended, nextLine, advice }: { ended: unknown; nextLine: number | null; advice: string }): unknown {
    if (this.#sent === 0) return ended
    const cause = this.#first?.error ?? ended
    const wasInFlight = cause instanceof DeliveryTimeoutError || cause instanceof DisposedError
    const stoppedAtLine = this.#rejected.length > 0 && nextLine !== null
    // For an error of the whole input, such as a missing permission, line numbers would add nothing.
    if (this.stored === 0 && !wasInFlight && !stoppedAtLine)
      return new CommandError(`${errorMessageOf(cause)}${advice}\n${NONE_STORED}`, { cause })
    const reasons = [
      ...(this.#first === null ? [] : [`Line ${this.#first.line}: ${errorMessageOf(cause)}${advice}`]),
      ...(ended === null ? [] : [errorMessageOf(ended)]),
    ]
    const count = `${countText(this.stored)} of ${countText(this.#sent)} records were stored`
    const outcome = [
      this.stored === 0 ? NONE_STORED : this.#unknown.length === 0 ? count : `At least ${count}`,
      ...(this.#rejected.length === 0 ? [] : [`Not stored: ${linesText(this.#rejected)}`]),
      ...(this.#unknown.length === 0 ? [] : [`Not acknowledged, but possibly stored: ${linesText(this.#unknown)}`]),
      ...(nextLine === null ? [] : [`The command stopped before line ${nextLine}: nothing from there on was sent`]),
    ]
    return new CommandError([...reasons, ...outcome].join('\n'), { cause })
  }
}

/** For example, `lines 4, 7-9`. */
function linesText(lines: readonly number[]): string {
  const ranges: { first: number; last: number }[] = []
  for (const line of lines.toSorted((a, b) => a - b)) {
    const range = ranges.at(-1)
    if (range?.last === line - 1) range.last = line
    else ranges.push({ first: line, last: line })
  }
  const shown = ranges.slice(0, RANGES_MAX).map(({ first, last }) => (first === last ? first : `${first}-${last}`))
  const more = ranges.length > RANGES_MAX ? `, and more up to line ${ranges.at(-1)!.last}` : ''
  return `${lines.length === 1 ? 'line' : 'lines'} ${shown.join(', ')}${more}`
}
