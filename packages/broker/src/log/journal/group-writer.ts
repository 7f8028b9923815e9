/**
 * Owns writing groups into one file of the journal. Small groups overwrite zeros that an earlier sync has made durable. Then their sync
 * changes neither the size of the file nor its blocks, and the file system has no metadata to commit.
 */
import type { DiskFile } from '@ottla/base/disk/disk.ts'
import { isDiskFull } from '../log-errors.ts'
import { BLOCK_BYTES } from './journal-format.ts'

/** For a larger group, zeros would cost more than the commit of metadata that they save. */
export const SMALL_GROUP_BYTES_MAX = 32 * 1024
/** A file gets its zeros in so many parts, usually of 256 KiB. The group that is synced with a part waits longer. */
const FILLS_OF_FILE = 64

export class GroupWriter {
  readonly file: DiskFile
  readonly #bytesMax: number
  #zeros: Buffer | null = null
  /** Where the last group and the next one begin. */
  #lastPosition = 0
  #position = 0
  /** Where the zeros end that were written last. */
  #filledTo = 0

  /** The file is empty. It is full from `bytesMax` on, and takes further groups all the same. */
  constructor(file: DiskFile, bytesMax: number) {
    this.file = file
    this.#bytesMax = bytesMax
  }

  get isFull(): boolean {
    return this.#position >= this.#bytesMax
  }

  /** Throws DiskError: then the next group takes the place of this one. */
  write(group: Buffer): void {
    const end = this.#position + group.length
    if (group.length <= SMALL_GROUP_BYTES_MAX && end >= this.#filledTo && end < this.#bytesMax) this.#fill(end)
    this.file.write(group, this.#position)
    this.#lastPosition = this.#position
    this.#position = end
  }

  /** The next group takes the place of the last one. */
  takeBack(): void {
    this.#position = this.#lastPosition
  }

  #fill(from: number): void {
    this.#zeros ??= Buffer.alloc(Math.max(2, Math.floor(this.#bytesMax / FILLS_OF_FILE / BLOCK_BYTES)) * BLOCK_BYTES)
    const zeros = this.#zeros.subarray(0, this.#bytesMax - from)
    this.#filledTo = from + zeros.length
    try {
      this.file.write(zeros, from)
    } catch (error) {
      // The group may fit all the same.
      if (!isDiskFull(error)) throw error
    }
  }
}
