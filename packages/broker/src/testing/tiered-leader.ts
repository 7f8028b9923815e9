/**
 * The leader of a tiered partition, with a real log and without a broker. Several leaders can share one object store.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { systemTimers } from '@ottla/base/time'
import type { ReadLease, ReadRequest } from '@ottla/storage'
import { MANIFEST_NAME, type Manifest, ManifestObjects, parseObjectName } from '@ottla/storage/remote'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { FetchWaiters } from '../partition/leader/fetch-waiters.ts'
import { RemoteLog } from '../partition/remote/remote-log.ts'
import type { TieredPartition, TieredRecovery } from '../partition/remote/remote-records.ts'
import { RemoteWriter } from '../partition/remote/remote-writer.ts'
import { remotePartsOn } from './remote-parts-fixture.ts'

export const PREFIX = 'cluster/topic/0/'
export const ENDLESS = { deletes: true, retentionMs: -1, retentionBytes: -1 }
export const RULES = {
  isDiskless: false,
  remote: { local: ENDLESS, copies: true, copyLagMs: 0, copyLagBytes: 0 },
  deletesRemote: false,
  mayLoseRecords: false,
  retention: ENDLESS,
  retainingGroup: null,
}

/** A broker that considers itself the partition's leader, with its own log. */
export async function leader(
  objects: ObjectStore,
  { leaderEpoch, segments, segmentBytes = 100 }: { leaderEpoch: number; segments: number; segmentBytes?: number },
) {
  const fixture = new LogFixture({
    settings: { segmentBytes, segmentMs: Number.MAX_SAFE_INTEGER, retainsEarlierEpochs: true },
  })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i <= segments; i++) fixture.append(log, { leaderEpoch: Math.min(leaderEpoch, 1) })
  await fixture.finished(log.whenSynced())
  const recovery: TieredRecovery & { isActive: boolean } = {
    isActive: false,
    begin: () => void Object.assign(recovery, { isActive: true }),
    restartAfter: async () => assert.fail('the log must not be restarted'),
    commitUploaded: async () => {},
    end: () => void Object.assign(recovery, { isActive: false }),
  }
  // Tests assign `knownStartOffset` together with the partition's other offsets.
  const partition: TieredPartition & { knownStartOffset: number | null } = {
    topicId: 'topic',
    topicName: 't',
    index: 0,
    log,
    leaderEpoch,
    rules: RULES,
    isLeader: true,
    isRetentionBehind: false,
    highWatermark: log.logEndOffset,
    lastStableOffset: log.logEndOffset,
    recovery,
    logStartOffset: 0,
    knownStartOffset: 0,
    leaderRole: { producersWaiting: 0, lowWatermark: Number.POSITIVE_INFINITY },
    tiering: {
      get knownStartOffset() {
        return partition.knownStartOffset
      },
      remoteStartsAt: () => {},
      recovery,
    },
    truncatedRecords: { save: async () => null },
    reads: { failed: () => {}, isLost: () => false },
    waiters: new FetchWaiters(),
    mayDelete: async () => true,
    reportExpired: () => {},
    epochs: { needAbove: () => {} },
  }
  const remote = new RemoteLog(partition, remotePartsOn(objects, { logs: fixture, seed: leaderEpoch }))
  const writer = new RemoteWriter(remote)
  return {
    fixture,
    remote,
    run: () => fixture.finished(writer.run()),
    /** Repeats the read while its download is pending. */
    async read(offset: number, limits: Partial<ReadRequest> = {}): Promise<ReadLease> {
      for (; ; await fixture.time.sleep(1)) {
        const lease = await remote.reader.read({ offset, maxOffset: 99, maxBytes: 1000, minOneBatch: true, ...limits })
        if (lease.kind !== 'pending') return lease
      }
    },
  }
}

