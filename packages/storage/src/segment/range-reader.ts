/**
 * Reads a lent range piece by piece, just before each piece is sent, and checks its batches: their CRCs, and the header
 * fields that a CRC does not cover. No earlier check counts, because a page may have come from the disk again since.
 *
 * A piece has whole batches. Only a batch that is larger than the sender's buffer is split. It is checked once before
 * its first piece, and again as it is sent, so that its last piece is withheld if it has changed in between.
 */
import { DiskError, type DiskFile } from '@ottla/base/disk'
import type { FileSpan } from '@ottla/base/sending'
import {
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchCrc,
  batchLastOffset,
  batchLeaderEpoch,
  batchSize,
  CRC_COVERS_FROM,
  checkCrc,
  crc32c,
} from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import { headerProblem } from './header-problem.ts'

/** The batches of a range. They have consecutive offsets and one leader epoch. */
export interface RangeBatches extends FileSpan {
  readonly baseOffset: number
  readonly endOffset: number
  readonly leaderEpoch: number
  /** The size of the largest batch. */
  readonly batchBytesMax: number
}

interface Progress {
  /** The position of the first unread byte. */
  readonly position: number
  /** The base offset of the batch at that position. */
  readonly offset: number
  /** Null if the position is between two batches. */
  readonly split: SplitBatch | null
}

interface SplitBatch {
  readonly endPosition: number
  readonly endOffset: number
  readonly storedCrc: number
  /** The CRC of the bytes that were read. */
  readonly crc: number
}

export class RangeReader {
  readonly #file: DiskFile
  readonly #batches: RangeBatches
  #progress: Progress

  constructor(file: DiskFile, batches: RangeBatches) {
    this.#file = file
    this.#batches = batches
    this.#progress = { position: batches.position, offset: batches.baseOffset, split: null }
  }

  /** The base offset of the next batch. */
  get offset(): number {
    return this.#progress.offset
  }

  /** See `FileRange`. */
  readCached(into: Buffer): number | null {
    const from = this.#progress
    try {
      const next = this.#check(from, into.subarray(0, this.#file.readSync(into, from.position)))
      return from.split === null && next.split !== null ? null : this.#advance(next)
    } catch (error) {
      if (error instanceof DiskError || error instanceof CorruptLogError) return null
      throw error
    }
  }

  /** See `FileRange`. */
  async read(into: Buffer): Promise<number> {
    const from = this.#progress
    let next = await this.#readFrom(from, into)
    if (from.split === null && next.split !== null) {
      while (next.split !== null) next = await this.#readFrom(next, into)
      next = await this.#readFrom(from, into)
    }
    return this.#advance(next)
  }

  async #readFrom(from: Progress, into: Buffer): Promise<Progress> {
    return this.#check(from, into.subarray(0, await this.#file.read(into, from.position)))
  }

  #advance(next: Progress): number {
    const bytes = next.position - this.#progress.position
    this.#progress = next
    return bytes
  }

  /** Returns the progress after the leading bytes of the piece that may be sent. Throws if there are none. */
  #check(from: Progress, piece: Buffer): Progress {
    if (piece.length < (from.split === null ? BATCH_OVERHEAD : 1)) throw this.#corrupt(from, 'the file is truncated')
    if (from.split !== null) return this.#checkSplit(from, piece, from.split)
    if (!this.#isExpected(from, piece, 0)) throw this.#corrupt(from, 'its header has changed')
    if (batchSize(piece, 0) > piece.length) {
      const split = {
        endPosition: from.position + batchSize(piece, 0),
        endOffset: batchLastOffset(piece, 0) + 1,
        storedCrc: batchCrc(piece, 0),
        crc: crc32c(piece, CRC_COVERS_FROM),
      }
      return { position: from.position + piece.length, offset: from.offset, split }
    }
    let next = from
    for (let at = 0; this.#isIntact(next, piece, at); at += batchSize(piece, at))
      next = { position: next.position + batchSize(piece, at), offset: batchLastOffset(piece, at) + 1, split: null }
    if (next === from) throw this.#wrongCrc(from, batchLastOffset(piece, 0))
    return next
  }

  #checkSplit(from: Progress, piece: Buffer, split: SplitBatch): Progress {
    const position = Math.min(split.endPosition, from.position + piece.length)
    const crc = crc32c(piece, 0, position - from.position, split.crc)
    if (position < split.endPosition) return { position, offset: from.offset, split: { ...split, crc } }
    if (crc !== split.storedCrc) throw this.#wrongCrc(from, split.endOffset - 1)
    return { position, offset: split.endOffset, split: null }
  }

  #isIntact(progress: Progress, piece: Buffer, at: number): boolean {
    if (at + BATCH_OVERHEAD > piece.length || !this.#isExpected(progress, piece, at)) return false
    return at + batchSize(piece, at) <= piece.length && checkCrc(piece, at)
  }

  #isExpected({ position, offset }: Progress, piece: Buffer, at: number): boolean {
    const range = this.#batches
    if (headerProblem(piece, at, range) !== null) return false
    if (position + batchSize(piece, at) > range.position + range.length) return false
    return batchBaseOffset(piece, at) === offset && batchLeaderEpoch(piece, at) === range.leaderEpoch
  }

  /** An operator needs the last offset to move a group past the batch. */
  #wrongCrc(from: Progress, lastOffset: number): CorruptLogError {
    return this.#corrupt(from, `its CRC is wrong (offsets ${from.offset} to ${lastOffset})`)
  }

  #corrupt({ offset }: Progress, problem: string): CorruptLogError {
    return new CorruptLogError(`Cannot read batch in "${this.#file.path}" at offset ${offset}: ${problem}`)
  }
}
