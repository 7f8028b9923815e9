/**
 * Reads the batches of a segment for `ottla log dump`, and resumes after corrupt regions. Holds in memory one page of
 * batches, or one larger batch, and the decompressed records of one batch.
 */
import { errorMessageOf } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'
import {
  batchAttributes,
  batchLastOffset,
  batchLastSequence,
  batchSize,
  checkCrc,
  codecOf,
  compressionOf,
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  isTransactional,
  type LogRecord,
  readBatchHeader,
  readControlRecord,
  recordsOf,
} from '@ottla/protocol/records'
import { scanBatches } from '../segment/batch-scan.ts'
import { findBatch } from '../segment/batch-search.ts'
import { describeReference } from '../segment/diskless-reference.ts'
import type { DumpedFields, DumpedLine, DumpOptions } from './dumped-line.ts'

/** The target page size. The last batch of a page may exceed it. */
const PAGE_BYTES = 1024 * 1024

interface PlacedBatch {
  readonly kind: 'placed'
  readonly position: number
  readonly bytes: Buffer
}

type Problem = Extract<DumpedLine, { kind: 'problem' }>

/** `baseOffset` is the segment's base offset. It is used to find the next batch after a corrupt region. */
export async function* dumpSegment(
  file: DiskFile,
  baseOffset: number,
  { records, offset }: Pick<DumpOptions, 'records' | 'offset'>,
): AsyncGenerator<DumpedLine> {
  for await (const part of partsOf(file, baseOffset, offset)) {
    if (part.kind === 'problem') yield part
    else yield* batchLines(part, { records, offset })
  }
}

export function* batchLines(
  batch: Omit<PlacedBatch, 'kind'>,
  { records, offset }: Pick<DumpOptions, 'records' | 'offset'>,
): Generator<DumpedLine> {
  const { bytes, position } = batch
  const isValid = checkCrc(bytes, 0)
  yield { kind: 'batch', fields: batchFields(bytes, position, isValid) }
  if (!isValid) yield { kind: 'problem', position, problem: 'the batch checksum is invalid' }
  if (records && describeReference(bytes, 0) === null) yield* recordLines({ ...batch, kind: 'placed' }, offset)
}

/** Yields the batches, and a problem report for any invalid bytes between batches. */
export async function* partsOf(
  file: DiskFile,
  baseOffset: number,
  fromOffset: number,
): AsyncGenerator<PlacedBatch | Problem> {
  const end = file.size()
  for (let position = 0; position < end;) {
    const page = new Page(fromOffset)
    const range = { from: position, to: end, depth: 'whole' } as const
    position = await scanBatches(file, range, (buffer, at, here) => page.take(buffer, at, here))
    yield* page.batches
    if (page.isFull || position >= end) continue
    const next = await findBatch(file, { from: position + 1, to: end }, baseOffset)
    yield { kind: 'problem', position, problem: holeText((next ?? end) - position, next) }
    position = next ?? end
  }
}

class Page {
  readonly batches: PlacedBatch[] = []
  readonly #fromOffset: number
  #bytes = 0
  isFull = false

  constructor(fromOffset: number) {
    this.#fromOffset = fromOffset
  }

  /** Adds a copy of the batch, because the buffer is reused. Returns false, and adds nothing, if the page is full. */
  take(buffer: Buffer, at: number, position: number): boolean {
    this.isFull = this.#bytes >= PAGE_BYTES
    if (this.isFull) return false
    if (batchLastOffset(buffer, at) < this.#fromOffset) return true
    const bytes = Buffer.from(buffer.subarray(at, at + batchSize(buffer, at)))
    this.batches.push({ kind: 'placed', position, bytes })
    this.#bytes += bytes.length
    return true
  }
}

function holeText(bytes: number, next: number | null): string {
  return `${bytes} bytes are not a valid batch${next === null ? '' : `; the next valid batch begins at ${next}`}`
}

function batchFields(bytes: Buffer, position: number, isvalid: boolean): DumpedFields {
  const header = readBatchHeader(bytes, 0)
  const { attributes } = header
  const reference = describeReference(bytes, 0)
  const horizon = hasDeleteHorizon(attributes) ? { deleteHorizonMs: header.baseTimestampMs } : {}
  return {
    baseOffset: header.baseOffset,
    lastOffset: header.lastOffset,
    count: header.recordCount,
    baseSequence: header.baseSequence,
    lastSequence: batchLastSequence(bytes, 0),
    producerId: header.producerId,
    producerEpoch: header.producerEpoch,
    partitionLeaderEpoch: header.leaderEpoch,
    isTransactional: isTransactional(attributes),
    isControl: isControl(attributes),
    ...horizon,
    position,
    [timestampName(attributes)]: header.maxTimestampMs,
    size: header.sizeBytes,
    magic: header.magic,
    compresscodec: codecOf(compressionOf(attributes)) ?? `unknown (${compressionOf(attributes)})`,
    crc: header.crc,
    isvalid,
    // For a batch in a diskless topic, show the location of its records in the object store.
    ...(reference === null ? {} : { records: reference }),
  }
}

function timestampName(attributes: number): string {
  return isLogAppendTime(attributes) ? 'LogAppendTime' : 'CreateTime'
}

/** Yields the records of a batch. At the first unreadable record, yields a problem and stops. */
function* recordLines({ bytes, position }: PlacedBatch, fromOffset: number): Generator<DumpedLine> {
  const attributes = batchAttributes(bytes, 0)
  try {
    if (isControl(attributes)) return yield { kind: 'record', fields: controlFields(bytes) }
    const timeName = timestampName(attributes)
    for (const record of recordsOf(bytes)) {
      if (record.offset >= fromOffset) yield { kind: 'record', fields: recordFields(record, timeName) }
    }
  } catch (error) {
    // Catch every error, because corrupt data can make a decoder throw anything. The dump continues with the next
    // batch.
    const text = `the records of the batch cannot be read: ${errorMessageOf(error)}`
    yield { kind: 'problem', position, problem: text }
  }
}

function controlFields(bytes: Buffer): DumpedFields {
  const control = readControlRecord(bytes)
  if (control.kind === 'other') return { offset: control.offset, controlType: control.type, payload: control.value }
  const { offset, commit, coordinatorEpoch } = control
  return { offset, endTxnMarker: commit ? 'COMMIT' : 'ABORT', coordinatorEpoch }
}

function recordFields({ offset, timestamp, key, value, headers }: LogRecord, timeName: string): DumpedFields {
  const sizes = { keySize: key?.length ?? -1, valueSize: value?.length ?? -1 }
  return { offset, [timeName]: timestamp, ...sizes, headers, key, payload: value }
}
