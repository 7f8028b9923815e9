/**
 * Reads batches from a segment file or object, usually with a single read and without copying, and checks their CRCs. A
 * read ends before a corrupt batch, and fails if that is the first. A read that begins in a gap also checks the batch
 * before it, because a corrupt last offset would hide the rest of that batch.
 */
import { assert } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'
import {
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchSize,
  checkCrc,
} from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import { noRecords, type ReadLease, type ReadRequest } from '../read-lease.ts'
import { isWhole } from './batch-search.ts'
import { headerProblem } from './header-problem.ts'
import type { OffsetIndex } from './offset-index.ts'
import { type BlockPool, LARGE_BLOCK_BYTES, SMALL_BLOCK_BYTES } from './open-segments.ts'

/** The requested batch usually starts within this distance of the indexed batch, so a single read covers both. */
const LOOKUP_SLACK_BYTES = 8 * 1024

/** A loaded segment, either local or in an object store. */
export interface ReadableSegment {
  readonly baseOffset: number
  readonly writtenBytes: number
  readonly offsetIndex: Pick<OffsetIndex, 'lookup'>
  readonly file: Pick<DiskFile, 'read' | 'path'>
  readEnds: ReadEnds | null
}

interface SegmentRequest extends ReadRequest {
  /** If set, a batch is corrupt if it reaches this offset. */
  readonly logEndOffset?: number
}

/** Reads complete batches from the pinned segment. Returns null if all its batches end before the offset. */
export async function readSegment(
  segment: ReadableSegment,
  request: SegmentRequest,
  shared: BlockPool,
): Promise<ReadLease | null> {
  segment.readEnds ??= new ReadEnds()
  const { readEnds } = segment
  let position = readEnds.positionOf(request.offset) ?? segment.offsetIndex.lookup(request.offset)
  // If `maxBytes` fits into a small block, the reader is low on memory, so use only a small block.
  const firstBytesMax = request.maxBytes <= SMALL_BLOCK_BYTES ? SMALL_BLOCK_BYTES : LARGE_BLOCK_BYTES
  let wantedBytes = Math.min(request.maxBytes + LOOKUP_SLACK_BYTES, firstBytesMax)
  const end = segment.writtenBytes
  const skipped = { position: 0, bytes: 0 }
  while (position < end) {
    const blockBytes = Math.min(Math.max(wantedBytes, BATCH_OVERHEAD), end - position)
    const block = await shared.takeBlock(blockBytes, request.whenFull ?? 'exceed')
    if (block === null) return noRecords('skipped')
    const into = block.subarray(0, Math.min(block.length, end - position))
    const bytes = await readInto(segment, into, position).catch((error: unknown) => {
      shared.giveBlock(block)
      throw error
    })
    const found = selectOrRelease(into.subarray(0, bytes), request, {
      segment,
      position,
      skipped,
      giveBack: () => shared.giveBlock(block),
    })
    if (found.kind !== 'more' && found.baseOffset > request.offset && skipped.bytes > 0)
      await checkSkipped(segment, skipped, `offset ${found.baseOffset}`).catch((error: unknown) => {
        shared.giveBlock(block)
        throw error
      })
    if (found.kind === 'batches') {
      readEnds.ended(request.offset, { offset: found.endOffset, position: position + found.to })
      const lease = new BlockLease(shared, block, into.subarray(found.from, found.to), found.epochMax)
      lease.position = position + found.from
      return lease
    }
    shared.giveBlock(block)
    if (found.kind === 'nothing') return noRecords('end')
    position += found.at
    const isSameRead = found.at === 0 && found.bytes <= into.length
    if (isSameRead || (position < end && position + found.bytes > end)) {
      throw corrupt({ segment, position }, 'the batch is truncated')
    }
    wantedBytes = Math.max(found.bytes, Math.min(request.maxBytes, LARGE_BLOCK_BYTES))
  }
  if (skipped.bytes > 0) await checkSkipped(segment, skipped, 'the next segment')
  return null
}

/** The last batch that a read has passed. It has no bytes if there is none. */
interface SkippedBatch {
  position: number
  bytes: number
}

async function checkSkipped(segment: ReadableSegment, { position, bytes }: SkippedBatch, next: string): Promise<void> {
  const isIntact = position + bytes <= segment.writtenBytes && (await isWhole(segment.file, position, bytes))
  if (!isIntact) throw corrupt({ segment, position }, `its CRC is wrong (it may have any offset before ${next})`)
}

function readInto(segment: ReadableSegment, into: Buffer, position: number): Promise<number> {
  assert(into.length > 0, 'A read buffer must not be empty')
  return segment.file.read(into, position)
}

type Selection =
  | {
      readonly kind: 'batches'
      readonly baseOffset: number
      readonly from: number
      readonly to: number
      readonly endOffset: number
      readonly epochMax: number
    }
  /** The batch that contains the offset exists, but the request's limits exclude it. */
  | { readonly kind: 'nothing'; readonly baseOffset: number }
  /** Another file read is needed, of at least `bytes` starting at `at`. */
  | { readonly kind: 'more'; readonly at: number; readonly bytes: number }

interface ReadLocation {
  readonly segment: ReadableSegment
  /** The file position of the buffer's first byte. */
  readonly position: number
}

