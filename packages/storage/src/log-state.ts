/**
 * Owns where one log starts and ends, and what may be done with the log now. log.ts appends at the end, and log-changes.ts moves the
 * start and cuts the end.
 *
 *     open ⇄ truncating
 *     open → closing → closed      an orderly close
 *     any stage → closed           the owner removes the directory
 *
 * A failure belongs to no stage: a log that has failed can still be closed.
 */
import { assert } from '@ottla/base'
import type { LogOfflineError } from './log-errors.ts'

/** The log calls its owner back, also while the owner itself is calling the log. */
export interface LogObserver {
  /** All batches below `offset` are durable. */
  synced(offset: number): void
  /** The log is offline until it is opened again. Called once. */
  failed(error: LogOfflineError): void
  /**
   * The log is about to be truncated. Resolves when no checkpoint says more of it than `offset`, durably: see
   * LogDirectoryCheckpoints. Rejects with DiskError.
   */
  lowerCheckpoints(offset: number): Promise<void>
}

export interface LogRange {
  readonly logStartOffset: number
  /** The offset of the next batch. */
  readonly logEndOffset: number
}

type Stage = 'open' | 'truncating' | 'closing' | 'closed'

const NEXT_STAGES: Readonly<Record<Stage, readonly Stage[]>> = {
  open: ['truncating', 'closing', 'closed'],
  truncating: ['open', 'closed'],
  closing: ['closed'],
  closed: [],
}

export class LogState {
  /** Null until the owner exists: see `Log.observe`. */
  observer: LogObserver | null = null
  /** Why the log cannot be used until it is opened again. Only log-writer.ts sets it. */
  failure: LogOfflineError | null = null
  /** Whether the log has changed since its last orderly close. */
  isTouched: boolean
  /** See `LogSettings.isTiered`. */
  isTiered = false
  #stage: Stage = 'open'
  #logStartOffset: number
  #logEndOffset: number

  constructor(opened: LogRange & { readonly isRecovered: boolean }) {
    this.#logStartOffset = opened.logStartOffset
    this.#logEndOffset = opened.logEndOffset
    this.isTouched = opened.isRecovered
    this.verify()
  }

  get logStartOffset(): number {
    return this.#logStartOffset
  }
  /** The offset of the next batch. */
  get logEndOffset(): number {
    return this.#logEndOffset
  }
  get stage(): Stage {
    return this.#stage
  }
  /** The log has not failed, is not closed, and is not being truncated. */
  get isUsable(): boolean {
    return this.failure === null && (this.#stage === 'open' || this.#stage === 'closing')
  }

  enter(stage: Stage): void {
    assert(NEXT_STAGES[this.#stage].includes(stage), `A log that is ${this.#stage} does not become ${stage}`)
    this.#stage = stage
  }

  /** Throws LogOfflineError. */
  throwIfFailed(): void {
    if (this.failure !== null) throw this.failure
  }

  /** Throws LogOfflineError. */
  assertUsable(): void {
    this.throwIfFailed()
    assert(this.isUsable, 'A log is neither truncated nor closed while it is used')
  }

  /** A batch is appended, and the next one has the offset `logEndOffset`. */
  extendTo(logEndOffset: number): void {
    assert(logEndOffset > this.#logEndOffset, 'A batch ends behind all batches before it')
    this.isTouched = true
    this.#logEndOffset = logEndOffset
  }

  /** The records below `logStartOffset` are deleted. */
  startAt(logStartOffset: number): void {
    assert(logStartOffset >= this.#logStartOffset, 'The start of a log never goes back')
    assert(logStartOffset <= this.#logEndOffset, 'A log does not start behind its end')
    this.isTouched = true
    this.#logStartOffset = logStartOffset
  }

  /** The log was truncated. */
  truncated({ logStartOffset, logEndOffset }: LogRange): void {
    assert(this.#stage !== 'open', 'Nothing is appended to a log that is being truncated')
    this.#logStartOffset = logStartOffset
    this.#logEndOffset = logEndOffset
    this.verify()
  }

  verify(): void {
    assert(
      this.#logStartOffset >= 0 && this.#logStartOffset <= this.#logEndOffset,
      'A log does not start behind its end',
    )
  }
}
