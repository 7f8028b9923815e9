/** Finds the shared objects that the diskless logs of a log directory reference. It is read-only, and takes no lock. */
import { type Disk, DiskError, type DiskFile } from '@ottla/base/disk'
import { batchBaseOffset, batchLastOffset, checkCrc } from '@ottla/protocol/records'
import { readPartitionMetadata } from '../files/partition-metadata.ts'
import { isReference, locationOf, type SharedObject } from '../segment/diskless-reference.ts'
import { partsOf } from './dump-segment.ts'

export interface LocalLog {
  readonly path: string
  readonly topicId: string
  readonly partition: number
}

/** Consecutive references to one object. */
export interface ReferencedRange {
  readonly object: SharedObject
  readonly startOffset: number
  endOffset: number
}

/**
 * Returns the logs in a log directory, except those that are being moved or deleted. Throws DiskError and
 * PartitionMetadataError.
 */
export function logsIn(disk: Disk, directory: string): LocalLog[] {
  return disk.list(directory).flatMap(({ name, isDirectory }) => {
    const [path, index] = [`${directory}/${name}`, /-(\d+)$/.exec(name)?.[1]]
    const topicId = isDirectory && index !== undefined ? readPartitionMetadata(disk, path) : null
    return topicId === null ? [] : [{ path, topicId, partition: Number(index) }]
  })
}

/** Returns the references in offset order. Corrupt batches are left to `verifyPath`. Rejects with DiskError. */
export async function referencesIn(disk: Disk, { path }: LocalLog): Promise<ReferencedRange[]> {
  const ranges: ReferencedRange[] = []
  const names = disk.list(path).map(({ name }) => name)
  for (const name of names.filter((one) => /^\d{20}\.log$/.test(one)).sort()) {
    for await (const batch of batchesOf(disk, { path: `${path}/${name}`, baseOffset: Number.parseInt(name, 10) })) {
      if (!checkCrc(batch, 0) || !isReference(batch, 0)) continue
      const [{ object }, endOffset, last] = [locationOf(batch, 0), batchLastOffset(batch, 0) + 1, ranges.at(-1)]
      if (last?.object.writer === object.writer && last.object.number === object.number) last.endOffset = endOffset
      else ranges.push({ object, startOffset: batchBaseOffset(batch, 0), endOffset })
    }
  }
  return ranges
}

async function* batchesOf(
  disk: Disk,
  { path, baseOffset }: { path: string; baseOffset: number },
): AsyncGenerator<Buffer> {
  let file: DiskFile | undefined
  try {
    file = disk.open(path, { readOnly: true })
    for await (const part of partsOf(file, baseOffset, 0)) if (part.kind !== 'problem') yield part.bytes
  } catch (error) {
    // A running broker deletes the segments that it has merged.
    if (!(error instanceof DiskError) || disk.exists(path)) throw error
  } finally {
    file?.close()
  }
}
