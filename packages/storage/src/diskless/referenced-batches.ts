/**
 * Presents the batches of a diskless log in the form that consumers receive, through a file-like interface. References
 * are resolved from their objects, and get the offsets and leader epochs that the log assigned. Every read checks
 * the CRC of each batch, even if it returns only a part of it.
 */

import { assert, firstIndex } from '@ottla/base'
import type { ObjectSource } from '@ottla/base/objects'
import { batchBaseOffset, batchSize, checkCrc } from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import type { ObjectChunks } from '../remote/object-chunks.ts'
import {
  followsInObject,
  isReference,
  locationOf,
  objectKey,
  readableBytes,
  restorePart,
} from '../segment/diskless-reference.ts'
import { readInParallel } from './parallel-reads.ts'

/** Reads a part of an object. Rejects with ObjectStoreError. */
export type ReadObject = ObjectChunks['read']

export interface ReferencedBatchesOptions {
  readonly objects: { readonly read: ReadObject }
  readonly clusterId: string
  /** Batches that are already in memory, keyed by their reference batch. */
  readonly loaded?: ReadonlyMap<Buffer, Buffer>
}

/**
 * The batches from index `from` up to `to`, which are fetched with a single read. `into` receives their bytes from
 * `position` on.
 */
interface Run {
  readonly from: number
  readonly to: number
  readonly into: Buffer
  readonly position: number
}

export class ReferencedBatches implements ObjectSource {
  readonly size: number
  readonly #batches: readonly Buffer[]
  /** The end position of each batch. */
  readonly #ends: Float64Array
  readonly #objects: { readonly read: ReadObject }
  readonly #clusterId: string
  readonly #loaded: ReadonlyMap<Buffer, Buffer> | undefined

  /** `batches` come from the log, one per buffer. They must not change while this object is being read. */
  constructor(batches: readonly Buffer[], { objects, clusterId, loaded }: ReferencedBatchesOptions) {
    this.#batches = batches
    this.#objects = objects
    this.#clusterId = clusterId
    this.#loaded = loaded
    this.#ends = new Float64Array(batches.length)
    let end = 0
    for (const [at, batch] of batches.entries()) {
      assert(batchSize(batch, 0) === batch.length, 'Each buffer must contain exactly one batch')
      end += readableBytes(batch, 0)
      this.#ends[at] = end
    }
    this.size = end
  }

  /** Rejects with ObjectStoreError and CorruptLogError. */
  async read(into: Uint8Array, position: number): Promise<number> {
    const buffer = Buffer.from(into.buffer, into.byteOffset, into.length)
    const count = await this.#read(buffer, position)
    await this.#check(buffer.subarray(0, count), position)
    return count
  }

  /**
   * Reads a prefix of the batches into `into`, which must be large enough for all of them. The batches may be spread
   * over hundreds of objects, so reading stops once `isTimedOut` returns true, but at least one batch is read. It also
   * ends before a corrupt batch. Returns the byte count. Rejects like `read`.
   */
  async readFirst(into: Buffer, isTimedOut: () => boolean): Promise<number> {
    assert(into.length === this.size, 'The buffer must be large enough for all batches')
    let done = 0
    for (const run of this.#runsFor(into, 0)) {
      if (done > 0 && isTimedOut()) break
      await this.#readRun(run)
      done += run.into.length
    }
    const intactBytes = this.#intactBytes(into.subarray(0, done))
    if (intactBytes === 0) throw this.#corrupt(0)
    return intactBytes
  }

  /** Whether the first byte is in memory. */
  isCached(chunks: Pick<ObjectChunks, 'readCached'>): boolean {
    return this.#readCached(Buffer.alloc(1), chunks) > 0
  }

  /** Like `readFirst`, but stops at the first batch that is not in memory or is corrupt, so it may read nothing. */
  readCached(into: Buffer, chunks: Pick<ObjectChunks, 'readCached'>): number {
    return this.#intactBytes(into.subarray(0, this.#readCached(into, chunks)))
  }

  /** The size of the leading batches that have a valid CRC. */
  #intactBytes(read: Buffer): number {
    let index = 0
    while (this.#startOf(index) < read.length && checkCrc(read, this.#startOf(index))) index++
    return this.#startOf(index)
  }

