/**
 * The records of one partition in the object store: reads them, and knows which segments are there. The leader changes that
 * (remote-writer.ts).
 *
 * What is there stands in the manifest (log/remote/manifest.ts). Each replica reads it when it needs it. It counts only if the current
 * leader has written it, or has taken it over: what an earlier leader has copied may differ from the records of this one.
 * Each writer has a leader epoch of its own, so the manifest's epoch fences all earlier ones.
 */
import { assert } from '@ottla/base/assert.ts'
import { Counter } from '@ottla/base/counters.ts'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects/object-store.ts'
import { randomUuid } from '@ottla/base/random.ts'
import type { Log, ReadLease, ReadRequest, TimestampOffset } from '../../log/log.ts'
import { CorruptLogError, RemoteLogError } from '../../log/log-errors.ts'
import { EMPTY_LEASE } from '../../log/read-lease.ts'
import { type Chapter, MANIFEST_NAME, ManifestError } from '../../log/remote/manifest.ts'
import { ManifestObjects, MissingChapterError, type StoredManifest } from '../../log/remote/manifest-objects.ts'
import {
  coveredEndOffset,
  epochsBelow,
  type RemoteSegment,
  segmentFrom,
  segmentsBelow,
  segmentsFrom,
} from '../../log/remote/remote-segments.ts'
import { type OpenedSegment, producersOf } from '../../log/remote/segment-object.ts'
import { readSegment } from '../../log/segment/segment-read.ts'
import { findTimestamp, largestTimestampIn } from '../../log/segment/timestamp-lookup.ts'
import type { AbortedTransaction } from '../../log/segment/transaction-index.ts'
import { LogComparison } from './log-comparison.ts'
import { ManifestRepair } from './manifest-repair.ts'
import { type NamedObject, Quarantine } from './quarantine.ts'
import { inTime, type RemoteParts } from './remote-parts.ts'
import type { History, RemoteFigures, RemoteRecords, TieredPartition } from './remote-records.ts'

/** How old the manifest may be that a follower goes by before it deletes what is copied. */
const FOLLOWER_AGE_MS_MAX = 5000
const WRITE_ATTEMPTS_MAX = 3
/** Between two log lines about one partition. */
const LOG_INTERVAL_MS = 60_000

const FULL =
  'The object store has no room: old segments of a partition stay on the disks of the brokers. Make room there, or lower retention.ms; then copying goes on by itself'
const UNUSABLE =
  'Records of a partition in the object store cannot be used now: trying again. If this lasts, look at the store and its settings'

const GAP =
  'Records of a partition are in neither tier: consumers stop there, and nothing more is uploaded. Check "object.store", and restore the objects or the manifest. If they are lost, delete the records below endOffset'
const DISPLACED =
  'Another leader has taken over the manifest of a partition that this broker had found in use. If this cluster is a copy of one that still runs, stop it: they must not share "object.store"'

class GapError extends RemoteLogError {}

/** What a leader finds in the object store. */
interface Found {
  /** Null if there is no manifest. */
  readonly stored: StoredManifest | null
  /** False if the manifest or one of its chapters is missing. */
  readonly isWhole: boolean
}

/** The manifest as this replica knows it. */
interface View {
  readonly segments: readonly RemoteSegment[]
  readonly chapters: readonly Chapter[]
  /** Of the object; null if there is none. */
  readonly version: string | null
  /** The leader epoch in which it holds. */
  readonly leaderEpoch: number
  readonly readMs: number
}

