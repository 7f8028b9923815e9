/**
 * Owns `.ottla_mark` in a partition's directory. A start after a crash scans the active segment only from this mark on.
 * The mark has an offset inside that segment, and the state that follows from the batches before it. Apache Kafka
 * ignores it.
 *
 * Text: the first line is `ottla-mark 1 ` and the CRC-32C of all bytes behind that line, in hexadecimal; the second is
 * JSON, a `RecoveryMark`, and spaces up to 512 bytes in all.
 *
 * Crash rule: the batches before it, the index entries that it counts and the snapshot of the producers as of its
 * offset are durable before it is written. It fits into a sector and is synced with the next, so that a crash leaves it
 * or the one before. It is removed, durably, before a log is cut; where batches, indexes and snapshot are not as it
 * says it is not believed, and the segment is scanned from its beginning.
 */
import type { DiskFile } from '@ottla/base/disk'
import { batchLastOffset, batchLeaderEpoch, crc32c, readTimestamp } from '@ottla/protocol/records'
import { OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX } from '../files/file-names.ts'
import type { LogFiles } from '../segment/log-files.ts'
import { OFFSET_ENTRY_BYTES } from '../segment/offset-index.ts'
import type { Segment } from '../segment/segment.ts'
import type { IndexesEnd } from '../segment/segment-indexes.ts'
import { TIME_ENTRY_BYTES } from '../segment/time-index.ts'

export const MARK_NAME = '.ottla_mark'

const TITLE = 'ottla-mark 1 '
/** A disk writes a sector completely or not at all. */
export const SECTOR_BYTES = 512
/** The first line, with 8 digits of checksum and the newline. */
const TITLE_BYTES = TITLE.length + 8 + 1

/** When the next mark is due. A mark costs some syncs, and saves reading the bytes before it at a start. */
export interface MarkRule {
  /** With fewer new bytes no mark is written. */
  readonly bytesMin: number
  /** With so many new bytes a mark is due at once, with fewer when the last one is `intervalMs` old. */
  readonly bytesMax: number
  readonly intervalMs: number
  /**
   * With fewer new bytes for each producer of the log no mark is written: a mark stores the state of all producers, which blocks
   * the event loop for longer than reading these bytes again takes.
   */
  readonly bytesPerProducer: number
}

export const DEFAULT_MARK_RULE: MarkRule = {
  bytesMin: 1024 * 1024,
  bytesMax: 32 * 1024 * 1024,
  intervalMs: 60_000,
  bytesPerProducer: 16 * 1024,
}

/** The caller has checked `bytesMin`. */
export function isMarkDue(segment: Segment, rule: MarkRule, now: { nowMs: number; producerCount: number }): boolean {
  const newBytes = segment.writtenBytes - segment.markedBytes
  if (newBytes < now.producerCount * rule.bytesPerProducer) return false
  return newBytes >= rule.bytesMax || now.nowMs - segment.markedMs >= rule.intervalMs
}

export interface RecoveryMark {
  readonly baseOffset: number
  readonly offset: number
  readonly position: number
  readonly leaderEpoch: number
  readonly hasProducers: boolean
  readonly indexes: IndexesEnd
}

/** Throws DiskError. */
export function writeMark(logFiles: LogFiles, mark: RecoveryMark): void {
  const body = Buffer.from(`${JSON.stringify(mark).padEnd(SECTOR_BYTES - TITLE_BYTES - 1)}\n`)
  const file = logFiles.open(pathIn(logFiles), { create: true })
  try {
    file.write(Buffer.concat([titleOf(body), body]), 0)
  } finally {
    file.close()
  }
}

/** Opens the file, so that the caller can sync it; null if there is none. Throws DiskError. */
export function openMark(logFiles: LogFiles): DiskFile | null {
  return logFiles.disk.exists(pathIn(logFiles)) ? logFiles.open(pathIn(logFiles)) : null
}

/** Null if there is no mark, or if it is damaged. Throws DiskError. */
export function readMark(logFiles: LogFiles): RecoveryMark | null {
  if (!logFiles.disk.exists(pathIn(logFiles))) return null
  const bytes = logFiles.disk.readFile(pathIn(logFiles))
  const body = bytes.subarray(TITLE_BYTES)
  return titleOf(body).equals(bytes.subarray(0, TITLE_BYTES)) ? (JSON.parse(body.toString()) as RecoveryMark) : null
}

/** Returns whether there was a mark. The removal is durable when the directory is synced. Throws DiskError. */
export function removeMark(logFiles: LogFiles): boolean {
  if (!logFiles.disk.exists(pathIn(logFiles))) return false
  logFiles.disk.remove(pathIn(logFiles))
  return true
}

/** Whether the segment and its indexes match the mark. Reads from the last indexed batch before the mark. */
export async function isMarkOf(segment: Segment, logFiles: LogFiles, mark: RecoveryMark): Promise<boolean> {
  const { baseOffset, position, indexes } = mark
  if (segment.baseOffset !== baseOffset || segment.bytes < position) return false
  const entries = [
    readEntry(logFiles, segment.path(OFFSET_INDEX_SUFFIX), { bytes: OFFSET_ENTRY_BYTES, count: indexes.offset.count }),
    readEntry(logFiles, segment.path(TIME_INDEX_SUFFIX), { bytes: TIME_ENTRY_BYTES, count: indexes.time.count }),
  ]
  const areIndexesThere = isEndOfOffsets(entries[0]!, mark) && isEndOfTimes(entries[1]!, mark)
  return areIndexesThere && (await endsAt(segment, mark))
}

/** The last of `count` entries. Shorter or empty if the file is shorter, or if `count` is 0. */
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

function isEndOfOffsets(entry: Buffer, { baseOffset, indexes: { offset } }: RecoveryMark): boolean {
  if (offset.count === 0) return true
  if (entry.length < OFFSET_ENTRY_BYTES) return false
  return entry.readInt32BE(0) + baseOffset === offset.lastOffset && entry.readInt32BE(4) === offset.lastPosition
}

function isEndOfTimes(entry: Buffer, { baseOffset, indexes: { time } }: RecoveryMark): boolean {
  if (time.count === 0) return true
  if (entry.length < TIME_ENTRY_BYTES) return false
  return readTimestamp(entry, 0) === time.lastTimestamp && entry.readInt32BE(8) + baseOffset === time.lastOffset
}

/** If two logs have a batch with the same epoch and end offset, they are the same up to there. */
async function endsAt(segment: Segment, { offset, position, leaderEpoch, indexes }: RecoveryMark): Promise<boolean> {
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
  return `${directory}/${MARK_NAME}`
}
