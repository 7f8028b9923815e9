/**
 * Tracks what a log's next sync round makes durable, and fsyncs it: the segments that were written to, sealed segments with their indexes,
 * snapshots, the leader epochs, and the log's directory entries. log-writer.ts decides when a round starts, and which offsets it advances.
 */
import { assert } from '@ottla/base'
import type { Disk, DiskFile, SyncQueue } from '@ottla/base/disk'
import { syncOrNote } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME } from './files/partition-metadata.ts'
import { isDiskFull } from './log-errors.ts'
import type { Segment } from './segment/segment.ts'

/** A file to fsync in the next sync round, and a callback that runs after that round, even if it failed. */
interface UnsyncedFile {
  readonly file: DiskFile
  readonly synced: () => void
}

interface UnsyncedFilesOptions {
  readonly disk: Disk
  readonly directory: string
  readonly syncs: SyncQueue
  readonly leaderEpochs: LeaderEpochs
}

export class UnsyncedFiles {
  readonly #options: UnsyncedFilesOptions
  #files: UnsyncedFile[] = []
  /** The segments written to since the last round started. */
  #segments: Segment[] = []
  #areNamesChanged = false
  #isOwnerChanged = false
  #areEpochsRequired = false

  constructor(options: UnsyncedFilesOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#files.length === 0 && this.#segments.length === 0 && !this.#areNamesChanged
  }

  /** Whether segment data is all that needs an fsync. */
  get areOnlySegments(): boolean {
    return this.#files.length === 0 && !this.#areNamesChanged && this.#areEpochsSynced
  }

  /**
   * Whether the checkpoint file has all epochs that recovery needs. Recovery reads the epochs that begin in the active segment from that
   * segment's batches.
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

  add(file: UnsyncedFile): void {
    this.#files.push(file)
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

  /** Makes the next round checkpoint the leader epochs, because recovery will no longer scan the batches appended so far. */
  requireLeaderEpochs(): void {
    this.#areEpochsRequired = true
    this.#areNamesChanged = true
  }

  /**
   * Removes and returns the files for the round that is starting. The caller passes them to `sync`, and then calls each file's `synced`
   * callback.
   */
  take(): UnsyncedFile[] {
    const files = this.#files
    this.#files = []
    return files
  }

  /**
   * Fsyncs the files from `take`, the segments and the changed directory entries. Adds the files that it opens to `files`. All batches
   * below `offset` are already durable.
   */
  sync(files: UnsyncedFile[], offset: number): Promise<void> {
    this.#pinSegments(files)
    this.#openOwner(files)
    const areNamesDue = this.#areNamesChanged || this.#options.leaderEpochs.isDirty
    return allEnded([...(areNamesDue ? [this.#syncNames()] : []), this.#syncFiles(files, offset)])
  }

  /**
   * Keeps the segments open until the round has fsynced them. A segment may have been closed since it was written to, so it is reopened: an
   * fsync covers all bytes of the file, and reports an earlier write-back error.
   */
  #pinSegments(files: UnsyncedFile[]): void {
    const segments = this.#segments
    this.#segments = []
    for (const segment of segments) segment.unsynced = false
    for (const segment of segments) if (!segment.isRetired) files.push(pinned(segment))
  }

  /** Makes one segment durable outside a sync round. The next round fsyncs the segment again. See `sync` for `offset`. */
  async syncSegment(segment: Segment, offset: number): Promise<void> {
    const { file, synced } = pinned(segment)
    await syncOrNote(file, { ...this.#options, offset }).finally(synced)
  }

  #openOwner(files: UnsyncedFile[]): void {
    if (!this.#isOwnerChanged) return
    this.#isOwnerChanged = false
    const { disk, directory } = this.#options
    const path = `${directory}/${PARTITION_METADATA_NAME}`
    if (!disk.exists(path)) return
    const file = disk.open(path)
    files.push({ file, synced: () => file.close() })
  }

  async #syncNames(): Promise<void> {
    const { syncs, directory } = this.#options
    const areChanged = this.#areNamesChanged
    this.#areNamesChanged = false
    const isRenamed = await this.#saveEpochs()
    if (areChanged || isRenamed) await syncs.syncNames(directory)
  }

  /**
   * Like `LeaderEpochs.save`. Recovery rebuilds the newest epochs from the batches, so a full disk only postpones their checkpoint to a
   * later round. Otherwise a round started by retention would take a new leader's intact log offline.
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

  /** Fsyncs the files. A failure is recorded immediately, because the process may be killed while the other fsyncs hang. */
  async #syncFiles(files: readonly UnsyncedFile[], offset: number): Promise<void> {
    await allEnded(files.map(({ file }) => syncOrNote(file, { ...this.#options, offset })))
  }
}

/** Keeps the segment open for the duration of an fsync. */
function pinned(segment: Segment): UnsyncedFile {
  const file = segment.open()
  segment.pin()
  segment.isInJournal = false
  return { file, synced: () => segment.unpin() }
}

/** Waits for all fsyncs to finish, even if one fails, so that no file is closed during its fsync. */
async function allEnded(syncs: readonly Promise<void>[]): Promise<void> {
  if (syncs.length === 1) return syncs[0]
  const outcomes = await Promise.allSettled(syncs)
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}
