/**
 * Owns the leader epochs of a partition, each with its start offset, and their file `leader-epoch-checkpoint`: a text
 * checkpoint (checkpoint-file.ts) of version 0 whose entries are `epoch startOffset`, both strictly increasing.
 *
 * Crash rule: every batch contains its epoch, so recovery can rebuild the epochs of the segments that it scans. An
 * epoch must be durable in the file only if it begins before the active segment, before a recovery checkpoint, or
 * before the end of a cleanly closed log. Each flush round saves the file; on a full disk the round fails only if those
 * epochs have not been saved yet. If the file is missing or corrupt, recovery reads all epochs from the batches.
 */
import { assert } from '@ottla/base'
import type { SyncQueue } from '@ottla/base/disk'
import { CheckpointError, type CheckpointPorts, formatCheckpoint, parseCheckpoint } from './checkpoint-file.ts'

export const LEADER_EPOCHS_NAME = 'leader-epoch-checkpoint'

export interface EpochEnd {
  readonly epoch: number
  readonly endOffset: number
}

export interface EpochStart {
  readonly epoch: number
  readonly startOffset: number
}

export class LeaderEpochs {
  readonly #syncs: SyncQueue
  readonly #directory: string
  #entries: EpochStart[]
  /**
   * The checkpointed entries, starting at the log start offset. Null if some of `#entries` have not been checkpointed.
   */
  #saved: readonly EpochStart[] | null
  /** Whether the file is missing or corrupt, so that recovery has to read the epochs from the batches. */
  readonly isLost: boolean

  private constructor(syncs: SyncQueue, directory: string, entries: EpochStart[] | null) {
    this.#syncs = syncs
    this.#directory = directory
    this.#entries = entries ?? []
    this.#saved = this.#entries
    this.isLost = entries === null
  }

  /** Creates the cache from known entries. `isDirty` must be true if some of them are not in the file yet. */
  static of(
    syncs: SyncQueue,
    directory: string,
    known: { entries: readonly EpochStart[]; isDirty: boolean },
  ): LeaderEpochs {
    const epochs = new LeaderEpochs(syncs, directory, known.entries.slice())
    if (known.isDirty) epochs.#saved = null
    return epochs
  }

  /** Loads the cache from the file. The cache is empty if the file is missing or corrupt. */
  static load({ disk, syncs }: CheckpointPorts, directory: string): LeaderEpochs {
    const path = pathIn(directory)
    return new LeaderEpochs(syncs, directory, disk.exists(path) ? parseLeaderEpochs(disk.readFile(path), path) : null)
  }

  /** −1 if no epoch is known. */
  get latestEpoch(): number {
    return this.#entries.at(-1)?.epoch ?? -1
  }
  /** −1 if no epoch is known. */
  get latestStartOffset(): number {
    return this.#entries.at(-1)?.startOffset ?? -1
  }
  /** Whether the file differs from the entries in memory. */
  get isDirty(): boolean {
    return this.#saved !== this.#entries && !areSame(this.#saved, this.#entries)
  }
  get entries(): readonly EpochStart[] {
    return this.#entries
  }

  /** Whether the file has all epochs that begin below `offset`. */
  isSavedBelow(offset: number): boolean {
    const below = (entries: readonly EpochStart[]) => entries.filter(({ startOffset }) => startOffset < offset)
    return this.#saved !== null && areSame(below(this.#saved), below(this.#entries))
  }

  /**
   * Adds `epoch`, which begins at `startOffset`. Does nothing if the epoch is known or older than the latest one: the
   * controller bumps the epoch of a partition whose imported log contains later epochs.
   */
  assign(epoch: number, startOffset: number): void {
    assert(startOffset >= 0, 'The start offset of an epoch must not be negative')
    if (epoch < 0 || epoch < this.latestEpoch) return
    if (epoch === this.latestEpoch && startOffset >= this.latestStartOffset) return
    // Known epochs that begin later belong to records that a truncation has removed.
    const retained = this.#entries.filter((entry) => entry.epoch < epoch && entry.startOffset < startOffset)
    // Use `concat`, because spread and `push` over-allocate the array, which adds up over thousands of logs.
    this.#entries = retained.concat([{ epoch, startOffset }])
  }

