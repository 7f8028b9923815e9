/**
 * Owns `.ottla_mark`, the recovery checkpoint in a partition's directory. After a crash, recovery scans the active
 * segment only from this checkpoint on. The checkpoint contains an offset inside that segment, and the state derived
 * from the batches before it. Apache Kafka ignores it.
 *
 * Text: the first line is `ottla-mark 1 ` and the CRC-32C of all bytes after that line, in hexadecimal. The second is a
 * `RecoveryCheckpoint` as JSON, padded with spaces to 512 bytes in total.
 *
 * Crash rule: the batches before the checkpoint, their index entries, and the producer snapshot at its offset are
 * durable before the checkpoint is written. The file fits into one sector and is fsynced before the next checkpoint, so
 * a crash leaves either the latest or the previous checkpoint. The file is durably removed before a log is truncated.
 * If the batches, indexes or snapshot do not match the checkpoint, it is ignored, and the segment is scanned from its
 * beginning.
 */
import type { DiskFile } from '@ottla/base/disk'
import { batchLastOffset, batchLeaderEpoch, crc32c, readTimestamp } from '@ottla/protocol/records'
import { OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX } from '../files/file-names.ts'
import type { LogFiles } from '../segment/log-files.ts'
import { OFFSET_ENTRY_BYTES } from '../segment/offset-index.ts'
import type { Segment } from '../segment/segment.ts'
import type { IndexesEnd } from '../segment/segment-indexes.ts'
import { TIME_ENTRY_BYTES } from '../segment/time-index.ts'

export const RECOVERY_CHECKPOINT_NAME = '.ottla_mark'

const TITLE = 'ottla-mark 1 '
/** The size of a disk sector, which is written atomically. */
export const SECTOR_BYTES = 512
/** The size of the first line, including the 8 checksum digits and the newline. */
const TITLE_BYTES = TITLE.length + 8 + 1

/**
 * The thresholds that trigger a recovery checkpoint. A checkpoint costs a few fsyncs, and saves recovery from reading
 * the bytes before it.
 */
export interface CheckpointRule {
  /** The minimum number of bytes that must be appended between two checkpoints. */
  readonly bytesMin: number
  /**
   * The number of new bytes that triggers a checkpoint immediately. Below this size, a checkpoint is written every
   * `intervalMs`.
   */
  readonly bytesMax: number
  readonly intervalMs: number
  /**
   * The minimum number of new bytes per producer before a checkpoint is written. With fewer bytes, storing the state of
   * all producers would block the event loop for longer than recovery would take to rescan those bytes.
   */
  readonly bytesPerProducer: number
}

export const DEFAULT_CHECKPOINT_RULE: CheckpointRule = {
  bytesMin: 1024 * 1024,
  bytesMax: 32 * 1024 * 1024,
  intervalMs: 60_000,
  bytesPerProducer: 16 * 1024,
}

/** Whether a checkpoint is due. The caller must already have checked `bytesMin`. */
export function isCheckpointDue(
  segment: Segment,
  rule: CheckpointRule,
  now: { nowMs: number; producerCount: number },
): boolean {
  const newBytes = segment.writtenBytes - segment.checkpointedBytes
  if (newBytes < now.producerCount * rule.bytesPerProducer) return false
  return newBytes >= rule.bytesMax || now.nowMs - segment.checkpointedMs >= rule.intervalMs
}

export interface RecoveryCheckpoint {
  readonly baseOffset: number
  readonly offset: number
  readonly position: number
  readonly leaderEpoch: number
  readonly hasProducers: boolean
  readonly indexes: IndexesEnd
}

/** Overwrites the checkpoint file, without an fsync. Throws DiskError. */
export function writeRecoveryCheckpoint(logFiles: LogFiles, mark: RecoveryCheckpoint): void {
  const body = Buffer.from(`${JSON.stringify(mark).padEnd(SECTOR_BYTES - TITLE_BYTES - 1)}\n`)
  const file = logFiles.open(pathIn(logFiles), { create: true })
  try {
    file.write(Buffer.concat([titleOf(body), body]), 0)
  } finally {
    file.close()
  }
}

/** Opens the file, so that the caller can sync it; null if there is none. Throws DiskError. */
export function openRecoveryCheckpoint(logFiles: LogFiles): DiskFile | null {
  return logFiles.disk.exists(pathIn(logFiles)) ? logFiles.open(pathIn(logFiles)) : null
}

