/**
 * Completes or rolls back operations that a crash interrupted, before a log is opened. The file names in the
 * partition's directory determine what to do:
 *
 * 1. `.deleted`: the file was being removed. Remove it in the background, because there may be thousands of large
 *    files.
 * 2. `.cleaned`: a compaction was still writing. The original segments are complete, so remove this file.
 * 3. `.swap`: a compaction had finished and was replacing the original segments, some of which may be gone. Complete
 *    the replacement. Exception: a `.cleaned` file with the same or a lower offset shows that the compaction had not
 *    finished, because Apache Kafka renames the segments of a split in reverse order. In that case remove the `.swap`
 *    files too, unless the originals are gone, which means that the `.cleaned` file belongs to a later compaction.
 * 4. A `.swap` index whose segment already has its final name: rename the index too.
 * 5. `.tmp`: a new version of a checkpoint was being written. The checkpoint itself is complete, so remove this file.
 * 6. An index without its segment: the segment was removed, but not yet the index. `removeOrphans` removes the index,
 *    unless the segment is missing and may return.
 */
import type { Disk, SyncQueue } from '@ottla/base/disk'
import { batchLastOffset } from '@ottla/protocol/records'
import type { DelayedRemovals } from '../files/delayed-removals.ts'
import {
  CHECKSUMS_SUFFIX,
  CLEANED_SUFFIX,
  DELETED_SUFFIX,
  fileName,
  fileNamesIn,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetInName,
  SWAP_SUFFIX,
  segmentOffsetsIn,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import type { OffsetRange } from '../files/segment-markers.ts'
import { scanBatches } from '../segment/batch-scan.ts'

const INDEX_SUFFIXES = [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, CHECKSUMS_SUFFIX]
/**
 * The `.log` file is handled last, because the next recovery can redo the changes to the index files as long as that
 * file has its old name.
 */
const SEGMENT_SUFFIXES = [...INDEX_SUFFIXES, LOG_SUFFIX]

interface DirectoryOfLog {
  readonly disk: Disk
  readonly directory: string
  readonly removals: Pick<DelayedRemovals, 'remove'>
  readonly syncs: SyncQueue
}

/** `names` lists the files in the directory. Returns the names after the changes. */
export async function finishInterruptedOperations(
  options: DirectoryOfLog,
  names: readonly string[],
): Promise<readonly string[]> {
  const { disk, directory, removals } = options
  if (names.every((name) => !isLeftover(name))) return names
  removals.remove(names.filter((name) => name.endsWith(DELETED_SUFFIX)).map((name) => `${directory}/${name}`))
  const unfinished = await unfinishedSwaps(disk, directory, names)
  const swaps = names.filter((name) => name.endsWith(SWAP_SUFFIX))
  for (const name of swaps) if (unfinished.has(offsetOf(name))) disk.remove(`${directory}/${name}`)
  // Fsync the directory first, because the next steps rely on renames that a killed process may not have made durable.
  if (swaps.length > 0) await options.syncs.syncNames(directory)
  for (const name of names) {
    if (name.endsWith(CLEANED_SUFFIX) || name.endsWith('.tmp')) disk.remove(`${directory}/${name}`)
  }
  for (const name of fileNamesIn(disk, directory)) {
    const base = name.endsWith(SWAP_SUFFIX) ? offsetInName(name.slice(0, -SWAP_SUFFIX.length), LOG_SUFFIX) : null
    if (base !== null) await finishSwap(options, base)
  }
  for (const name of fileNamesIn(disk, directory)) {
    if (name.endsWith(SWAP_SUFFIX))
      disk.rename(`${directory}/${name}`, `${directory}/${name.slice(0, -SWAP_SUFFIX.length)}`)
  }
  return fileNamesIn(disk, directory)
}

/** The offsets of `.swap` files whose compaction had not replaced any segment yet. */
async function unfinishedSwaps(disk: Disk, directory: string, names: readonly string[]): Promise<Set<number>> {
  const cleanedMin = Math.min(...names.filter((name) => name.endsWith(CLEANED_SUFFIX)).map(offsetOf))
  const bases = new Set(names.filter((name) => name.endsWith(SWAP_SUFFIX)).map(offsetOf))
  const unfinished = new Set<number>()
  for (const base of bases) {
    if (base < cleanedMin) continue
    const segmentName = fileName(base, LOG_SUFFIX)
    // A `.swap` index without a `.swap` log file belongs to a segment that has either been renamed already, or is still
    // `.cleaned`.
    const isUnfinished = names.includes(segmentName + SWAP_SUFFIX)
      ? await originalSegmentsExist(disk, directory, { base, names })
      : names.includes(segmentName + CLEANED_SUFFIX)
    if (isUnfinished) unfinished.add(base)
  }
  return unfinished
}

/**
 * The original segments are either all present or all gone, because no compaction starts before the renames of the
 * previous compaction are durable.
 */
async function originalSegmentsExist(
  disk: Disk,
  directory: string,
  { base, names }: { readonly base: number; readonly names: readonly string[] },
): Promise<boolean> {
  const lastOffset = await lastOffsetOf(disk, `${directory}/${fileName(base, LOG_SUFFIX)}${SWAP_SUFFIX}`)
  const original = segmentOffsetsIn(names).findLast((offset) => offset <= Math.max(base, lastOffset))
  if (original === undefined) return false
  return (await lastOffsetOf(disk, `${directory}/${fileName(original, LOG_SUFFIX)}`)) >= lastOffset
}

async function finishSwap({ disk, directory, syncs }: DirectoryOfLog, base: number): Promise<void> {
  const lastOffset = await lastOffsetOf(disk, `${directory}/${fileName(base, LOG_SUFFIX)}${SWAP_SUFFIX}`)
  for (const replaced of segmentOffsetsIn(fileNamesIn(disk, directory))) {
    if (replaced > base && replaced <= lastOffset) removeSegment(disk, directory, replaced)
  }
  // Fsync the removals before the renames, so that an old segment never coexists with its replacement after a crash.
  await syncs.syncNames(directory)
  for (const suffix of SEGMENT_SUFFIXES) {
    const path = `${directory}/${fileName(base, suffix)}`
    if (disk.exists(path + SWAP_SUFFIX)) disk.rename(path + SWAP_SUFFIX, path)
  }
}

async function lastOffsetOf(disk: Disk, path: string): Promise<number> {
  const file = disk.open(path, { readOnly: true })
  try {
    let lastOffset = -1
    await scanBatches(file, { from: 0, to: file.size(), depth: 'headers' }, (buffer, at) => {
      lastOffset = batchLastOffset(buffer, at)
      return true
    })
    return lastOffset
  } finally {
    file.close()
  }
}

/** Returns the remaining names, or `names` itself if nothing was removed. */
export function removeOrphans(
  { disk, directory }: Pick<DirectoryOfLog, 'disk' | 'directory'>,
  { names, missing }: { readonly names: readonly string[]; readonly missing: readonly OffsetRange[] },
): readonly string[] {
  const isMissing = (offset: number): boolean => missing.some(({ from, to }) => from <= offset && offset < to)
  const orphans = orphansIn(names).filter((name) => !isMissing(offsetOf(name)))
  for (const name of orphans) disk.remove(`${directory}/${name}`)
  return orphans.length === 0 ? names : fileNamesIn(disk, directory)
}

/** Returns the index files whose segment does not exist. */
function orphansIn(names: readonly string[]): string[] {
  const segments = new Set(names.map((name) => offsetInName(name, LOG_SUFFIX)))
  return names.filter((name) =>
    INDEX_SUFFIXES.some((suffix) => {
      const offset = offsetInName(name, suffix)
      return offset !== null && !segments.has(offset)
    }),
  )
}

function isLeftover(name: string): boolean {
  return [DELETED_SUFFIX, CLEANED_SUFFIX, SWAP_SUFFIX, '.tmp'].some((suffix) => name.endsWith(suffix))
}

function removeSegment(disk: Disk, directory: string, base: number): void {
  for (const suffix of SEGMENT_SUFFIXES) {
    const path = `${directory}/${fileName(base, suffix)}`
    if (disk.exists(path)) disk.remove(path)
  }
}

function offsetOf(name: string): number {
  return Number.parseInt(name, 10)
}