export class RemoteLog implements RemoteRecords {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  readonly traffic = {
    fetchedBytes: new Counter(),
    fetches: new Counter(),
    failedFetches: new Counter(),
    copiedBytes: new Counter(),
    copies: new Counter(),
    failedCopies: new Counter(),
    deletions: new Counter(),
    failedDeletions: new Counter(),
  }
  readonly comparison: LogComparison
  readonly quarantine: Quarantine
  readonly #manifests: ManifestObjects
  readonly #repair: ManifestRepair
  /** Begins the `write` of each manifest that this object has written. */
  readonly #writerId: string
  /** The last leader epoch in which it has written one. */
  #writtenEpoch = -1
  /** It has found a manifest that its metadata cannot explain: this cluster was restored, or is a copy. */
  #isLatecomer = false
  #isClosed = false
  #missingOffsets = 0
  /** The partition was made to begin here because nothing was found below, not because of a deletion. */
  #assumedStartOffset = 0
  #view: View | null = null
  /** What a leader has found that could not write the manifest. It says enough for readers. */
  #unwritten: View | null = null
  /** Of the writer. */
  trouble: Error | null = null
  #loading: { readonly leaderEpoch: number; readonly view: Promise<View> } | null = null
  /** Where it was necessary to read them. */
  readonly #largestTimestamps = new WeakMap<RemoteSegment, { startOffset: number; timestamp: number }>()
  readonly #loggedMs = { warn: Number.NEGATIVE_INFINITY, error: Number.NEGATIVE_INFINITY }
  #counted: { readonly segments: readonly RemoteSegment[]; readonly bytes: number } = { segments: [], bytes: 0 }

  readonly #readOwn: Log['read']

  /** `readOwn`: as `Log.read`, with the records themselves where the log has references. */
  constructor(partition: TieredPartition, parts: RemoteParts, { readOwn }: { readonly readOwn: Log['read'] }) {
    this.partition = partition
    this.parts = parts
    this.#manifests = new ManifestObjects({ ...parts, keyOf: (name) => this.keyOf(name) })
    this.#repair = new ManifestRepair(this, this.#manifests)
    this.#readOwn = readOwn
    this.#writerId = randomUuid(parts.random)
    this.comparison = new LogComparison(partition, parts)
    this.quarantine = new Quarantine(partition, parts)
  }

  close(): void {
    this.#isClosed = true
  }

  /** What this replica knows now, without asking. Null if it knows nothing that holds in this leader epoch. */
  get knownSegments(): readonly RemoteSegment[] | null {
    return this.#view?.leaderEpoch === this.partition.leaderEpoch ? this.#view.segments : null
  }

  /** As `knownSegments`; of a leader also while the store has no room for its manifest. Then an earlier leader may still change them. */
  get foundSegments(): readonly RemoteSegment[] | null {
    return this.knownSegments ?? this.#unwrittenNow?.segments ?? null
  }

