/**
 * The records of one partition in the object store: reads them, and knows which segments are there. The leader changes that
 * (remote-writer.ts).
 *
 * What is there stands in the manifest (log/remote/manifest.ts). Each replica reads it when it needs it. It counts only if the current
 * leader has written it, or has taken it over: what an earlier leader has copied may differ from the records of this one.
 */
import { assert } from '@ottla/base/assert.ts'
import { Counter } from '@ottla/base/counters.ts'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects/object-store.ts'
import { randomUuid } from '@ottla/base/random.ts'
import type { Log, ReadLease, ReadRequest, TimestampOffset } from '../../log/log.ts'
import { CorruptLogError, RemoteLogError } from '../../log/log-errors.ts'
import { EMPTY_LEASE } from '../../log/read-lease.ts'
import { type Chapter, type Manifest, ManifestError } from '../../log/remote/manifest.ts'
import { ManifestObjects, type StoredManifest } from '../../log/remote/manifest-objects.ts'
import { epochsBelow, type RemoteSegment, segmentFrom, sharedSegments } from '../../log/remote/remote-segments.ts'
import { type OpenedSegment, producersOf } from '../../log/remote/segment-object.ts'
import { readSegment } from '../../log/segment/segment-read.ts'
import { findTimestamp, largestTimestampIn } from '../../log/segment/timestamp-lookup.ts'
import type { AbortedTransaction } from '../../log/segment/transaction-index.ts'
import { inTime, type RemoteParts } from './remote-parts.ts'
import type { History, RemoteFigures, RemoteRecords, TieredPartition } from './remote-records.ts'

/** How old the manifest may be that a follower goes by before it deletes what is copied. */
const FOLLOWER_AGE_MS_MAX = 5000
const WRITE_ATTEMPTS_MAX = 3
/** Between two log lines about one partition. */
const TOLD_INTERVAL_MS = 60_000

const FULL =
  'The object store has no room: old segments of a partition stay on the disks of the brokers. Make room there, or lower retention.ms; then copying goes on by itself'
