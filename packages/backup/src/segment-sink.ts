/** What a run writes its segments into, and the implementation for a directory. */
import { join } from 'node:path'
import { type Disk, DiskError, type NodeDisk } from '@ottla/base/disk'
import { type Segment, segmentPath } from './manifest.ts'

export interface SegmentSink {
  /** A segment ends with the batch that reaches this size. */
  readonly segmentBytesMax: number
  /** How many partitions may merge their small segments at once. */
  readonly mergesAtOnceMax: number
  /** Takes the numbers of offsets to copy in the next partitions, and returns how many of these are copied together. */
  beginGroup(offsetCounts: readonly number[]): number
  create(partitionName: string, baseOffset: number): NewSegment
  /** Gives up a segment of `create`, so that its offset can be written again. */
  discard(partitionName: string, baseOffset: number): void
  /** Adds a segment of an earlier backup, which is at `path`. Returns null if the caller must copy it instead. */
  share(partitionName: string, segment: Segment, path: string): Segment | null
  /** Makes the names of the partition's segments durable. */
  sync(partitionName: string): Promise<void>
}

export interface NewSegment extends Disposable {
  /** Each write follows the last one. */
  write(bytes: Buffer, position: number): void
  finish(): Promise<Pick<Segment, 'modifiedMs' | 'key'>>
}

/** Writes TOPIC-PARTITION/OFFSET.log, as in a broker's log directory. */
export class DiskSink implements SegmentSink {
  /** Expired records leave the backups in whole segments, so segments are smaller than a broker's. */
  readonly segmentBytesMax = 128 * 1024 * 1024
  readonly mergesAtOnceMax = 32
  readonly #disk: Disk & Partial<Pick<NodeDisk, 'link'>>
  readonly #path: string

  constructor(disk: Disk & Partial<Pick<NodeDisk, 'link'>>, path: string) {
    this.#disk = disk
    this.#path = path
  }

  beginGroup(offsetCounts: readonly number[]): number {
    return offsetCounts.length
  }

  create(partitionName: string, baseOffset: number): NewSegment {
    const disk = this.#disk
    const path = this.#pathOf(partitionName, baseOffset)
    // An existing file may be a hard link into an earlier backup.
    if (disk.exists(path))
      throw new Error(
        `${path} already exists. Topics whose names differ only in case need a case-sensitive file system`,
      )
    disk.makeDirectory(join(this.#path, partitionName))
    const file = disk.open(path, { create: true })
    return {
      write: (bytes, position) => file.write(bytes, position),
      async finish() {
        await file.sync()
        file.close()
        return { modifiedMs: disk.stat(path)!.modifiedMs }
      },
      [Symbol.dispose]: () => file.close(),
    }
  }

  discard(partitionName: string, baseOffset: number): void {
    this.#disk.remove(this.#pathOf(partitionName, baseOffset))
  }

  share(partitionName: string, segment: Segment, path: string): Segment | null {
    const disk = this.#disk
    const link = this.#pathOf(partitionName, segment.baseOffset)
    if (disk.link === undefined) return null
    disk.makeDirectory(join(this.#path, partitionName))
    try {
      disk.link(path, link)
      return { ...segment, modifiedMs: disk.stat(link)!.modifiedMs }
    } catch (error) {
      // File systems differ in how they refuse a link. Any other cause makes the copy fail too.
      if (error instanceof DiskError) return null
      throw error
    }
  }

  sync(partitionName: string): Promise<void> {
    return this.#disk.syncNames(join(this.#path, partitionName))
  }

  #pathOf(partitionName: string, baseOffset: number): string {
    return join(this.#path, segmentPath(partitionName, baseOffset))
  }
}