  get #unwrittenNow(): View | null {
    return this.#unwritten?.leaderEpoch === this.partition.leaderEpoch ? this.#unwritten : null
  }

  /** The names of the objects that the manifest needs beside those of its segments. */
  get chapterNames(): readonly string[] {
    return this.#view?.chapters.map(({ name }) => name) ?? []
  }

  get isKnown(): boolean {
    return this.knownSegments !== null
  }

  /** See `RemoteFigures`. Only the leader knows the sizes. */
  get figures(): RemoteFigures {
    const { log, isLeader, rules } = this.partition
    const counts = Object.fromEntries(Object.entries(this.traffic).map(([name, { value }]) => [name, value]))
    const segments = (isLeader && this.knownSegments) || []
    const copiedEnd = segments.at(-1)?.endOffset ?? 0
    const closed = isLeader && rules.remote !== null ? log.retainedSegments.slice(0, -1) : []
    const waiting = closed.filter((_, at) => log.retainedSegments[at + 1]!.baseOffset > copiedEnd)
    return {
      ...(counts as { readonly [Name in keyof RemoteLog['traffic']]: number }),
      bytes: this.#bytesOf(segments),
      segments: segments.length,
      waitingBytes: waiting.reduce((sum, { bytes }) => sum + bytes, 0),
      waitingSegments: waiting.length,
      waitingForRoom: isLeader && hasFailed(this.trouble, 'full') ? 1 : 0,
      quarantinedObjects: this.quarantine.size.objects,
      quarantinedBytes: this.quarantine.size.bytes,
      missingOffsets: isLeader ? this.#missingOffsets : 0,
    }
  }

  /** Of a list with tens of thousands of segments, the sum is computed once. */
  #bytesOf(segments: readonly RemoteSegment[]): number {
    if (this.#counted.segments !== segments) {
      this.#counted = { segments, bytes: segments.reduce((sum, { sizes }) => sum + sizes.log, 0) }
    }
    return this.#counted.bytes
  }

  keyOf(name: string): string {
    return `${this.prefix}${name}`
  }

  get prefix(): string {
    const { topicId, index } = this.partition
    return `${this.parts.clusterId()}/${topicId}/${index}/`
  }

  /** The segments that hold now. A leader takes over the manifest first. Rejects with ObjectStoreError and RemoteLogError. */
  async segments({
    ageMsMax = Number.POSITIVE_INFINITY,
  }: {
    readonly ageMsMax?: number
  } = {}): Promise<readonly RemoteSegment[]> {
    const { leaderEpoch, isLeader } = this.partition
    const view = this.#view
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
    // Without a manifest, nothing was ever copied.
    if (stored !== null && stored.manifest.leaderEpoch !== leaderEpoch) {
      throw new RemoteLogError(`The leader of "${this.#name}" has not taken over the records in the object store yet`)
    }
    const segments = stored?.manifest.segments ?? []
    const view = this.#viewOf(stored, { segments, leaderEpoch })
    if (this.partition.leaderEpoch !== leaderEpoch) return view
    this.comparison.follow(segments)
    this.#view = view
    return view
  }

  #viewOf(stored: StoredManifest | null, own: Pick<View, 'segments' | 'leaderEpoch'>): View {
    const readMs = this.parts.clock.monotonicMs()
    return { ...own, chapters: stored?.manifest.chapters ?? [], version: stored?.version ?? null, readMs }
  }

  /** The new leader writes its epoch into the manifest, which ends all writes of earlier ones. */
  async #takeOver(leaderEpoch: number): Promise<View> {
    this.comparison.attempt()
    const view = await this.#reconcile(await this.#find(), leaderEpoch)
    try {
      if (view.version !== null || view.segments.length > 0) await this.update((all) => all)
    } catch (error) {
      this.#suspend(view, error)
      throw error
    }
    this.assertLeads(leaderEpoch)
    this.#unwritten = null
    this.comparison.tookOver()
    return this.#view!
  }

  /** The next call takes over again. If the obstacle will last, readers use the view meanwhile. */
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
      if (!(error instanceof MissingChapterError)) throw error
      return { stored: error.rest, isWhole: false }
    }
  }

  /** Makes the log and the list of segments fit together, from the start of the partition on. The caller writes the list. */
  async #reconcile({ stored, isWhole: hasChapters }: Found, leaderEpoch: number): Promise<View> {
    const { partition } = this
    const { log } = partition
    let listed = stored?.manifest.segments ?? []
    // A log that is older than the manifest does not know the current start either.
    const knowsStart = partition.knownStartOffset !== null && log.logEndOffset >= (listed.at(-1)?.endOffset ?? 0)
    if (!knowsStart) listed = await this.#repair.withoutExpired(listed)
    this.assertLeads(leaderEpoch)
    const comparison = this.comparison.compare(listed)
    if (stored !== null) this.#assertLatest(stored, leaderEpoch)
    if (comparison.kind === 'manifest ahead' && partition.rules.remote !== null) {
      // The epochs in a missing chapter are known nowhere else.
      if (!hasChapters) throw new ManifestError(`Cannot read "${this.keyOf(MANIFEST_NAME)}": a chapter is missing`)
      await this.#restartAfter(listed, leaderEpoch)
    }
    const isWhole = hasChapters && !(comparison.kind === 'contained' && (await this.#repair.endsWithDeleted(listed)))
    this.assertLeads(leaderEpoch)
    // This replica may not know yet how far retention has come.
    if (hasChapters && !isWhole) partition.remoteStartsAt(listed[0]!.startOffset)
    const shared = comparison.kind === 'conflict' ? segmentsBelow(listed, comparison.offset) : listed
    const startOffset = stored?.manifest.startOffset ?? 0
    let segments = await this.#repair.withRecovered(isWhole ? shared : [], {
      startOffset,
      others: isWhole ? [] : shared,
    })
    this.assertLeads(leaderEpoch)
    if (comparison.kind === 'conflict' && isWhole) segments = this.#repair.withCompacted(segments, listed)
    const view = this.#viewOf(stored, { segments, leaderEpoch })
    // Also if the store takes no writes now: retention goes on from there. An earlier leader may have deleted records that the local log
    // still has: then the partition starts there only until local retention removes them.
    if (segments.length > 0) partition.remoteStartsAt(segments[0]!.startOffset)
    else if (isWhole || partition.knownStartOffset === null) this.#startWithLog(startOffset)
    try {
      this.#assertNoGap(segments)
      const removed = comparison.kind === 'conflict' ? segmentsFrom(listed, comparison.offset) : []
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

  /**
   * Another writer with this epoch or a later one is a later leader, or the metadata count the epochs again after a restore. The controller
   * knows which, and raises the epoch of a broker that leads. So a cluster takes its manifest back from a copy, and the copy yields.
   */
  #assertLatest({ manifest }: StoredManifest, leaderEpoch: number): void {
    if (manifest.leaderEpoch < leaderEpoch || manifest.write.startsWith(this.#writerId)) return
    if (this.#writtenEpoch < 0 && manifest.segments.length > 0) this.#isLatecomer = true
    if (this.#isLatecomer && this.#writtenEpoch === leaderEpoch) this.#report('error', DISPLACED, {})
    else this.partition.needsEpochAbove(manifest.leaderEpoch)
    throw new RemoteLogError(`Another broker leads "${this.#name}"`)
  }

  /** The object store has nothing that fits. `recorded`: the start that the manifest has. */
  #startWithLog(recorded: number): void {
    const { log, knownStartOffset } = this.partition
    if (log.logStartOffset > Math.max(recorded, knownStartOffset ?? 0)) this.#assumedStartOffset = log.logStartOffset
    this.partition.remoteStartsAt(log.logStartOffset)
  }

  /** Whether retention or DeleteRecords has passed this offset for certain. */
  isDeletedBelow(endOffset: number): boolean {
    return endOffset <= this.partition.logStartOffset && endOffset > this.#assumedStartOffset
  }

  /** A manifest that continued after a gap would hide it, so the leader writes none. */
  #assertNoGap(segments: readonly RemoteSegment[]): void {
    const { log, logStartOffset } = this.partition
    const firstOffset = Math.max(segments.at(-1)?.endOffset ?? 0, logStartOffset)
    this.#missingOffsets = Math.max(0, log.logStartOffset - firstOffset)
    if (this.#missingOffsets > 0) throw this.#gap({ firstOffset, endOffset: log.logStartOffset })
  }

  #gap(range: { readonly firstOffset: number; readonly endOffset: number }): RemoteLogError {
    const { firstOffset, endOffset } = range
    this.#report('error', GAP, range)
    return new GapError(
      `The object store has no manifest of "${this.#name}" that lists the offsets from ${firstOffset} to ${endOffset - 1}: check "object.store". If they are lost, delete the records below ${endOffset}`,
    )
  }

  /** The objects of the partition, a page at a time. */
  async *list(): AsyncGenerator<readonly NamedObject[]> {
    const { prefix } = this
    for (let after = prefix; ; ) {
      const page = await this.parts.store.list(prefix, { after })
      if (page.length === 0) return
      yield page.map(({ key, size }) => ({ key: key.slice(prefix.length), size }))
      after = page.at(-1)!.key
    }
  }

  /** For the leader: rewrites the manifest if it was deleted or replaced. Rejects as `update`. */
  async verify(leaderEpoch: number): Promise<void> {
    const { stored, isWhole } = await this.#find()
    this.assertLeads(leaderEpoch)
    const isIntact = stored === null ? this.#view?.version === null : isWhole && stored.version === this.#view?.version
    if (!isIntact) await this.update((all) => all)
  }

  /** The log has references to objects that are gone. An outdated manifest may lack their merged copies, so the leader looks for them. */
  recoverMerged(): void {
    this.#repair.neededEndOffset = this.partition.log.logEndOffset
    this.#view = null
  }

  /** The object store has committed records that the log lacks. No record is appended meanwhile. */
  async #restartAfter(segments: readonly RemoteSegment[], leaderEpoch: number): Promise<void> {
    const { partition, parts } = this
    const history = await this.#historyAt(segments, segments.at(-1)!)
    this.assertLeads(leaderEpoch)
    if ((partition.leaderRole?.producersWaiting ?? 0) > 0) {
      throw new RemoteLogError(`Cannot restart the log of "${this.#name}" yet: producers wait for its records`)
    }
    parts.logger.warn(
      'The object store has newer records than the log of a partition, as after a restore or the loss of a disk: the log continues after them. Records that were not uploaded are lost',
      { ...this.#place, localEndOffset: partition.log.logEndOffset, logEndOffset: history.startOffset },
    )
    parts.probes?.reach('remote.log-restored-from-bucket')
    await partition.beginBehind(history)
    this.assertLeads(leaderEpoch)
    this.comparison.compare(segments)
  }

  async #historyAt(segments: readonly RemoteSegment[], last: RemoteSegment): Promise<History> {
    const producers = await producersOf(this.parts.chunks, this.keyOf(last.name), last)
    return { startOffset: last.endOffset, epochs: epochsBelow(segments, last.endOffset), producers }
  }

  /**
   * Writes the manifest with other segments; the leader only. Resolves when that has happened for certain: then no earlier write can
   * happen any more. Rejects with ObjectStoreError if it is not known, and with RemoteLogError if another broker leads.
   */
  async update(change: (segments: readonly RemoteSegment[]) => readonly RemoteSegment[]): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const view = this.#view
      assert(view !== null, 'A manifest was read before it is changed')
      const { leaderEpoch, chapters } = view
      this.assertLeads(leaderEpoch)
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
    this.#writtenEpoch = leaderEpoch
    this.#repair.neededEndOffset = 0
    this.parts.probes?.reach('manifest.written')
  }

  leads(leaderEpoch: number): boolean {
    const { partition } = this
    // While the log is being truncated, nobody knows what it shares with the object store.
    return !this.#isClosed && partition.isLeader && partition.leaderEpoch === leaderEpoch && partition.log.isUsable
  }

  assertLeads(leaderEpoch: number): void {
    if (!this.leads(leaderEpoch)) throw new RemoteLogError(`This broker does not lead "${this.#name}" any more`)
  }

  #get(): Promise<StoredManifest | null> {
    return this.#manifests.read(this.#view?.chapters ?? [])
  }

  get #place(): { readonly topic: string; readonly partition: number } {
    return { topic: this.partition.topicName, partition: this.partition.index }
  }

  get #name(): string {
    return `${this.partition.topicName}-${this.partition.index}`
  }

  /**
   * As `read`, where the log has references to objects that are gone. Null if the records are not copied either. A follower may have to look
   * again, as the leader goes on copying.
   */
  async readCopy(request: ReadRequest): Promise<ReadLease | null> {
    for (const ageMsMax of [Number.POSITIVE_INFINITY, 0]) {
      const copiedEnd = (await this.#told(() => this.segments({ ageMsMax }))).at(-1)?.endOffset ?? 0
      if (request.offset >= copiedEnd) continue
      this.parts.probes?.reach('diskless.merged-copy-read')
      return await this.read(request, copiedEnd)
    }
    return null
  }

  /** `copiedEnd`: copies are read up to there, also where the log begins earlier. */
  async read(request: ReadRequest, copiedEnd = 0): Promise<ReadLease> {
    const { clock, fetchQuota, probes } = this.parts
    // A reader that gets nothing asks again.
    if (fetchQuota.availableBytes(clock.monotonicMs()) <= 0 || probes?.buggify('remote.fetch-throttled'))
      return EMPTY_LEASE
    probes?.reach('remote.fetch')
    this.traffic.fetches.add()
    const reading = this.#told(() => this.#read(request, copiedEnd))
    reading.catch(() => this.traffic.failedFetches.add())
    const lease = await inTime(reading, this.parts)
    this.traffic.fetchedBytes.add(lease.bytes)
    if (lease.bytes > 0) fetchQuota.record(lease.bytes, clock.monotonicMs())
    return lease
  }

  async #read(request: ReadRequest, copiedEnd: number): Promise<ReadLease> {
    const { log } = this.partition
    for (let { offset } = request; ; ) {
      const ownStart = Math.max(copiedEnd, log.logStartOffset)
      const segment = offset < ownStart ? await this.#segmentFrom(offset) : undefined
      const from = Math.max(offset, Math.min(segment?.startOffset ?? ownStart, ownStart))
      // Only a deletion explains offsets that no tier has.
      if (from > Math.max(offset, this.partition.logStartOffset)) throw this.#notListed({ offset, from })
      if (segment === undefined || from >= ownStart) return await this.#readOwn({ ...request, offset: from })
      const maxOffset = Math.min(request.maxOffset, segment.endOffset)
      if (from >= request.maxOffset) return EMPTY_LEASE
      const opened = await this.#open(segment)
      const lease = await readSegment(opened, { ...request, offset: from, maxOffset }, this.parts.openSegments)
      const isPast = lease === null || (lease === EMPTY_LEASE && request.minOneBatch)
      if (!isPast) return lease
      offset = segment.endOffset
    }
  }

  /** A follower may not have heard of a deletion yet, so only the leader reports a gap. */
  #notListed({ offset, from }: { readonly offset: number; readonly from: number }): RemoteLogError {
    if (this.partition.isLeader) return this.#gap({ firstOffset: offset, endOffset: from })
    this.#view = null
    return new RemoteLogError(`The manifest of "${this.#name}" does not list offset ${offset}`)
  }

  /** The first segment with records from `offset` on. A follower may have to look again, as the leader goes on copying. */
  async #segmentFrom(offset: number): Promise<RemoteSegment | undefined> {
    const known = segmentFrom(await this.#readable(), offset)
    if (known !== undefined || this.partition.isLeader) return known
    return segmentFrom(await this.segments({ ageMsMax: 0 }), offset)
  }

  /** As `segments`, also while the store takes no writes: readers need none. */
  async #readable(options: { readonly ageMsMax?: number } = {}): Promise<readonly RemoteSegment[]> {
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

  async #open(segment: RemoteSegment): Promise<OpenedSegment> {
    try {
      return await this.parts.opened.open(this.keyOf(segment.name), segment)
    } catch (error) {
      // Retention may have removed it on the leader, whose new start this replica will hear of.
      if (hasFailed(error, 'absent') && !this.partition.isLeader) this.#view = null
      throw error
    }
  }

  /** Turns the errors of the store into RemoteLogError, and logs them now and then. */
  async #told<T>(run: () => Promise<T>): Promise<T> {
    try {
      return await run()
    } catch (error) {
      // Other errors pass with the next leader, or were told.
      const isOfStore = [ObjectStoreError, ManifestError, CorruptLogError].some((kind) => error instanceof kind)
      if (!isOfStore) throw error
      this.tell(error as Error)
      const reason = `Cannot read "${this.#name}" from the object store: ${(error as Error).message}`
      throw new RemoteLogError(reason, { cause: error })
    }
  }

  tell(error: Error): void {
    this.#report('warn', hasFailed(error, 'full') ? FULL : UNUSABLE, { error })
  }

  /** An error is not hidden by an earlier warning. */
  #report(level: 'warn' | 'error', message: string, fields: { readonly [name: string]: unknown }): void {
    const { clock, logger, store } = this.parts
    const nowMs = clock.monotonicMs()
    if (store.isEnding || nowMs - this.#loggedMs[level] < LOG_INTERVAL_MS) return
    this.#loggedMs[level] = nowMs
    logger[level](message, { ...this.#place, ...fields })
  }

  /** Records that were read at once may be in several objects, or in the log: batches that compaction has emptied are passed over. */
  abortedTransactions(from: number, to: number): Promise<AbortedTransaction[] | null> {
    return this.#told(async () => {
      const found = new Map<string, AbortedTransaction>()
      const add = (some: readonly AbortedTransaction[]): void => {
        for (const one of some) found.set(`${one.producerId} ${one.firstOffset}`, one)
      }
      for (let offset = from; offset < to; ) {
        const segment = offset < this.partition.log.logStartOffset ? await this.#segmentFrom(offset) : undefined
        if (segment === undefined || segment.startOffset >= to) {
          const { log } = this.partition
          const own =
            to <= log.logStartOffset ? [] : await log.abortedTransactions(Math.max(offset, log.logStartOffset), to)
          if (own === null) return null
          add(own)
          break
        }
        add(await (await this.#open(segment)).abortedTransactions({ from: offset, to }))
        offset = segment.endOffset
      }
      return [...found.values()]
    })
  }

  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null> {
    return this.#told(async () => {
      for (const segment of await this.#onlyRemote()) {
        if (segment.maxTimestamp < timestamp) continue
        const startOffset = Math.max(segment.startOffset, this.partition.logStartOffset)
        const found = await findTimestamp(await this.#open(segment), { timestamp, startOffset })
        if (found !== null && found.offset < segment.endOffset) return found
      }
      return null
    })
  }

  maxTimestampOffset(): Promise<TimestampOffset | null> {
    return this.#told(async () => {
      let newest: TimestampOffset | null = null
      const newestFirst = (await this.#onlyRemote()).toSorted((left, right) => right.maxTimestamp - left.maxTimestamp)
      for (const segment of newestFirst) {
        if (segment.maxTimestamp < (newest?.timestamp ?? 0)) break
        const timestamp = await this.#largestTimestamp(segment)
        if (timestamp < (newest?.timestamp ?? 0)) continue
        const startOffset = Math.max(segment.startOffset, this.partition.logStartOffset)
        const found = await findTimestamp(await this.#open(segment), { timestamp, startOffset })
        const isNewest = newest === null || timestamp > newest.timestamp || (found?.offset ?? 0) < newest.offset
        if (found !== null && isNewest) newest = found
      }
      return newest
    })
  }

  /** Of the records that count: an unclean election or DeleteRecords may have cut off the newest one. */
  async #largestTimestamp(segment: RemoteSegment): Promise<number> {
    const startOffset = Math.max(segment.startOffset, this.partition.logStartOffset)
    // A cut segment has no producers.
    if (startOffset === segment.baseOffset && segment.sizes.producers > 0) return segment.maxTimestamp
    const known = this.#largestTimestamps.get(segment)
    if (known?.startOffset === startOffset) return known.timestamp
    const { endOffset } = segment
    const timestamp = await largestTimestampIn(await this.#open(segment), { startOffset, endOffset })
    this.#largestTimestamps.set(segment, { startOffset, timestamp })
    return timestamp
  }

  /** Those with records that the log does not have. */
  async #onlyRemote(): Promise<readonly RemoteSegment[]> {
    const { log, isLeader, logStartOffset } = this.partition
    const segments = await this.#readable(isLeader ? {} : { ageMsMax: FOLLOWER_AGE_MS_MAX })
    return segments.filter((one) => one.startOffset < log.logStartOffset && one.endOffset > logStartOffset)
  }

  copiedEndOffset(): Promise<number> {
    return this.#told(async () => {
      const ageMsMax = this.parts.probes?.knob('remote.follower-manifest-age-ms') ?? FOLLOWER_AGE_MS_MAX
      const segments = await this.segments({ ageMsMax })
      const { log, logStartOffset, knownStartOffset } = this.partition
      const covered = coveredEndOffset(segments, Math.max(log.logStartOffset, knownStartOffset ?? 0))
      return Math.min(covered, segments.at(-1)?.endOffset ?? logStartOffset)
    })
  }

  historyBelow(offset: number): Promise<History | null> {
    return this.#told(async () => {
      const segments = await this.segments({ ageMsMax: 0 })
      const segment = segmentFrom(segments, offset - 1)
      if (segment === undefined || segment.startOffset >= offset) return null
      this.parts.probes?.reach('remote.follower-starts-from-bucket')
      return this.#historyAt(segments, segment)
    })
  }
}

/** The store takes no writes, until a person changes something. What it has can be read. */
function isRefused(error: unknown): boolean {
  return hasFailed(error, 'full') || hasFailed(error, 'denied')
}
