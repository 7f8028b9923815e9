/** Defines how the bucket commands access an object store, and the read helpers that they share. */

import type { Random } from '@ottla/base'
import type { ObjectEntry, ObjectStore } from '@ottla/base/objects'
import type { Clock, Timers } from '@ottla/base/time'
import { ManifestObjects } from '@ottla/storage/remote'

export interface BucketAccess {
  readonly store: ObjectStore
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly signal: AbortSignal
}

/** Thrown if the requested operation is not possible with the objects in the store. */
export class BucketError extends Error {
  override readonly name = 'BucketError'
}

/** Lists all objects under the prefix, keyed by the object key without the prefix. */
export async function objectsIn({ store, signal }: BucketAccess, prefix: string): Promise<Map<string, ObjectEntry>> {
  const objects = new Map<string, ObjectEntry>()
  for (let after = prefix; ;) {
    signal.throwIfAborted()
    const page = await store.list(prefix, { after, signal })
    if (page.length === 0) return objects
    for (const entry of page) objects.set(entry.key.slice(prefix.length), entry)
    after = page.at(-1)!.key
  }
}

/** Wraps an object so that it can be read like a file. */
export function objectFile({ store, signal }: BucketAccess, key: string) {
  return {
    async read(into: Uint8Array, position: number): Promise<number> {
      signal.throwIfAborted()
      if (into.length === 0) return 0
      const { content } = await store.get(key, { position, bytesMax: into.length, signal })
      into.set(content)
      return content.length
    },
  }
}

export async function objectPart(
  access: BucketAccess,
  { key, position, bytes }: { readonly key: string; readonly position: number; readonly bytes: number },
): Promise<Buffer> {
  const into = Buffer.alloc(bytes)
  return into.subarray(0, await objectFile(access, key).read(into, position))
}

/**
 * Returns the manifest accessor for a partition. It creates no new manifest pages, so that every release can read the
 * manifest. The leader adds pages when it next writes the manifest.
 */
export function manifestsIn(access: BucketAccess, prefix: string): ManifestObjects {
  const segmentsPerPage = (): number => Number.POSITIVE_INFINITY
  return new ManifestObjects({ ...access, keyOf: (name) => prefix + name, segmentsPerPage })
}