function manifestsIn(store: ObjectStore): ManifestObjects {
  const keyOf = (name: string): string => `${PREFIX}${name}`
  const ports = { random: seededRandom('reader'), timers: systemTimers, segmentsPerPage: () => 2 }
  return new ManifestObjects({ store, keyOf, ...ports })
}

export async function manifestIn(store: ObjectStore) {
  return (await manifestsIn(store).read([]))!.manifest
}

/** Changes the stored manifest without a leader, as a rollback or an operator does. */
export async function editManifest(store: ObjectStore, edit: (manifest: Manifest) => Partial<Manifest>): Promise<void> {
  const { manifest, version } = (await manifestsIn(store).read([]))!
  await manifestsIn(store).write({ ...manifest, ...edit(manifest) }, { ifMatch: version })
}

export async function namesIn(objects: ObjectStore): Promise<string[]> {
  return (await objects.list(PREFIX)).map(({ key }) => key.slice(PREFIX.length))
}

/** Appends and commits a record, which closes a segment. */
export async function appendOne({ fixture, remote: { partition } }: Awaited<ReturnType<typeof leader>>): Promise<void> {
  fixture.append(partition.log, { leaderEpoch: 1 })
  await fixture.finished(partition.log.whenSynced())
  const { logEndOffset } = partition.log
  Object.assign(partition, { lastStableOffset: logEndOffset, highWatermark: logEndOffset })
}

/**
 * Creates a leader with three uploaded segments that are no longer in its log. `older` is the manifest that listed only
 * the first segment.
 */
export async function uploaded(objects: ObjectStore) {
  const current = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await current.run()
  const { content: older } = await objects.get(PREFIX + MANIFEST_NAME, { position: 0, bytesMax: 10_000 })
  for (let count = 0; count < 2; count++) await appendOne(current)
  await current.run()
  const { log } = current.remote.partition
  while (log.logStartOffset < 3) await current.fixture.finished(log.changes.removeOldest(3))
  return { ...current, older }
}

/** Rejects objects once the store has reached this size. */
export function smallStore(bytesMax: number) {
  const objects = new MemoryObjectStore()
  const room = { bytesMax }
  const put = objects.put.bind(objects)
  objects.put = async (key, source, options) => {
    const all = await objects.list('')
    const replaced = all.find((one) => one.key === key)?.size ?? 0
    const bytes = all.reduce((sum, { size }) => sum + size, source.size - replaced)
    if (bytes > room.bytesMax) throw new ObjectStoreError(`There is no space for "${key}"`, 'full')
    return await put(key, source, options)
  }
  return { objects, room }
}

/**
 * Records the store's requests from now on, such as `put manifest` or `delete 0 1 page`, where a segment is named by
 * its base offset. `intercept` runs before each request, and may fail it.
 */
export function recordRequests(objects: ObjectStore, intercept: (request: string) => unknown = () => {}): string[] {
  const requests: string[] = []
  const labelOf = (key: string): string => {
    const parts = parseObjectName(key.slice(PREFIX.length))
    return parts === null ? 'manifest' : parts.kind === 'chapter' ? 'page' : String(parts.firstOffset)
  }
  for (const method of ['get', 'put', 'list', 'delete'] as const) {
    const send: (...parameters: never[]) => Promise<never> = objects[method].bind(objects) as never
    objects[method] = async (...parameters: unknown[]) => {
      const keys = method === 'list' ? [] : [parameters[0] as string].flat()
      assert.ok(requests.push([method, ...keys.map(labelOf)].join(' ')) < 100, 'The requests must end')
      await intercept(requests.at(-1)!)
      return await send(...(parameters as never[]))
    }
  }
  return requests
}

/** Returns an `intercept` that fails the next requests of one kind, one for each failure. */
export function failing(kind: string, ...failures: ObjectStoreError['failure'][]): (request: string) => void {
  return (request) => {
    if (request.startsWith(kind) && failures.length > 0) throw new ObjectStoreError('Failed', failures.shift()!)
  }
}