/** Returns null if the checkpoint is missing or corrupt. Throws DiskError. */
export function readRecoveryCheckpoint(logFiles: LogFiles): RecoveryCheckpoint | null {
  if (!logFiles.disk.exists(pathIn(logFiles))) return null
  const bytes = logFiles.disk.readFile(pathIn(logFiles))
  const body = bytes.subarray(TITLE_BYTES)
  return titleOf(body).equals(bytes.subarray(0, TITLE_BYTES))
    ? (JSON.parse(body.toString()) as RecoveryCheckpoint)
    : null
}

/** Returns whether a checkpoint existed. The removal is durable once the directory is fsynced. Throws DiskError. */
export function removeRecoveryCheckpoint(logFiles: LogFiles): boolean {
  if (!logFiles.disk.exists(pathIn(logFiles))) return false
  logFiles.disk.remove(pathIn(logFiles))
  return true
}

/**
 * Whether the segment and its indexes match the checkpoint. Reads from the last indexed batch before the checkpoint.
 */
export async function isCheckpointOf(segment: Segment, logFiles: LogFiles, mark: RecoveryCheckpoint): Promise<boolean> {
  const { baseOffset, position, indexes } = mark
  if (segment.baseOffset !== baseOffset || segment.bytes < position) return false
  const entries = [
    readEntry(logFiles, segment.path(OFFSET_INDEX_SUFFIX), { bytes: OFFSET_ENTRY_BYTES, count: indexes.offset.count }),
    readEntry(logFiles, segment.path(TIME_INDEX_SUFFIX), { bytes: TIME_ENTRY_BYTES, count: indexes.time.count }),
  ]
  const areIndexesThere = isEndOfOffsets(entries[0]!, mark) && isEndOfTimes(entries[1]!, mark)
  return areIndexesThere && (await endsAt(segment, mark))
}

/**
 * Reads the index entry at position `count` − 1. The result is short or empty if the file is too short, or if `count`
 * is 0.
 */
function readEntry(logFiles: LogFiles, path: string, { bytes, count }: { bytes: number; count: number }): Buffer {
  if (count === 0 || !logFiles.disk.exists(path)) return Buffer.alloc(0)
  const file = logFiles.open(path, { readOnly: true })
  try {
    const entry = Buffer.alloc(bytes)
    return entry.subarray(0, file.readSync(entry, (count - 1) * bytes))
  } finally {
    file.close()
  }
}

function isEndOfOffsets(entry: Buffer, { baseOffset, indexes: { offset } }: RecoveryCheckpoint): boolean {
  if (offset.count === 0) return true
  if (entry.length < OFFSET_ENTRY_BYTES) return false
  return entry.readInt32BE(0) + baseOffset === offset.lastOffset && entry.readInt32BE(4) === offset.lastPosition
}

function isEndOfTimes(entry: Buffer, { baseOffset, indexes: { time } }: RecoveryCheckpoint): boolean {
  if (time.count === 0) return true
  if (entry.length < TIME_ENTRY_BYTES) return false
  return readTimestamp(entry, 0) === time.lastTimestamp && entry.readInt32BE(8) + baseOffset === time.lastOffset
}

/**
 * Whether a batch ends at the checkpoint, with the checkpoint's epoch and offset. Two logs that have a batch with the
 * same epoch and end offset are identical up to that batch.
 */
async function endsAt(
  segment: Segment,
  { offset, position, leaderEpoch, indexes }: RecoveryCheckpoint,
): Promise<boolean> {
  let last = { endOffset: -1, leaderEpoch: -1 }
  const from = indexes.offset.lastPosition
  const end = await segment.scan({ from, to: position, depth: 'headers' }, (buffer, at) => {
    last = { endOffset: batchLastOffset(buffer, at) + 1, leaderEpoch: batchLeaderEpoch(buffer, at) }
    return true
  })
  return end === position && last.endOffset === offset && last.leaderEpoch === leaderEpoch
}

function titleOf(body: Buffer): Buffer {
  return Buffer.from(`${TITLE}${crc32c(body).toString(16).padStart(8, '0')}\n`)
}

function pathIn({ directory }: LogFiles): string {
  return `${directory}/${RECOVERY_CHECKPOINT_NAME}`
}
