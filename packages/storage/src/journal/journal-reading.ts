/**
 * Reads the groups of journal files in bounded memory, and detects lost groups. A read error is never mistaken for
 * missing data.
 */
import type { Disk, DiskFile } from '@ottla/base/disk'
import {
  BLOCK_BYTES,
  type Entry,
  groupBytesOf,
  type JournalFileName,
  paddedBytes,
  parseGroup,
} from './journal-format.ts'

/** The number of bytes that are read and verified in one event loop iteration, unless a single group is larger. */
const PIECE_BYTES = 256 * 1024

export interface ReadableFile extends JournalFileName {
  readonly path: string
}

export interface Group<File> {
  readonly file: File
  readonly position: number
  /** The size of the group, including padding. */
  readonly bytes: number
  readonly number: number
  readonly entries: readonly Entry[]
  /** Whether durable groups are missing before this group. */
  readonly followsDamage: boolean
}

/** Yields the valid groups of the files, which must be in ascending order. Rejects with DiskError. */
export async function* readGroups<File extends ReadableFile>(
  disk: Disk,
  files: readonly File[],
): AsyncGenerator<Group<File>> {
  let nextNumber = Number.POSITIVE_INFINITY
  for (const [index, file] of files.entries()) {
    // Files are removed in any order, so group numbers are expected to be consecutive only across consecutively
    // numbered files.
    if (files[index - 1]?.number !== file.number - 1) nextNumber = Number.POSITIVE_INFINITY
    const opened = disk.open(file.path, { readOnly: true })
    try {
      let end = 0
      for await (const group of validGroups(opened, file.key)) {
        yield { ...group, file, followsDamage: group.position > end || group.number > nextNumber }
        end = group.position + group.bytes
        nextNumber = group.number + 1
      }
    } finally {
      opened.close()
    }
  }
}

async function* validGroups(file: DiskFile, key: Buffer) {
  const size = file.size()
  /** The read-ahead buffer: the bytes read so far from `position` on. */
  let ahead: Buffer = Buffer.alloc(0)
  for (let position = 0; position < size;) {
    if (ahead.length === 0) ahead = await read(file, position, PIECE_BYTES)
    const groupBytes = groupBytesOf(ahead, key)
    const fits = groupBytes > 0 && position + groupBytes <= size
    if (fits && groupBytes > ahead.length) ahead = await read(file, position, paddedBytes(groupBytes))
    const group = fits ? parseGroup(ahead.subarray(0, groupBytes)) : null
    const bytes = group === null ? BLOCK_BYTES : paddedBytes(groupBytes)
    if (group !== null) yield { ...group, position, bytes }
    position += bytes
    ahead = ahead.subarray(bytes)
  }
}

async function read(file: DiskFile, position: number, bytes: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafeSlow(bytes)
  return buffer.subarray(0, await file.read(buffer, position))
}
