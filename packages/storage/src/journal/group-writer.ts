/**
 * Owns writing groups into one journal file. Small groups overwrite zeros that an earlier fsync has made durable. Then their fsync
 * changes neither the size of the file nor its blocks, and the file system has no metadata to commit.
 */
import type { DiskFile } from '@ottla/base/disk'
import { isDiskFull } from '../log-errors.ts'

/** For a larger group, zeros would cost more than the commit of metadata that they save. */
const SMALL_GROUP_BYTES_MAX = 32 * 1024

export class GroupWriter {
  readonly file: DiskFile
  readonly #zeros: Buffer
  #position = 0
  /** Where the zeros end that were written last. */
  #filledTo = 0

  /** The file is empty. `zeros` are written ahead at one time. */
  constructor(file: DiskFile, zeros: Buffer) {
    this.file = file
    this.#zeros = zeros
  }

  /** Throws DiskError. No group may follow one whose write or fsync has failed. */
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
      // The group may still fit.
      if (!isDiskFull(error)) throw error
    }
  }
}
