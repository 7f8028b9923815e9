/**
 * Tracks which segments of one partition are in the object store. The leader adds and removes them (remote-writer.ts), and all replicas
 * read them (remote-reader.ts).
 *
 * The manifest lists the segments (packages/storage/src/remote/manifest.ts). Each replica reads it on demand. The manifest is valid only if
 * the current leader has written it or taken it over by writing its own epoch, because an earlier leader's uploads may differ from this
 * leader's records. Each writer has its own leader epoch, so the epoch in the manifest fences all earlier writers.
 */
import { assert, randomUuid } from '@ottla/base'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { RemoteLogError } from '@ottla/storage'
import {
  coveredEndOffset,
  ManifestError,
  ManifestObjects,
  type ManifestPage,
  MissingPageError,
  type RemoteSegment,
  type StoredManifest,
  segmentFrom,
  segmentsBelow,
} from '@ottla/storage/remote'
import { LogComparison } from './log-comparison.ts'
import { historyAfter } from './log-restart.ts'
import { type Found, ManifestReconciler } from './manifest-reconciler.ts'
import { ManifestRepair } from './manifest-repair.ts'
import { type NamedObject, Quarantine } from './quarantine.ts'
import { firstDifferentOffset } from './record-comparison.ts'
import { GapError, nameOf, RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import { FOLLOWER_AGE_MS_MAX, RemoteReader } from './remote-reader.ts'
import type { History, RemoteMetrics, RemoteRecords, TieredPartition } from './remote-records.ts'
import { RemoteSizes, RemoteTraffic } from './remote-stats.ts'
import { findUploaded } from './unlisted-segments.ts'

const WRITE_ATTEMPTS_MAX = 3

/** This replica's view of the manifest. */
interface View {
  readonly segments: readonly RemoteSegment[]
  readonly chapters: readonly ManifestPage[]
  /** The start offset that a manifest without segments records. */
  readonly startOffset: number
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
  readonly #reconciler: ManifestReconciler
  /** The prefix of the `write` field in each manifest that this instance has written. */
  readonly #writerId: string
  #isClosed = false
  /** The last leader epoch in which the objects were listed because the manifest is corrupt. */
  #searchedEpoch = -1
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

  constructor(partition: TieredPartition, parts: RemoteParts) {
    this.partition = partition
    this.parts = parts
    this.#manifests = new ManifestObjects({ ...parts, keyOf: (name) => this.keyOf(name) })
    this.#repair = new ManifestRepair(this, this.#manifests)
    this.errors = new RemoteErrors(partition, parts)
    this.reader = new RemoteReader(this)
    this.#writerId = randomUuid(parts.random)
    this.#reconciler = new ManifestReconciler(this, { repair: this.#repair, writerId: this.#writerId })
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

  /** The offset below which the manifest accounts for every record, as either uploaded or deleted. */
  get recordedEndOffset(): number {
    return this.#view?.segments.at(-1)?.endOffset ?? this.#view?.startOffset ?? 0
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
      missingOffsets: partition.isLeader ? this.#reconciler.missingOffsets + (this.reader.missing?.offsets ?? 0) : 0,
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
    const { chapters = [], startOffset = 0 } = stored?.manifest ?? {}
    return { ...own, chapters, startOffset, version: stored?.version ?? null, readMs }
  }

  /** The new leader writes its epoch into the manifest, which fences all earlier leaders. */
  async #takeOver(leaderEpoch: number): Promise<View> {
    const view = await this.#reconcile(await this.#findForTakeover(leaderEpoch), leaderEpoch)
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

  /** If the manifest is corrupt, the object names still show whether the log is behind. Appends then wait for a rebuild. */
  async #findForTakeover(leaderEpoch: number): Promise<Found> {
    try {
      return await this.#find()
    } catch (error) {
      if (error instanceof ManifestError && !this.comparison.isVerified && this.#searchedEpoch !== leaderEpoch) {
        await findUploaded(this, null, leaderEpoch)
        this.#searchedEpoch = leaderEpoch
      }
      throw error
    }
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

  /** Replaces the view with one that agrees with the log. The caller writes it. */
  async #reconcile(found: Found, leaderEpoch: number): Promise<View> {
    const { stored } = found
    const { segments, conflicting } = await this.#reconciler.reconcile(found, leaderEpoch)
    this.assertLeads(leaderEpoch)
    const view = this.#viewOf(stored, { segments, leaderEpoch, isDirty: stored !== null || segments.length > 0 })
    this.inheritedStartOffset = segments[0]?.startOffset ?? this.partition.logStartOffset
    try {
      this.#reconciler.assertNoGap(segments)
      await this.#repair.quarantineRemoved(conflicting, { kept: segments, leaderEpoch })
    } catch (error) {
      this.#suspend(view, error)
      throw error
    }
    this.assertLeads(leaderEpoch)
    if (stored !== null) this.parts.probes?.reach('manifest.takeover')
    this.#view = view
    return view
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
      const history = await historyAfter(this, segments, segment)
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