const UNUSABLE =
  'Records of a partition in the object store cannot be used now: trying again. If this lasts, look at the store and its settings'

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
  readonly #manifests: ManifestObjects
  #view: View | null = null
  /** What a leader has found that could not write the manifest. It says enough for readers. */
  #unwritten: View | null = null
  /** Of the writer. */
  trouble: Error | null = null
  #loading: { readonly leaderEpoch: number; readonly view: Promise<View> } | null = null
  /** Where it was necessary to read them. */
  readonly #largestTimestamps = new WeakMap<RemoteSegment, { startOffset: number; timestamp: number }>()
  #toldMs = Number.NEGATIVE_INFINITY
  #counted: { readonly segments: readonly RemoteSegment[]; readonly bytes: number } = { segments: [], bytes: 0 }

  readonly #readOwn: Log['read']

  /** `readOwn`: as `Log.read`, with the records themselves where the log has references. */
  constructor(partition: TieredPartition, parts: RemoteParts, { readOwn }: { readonly readOwn: Log['read'] }) {
    this.partition = partition
    this.parts = parts
    this.#manifests = new ManifestObjects({ ...parts, keyOf: (name) => this.keyOf(name) })
    this.#readOwn = readOwn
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
    return this.#keep(stored, leaderEpoch)
  }

  /** The new leader writes its epoch into the manifest, which ends all writes of earlier ones. */
  async #takeOver(leaderEpoch: number): Promise<View> {
    const found = await this.#get()
    // An empty log has lost what its replica knew, or an unclean election has cut it off.
    const knowsStart = this.partition.knownStartOffset !== null && this.partition.log.logEndOffset > 0
    const stored = found === null || knowsStart ? found : await this.#withoutExpired(found)
    this.assertLeads(leaderEpoch)
    if (stored !== null && stored.manifest.leaderEpoch > leaderEpoch) {
      // Or the metadata were restored from a backup, and count the epochs again: the controller decides.
      this.partition.needsEpochAbove(stored.manifest.leaderEpoch)
      throw this.#replaced()
    }
    const { log } = this.partition
    if (stored !== null && stored.manifest.segments.length > 0 && log.logEndOffset === 0) {
      await this.#restore(stored.manifest.segments)
      this.assertLeads(leaderEpoch)
    }
    const view = this.#keep(stored, leaderEpoch)
    const { segments } = view
    if (stored !== null) this.#probeTakeover(stored, view)
    // Also if the store takes no writes now: retention goes on from there. An earlier leader may have deleted records that the local log
    // still has: then the partition starts there only until local retention removes them.
    this.partition.remoteStartsAt(segments[0]?.startOffset ?? log.logStartOffset)
    const isOwn = stored?.manifest.leaderEpoch === leaderEpoch && segments === stored.manifest.segments
    try {
      if (stored !== null && !isOwn) await this.update((all) => all)
    } catch (error) {
      // The next call begins again.
      this.#view = null
      if (isRefused(error)) this.#unwritten = view
      throw error
    }
    this.#unwritten = null
    return this.#view!
  }

  #probeTakeover({ manifest }: StoredManifest, { segments }: View): void {
    this.parts.probes?.reach(segments === manifest.segments ? 'manifest.takeover' : 'manifest.truncated')
  }

  /**
   * A full store loses expired segments before their manifest can say so. The replicas know by the start of the partition, but this one does
   * not know that any more.
   */
  async #withoutExpired({ manifest, version }: StoredManifest): Promise<StoredManifest> {
    const { segments } = manifest
    let low = 0
    let high = segments.length
    while (low < high) {
      const middle = low === 0 ? 0 : (low + high) >>> 1
      if (await this.#isThere(segments[middle]!)) high = middle
      else low = middle + 1
    }
    return low === 0 ? { manifest, version } : { manifest: { ...manifest, segments: segments.slice(low) }, version }
  }

  async #isThere({ name }: RemoteSegment): Promise<boolean> {
    try {
      await this.parts.store.get(this.keyOf(name), { position: 0, bytesMax: 1 })
      return true
    } catch (error) {
      if (hasFailed(error, 'absent')) return false
      throw error
    }
  }

  /** To begin anew in another place would hide these records for good. */
  #missing(): RemoteLogError {
    const { log, logStartOffset } = this.partition
    const range = `${logStartOffset} to ${log.logStartOffset}`
    const problem = new RemoteLogError(
      `The object store has no manifest of "${this.#name}", whose records from ${range} were there: look at "object.store". If they are lost, delete the records below ${log.logStartOffset}`,
    )
    this.tell(problem)
    return problem
  }

  #replaced(): RemoteLogError {
    return new RemoteLogError(`Another broker leads "${this.#name}"`)
  }

  /** The disk was lost, and the object store has the rest: it must not count as what the new log contradicts. */
  async #restore(segments: readonly RemoteSegment[]): Promise<void> {
    const last = segments.at(-1)!
    const { topicName: topic, index: partition } = this.partition
    const fields = { topic, partition, logEndOffset: last.endOffset }
    this.parts.logger.warn('The log of a partition is empty: it goes on behind the records in the object store', fields)
    this.parts.probes?.reach('remote.log-restored-from-bucket')
    await this.partition.beginBehind(await this.#historyAt(segments, last))
  }

  async #historyAt(segments: readonly RemoteSegment[], last: RemoteSegment): Promise<History> {
    const producers = await producersOf(this.parts.chunks, this.keyOf(last.name), last)
    return { startOffset: last.endOffset, epochs: epochsBelow(segments, last.endOffset), producers }
  }

  #shared({ segments }: Manifest): readonly RemoteSegment[] {
    const { log } = this.partition
    return sharedSegments(segments, { epochs: log.leaderEpochs.entries, logEndOffset: log.logEndOffset })
  }

  #keep(stored: StoredManifest | null, leaderEpoch: number): View {
    const { isLeader, log, logStartOffset } = this.partition
    if (stored === null && isLeader && logStartOffset < log.logStartOffset) {
      this.#view = null
      throw this.#missing()
    }
    const segments = stored === null ? [] : isLeader ? this.#shared(stored.manifest) : stored.manifest.segments
    const readMs = this.parts.clock.monotonicMs()
    const chapters = stored?.manifest.chapters ?? []
    this.#view = { segments, chapters, version: stored?.version ?? null, leaderEpoch, readMs }
    return this.#view
  }

  /**
   * Writes the manifest with other segments; the leader only. Resolves when that has happened for certain: then no earlier write can
   * happen any more. Rejects with ObjectStoreError if it is not known, and with RemoteLogError if another broker leads.
   */
  async update(change: (segments: readonly RemoteSegment[]) => readonly RemoteSegment[]): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const view = this.#view
      assert(view !== null, 'A manifest was read before it is changed')
      this.assertLeads(view.leaderEpoch)
      const write = randomUuid(this.parts.random)
      const { leaderEpoch, chapters } = view
      const manifest = { write, leaderEpoch, chapters, segments: change(view.segments) }
      const condition = view.version === null ? { onlyIfAbsent: true } : { ifMatch: view.version }
      try {
        const written = await this.#manifests.write(manifest, condition)
        this.assertLeads(leaderEpoch)
        this.#view = { ...view, ...written.manifest, version: written.version }
        this.parts.probes?.reach('manifest.written')
        return
      } catch (error) {
        if (!(error instanceof ObjectStoreError) || isRefused(error)) throw error
        this.parts.probes?.reach('manifest.write-failed')
        const stored = await this.#get()
        if (stored !== null && stored.manifest.leaderEpoch > view.leaderEpoch) throw this.#replaced()
        this.assertLeads(view.leaderEpoch)
        this.#keep(stored, view.leaderEpoch)
        if (stored?.manifest.write === write) return
        if (attempt === WRITE_ATTEMPTS_MAX) throw error
      }
    }
  }

  assertLeads(leaderEpoch: number): void {
    const { partition } = this
    // While the log is being truncated, nobody knows what it shares with the object store.
    if (!partition.isLeader || partition.leaderEpoch !== leaderEpoch || !partition.log.isUsable) {
      throw new RemoteLogError(`This broker does not lead "${this.#name}" any more`)
    }
  }

  #get(): Promise<StoredManifest | null> {
    return this.#manifests.read(this.#view?.chapters ?? [])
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
      // A gap, as in a log; or the rest is here.
      if (segment === undefined || segment.startOffset >= ownStart) {
        return await this.#readOwn({ ...request, offset: Math.max(offset, ownStart) })
      }
      const from = Math.max(offset, segment.startOffset)
      const maxOffset = Math.min(request.maxOffset, segment.endOffset)
      if (from >= request.maxOffset) return EMPTY_LEASE
      const opened = await this.#open(segment)
      const lease = await readSegment(opened, { ...request, offset: from, maxOffset }, this.parts.openSegments)
      const isPast = lease === null || (lease === EMPTY_LEASE && request.minOneBatch)
      if (!isPast) return lease
      offset = segment.endOffset
    }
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
      if (found === null || !isRefused(error)) throw error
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
    const { clock, logger, store } = this.parts
    const nowMs = clock.monotonicMs()
    if (store.isEnding || nowMs - this.#toldMs < TOLD_INTERVAL_MS) return
    this.#toldMs = nowMs
    const { topicName: topic, index: partition } = this.partition
    logger.warn(hasFailed(error, 'full') ? FULL : UNUSABLE, { topic, partition, error })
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
      return segments.at(-1)?.endOffset ?? this.partition.logStartOffset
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
