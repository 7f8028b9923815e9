/**
 * Owns the empty files `.ottla_segment_<base>_<end>` in a partition's directory. Each says that the log has a sealed
 * segment at `base`, and that the next one begins at `end`. The marker of a gap names only its last offset as `base`,
 * so it fits no segment that returns later.
 *
 * Crash rule: a marker is created only when both segments are durable, and it is durably removed before a truncation.
 * It needs no fsync of its own, because recovery reads the end of a segment that has none.
 */
import { type Disk, DiskError } from '@ottla/base/disk'

export const SEGMENT_MARKER_PREFIX = '.ottla_segment_'
const NAME = /^\.ottla_segment_(\d+)_(\d+)$/

/** The offsets from `from` up to, but not including, `to`. */
export interface OffsetRange {
  readonly from: number
  readonly to: number
}

/** Offsets whose segments are missing. */
export interface Gap extends OffsetRange {
  /** The first offset of the earlier transactions whose markers may be in the gap, if there are any. */
  readonly undecidedFrom?: number | undefined
}

interface DirectoryOfLog {
  readonly disk: Disk
  readonly directory: string
}

export function segmentMarkersIn(names: readonly string[]): OffsetRange[] {
  return names.flatMap((name) => {
    const match = NAME.exec(name)
    return match === null ? [] : [{ from: Number(match[1]), to: Number(match[2]) }]
  })
}

/** The name of the marker between the adjacent segments with these base offsets. */
export function segmentMarkerName({ from, to }: OffsetRange, missing: readonly OffsetRange[] = []): string {
  return `${SEGMENT_MARKER_PREFIX}${missing.some((gap) => gap.to === to) ? to - 1 : from}_${to}`
}

export function createMarker({ disk, directory }: DirectoryOfLog, name: string): void {
  try {
    disk.open(`${directory}/${name}`, { create: true }).close()
  } catch (error) {
    // A log works without its markers, and a full disk must not stop its retention.
    if (!(error instanceof DiskError)) throw error
  }
}

/** Returns whether there was such a marker. Throws DiskError. */
export function removeMarker({ disk, directory }: DirectoryOfLog, name: string): boolean {
  const isThere = disk.exists(`${directory}/${name}`)
  if (isThere) disk.remove(`${directory}/${name}`)
  return isThere
}
