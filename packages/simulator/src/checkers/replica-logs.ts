/** Reads and compares the on-disk logs of all replicas, byte by byte, after all brokers have stopped. */
import type { Disk } from '@ottla/base/disk'
import { LOSS_REASONS, TRUNCATED_NAME } from '@ottla/broker/testing/internals.ts'
import { FetchedBatch } from '@ottla/client/consumer'
import { ZERO_UUID } from '@ottla/protocol'
import { batchBaseOffset, batchesIn, batchLastOffset, checkCrc } from '@ottla/protocol/records'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from '../machine.ts'
import { nameOf, type Seen, seenOf, type TopicPartition } from '../workloads/workload.ts'

export interface ReplicaLog {
  readonly brokerId: number
  readonly bytes: Buffer
}

const LOG_DIRECTORIES = [DATA_DIRECTORY, SECOND_DIRECTORY]

/** Returns the directory of the partition, or undefined if the broker has no replica of it. */
export function partitionDirectory(disk: Disk, topicPartition: TopicPartition): string | undefined {
  return LOG_DIRECTORIES.map((path) => `${path}/${nameOf(topicPartition)}`).find((path) => disk.exists(path))
}

/** The names of the partition directories, excluding those that are being deleted. */
export function partitionDirectoryNames(disk: Disk): string[] {
  const entries = LOG_DIRECTORIES.filter((path) => disk.exists(path)).flatMap((path) => disk.list(path))
  return entries.filter(({ name, isDirectory }) => isDirectory && /-\d+$/.test(name)).map(({ name }) => name)
}

export function replicaLog(disk: Disk, brokerId: number, topicPartition: TopicPartition): ReplicaLog {
  const directory = partitionDirectory(disk, topicPartition)
  const paths = directory === undefined ? [] : logPaths(disk, directory)
  return { brokerId, bytes: Buffer.concat(paths.map((path) => disk.readFile(path))) }
}

/**
 * The offsets of the records in the segments that a running broker serves. While compacted segments are being renamed,
 * the segments that they replace are already excluded.
 */
export function storedOffsets(disk: Disk, topicPartition: TopicPartition): Set<number> {
  const directory = partitionDirectory(disk, topicPartition)
  const names = directory === undefined ? [] : disk.list(directory).map(({ name }) => name)
  const offsets = new Set<number>()
  for (const name of names.filter((name) => /\.log(\.swap)?$/.test(name))) {
    const log = { brokerId: -1, bytes: disk.readFile(`${directory}/${name}`) }
    for (const { offset } of recordsIn(log, { ...topicPartition, isWhole: false }).records) offsets.add(offset)
  }
  return offsets
}

/** Returns the records that the broker saved to separate files before it truncated its log. */
export function savedRecords(disk: Disk, topicPartition: TopicPartition): Seen[] {
  const directories = LOG_DIRECTORIES.flatMap((path) =>
    LOSS_REASONS.map((reason) => `${path}/${TRUNCATED_NAME}/${reason}/${nameOf(topicPartition)}`),
  )
  const paths = directories.filter((path) => disk.exists(path)).flatMap((path) => logPaths(disk, path))
  return paths.flatMap((path) => recordsIn({ brokerId: -1, bytes: disk.readFile(path) }, topicPartition).records)
}

/**
 * Returns the directories of partitions whose checkpoint indicates durable records. The broker detects the loss of such
 * a directory at startup.
 */
export function checkpointedDirectories(disk: Disk): string[] {
  return LOG_DIRECTORIES.flatMap((path) => {
    const checkpoint = `${path}/recovery-point-offset-checkpoint`
    const lines = disk.exists(checkpoint) ? disk.readFile(checkpoint).toString().split('\n') : []
    const known = lines.map((line) => /^(\S+) (\d+) [1-9]\d*$/.exec(line)).filter((line) => line !== null)
    return known.map(([, topic, index]) => `${path}/${topic}-${index}`).filter((directory) => disk.exists(directory))
  })
}

export interface LogFile {
  readonly path: string
  readonly bytes: Buffer
}

/** Returns all files that contain record batches. */
export function logFilesOf(disk: Disk): LogFile[] {
  return logFilePaths(disk).map((path) => ({ path, bytes: disk.readFile(path) }))
}

export function logFilePaths(disk: Disk): string[] {
  return LOG_DIRECTORIES.filter((path) => disk.exists(path)).flatMap((path) => {
    const directories = disk.list(path).filter(({ isDirectory }) => isDirectory)
    return directories.flatMap(({ name }) => logPaths(disk, `${path}/${name}`))
  })
}

export function logPaths(disk: Disk, directory: string): string[] {
  const names = disk.list(directory).map(({ name }) => name)
  return names.filter((name) => name.endsWith('.log')).map((name) => `${directory}/${name}`)
}

/**
 * The records of a log, and the first error in its batches. A compacted log may have gaps, and a log with deleted
 * records may begin at any offset.
 */
export function recordsIn(
  { bytes }: ReplicaLog,
  { topic, partition, isWhole = true }: TopicPartition & { isWhole?: boolean },
): { records: Seen[]; wrong: string | null } {
  const records: Seen[] = []
  let wrong: string | null = null
  let end = 0
  for (const batch of batchesIn(bytes)) {
    const fromOffset = batchBaseOffset(batch, 0)
    const isDamaged = !checkCrc(batch, 0)
    if (isDamaged || (isWhole ? fromOffset !== end : fromOffset < end))
      wrong ??= `the batch at offset ${fromOffset} does not follow offset ${end}, or is damaged`
    end = batchLastOffset(batch, 0) + 1
    // The records of a damaged batch cannot be decoded.
    if (isDamaged) continue
    const options = {
      topic,
      topicId: ZERO_UUID,
      partition,
      bytes: batch,
      fromOffset,
      untilOffset: end,
      highWatermark: end,
    }
    for (const record of new FetchedBatch(options).records()) records.push(seenOf(record))
  }
  return { records, wrong }
}

/** Describes the first difference between two logs; null if they are equal. */
export function difference(left: ReplicaLog, right: ReplicaLog): string | null {
  if (left.bytes.equals(right.bytes)) return null
  const names = `brokers ${left.brokerId} and ${right.brokerId}`
  const [ours, theirs] = [[...batchesIn(left.bytes)], [...batchesIn(right.bytes)]]
  const at = ours.findIndex((batch, i) => theirs[i] === undefined || !batch.equals(theirs[i]))
  const first = at < 0 ? theirs[ours.length] : ours[at]
  return `${names} differ from offset ${first === undefined ? 'beyond the last batch' : batchBaseOffset(first, 0)} on`
}
