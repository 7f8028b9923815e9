/**
 * Owns the files `<offset>.snapshot` of one log: writing the state of the producers, choosing the file to load, and
 * removing old files. The format of the bytes is in producer-state.ts.
 *
 * The log writes a snapshot when it begins a segment, as of the segment's base offset, and at an orderly close, unless
 * it has no producers. It keeps the snapshots of existing segments and the two newest ones.
 *
 * Crash rule: a snapshot may be torn; its checksum shows that. That of a segment is durable before the recovery point passes the
 * segment's base offset, because the segments before it may be deleted then. A snapshot beyond the end of the log is removed
 * before the next append, because other records may get its offset.
 */
import type { Disk, DiskFile } from '@ottla/base/disk'
import { fileName, offsetInName, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import type { ProducerStates } from './producer-state.ts'

const NEWEST_KEPT = 2

/**
 * A log without producers is closed without a snapshot if its active segment is at most this large: a start reads it.
 */
export const UNSTORED_BYTES_MAX = 64 * 1024

export class ProducerSnapshots {
  readonly #disk: Disk
  readonly #directory: string
  /** Ascending; null until they are needed. */
  #listed: number[] | null

  /** `names` are those of the files in the directory. Without them the directory is read when it is first needed. */
  constructor(disk: Disk, directory: string, { names }: { names?: readonly string[] } = {}) {
    this.#disk = disk
    this.#directory = directory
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
      // In this order a snapshot of the same size needs no more space: the disk may be full.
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
  load(producers: ProducerStates, offset: number): number | null {
    producers.clear()
    for (const known of this.#offsets.toReversed()) {
      if (known <= offset && producers.loadSnapshot(this.#disk.readFile(this.#path(known)))) return known
    }
    return null
  }

  /**
   * Removes snapshots beyond the end of the log; returns whether there were any. Durable once the directory is synced.
   */
  removeBeyond(logEndOffset: number): boolean {
    const count = this.#offsets.length
    this.#remove((offset) => offset > logEndOffset)
    return this.#offsets.length < count
  }

  removeAll(): void {
    this.#remove(() => true)
  }

  /** Removes the snapshots that belong to no segment, except the newest. */
  prune(isBaseOffset: (offset: number) => boolean): void {
    this.#remove(this.#isUnwanted(isBaseOffset))
  }

  /**
   * As `prune`, but in the thread pool. Only for a log that is being closed: it writes no snapshot at these offsets
   * again.
   */
  async pruneLast(isBaseOffset: (offset: number) => boolean): Promise<void> {
    const isUnwanted = this.#isUnwanted(isBaseOffset)
    const unwanted = this.#offsets.filter(isUnwanted)
    this.#listed = this.#offsets.filter((offset) => !isUnwanted(offset))
    await Promise.all(unwanted.map((offset) => this.#disk.removeTree(this.#path(offset))))
  }

  /** A faster `prune` for after one `take`: only one snapshot can have left the newest ones. */
  pruneAfterTake(isBaseOffset: (offset: number) => boolean): void {
    const at = this.#offsets.length - 1 - NEWEST_KEPT
    if (at < 0 || isBaseOffset(this.#offsets[at]!)) return
    this.#disk.remove(this.#path(this.#offsets[at]!))
    this.#offsets.splice(at, 1)
  }

  /** A faster `prune` for after the removal of the oldest segments: the log begins at `offset` now. */
  pruneBelow(offset: number): void {
    while (this.#offsets.length > NEWEST_KEPT && this.#offsets[0]! < offset) {
      this.#disk.remove(this.#path(this.#offsets[0]!))
      this.#offsets.shift()
    }
  }

  /** The new snapshot is nearly always the newest. */
  #note(offset: number): void {
    if (offset > (this.#offsets.at(-1) ?? -1)) this.#offsets.push(offset)
    else if (!this.#offsets.includes(offset)) {
      this.#offsets.push(offset)
      this.#offsets.sort((left, right) => left - right)
    }
  }

  #isUnwanted(isBaseOffset: (offset: number) => boolean): (offset: number) => boolean {
    const newest = this.#offsets.slice(-NEWEST_KEPT)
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
