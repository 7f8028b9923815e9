/**
 * Owns what the next round of syncing makes durable besides the offsets: the segments that were written to, sealed
 * segments with their indexes, snapshots, the leader epochs, and the names in the log's directory. When a round begins
 * and what it means for the log is decided by log-writer.ts.
 */
import { assert } from '@ottla/base'
import type { Disk, DiskFile, SyncQueue } from '@ottla/base/disk'
import { syncOrNote } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME } from './files/partition-metadata.ts'
import { isDiskFull } from './log-errors.ts'
import type { Segment } from './segment/segment.ts'

/** A file for the next round, and what to do after that round, also if it failed. */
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
  /** Written to since the last round began. */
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

  /** Nothing besides the content of the log's segments needs a sync. */
  get areOnlySegments(): boolean {
    return this.#files.length === 0 && !this.#areNamesChanged && this.#areEpochsSure
  }

  /** Recovery reads the epochs that begin in the active segment from its batches. */
  get #areEpochsSure(): boolean {
    const { leaderEpochs } = this.#options
    if (!leaderEpochs.isDirty) return true
    const newest = this.#segments.at(-1)
    return newest !== undefined && leaderEpochs.isSavedBelow(newest.baseOffset)
  }

  /** The segment that needs a sync; null if there is none, or if anything else needs one. */
  get onlySegment(): Segment | null {
    return this.#segments.length === 1 && this.areOnlySegments ? this.#segments[0]! : null
  }

  add(file: UnsyncedFile): void {
    this.#files.push(file)
  }

  addSegment(segment: Segment): void {
    assert(!segment.unsynced, 'A round syncs a segment once')
    segment.unsynced = true
    this.#segments.push(segment)
  }

  /** Names in the directory have changed. */
  namesChanged(): void {
    this.#areNamesChanged = true
  }

  /** The directory, or the file that says which topic it belongs to, may be new. */
  ownerChanged(): void {
    this.#isOwnerChanged = true
    this.#areNamesChanged = true
  }

  /** Recovery will no longer scan the batches appended so far: the next round must save their leader epochs. */
  requireLeaderEpochs(): void {
    this.#areEpochsRequired = true
    this.#areNamesChanged = true
  }

  /** The files for the round that begins now. The caller passes them to `sync` and then calls `synced` of each. */
  take(): UnsyncedFile[] {
    const files = this.#files
    this.#files = []
    return files
  }

  /**
   * Makes the taken files, the segments and the changed names durable. Adds to `files` what it opens. `offset`: all batches below it
   * are durable.
   */
  sync(files: UnsyncedFile[], offset: number): Promise<void> {
    this.#pinSegments(files)
    this.#openOwner(files)
    const areNamesDue = this.#areNamesChanged || this.#options.leaderEpochs.isDirty
    return allEnded([...(areNamesDue ? [this.#syncNames()] : []), this.#syncFiles(files, offset)])
  }

  /**
   * Keeps the segments open until the round has synced them. A segment may have been closed since it was written to, so
   * it is opened again: a sync covers all bytes of the file, and reports an earlier error of writing them back.
   */
  #pinSegments(files: UnsyncedFile[]): void {
    const segments = this.#segments
    this.#segments = []
    for (const segment of segments) segment.unsynced = false
    for (const segment of segments) if (!segment.isRetired) files.push(pinned(segment))
  }

  /** Makes one segment durable outside a round. The next round syncs it again. `offset` is as for `sync`. */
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
   * As `LeaderEpochs.save`. Recovery rebuilds the newest epochs from the batches, so a full disk only postpones their checkpoint to a
   * later round. Otherwise a new leader would lose an intact log to a round that retention has started.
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

  /** A failure is noted at once: the process may be killed while the other syncs hang. */
  async #syncFiles(files: readonly UnsyncedFile[], offset: number): Promise<void> {
    await allEnded(files.map(({ file }) => syncOrNote(file, { ...this.#options, offset })))
  }
}

/** Keeps the segment open for a sync that begins now. */
function pinned(segment: Segment): UnsyncedFile {
  const file = segment.open()
  segment.pin()
  segment.isInJournal = false
  return { file, synced: () => segment.unpin() }
}

/** Rejects only after all syncs have ended, so that no file is closed while its sync runs. */
async function allEnded(syncs: readonly Promise<void>[]): Promise<void> {
  if (syncs.length === 1) return syncs[0]
  const outcomes = await Promise.allSettled(syncs)
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}
