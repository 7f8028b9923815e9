/**
 * The object that holds one uploaded segment. Its parts are concatenated, and the manifest records their sizes:
 *
 * 1. the batches, as in the segment file
 * 2. the offset index and 3. the time index, in their file formats, with fewer entries
 * 4. the aborted transactions that have records in the segment, in the transaction index format. This includes those
 *    aborted in later segments, so that no reader has to search later segments.
 * 5. the producer state at the end of the segment, in the snapshot format
 *
 * All parts are in one object, so a failed upload leaves no partial copy.
 */
import { assert, freeBuffer } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'
import type { ObjectSource } from '@ottla/base/objects'
import { CHECKSUMS_SUFFIX, fileName, SNAPSHOT_SUFFIX, TRANSACTION_INDEX_SUFFIX } from '../files/file-names.ts'
import { CorruptLogError } from '../log-errors.ts'
import { isSnapshot, ProducerStates } from '../producers/producer-state.ts'
import { replayProducers } from '../producers/replay-producers.ts'
import { isFlaggedAsIndexed } from '../segment/header-checksums.ts'
import type { LogFiles } from '../segment/log-files.ts'
import { OffsetIndex } from '../segment/offset-index.ts'
import type { Segment } from '../segment/segment.ts'
import { type ReadableSegment, ReadEnds, readSegment } from '../segment/segment-read.ts'
import { TimeIndex } from '../segment/time-index.ts'
import {
  type AbortedTransaction,
  BLOCK_ENTRIES,
  formatAbortedTransactions,
  TRANSACTION_ENTRY_BYTES,
  TransactionIndexReader,
} from '../segment/transaction-index.ts'
import { collect } from '../segment/transaction-indexes.ts'
import { CHUNK_BYTES, type ObjectChunks } from './object-chunks.ts'
import type { PartSizes, RemoteSegment } from './remote-segments.ts'

/**
 * The maximum number of entries in each uploaded index. A segment of 1 GB then has one entry per 256 KB, and both
 * indexes together take 80 KB.
 */
const INDEX_ENTRIES_MAX = 4096
/** A transaction index up to this size is downloaded together with the other indexes, and stays in memory. */
const ABORTED_BYTES_MAX = 32 * 1024
/**
 * A download grows up to this size in order to reach the next indexed batch, because it would otherwise end inside a
 * large batch.
 */
const UNINDEXED_BYTES_MAX = 2 * CHUNK_BYTES

type Part = ObjectSource

export interface SegmentCopy extends Disposable {
  readonly source: ObjectSource
  readonly sizes: PartSizes
}

/** The producer state at an offset. `producers` is null if there are no producers. */
export interface ProducerSnapshot {
  readonly offset: number
  readonly producers: Buffer | null
}

/** The batches to upload, and their indexes. */
export interface CopiedBatches {
  readonly log: ObjectSource
  readonly indexes: { readonly offset: OffsetIndex; readonly time: TimeIndex }
}

/**
 * Returns the content of the object for a sealed, pinned segment that ends at `endOffset`. `abortedLater` lists the
 * aborted transactions that have records in this segment and whose marker is in a later segment. `merged` holds batches
 * to copy in place of the segment's own batches, and `isPartial` indicates that they end inside the segment.
 * `uploadedState` replaces a corrupt producer snapshot. Rejects with DiskError, or with the error of `uploadedState`.
 */
export async function copySegment(
  segment: Segment,
  {
    logFiles,
    endOffset,
    abortedLater,
    merged,
    isPartial,
    nowMs,
    uploadedState,
  }: {
    readonly logFiles: LogFiles
    readonly endOffset: number
    readonly abortedLater: readonly AbortedTransaction[]
    readonly merged: CopiedBatches | null
    readonly isPartial: boolean
    readonly nowMs: number
    readonly uploadedState: () => Promise<ProducerSnapshot | null>
  },
): Promise<SegmentCopy> {
  const atEnd = isPartial ? null : await snapshotAt(logFiles, endOffset)
  const producers =
    atEnd === null || atEnd === 'corrupt'
      ? await deriveSnapshot(segment, { logFiles, endOffset, nowMs, uploadedState })
      : atEnd
  const abortedPath = segment.path(TRANSACTION_INDEX_SUFFIX)
  // The upload fails if the index is lost.
  const isIndexed =
    logFiles.disk.exists(abortedPath) || isFlaggedAsIndexed(logFiles.disk, segment.path(CHECKSUMS_SUFFIX))
  const abortedFile = isIndexed ? logFiles.open(abortedPath, { readOnly: true }) : null
  const abortedHere = abortedFile === null ? bytesPart(Buffer.alloc(0)) : wholeEntries(abortedFile)
  const aborted = joined([abortedHere, bytesPart(formatAbortedTransactions(abortedLater))])
  const { log, indexes } = merged ?? {
    log: { size: segment.writtenBytes, read: (into: Uint8Array, at: number) => segment.file.read(into, at) },
    indexes: { offset: segment.offsetIndex, time: segment.timeIndex },
  }
  const parts = {
    log,
    offsetIndex: bytesPart(indexes.offset.entries.thinned(INDEX_ENTRIES_MAX)),
    timeIndex: bytesPart(indexes.time.entries.thinned(INDEX_ENTRIES_MAX)),
    aborted,
    producers: bytesPart(producers === 'absent' ? Buffer.alloc(0) : producers),
  }
  const sizes = {
    log: parts.log.size,
    offsetIndex: parts.offsetIndex.size,
    timeIndex: parts.timeIndex.size,
    aborted: parts.aborted.size,
    producers: parts.producers.size,
  }
  const content = joined([parts.log, parts.offsetIndex, parts.timeIndex, parts.aborted, parts.producers])
  const source = merged === null ? { ...content, start: { file: segment.file, bytes: log.size } } : content
  return { source, sizes, [Symbol.dispose]: () => abortedFile?.close() }
}

