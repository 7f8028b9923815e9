/**
 * Performs the object store work of a tiered partition's leader, in sequential runs: uploads closed segments, applies retention, and
 * removes orphaned objects.
 *
 * A segment is uploaded if all its records are committed, outside open transactions, locally durable, and not corrupt. The object is
 * written first, then the manifest that lists it. A deletion uses the reverse order: the partition's start offset advances durably, the
 * object is removed from the manifest, and then the object is deleted. So a crash between two steps leaves at most an unlisted object.
 *
 * Only retention, DeleteRecords and disabling tiering delete a segment immediately. Any other unlisted object is quarantined first
 * (quarantine.ts). An object's name contains the leader epoch in which it was created, so a leader never touches the objects of a later
 * leader.
 */
import { assert, randomUuid } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { hasFailed, ObjectSourceError } from '@ottla/base/objects'
import { batchBaseOffset, batchLastOffset, checkCrc } from '@ottla/protocol/records'
import {
  CorruptLogError,
  datedByClosing,
  decideRetention,
  RemoteLogError,
  type RetainedSegment,
  type RetentionRules,
  type Segment,
} from '@ottla/storage'
import { type MergedSegment, mergeSegment } from '@ottla/storage/diskless'
import {
  copySegment,
  epochsBetween,
  parseObjectName,
  type RemoteSegment,
  segmentInName,
  segmentName,
  segmentsFrom,
} from '@ottla/storage/remote'
import { type NamedObject, offsetsOf } from './quarantine.ts'
import type { RemoteLog } from './remote-log.ts'

/** A leader scans for orphaned objects when its epoch begins, after a failure, and at this interval. */
const LEFTOVERS_INTERVAL_MS = 3_600_000

/** The maximum number of uploads per run, so that other partitions and retention are not starved. */
const COPIES_PER_RUN_MAX = 10

/** The interval at which an idle leader checks whether its manifest is missing. */
const VERIFY_INTERVAL_MS = 600_000

/** After this many consecutive failed uploads, the writer backs off by skipping runs: first 1, then 2, then 4, and then the maximum. */
const FAILURES_WITHOUT_BACKOFF = 3
const SKIPPED_RUNS_MAX = 7

/**
 * The value of `sinceMs` for records of unknown age. They are merged immediately, so that restarts and elections do not delay the point at
 * which they become recoverable from the object store.
 */
const UNKNOWN_AGE = Number.NEGATIVE_INFINITY

const NEVER = { leaderEpoch: -1, atMs: Number.NEGATIVE_INFINITY }

/** A closed segment of the log. */
interface Closed {
  readonly baseOffset: number
  readonly endOffset: number
  readonly bytes: number
  readonly index: number
}

/** The state of the attempts to upload one segment. All attempts use the same key, so that failed attempts do not fill the object store. */
interface Upload {
  readonly leaderEpoch: number
  readonly truncations: number
  readonly baseOffset: number
  readonly random: string
  /** Set once the object is stored. From then on, only the manifest write is retried. */
  stored: RemoteSegment | null
  failures: number
  skippedRuns: number
  error: unknown
}

export class RemoteWriter {
  readonly #remote: RemoteLog
  /** The time and leader epoch of the last complete scan for orphaned objects. */
  #cleaned = NEVER
  #verified = NEVER
  #upload: Upload | null = null
  /** The active segment of a diskless partition, and when this broker first observed records in it. */
  #active: { readonly baseOffset: number; readonly sinceMs: number }
  /** The leader epoch in which the object store was emptied for a topic that is no longer tiered. */
  #emptiedIn = -1
  /**
   * The leader epoch of the last upload if it failed because the object store lacks records of a diskless partition, or else −1. Records are
   * given up only after a search for merged copies in the same epoch, because another leader may have merged them in between.
   */
  #lacksRecordsIn = -1
  /** The start offset that `#recordStart` wrote last, and the leader epoch in which it did. */
  #recorded = { leaderEpoch: -1, startOffset: 0 }

