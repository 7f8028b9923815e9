/**
 * Reads a partition's manifest and object listing from the object store. A running leader may change both concurrently.
 */
import { hasFailed, type ObjectEntry } from '@ottla/base/objects'
import { nextTurn } from '@ottla/base/time'
import {
  foldersIn,
  MANIFEST_BYTES_MAX,
  MANIFEST_NAME,
  type Manifest,
  ManifestError,
  objectBytes,
  parseManifest,
  type RemoteSegment,
} from '@ottla/storage/remote'
import { type BucketAccess, BucketError, manifestsIn, objectsIn } from './access.ts'
import type { StoredTopic } from './stored-topics.ts'

export interface PartitionFolder {
  readonly prefix: string
  /**
   * Null if the manifest is missing or corrupt. If only a manifest page is, this contains the start offset and the
   * newest segments, which are not stored in pages.
   */
  readonly manifest: Manifest | null
  /** If a page is missing or corrupt, the end offset of the last page. */
  readonly pagesEndOffset?: number
  /** The version of the manifest object, or null if it does not exist. */
  readonly version: string | null
  /** Why the manifest is unusable. Null if it is intact or does not exist. */
  readonly corruption: string | null
  /** Whether a leader rewrote the manifest while the objects were being listed. */
  readonly hasChanged: boolean
  /** The partition's objects, keyed by name. */
  readonly objects: ReadonlyMap<string, ObjectEntry>
}

type Topic = Pick<StoredTopic, 'clusterId' | 'topicId'>

const ATTEMPTS_MAX = 5

/**
 * Reads the partitions that have objects, in index order. A partition in the topic descriptor is read even if the
 * listing omits it, because the listing alone does not prove that it has no objects.
 */
export async function readPartitions(
  access: BucketAccess,
  { clusterId, topicId, descriptor }: Topic & Partial<Pick<StoredTopic, 'descriptor'>>,
): Promise<number[]> {
  const prefix = `${clusterId}/${topicId}/`
  const folders = await Array.fromAsync(foldersIn(access.store, prefix))
  const indexes = new Set(folders.filter((name) => /^(0|[1-9]\d{0,8})$/.test(name)).map(Number))
  for (let index = 0; index < (descriptor?.partitions ?? 0); index++) {
    if (!indexes.has(index) && (await manifestVersion(access, `${prefix}${index}/`)) !== null) indexes.add(index)
  }
  return [...indexes].sort((left, right) => left - right)
}

/** Rejects with ObjectStoreError or BucketError. */
export async function readPartition(
  access: BucketAccess,
  { clusterId, topicId, partition }: Topic & { readonly partition: number },
): Promise<PartitionFolder> {
  const prefix = `${clusterId}/${topicId}/${partition}/`
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // Read the manifest before listing the objects: a segment is uploaded before it is added to the manifest, and is
    // deleted only after it has been removed from the manifest.
    const folder = { prefix, ...(await readManifest(access, prefix)), objects: await objectsIn(access, prefix) }
    const hasChanged = (await manifestVersion(access, prefix)) !== folder.version
    const isWhole =
      folder.corruption === null && folder.manifest?.segments.every(({ name }) => folder.objects.has(name))
    if (!hasChanged || isWhole === true) return { ...folder, hasChanged }
  }
  throw new BucketError(`Cannot read "${prefix}": its manifest was modified repeatedly during the read. Retry`)
}

async function readManifest(
  access: BucketAccess,
  prefix: string,
): Promise<Pick<PartitionFolder, 'manifest' | 'pagesEndOffset' | 'version' | 'corruption'>> {
  const version = await manifestVersion(access, prefix)
  try {
    const stored = version === null ? null : await manifestsIn(access, prefix).read([])
    return { manifest: null, version: null, ...stored, corruption: null }
  } catch (error) {
    if (!(error instanceof ManifestError)) throw error
    return { ...(await readWithoutPages(access, prefix)), version, corruption: error.message }
  }
}

/** `manifest` is null if the manifest object itself is corrupt. */
async function readWithoutPages(
  { store, signal, timers }: BucketAccess,
  prefix: string,
): Promise<Pick<PartitionFolder, 'manifest' | 'pagesEndOffset'>> {
  const key = prefix + MANIFEST_NAME
  const { content } = await store.get(key, { position: 0, bytesMax: MANIFEST_BYTES_MAX, signal })
  try {
    const root = await parseManifest(content, key, () => nextTurn(timers))
    return { manifest: { ...root, pages: [] }, pagesEndOffset: root.pages.at(-1)?.endOffset ?? 0 }
  } catch (error) {
    if (error instanceof ManifestError) return { manifest: null }
    throw error
  }
}

async function manifestVersion({ store, signal }: BucketAccess, prefix: string): Promise<string | null> {
  try {
    return (await store.get(prefix + MANIFEST_NAME, { position: 0, bytesMax: 1, signal })).version
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}

/**
 * Whether the object exists and its size matches its manifest entry. The entry of a truncated segment does not include
 * the size of the producer snapshot.
 */
export function isPresent({ objects }: PartitionFolder, { name, sizes }: RemoteSegment): boolean {
  const size = objects.get(name)?.size ?? -1
  return sizes.producers === 0 ? size >= objectBytes(sizes) : size === objectBytes(sizes)
}