/**
 * `absent` if the log had no producers at this segment boundary, or was created by a Kafka version that wrote no
 * snapshots.
 */
async function snapshotAt(logFiles: LogFiles, offset: number): Promise<Buffer | 'absent' | 'corrupt'> {
  const bytes = await logFiles.readWhole(`${logFiles.directory}/${fileName(offset, SNAPSHOT_SUFFIX)}`)
  if (bytes === null) return 'absent'
  return isSnapshot(bytes) ? bytes : 'corrupt'
}

/**
 * Derives the producer state at `endOffset` from the segment's batches, and the snapshot at its start or else the
 * uploaded one.
 */
async function deriveSnapshot(
  segment: Segment,
  options: Pick<Parameters<typeof copySegment>[1], 'logFiles' | 'endOffset' | 'nowMs' | 'uploadedState'>,
): Promise<Buffer | 'absent'> {
  const { logFiles, endOffset, nowMs, uploadedState } = options
  // Producers are expired later, by the replica that loads the snapshot.
  const producers = new ProducerStates(Number.POSITIVE_INFINITY)
  const atStart = await snapshotAt(logFiles, segment.baseOffset)
  const local = { offset: segment.baseOffset, producers: typeof atStart === 'string' ? null : atStart }
  const earlier = (atStart === 'corrupt' ? await uploadedState() : null) ?? local
  if (earlier.producers !== null) producers.loadSnapshot(earlier.producers)
  await replayProducers(segment, { offset: earlier.offset, endOffset, nowMs }, producers)
  return producers.count === 0 ? 'absent' : producers.toSnapshot()
}

function wholeEntries(file: DiskFile): Part {
  const { count } = new TransactionIndexReader(file)
  return { size: count * TRANSACTION_ENTRY_BYTES, read: (into, at) => file.read(into, at) }
}

function bytesPart(bytes: Buffer): Part {
  return { size: bytes.length, read: async (into, at) => bytes.copy(into, 0, at, at + into.length) }
}

function joined(parts: readonly Part[]): Part {
  const size = parts.reduce((sum, part) => sum + part.size, 0)
  const read = async (into: Uint8Array, position: number): Promise<number> => {
    let done = 0
    let start = 0
    for (const part of parts) {
      const at = position + done - start
      const wanted = Math.min(into.length - done, part.size - at)
      if (wanted > 0) {
        const count = await part.read(into.subarray(done, done + wanted), at)
        done += count
        if (count < wanted) return done
      }
      start += part.size
    }
    return done
  }
  return { size, read }
}

export function objectBytes({ log, offsetIndex, timeIndex, aborted, producers }: PartSizes): number {
  return log + offsetIndex + timeIndex + aborted + producers
}

/** An uploaded segment with its indexes in memory. */
export class OpenedSegment implements ReadableSegment {
  readonly baseOffset: number
  readonly writtenBytes: number
  readonly offsetIndex: OffsetIndex
  readonly timeIndex: TimeIndex
  readonly file: Pick<DiskFile, 'read' | 'path'>
  readEnds: ReadEnds | null = null
  readonly #object: StoredObject
  readonly #aborted: ObjectFile

  private constructor(
    object: StoredObject,
    segment: RemoteSegment,
    indexes: { offset: OffsetIndex; time: TimeIndex; aborted: ObjectFile },
  ) {
    this.#object = object
    this.#aborted = indexes.aborted
    this.baseOffset = segment.baseOffset
    this.writtenBytes = segment.sizes.log
    this.offsetIndex = indexes.offset
    this.timeIndex = indexes.time
    this.file = object.part(0, segment.sizes.log)
  }