interface Search extends ReadLocation {
  /** The search updates it. */
  readonly skipped: SkippedBatch
}

function selectOrRelease(
  buffer: Buffer,
  request: SegmentRequest,
  { giveBack, ...location }: Search & { readonly giveBack: () => void },
): Selection {
  try {
    return selectBatches(buffer, request, location)
  } catch (error) {
    giveBack()
    throw error
  }
}

function selectBatches(buffer: Buffer, request: SegmentRequest, location: Search): Selection {
  let from = 0
  while (from + BATCH_OVERHEAD <= buffer.length) {
    const bytes = checkedSize(buffer, from, location)
    if (batchLastOffset(buffer, from) >= request.offset) break
    location.skipped.position = location.position + from
    location.skipped.bytes = bytes
    from += bytes
  }
  if (from + BATCH_OVERHEAD > buffer.length) return { kind: 'more', at: from, bytes: BATCH_OVERHEAD }
  const firstBytes = batchSize(buffer, from)
  if (batchLastOffset(buffer, from) >= (request.logEndOffset ?? Infinity))
    throw corrupt({ ...location, position: location.position + from }, 'its offset is beyond the end of the log')
  const baseOffset = batchBaseOffset(buffer, from)
  if (baseOffset >= request.maxOffset) return { kind: 'nothing', baseOffset }
  if (firstBytes > request.maxBytes && !request.minOneBatch) return { kind: 'nothing', baseOffset }
  if (from + firstBytes > buffer.length) return { kind: 'more', at: from, bytes: firstBytes }
  if (!checkCrc(buffer, from)) {
    const offsets = `offsets ${baseOffset} to ${batchLastOffset(buffer, from)}`
    throw corrupt({ ...location, position: location.position + from }, `its CRC is wrong (${offsets})`)
  }
  const limit = Math.min(buffer.length, from + request.maxBytes)
  let last = from
  let to = from + firstBytes
  while (to + BATCH_OVERHEAD <= limit) {
    // Return the batches before the corrupt batch. Only a read that begins at the corrupt batch fails.
    if (headerProblem(buffer, to, location.segment) !== null) break
    const next = to + batchSize(buffer, to)
    if (next > limit || batchBaseOffset(buffer, to) >= request.maxOffset) break
    if (!checkCrc(buffer, to)) break
    last = to
    to = next
  }
  return {
    kind: 'batches',
    baseOffset,
    from,
    to,
    endOffset: batchLastOffset(buffer, last) + 1,
    epochMax: batchLeaderEpoch(buffer, last),
  }
}

function checkedSize(buffer: Buffer, at: number, { segment, position }: ReadLocation): number {
  const problem = headerProblem(buffer, at, segment)
  if (problem !== null) throw corrupt({ segment, position: position + at }, problem)
  return batchSize(buffer, at)
}

function corrupt({ segment, position }: ReadLocation, problem: string): CorruptLogError {
  return new CorruptLogError(`Cannot read batch in "${segment.file.path}" at position ${position}: ${problem}`)
}

/** Batches that were read into a block of `OpenSegments`. */
export class BlockLease implements ReadLease {
  readonly parts: readonly Buffer[]
  readonly bytes: number
  readonly isCounted = true
  readonly kind = 'records'
  readonly epochMax: number | undefined
  /** The position of the first batch in its segment, or −1 if the batches were assembled from other sources. */
  position = -1
  readonly #shared: BlockPool
  #block: Buffer | null

  constructor(shared: BlockPool, block: Buffer, part: Buffer, epochMax: number | undefined) {
    this.parts = [part]
    this.epochMax = epochMax
    this.bytes = part.length
    this.#shared = shared
    this.#block = block
  }

  release(): void {
    assert(this.#block !== null, 'A lease must be released only once')
    this.#shared.giveBlock(this.#block)
    this.#block = null
  }
}

/** How many readers are tracked at once: consumer groups and followers at different positions in one segment. */
const READERS_MAX = 8

interface ReadEnd {
  /** The offset and the file position immediately after the batches that were read. */
  offset: number
  position: number
}

/**
 * Caches where recent reads of a segment ended, so that a sequential reader needs no search. The index entry for an
 * offset usually points to the preceding batch, and skipping a batch of a megabyte would take a second file read.
 *
 * The cache is valid until a batch below these positions changes. A truncation discards it, including updates from
 * in-flight reads.
 */
export class ReadEnds {
  readonly #ends: ReadEnd[] = []
  #oldest = 0

  /** The position of the first batch that ends at or after the offset; null if no recent read ended at that offset. */
  positionOf(offset: number): number | null {
    return this.#ends.find((end) => end.offset === offset)?.position ?? null
  }

  /** Records the end of a read that began at offset `from`. */
  ended(from: number, { offset, position }: Readonly<ReadEnd>): void {
    const same = this.#ends.find((end) => end.offset === from)
    if (same !== undefined) {
      same.offset = offset
      same.position = position
    } else if (this.#ends.length < READERS_MAX) {
      this.#ends.push({ offset, position })
    } else {
      this.#ends[this.#oldest] = { offset, position }
      this.#oldest = (this.#oldest + 1) % READERS_MAX
    }
  }
}
