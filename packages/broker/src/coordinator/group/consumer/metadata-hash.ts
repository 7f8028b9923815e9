/**
 * A hash of the topic metadata that an assignment depends on: which topics exist, their ids and their partition counts.
 * A group stores the hash with its epoch, so that a new coordinator can detect whether the topics have changed.
 */
import type { MetadataImage } from '@ottla/metadata'

/** The hash of an empty set of topics. */
export const NO_TOPICS_HASH = 0n

/** Hashes the metadata of the named topics. The order of the names does not affect the result. */
export function metadataHashOf(names: Iterable<string>, image: MetadataImage): bigint {
  let high = 0
  let low = 0
  for (const name of names) {
    const topic = image.topicsByName.get(name)
    if (topic === undefined) continue
    const fingerprint = `${topic.id}/${topic.partitions.length}`
    high = (high + hash32(fingerprint, SEED_HIGH)) | 0
    low = (low + hash32(fingerprint, SEED_LOW)) | 0
  }
  return BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low >>> 0))
}

const SEED_HIGH = 0x811c9dc5
const SEED_LOW = 0x2545f491

/** Computes FNV-1a with a final mixing step, which is needed because the caller adds the hashes together. */
function hash32(text: string, seed: number): number {
  let hash = seed
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}
