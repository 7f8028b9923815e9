/** Checks free disk space for workloads that write a lot of data. */
import type { Surroundings } from './row.ts'

/**
 * The disk space that records need, as a multiple of their size, to allow for headers, indexes and new records. `RESERVED_BYTES` is the
 * space that must always stay free.
 */
const SPACE_FACTOR = 1.5
const RESERVED_BYTES = 5e9
const GIGABYTE = 1e9

/** Returns why the disk cannot hold this many bytes of records, or null if it can. */
export function diskSpaceProblem({ ports, directory }: Surroundings, bytes: number): string | null {
  const { usableBytes } = ports.disk.space(directory)
  const neededBytes = bytes * SPACE_FACTOR + RESERVED_BYTES
  if (usableBytes >= neededBytes) return null
  return `it needs ${toGigabytes(neededBytes)} GB of disk, there are ${toGigabytes(usableBytes)} GB`
}

function toGigabytes(bytes: number): string {
  return (bytes / GIGABYTE).toFixed(1)
}