  constructor(remote: RemoteLog) {
    this.#remote = remote
    const { activeBaseOffset, logEndOffset } = remote.partition.log
    this.#active = { baseOffset: logEndOffset > activeBaseOffset ? activeBaseOffset : -1, sinceMs: UNKNOWN_AGE }
  }

  /**
   * Resolves to the delay until the next upload is due, or null if nothing is pending. Rejects with ObjectStoreError,
   * RemoteLogError, DiskError and so on; the next run retries.
   */
  async run(): Promise<number | null> {
    const { partition } = this.#remote
    const { leaderEpoch } = partition
    if (!partition.isLeader) return null
    if (partition.rules.remote === null) {
      await this.#deleteAll(leaderEpoch)
      return null
    }
    this.#emptiedIn = -1
    let waitMs: number | null = null
    let failure: unknown = null
    try {
      await this.#remote.segments()
      await this.#verifyIfDue(leaderEpoch)
      this.#remote.assertLeads(leaderEpoch)
      this.rollInTime()
      this.#rollIfOld()
      waitMs = await this.#copy(leaderEpoch)
    } catch (error) {
      // If the store is full, continue with the deletions, because they free space. An unreadable segment must not block them either.
      const isUnreadable =
        error instanceof CorruptLogError || error instanceof DiskError || error instanceof ObjectSourceError
      if (!(isUnreadable || hasFailed(error, 'full')) || this.#remote.foundSegments === null) throw error
      failure = error
    } finally {
      // Apply retention even while the store is unavailable, because the local disk would otherwise fill up.
      if (this.#remote.leads(leaderEpoch)) await this.#expire(leaderEpoch)
    }
    await this.#deleteBelowStart(leaderEpoch)
    await this.#removeLeftovers(leaderEpoch)
    await this.#recordStart(leaderEpoch)
    if (failure !== null) throw failure
    this.#remote.lastError = null
    return waitMs
  }

  /**
   * Rolls a segment of diskless references early, because the shared objects cannot be deleted until the segment is merged. Followers also
   * roll their segments, because they can delete only whole segments.
   */
  rollInTime(): void {
    const { partition, parts } = this.#remote
    if (!partition.rules.isDiskless) return
    const { activeBaseOffset, logEndOffset } = partition.log
    const nowMs = parts.clock.monotonicMs()
    const isEmpty = logEndOffset === activeBaseOffset
    if (this.#active.baseOffset !== activeBaseOffset || isEmpty) {
      this.#active = { baseOffset: activeBaseOffset, sinceMs: nowMs }
    }
    if (isEmpty) return
    const isInherited =
      partition.isLeader && partition.log.leaderEpochs.epochAt(activeBaseOffset) < partition.leaderEpoch
    const sinceMs = isInherited ? UNKNOWN_AGE : this.#active.sinceMs
    if (nowMs - sinceMs >= parts.mergeIntervalMs() && partition.log.canRoll) partition.log.roll()
  }

  /**
   * Rolls the active segment after `segment.ms`. Appends do this too, but without this check the records of an idle partition would never
   * be uploaded.
   */
  #rollIfOld(): void {
    const { partition, parts } = this.#remote
    const { log, rules } = partition
    if (rules.isDiskless || rules.remote?.copies !== true || log.logEndOffset === log.activeBaseOffset) return
    const ageMs = parts.clock.wallMs() - log.retainedSegments.at(-1)!.createdMs
    if (ageMs > log.settings.segmentMs && log.canRoll) log.roll()
  }

  async #verifyIfDue(leaderEpoch: number): Promise<void> {
    const { clock, probes } = this.#remote.parts
    const nowMs = clock.monotonicMs()
    const intervalMs = probes?.knob('remote.orphan-scan-interval-ms') ?? VERIFY_INTERVAL_MS
    // Skip the first verification in each leader epoch, because the takeover has just read the manifest.
    if (this.#verified.leaderEpoch === leaderEpoch) {
      if (nowMs - this.#verified.atMs < intervalMs) return
      await this.#remote.verify(leaderEpoch)
    }
    this.#verified = { leaderEpoch, atMs: nowMs }
  }

  /** See `run`. */
  async #copy(leaderEpoch: number): Promise<number | null> {
    const { copyQuota, clock, probes } = this.#remote.parts
    for (let count = 0; count < COPIES_PER_RUN_MAX; count++) {
      const next = this.#nextClosed()
      if (next === null || !this.#isDue(next)) return null
      const waitMs = copyQuota.waitMs(clock.monotonicMs())
      if (waitMs > 0) return waitMs
      if (!(await this.#copySegment(next, leaderEpoch))) return null
      this.#remote.assertLeads(leaderEpoch)
      if (probes?.buggify('remote.upload-run-ends-early')) break
    }
    return 0
  }

  #uploadOf({ baseOffset }: Closed, leaderEpoch: number): Upload {
    const { partition, parts } = this.#remote
    if (this.#upload !== null && this.#isPending(this.#upload)) return this.#upload
    if (this.#upload !== null) this.#cleaned = NEVER
    const { truncations } = partition.log
    const untried = { stored: null, failures: 0, skippedRuns: 0, error: null }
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
  async #copySegment(next: Closed, leaderEpoch: number): Promise<boolean> {
    const { partition, parts, traffic } = this.#remote
    const upload = this.#uploadOf(next, leaderEpoch)
    if (upload.skippedRuns++ < backoffRuns(upload.failures)) throw upload.error
    traffic.copies.add()
    try {
      upload.stored ??= await this.#store(next, { leaderEpoch, random: upload.random })
      const copied = upload.stored
      // Check the leader epoch: another leader may have deleted the object as an orphan, even if this broker is the leader again.
      this.#remote.assertLeads(leaderEpoch)
      const isValid = copied !== null && partition.log.truncations === upload.truncations
      // If the partition now starts after all listed segments, they are dropped from the list, so a scan for orphaned objects is scheduled.
      if ((this.#remote.knownSegments?.at(-1)?.endOffset ?? Infinity) < partition.logStartOffset) this.#cleaned = NEVER
      if (isValid)
        await this.#remote.update((segments) => withCopy(segments, copied, partition.logStartOffset), leaderEpoch)
      this.#upload = null
      if (copied === null || this.#remote.knownSegments?.at(-1)?.name !== copied.name) {
        // The manifest does not list the uploaded object, for example because its records were deleted in the meantime, so a scan for
        // orphaned objects is scheduled.
        this.#cleaned = NEVER
        return false
      }
      this.#lacksRecordsIn = -1
      traffic.copiedBytes.add(copied.sizes.log)
      const { topicName: topic, index } = partition
      const { startOffset, endOffset, sizes } = copied
      const fields = { topic, partition: index, firstOffset: startOffset, endOffset, bytes: sizes.log }
      parts.logger.info('Uploaded a segment to the object store', { event: 'tiering.segment-uploaded', ...fields })
      return true
    } catch (error) {
      const cause = error instanceof ObjectSourceError ? error.cause : null
      if (hasFailed(cause, 'absent') && this.#lacksRecordsIn !== leaderEpoch) this.#remote.recoverMerged()
      this.#lacksRecordsIn = hasFailed(cause, 'absent') ? leaderEpoch : -1
      if (cause instanceof CorruptLogError) parts.distrustShared()
      traffic.failedCopies.add()
      if (!(error instanceof RemoteLogError))
        Object.assign(upload, { failures: upload.failures + 1, skippedRuns: 0, error })
      throw error
    }
  }

  /** Uploads the segment's object. Returns null if the log has changed meanwhile. */
  async #store(next: Closed, naming: { leaderEpoch: number; random: string }): Promise<RemoteSegment | null> {
    const { partition, parts } = this.#remote
    const { log } = partition
    const copiedEndOffset = this.#copiedEndOffset
    const abortedLater = await log.abortedTransactions(next.endOffset, next.endOffset)
    if (abortedLater === null) return null
    return await log.usingSegment(next.baseOffset, async (segment, logFiles) => {
      await segment.learnRetentionTime()
      await assertWhole(segment)
      const merged = await this.#merge(segment, naming.leaderEpoch)
      const { baseOffset, endOffset } = merged ?? next
      const end = { endOffset, isPartial: endOffset < next.endOffset, nowMs: parts.clock.wallMs() }
      using copy = await copySegment(segment, { logFiles, abortedLater, merged, ...end })
      this.#remote.assertLeads(naming.leaderEpoch)
      const range = { startOffset: Math.max(baseOffset, Math.min(copiedEndOffset, endOffset - 1)), endOffset }
      const entry = {
        ...{ baseOffset, ...range, sizes: copy.sizes },
        epochs: epochsBetween(log.leaderEpochs.entries, range),
        maxTimestamp: merged?.maxTimestamp ?? segment.largestTimestamp ?? -1,
        retentionTimeMs: segment.retentionTimeMs ?? segment.createdMs,
      }
      const name = segmentName(entry, naming)
      parts.copyQuota.record(copy.sizes.log, parts.clock.monotonicMs())
      parts.probes?.reach('remote.upload-begun')
      await parts.store.put(this.#remote.keyOf(name), copy.source)
      parts.probes?.reach('remote.upload-finished')
      return { name, ...entry }
    })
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
      // Rewrite the manifest as a fence. This fails if another broker has become the leader, and that broker may have merged these records.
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

  get #copiedEndOffset(): number {
    const { logStartOffset } = this.#remote.partition
    return Math.max(this.#remote.knownSegments?.at(-1)?.endOffset ?? 0, logStartOffset)
  }

  /** The oldest closed segment with records that are not uploaded. */
  #nextClosed(): Closed | null {
    const { log, lastStableOffset } = this.#remote.partition
    const segments = log.retainedSegments
    const copiedEnd = this.#copiedEndOffset
    const index = segments.findIndex((_, at) => (segments[at + 1]?.baseOffset ?? Number.POSITIVE_INFINITY) > copiedEnd)
    const [segment, next] = [segments[index], segments[index + 1]]
    if (segment === undefined || next === undefined) return null
    if (next.baseOffset > Math.min(lastStableOffset, log.syncedOffset)) return null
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

  /** Advances the partition's start offset past the segments that exceed `retention.ms` or `retention.bytes`, in either tier. */
  async #expire(leaderEpoch: number): Promise<void> {
    const { partition, parts } = this.#remote
    const { log } = partition
    for (let lookedUp = -1; this.#remote.leads(leaderEpoch); ) {
      const { segments, localFrom, copied } = this.#allSegments()
      const { logStartOffset, highWatermark } = partition
      const now = { segments, logStartOffset, highWatermark, logEndOffset: log.logEndOffset, canRoll: log.canRoll }
      const verdict = decideRetention(now, this.#retention, parts.clock.wallMs())
      if (verdict.kind === 'unknown time') {
        // Records were appended to the segment in the meantime.
        if (verdict.segment === lookedUp) return
        lookedUp = verdict.segment
        await log.learnRetentionTime(lookedUp - localFrom)
        continue
      }
      const nextOffset = verdict.deletions.at(-1)?.endOffset ?? 0
      // The records in a gap are newer than the segment before it, and their objects may exist. They expire with the segment after it.
      const endOffset =
        copied[segments.findIndex(({ baseOffset }) => baseOffset === nextOffset) - 1]?.endOffset ?? nextOffset
      if (endOffset <= logStartOffset) return
      if (verdict.rolls) log.roll()
      parts.probes?.reach('remote.retention')
      return await parts.advanceLogStart(partition, endOffset)
    }
  }

  /**
   * Time-based retention is suspended until the manifest is known, because older remote records may have newer timestamps. The size limit
   * still applies, because it is measured from the newest record.
   */
  get #retention(): RetentionRules {
    const { rules, log, logStartOffset } = this.#remote.partition
    const isKnown = this.#remote.foundSegments !== null || logStartOffset >= log.logStartOffset
    return isKnown ? rules.retention : { ...rules.retention, retentionMs: -1 }
  }

  /** The uploaded segments, followed by those that are only local. `localFrom` is the index that the log's first segment would have. */
  #allSegments(): { segments: readonly RetainedSegment[]; localFrom: number; copied: readonly RemoteSegment[] } {
    const { log, logStartOffset } = this.#remote.partition
    const copied = (this.#remote.foundSegments ?? []).filter(({ endOffset }) => endOffset > logStartOffset)
    const copiedEnd = copied.at(-1)?.endOffset ?? 0
    const own = log.retainedSegments
    const firstOwn = own.findIndex((_, at) => (own[at + 1]?.baseOffset ?? Number.POSITIVE_INFINITY) > copiedEnd)
    const remote = copied.map(({ baseOffset, startOffset, endOffset, sizes, retentionTimeMs }) => ({
      baseOffset: startOffset,
      bytes: bytesFrom(startOffset, { baseOffset, endOffset, bytes: sizes.log }),
      retentionTimeMs,
    }))
    const onlyHere = own.slice(firstOwn)
    const first = onlyHere[0]!
    if (first.baseOffset < copiedEnd) {
      const endOffset = onlyHere[1]?.baseOffset ?? log.logEndOffset
      onlyHere[0] = { ...first, baseOffset: copiedEnd, bytes: bytesFrom(copiedEnd, { ...first, endOffset }) }
    }
    return { segments: [...remote, ...onlyHere], localFrom: remote.length - firstOwn, copied }
  }

  async #deleteBelowStart(leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    const { logStartOffset } = this.#remote.partition
    if (!this.#remote.isKnown) await this.#freeSpace()
    const known = this.#remote.knownSegments ?? []
    if (known.length === 0 || known[0]!.startOffset >= logStartOffset) return
    const expired = namesBelow(known, logStartOffset)
    const { chapterNames } = this.#remote
    // Keep the manifest's first segment up to date: a leader that has lost its disk derives the partition's start offset from it.
    const update = (): Promise<void> =>
      this.#remote.update((segments) => segmentsFrom(segments, logStartOffset), leaderEpoch)
    try {
      await update()
    } catch (error) {
      if (!hasFailed(error, 'full') || expired.length === 0) throw error
      await this.#freeSpace()
      await update()
    }
    const left = new Set(this.#remote.chapterNames)
    await this.#delete([...expired, ...chapterNames.filter((name) => !left.has(name))])
  }

  /**
   * Writes the start offset to a manifest that lists no segments. Otherwise a recovery from the object store would serve the deleted
   * records of a quarantined upload.
   */
  async #recordStart(leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    const { partition, knownSegments, quarantine, inheritedStartOffset } = this.#remote
    if (knownSegments?.length !== 0 || quarantine.size.objects === 0) return
    const startOffset = partition.logStartOffset
    const recorded = this.#recorded.leaderEpoch === leaderEpoch ? this.#recorded.startOffset : inheritedStartOffset
    if (startOffset <= recorded) return
    await this.#remote.update((segments) => segments, leaderEpoch)
    this.#recorded = { leaderEpoch, startOffset }
  }

  /**
   * Frees space in a full store. Writing the manifest needs free space too, so expired segments are deleted before the manifest is updated.
   * Only segments that no electable replica needs are deleted, which is safe regardless of which leader wrote the manifest last.
   */
  async #freeSpace(): Promise<void> {
    const { logStartOffset, lowWatermark } = this.#remote.partition
    await this.#delete(namesBelow(this.#remote.foundSegments ?? [], Math.min(logStartOffset, lowWatermark)))
    await this.#remote.segments()
  }

  async #delete(names: readonly string[]): Promise<void> {
    const { parts, traffic } = this.#remote
    if (names.length === 0) return
    traffic.deletions.add(names.length)
    parts.probes?.reach('remote.deletion-begun')
    try {
      await parts.store.delete(names.map((name) => this.#remote.keyOf(name)))
    } catch (error) {
      traffic.failedDeletions.add(names.length)
      this.#cleaned = NEVER
      throw error
    }
  }

  /** Finds the objects that the manifest does not list, and deletes or quarantines them. */
  async #removeLeftovers(leaderEpoch: number): Promise<void> {
    const { clock, probes, logger } = this.#remote.parts
    const { quarantine, partition } = this.#remote
    const nowMs = clock.monotonicMs()
    const intervalMs = probes?.knob('remote.orphan-scan-interval-ms') ?? LEFTOVERS_INTERVAL_MS
    const isClean = this.#cleaned.leaderEpoch === leaderEpoch && nowMs - this.#cleaned.atMs < intervalMs
    if (isClean && !probes?.buggify('remote.early-orphan-scan')) return
    const isDue = ({ key }: NamedObject): boolean => this.#isDeleted(key) || quarantine.hasExpired(key)
    const held: NamedObject[] = []
    let isFenced = false
    // The leader caches the manifest pages, so only a listing shows that one is lost.
    const unseen = new Set(this.#remote.chapterNames)
    for await (const page of this.#remote.list()) {
      for (const { key } of page) unseen.delete(key)
      if (this.#unlisted(page, leaderEpoch).some(isDue)) {
        probes?.reach('remote.orphans-listed')
        // Rewrite the manifest as a fence, so that no earlier write that is still in flight can add these objects to it.
        if (!isFenced) await this.#remote.update((segments) => segments, leaderEpoch)
        isFenced = true
      }
      const unlisted = this.#unlisted(page, leaderEpoch)
      const due = new Set(isFenced ? unlisted.filter(isDue).map(({ key }) => key) : [])
      held.push(...unlisted.filter(({ key }) => !due.has(key)))
      await this.#delete([...due])
      const expired = [...due].filter((name) => quarantine.hasExpired(name))
      if (expired.length === 0) continue
      const fields = { topic: partition.topicName, partition: partition.index, objects: expired.length }
      logger.info('Deleted quarantined objects', {
        event: 'tiering.quarantined-objects-deleted',
        ...fields,
        ...offsetsOf(expired),
      })
    }
    this.#remote.assertLeads(leaderEpoch)
    quarantine.hold(held)
    await this.#remote.replacePages(unseen, leaderEpoch)
    this.#cleaned = { leaderEpoch, atMs: nowMs }
  }

  #unlisted(page: readonly NamedObject[], leaderEpoch: number): readonly NamedObject[] {
    // The segment list is authoritative only while this broker leads in the epoch in which it read the list.
    this.#remote.assertLeads(leaderEpoch)
    const known = this.#remote.knownSegments
    assert(known !== null, 'The leader must have taken over the manifest')
    const isEarlier = (name: string): boolean => (parseObjectName(name)?.leaderEpoch ?? Infinity) <= leaderEpoch
    const left = new Set(page.map(({ key }) => key).filter(isEarlier))
    // The set is built from the listing page rather than from the segment list, because there may be tens of thousands of segments, and
    // this runs once for each listing page of a thousand objects.
    for (const { name } of known) left.delete(name)
    for (const name of this.#remote.chapterNames) left.delete(name)
    // A retry must not use the key of an object that may be deleted.
    if (this.#upload !== null && !this.#isPending(this.#upload)) this.#upload = null
    const pending = this.#upload?.random
    return page.filter(({ key }) => left.has(key) && (pending === undefined || !key.includes(pending)))
  }

  /** Whether retention, DeleteRecords or disabled tiering has deleted the records of this object. A manifest page has no records. */
  #isDeleted(name: string): boolean {
    const { partition, parts } = this.#remote
    const { remote, retention } = partition.rules
    if (remote === null || parseObjectName(name)?.kind === 'chapter') return true
    const segment = segmentInName(name)
    if (segment === null || segment.endOffset > partition.logStartOffset) return false
    // Objects also expire by retention, because the quarantine restarts with each leader epoch and so may never end.
    const isExpired =
      retention.retentionMs >= 0 && parts.clock.wallMs() - segment.retentionTimeMs > retention.retentionMs
    return isExpired || segment.endOffset > this.#remote.inheritedStartOffset
  }

  /** Handles `remote.storage.enable=false` with `remote.log.delete.on.disable=true`, after which only the local log remains. */
  async #deleteAll(leaderEpoch: number): Promise<void> {
    if (this.#emptiedIn === leaderEpoch) return
    this.#remote.parts.probes?.reach('remote.tiering-cleanup-begun')
    try {
      await this.#remote.segments()
    } catch (error) {
      if (!hasFailed(error, 'full')) throw error
      this.#remote.assertLeads(leaderEpoch)
      await this.#freeSpace()
    }
    if ((this.#remote.knownSegments ?? []).length > 0) await this.#remote.update(() => [], leaderEpoch)
    this.#cleaned = NEVER
    await this.#removeLeftovers(leaderEpoch)
    this.#emptiedIn = leaderEpoch
  }
}

/**
 * Verifies a segment before it is uploaded. All replicas later delete their local copies, so a corrupt segment from this disk must not
 * become the only copy. Rejects with CorruptLogError.
 */
async function assertWhole(segment: Segment): Promise<void> {
  const range = { from: 0, to: segment.writtenBytes, depth: 'whole' } as const
  const position = await segment.scan(range, (buffer, at) => checkCrc(buffer, at))
  if (position === range.to) return
  throw new CorruptLogError(
    `Cannot upload "${segment.file.path}": it is corrupt at position ${position}. If another replica is in sync, transfer leadership to that replica`,
  )
}

/** An object is listed twice if a leader has truncated its entry, and a later leader has recovered the rest. */
function namesBelow(segments: readonly RemoteSegment[], offset: number): readonly string[] {
  const names = new Set(segments.filter(({ endOffset }) => endOffset <= offset).map(({ name }) => name))
  for (const { name } of segmentsFrom(segments, offset)) names.delete(name)
  return [...names]
}

/**
 * Returns the segment list with the uploaded segment added. The result never has a gap, because a leader that has lost its disk uses the
 * start of the list as the partition's start offset.
 */
function withCopy(
  segments: readonly RemoteSegment[],
  copied: RemoteSegment,
  logStartOffset: number,
): readonly RemoteSegment[] {
  const endOffset = segments.at(-1)?.endOffset ?? logStartOffset
  // Another write by this leader may already have listed a copy of the segment.
  if (copied.startOffset <= endOffset) return [...segments, ...segmentsFrom([copied], endOffset)]
  return copied.startOffset <= logStartOffset ? segmentsFrom([copied], logStartOffset) : segments
}

function backoffRuns(failures: number): number {
  return Math.min(SKIPPED_RUNS_MAX, Math.floor(2 ** (failures - FAILURES_WITHOUT_BACKOFF - 1)))
}

/**
 * Estimates the segment's bytes from the offset on. Replicas roll segments at different offsets, so an earlier leader may already have
 * uploaded the first records. Counting them twice would make `retention.bytes` delete too much.
 */
function bytesFrom(
  offset: number,
  { baseOffset, endOffset, bytes }: { readonly baseOffset: number; readonly endOffset: number; readonly bytes: number },
): number {
  return offset <= baseOffset ? bytes : Math.floor((bytes * (endOffset - offset)) / (endOffset - baseOffset))
}
