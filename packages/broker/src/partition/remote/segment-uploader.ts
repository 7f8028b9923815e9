/**
 * Uploads the closed segments of a partition's leader, oldest first, and adds them to the manifest.
 *
 * A segment is uploaded if all its records are committed, outside open transactions, locally durable, and not corrupt.
 * The object is written before the manifest that lists it, so a crash between the two writes leaves at most unlisted
 * objects.
 *
 * While the store's limit for one key delays the manifest's next write, further segments are uploaded, and that write
 * lists the whole group. In a store without such a limit, each group has one segment.
 */

import { randomUuid } from '@ottla/base'
import { hasFailed, ObjectSourceError } from '@ottla/base/objects'
import { exponentialBackoffMs } from '@ottla/base/time'
import { batchBaseOffset, batchLastOffset, checkCrc } from '@ottla/protocol/records'
import { CorruptLogError, datedByClosing, RemoteLogError, type Segment } from '@ottla/storage'
import { type MergedSegment, mergeSegment } from '@ottla/storage/diskless'
import {
  copySegment,
  epochsBetween,
  MANIFEST_NAME,
  type RemoteSegment,
  segmentInName,
  segmentName,
  segmentsFrom,
  withUploadedSegment,
} from '@ottla/storage/remote'
import { historyAfter } from './log-restart.ts'
import type { ObjectCleaner } from './object-cleaner.ts'
import { partitionFields } from './remote-errors.ts'
import type { RemoteLog } from './remote-log.ts'
import { unlistedNames } from './takeover-facts.ts'

/** The maximum number of groups per run, so that other partitions and retention are not starved. */
const GROUPS_PER_RUN_MAX = 10
/** The maximum number of segments in a group. It bounds the uploads that a new leader repeats. */
const GROUP_SEGMENTS_MAX = 100

/**
 * After this many consecutive failed uploads, the writer backs off by skipping runs: first 1, then 2, then 4, and then
 * the maximum.
 */
const FAILURES_WITHOUT_BACKOFF = 3
const SKIPPED_RUNS_MAX = 7

/** A closed segment of the log. */
interface Closed {
  readonly baseOffset: number
  readonly endOffset: number
  readonly bytes: number
  readonly index: number
}

/**
 * The state of the attempts to upload one group. All attempts use the same keys, so that failed attempts do not fill
 * the object store.
 */
interface Upload {
  readonly leaderEpoch: number
  readonly truncations: number
  /** The base offset of the group's first unlisted segment. */
  baseOffset: number
  readonly random: string
  /** The objects that are stored. Once there are any, only the manifest write is retried. */
  stored: RemoteSegment[]
  /** Whether the earlier segments of the group are listed, and only the one whose upload failed remains. */
  isRemainder: boolean
  failures: number
  skippedRuns: number
  error: unknown
}

export class SegmentUploader {
  readonly #remote: RemoteLog
  readonly #cleaner: ObjectCleaner
  #upload: Upload | null = null
  /**
   * The leader epoch of the last upload if it failed because the object store lacks records of a diskless partition, or
   * else −1.
   */
  #lacksRecordsIn = -1

  constructor(remote: RemoteLog, cleaner: ObjectCleaner) {
    this.#remote = remote
    this.#cleaner = cleaner
  }

