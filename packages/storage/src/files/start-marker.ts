/**
 * Owns the empty file `.ottla_start_<offset>` in a partition's directory, which distinguishes segments that the log has
 * deleted from segments that are missing. A log gets it with its second segment. It is moved by a rename, so retention
 * needs no free space.
 *
 * Crash rule: the marker moves durably past the oldest segment before that is renamed to `.deleted`. So if the first
 * segment begins after both the marker and the checkpointed log start offset, the log has lost segments.
 */
import type { Disk } from '@ottla/base/disk'
import { fileNamesIn } from './file-names.ts'
import { createMarker } from './segment-markers.ts'

export const START_MARKER_PREFIX = '.ottla_start_'
const NAME = /^\.ottla_start_(\d+)$/

interface DirectoryOfLog {
  readonly disk: Disk
  readonly directory: string
}

/** Returns the offset of the marker among these file names, or null. A crash during a rename may leave two. */
export function markedStartIn(names: readonly string[]): number | null {
  const offsets = markersIn(names)
  return offsets.length === 0 ? null : Math.max(...offsets)
}

/** Creates the marker unless there is one, which a deletion in progress may have moved ahead. Throws DiskError. */
export function beginStartMarker(log: DirectoryOfLog, offset: number): void {
  if (storedMarkers(log, offset).length === 0) create(log, offset)
}

/**
 * Moves or creates the marker. `from` is where it probably is, which saves a listing. The change is durable once the
 * directory is fsynced. Throws DiskError.
 */
export function moveStartMarker(log: DirectoryOfLog, { from, to }: { from?: number; to: number }): void {
  const [first, ...others] = storedMarkers(log, from)
  for (const offset of others) log.disk.remove(pathOf(log, offset))
  if (first === undefined) create(log, to)
  else if (first !== to) log.disk.rename(pathOf(log, first), pathOf(log, to))
}

function storedMarkers(log: DirectoryOfLog, likelyOffset: number | undefined): number[] {
  if (likelyOffset !== undefined && log.disk.exists(pathOf(log, likelyOffset))) return [likelyOffset]
  return markersIn(fileNamesIn(log.disk, log.directory))
}

function markersIn(names: readonly string[]): number[] {
  return names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number)
}

function create(log: DirectoryOfLog, offset: number): void {
  createMarker(log, `${START_MARKER_PREFIX}${offset}`)
}

function pathOf({ directory }: DirectoryOfLog, offset: number): string {
  return `${directory}/${START_MARKER_PREFIX}${offset}`
}
