/**
 * Owns the `<offset>.snapshot` files of one log: writes the producer state, chooses the file to load, and deletes old
 * files. The byte format is in producer-state.ts.
 *
 * Unless it has no producers, the log writes a snapshot on each roll, as of the new segment's base offset, and at a
 * clean close. It retains the snapshots of existing segments and the two newest ones.
 *
 * Crash rule: a snapshot may be torn, which its checksum reveals. A segment's snapshot is durable before the recovery
 * point passes the segment's base offset, because the earlier segments may then be deleted. A snapshot beyond the log
 * end offset is deleted before the next append, because its offset may be reassigned to different records.
 */
import type { Disk, DiskFile } from '@ottla/base/disk'
import type { Scheduler } from '@ottla/base/time'
import { fileName, offsetInName, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import { type ProducerStates, SNAPSHOT_SLICE_BYTES } from './producer-state.ts'

const NEWEST_RETAINED = 2

/**
 * If a log has no producers and its active segment is at most this large, no snapshot is written on close, because
 * recovery can scan the segment.
 */
export const UNSTORED_BYTES_MAX = 64 * 1024

interface ProducerSnapshotsOptions {
  /** The files in the directory. If omitted, the directory is read on first use. */
  readonly names?: readonly string[]
  /** Spreads the loading of a large snapshot over several event loop iterations. Default: it is loaded at once. */
  readonly scheduler?: Scheduler | undefined
}

export class ProducerSnapshots {
  readonly #disk: Disk
  readonly #directory: string
  readonly #scheduler: Scheduler | undefined
  /** The offsets of the snapshot files, in ascending order. Null until first use. */
  #listed: number[] | null

  constructor(disk: Disk, directory: string, { names, scheduler }: ProducerSnapshotsOptions = {}) {
    this.#disk = disk
    this.#directory = directory
    this.#scheduler = scheduler
    this.#listed = names === undefined ? null : offsetsIn(names)
  }

  get offsets(): readonly number[] {
    return this.#offsets
  }

  get #offsets(): number[] {
    this.#listed ??= offsetsIn(this.#disk.list(this.#directory).map(({ name }) => name))
    return this.#listed
  }

  /** Writes the state as of `offset`. The caller syncs the file and closes it. */
  take(producers: ProducerStates, offset: number): DiskFile {
    const bytes = producers.toSnapshot()
    const file = this.#disk.open(this.#path(offset), { create: true })
    try {
      // Overwrite before truncating, so that a snapshot of the same size needs no new space. The disk may be full.
      file.write(bytes, 0)
      file.truncate(bytes.length)
    } catch (error) {
      file.close()
      throw error
    }
    this.#note(offset)
    return file
  }

  /** Loads the newest valid snapshot at or below `offset` and returns its offset; null if there is none. */
  async load(producers: ProducerStates, offset: number): Promise<number | null> {
    producers.clear()
    for (const known of this.#offsets.toReversed()) {
      if (known <= offset && (await this.loadAt(producers, known))) return known
    }
    return null
  }

  /** Loads the snapshot at exactly this offset, and returns whether it is valid. Rejects with DiskError. */
  async loadAt(producers: ProducerStates, offset: number): Promise<boolean> {
    const bytes = this.read(offset)
    if (this.#scheduler === undefined || bytes.length <= SNAPSHOT_SLICE_BYTES) return producers.loadSnapshot(bytes)
    return await this.#scheduler.finish('requests', producers.loadSlices(bytes))
  }

  /** Returns the bytes of the snapshot at this offset, or none if it is missing. Throws DiskError. */
  read(offset: number): Buffer {
    return this.#disk.exists(this.#path(offset)) ? this.#disk.readFile(this.#path(offset)) : Buffer.alloc(0)
  }

  /** Returns the size of the snapshot at this offset, or 0 if it is missing. Throws DiskError. */
  bytesAt(offset: number): number {
    return this.#disk.stat(this.#path(offset))?.size ?? 0
  }

  /**
   * Removes snapshots beyond the log end offset, and returns whether there were any. The caller must then fsync the
   * directory.
   */
  removeBeyond(logEndOffset: number): boolean {
    const count = this.#offsets.length
    this.#remove((offset) => offset > logEndOffset)
    return this.#offsets.length < count
  }

  removeAll(): void {
    this.#remove(() => true)
  }

  /** Removes snapshots whose offset is not a segment base offset, but always retains the newest snapshots. */
  prune(isBaseOffset: (offset: number) => boolean): void {
    this.#remove(this.#isUnwanted(isBaseOffset))
  }

  /**
   * Like `prune`, but in the thread pool. Only for a log that is closing, and so will not write snapshots at these
   * offsets again.
   */
  async pruneLast(isBaseOffset: (offset: number) => boolean): Promise<void> {
    const isUnwanted = this.#isUnwanted(isBaseOffset)
    const unwanted = this.#offsets.filter(isUnwanted)
    this.#listed = this.#offsets.filter((offset) => !isUnwanted(offset))
    await Promise.all(unwanted.map((offset) => this.#disk.removeTree(this.#path(offset))))
  }

  /**
   * A faster `prune` for use after a single `take`. At most one snapshot can have become obsolete, so only that
   * snapshot is checked.
   */
  pruneAfterTake(isBaseOffset: (offset: number) => boolean): void {
    const at = this.#offsets.length - 1 - NEWEST_RETAINED
    if (at < 0 || isBaseOffset(this.#offsets[at]!)) return
    this.#disk.remove(this.#path(this.#offsets[at]!))
    this.#offsets.splice(at, 1)
  }

  /** A faster `prune` for use after the oldest segments were deleted. The log now starts at `offset`. */
  pruneBelow(offset: number): void {
    while (this.#offsets.length > NEWEST_RETAINED && this.#offsets[0]! < offset) {
      this.#disk.remove(this.#path(this.#offsets[0]!))
      this.#offsets.shift()
    }
  }

  /** Adds the offset to the sorted list. The new snapshot nearly always belongs at the end. */
  #note(offset: number): void {
    if (offset > (this.#offsets.at(-1) ?? -1)) this.#offsets.push(offset)
    else if (!this.#offsets.includes(offset)) {
      this.#offsets.push(offset)
      this.#offsets.sort((left, right) => left - right)
    }
  }

  #isUnwanted(isBaseOffset: (offset: number) => boolean): (offset: number) => boolean {
    const newest = this.#offsets.slice(-NEWEST_RETAINED)
    return (offset) => !newest.includes(offset) && !isBaseOffset(offset)
  }

  #remove(isUnwanted: (offset: number) => boolean): void {
    for (const offset of this.#offsets.filter(isUnwanted)) this.#disk.remove(this.#path(offset))
    this.#listed = this.#offsets.filter((offset) => !isUnwanted(offset))
  }

  #path(offset: number): string {
    return `${this.#directory}/${fileName(offset, SNAPSHOT_SUFFIX)}`
  }
}

function offsetsIn(names: readonly string[]): number[] {
  const offsets = names.map((name) => offsetInName(name, SNAPSHOT_SUFFIX)).filter((offset) => offset !== null)
  return offsets.sort((left, right) => left - right)
}
