/**
 * Owns a log's start and end offsets, and its lifecycle stage. log.ts appends at the end, and log-changes.ts advances
 * the start and truncates the end.
 *
 *     open ⇄ truncating
 *     open → closing → closed      a clean close
 *     any stage → closed           the owner removes the directory
 *
 * Failure is independent of the stage: a log that has failed can still be closed.
 */
import { assert } from '@ottla/base'
import type { LogOfflineError } from './log-errors.ts'

/** Callbacks from the log to its owner. They may be invoked while the owner is itself calling the log. */
export interface LogObserver {
  /** Called after `Log.reportWrite`, once the batches of the current event loop iteration are written. */
  written(): void
  /** All batches below `offset` are durable. */
  synced(offset: number): void
  /** Called once when the log fails. The log is then offline until it is reopened. */
  failed(error: LogOfflineError): void
  /**
   * Called before the log is truncated. Resolves when all of its checkpoints are durably at or below `offset`: see
   * LogDirectoryCheckpoints. Rejects with DiskError.
   */
  lowerCheckpoints(offset: number): Promise<void>
  readonly reads?: ReadObserver
}

/** The owner's part in the reads of records from segment files. */
export interface ReadObserver {
  /** Called before the read rejects. The log stays online. */
  faulted(fault: ReadFault): void
}

export interface ReadFault {
  /** The offset that could not be read. */
  readonly offset: number
  /** The base offset of its segment. */
  readonly segmentOffset: number
  readonly error: Error
}

export interface LogRange {
  readonly logStartOffset: number
  /** The offset that the next appended batch will get. */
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
  /** The owner's callbacks. Null until the owner registers them: see `Log.observe`. */
  observer: LogObserver | null = null
  /** The error that keeps the log offline until it is reopened. Only log-writer.ts sets this field. */
  failure: LogOfflineError | null = null
  /** Whether the log has changed since its last clean close. */
  isTouched: boolean
  /** See `LogSettings.retainsEarlierEpochs`. */
  retainsEarlierEpochs = false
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
  /** The offset that the next appended batch will get. */
  get logEndOffset(): number {
    return this.#logEndOffset
  }
  get stage(): Stage {
    return this.#stage
  }
  /** Whether the log is open, has not failed, and is not being truncated. */
  get isUsable(): boolean {
    return this.failure === null && (this.#stage === 'open' || this.#stage === 'closing')
  }

  enter(stage: Stage): void {
    assert(NEXT_STAGES[this.#stage].includes(stage), `Invalid log state transition from ${this.#stage} to ${stage}`)
    this.#stage = stage
  }

  /** Throws LogOfflineError if the log has failed. */
  throwIfFailed(): void {
    if (this.failure !== null) throw this.failure
  }

  /** Asserts that the log is open and not being truncated. Throws LogOfflineError if it has failed. */
  assertUsable(): void {
    this.throwIfFailed()
    assert(this.isUsable, 'A log must not be used while it is being truncated or after it is closed')
  }

  /** Records an append. The next batch will have the offset `logEndOffset`. */
  extendTo(logEndOffset: number): void {
    assert(logEndOffset > this.#logEndOffset, 'An append must advance the log end offset')
    this.isTouched = true
    this.#logEndOffset = logEndOffset
  }

  /** Records that everything below `logStartOffset` is deleted. */
  startAt(logStartOffset: number): void {
    assert(logStartOffset >= this.#logStartOffset, 'The log start offset must not decrease')
    assert(logStartOffset <= this.#logEndOffset, 'The log start offset must not exceed the log end offset')
    this.isTouched = true
    this.#logStartOffset = logStartOffset
  }

  /** Records a truncation. */
  truncated({ logStartOffset, logEndOffset }: LogRange): void {
    assert(this.#stage !== 'open', 'A log must not accept appends during a truncation')
    this.#logStartOffset = logStartOffset
    this.#logEndOffset = logEndOffset
    this.verify()
  }

  verify(): void {
    assert(
      this.#logStartOffset >= 0 && this.#logStartOffset <= this.#logEndOffset,
      'The log start offset must not exceed the log end offset',
    )
  }
}
