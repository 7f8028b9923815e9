/**
 * Tracks which segments of one partition are in the object store. The leader adds and removes them (remote-writer.ts), and all replicas
 * read them (remote-reader.ts).
 *
 * The manifest lists the segments (packages/storage/src/remote/manifest.ts). Each replica reads it on demand. The manifest is valid only if
 * the current leader has written it or taken it over by writing its own epoch, because an earlier leader's uploads may differ from this
 * leader's records. Each writer has its own leader epoch, so the epoch in the manifest fences all earlier writers.
 */
import { assert, randomUuid } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { CorruptLogError, type Log, RemoteLogError } from '@ottla/storage'
import {
  coveredEndOffset,
  epochsBelow,
  MANIFEST_NAME,
  ManifestError,
  ManifestObjects,
  type ManifestPage,
  MissingPageError,
  producersOf,
  type RemoteSegment,
  type StoredManifest,
  segmentFrom,
  segmentsBelow,
  segmentsFrom,
} from '@ottla/storage/remote'
import { type Comparison, LogComparison } from './log-comparison.ts'
import { ManifestRepair } from './manifest-repair.ts'
import { type NamedObject, Quarantine } from './quarantine.ts'
import { firstDifferentOffset } from './record-comparison.ts'
import { GapError, nameOf, placeOf, RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import { FOLLOWER_AGE_MS_MAX, RemoteReader } from './remote-reader.ts'
import type { History, RemoteMetrics, RemoteRecords, TieredPartition } from './remote-records.ts'
import { RemoteSizes, RemoteTraffic } from './remote-stats.ts'
import { findUploaded, type Uploaded } from './unlisted-segments.ts'

const WRITE_ATTEMPTS_MAX = 3

/** The result of a leader's attempt to read the manifest. */
interface Found {
  /** Null if there is no manifest. */
  readonly stored: StoredManifest | null
  /** False if the manifest or one of its pages is missing. */
  readonly isWhole: boolean
}

/** This replica's view of the manifest. */
interface View {
  readonly segments: readonly RemoteSegment[]
  readonly chapters: readonly ManifestPage[]
  /** The version of the manifest object; null if there is none. */
  readonly version: string | null
  /** The leader epoch in which the view is valid. */
  readonly leaderEpoch: number
  readonly readMs: number
  /** Whether the leader has yet to write this view, which may differ from the stored manifest. */
  readonly isDirty?: boolean
}

export class RemoteLog implements RemoteRecords {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  readonly traffic = new RemoteTraffic()
  readonly reader: RemoteReader
  readonly errors: RemoteErrors
  readonly comparison: LogComparison
  readonly quarantine: Quarantine
  readonly #sizes = new RemoteSizes()
  readonly #manifests: ManifestObjects
  readonly #repair: ManifestRepair
  /** The prefix of the `write` field in each manifest that this instance has written. */
  readonly #writerId: string
  /** The last leader epoch that was higher than that of all objects when it began. Objects with this epoch are this instance's own. */
  #ownEpoch = -1
  #isClosed = false
  #missingOffsets = 0
  /**
   * The start offset of the segment list when this leader took it over. An earlier leader may only have inferred this offset, so it does
   * not prove that the records below it were deleted.
   */
  inheritedStartOffset = 0
  #view: View | null = null
  /** The view that a leader uses while it cannot write the manifest. It is sufficient for reads. */
  #unwritten: View | null = null
  /** The writer's last error. */
  lastError: Error | null = null
  #loading: { readonly leaderEpoch: number; readonly view: Promise<View> } | null = null

  /** `readOwn`: see `RemoteReader`. */
  constructor(partition: TieredPartition, parts: RemoteParts, { readOwn }: { readonly readOwn: Log['read'] }) {
    this.partition = partition
    this.parts = parts
    this.#manifests = new ManifestObjects({ ...parts, keyOf: (name) => this.keyOf(name) })
    this.#repair = new ManifestRepair(this, this.#manifests)
    this.errors = new RemoteErrors(partition, parts)
    this.reader = new RemoteReader(this, { readOwn })
    this.#writerId = randomUuid(parts.random)
    this.comparison = new LogComparison(partition, parts)
    this.quarantine = new Quarantine(partition, parts)
  }

  close(): void {
    this.#isClosed = true
  }

  /** The cached segment list. Null if this replica has none that is valid in this leader epoch. */
  get knownSegments(): readonly RemoteSegment[] | null {
    return this.#view?.leaderEpoch === this.partition.leaderEpoch ? this.#view.segments : null
  }

  /**
   * Like `knownSegments`, but also set on a leader while the store is too full to write its manifest. In that case an earlier leader is not
   * fenced yet, and may still change the list.
   */
  get foundSegments(): readonly RemoteSegment[] | null {
    return this.knownSegments ?? this.#unwrittenNow?.segments ?? null
  }

  get #unwrittenNow(): View | null {
    return this.#unwritten?.leaderEpoch === this.partition.leaderEpoch ? this.#unwritten : null
  }

  /** The names of the manifest's page objects. */
  get chapterNames(): readonly string[] {
    return this.#view?.chapters.map(({ name }) => name) ?? []
  }

  get isKnown(): boolean {
    return this.knownSegments !== null
  }

  get stats(): RemoteMetrics {
    const { partition, knownSegments, lastError } = this
    const { objects: quarantinedObjects, bytes: quarantinedBytes } = this.quarantine.size
    return {
      ...this.traffic.counts,
      ...this.#sizes.of(partition, knownSegments),
      ...{ quarantinedObjects, quarantinedBytes },
      waitingForSpace: partition.isLeader && hasFailed(lastError, 'full') ? 1 : 0,
      missingOffsets: partition.isLeader ? this.#missingOffsets + (this.reader.missing?.offsets ?? 0) : 0,
    }
  }

  keyOf(name: string): string {
    return `${this.prefix}${name}`
  }

  get prefix(): string {
    const { topicId, index } = this.partition
    return `${this.parts.clusterId()}/${topicId}/${index}/`
  }

  /** Returns the current segments. A leader first takes over the manifest. Rejects with ObjectStoreError or RemoteLogError. */
  async segments({
    ageMsMax = Number.POSITIVE_INFINITY,
  }: {
    readonly ageMsMax?: number
  } = {}): Promise<readonly RemoteSegment[]> {
    const { leaderEpoch, isLeader } = this.partition
    const view = this.#view
    if (isLeader) this.comparison.attempt()
    if (isLeader && this.#loading?.leaderEpoch === leaderEpoch) return (await this.#loading.view).segments
    const isFresh = isLeader || (view !== null && this.parts.clock.monotonicMs() - view.readMs <= ageMsMax)
    if (view?.leaderEpoch === leaderEpoch && isFresh) return view.segments
    if (this.#loading?.leaderEpoch !== leaderEpoch) {
      const loading = { leaderEpoch, view: isLeader ? this.#takeOver(leaderEpoch) : this.#follow(leaderEpoch) }
      this.#loading = loading
      const ended = (): void => {
        if (this.#loading === loading) this.#loading = null
      }
      loading.view.then(ended, ended)
    }
    return (await this.#loading!.view).segments
  }

  async #follow(leaderEpoch: number): Promise<View> {
    const stored = await this.#get()
    if (stored !== null && stored.manifest.leaderEpoch !== leaderEpoch) {
      throw new RemoteLogError(
        `The leader of "${nameOf(this.partition)}" has not yet taken ownership of the manifest in the object store`,
      )
    }
    const segments = stored?.manifest.segments ?? []
    const view = this.#viewOf(stored, { segments, leaderEpoch })
    if (this.partition.leaderEpoch !== leaderEpoch) return view
    // A missing manifest may have been lost, so it does not prove that the log has all uploaded records.
    if (stored !== null) this.comparison.follow(segments)
    this.#view = view
    return view
  }

  #viewOf(stored: StoredManifest | null, own: Pick<View, 'segments' | 'leaderEpoch' | 'isDirty'>): View {
    const readMs = this.parts.clock.monotonicMs()
    return { ...own, chapters: stored?.manifest.chapters ?? [], version: stored?.version ?? null, readMs }
  }

  /** The new leader writes its epoch into the manifest, which fences all earlier leaders. */
  async #takeOver(leaderEpoch: number): Promise<View> {
    const view = await this.#reconcile(await this.#find(), leaderEpoch)
    try {
      if (view.isDirty) await this.update((all) => all, leaderEpoch)
    } catch (error) {
      this.#suspend(view, error)
      throw error
    }
    this.assertLeads(leaderEpoch)
    this.#unwritten = null
    this.comparison.tookOver()
    return this.#view!
  }

  /** Handles a failed takeover, which the next call retries. If the error is persistent, readers use this view in the meantime. */
  #suspend(view: View, error: unknown): void {
    if (view.leaderEpoch !== this.partition.leaderEpoch) return
    this.#view = null
    if (isRefused(error) || error instanceof GapError) this.#unwritten = view
  }

  async #find(): Promise<Found> {
    try {
      const stored = await this.#get()
      return { stored, isWhole: stored !== null }
    } catch (error) {
      if (!(error instanceof MissingPageError)) throw error
      return { stored: error.rest, isWhole: false }
    }
  }

  /** Reconciles the log with the segment list, from the partition's start offset on. The caller writes the list. */
  async #reconcile(found: Found, leaderEpoch: number): Promise<View> {
    const { partition } = this
    const { log } = partition
    const { stored } = found
    const { segments: uploaded, unlistedOffset, expired, comparison } = await this.#compare(found, leaderEpoch)
    const shared = comparison.kind === 'conflict' ? segmentsBelow(uploaded, comparison.offset) : uploaded
    const isBehind = comparison.kind === 'manifest ahead' && partition.rules.remote !== null
    if (isBehind) {
      this.#assertComplete(found, { uploaded, unlistedOffset })
      await this.#restartAfter(uploaded, leaderEpoch)
      this.#repair.reportRecovered(segmentsFrom(uploaded, unlistedOffset))
    }
    // An earlier leader may be deleting an unlisted object. So the leader uploads the records again if its log has them.
    const listed = isBehind ? shared : [...expired, ...segmentsBelow(shared, unlistedOffset)]
    const isDeleted = found.isWhole && comparison.kind === 'contained' && (await this.#repair.endsWithDeleted(listed))
    const isWhole = isBehind || (found.isWhole && !isDeleted)
    this.assertLeads(leaderEpoch)
    // This replica's start offset may lag behind retention.
    if (isDeleted) partition.logStart.remoteStartsAt(listed[0]!.startOffset)
    const startOffset = stored?.manifest.startOffset ?? 0
    let segments = await this.#repair.withRecovered(isWhole ? listed : [], { startOffset, compared: shared })
    this.assertLeads(leaderEpoch)
    if (comparison.kind === 'conflict' && isWhole) segments = this.#repair.withCompacted(segments, uploaded)
    const view = this.#viewOf(stored, { segments, leaderEpoch, isDirty: stored !== null || segments.length > 0 })
    // Apply the start offset even if the store currently rejects writes; retention continues from that offset. An earlier leader may have
    // deleted records that the local log still has. The partition then includes those records only until local retention removes them.
    if (segments.length > 0) partition.logStart.remoteStartsAt(segments[0]!.startOffset)
    else if (isWhole || partition.knownStartOffset === null) partition.logStart.remoteStartsAt(log.logStartOffset)
    this.inheritedStartOffset = segments[0]?.startOffset ?? partition.logStartOffset
    try {
      this.#assertNoGap(segments)
      const removed = comparison.kind === 'conflict' ? segmentsFrom(uploaded, comparison.offset) : []
      await this.#repair.quarantineRemoved(removed, { kept: segments, leaderEpoch })
    } catch (error) {
      this.#suspend(view, error)
      throw error
    }
    this.assertLeads(leaderEpoch)
    if (stored !== null) this.parts.probes?.reach('manifest.takeover')
    this.#view = view
    return view
  }

  /** Brings the manifest's segment list up to date, and compares the result with the log. */
  async #compare({ stored }: Found, leaderEpoch: number): Promise<Uploaded & { readonly comparison: Comparison }> {
    const { partition } = this
    const found = await findUploaded(this, stored?.manifest ?? null, leaderEpoch)
    const { segments, writerEpoch } = found
    // If the log is older than the uploaded segments, its start offset is stale too.
    const isCurrent = partition.log.logEndOffset >= (segments.at(-1)?.endOffset ?? 0)
    const knowsStart = partition.knownStartOffset !== null && isCurrent
    const uploaded = knowsStart ? segments : await this.#repair.withoutExpired(segments)
    const endOffset = this.comparison.sameEpochsEndOffset(uploaded)
    const differentOffset = await firstDifferentOffset(this, { segments: uploaded, endOffset })
    this.assertLeads(leaderEpoch)
    const comparison = this.comparison.compare(uploaded, differentOffset)
    this.#assertLatest(stored, { leaderEpoch, writerEpoch })
    return { ...found, segments: uploaded, comparison }
  }

  /**
   * Throws if another writer has written the manifest or an object with this leader epoch or a higher one. That writer is either a later
   * leader, or predates a metadata restore that reset the epochs. The controller determines which case applies, and bumps the epoch if this
   * broker is still the leader.
   */
  #assertLatest(
    stored: StoredManifest | null,
    { leaderEpoch, writerEpoch }: { readonly leaderEpoch: number; readonly writerEpoch: number },
  ): void {
    const ofManifest =
      stored === null || stored.manifest.write.startsWith(this.#writerId) ? -1 : stored.manifest.leaderEpoch
    const latest = Math.max(ofManifest, writerEpoch === this.#ownEpoch ? -1 : writerEpoch)
    if (latest >= leaderEpoch) {
      this.partition.needsEpochAbove(latest)
      throw new RemoteLogError(`Another broker leads "${nameOf(this.partition)}"`)
    }
    this.#ownEpoch = leaderEpoch
  }

  /** Throws unless the log can continue after these segments without hiding lost records. */
  #assertComplete(
    { stored, isWhole }: Found,
    { uploaded, unlistedOffset }: { readonly uploaded: readonly RemoteSegment[]; readonly unlistedOffset: number },
  ): void {
    // The leader epochs in a missing manifest page are not recorded anywhere else.
    if (stored !== null && !isWhole) {
      const key = this.keyOf(MANIFEST_NAME)
      throw new ManifestError(`Cannot read "${key}": a manifest page is missing; run "ottla bucket rebuild"`)
    }
    const beforeGap = uploaded.find(({ endOffset }, at) => {
      const next = uploaded[at + 1]
      return next !== undefined && next.startOffset >= unlistedOffset && next.startOffset > endOffset
    })
    if (beforeGap !== undefined) throw this.errors.needsRebuild({ firstOffset: beforeGap.endOffset })
  }

  /**
   * Throws if there is a gap between the segments and the log. The leader then writes no manifest, because a manifest that started after
   * the gap would hide the data loss.
   */
  #assertNoGap(segments: readonly RemoteSegment[]): void {
    const { log, logStartOffset } = this.partition
    const firstOffset = Math.max(segments.at(-1)?.endOffset ?? 0, logStartOffset)
    this.#missingOffsets = Math.max(0, log.logStartOffset - firstOffset)
    if (this.#missingOffsets > 0) throw this.errors.gap({ firstOffset, endOffset: log.logStartOffset })
  }

  /** Lists the partition's objects whose names come after `afterName`, one page at a time. */
  async *list(afterName = ''): AsyncGenerator<readonly NamedObject[]> {
    const { prefix } = this
    for (let after = prefix + afterName; ; ) {
      const page = await this.parts.store.list(prefix, { after })
      if (page.length === 0) return
      yield page.map(({ key, size }) => ({ key: key.slice(prefix.length), size }))
      after = page.at(-1)!.key
    }
  }

  /** On the leader, rewrites the manifest if it was deleted or replaced. Rejects like `update`. */
  async verify(leaderEpoch: number): Promise<void> {
    const { stored, isWhole } = await this.#find()
    this.assertLeads(leaderEpoch)
    const isIntact = stored === null ? this.#view?.version === null : isWhole && stored.version === this.#view?.version
    if (!isIntact || this.#view?.isDirty) await this.update((all) => all, leaderEpoch)
  }

  /** On the leader, rewrites the manifest if it uses any of these lost pages. Rejects like `update`. */
  async replacePages(lost: ReadonlySet<string>, leaderEpoch: number): Promise<void> {
    this.assertLeads(leaderEpoch)
    const view = this.#view
    if (view === null || !view.chapters.some(({ name }) => lost.has(name))) return
    this.#repair.reportRecovered(view.chapters.flatMap(({ name, segments }) => (lost.has(name) ? segments : [])))
    this.#view = { ...view, chapters: view.chapters.filter(({ name }) => !lost.has(name)), isDirty: true }
    await this.update((all) => all, leaderEpoch)
  }

  /**
   * Called when the log references deleted shared objects. A stale manifest may not list the merged segments with their records, so the
   * leader searches for those segments.
   */
  recoverMerged(): void {
    this.#repair.neededEndOffset = this.partition.log.logEndOffset
    this.#view = null
  }

  /** Resets the log to the end of the uploaded records, because it lacks committed records. Appends are blocked in the meantime. */
  async #restartAfter(segments: readonly RemoteSegment[], leaderEpoch: number): Promise<void> {
    const { partition, parts } = this
    const last = segments.at(-1)!
    const history = await this.#historyAt(segments, last)
    this.assertLeads(leaderEpoch)
    this.#missingOffsets = history === null ? last.endOffset - last.startOffset : 0
    // Without the producer state, the log would accept duplicates. The object may be restorable, so the operator decides.
    if (history === null) throw this.errors.lastMissing(last, this.keyOf(last.name))
    const savedTo = await this.#saveUnverified(segments, leaderEpoch).catch((error) => this.#notSaved(error))
    this.assertLeads(leaderEpoch)
    if ((partition.leaderRole?.producersWaiting ?? 0) > 0) {
      throw new RemoteLogError(
        `Cannot reset the log of "${nameOf(this.partition)}" yet: producers are waiting for acknowledgements`,
      )
    }
    parts.logger[savedTo === null || partition.rules.mayLoseRecords ? 'warn' : 'error'](
      "A partition's local log is behind the object store, possibly due to a restore or a disk loss. The log will resume after the last remote record. Records that were not uploaded are lost",
      {
        event: 'tiering.log-restarted',
        ...placeOf(partition),
        localEndOffset: partition.log.logEndOffset,
        logEndOffset: history.startOffset,
        ...(savedTo !== null && { savedTo }),
      },
    )
    parts.probes?.reach('remote.log-restored-from-bucket')
    await partition.restartAfter(history)
    this.assertLeads(leaderEpoch)
    this.comparison.compare(segments)
  }

  /**
   * Saves the records of the log that the manifest may lack, and returns the path of the copy. They are usually uncommitted or expired, but
   * they may have been acknowledged after a restore.
   */
  async #saveUnverified(segments: readonly RemoteSegment[], leaderEpoch: number): Promise<string | null> {
    const { partition } = this
    const { log, topicId, topicName, index } = partition
    const first = segments[0]!
    const sharedEnd = this.comparison.sharedEndOffset(segments)
    const unexpired = sharedEnd > first.startOffset ? sharedEnd : await this.#firstUnexpiredOffset(first)
    const offset = Math.max(Math.min(unexpired, sharedEnd), log.logStartOffset)
    const isWanted = (): boolean => this.leads(leaderEpoch)
    if (offset >= log.logEndOffset || !isWanted()) return null
    const reason = partition.rules.mayLoseRecords ? 'unclean-election' : 'possibly-committed'
    return await partition.truncatedRecords.save(log, { topicId, topicName, index, offset, reason, isWanted })
  }

  /**
   * Local records below the first uploaded segment cannot be compared. Such a record is considered expired if it may come from a backup
   * and is not newer than that segment. A diskless log is short, and its timestamps are in the object store, so all of it is saved.
   */
  async #firstUnexpiredOffset(first: RemoteSegment): Promise<number> {
    const { log, rules, recoveredEndOffset } = this.partition
    if (rules.isDiskless) return log.logStartOffset
    const newer = await log.offsetForTimestamp(first.maxTimestamp + 1)
    return Math.min(newer?.offset ?? Infinity, recoveredEndOffset)
  }

  /** The partition is unavailable until its records are saved, unless the topic allows unclean elections and so prefers availability. */
  #notSaved(error: unknown): null {
    if (!(error instanceof DiskError || error instanceof CorruptLogError)) throw error
    if (!this.partition.rules.mayLoseRecords) throw this.errors.unsaved(error)
    this.parts.logger.warn(
      'Cannot back up the local records that diverge from the object store. They will be discarded, because the topic allows unclean elections',
      { event: 'tiering.tail-not-saved', ...placeOf(this.partition), error },
    )
    return null
  }

  /** Returns null if the object of `last` does not exist. */
  async #historyAt(segments: readonly RemoteSegment[], last: RemoteSegment): Promise<History | null> {
    try {
      const producers = await producersOf(this.parts.chunks, this.keyOf(last.name), last)
      return { startOffset: last.endOffset, epochs: epochsBelow(segments, last.endOffset), producers }
    } catch (error) {
      if (hasFailed(error, 'absent')) return null
      throw error
    }
  }

  /**
   * On the leader, writes the manifest with a new segment list. Resolves when the write has definitely succeeded, after which no earlier
   * write can take effect. Rejects with ObjectStoreError if the outcome is unknown, and with RemoteLogError if this broker no longer leads
   * in `leaderEpoch`, the epoch in which the caller decided on the change.
   */
  async update(
    change: (segments: readonly RemoteSegment[]) => readonly RemoteSegment[],
    leaderEpoch: number,
  ): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      this.assertLeads(leaderEpoch)
      const view = this.#view
      assert(view !== null, 'The manifest must be read before it is updated')
      const { chapters } = view
      const write = `${this.#writerId}.${randomUuid(this.parts.random)}`
      const startOffset = this.partition.logStartOffset
      const manifest = { write, leaderEpoch, startOffset, chapters, segments: change(view.segments) }
      const condition = view.version === null ? { onlyIfAbsent: true } : { ifMatch: view.version }
      try {
        return this.#written(await this.#manifests.write(manifest, condition))
      } catch (error) {
        if (!(error instanceof ObjectStoreError) || isRefused(error)) throw error
        this.parts.probes?.reach('manifest.write-failed')
        const found = await this.#find()
        const { stored } = found
        if (found.isWhole && stored?.manifest.write === write) return this.#written(stored)
        if ((stored?.version ?? null) !== view.version) await this.#reconcile(found, leaderEpoch)
        if (attempt === WRITE_ATTEMPTS_MAX) throw error
      }
    }
  }

  #written(stored: StoredManifest): void {
    const { segments, leaderEpoch } = stored.manifest
    this.assertLeads(leaderEpoch)
    this.#view = this.#viewOf(stored, { segments, leaderEpoch })
    this.#repair.neededEndOffset = 0
    this.parts.probes?.reach('manifest.written')
  }

  leads(leaderEpoch: number): boolean {
    const { partition } = this
    // While the log is being truncated, its overlap with the object store is unknown.
    return !this.#isClosed && partition.isLeader && partition.leaderEpoch === leaderEpoch && partition.log.isUsable
  }

  assertLeads(leaderEpoch: number): void {
    if (!this.leads(leaderEpoch))
      throw new RemoteLogError(`This broker is no longer the leader of "${nameOf(this.partition)}"`)
  }

  #get(): Promise<StoredManifest | null> {
    return this.#manifests.read(this.#view?.chapters ?? [])
  }

  /** Discards the cached manifest, so that the next call reads it again. */
  forgetManifest(): void {
    this.#view = null
  }

  /** Like `segments`, but also works while the store rejects writes. */
  async readable(options: { readonly ageMsMax?: number } = {}): Promise<readonly RemoteSegment[]> {
    const isRecent = (view: View): boolean => this.parts.clock.monotonicMs() - view.readMs <= FOLLOWER_AGE_MS_MAX
    const known = this.#unwrittenNow
    if (known !== null && isRecent(known)) return known.segments
    try {
      return await this.segments(options)
    } catch (error) {
      const found = this.#unwrittenNow
      if (found === null || !(isRefused(error) || error instanceof GapError)) throw error
      return found.segments
    }
  }

  copiedEndOffset(): Promise<number> {
    return this.errors.translated(async () => {
      const ageMsMax = this.parts.probes?.knob('remote.follower-manifest-age-ms') ?? FOLLOWER_AGE_MS_MAX
      const { isLeader } = this.partition
      const listed = await this.segments({ ageMsMax })
      const segments = isLeader ? listed : await this.#matchingLog(listed)
      // If tiering was disabled in the meantime, the segments may have been deleted, even if it is enabled again.
      if (this.#isClosed) throw new RemoteLogError(`The tiering settings of "${nameOf(this.partition)}" have changed`)
      const { log, logStartOffset, knownStartOffset } = this.partition
      const covered = coveredEndOffset(segments, Math.max(log.logStartOffset, knownStartOffset ?? 0))
      return Math.min(covered, segments.at(-1)?.endOffset ?? logStartOffset)
    })
  }

  /**
   * Returns the segments up to the first difference from a follower's log. After a restore, the manifest may have the current leader epoch
   * although it predates the restore, and the leader has not compared it with its log yet.
   */
  async #matchingLog(segments: readonly RemoteSegment[]): Promise<readonly RemoteSegment[]> {
    const { retainedSegments, logEndOffset, writtenOffset } = this.partition.log
    // A log that failed on a full disk can read only the records that it has written.
    const endOffset = this.comparison.sharedEndOffset(segments, writtenOffset)
    // Replicas roll at different offsets, so the manifest may end inside the oldest local segment for days. No local segment can be deleted
    // during that time.
    if (endOffset < (retainedSegments[1]?.baseOffset ?? logEndOffset)) return segmentsBelow(segments, endOffset)
    return segmentsBelow(segments, (await firstDifferentOffset(this, { segments, endOffset })) ?? endOffset)
  }

  historyBelow(offset: number): Promise<History | null> {
    return this.errors.translated(async () => {
      const segments = await this.segments({ ageMsMax: 0 })
      const segment = segmentFrom(segments, offset - 1)
      if (segment === undefined || segment.startOffset >= offset) return null
      this.parts.probes?.reach('remote.follower-starts-from-bucket')
      const history = await this.#historyAt(segments, segment)
      if (history !== null) return history
      // Retention may have deleted the segment since the manifest was read.
      const isListed = (await this.#get())?.manifest.segments.some(({ name }) => name === segment.name)
      if (isListed) throw this.errors.missing(segment, this.keyOf(segment.name))
      throw new RemoteLogError(`The manifest of "${nameOf(this.partition)}" no longer lists offset ${offset - 1}`)
    })
  }
}

/** Whether the error means that the store rejects writes until an operator intervenes. Its objects are still readable. */
function isRefused(error: unknown): boolean {
  return hasFailed(error, 'full') || hasFailed(error, 'denied')
}
