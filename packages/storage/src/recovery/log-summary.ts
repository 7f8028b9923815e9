/**
 * The summary that a log writes when it is closed cleanly. It lets the next startup open the log without reading its
 * files. A stamp shows whether the files have changed since.
 *
 * Every change to a log modifies its directory or the file of its active segment. So the stamp contains the
 * modification times of both, and the file size is compared too. A copy of the log with the same times is opened from
 * the summary, and a copy with different times from its files.
 */
import type { Disk } from '@ottla/base/disk'
import { fileName, LOG_SUFFIX } from '../files/file-names.ts'
import type { SegmentSummary } from '../segment/segment.ts'
import type { IndexesEnd } from '../segment/segment-indexes.ts'

export interface LogSummary extends JournalSummary {
  readonly logStartOffset: number
  readonly logEndOffset: number
  readonly leaderEpochs: {
    readonly entries: readonly { readonly epoch: number; readonly startOffset: number }[]
    /** Whether the checkpoint file lacks some epochs. The missing epochs have no records. */
    readonly isDirty: boolean
  }
  /** Whether there is a producer snapshot at the log end offset. If not, the log has no producers. */
  readonly hasProducers: boolean
  /** The segments of the log. There is at least one, and the last is the active segment. */
  readonly segments: readonly SegmentSummary[]
  readonly activeIndexes: IndexesEnd
}

/**
 * The state that lets a reopened log use the journal from its first sync round. Earlier releases, and logs without a
 * journal, do not record it.
 */
export interface JournalSummary {
  /** The last batch of the active segment. */
  readonly lastBatch?: { readonly bytes: number; readonly crc: number } | null
  /** See ../files/incarnation-file.ts. */
  readonly incarnation?: string | null
}

/** Modification times, in nanoseconds. They are strings, because a JavaScript number would lose precision. */
export interface LogStamp {
  readonly directoryNs: string
  readonly activeNs: string
}

/** The current stamp of the log on the disk; null if its files do not match the summary. */
export function stampOf(disk: Disk, directory: string, { segments }: LogSummary): LogStamp | null {
  const active = segments.at(-1)!
  const file = disk.stat(`${directory}/${fileName(active.baseOffset, LOG_SUFFIX)}`)
  if (file === null || file.size !== active.bytes) return null
  const names = disk.stat(directory)
  return names && { directoryNs: String(names.modifiedNs), activeNs: String(file.modifiedNs) }
}

export function isSameStamp(left: LogStamp | null, right: LogStamp): boolean {
  return left?.directoryNs === right.directoryNs && left.activeNs === right.activeNs
}
