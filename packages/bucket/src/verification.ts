/**
 * Compares a partition's manifest with its objects. Read-only. A failed request is reported as such, never as data
 * loss.
 */
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import {
  firstOfGroups,
  ManifestError,
  objectBytes,
  outdatedFrom,
  parseObjectName,
  type RemoteSegment,
  segmentInName,
} from '@ottla/storage/remote'
import { type BucketAccess, BucketError } from './access.ts'
import { isPresent, type PartitionFolder, readPartition } from './partition-folder.ts'
import { quarantinedIn, unlistedSegments } from './quarantined-objects.ts'
import { continuingNames, firstOffsetsOf } from './recovery.ts'
import { gapsIn, writerEpochOf } from './segment-chain.ts'
import { findCorruption } from './segment-scan.ts'

export interface BucketFinding {
  /** Every kind except `quarantined` is a failure. */
  readonly kind: 'missing' | 'corrupt' | 'gap' | 'manifest' | 'unreadable' | 'quarantined'
  readonly key: string
  /** Null if unknown. */
  readonly startOffset: number | null
  readonly endOffset: number | null
  readonly problem: string
}

export interface VerifiedPartition {
  readonly findings: readonly BucketFinding[]
  readonly segments: number
  readonly bytes: number
}

export interface VerifyOptions {
  readonly clusterId: string
  readonly topicId: string
  readonly partition: number
  /** Whether to also read the content of every object. */
  readonly deep: boolean
}

/** The maximum time that a running leader needs to add an upload to the manifest, even after a few failures. */
const UNLISTED_MS_MAX = 600_000
const NO_RANGE = { startOffset: null, endOffset: null }

export async function verifyPartition(access: BucketAccess, options: VerifyOptions): Promise<VerifiedPartition> {
  const findings: BucketFinding[] = []
  try {
    const folder = await readPartition(access, options)
    const listed = folder.manifest?.segments ?? []
    const ofManifest = manifestFinding(folder, access.clock.wallMs())
    findings.push(...(ofManifest === null ? [] : [ofManifest]), ...gapFindings(folder))
    for (const segment of listed) {
      const isRead = options.deep && isPresent(folder, segment)
      const finding = isRead
        ? await contentFinding(access, { ...options, folder, segment })
        : sizeFinding(folder, segment)
      if (finding !== null) findings.push(finding)
    }
    for (const { key, kind, startOffset, endOffset } of ofManifest === null
      ? await quarantinedIn(access, folder)
      : []) {
      const problem =
        kind === 'conflict' ? 'the leader has different records at these offsets' : 'the manifest does not list it'
      findings.push({ kind: 'quarantined', key, startOffset, endOffset, problem })
    }
    return { findings, segments: listed.length, bytes: listed.reduce((sum, { sizes }) => sum + objectBytes(sizes), 0) }
  } catch (error) {
    if (![ObjectStoreError, ManifestError, BucketError].some((kind) => error instanceof kind)) throw error
    const key = `${options.clusterId}/${options.topicId}/${options.partition}/`
    findings.push({ kind: 'unreadable', key, ...NO_RANGE, problem: (error as Error).message })
    return { findings, segments: 0, bytes: 0 }
  }
}

function manifestFinding(folder: PartitionFolder, nowMs: number): BucketFinding | null {
  const { prefix: key, manifest, corruption, objects } = folder
  if (corruption !== null) return { kind: 'manifest', key, ...rangeOf(unlistedSegments(folder)), problem: corruption }
  // Ignore objects uploaded by earlier leaders: their uploads may have been interrupted, and the current leader may not
  // retry them soon.
  const names = continuingNames(folder).filter((name) => writerEpochOf({ name }) >= (manifest?.leaderEpoch ?? 0))
  const isOverdue = names.some((name) => nowMs - objects.get(name)!.modifiedMs > UNLISTED_MS_MAX)
  // One recent group of unlisted objects is normal, because a leader adds each group to the manifest before it starts
  // the next. But no release uploads a second segment before there is a manifest.
  const uploads = firstOffsetsOf(manifest === null ? names : firstOfGroups(names))
  const isRejected = manifest !== null && outdatedFrom(manifest, { unlisted: names }) !== null
  if (folder.hasChanged || (!isOverdue && !isRejected && uploads.size < 2)) return null
  const problem = manifest === null ? 'the manifest is missing' : 'the manifest is older than the objects'
  return { kind: 'manifest', key, ...rangeOf(names), problem }
}

function rangeOf(names: readonly string[]): Pick<BucketFinding, 'startOffset' | 'endOffset'> {
  if (names.length === 0) return NO_RANGE
  const [first, last] = [names[0]!, names.at(-1)!]
  return { startOffset: parseObjectName(first)!.firstOffset, endOffset: segmentInName(last)?.endOffset ?? null }
}

function gapFindings({ prefix: key, manifest }: PartitionFolder): BucketFinding[] {
  const listed = manifest?.segments ?? []
  const range = { startOffset: listed[0]?.startOffset ?? 0, endOffset: listed.at(-1)?.endOffset ?? 0 }
  return gapsIn(listed, range).map((gap) => ({ kind: 'gap', key, ...gap, problem: 'the manifest lists no segment' }))
}

function sizeFinding(folder: PartitionFolder, segment: RemoteSegment): BucketFinding | null {
  if (isPresent(folder, segment)) return null
  const { name, startOffset, endOffset, sizes } = segment
  const object = { key: folder.prefix + name, startOffset, endOffset }
  const size = folder.objects.get(name)?.size
  if (size === undefined) return { kind: 'missing', ...object, problem: 'the object does not exist' }
  return { kind: 'corrupt', ...object, problem: `the object has ${size} bytes instead of ${objectBytes(sizes)}` }
}

async function contentFinding(
  access: BucketAccess,
  {
    folder,
    segment,
    ...topicPartition
  }: VerifyOptions & { readonly folder: PartitionFolder; readonly segment: RemoteSegment },
): Promise<BucketFinding | null> {
  const { name, startOffset, endOffset } = segment
  const key = folder.prefix + name
  try {
    const found = await findCorruption(access, { prefix: folder.prefix, segment })
    return found && { kind: 'corrupt', key, startOffset: found.offset, endOffset, problem: found.problem }
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error
    if (!hasFailed(error, 'absent')) return { kind: 'unreadable', key, startOffset, endOffset, problem: error.message }
    // Read the partition again, because retention may have deleted the object since the listing.
    const now = await readPartition(access, topicPartition)
    return now.manifest?.segments.some((one) => one.name === name) ? sizeFinding(now, segment) : null
  }
}