  /** Rejects with ObjectStoreError and CorruptLogError. */
  static async open(chunks: ObjectChunks, key: string, segment: RemoteSegment): Promise<OpenedSegment> {
    const { sizes, baseOffset } = segment
    const object = new StoredObject(chunks, key, objectBytes(sizes))
    const abortedAt = sizes.offsetIndex + sizes.timeIndex
    const isSmall = sizes.aborted <= ABORTED_BYTES_MAX
    const bytes = await object.bytes(sizes.log, abortedAt + (isSmall ? sizes.aborted : 0))
    const offset = OffsetIndex.parse(bytes.subarray(0, sizes.offsetIndex), baseOffset, sizes.log)
    const time = TimeIndex.parse(bytes.subarray(sizes.offsetIndex, abortedAt), baseOffset)
    if (offset === null || time === null) throw new CorruptLogError(`Cannot read the indexes in object "${key}"`)
    const stored = object.part(sizes.log + abortedAt, sizes.aborted)
    const aborted = isSmall ? { ...stored, read: bytesPart(bytes.subarray(abortedAt)).read } : stored
    return new OpenedSegment(object, segment, { offset, time, aborted })
  }

  /**
   * Downloads about `bytes` of batches, starting with the batch that contains `offset`, into a buffer that the caller
   * owns. The download ends at an indexed batch if possible, so that the next download repeats nothing. Resolves to
   * null if no batch is in the range. Rejects like `open`.
   */
  async download(range: { readonly offset: number; readonly maxOffset: number; readonly bytes: number }) {
    const { baseOffset, writtenBytes, offsetIndex } = this
    const read = async (into: Uint8Array, position: number): Promise<number> => {
      const end = position + into.length
      const indexed = offsetIndex.batchStartAtOrBefore(end)
      const length = (end < writtenBytes && indexed > position ? indexed : end) - position
      await this.#object.download(into.subarray(0, length), position)
      return length
    }
    this.readEnds ??= new ReadEnds()
    const file = { path: this.file.path, read }
    const start = this.readEnds.positionOf(range.offset) ?? offsetIndex.lookup(range.offset)
    const unindexedBytes = Math.min((offsetIndex.batchStartAfter(start) ?? writtenBytes) - start, UNINDEXED_BYTES_MAX)
    // The store returns a small object whole in any case.
    const bytes = Math.min(
      this.#object.isSmall ? Infinity : Math.max(range.bytes, unindexedBytes),
      writtenBytes - start,
    )
    const lease = await readSegment(
      { baseOffset, writtenBytes, offsetIndex, readEnds: this.readEnds, file },
      { offset: range.offset, maxOffset: range.maxOffset, maxBytes: bytes, minOneBatch: true },
      { takeBlock: (wanted) => Buffer.allocUnsafeSlow(Math.max(wanted, bytes)), giveBlock: freeBuffer },
    )
    return lease?.parts[0] ?? null
  }

  /** The aborted transactions that have records in the range, which must lie in the segment. Rejects like `open`. */
  async abortedTransactions(range: { readonly from: number; readonly to: number }): Promise<AbortedTransaction[]> {
    const found: AbortedTransaction[] = []
    if (this.#aborted.size() === 0) return found
    const reader = new TransactionIndexReader(this.#aborted)
    for (let at = await reader.countBelow(range.from); at < reader.count; at += BLOCK_ENTRIES) {
      if (collect(await reader.read(at), range, found)) break
    }
    return found
  }
}

/** The producer snapshot at the end of the segment, or null if there is none. */
export async function producersOf(chunks: ObjectChunks, key: string, { sizes }: RemoteSegment): Promise<Buffer | null> {
  if (sizes.producers === 0) return null
  const object = new StoredObject(chunks, key, objectBytes(sizes))
  return object.bytes(objectBytes(sizes) - sizes.producers, sizes.producers)
}

type ObjectFile = Pick<DiskFile, 'read' | 'path' | 'size'>

class StoredObject {
  readonly #chunks: ObjectChunks
  readonly #key: string
  readonly #bytes: number

  constructor(chunks: ObjectChunks, key: string, bytes: number) {
    this.#chunks = chunks
    this.#key = key
    this.#bytes = bytes
  }

  /** Whether the object is one chunk, so that a single request serves its indexes and its batches. */
  get isSmall(): boolean {
    return this.#bytes <= CHUNK_BYTES
  }

  async bytes(position: number, length: number): Promise<Buffer> {
    const into = Buffer.allocUnsafeSlow(length)
    await this.download(into, position)
    return into
  }

  /** Reads a range that the caller retains. */
  download(into: Uint8Array, position: number): Promise<void> {
    const object = { key: this.#key, bytes: this.#bytes }
    return this.isSmall ? this.#chunks.read(object, into, position) : this.#chunks.download(object, into, position)
  }

  /** A part of the object, readable like a file. */
  part(from: number, length: number): ObjectFile {
    assert(from + length <= this.#bytes, 'A part must lie within its object')
    const object = { key: this.#key, bytes: this.#bytes }
    return {
      path: this.#key,
      size: () => length,
      read: async (into, position) => {
        const wanted = Math.max(0, Math.min(into.length, length - position))
        if (wanted > 0) await this.#chunks.read(object, into.subarray(0, wanted), from + position)
        return wanted
      },
    }
  }
}
