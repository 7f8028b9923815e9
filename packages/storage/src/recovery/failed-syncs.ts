/**
 * Owns writing the bytes of a log again after a failed sync, unchanged, before the next sync. files/failed-sync-file.ts says why, and
 * keeps the offset from which on it is needed.
 */
import type { Disk, SyncQueue } from '@ottla/base/disk'
import { syncOrNote } from '../files/failed-sync-file.ts'
import { FAILED_SYNC_SUFFIX, offsetInName } from '../files/file-names.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogSettings } from '../settings.ts'

const COPY_BYTES_MAX = 1024 * 1024

export interface RewriteOptions {
  readonly disk: Disk
  readonly directory: string
  /** The names of the files in the directory. */
  readonly names: readonly string[]
  readonly syncs: SyncQueue
  /** All batches below it were durable before the failure. */
  readonly offset: number
  readonly settings: LogSettings
}

/**
 * Writes and syncs the batches of the recovered segments again, from `offset` on. Closes the segments on a DiskError.
 */
export async function rewriteFrom(segments: readonly Segment[], options: RewriteOptions): Promise<void> {
  const { offset, disk, directory, names, syncs } = options
  try {
    for (const [index, segment] of segments.entries()) {
      const next = segments[index + 1]
      if (next === undefined || next.baseOffset > offset) await rewriteSegment(segment, options)
    }
    for (const name of names) if (offsetInName(name, FAILED_SYNC_SUFFIX) !== null) disk.remove(`${directory}/${name}`)
    await syncs.syncNames(directory)
  } catch (error) {
    for (const segment of segments) segment.close()
    throw error
  }
}

async function rewriteSegment(segment: Segment, options: RewriteOptions): Promise<void> {
  const { offset, settings } = options
  segment.pin()
  try {
    await segment.load(settings.indexIntervalBytes)
    for (let position = segment.offsetIndex.lookup(offset); position < segment.bytes; )
      position += await rewritePiece(segment, position)
    await syncOrNote(segment.file, options)
  } finally {
    segment.unpin()
  }
}

async function rewritePiece({ file, bytes }: Segment, position: number): Promise<number> {
  const piece = Buffer.allocUnsafe(Math.min(COPY_BYTES_MAX, bytes - position))
  const read = await file.read(piece, position)
  file.write(piece.subarray(0, read), position)
  // The file is shorter than expected. The next reader of these bytes reports that.
  return read === 0 ? bytes - position : read
}
