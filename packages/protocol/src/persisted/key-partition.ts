/** Maps a group id or a transactional id to a partition of the coordinator's topic, in the same way as Kafka. */
import { assert } from '@ottla/base'

const INT32_MIN = -2147483648

/**
 * The absolute value of Java's `String.hashCode`, which uses UTF-16 units, modulo the partition count. The smallest
 * int32 has no absolute value and is treated as 0.
 */
export function partitionOfKey(key: string, partitionCount: number): number {
  assert(partitionCount > 0, 'The partition count must be positive')
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0
  return hash === INT32_MIN ? 0 : Math.abs(hash) % partitionCount
}
