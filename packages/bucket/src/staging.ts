/**
 * Copies partitions into the folder of a topic that does not exist yet. The topic is created afterwards, with the id of
 * that folder (packages/config/src/tiered-topics.ts), so no client sees an incomplete topic. The source is never
 * modified.
 *
 * `attach.json` in the folder identifies the source. This file is written first, so that an interrupted copy can be
 * found and resumed. When the controller garbage-collects the folder because its topic is unknown, it deletes this file
 * first, so the copy is intact as long as the file exists.
 */

import { randomUuid } from '@ottla/base'
import { bytesSource, hasFailed } from '@ottla/base/objects'
import { newUuid } from '@ottla/metadata'
import { ORIGIN_NAME, objectBytes, parseObjectName, type RemoteSegment, segmentName } from '@ottla/storage/remote'
import { type BucketAccess, BucketError, manifestsIn, objectFile } from './access.ts'
import { type AddedSegment, closingMarkers, fillerFor, latestEpochOf, storeAdded } from './added-segments.ts'
import type { AttachedPartition } from './attached-partition.ts'
import { isPresent, type PartitionFolder, readPartition } from './partition-folder.ts'
import { gapsIn, type RecoveredPartition, writerEpochOf } from './segment-chain.ts'
import { findCorruption } from './segment-scan.ts'
import { topicIdsOf } from './stored-topics.ts'

export interface StagedTopic {
  readonly clusterId: string
  readonly topicId: string
  /** Identifies the source of the copy and the target topic name. */
  readonly origin: string
  /** Whether the topic may already have been created, in which case its id must not be reused. */
  readonly isClaimed: boolean
  /** It is recorded with the claim, so that a later run can tell whether it would attach the same topic. */
  readonly contents?: StagedContents
}

interface StagedContents {
  readonly configs: Readonly<Record<string, string | null>>
  readonly partitions: readonly (AttachedPartition & { readonly partition: number })[]
}

const CONCURRENT_COPIES_MAX = 8
const ORIGIN_BYTES_MAX = 64 * 1024 * 1024
/** Appended to the origin when the id is claimed, and followed by `contents` as JSON. */
const CLAIM = '{"claimed":true}\n'
/** The prefix of the `write` field in a manifest that no leader has taken over yet. */
const WRITER = 'attach.'
const UUID_IN_NAME = /^\d+-\d+-([\w-]{22})/

export async function stagedTopics(target: BucketAccess, clusterId: string): Promise<StagedTopic[]> {
  const staged: StagedTopic[] = []
  for await (const topicId of topicIdsOf(target, clusterId)) {
    const found = await readOrigin(target, { clusterId, topicId })
    if (found !== null) staged.push(found)
  }
  return staged
}

