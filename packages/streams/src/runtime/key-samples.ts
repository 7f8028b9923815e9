/**
 * Detects that a key format has begun to produce other bytes, as a registry format does with a new schema, which moves
 * keys away from their state. The catalog keeps one key of each such state, with a digest of its bytes, and each start
 * encodes that key again.
 */
import { createHash } from 'node:crypto'
import { SchemaRegistryError } from '@ottla/client/errors'
import { keyId, keyOf } from '../encoding/keys.ts'
import type { StoreDefinition } from '../topology.ts'
import { type Catalog, COMMITTED, type KeySample } from './catalog.ts'

export interface ChangedKey {
  readonly name: string
  /** The topic whose key format partitions the state. */
  readonly topic: string
  readonly digest: string
}

type Topics = ReadonlyMap<string, { readonly topicId: string }>

export function samplesIn(catalog: Catalog): Readonly<Record<string, KeySample>> {
  const entry = catalog.get(COMMITTED)
  return (entry?.type === 'committed' ? entry.keySamples : undefined) ?? {}
}

/** A sample does not outlive the reset of its state. */
export function sampleName({ changelogTopic }: StoreDefinition, topics: Topics): string {
  return `${topics.get(changelogTopic)?.topicId} ${changelogTopic}`
}

export async function sampleOf(store: StoreDefinition, key: unknown): Promise<KeySample> {
  try {
    const bytes = await store.keyFormat!.encode(key)
    return [keyId(key), createHash('sha256').update(bytes).digest('base64')]
  } catch (error) {
    if (error instanceof SchemaRegistryError) throw error
    return [keyId(key), 'not encodable']
  }
}

/** Returns the stores whose keys have changed, and the names of the stores that have no valid sample. */
export async function checkSamples(
  stores: readonly StoreDefinition[],
  { catalog, topics }: { catalog: Catalog; topics: Topics },
): Promise<{ rekeyed: ChangedKey[]; unsampled: Set<string> }> {
  const rekeyed: ChangedKey[] = []
  const unsampled = new Set<string>()
  for (const store of stores) {
    const { name, keyFormat } = store
    if (keyFormat === undefined) continue
    const sample = samplesIn(catalog)[sampleName(store, topics)]
    const [, digest] = sample === undefined ? [] : await sampleOf(store, keyOf(sample[0]))
    if (digest !== undefined && digest === sample![1]) continue
    unsampled.add(name)
    if (digest !== undefined) rekeyed.push({ name, topic: keyFormat.topic, digest })
  }
  return { rekeyed, unsampled }
}
