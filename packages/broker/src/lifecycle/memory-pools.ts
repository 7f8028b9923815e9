/**
 * Computes the size of each memory pool that clients can fill (ARCHITECTURE.md, decision 11). The defaults assume a
 * memory limit of at least a gigabyte. With a lower limit, each of the four pools gets an eighth of the limit, and the
 * remaining half is left for the idle process, V8's heap and allocator overhead. Explicit settings take precedence.
 *
 * Limits at which the broker closes a connection or forgets a producer grow with the memory, so that they apply only
 * when it is short.
 */
import type { BrokerConfig } from '@ottla/config'
import type { IdleProducerLimits } from '@ottla/storage'
import { CLIENT_ENTRIES_MAX } from '../clients/client-activity.ts'

const MEBIBYTE = 1_048_576
const REQUEST_BYTES_DEFAULT = 128 * MEBIBYTE
const REPLY_BYTES_DEFAULT = 96 * MEBIBYTE
/** Enough for about 250 stalled consumers, before the others are slowed and the stalled ones are disconnected. */
const SLICE_BYTES_DEFAULT = 64 * MEBIBYTE
const NEWEST_RECORD_BYTES_DEFAULT = 128 * MEBIBYTE
const SHARE_DIVISOR = 8
/** The minimum size of a pool, which is enough for a few requests at a time. */
const SHARE_BYTES_MIN = 4 * MEBIBYTE
const GIBIBYTE = 1024 * MEBIBYTE
/** Their rows take a sixteenth of the memory. */
const IDLE_PRODUCERS_PER_GIBIBYTE = 400_000
/** A snapshot of this many states is built in one turn of the event loop. */
const LOG_IDLE_PRODUCERS_MAX = 250_000
/** With its waiting batch, a guard takes kilobytes, so this many that are in use would fill the memory. */
const GUARDS_PER_GIBIBYTE = 400_000
/** Guards are on V8's heap, which does not grow with the memory. */
const GUARDS_MAX = 2_000_000
/** At about 200 bytes each, they take less than a sixteenth of the memory. */
const REJECTED_BATCHES_PER_GIBIBYTE = 250_000
/** They are on V8's heap too. */
const REJECTED_BATCHES_MAX = 1_000_000
/** With the longest names, they take about a tenth of the memory. */
const CLIENT_ENTRIES_PER_GIBIBYTE = 40_000
/** The rest of the unused memory is for the pools, which may fill at any time, and for the heaps of other threads. */
const SPARE_HEAP_DIVISOR = 6
const SPARE_HEAP_BYTES_MAX = 512 * MEBIBYTE
const DEDUPE_BUFFER = 'log.cleaner.dedupe.buffer.size'

export interface MemoryPools {
  readonly requestBytes: number
  readonly replyBytes: number
  /** The buffers into which ranges of files are read. With TLS, their encrypted copies take as much again. */
  readonly sliceBytes: number
  /**
   * Responses without records that clients have not read. Connections are closed at this limit, so it grows with the
   * memory.
   */
  readonly unsentBytes: number
  readonly newestRecordBytes: number
  /** The size of the log cleaner's key map. */
  readonly compactionBytes: number
}

/** Whether the process's memory limit is too low for the defaults. */
export function isMemoryShort(processBytesMax: number): boolean {
  return processBytesMax / SHARE_DIVISOR < Math.max(NEWEST_RECORD_BYTES_DEFAULT, REQUEST_BYTES_DEFAULT)
}

export function memoryPools(config: BrokerConfig, processBytesMax: number): MemoryPools {
  const { queuedRequestBytesMax, requestBytesMax } = config
  const shareBytes = Math.max(SHARE_BYTES_MIN, Math.floor(processBytesMax / SHARE_DIVISOR))
  return {
    // The pool is at least as large as the maximum request size, unless memory is constrained. In that case, a request
    // that exceeds the pool is admitted alone.
    requestBytes:
      queuedRequestBytesMax > 0
        ? Math.max(queuedRequestBytesMax, requestBytesMax)
        : Math.min(Math.max(REQUEST_BYTES_DEFAULT, requestBytesMax), shareBytes),
    replyBytes: Math.min(REPLY_BYTES_DEFAULT, shareBytes),
    sliceBytes: Math.min(SLICE_BYTES_DEFAULT, Math.floor(shareBytes / 2)),
    unsentBytes: shareBytes,
    newestRecordBytes: Math.min(NEWEST_RECORD_BYTES_DEFAULT, shareBytes),
    compactionBytes: config.isSet(DEDUPE_BUFFER)
      ? config.int(DEDUPE_BUFFER)
      : Math.min(config.int(DEDUPE_BUFFER), shareBytes),
  }
}

/** How much garbage the heap of `ottla start` may hold to save collections (`process/heap-growth.ts` in `base`). */
export function spareHeapBytes(processBytesMax: number, residentBytes: number): number {
  if (isMemoryShort(processBytesMax)) return 0
  return Math.min(SPARE_HEAP_BYTES_MAX, Math.max(0, processBytesMax - residentBytes) / SPARE_HEAP_DIVISOR)
}

export function idleProducerLimits(config: BrokerConfig, processBytesMax: number): IdleProducerLimits {
  const statesMax = config.int('producer.id.max.idle.states')
  if (statesMax > 0) return { brokerMax: statesMax, logMax: statesMax }
  const brokerMax = Math.floor((processBytesMax / GIBIBYTE) * IDLE_PRODUCERS_PER_GIBIBYTE)
  return { brokerMax, logMax: LOG_IDLE_PRODUCERS_MAX }
}

/** The limit on the producers with a verification guard (partition/leader/transaction-guards.ts). */
export function guardedProducersMax(processBytesMax: number): number {
  return Math.min(GUARDS_MAX, Math.floor((processBytesMax / GIBIBYTE) * GUARDS_PER_GIBIBYTE))
}

/** The limit on the rejected batches that await their retry (partition/leader/rejected-batches.ts). */
export function rejectedBatchesMax(processBytesMax: number): number {
  return Math.min(REJECTED_BATCHES_MAX, Math.floor((processBytesMax / GIBIBYTE) * REJECTED_BATCHES_PER_GIBIBYTE))
}

/** The limit on what a broker remembers of its clients (clients/client-table.ts). */
export function clientEntriesMax(processBytesMax: number): number {
  return Math.min(CLIENT_ENTRIES_MAX, Math.ceil((processBytesMax / GIBIBYTE) * CLIENT_ENTRIES_PER_GIBIBYTE))
}

/** The limit on the recent events of groups and transactions (clients/event-table.ts). A row is twice as large. */
export function eventRowsMax(processBytesMax: number): number {
  return Math.ceil(clientEntriesMax(processBytesMax) / 2)
}
