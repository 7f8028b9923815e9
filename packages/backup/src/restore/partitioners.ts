/** Decides in which partition of the restored topic each record of a recreated topic belongs. */
import { crc32 } from 'node:zlib'
import { legacyPartitionForKey } from '@ottla/client/producer'
import { partitionForKey } from '@ottla/protocol/records'
import { type Reading, recordsFrom, type StoredLog } from './stored-log.ts'

/** The defaults of Java and kafkajs 2; of librdkafka; of Sarama; and of kafkajs 1. */
const PARTITIONERS = {
  murmur2: partitionForKey,
  crc32: (key: Buffer, count: number) => crc32(key) % count,
  fnv1a: (key: Buffer, count: number) => Math.abs(fnv1a(key)) % count,
  'kafkajs-legacy': legacyPartitionForKey,
}

export type PartitionerName = keyof typeof PARTITIONERS
export const PARTITIONER_NAMES = Object.keys(PARTITIONERS) as PartitionerName[]

/** A partitioner is judged by this many offsets at the end of each partition, because partitions may have been added. */
const SAMPLE_OFFSETS = 1000

export interface NewKey {
  readonly key: Buffer | null
  readonly partition: number
}

export interface PlacementOptions extends Reading {
  readonly topic: string
  readonly isCompacted: boolean
  readonly partitioner: PartitionerName | undefined
  /** Returns the keys of the new records. */
  readonly keys: () => AsyncIterable<NewKey>
}

export interface Placement {
  /** Throws if the record has no place. */
  partitionOf(record: NewKey): number
  /** Completes "each in …". */
  readonly description: string
}

/**
 * A key goes where the partitioner puts it that agrees with the backup's keys. If there is not exactly one, a key of
 * the backup goes to its partition there. Any other key then needs `partitioner`, unless those that agree are unanimous.
 */
export async function placementIn(logs: readonly StoredLog[], options: PlacementOptions): Promise<Placement> {
  const { topic, partitioner } = options
  const agreeing = await agreeingPartitioners(logs, options)
  const names = partitioner === undefined ? agreeing : [partitioner]
  const isExplained = names.length === 1 && agreeing.includes(names[0]!)
  const known = isExplained ? new Map<string, number>() : await knownPartitions(logs, options)
  const partitionOf = ({ key, partition }: NewKey): number => {
    if (key === null && options.isCompacted)
      throw new Error(
        `The new topic ${topic} has a record without a key, which compaction would delete. To restore beside that topic, add --as NAME`,
      )
    if (key === null) return partition % logs.length
    const found = known.get(key.toString('latin1'))
    if (found !== undefined) return found
    const [choice, ...others] = new Set(names.map((name) => PARTITIONERS[name](key, logs.length)))
    if (choice !== undefined && others.length === 0) return choice
    const reason = choice === undefined ? 'No known partitioner agrees with' : 'Several partitioners agree with'
    throw new Error(
      `${reason} the keys of ${topic} in the backup, so its new keys have no partition. Add --partitioner murmur2 (Java, Ottla, kafkajs), crc32 (librdkafka), fnv1a (Sarama) or kafkajs-legacy. To restore beside the new topic, add --as NAME`,
    )
  }
  return { partitionOf, description: `its key's partition${isExplained ? ` (${names[0]})` : ''}` }
}

async function agreeingPartitioners(logs: readonly StoredLog[], reading: Reading): Promise<PartitionerName[]> {
  let names = PARTITIONER_NAMES
  for (const [partition, log] of logs.entries()) {
    for await (const { key } of recordsFrom(log, log.endOffset - SAMPLE_OFFSETS, reading)) {
      // librdkafka sends an empty key to any partition.
      if (key?.length) names = names.filter((name) => PARTITIONERS[name](key, logs.length) === partition)
    }
  }
  return names
}

/** Returns the partition of the newest record in the backup, for each new key that the backup has. */
async function knownPartitions(logs: readonly StoredLog[], options: PlacementOptions): Promise<Map<string, number>> {
  const newestMs = new Map<string, number>()
  for await (const { key } of options.keys()) if (key !== null) newestMs.set(key.toString('latin1'), -Infinity)
  const partitions = new Map<string, number>()
  if (newestMs.size === 0) return partitions
  for (const [partition, log] of logs.entries()) {
    for await (const { key, timestamp } of recordsFrom(log, log.startOffset, options)) {
      const text = key?.toString('latin1')
      if (text === undefined || !(timestamp > newestMs.get(text)!)) continue
      newestMs.set(text, timestamp)
      partitions.set(text, partition)
    }
  }
  return partitions
}

/** Returns a signed 32-bit hash. */
function fnv1a(key: Buffer): number {
  return key.reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5 | 0)
}
