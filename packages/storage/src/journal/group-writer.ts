/**
 * Writes groups (batches of entries that share one fsync) to one journal file. Small groups overwrite zeros that an earlier fsync has made
 * durable. Their fsync then changes neither the file's size nor its block allocation, so the file system has no metadata to commit.
 */
import type { DiskFile } from '@ottla/base/disk'
import { isDiskFull } from '../log-errors.ts'

/**
 * The maximum size of a group for which space is preallocated. For a larger group, writing zeros would cost more than the metadata commit
 * that preallocation avoids.
 */
const SMALL_GROUP_BYTES_MAX = 32 * 1024

export class GroupWriter {
  readonly file: DiskFile
  readonly #zeros: Buffer
  #position = 0
  /** The end of the zero-filled region. */
  #filledTo = 0

  /** The file must be empty. `zeros` is the block of zeros that each preallocation writes. */
  constructor(file: DiskFile, zeros: Buffer) {
    this.file = file
    this.#zeros = zeros
  }

  /** Writes a group. Throws DiskError. After a failed write or fsync, no further group may be written to the file. */
  write(group: Buffer): void {
    const end = this.#position + group.length
    if (group.length <= SMALL_GROUP_BYTES_MAX && end >= this.#filledTo) this.#fill(end)
    this.file.write(group, this.#position)
    this.#position = end
  }

  #fill(from: number): void {
    this.#filledTo = from + this.#zeros.length
    try {
      this.file.write(this.#zeros, from)
    } catch (error) {
      // Ignore a failed preallocation on a full disk, because the write itself may still fit.
      if (!isDiskFull(error)) throw error
    }
  }
}