  #corrupt(index: number): CorruptLogError {
    const offset = batchBaseOffset(this.#batches[index]!, 0)
    return new CorruptLogError(`The records at offset ${offset} are corrupt in the object store`)
  }

  #readCached(into: Buffer, chunks: Pick<ObjectChunks, 'readCached'>): number {
    let done = 0
    for (const run of this.#runsFor(into, 0)) {
      const source = this.#locate(run)
      if (source !== null && !chunks.readCached(source.object, run.into, source.position)) break
      this.#complete(run)
      done += run.into.length
    }
    return done
  }

  async #check(part: Buffer, position: number): Promise<void> {
    const end = position + part.length
    for (let index = this.#firstEndingAfter(position); this.#startOf(index) < end; index++) {
      const start = this.#startOf(index)
      const isInside = start >= position && this.#ends[index]! <= end
      const batch = isInside ? part.subarray(start - position) : Buffer.allocUnsafe(this.#ends[index]! - start)
      if (!isInside) await this.#read(batch, start)
      if (!checkCrc(batch, 0)) throw this.#corrupt(index)
      // Overwrite the part that was read earlier, which may differ from the verified bytes.
      if (!isInside) batch.copy(part, Math.max(0, start - position), Math.max(0, position - start))
    }
  }

  #startOf(index: number): number {
    return index === 0 ? 0 : this.#ends[index - 1]!
  }

  async #read(buffer: Buffer, position: number): Promise<number> {
    const runs = [...this.#runsFor(buffer, position)]
    const failure = await readInParallel(runs, (run) => this.#readRun(run))
    if (failure !== null) throw failure.error
    return runs.reduce((sum, { into }) => sum + into.length, 0)
  }

  *#runsFor(buffer: Buffer, position: number): Generator<Run> {
    let done = 0
    for (let from = this.#firstEndingAfter(position); from < this.#batches.length && done < buffer.length;) {
      const to = this.#nextElsewhere(from, position + buffer.length)
      const end = Math.min(buffer.length, this.#ends[to - 1]! - position)
      yield { from, to, into: buffer.subarray(done, end), position: position + done }
      done = end
      from = to
    }
  }

  /** Returns the batch if it is available without reading an object. */
  #inMemory(index: number): Buffer | undefined {
    const batch = this.#batches[index]!
    return isReference(batch, 0) ? this.#loaded?.get(batch) : batch
  }

  /**
   * Returns the index of the next batch that is not contiguous with this batch in the same object, or that begins at
   * `end`.
   */
  #nextElsewhere(index: number, end: number): number {
    let next = index + 1
    if (this.#inMemory(index) !== undefined) return next
    let last = locationOf(this.#batches[index]!, 0)
    while (next < this.#batches.length && this.#ends[next - 1]! < end && this.#inMemory(next) === undefined) {
      const location = locationOf(this.#batches[next]!, 0)
      if (!followsInObject(last, location)) break
      last = location
      next++
    }
    return next
  }

  async #readRun(run: Run): Promise<void> {
    const source = this.#locate(run)
    if (source !== null) await this.#objects.read(source.object, run.into, source.position)
    this.#complete(run)
  }

  /** Returns the range of an object that has the run's bytes, or null if its batch is in memory. */
  #locate({ from, position }: Run) {
    if (this.#inMemory(from) !== undefined) return null
    const location = locationOf(this.#batches[from]!, 0)
    const object = { key: objectKey(this.#clusterId, location.object), bytes: location.object.bytes }
    return { object, position: location.position + position - this.#startOf(from) }
  }

  /**
   * Copies a batch that is in memory, or restores the fields that the log has assigned to the batches that were read.
   */
  #complete({ from, to, into, position }: Run): void {
    const batch = this.#inMemory(from)
    if (batch !== undefined) {
      batch.copy(into, 0, position - this.#startOf(from))
      return
    }
    for (let index = from; index < to; index++) {
      const begin = Math.max(this.#startOf(index), position)
      const part = into.subarray(begin - position, this.#ends[index]! - position)
      restorePart(part, begin - this.#startOf(index), this.#batches[index]!)
    }
  }

  #firstEndingAfter(position: number): number {
    return firstIndex((index) => this.#ends[index]! > position, { to: this.#ends.length })
  }
}
