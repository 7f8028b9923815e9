/**
 * How much memory clients can make a broker use, by kind (ARCHITECTURE.md, decision 11). The defaults are for a process that may use
 * a gigabyte or more. With less, each kind gets an eighth: the other half is for the process at rest, V8's heap and what the
 * allocator keeps. Settings that give a number win.
 */
import type { BrokerConfig } from '@ottla/config'

const MEBIBYTE = 1_048_576
const REQUEST_BYTES_DEFAULT = 128 * MEBIBYTE
const REPLY_BYTES_DEFAULT = 96 * MEBIBYTE
const NEWEST_RECORD_BYTES_DEFAULT = 128 * MEBIBYTE
const SHARE_DIVISOR = 8
/** Enough for a few requests at a time. */
const SHARE_BYTES_MIN = 4 * MEBIBYTE
const DEDUPE_BUFFER = 'log.cleaner.dedupe.buffer.size'

export interface MemoryPools {
  readonly requestBytes: number
  readonly replyBytes: number
  readonly newestRecordBytes: number
  /** For the keys of compacted logs. */
  readonly compactionBytes: number
}

/** Whether the process may use so little that the defaults do not hold. */
export function isMemoryShort(processBytesMax: number): boolean {
  return processBytesMax / SHARE_DIVISOR < Math.max(NEWEST_RECORD_BYTES_DEFAULT, REQUEST_BYTES_DEFAULT)
}

export function memoryPools(config: BrokerConfig, processBytesMax: number): MemoryPools {
  const { queuedRequestBytesMax, requestBytesMax } = config
  const shareBytes = Math.max(SHARE_BYTES_MIN, Math.floor(processBytesMax / SHARE_DIVISOR))
  return {
    // Never less than the largest request that is allowed, unless there is too little memory. Such a request then gets in alone.
    requestBytes:
      queuedRequestBytesMax > 0
        ? Math.max(queuedRequestBytesMax, requestBytesMax)
        : Math.min(Math.max(REQUEST_BYTES_DEFAULT, requestBytesMax), shareBytes),
    replyBytes: Math.min(REPLY_BYTES_DEFAULT, shareBytes),
    newestRecordBytes: Math.min(NEWEST_RECORD_BYTES_DEFAULT, shareBytes),
    compactionBytes: config.isSet(DEDUPE_BUFFER)
      ? config.int(DEDUPE_BUFFER)
      : Math.min(config.int(DEDUPE_BUFFER), shareBytes),
  }
}
