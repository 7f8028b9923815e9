/** Validates the replica list that a client specifies for a new topic, for added partitions, or for a reassignment. */

import type { MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { isCordoned } from './cordoned-brokers.ts'

/**
 * Throws INVALID_REPLICA_ASSIGNMENT unless the list is a non-empty set of registered brokers. `added` are the replicas
 * that are new to the partition: their brokers must not be cordoned.
 */
export function checkManualAssignment(
  image: MetadataImage,
  replicas: readonly number[],
  { added }: { added: readonly number[] },
): void {
  if (replicas.length === 0) throw badAssignment('The manual partition assignment includes an empty replica list.')
  const unknown = replicas.find((id) => !image.brokers.has(id))
  if (unknown !== undefined) {
    throw badAssignment(`The manual partition assignment includes broker ${unknown}, but no such broker is registered.`)
  }
  const cordoned = added.find((id) => isCordoned(image, id))
  if (cordoned !== undefined) {
    const reason = 'but all of its log directories are cordoned'
    throw badAssignment(`The manual partition assignment includes broker ${cordoned}, ${reason}.`)
  }
  if (new Set(replicas).size === replicas.length) return
  throw badAssignment('The manual partition assignment includes a broker more than once.')
}

export function badAssignment(message: string): ProtocolError {
  return new ProtocolError('INVALID_REPLICA_ASSIGNMENT', message)
}
