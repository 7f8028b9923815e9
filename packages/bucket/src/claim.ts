/** Moves a cluster's objects to another history of its metadata, after a restore, or gives a cluster an empty store. */
import { randomUuid } from '@ottla/base'
import { type OwnerPosition, readOwner, writeOwner } from '@ottla/storage/remote'
import { type BucketAccess, BucketError } from './access.ts'

/** A broker takes over an object without a position when it has expired. */
const EXPIRY_MS = 1000

/**
 * Makes the cluster whose history contains `position` the owner. Any other cluster with this id stops writing at its
 * next check. Rejects with BucketError or ObjectStoreError.
 */
export async function claimBucket(
  { store, random }: BucketAccess,
  { clusterId, position }: { readonly clusterId: string; readonly position: OwnerPosition | null },
): Promise<void> {
  const before = await readOwner(store, clusterId)
  if (before === null)
    throw new BucketError(
      `Cluster ${clusterId} has never written to this object store. Check the bucket and its prefix`,
    )
  const owner = { write: `${randomUuid(random)}.1`, durationMs: EXPIRY_MS, members: [], position }
  await writeOwner(store, { clusterId, owner, before })
}

/**
 * Writes the cluster's first owner object, by which its brokers recognize the store. Rejects with BucketError or
 * ObjectStoreError.
 */
export async function initializeBucket({ store, random }: BucketAccess, clusterId: string): Promise<void> {
  if ((await readOwner(store, clusterId)) !== null)
    throw new BucketError(`This object store is already initialized for cluster ${clusterId}. Nothing was changed`)
  const owner = { write: `${randomUuid(random)}.1`, durationMs: EXPIRY_MS, members: [], position: null }
  await writeOwner(store, { clusterId, owner, before: null })
}
