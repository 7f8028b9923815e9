/** Reads the batches of a sealed segment sequentially, in chunks of bounded size, and verifies each checksum. */
import { assert } from '@ottla/base'
import type { Disk, DiskFile } from '@ottla/base/disk'
import type { JobStep } from '@ottla/base/threads'
import { BATCH_OVERHEAD, batchSize, checkCrc, nextBatchAt } from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import { type ChecksumCheck, checkOf, describeCorruptRange } from '../segment/header-checksums.ts'

/** Returns false to stop reading. */
export type BatchVisitor = (batch: Buffer) => boolean

export class BatchReader {
  readonly #disk: Disk
  readonly #buffer: Buffer
  bytesRead = 0

  constructor(disk: Disk, readBytes: number) {
    assert(readBytes >= BATCH_OVERHEAD, 'The read buffer must be large enough for a batch header')
    this.#disk = disk
    this.#buffer = Buffer.allocUnsafeSlow(readBytes)
  }

  /**
   * Visits each batch in the first `bytes` of the file, yielding once per read. Returns false if the visitor stopped
   * the scan.
   */
  *read(path: string, bytes: number, visit: BatchVisitor): Generator<JobStep<never>, boolean> {
    const file = this.#disk.open(path, { readOnly: true })
    try {
      const headers = checkOf(this.#disk, path)
      let buffer = this.#buffer
      for (let position = 0; position < bytes;) {
        const piece = readPiece(file, buffer.subarray(0, Math.min(buffer.length, bytes - position)), position)
        const { used, stopped } = visitBatches(piece, { path, position, bytes, headers }, visit)
        if (stopped) return false
        this.bytesRead += piece.length
        yield { cost: piece.length }
        position += used
        // If a batch is larger than the buffer, the buffer is enlarged for the rest of this file.
        if (used === 0) buffer = Buffer.allocUnsafeSlow(batchSize(piece, 0))
      }
      return true
    } finally {
      file.close()
    }
  }
}

function readPiece(file: DiskFile, into: Buffer, position: number): Buffer {
  const read = file.readSync(into, position)
  if (read < into.length) throw corrupt(file.path, position + read, 'unexpected end of file')
  return into
}

interface Piece {
  readonly path: string
  readonly position: number
  readonly bytes: number
  readonly headers: ChecksumCheck
}

function visitBatches(piece: Buffer, at: Piece, visit: BatchVisitor): { used: number; stopped: boolean } {
  let used = 0
  for (let next = nextBatchAt(piece, used); next > 0; next = nextBatchAt(piece, used)) {
    if (!checkCrc(piece, used)) throw corrupt(at.path, at.position + used, 'its checksum is wrong')
    const range = at.headers.add(piece, used, at.position + used)
    if (range !== null) throw new CorruptLogError(`Cannot compact "${at.path}": ${describeCorruptRange(range)}`)
    if (!visit(piece.subarray(used, next))) return { used, stopped: true }
    used = next
  }
  checkRest(piece, used, at)
  return { used, stopped: false }
}

/** Checks that the unconsumed bytes of a chunk are the beginning of a valid batch that ends within the segment. */
function checkRest(piece: Buffer, used: number, { path, position, bytes }: Piece): void {
  const left = piece.length - used
  if (left === 0) return
  if (left < BATCH_OVERHEAD) {
    if (position + piece.length === bytes) throw corrupt(path, position + used, 'it is truncated')
    return
  }
  const size = batchSize(piece, used)
  if (size <= left || position + used + size > bytes) throw corrupt(path, position + used, 'its size is invalid')
}

function corrupt(path: string, position: number, reason: string): CorruptLogError {
  return new CorruptLogError(`Cannot compact "${path}": the batch at position ${position} is corrupt: ${reason}`)
}
