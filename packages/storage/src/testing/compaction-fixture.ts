/** Shared helpers for compaction tests: batches with keys, a log's contents, and compactions that run to completion. */
import type { Random } from '@ottla/base'
import { EventLoopThreads } from '@ottla/base/threads'
import {
  BatchBuilder,
  type BatchFields,
  batchAttributes,
  batchBaseOffset,
  type Codec,
  DELETE_HORIZON_FLAG,
  readRecords,
  sealCrc,
} from '@ottla/protocol/records'
import { type CompactionOutcome, type CompactLogOptions, compactLog } from '../compaction/compact-log.ts'
import type { CompactionLimits, CompactionStats } from '../compaction/compaction-job.ts'
import type { Log } from '../log.ts'
import type { LogSettings } from '../settings.ts'
import { LogFixture, NOW_MS, readBatches } from './log-fixture.ts'

export interface KeyedRecord {
  readonly key: string | null
  /** Null for a tombstone. */
  readonly value: string | null
  readonly timestampMs?: number
}

export interface KeyedBatch extends BatchFields {
  readonly codec?: Codec
}

export function keyedBatch(records: readonly KeyedRecord[], { codec = 'none', ...fields }: KeyedBatch = {}): Buffer {
  const builder = new BatchBuilder({ codec })
  for (const { key, value, timestampMs = NOW_MS } of records) builder.append({ timestampMs, key, value })
  return Buffer.from(builder.build(fields))
}

/** Returns a copy of the batch whose first timestamp is its delete horizon. */
export function withHorizon(batch: Buffer): Buffer {
  const [copy, attributesAt] = [Buffer.from(batch), 21]
  copy.writeInt16BE(batchAttributes(batch, 0) | DELETE_HORIZON_FLAG, attributesAt)
  sealCrc(copy, 0)
  return copy
}

export function emptyStats(): CompactionStats {
  return {
    bytesRead: 0,
    bytesWritten: 0,
    recordsRead: 0,
    recordsKept: 0,
    recordsWithoutKey: 0,
    tombstonesRetained: 0,
    unreadableBatches: 0,
    keys: 0,
  }
}

export const TEST_LIMITS: CompactionLimits = {
  segmentBytes: 1 << 20,
  segmentIndexBytes: 1 << 16,
  indexIntervalBytes: 4096,
  deleteRetentionMs: 1000,
  mapBytesMax: 1 << 16,
  mapLoadFactor: 0.9,
  readBytes: 4096,
  decompressedBytesMax: 1 << 20,
}

/** Compacts all sealed, fsynced segments. */
export function compacted(
  log: Log,
  fixture: LogFixture,
  options: Partial<Omit<CompactLogOptions, 'limits'>> & { limits?: Partial<CompactionLimits> } = {},
): Promise<CompactionOutcome> {
  const { time, disk } = fixture
  const running = compactLog(log, {
    threads: new EventLoopThreads({ disk, clock: time, timers: time }),
    firstDirtyOffset: log.logStartOffset,
    belowOffset: log.logEndOffset,
    nowMs: time.wallMs(),
    tombstonesDueMs: options.nowMs ?? time.wallMs(),
    bytesPerSecondMax: Number.POSITIVE_INFINITY,
    signal: new AbortController().signal,
    onTombstonesRemoved: async () => {},
    ...options,
    limits: { ...TEST_LIMITS, ...options.limits },
  })
  return fixture.finished(running)
}

const TAIL_BYTES_MAX = 64 * 1024

/** Creates a fixture with a small tail cache. */
export function compactionFixture(
  options: { settings?: Partial<LogSettings>; random?: Random; syncMs?: () => number } = {},
): LogFixture {
  return new LogFixture({ ...options, tailBytesMax: TAIL_BYTES_MAX })
}

/** Evicts the tails, so that written batches are read from the files. */
export function forgetTails(fixture: LogFixture): void {
  fixture.tail.give(fixture.tail.take(TAIL_BYTES_MAX))
}

export function storedBatches(log: Log, fixture: LogFixture, from?: number): Promise<Buffer[]> {
  forgetTails(fixture)
  return fixture.finished(readBatches(log, from))
}

/** Returns a line of the form `offset key=value` for each record in the log. */
export async function contents(log: Log, fixture: LogFixture): Promise<string[]> {
  const batches = await storedBatches(log, fixture)
  return batches.flatMap((batch) =>
    readRecords(batch).map(({ offset, key, value }) => `${offset} ${key ?? ''}=${value ?? ''}`),
  )
}

/** For each batch: its base offset, its record count, and whether it has a delete horizon. */
export async function batchLines(log: Log, fixture: LogFixture): Promise<string[]> {
  const batches = await storedBatches(log, fixture)
  return batches.map((batch) => {
    const last = batchBaseOffset(batch, 0) + batch.readInt32BE(23)
    const horizon = (batch.readUInt16BE(21) & 0x40) !== 0 ? ' horizon' : ''
    return `${batchBaseOffset(batch, 0)}-${last}: ${batch.readInt32BE(57)}${horizon}`
  })
}