async function readOrigin(
  { store, signal }: BucketAccess,
  { clusterId, topicId }: Pick<StagedTopic, 'clusterId' | 'topicId'>,
): Promise<(StagedTopic & { readonly version: string }) | null> {
  try {
    const range = { position: 0, bytesMax: ORIGIN_BYTES_MAX, signal }
    const { content, version } = await store.get(originKey({ clusterId, topicId }), range)
    const [origin, rest] = `${content}`.split(CLAIM)
    const recorded = rest?.startsWith('{') ? { contents: JSON.parse(rest) as StagedContents } : {}
    return { clusterId, topicId, origin: origin!, isClaimed: rest !== undefined, ...recorded, version }
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}

function originKey({ clusterId, topicId }: Pick<StagedTopic, 'clusterId' | 'topicId'>): string {
  return `${clusterId}/${topicId}/${ORIGIN_NAME}`
}

export async function stageTopic(
  target: BucketAccess,
  { clusterId, origin }: Pick<StagedTopic, 'clusterId' | 'origin'>,
): Promise<StagedTopic> {
  const topicId = newUuid(target.random)
  await target.store.put(originKey({ clusterId, topicId }), bytesSource(Buffer.from(origin)))
  return { clusterId, topicId, origin, isClaimed: false }
}

/**
 * Claims the topic id as the last step before the topic is created. The claim succeeds only once for each id. Rejects
 * with ObjectStoreError and BucketError.
 */
export async function claimTopic(target: BucketAccess, topic: StagedTopic): Promise<void> {
  const found = await readOrigin(target, topic)
  if (found === null)
    throw new BucketError('the staged copy expired after three days and was deleted by the controller. Retry')
  if (found.isClaimed) throw new BucketError('another "ottla bucket attach" is creating it')
  const content = Buffer.from(`${found.origin}${CLAIM}${JSON.stringify(topic.contents ?? null)}`)
  await target.store.put(originKey(topic), bytesSource(content), { ifMatch: found.version })
}

/**
 * Checks that the copy still exists. Call this after creating the topic, because the controller may have started to
 * garbage-collect the folder since the topic id was claimed. Rejects with ObjectStoreError and BucketError.
 */
export async function assertNotSwept(target: BucketAccess, topic: StagedTopic): Promise<void> {
  if ((await readOrigin(target, topic)) !== null) return
  throw new BucketError(
    'the staged copy expired after three days and was deleted by the controller. Delete the topic, and retry',
  )
}

export interface StageOptions {
  readonly source: BucketAccess
  readonly recovered: RecoveredPartition
  readonly topic: StagedTopic
  readonly partition: number
  /** Called for each segment copied by this attempt. */
  readonly onCopied?: (segment: RemoteSegment) => void
}

/**
 * Resolves with the highest leader epoch in the copy. Consumers of the copy skip lost offsets. Rejects with
 * ObjectStoreError, ObjectSourceError and BucketError.
 */
export async function stagePartition(target: BucketAccess, options: StageOptions): Promise<number> {
  const { source, recovered, topic, partition } = options
  const { startOffset, endOffset } = recovered
  if (endOffset === 0) return 0
  const folder = await readPartition(target, { ...topic, partition })
  const { prefix, version } = folder
  if (folder.manifest?.write.startsWith(WRITER) === false) {
    throw new BucketError(
      `Cannot copy to "${prefix}": the prefix is already in use by a broker. Check whether another "ottla bucket attach" is running`,
    )
  }
  const others = await copySegments(target, { ...options, folder })
  // A leader continues after the last segment, so a partition whose records have all expired needs a placeholder
  // segment.
  const empty =
    startOffset === endOffset ? [{ startOffset: endOffset - 1, endOffset }] : gapsIn(recovered.segments, recovered)
  const fillers: AddedSegment[] = []
  for (const range of empty) fillers.push(await fillerFor(source, { partition: recovered, range }))
  const markers = await closingMarkers(source, recovered)
  const stored = await storeAdded(target, {
    prefix,
    added: markers === null ? fillers : [...fillers, markers],
    others,
  })
  // Retention counts from the copy, so that the time since a disaster deletes nothing. The names keep the old times.
  const nowMs = target.clock.wallMs()
  const segments = stored.map((one) => ({ ...one, retentionTimeMs: Math.max(one.retentionTimeMs, nowMs) }))
  const leaderEpoch = latestEpochOf(recovered)
  const manifest = { write: WRITER + randomUuid(target.random), leaderEpoch, startOffset, pages: [], segments }
  await manifestsIn(target, prefix).write(manifest, version === null ? { onlyIfAbsent: true } : { ifMatch: version })
  // No leader had written to the folder when these objects were listed, so they must be from an earlier copy attempt.
  const listed = new Set(segments.map(({ name }) => name))
  const stale = [...folder.objects].filter(([name]) => parseObjectName(name) !== null && !listed.has(name))
  if (stale.length > 0) await target.store.delete(stale.map(([, { key }]) => key))
  return leaderEpoch
}

/** Target object names depend only on the source, so a retry skips segments that were already copied. */
async function copySegments(
  target: BucketAccess,
  { source, recovered, folder, onCopied }: StageOptions & { readonly folder: PartitionFolder },
): Promise<readonly RemoteSegment[]> {
  const copy = async (original: RemoteSegment): Promise<RemoteSegment> => {
    // Omit the last producer snapshot, so that the new log inherits no producer state or open transactions from the old
    // cluster.
    const sizes = original === recovered.segments.at(-1) ? { ...original.sizes, producers: 0 } : original.sizes
    const random = UUID_IN_NAME.exec(original.name)?.[1] ?? randomUuid(target.random)
    const name = segmentName({ ...original, sizes }, { leaderEpoch: writerEpochOf(original), random })
    const segment = { ...original, sizes, name }
    if (isPresent(folder, segment)) return segment
    const { prefix } = recovered.folder
    // Verify the source before copying it, because a retry assumes that existing copies are valid.
    const corruption = await findCorruption(source, { prefix, segment: { ...original, sizes } })
    if (corruption !== null) {
      throw new BucketError(
        `in "${prefix}${original.name}", ${corruption.problem}. Restore the object, or move it out of the folder and accept the loss with --skip-lost`,
      )
    }
    const content = { size: objectBytes(sizes), ...objectFile(source, prefix + original.name) }
    await target.store.put(folder.prefix + name, content, { signal: target.signal })
    onCopied?.(segment)
    return segment
  }
  const copies: RemoteSegment[] = []
  const left = recovered.segments.entries()
  const errors: unknown[] = []
  const work = async (): Promise<void> => {
    for (const [at, original] of left) if (errors.length === 0) copies[at] = await copy(original)
  }
  await Promise.all(Array.from({ length: CONCURRENT_COPIES_MAX }, () => work().catch((error) => errors.push(error))))
  if (errors.length > 0) throw errors[0]
  return copies
}
