/**
 * Owns `partition.metadata`, which holds the id of the topic to which a partition's directory belongs. It prevents a
 * new topic from inheriting the records of a deleted topic of the same name.
 *
 * Text: `version: 0`, newline, `topic_id: ` and the topic id in 22 characters of base64url, without a trailing newline.
 * Crash rule: the file is durable before the first record. If the file is empty or all zeros, the machine crashed
 * during the write, and the directory has no acknowledged records. The file is replaced atomically.
 */
import type { Disk } from '@ottla/base/disk'

export const PARTITION_METADATA_NAME = 'partition.metadata'

const FORM = /^version: 0\ntopic_id: ([A-Za-z0-9_-]{22})\n?$/

export class PartitionMetadataError extends Error {
  override readonly name = 'PartitionMetadataError'
}

/**
 * Returns the topic id, or null if the file is missing or was never completed. Throws PartitionMetadataError if it is
 * malformed.
 */
export function readPartitionMetadata(disk: Disk, directory: string): string | null {
  const path = `${directory}/${PARTITION_METADATA_NAME}`
  if (!disk.exists(path)) return null
  const bytes = disk.readFile(path)
  if (bytes.every((byte) => byte === 0)) return null
  const match = FORM.exec(bytes.toString())
  if (match === null) throw new PartitionMetadataError(`Cannot read "${path}": expected version 0 and a topic id`)
  return match[1]!
}

/** Writes the file for a new log without an fsync. The log makes the file durable together with its first record. */
export function beginPartitionMetadata(disk: Disk, directory: string, topicId: string): void {
  const file = disk.open(`${directory}/${PARTITION_METADATA_NAME}`, { create: true })
  try {
    file.write(contentOf(topicId), 0)
  } finally {
    file.close()
  }
}

function contentOf(topicId: string): Buffer {
  return Buffer.from(`version: 0\ntopic_id: ${topicId}`)
}