  /**
   * The largest known epoch that is not above the requested one, and its end offset. Null if the requested epoch is
   * newer than all known epochs. If the requested epoch is older than all known epochs, its records were deleted, and
   * it ends where the oldest epoch begins.
   */
  endOffsetFor(requestedEpoch: number, logEndOffset: number): EpochEnd | null {
    if (requestedEpoch < 0 || requestedEpoch > this.latestEpoch) return null
    if (requestedEpoch === this.latestEpoch) return { epoch: requestedEpoch, endOffset: logEndOffset }
    const next = this.#entries.findIndex((entry) => entry.epoch > requestedEpoch)
    const found = this.#entries[next - 1]
    return { epoch: found?.epoch ?? requestedEpoch, endOffset: this.#entries[next]!.startOffset }
  }

  /** The epoch of the record at `offset`; −1 if it is not known. */
  epochAt(offset: number): number {
    return this.#entries.findLast((entry) => entry.startOffset <= offset)?.epoch ?? -1
  }

  /** Removes the epochs that begin at or after the end of a truncated log. */
  truncateFromEnd(logEndOffset: number): void {
    this.#keep(this.#entries.filter((entry) => entry.startOffset < logEndOffset))
  }

  /**
   * Removes the epochs that end at or below the log start offset, and moves the start of the first remaining epoch to
   * that offset. The file need not be rewritten, because recovery removes the same epochs again. A log can therefore
   * delete old segments, and be opened, on a full disk.
   */
  truncateFromStart(logStartOffset: number): void {
    const areSaved = this.#saved === this.#entries
    this.#entries = fromStart(this.#entries, logStartOffset)
    this.#saved = areSaved ? this.#entries : this.#saved && fromStart(this.#saved, logStartOffset)
  }

  clear(): void {
    this.#keep([])
  }

  /**
   * Saves the epochs that were assigned before the call, unless the file already contains them. Resolves to true if it
   * replaced the file: the caller then fsyncs the directory, once for all its changes. Must not be called concurrently.
   * Rejects with DiskError.
   */
  async save(): Promise<boolean> {
    if (!this.isDirty) return false
    const entries = this.#entries
    await this.#syncs.replaceUnsyncedName(pathIn(this.#directory), this.#content())
    this.#saved = entries
    return true
  }

  verify(): void {
    for (let i = 1; i < this.#entries.length; i++) {
      const [before, after] = [this.#entries[i - 1]!, this.#entries[i]!]
      assert(before.epoch < after.epoch, 'Leader epochs must be strictly increasing')
      assert(before.startOffset < after.startOffset, 'The start offsets of leader epochs must be strictly increasing')
    }
  }

  #content(): Buffer {
    return Buffer.from(formatCheckpoint(this.#entries.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`)))
  }

  #keep(entries: EpochStart[]): void {
    if (entries.length === this.#entries.length) return
    this.#entries = entries
  }
}

function pathIn(directory: string): string {
  return `${directory}/${LEADER_EPOCHS_NAME}`
}

/** The entries of the file, or null if it is not a valid leader epoch checkpoint. */
export function parseLeaderEpochs(bytes: Buffer, path: string): EpochStart[] | null {
  try {
    const entries = parseCheckpoint(bytes.toString(), path).map((fields) => parseEntry(fields, path))
    const areRising = entries.every((entry, at) => {
      const before = entries[at - 1]
      return before === undefined || (entry.epoch > before.epoch && entry.startOffset > before.startOffset)
    })
    return areRising ? entries : null
  } catch (error) {
    if (error instanceof CheckpointError) return null
    throw error
  }
}

function fromStart<T extends readonly EpochStart[]>(entries: T, logStartOffset: number): T | EpochStart[] {
  const first = entries.findLastIndex((entry) => entry.startOffset <= logStartOffset)
  if (first < 0 || (first === 0 && entries[0]!.startOffset === logStartOffset)) return entries
  return [{ epoch: entries[first]!.epoch, startOffset: logStartOffset }, ...entries.slice(first + 1)]
}

function areSame(left: readonly EpochStart[] | null, right: readonly EpochStart[]): boolean {
  if (left?.length !== right.length) return false
  return left.every(({ epoch, startOffset }, i) => epoch === right[i]!.epoch && startOffset === right[i]!.startOffset)
}

function parseEntry(fields: readonly string[], path: string): EpochStart {
  const [epoch, startOffset] = fields.map(Number)
  if (fields.length !== 2 || !Number.isSafeInteger(epoch) || !Number.isSafeInteger(startOffset)) {
    throw new CheckpointError(`Cannot read "${path}": "${fields.join(' ')}" is not an epoch and an offset`)
  }
  return { epoch: epoch!, startOffset: startOffset! }
}
