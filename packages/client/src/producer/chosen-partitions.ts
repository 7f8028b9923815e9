/** The producer's `partitioner` option: a custom function, or the legacy kafkajs partitioner. */
import type { RecordBytes } from '@ottla/protocol/records'
import type { ProducerRecord } from './producer-record.ts'

/**
 * Returns the partition for a record without an explicit partition, or null to use the default partitioner. Called for
 * each such record, so it must be fast.
 */
export type ChoosePartition = (
  record: ProducerRecord,
  topic: { readonly name: string; readonly partitionCount: number },
) => number | null

/** `kafkajs-legacy` partitions keyed records like kafkajs 1 and its `LegacyPartitioner`. */
export type PartitionerOption = ChoosePartition | 'kafkajs-legacy'

const SEED = 0x9747b28c
const MULTIPLIER = 0x5bd1e995
const SHIFT = 24

/** Throws TypeError if the option is invalid, since JavaScript callers are not type-checked. */
export function partitionChooser(option: PartitionerOption | undefined): ChoosePartition | null {
  if (option === undefined) return null
  if (option === 'kafkajs-legacy') return byLegacyHash
  if (typeof option === 'function') return option
  throw new TypeError(
    "The partitioner option must be a function (record, { name, partitionCount }) or 'kafkajs-legacy'",
  )
}

const byLegacyHash: ChoosePartition = ({ key = null }, { partitionCount }) =>
  key === null ? null : legacyPartitionForKey(key, partitionCount)

export function legacyPartitionForKey(key: RecordBytes, partitionCount: number): number {
  return (legacyHash(key) & 0x7fffffff) % partitionCount
}

/**
 * Computes the murmur2 hash with the bugs of kafkajs 1, which multiplied floating-point numbers, losing the lowest bits
 * of large products, and read the bytes after the last whole word twice.
 */
function legacyHash(key: RecordBytes): number {
  const bytes = typeof key === 'string' ? Buffer.from(key) : key
  let hash = SEED ^ bytes.length
  for (let at = 0; at < bytes.length; at += 4) {
    const word = wordAt(bytes, at) * MULTIPLIER
    hash = (hash * MULTIPLIER) ^ ((word ^ (word >>> SHIFT)) * MULTIPLIER)
  }
  if (bytes.length % 4 > 0) hash = (hash ^ wordAt(bytes, bytes.length & ~3)) * MULTIPLIER
  const mixed = (hash ^ (hash >>> 13)) * MULTIPLIER
  return mixed ^ (mixed >>> 15)
}

/** Reads four bytes in little-endian order. Bytes beyond the end are treated as 0. */
function wordAt(bytes: Uint8Array, at: number): number {
  const byte = (index: number): number => bytes[at + index] ?? 0
  return byte(0) | (byte(1) << 8) | (byte(2) << 16) | (byte(3) << 24)
}