  /** Resolves to the delay until the next upload is due, or null if nothing is pending. */
  async uploadDue(leaderEpoch: number): Promise<number | null> {
    const { copyQuota, clock, probes } = this.#remote.parts
    for (let count = 0; count < GROUPS_PER_RUN_MAX; count++) {
      const next = this.#nextClosed()
      if (next === null || !this.#isDue(next)) return null
      const waitMs = copyQuota.waitMs(clock.monotonicMs())
      if (waitMs > 0) return waitMs
      if (!(await this.#copyGroup(next, leaderEpoch))) return null
      this.#remote.assertLeads(leaderEpoch)
      if (probes?.buggify('remote.upload-run-ends-early')) break
    }
    return 0
  }

  /**
   * Returns the random part of the name that the next upload will reuse, or null. Any other failed upload is abandoned,
   * so the caller may delete its object.
   */
  reserveRetry(): string | null {
    if (this.#upload !== null && !this.#isPending(this.#upload)) this.#upload = null
    return this.#upload?.random ?? null
  }

  #uploadOf({ baseOffset }: Closed, leaderEpoch: number): Upload {
    const { partition, parts } = this.#remote
    if (this.#upload !== null && this.#isPending(this.#upload)) return this.#upload
    if (this.#upload !== null) this.#cleaner.scheduleScan()
    const { truncations } = partition.log
    const untried = { stored: [], isRemainder: false, failures: 0, skippedRuns: 0, error: null }
    this.#upload = { leaderEpoch, truncations, baseOffset, random: randomUuid(parts.random), ...untried }
    return this.#upload
  }

  /** Whether the next upload is a retry of this one. */
  #isPending({ leaderEpoch, truncations, baseOffset }: Upload): boolean {
    const { partition } = this.#remote
    const isSameLog = partition.leaderEpoch === leaderEpoch && partition.log.truncations === truncations
    return isSameLog && this.#nextClosed()?.baseOffset === baseOffset
  }

  /** Returns false if the log has changed meanwhile. */
  async #copyGroup(first: Closed, leaderEpoch: number): Promise<boolean> {
    const { parts, traffic } = this.#remote
    const upload = this.#uploadOf(first, leaderEpoch)
    if (upload.skippedRuns++ < backoffRuns(upload.failures)) throw upload.error
    traffic.copies.add()
    try {
      const failure = upload.stored.length === 0 ? await this.#storeGroup(first, upload) : null
      const isListed = await this.#list(upload)
      this.#upload = null
      if (!isListed) {
        // The manifest does not list the uploaded objects, for example because their records were deleted in the
        // meantime.
        this.#cleaner.scheduleScan()
        return false
      }
      this.#lacksRecordsIn = -1
      for (const segment of upload.stored) this.#noteUploaded(segment)
      if (failure === null) return true
      // The failed segment keeps its key, and so stays in this group.
      const baseOffset = upload.stored.at(-1)!.endOffset
      this.#upload = Object.assign(upload, { baseOffset, stored: [], isRemainder: true, failures: 0 })
      throw failure.error
    } catch (error) {
      const cause = error instanceof ObjectSourceError ? error.cause : null
      this.#lacksRecordsIn = hasFailed(cause, 'absent') ? leaderEpoch : -1
      if (cause instanceof CorruptLogError) parts.distrustShared()
      traffic.failedCopies.add()
      if (!(error instanceof RemoteLogError))
        Object.assign(upload, { failures: upload.failures + 1, skippedRuns: 0, error })
      throw error
    }
  }

  /**
   * Fills `upload.stored`. The error of a segment other than the first is returned, because the earlier ones can still
   * be listed.
   */
  async #storeGroup(first: Closed, upload: Upload): Promise<{ readonly error: unknown } | null> {
    for (let next: Closed | null = first; next !== null; next = this.#nextInGroup(upload)) {
      if (next !== first) this.#remote.traffic.copies.add()
      try {
        const segment = await this.#store(next, upload)
        if (segment === null) break
        upload.stored.push(segment)
      } catch (error) {
        if (next === first) throw error
        return { error }
      }
    }
    return null
  }

  /** The segment to add to the group, or null if the group is to be listed now. */
  #nextInGroup({ stored, isRemainder, leaderEpoch, truncations }: Upload): Closed | null {
    const remote = this.#remote
    const { partition, parts } = remote
    if (parts.store.isWritable(remote.keyOf(MANIFEST_NAME)) || stored.length >= GROUP_SEGMENTS_MAX) return null
    // Only the start of another group shows that the manifest has listed this one (`outdatedFrom`).
    if (isRemainder) return null
    // A merge may end inside a segment, and may write the manifest itself.
    if (partition.rules.isDiskless) return null
    if (!remote.leads(leaderEpoch) || partition.log.truncations !== truncations) return null
    // The manifest must record a new start offset before the next upload (`#recordSkipped`).
    if (partition.logStartOffset > remote.recordedEndOffset) return null
    const next = this.#nextClosed(stored.at(-1)!.endOffset)
    const isDue = next !== null && this.#isDue(next) && parts.copyQuota.waitMs(parts.clock.monotonicMs()) <= 0
    return isDue ? next : null
  }

  /** Adds the stored segments to the manifest. Returns whether it now ends with them. */
  async #list({ stored, leaderEpoch, truncations }: Upload): Promise<boolean> {
    const remote = this.#remote
    const { partition } = remote
    // Check the leader epoch: another leader may have deleted the objects as orphans, even if this broker is the leader
    // again.
    remote.assertLeads(leaderEpoch)
    // If the partition now starts after all listed segments, they are dropped from the list.
    if ((remote.knownSegments?.at(-1)?.endOffset ?? Infinity) < partition.logStartOffset) this.#cleaner.scheduleScan()
    if (stored.length === 0) return false
    const withSegment = (segments: readonly RemoteSegment[], segment: RemoteSegment): readonly RemoteSegment[] =>
      withUploadedSegment(segments, segment, partition.logStartOffset)
    if (partition.log.truncations === truncations)
      await remote.update((segments) => stored.reduce(withSegment, segments), leaderEpoch)
    // Records may have been deleted during the upload, so that only the end of the group is listed.
    if (stored.length > 1 && partition.logStartOffset >= stored[0]!.endOffset) this.#cleaner.scheduleScan()
    return remote.knownSegments?.at(-1)?.name === stored.at(-1)!.name
  }

