/** Applies `--keep` to a bucket. README.md says why the steps have this order. */
import { listed } from '@ottla/base'
import { hasFailed, type ObjectEntry, ObjectStoreError } from '@ottla/base/objects'
import { type Destination, NOT_REPLACED_TEXT, type Pruned, surplusOf } from '../destination.ts'
import { partitionsOf } from '../manifest.ts'
import { type BucketObjects, idOf, isTombstone, manifestKey, runKey, TOMBSTONE } from './objects.ts'

/** A run that has stored nothing for this long is ended. That is safe at any time, but wastes its work. */
const IDLE_MS_MAX = 6 * 3_600_000
const DELETE_ADVICE = 'Delete that object when you no longer need its backup'

export interface LoadedBucket extends Destination {
  readonly objects: BucketObjects
  load(entries: readonly ObjectEntry[]): Promise<void>
}

interface PruneOptions {
  readonly keep: number
  /** The caller's run, if none of its requests can still arrive. */
  readonly endedId: string | null
}

/** The new backup is complete whatever happens here, so a failure of the store is only reported. */
export async function pruneBucket(bucket: LoadedBucket, { keep, endedId }: PruneOptions): Promise<Pruned> {
  const { objects } = bucket
  const pruned: Pruned = { removed: [], spared: [] }
  try {
    if (endedId !== null) await removeMarkers(objects, [endedId])
    const segments = await objects.list('segments')
    await endIdleRuns(objects, segments)
    const manifests = await objects.list('manifests')
    const runs = idsOf(await objects.list('runs'))
    await bucket.load(manifests)
    const obstacle = obstacleOf(bucket, { manifests, runs, later: await objects.list('manifests') })
    if (obstacle !== null) return { removed: [], spared: [`--keep has removed nothing, because ${obstacle}`] }
    for (const { id, isReplaced } of [...surplusOf(bucket, keep)].reverse()) {
      if (!isReplaced) {
        const url = objects.urlOf(manifestKey(id))
        pruned.spared.push(`--keep does not remove ${url}, because ${NOT_REPLACED_TEXT}. ${DELETE_ADVICE}`)
        continue
      }
      // Without the tombstone, a late request of that run could store the manifest again.
      if (runs.has(id)) await objects.put(manifestKey(id), TOMBSTONE)
      else await objects.delete([manifestKey(id)])
      pruned.removed.push(id)
    }
    const remaining = new Set(bucket.ids()).difference(new Set(pruned.removed))
    await objects.delete(unneeded(bucket, { remaining, segments }))
    await removeMarkers(objects, [...runs.difference(remaining)])
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error
    pruned.spared.push(`--keep could not finish: ${error.message}`)
  }
  return pruned
}

function idsOf(entries: readonly ObjectEntry[]): Set<string> {
  return new Set(entries.map(({ key }) => idOf(key)))
}

/** A bucket with a retention period denies this for a young marker. A marker with a manifest does no harm. */
async function removeMarkers(objects: BucketObjects, ids: readonly string[]): Promise<void> {
  await objects.delete(ids.map(runKey)).catch((error: unknown) => {
    if (!hasFailed(error, 'denied')) throw error
  })
}

/** Uses only the store's clock, whose present time is at least that of the caller's new manifest. */
async function endIdleRuns(objects: BucketObjects, segments: readonly ObjectEntry[]): Promise<void> {
  const latestMs = (entries: readonly ObjectEntry[]) => entries.reduce((ms, one) => Math.max(ms, one.modifiedMs), 0)
  const manifests = await objects.list('manifests')
  const ended = idsOf(manifests)
  for (const run of await objects.list('runs')) {
    const id = idOf(run.key)
    if (ended.has(id)) continue
    const activeMs = latestMs([run, ...segments.filter(({ key }) => idOf(key) === id)])
    if (latestMs(manifests) - activeMs >= IDLE_MS_MAX) await objects.create(manifestKey(id), TOMBSTONE)
  }
}

interface Listings {
  readonly manifests: readonly ObjectEntry[]
  readonly runs: ReadonlySet<string>
  /** The manifests once more, after the runs. */
  readonly later: readonly ObjectEntry[]
}

function obstacleOf(bucket: Destination, { manifests, runs, later }: Listings): string | null {
  const running = [...runs.difference(idsOf(manifests))]
  if (running.length > 0)
    return `these runs may be in progress: ${listed(running)}. One that was killed counts for ${IDLE_MS_MAX / 3_600_000} hours`
  const textOf = (entries: readonly ObjectEntry[]) => entries.map(({ key, size }) => `${key} ${size}`).join()
  if (textOf(manifests) !== textOf(later)) return 'another run has just changed the backups'
  for (const entry of manifests) {
    const id = idOf(entry.key)
    const backup = isTombstone(entry) && !bucket.ids().includes(id) ? null : bucket.read(id)
    if (backup instanceof Error) return `${backup.message}. ${DELETE_ADVICE}`
  }
  return null
}

function unneeded(
  bucket: Destination,
  { remaining, segments }: { readonly remaining: ReadonlySet<string>; readonly segments: readonly ObjectEntry[] },
): string[] {
  const keys = new Set(segments.map(({ key }) => key))
  for (const id of remaining) {
    const backup = bucket.read(id)
    if (backup instanceof Error) throw backup
    for (const partition of partitionsOf(backup.topics)) for (const { key } of partition.segments) keys.delete(key!)
  }
  return [...keys]
}
