/**
 * Owns the producer state of one log (producer-state.ts): in memory, or only in a snapshot (producer-snapshots.ts)
 * until it is needed. Most logs have no producers and need no memory for producer state.
 */
import type { DiskFile } from '@ottla/base/disk'
import { type Clock, deletionTime } from '@ottla/base/time'
import { CorruptLogError } from '../log-errors.ts'
import type { LogFiles } from '../segment/log-files.ts'
import type { LogSettings } from '../settings.ts'
import type { ProducerBudget } from './producer-budget.ts'
import type { ProducerSnapshots } from './producer-snapshots.ts'
import { ProducerStates } from './producer-state.ts'

/** The producer state found when the log was opened. */
interface KnownProducers {
  readonly logFiles: LogFiles
  readonly snapshots: ProducerSnapshots
  readonly producers: ProducerStates | null
  readonly areProducersStored: boolean
  readonly logEndOffset: number
}

interface LogProducersOptions {
  readonly clock: Clock
  readonly settings: LogSettings
  readonly budget: ProducerBudget | undefined
}

export class LogProducers {
  readonly snapshots: ProducerSnapshots
  readonly #logFiles: LogFiles
  readonly #clock: Clock
  /** Undefined once the log is closed. */
  #budget: ProducerBudget | undefined
  #expirationMs: number
  /** Null until first use. */
  #states: ProducerStates | null = null
  /** The offset of the snapshot that holds the state while it is not in memory. Null if the log has no producers. */
  readonly #storedAt: number | null

  constructor(known: KnownProducers, options: LogProducersOptions) {
    this.snapshots = known.snapshots
    this.#logFiles = known.logFiles
    this.#clock = options.clock
    this.#expirationMs = options.settings.producerIdExpirationMs
    this.#budget = options.budget
    if (known.producers !== null) this.#adopt(known.producers)
    this.#storedAt = known.areProducersStored ? known.logEndOffset : null
  }

  configure({ producerIdExpirationMs }: LogSettings): void {
    this.#expirationMs = producerIdExpirationMs
    if (this.#states !== null) this.#states.expirationMs = producerIdExpirationMs
  }

  get areInMemory(): boolean {
    return this.#states !== null
  }

  get countInMemory(): number {
    return this.#states?.count ?? 0
  }

  get areAny(): boolean {
    return this.#states === null ? this.#storedAt !== null : this.#states.count > 0
  }

  /** Throws DiskError or CorruptLogError if the snapshot is needed and cannot be read. */
  get states(): ProducerStates {
    return this.#states ?? this.#adopt(this.#read())
  }

  /**
   * Removes expired producers from the state in memory. Expired producers in a snapshot are dropped when the snapshot
   * is read.
   */
  forgetExpired(): void {
    if (this.#states !== null) removeExpiredProducers(this.#states, this.#clock)
  }

  /** Called when all records below `highWatermark` have been replicated. */
  committed(highWatermark: number): void {
    this.#states?.committed(highWatermark)
  }

  /** Writes a snapshot as of the log end offset. The caller fsyncs and closes the file. Throws like `states`. */
  store(logEndOffset: number): DiskFile {
    return this.snapshots.take(this.states, logEndOffset)
  }

  /**
   * Called after a truncation. Loads the newest snapshot at or below the new log end offset. Returns the offset from
   * which to replay batches.
   */
  async restoreSnapshotAt(logEndOffset: number): Promise<number> {
    const states = this.#none()
    const storedAt = (await this.snapshots.load(states, logEndOffset)) ?? 0
    if (this.#states !== null) states.takeEnded(this.#states, storedAt)
    this.#adopt(states)
    return storedAt
  }

  /**
   * Adopts another log's producer state for a log that starts empty at `offset`, and writes its snapshot. The caller
   * fsyncs and closes the file. Returns null if the bytes are not a valid snapshot, and the log then starts without
   * producers. Throws DiskError.
   */
  begin(snapshot: Buffer, offset: number): DiskFile | null {
    const states = this.#none()
    if (!states.loadSnapshot(snapshot)) return null
    this.#adopt(states)
    return this.snapshots.take(states, offset)
  }

  /** Resets the producer state of a log that no longer has any batches. */
  clear(): void {
    this.#adopt(this.#none())
    this.snapshots.removeAll()
  }

  /** Checks the invariants of the state in memory. Does not load a snapshot. */
  verify(logEndOffset: number): void {
    this.#states?.verify(logEndOffset)
  }

  /** Called when the log is closed. Its states no longer count against the budget. */
  close(): void {
    if (this.#states !== null) this.#budget?.leave(this.#states)
    this.#budget = undefined
  }

  #adopt(states: ProducerStates): ProducerStates {
    if (this.#states !== null) this.#budget?.leave(this.#states)
    this.#states = states
    this.#budget?.join(states)
    return states
  }

  #read(): ProducerStates {
    const states = this.#none()
    const storedAt = this.#storedAt
    if (storedAt === null) return states
    const bytes = this.#logFiles.openSegments.retryOnFdExhaustion(() => this.snapshots.read(storedAt))
    if (!states.loadSnapshot(bytes))
      throw new CorruptLogError(`The producer snapshot at offset ${storedAt} is missing or corrupt`)
    removeExpiredProducers(states, this.#clock)
    return states
  }

  #none(): ProducerStates {
    return new ProducerStates(this.#expirationMs)
  }
}

export function removeExpiredProducers(states: ProducerStates, clock: Clock): void {
  const { nowMs, evidence } = deletionTime(clock)
  states.removeExpired(nowMs, evidence)
}