  #noteUploaded({ startOffset, endOffset, sizes }: RemoteSegment): void {
    const { partition, parts, traffic } = this.#remote
    traffic.copiedBytes.add(sizes.log)
    const fields = { ...partitionFields(partition), firstOffset: startOffset, endOffset, bytes: sizes.log }
    parts.logger.info('Uploaded a segment to the object store', { event: 'tiering.segment-uploaded', ...fields })
  }

  /** Uploads the object of the group's next segment. Returns null if the log has changed meanwhile. */
  async #store(next: Closed, { leaderEpoch, random, stored }: Upload): Promise<RemoteSegment | null> {
    const { partition, parts } = this.#remote
    const { log } = partition
    const previous = stored.at(-1)
    const copiedEndOffset = previous?.endOffset ?? this.#copiedEndOffset
    await this.#recordSkipped(leaderEpoch)
    const abortedLater = await log.abortedTransactions(next.endOffset, next.endOffset)
    if (abortedLater === null) return null
    return await log.usingSegment(next.baseOffset, async (segment, logFiles) => {
      await segment.learnRetentionTime()
      await assertIntact(segment)
      const merged = await this.#merge(segment, leaderEpoch)
      const { baseOffset, endOffset } = merged ?? next
      const end = { endOffset, isPartial: endOffset < next.endOffset, nowMs: parts.clock.wallMs() }
      const uploadedState = () => this.#uploadedState(previous)
      using copy = await copySegment(segment, { logFiles, abortedLater, merged, uploadedState, ...end })
      this.#remote.assertLeads(leaderEpoch)
      const range = { startOffset: Math.max(baseOffset, Math.min(copiedEndOffset, endOffset - 1)), endOffset }
      const entry = {
        baseOffset,
        ...range,
        sizes: copy.sizes,
        epochs: epochsBetween(log.leaderEpochs.entries, range),
        maxTimestamp: merged?.maxTimestamp ?? segment.largestTimestamp ?? -1,
        retentionTimeMs: segment.retentionTimeMs ?? segment.createdMs,
      }
      const name = segmentName(entry, { leaderEpoch, random })
      parts.copyQuota.record(copy.sizes.log, parts.clock.monotonicMs())
      parts.probes?.reach('remote.upload-begun')
      await parts.store.put(this.#remote.keyOf(name), copy.source)
      parts.probes?.reach('remote.upload-finished')
      return { name, ...entry }
    })
  }

  /** The producer state after the last upload. Null if nothing is uploaded, or the last object is missing. */
  async #uploadedState(
    unlisted: RemoteSegment | undefined,
  ): Promise<{ offset: number; producers: Buffer | null } | null> {
    const last = unlisted ?? this.#remote.knownSegments?.at(-1)
    const history = last === undefined ? null : await historyAfter(this.#remote, [last], last)
    return history && { offset: history.startOffset, producers: history.producers }
  }

  /**
   * Records in the manifest that the offsets before the next upload were deleted without being uploaded. If the upload
   * were interrupted otherwise, a recovery from the object store could not distinguish them from lost offsets.
   */
  async #recordSkipped(leaderEpoch: number): Promise<void> {
    const { logStartOffset } = this.#remote.partition
    if (logStartOffset <= this.#remote.recordedEndOffset) return
    this.#cleaner.scheduleScan()
    if (this.#remote.knownSegments?.length !== 0) await this.#cleaner.deleteBelow(logStartOffset, leaderEpoch)
    else await this.#remote.update((segments) => segmentsFrom(segments, logStartOffset), leaderEpoch)
  }

  /** Merges a diskless segment with the records that it references. Returns null for other partitions. */
  async #merge(segment: Segment, leaderEpoch: number): Promise<MergedSegment | null> {
    const { partition, parts } = this.#remote
    if (!partition.rules.isDiskless) return null
    parts.probes?.reach('diskless.merge-begun')
    return await mergeSegment(segment, {
      startOffset: this.#copiedEndOffset,
      bytesMax: partition.log.settings.segmentBytes,
      read: parts.readShared,
      isCached: parts.isSharedCached,
      probes: parts.probes,
      clusterId: parts.clusterId(),
      replace: this.#lacksRecordsIn === leaderEpoch ? (batches) => this.#withoutLost(batches, leaderEpoch) : null,
    })
  }

  /** See deleted-objects.ts. */
  async #withoutLost(batches: readonly Buffer[], leaderEpoch: number): Promise<readonly Buffer[]> {
    const { partition, parts } = this.#remote
    const left = await parts.deletedShared.emptied(batches)
    const lost = batches.filter((batch, at) => batch !== left[at])
    if (lost.length > 0) {
      await this.#assertNotMerged(batchBaseOffset(lost[0]!, 0))
      // Rewrite the manifest as a fence. This fails if another broker has become the leader, and that broker may have
      // merged these records.
      await this.#remote.update((segments) => segments, leaderEpoch)
      const { topicName: topic, index } = partition
      const fields = { firstOffset: batchBaseOffset(lost[0]!, 0), lastOffset: batchLastOffset(lost.at(-1)!, 0) }
      const reason = "they were deleted from the object store because they were missing from a previous leader's log"
      parts.logger.error(`A partition has lost records: ${reason}`, {
        event: 'diskless.records-lost',
        topic,
        partition: index,
        ...fields,
      })
    }
    return left
  }

  /** Records are not given up while an unlisted segment has them, because the manifest may have been rolled back. */
  async #assertNotMerged(offset: number): Promise<void> {
    const { partition, errors, knownSegments } = this.#remote
    const { leaderEpochs, logEndOffset } = partition.log
    const firstOffset = this.#copiedEndOffset
    for (const name of await unlistedNames(this.#remote, knownSegments ?? [])) {
      const segment = segmentInName(name)
      if (segment === null || segment.startOffset > firstOffset || segment.endOffset <= offset) continue
      const epoch = leaderEpochs.epochAt(Math.min(segment.endOffset, logEndOffset) - 1)
      if (epoch === segment.epochs[0]?.epoch) throw errors.stopped('outdated', { firstOffset })
    }
  }

  get #copiedEndOffset(): number {
    const { logStartOffset } = this.#remote.partition
    return Math.max(this.#remote.knownSegments?.at(-1)?.endOffset ?? 0, logStartOffset)
  }

  /** The oldest closed segment with records that are not uploaded. */
  #nextClosed(copiedEnd = this.#copiedEndOffset): Closed | null {
    const { log, lastStableOffset, reads } = this.#remote.partition
    const segments = log.retainedSegments
    const index = segments.findIndex((_, at) => (segments[at + 1]?.baseOffset ?? Number.POSITIVE_INFINITY) > copiedEnd)
    const [segment, next] = [segments[index], segments[index + 1]]
    if (segment === undefined || next === undefined) return null
    if (next.baseOffset > Math.min(lastStableOffset, log.syncedOffset)) return null
    // The upload would permanently hide a gap that another replica can fill, or a transaction that ends in it.
    const mendable = log.missing.filter((gap) => gap.to > copiedEnd && !reads.isLost(gap))
    if (mendable.some(({ from, undecidedFrom = from }) => undecidedFrom < next.baseOffset)) return null
    return { baseOffset: segment.baseOffset, endOffset: next.baseOffset, bytes: segment.bytes, index }
  }

  /** Whether `remote.copy.lag.ms` or `remote.copy.lag.bytes` is reached. */
  #isDue({ index }: Closed): boolean {
    const { partition, parts } = this.#remote
    const { copies, copyLagMs, copyLagBytes, local } = partition.rules.remote!
    if (!copies) return false
    if (copyLagMs === 0 || copyLagBytes === 0) return true
    const lagMs = copyLagMs < 0 ? local.retentionMs : copyLagMs
    const lagBytes = copyLagBytes < 0 ? local.retentionBytes : copyLagBytes
    const nowMs = parts.clock.wallMs()
    const segments = datedByClosing(partition.log.retainedSegments, nowMs)
    const newerBytes = segments.slice(index + 1).reduce((sum, { bytes }) => sum + bytes, 0)
    // A segment with an unknown timestamp is treated as old.
    const ageMs = nowMs - (segments[index]!.retentionTimeMs ?? 0)
    return (lagMs >= 0 && ageMs >= lagMs) || (lagBytes >= 0 && newerBytes >= lagBytes)
  }
}

/**
 * Verifies a segment before it is uploaded. All replicas later delete their local copies, so a corrupt segment from
 * this disk must not become the only copy. Rejects with CorruptLogError.
 */
async function assertIntact(segment: Segment): Promise<void> {
  const range = { from: 0, to: segment.writtenBytes, depth: 'whole' } as const
  await segment.verifyChecksums(range)
  const position = await segment.scan(range, (buffer, at) => checkCrc(buffer, at))
  if (position === range.to) return
  throw new CorruptLogError(
    `Cannot upload "${segment.file.path}": it is corrupt at position ${position}. If another replica is in sync, transfer leadership to that replica`,
  )
}

function backoffRuns(failures: number): number {
  if (failures <= FAILURES_WITHOUT_BACKOFF) return 0
  // The unit of this backoff is one run of the writer.
  return exponentialBackoffMs(failures - FAILURES_WITHOUT_BACKOFF, { firstMs: 1, maxMs: SKIPPED_RUNS_MAX })
}
