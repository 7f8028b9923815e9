/**
 * Tracks what a log's next sync round makes durable, and fsyncs it: the segments that were written to, sealed segments
 * with their indexes, snapshots, the leader epochs, and the log's directory entries. log-writer.ts decides when a round
 * starts, and which offsets it advances.
 *
 * A file needs a descriptor only during its own fsync, so a broker's rounds need no more descriptors than it has
 * concurrent fsyncs. An fsync covers all bytes of the file, whichever descriptor wrote them, and reports an earlier
 * write-back error.
 */
import { assert } from '@ottla/base'
import type { Disk, SyncedFile, SyncQueue } from '@ottla/base/disk'
import { syncPathOrNote } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME } from './files/partition-metadata.ts'
import { isDiskFull } from './log-errors.ts'
import type { Segment } from './segment/segment.ts'

interface UnsyncedFilesOptions {
  readonly disk: Disk
  readonly directory: string
  readonly syncs: SyncQueue
  readonly leaderEpochs: LeaderEpochs
}

export class UnsyncedFiles {
  readonly #options: UnsyncedFilesOptions
  /** The paths of the files other than segments. */
  #paths: string[] = []
  /** The segments written to since the last round started. */
  #segments: Segment[] = []
  #areNamesChanged = false
  #isOwnerChanged = false
  #areEpochsRequired = false
  #mayShare = false

  constructor(options: UnsyncedFilesOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#paths.length === 0 && this.#segments.length === 0 && !this.#areNamesChanged
  }

  /** Whether segment data is all that needs an fsync. */
  get areOnlySegments(): boolean {
    return this.#paths.length === 0 && !this.#areNamesChanged && this.#areEpochsSynced
  }

  /**
   * Whether the checkpoint file has all epochs that recovery needs. Recovery reads the epochs that begin in the active
   * segment from that segment's batches.
   */
  get #areEpochsSynced(): boolean {
    const { leaderEpochs } = this.#options
    if (!leaderEpochs.isDirty) return true
    const newest = this.#segments.at(-1)
    return newest !== undefined && leaderEpochs.isSavedBelow(newest.baseOffset)
  }

  /** Returns the segment if it is the only thing that needs an fsync, and null otherwise. */
  get onlySegment(): Segment | null {
    return this.#segments.length === 1 && this.areOnlySegments ? this.#segments[0]! : null
  }

  add(path: string): void {
    if (!this.#paths.includes(path)) this.#paths.push(path)
  }

  addSegment(segment: Segment): void {
    assert(!segment.unsynced, 'A segment must be added to a sync round only once')
    segment.unsynced = true
    this.#segments.push(segment)
  }

  /** Records that the directory's entries have changed. */
  namesChanged(): void {
    this.#areNamesChanged = true
  }

  /** Records that the directory or its `partition.metadata` may be newly created, and so not durable yet. */
  ownerChanged(): void {
    this.#isOwnerChanged = true
    this.#areNamesChanged = true
  }

  /**
   * Makes the next round checkpoint the leader epochs, because recovery will no longer scan the batches appended so
   * far.
   */
  requireLeaderEpochs(): void {
    this.#areEpochsRequired = true
    this.#areNamesChanged = true
  }

  /** Lets the next round share a sync of the file system, because it completes the log's recovery or close. */
  shareNextRound(): void {
    this.#mayShare = true
  }

  /**
   * Fsyncs the files, the segments and the changed directory entries. All batches below `offset` are already durable.
   */
  sync(offset: number): Promise<void> {
    return this.#mayShare ? this.#syncShared(offset) : this.#syncAll(offset)
  }

  async #syncShared(offset: number): Promise<void> {
    this.#mayShare = false
    using _ = this.#options.syncs.allowSharing(this.#options.directory)
    const segments = this.#segments
    await this.#syncAll(offset)
    // A shared sync does not call `pinned`. The log adds nothing to the journal during a round of its own.
    for (const segment of segments) segment.isInJournal = false
  }

  #syncAll(offset: number): Promise<void> {
    const { disk, syncs, directory, leaderEpochs } = this.#options
    const paths = this.#paths
    const segments = this.#segments
    const owner = this.#isOwnerChanged ? [`${directory}/${PARTITION_METADATA_NAME}`] : []
    this.#paths = []
    this.#segments = []
    this.#isOwnerChanged = false
    for (const segment of segments) segment.unsynced = false
    const syncFile = (path: string): Promise<void> => syncPathOrNote(path, { disk, syncs, directory, offset })
    return allEnded([
      ...(this.#areNamesChanged || leaderEpochs.isDirty ? [this.#syncNames()] : []),
      ...paths.map(syncFile),
      ...segments.map((segment) => this.syncSegment(segment, offset)),
      ...owner.map(syncFile),
    ])
  }

  /**
   * Makes one segment durable. If that happens outside a sync round, the next round fsyncs it again. See `sync` for
   * `offset`.
   */
  syncSegment(segment: Segment, offset: number): Promise<void> {
    const { disk, syncs, directory } = this.#options
    const open = (): SyncedFile | null => (segment.isRetired ? null : pinned(segment))
    return syncPathOrNote(segment.logPath, { disk, syncs, directory, offset, open })
  }

  async #syncNames(): Promise<void> {
    const { syncs, directory } = this.#options
    const areChanged = this.#areNamesChanged
    this.#areNamesChanged = false
    const isRenamed = await this.#saveEpochs()
    if (areChanged || isRenamed) await syncs.syncNames(directory)
  }

  /**
   * Like `LeaderEpochs.save`. Recovery rebuilds the newest epochs from the batches, so a full disk only postpones their
   * checkpoint to a later round. Otherwise a round started by retention would take a new leader's intact log offline.
   */
  async #saveEpochs(): Promise<boolean> {
    const isRequired = this.#areEpochsRequired
    this.#areEpochsRequired = false
    try {
      return await this.#options.leaderEpochs.save()
    } catch (error) {
      if (isRequired || !isDiskFull(error)) throw error
      return false
    }
  }
}

/** Keeps the segment open for the duration of an fsync. */
function pinned(segment: Segment): SyncedFile {
  const file = segment.open()
  segment.pin()
  segment.isInJournal = false
  return { file, release: () => segment.unpin() }
}

/** Waits for all fsyncs to finish, even if one fails, so that the log is not closed during one of them. */
async function allEnded(syncs: readonly Promise<void>[]): Promise<void> {
  if (syncs.length === 1) return syncs[0]
  const outcomes = await Promise.allSettled(syncs)
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}
