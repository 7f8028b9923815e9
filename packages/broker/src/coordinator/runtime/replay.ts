/**
 * Loads a state machine from its partition's log by applying, in order, all records that were in the log at election
 * time. Decoding is done in time slices, so that a long log does not block other clients.
 *
 * A load either completes or fails: the machine is discarded at the first unreadable record. Records above the high
 * watermark are loaded too. They can be lost only if this broker also loses leadership, and they are not exposed to
 * clients before they are committed. If this broker was elected while it was truncating its log, the load waits for the
 * truncation to finish.
 */

import { assert, deferred, type Semaphore } from '@ottla/base'
import type { Scheduler } from '@ottla/base/time'
import {
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isControl,
  isTransactional,
  type LogRecord,
  nextBatchAt,
  readControlRecord,
  recordsOf,
} from '@ottla/protocol/records'
import type { PartitionListener } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import type { Machine } from './state-machine.ts'

/**
 * The maximum size of one read. It is chosen so that a read, plus the extra bytes that an index lookup adds, fits into
 * one log block.
 */
const READ_BYTES_MAX = 1000 * 1024
/** The number of records per time slice; applying them takes tens of microseconds. */
const SLICE_RECORDS = 64

/** Thrown if a record that the state machine needs cannot be read from the log. */
class ReplayError extends Error {
  override readonly name = 'ReplayError'
}

export interface ReplayOptions {
  readonly partition: Partition
  readonly machine: Machine
  readonly scheduler: Scheduler
  /** The semaphore that a load holds while it has log blocks in memory. */
  readonly semaphore: Semaphore
  readonly signal: AbortSignal
}

export interface Replayed {
  records: number
  bytes: number
}

/**
 * Rejects with ReplayError, LogOfflineError or CorruptLogError. Resolves early, with an incomplete machine, if the
 * signal aborts.
 */
export async function replay(options: ReplayOptions): Promise<Replayed> {
  const { partition, semaphore, signal } = options
  await usable(partition, signal)
  // The end offset does not advance during the load, because only the machine's runner appends to this partition.
  const endOffset = partition.logEndOffset
  await semaphore.acquire()
  try {
    return await replayUpTo(endOffset, options)
  } finally {
    semaphore.release()
  }
}

async function replayUpTo(endOffset: number, options: ReplayOptions): Promise<Replayed> {
  const { partition, signal } = options
  const replayed: Replayed = { records: 0, bytes: 0 }
  let offset = partition.logStartOffset
  while (offset < endOffset && !signal.aborted) {
    const lease = await partition.reads.read({ offset, maxBytes: READ_BYTES_MAX, minOneBatch: true }, 'follower')
    try {
      options.machine.highWatermarkMoved(partition.highWatermark)
      if (lease.bytes === 0) throw new ReplayError(`Cannot load from offset ${offset}: the read returned no data`)
      offset = await options.scheduler.finish('replication', applyParts(lease.parts, { ...options, offset, replayed }))
      replayed.bytes += lease.bytes
    } finally {
      lease.release()
    }
    // Retention may have advanced the log start offset in the meantime.
    offset = Math.max(offset, partition.logStartOffset)
  }
  return replayed
}

/**
 * Resolves when the log accepts appends, or has become permanently unusable. In the latter case, the next read throws
 * the underlying error.
 */
async function usable(partition: Partition, signal: AbortSignal): Promise<void> {
  const { promise, resolve } = deferred<void>()
  const check = (): void => {
    if (partition.log.isUsable || partition.isOffline || signal.aborted) resolve()
  }
  const waiter: PartitionListener = { wake: check, changed: check }
  partition.waiters.add(waiter)
  signal.addEventListener('abort', check)
  check()
  await promise
  signal.removeEventListener('abort', check)
  partition.waiters.remove(waiter)
}

interface Reading {
  readonly machine: Machine
  readonly signal: AbortSignal
  /** Records below this offset are skipped. The offset may point into the middle of the first batch. */
  readonly offset: number
  readonly replayed: Replayed
}

/** Returns the offset after the last batch. */
function* applyParts(parts: readonly Buffer[], reading: Reading): Generator<void, number> {
  let { offset } = reading
  for (const part of parts) {
    let at = 0
    while (at < part.length) {
      if (reading.signal.aborted) return offset
      const end = nextBatchAt(part, at)
      if (end < 0) throw new ReplayError(`Cannot load the batch after offset ${offset - 1}: the batch is malformed`)
      const batch = part.subarray(at, end)
      yield* applyBatch(batch, reading)
      offset = batchLastOffset(batch, 0) + 1
      at = end
    }
  }
  return offset
}

function* applyBatch(batch: Buffer, reading: Reading): Generator<void, void> {
  const baseOffset = batchBaseOffset(batch, 0)
  const attributes = batchAttributes(batch, 0)
  try {
    // Compaction retains an empty batch to preserve a producer's last sequence number.
    if (batchRecordCount(batch, 0) === 0) return
    if (isControl(attributes)) applyControl(batch, reading.machine)
    else yield* applyRecords(batch, reading)
  } catch (cause) {
    throw new ReplayError(`Cannot load the batch at offset ${baseOffset}`, { cause })
  }
  yield
}

function applyControl(batch: Buffer, machine: Machine): void {
  const marker = readControlRecord(batch)
  if (marker.kind !== 'end-transaction') return
  machine.markerAppended({
    producerId: batchProducerId(batch, 0),
    outcome: marker.commit ? 'commit' : 'abort',
    endOffset: batchLastOffset(batch, 0) + 1,
  })
}

function* applyRecords(batch: Buffer, { machine, offset, replayed, signal }: Reading): Generator<void, void> {
  const inTransaction = isTransactional(batchAttributes(batch, 0))
  const producerId = inTransaction ? batchProducerId(batch, 0) : -1
  const producerEpoch = inTransaction ? batchProducerEpoch(batch, 0) : -1
  const baseOffset = batchBaseOffset(batch, 0)
  const endOffset = batchLastOffset(batch, 0) + 1
  let count = 0
  for (const record of recordsOf(batch)) {
    if (record.offset < offset) continue
    const origin = { timestampMs: record.timestamp, producerId, producerEpoch, baseOffset, endOffset }
    machine.apply(ownedRecord(record), origin)
    replayed.records++
    if (++count % SLICE_RECORDS > 0) continue
    yield
    if (signal.aborted) return
  }
}

/** Copies the key and value, because the log reuses its memory and a state machine may retain them. */
function ownedRecord({ offset, key, value }: LogRecord): { key: Buffer; value: Buffer | null } {
  assert(key !== null, `The record at offset ${offset} must have a key`)
  return { key: Buffer.from(key), value: value && Buffer.from(value) }
}
