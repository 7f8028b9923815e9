/**
 * Owns the leader epochs of a partition, each with its start offset, and their file `leader-epoch-checkpoint`: a text
 * checkpoint (checkpoint-file.ts) of version 0 whose entries are `epoch startOffset`, both strictly increasing.
 *
 * Crash rule: every batch contains its epoch, so recovery can read the epochs of the segments that it scans from their
 * batches. Only the epochs that begin below the active segment, a recovery mark or the end of a cleanly closed log must be
 * durable in the file. Each round of syncing saves the file; on a full disk only those epochs can fail the round. If the file
 * is missing or damaged, recovery reads all epochs from the batches.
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
  /** The entries in the file, from the start of the log on; null if the file lacks some of `#entries`. */
  #saved: readonly EpochStart[] | null
  /** The file is missing or damaged: recovery has to read the epochs from the batches. */
  readonly isLost: boolean

  private constructor(syncs: SyncQueue, directory: string, entries: EpochStart[] | null) {
    this.#syncs = syncs
    this.#directory = directory
    this.#entries = entries ?? []
    this.#saved = this.#entries
    this.isLost = entries === null
  }

  /** From entries that the caller knows. `isDirty`: the file lacks some of them. */
  static of(
    syncs: SyncQueue,
    directory: string,
    known: { entries: readonly EpochStart[]; isDirty: boolean },
  ): LeaderEpochs {
    const epochs = new LeaderEpochs(syncs, directory, known.entries.slice())
    if (known.isDirty) epochs.#saved = null
    return epochs
  }

  /** From the file; without entries if the file is missing or damaged. */
  static load({ disk, syncs }: CheckpointPorts, directory: string): LeaderEpochs {
    const path = pathIn(directory)
    return new LeaderEpochs(syncs, directory, disk.exists(path) ? parseLeaderEpochs(disk.readFile(path), path) : null)
  }

  /** −1 when none is known. */
  get latestEpoch(): number {
    return this.#entries.at(-1)?.epoch ?? -1
  }
  /** −1 when none is known. */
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
   * Adds `epoch`, which begins at `startOffset`. Does nothing if the epoch is known or older than the latest one: the controller
   * raises the epoch of a partition whose log was copied with later ones.
   */
  assign(epoch: number, startOffset: number): void {
    assert(startOffset >= 0, 'An epoch does not begin below offset 0')
    if (epoch < 0 || epoch < this.latestEpoch) return
    if (epoch === this.latestEpoch && startOffset >= this.latestStartOffset) return
    // Known epochs that begin later belong to records that a truncation has removed.
    const kept = this.#entries.filter((entry) => entry.epoch < epoch && entry.startOffset < startOffset)
    // Not a spread or a push: these reserve memory for more entries, in each of thousands of logs.
    this.#entries = kept.concat([{ epoch, startOffset }])
  }

  /**
   * The largest known epoch that is not above the requested one, and its end offset. Null if the requested epoch is
   * newer than all known ones. If it is older than all of them, its records were deleted: it ends where the oldest one
   * begins.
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

  /** Forgets the epochs that begin at or beyond the end of a truncated log. */
  truncateFromEnd(logEndOffset: number): void {
    this.#keep(this.#entries.filter((entry) => entry.startOffset < logEndOffset))
  }

  /**
   * Forgets the epochs that end at or below the start of the log. The epoch that contains the start now begins there. The file
   * may keep them, as a start forgets them again: so a log can lose old segments, and be opened, on a full disk.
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
   * Saves the epochs that were assigned before the call, unless the file has them already. Resolves to true if it replaced the
   * file: the caller then syncs the directory, together with its other changed names. The caller does not save again meanwhile.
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
      assert(before.epoch < after.epoch, 'Leader epochs increase')
      assert(before.startOffset < after.startOffset, 'Start offsets of leader epochs increase')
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

/** The entries of the file, or null when it is no checkpoint of leader epochs. */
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
