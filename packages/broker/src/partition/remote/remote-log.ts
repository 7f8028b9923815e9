/**
 * Tracks which segments of one partition are in the object store. The leader adds and removes them (remote-writer.ts),
 * and all replicas read them (remote-reader.ts).
 *
 * The manifest lists the segments (packages/storage/src/remote/manifest.ts). Each leader takes it over by writing its
 * own epoch, which fences all earlier writers. takeover.ts decides whether it may. This class holds the resulting
 * state, which ends with the leader epoch.
 */
import { assert, randomUuid } from '@ottla/base'
import { hasFailed, type ObjectEntry, ObjectStoreError } from '@ottla/base/objects'
import { RemoteLogError } from '@ottla/storage'
import {
  coveredEndOffset,
  isSuccessor,
  ManifestError,
  ManifestObjects,
  type ManifestPage,
  manifestEndOffset,
  parseObjectName,
  type RemoteSegment,
  type StoredManifest,
  segmentFrom,
  segmentInName,
  segmentsBelow,
  sharedEndOffset,
} from '@ottla/storage/remote'
import type { History } from '../partition-storage.ts'
import { historyAfter, restartLog } from './log-restart.ts'
import { GapError, nameOf, RemoteErrors, StoppedError } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import { FOLLOWER_AGE_MS_MAX, RemoteReader } from './remote-reader.ts'
import type { RemoteMetrics, RemoteRecords, TieredPartition } from './remote-records.ts'
import { RemoteSizes, RemoteTraffic } from './remote-stats.ts'
import { planTakeover } from './takeover.ts'
import { gatherFacts, summaryOf } from './takeover-facts.ts'

const WRITE_ATTEMPTS_MAX = 3
/** The minimum interval between the takeovers that requests trigger. */
const RETRY_MS = 1000

/** A manifest that this replica has read or written. */
interface View {
  readonly segments: readonly RemoteSegment[]
  readonly pages: readonly ManifestPage[]
  /** The start offset that a manifest without segments records. */
  readonly startOffset: number
  /** The epoch of the manifest's writer. */
  readonly leaderEpoch: number
  /** The version of the manifest object; null if there is none. */
  readonly version: string | null
}

interface State {
  /**
   * - `current`: the leader of `leaderEpoch` has written the manifest.
   * - `unfenced`: this leader's log agrees with the manifest, but it has not written its epoch, so an earlier leader
   *   may still add to it.
   * - `stopped`: the manifest needs an operator. The view has the segments that this leader can still serve.
   */
  readonly kind: 'current' | 'unfenced' | 'stopped'
  readonly leaderEpoch: number
  readonly view: View
  readonly sinceMs: number
}

const NO_MANIFEST: View = { segments: [], pages: [], startOffset: 0, leaderEpoch: -1, version: null }

export class RemoteLog implements RemoteRecords {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  readonly traffic = new RemoteTraffic()
  readonly reader: RemoteReader
  readonly errors: RemoteErrors
  /** The writer's last error. */
  lastError: Error | null = null
  /** The manifest's start offset when this leader read it. */
  inheritedStartOffset = 0
  /** The unlisted objects that the last scan has left (object-cleaner.ts). */
  unlisted = { leaderEpoch: -1, objects: 0, bytes: 0 }
  readonly #folder: string
  readonly #sizes = new RemoteSizes()
  readonly #manifests: ManifestObjects
  /**
   * Writes the takeover of a recovering leader. It changes no entry and adds no page, and so need not wait: see
   * `claimStore`.
   */
  readonly #claims: ManifestObjects
  /** The prefix of the `write` field in each manifest that this instance has written. */
  readonly #writerId: string
  /** The last leader epoch that this instance has written to the manifest, or tried to. */
  #claimedEpoch = -1
  #isClosed = false
  #state: State | null = null
  #loading: { readonly leaderEpoch: number; readonly view: Promise<View> } | null = null
  #failed = { leaderEpoch: -1, atMs: Number.NEGATIVE_INFINITY }

  constructor(partition: TieredPartition, parts: RemoteParts) {
    this.partition = partition
    this.parts = parts
    this.#folder = partition.rules.tierId ?? partition.topicId
    const keyOf = (name: string): string => this.keyOf(name)
    this.#manifests = new ManifestObjects({ ...parts, keyOf })
    this.#claims = new ManifestObjects({ ...parts, keyOf, store: parts.claimStore, segmentsPerPage: () => Infinity })
    this.errors = new RemoteErrors(partition, parts)
    this.reader = new RemoteReader(this)
    this.#writerId = randomUuid(parts.random)
  }

  close(): void {
    this.#isClosed = true
  }

  get #now(): State | null {
    return this.#state?.leaderEpoch === this.partition.leaderEpoch ? this.#state : null
  }

  /** The cached segment list. Null unless the current leader has written it. */
  get knownSegments(): readonly RemoteSegment[] | null {
    return this.#now?.kind === 'current' ? this.#now.view.segments : null
  }

  /** Like `knownSegments`, but also set on a leader that has yet to write the manifest. */
  get foundSegments(): readonly RemoteSegment[] | null {
    return this.#now === null || this.#now.kind === 'stopped' ? null : this.#now.view.segments
  }

  /** See `manifestEndOffset`. */
  get recordedEndOffset(): number {
    return manifestEndOffset(this.#now?.view ?? NO_MANIFEST)
  }

  /** The names of the manifest's page objects. */
  get pageNames(): readonly string[] {
    return this.#now?.view.pages.map(({ name }) => name) ?? []
  }

  get isKnown(): boolean {
    return this.knownSegments !== null
  }

  /** On the leader, the offsets that are in neither the manifest nor the log. */
  get gap(): { readonly firstOffset: number; readonly endOffset: number } | null {
    const { log, logStartOffset, isLeader } = this.partition
    const firstOffset = Math.max(this.recordedEndOffset, logStartOffset)
    const hasGap = isLeader && this.#now !== null && firstOffset < log.logStartOffset
    return hasGap ? { firstOffset, endOffset: log.logStartOffset } : null
  }

  get stats(): RemoteMetrics {
    const { partition, knownSegments, lastError, unlisted, gap } = this
    const isScanned = unlisted.leaderEpoch === partition.leaderEpoch
    const blocking = partition.recovery.isActive && lastError instanceof StoppedError ? lastError.missingOffsets : 0
    return {
      ...this.traffic.counts,
      ...this.#sizes.of(partition, knownSegments),
      quarantinedObjects: isScanned ? unlisted.objects : 0,
      quarantinedBytes: isScanned ? unlisted.bytes : 0,
      recovering: partition.recovery.isActive ? 1 : 0,
      stopped: partition.isLeader && lastError instanceof StoppedError ? 1 : 0,
      waitingForSpace: partition.isLeader && hasFailed(lastError, 'full') ? 1 : 0,
      missingOffsets: blocking + (gap ? gap.endOffset - gap.firstOffset : 0) + (this.reader.missing?.offsets ?? 0),
    }
  }

  keyOf(name: string): string {
    return `${this.prefix}${name}`
  }

  get prefix(): string {
    return `${this.parts.clusterId()}/${this.#folder}/${this.partition.index}/`
  }

  recoverSoon(): void {
    this.parts.runSoon(this.partition)
  }

  recover(): void {
    const { leaderEpoch, atMs } = this.#failed
    if (leaderEpoch === this.partition.leaderEpoch && this.parts.clock.monotonicMs() - atMs < RETRY_MS) return
    if (this.#loading?.leaderEpoch === this.partition.leaderEpoch) return
    // The writer's next run reports a failure.
    this.segments().catch(() => undefined)
  }

  /**
   * Returns the current segments. A leader first takes over the manifest. Rejects with ObjectStoreError or
   * RemoteLogError.
   */
  async segments({ ageMsMax = Infinity }: { readonly ageMsMax?: number } = {}): Promise<readonly RemoteSegment[]> {
    const { leaderEpoch, isLeader, recovery } = this.partition
    const state = this.#now
    if (state?.kind === 'current' && !recovery.isActive && (isLeader || this.#ageMsOf(state) <= ageMsMax))
      return state.view.segments
    if (this.#loading?.leaderEpoch !== leaderEpoch) {
      const loading = { leaderEpoch, view: isLeader ? this.#takeOver(leaderEpoch) : this.#follow(leaderEpoch) }
      this.#loading = loading
      const ended = (): void => {
        if (this.#loading === loading) this.#loading = null
      }
      loading.view.then(ended, () => {
        this.#failed = { leaderEpoch, atMs: this.parts.clock.monotonicMs() }
        ended()
      })
    }
    return (await this.#loading!.view).segments
  }

  /** Like `segments`, but also works while the store rejects writes, or the manifest needs an operator. */
  async readable(options: { readonly ageMsMax?: number } = {}): Promise<readonly RemoteSegment[]> {
    const state = this.#now
    if (state !== null && state.kind !== 'current' && this.#ageMsOf(state) <= FOLLOWER_AGE_MS_MAX)
      return state.view.segments
    try {
      return await this.segments(options)
    } catch (error) {
      if (this.#now === null || !(isRejected(error) || error instanceof StoppedError || error instanceof GapError))
        throw error
      return this.#now.view.segments
    }
  }

  #ageMsOf({ sinceMs }: State): number {
    return this.parts.clock.monotonicMs() - sinceMs
  }

  #enter(kind: State['kind'], { view, leaderEpoch }: Pick<State, 'view' | 'leaderEpoch'>): View {
    if (leaderEpoch === this.partition.leaderEpoch)
      this.#state = { kind, leaderEpoch, view, sinceMs: this.parts.clock.monotonicMs() }
    return view
  }

  async #follow(leaderEpoch: number): Promise<View> {
    const stored = await this.#read()
    if (stored !== null && stored.manifest.leaderEpoch !== leaderEpoch) {
      throw new RemoteLogError(
        `The leader of "${nameOf(this.partition)}" has not yet taken ownership of the manifest in the object store`,
      )
    }
    return this.#enter('current', { view: viewOf(stored), leaderEpoch })
  }

  /**
   * Writes this leader's epoch into the manifest. A recovering leader also resumes if the store refuses the write, or
   * if there is a gap, because it must serve the DeleteRecords request that ends either condition.
   */
  async #takeOver(leaderEpoch: number): Promise<View> {
    for (let attempt = 1; ; attempt++) {
      const view = this.#enter('unfenced', { view: await this.#agree(leaderEpoch), leaderEpoch })
      if (view.version === null && this.partition.rules.remote === null)
        return this.#enter('current', { view, leaderEpoch })
      try {
        if (this.gap !== null) throw this.errors.gap(this.gap)
        if (view.version !== null) this.parts.probes?.reach('manifest.takeover')
        const options = {
          leaderEpoch,
          isClaim: this.partition.recovery.isActive,
          isLast: attempt === WRITE_ATTEMPTS_MAX,
        }
        if (await this.#write(view, options)) return await this.#resume(view, leaderEpoch)
      } catch (error) {
        if (isRejected(error) || error instanceof GapError) await this.#resume(view, leaderEpoch)
        throw error
      }
    }
  }

  async #resume(view: View, leaderEpoch: number): Promise<View> {
    this.assertLeads(leaderEpoch)
    if (!this.partition.recovery.isActive) return view
    const startOffset = view.segments[0]?.startOffset ?? view.startOffset
    await this.partition.tiering.recovery.commitUploaded({ startOffset, endOffset: manifestEndOffset(view) })
    this.assertLeads(leaderEpoch)
    this.partition.tiering.recovery.end()
    return view
  }

  /** Reads the manifest, and makes the log agree with it. Rejects if this leader must not write it. */
  async #agree(leaderEpoch: number): Promise<View> {
    const { partition } = this
    const stored = await this.#readOrStop(leaderEpoch)
    const view = viewOf(stored)
    const found = await gatherFacts(this, stored?.manifest ?? null)
    this.assertLeads(leaderEpoch)
    const isForeign = stored?.manifest.leaderEpoch === leaderEpoch && !stored.manifest.write.startsWith(this.#writerId)
    const hasClaimed = this.#claimedEpoch === leaderEpoch && !isForeign
    const plan = planTakeover({
      ...found,
      ...summaryOf(partition),
      leaderEpoch,
      hasClaimed,
      mayLoseRecords: partition.rules.mayLoseRecords,
    })
    if (plan.kind === 'superseded') {
      // The controller bumps the epoch if this broker is still the leader.
      partition.epochs.needAbove(plan.epoch)
      throw new RemoteLogError(`Another broker leads "${nameOf(partition)}"`)
    }
    // The manifest of a topic that is no longer tiered is only read in order to delete its segments.
    if (partition.rules.remote === null) return view
    if (plan.kind === 'stop') {
      // An earlier leader may have uploaded between the read and the listing.
      if (viewOf(await this.#read()).version !== view.version)
        throw new RemoteLogError(`The manifest of "${nameOf(partition)}" has changed`)
      const segments = plan.problem === 'conflict' ? segmentsBelow(view.segments, plan.offset) : view.segments
      throw this.#stop(this.errors.stopped(plan.problem, { firstOffset: plan.offset }), {
        view: { ...view, segments },
        leaderEpoch,
      })
    }
    if (plan.kind === 'restart') await restartLog(this, { ...plan, segments: view.segments }, leaderEpoch)
    partition.tiering.remoteStartsAt(this.#startOffsetOf(view, found.unlisted))
    this.inheritedStartOffset = view.segments[0]?.startOffset ?? partition.logStartOffset
    return view
  }

  /**
   * If neither the manifest nor this replica knows of records below the log, they were deleted before anything was
   * uploaded. An unlisted object that extends to the log contradicts that, and the leader then reports a gap.
   */
  #startOffsetOf({ segments, startOffset }: View, unlisted: readonly string[]): number {
    const { log, tiering } = this.partition
    const extendsToLog = (name: string): boolean =>
      parseObjectName(name)!.firstOffset < log.logStartOffset &&
      (segmentInName(name)?.endOffset ?? Infinity) >= log.logStartOffset
    const isUnknown = tiering.knownStartOffset === null && !unlisted.some(extendsToLog)
    return segments[0]?.startOffset ?? (isUnknown ? Math.max(startOffset, log.logStartOffset) : startOffset)
  }

  /** Reads the pages again, because a takeover must notice that one is lost. */
  async #readOrStop(leaderEpoch: number): Promise<StoredManifest | null> {
    try {
      return await this.#manifests.read([])
    } catch (error) {
      if (!(error instanceof ManifestError)) throw error
      throw this.#stop(this.errors.stopped('corrupt', { error }), { view: NO_MANIFEST, leaderEpoch })
    }
  }

  /** A segment that was once listed stays valid, so readers keep the longest list that this replica has seen. */
  #stop(error: StoppedError, { view, leaderEpoch }: Pick<State, 'view' | 'leaderEpoch'>): StoppedError {
    const earlier = this.#state?.view ?? NO_MANIFEST
    const isLonger = error.problem !== 'conflict' && manifestEndOffset(earlier) > manifestEndOffset(view)
    this.#enter('stopped', { view: isLonger ? earlier : view, leaderEpoch })
    return error
  }

  /**
   * Lists the partition's objects whose names come after `afterName`, one page at a time. The keys exclude the
   * partition's prefix.
   */
  async *list(afterName = ''): AsyncGenerator<readonly ObjectEntry[]> {
    const { prefix } = this
    for (let after = prefix + afterName; ;) {
      const page = await this.parts.store.list(prefix, { after })
      if (page.length === 0) return
      yield page.map((entry) => ({ ...entry, key: entry.key.slice(prefix.length) }))
      after = page.at(-1)!.key
    }
  }

  /** On the leader, repeats the takeover if the manifest was deleted or replaced. Rejects like `segments`. */
  async verify(leaderEpoch: number): Promise<void> {
    const { version } = viewOf(await this.#read().catch(nullIfCorrupt))
    this.assertLeads(leaderEpoch)
    if (version !== this.#now?.view.version) await this.takeOverAgain()
  }

  /** Rejects like `segments`. */
  async takeOverAgain(): Promise<void> {
    if (this.#now?.kind === 'current') this.#enter('unfenced', this.#now)
    await this.segments()
  }

  /**
   * On the leader, writes the manifest with a new segment list. Resolves when the write has definitely succeeded, after
   * which no earlier write can take effect. Rejects with ObjectStoreError if the outcome is unknown, and with
   * RemoteLogError if this broker no longer leads in `leaderEpoch`, the epoch in which the caller decided on the
   * change.
   */
  async update(
    change: (segments: readonly RemoteSegment[]) => readonly RemoteSegment[],
    leaderEpoch: number,
  ): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      this.assertLeads(leaderEpoch)
      if (!this.isKnown) await this.segments()
      this.assertLeads(leaderEpoch)
      const { view } = this.#now!
      const { rules, logStartOffset } = this.partition
      // While tiering is disabled, the manifest makes no claim about the log.
      const startOffset = rules.remote === null ? 0 : Math.max(view.startOffset, logStartOffset)
      const changed = { ...view, startOffset, segments: change(view.segments) }
      assert(
        isSuccessor(view.segments, changed.segments),
        'A manifest must only grow at its end and shrink at its start',
      )
      if (await this.#write(changed, { leaderEpoch, isClaim: false, isLast: attempt === WRITE_ATTEMPTS_MAX })) return
      await this.verify(leaderEpoch)
    }
  }

  /**
   * Replaces the version that the view is based on. Returns false if the write has failed, and the caller may retry.
   */
  async #write(
    { version, ...content }: View,
    { leaderEpoch, isClaim, isLast }: { leaderEpoch: number; isClaim: boolean; isLast: boolean },
  ): Promise<boolean> {
    assert(content.leaderEpoch <= leaderEpoch, 'A leader must not replace the manifest of a later leader')
    const write = `${this.#writerId}.${randomUuid(this.parts.random)}`
    const condition = version === null ? { onlyIfAbsent: true } : { ifMatch: version }
    const manifests = isClaim ? this.#claims : this.#manifests
    this.#claimedEpoch = leaderEpoch
    const stored = await manifests.write({ ...content, write, leaderEpoch }, condition).catch(async (error) => {
      if (!(error instanceof ObjectStoreError) || isRejected(error)) throw error
      this.parts.probes?.reach('manifest.write-failed')
      const found = await this.#read().catch(nullIfCorrupt)
      if (found?.manifest.write === write) return found
      if (isLast) throw error
      return null
    })
    if (stored === null) return false
    this.assertLeads(leaderEpoch)
    this.#enter('current', { view: viewOf(stored), leaderEpoch })
    this.parts.probes?.reach('manifest.written')
    return true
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

  #read(): Promise<StoredManifest | null> {
    return this.#manifests.read(this.#state?.view.pages ?? [])
  }

  /** Discards a follower's cached manifest, so that the next call reads it again. */
  forgetManifest(): void {
    this.#state = null
  }

  copiedEndOffset(): Promise<number> {
    return this.errors.translated(async () => {
      const ageMsMax = this.parts.probes?.knob('remote.follower-manifest-age-ms') ?? FOLLOWER_AGE_MS_MAX
      const { isLeader } = this.partition
      const segments = await this.segments({ ageMsMax })
      // If tiering was disabled in the meantime, the segments may have been deleted, even if it is enabled again.
      if (this.#isClosed) throw new RemoteLogError(`The tiering settings of "${nameOf(this.partition)}" have changed`)
      const { log, logStartOffset, tiering } = this.partition
      const covered = coveredEndOffset(segments, Math.max(log.logStartOffset, tiering.knownStartOffset ?? 0))
      // A follower may have a divergent tail that it has yet to save and truncate.
      const lineage = { epochs: log.leaderEpochs.entries, logEndOffset: log.writtenOffset }
      const shared = isLeader || segments.length === 0 ? Infinity : sharedEndOffset(segments, lineage)
      return Math.min(covered, shared, segments.at(-1)?.endOffset ?? logStartOffset)
    })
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
      const isListed = (await this.#read())?.manifest.segments.some(({ name }) => name === segment.name)
      if (isListed) throw this.errors.missing(segment, this.keyOf(segment.name))
      throw new RemoteLogError(`The manifest of "${nameOf(this.partition)}" no longer lists offset ${offset - 1}`)
    })
  }
}

/**
 * Whether the error means that the store rejects writes until an operator intervenes. Its objects are still readable.
 */
function isRejected(error: unknown): boolean {
  return hasFailed(error, 'full') || hasFailed(error, 'denied')
}

function nullIfCorrupt(error: unknown): null {
  if (error instanceof ManifestError) return null
  throw error
}

function viewOf(stored: StoredManifest | null): View {
  return stored === null ? NO_MANIFEST : { ...stored.manifest, version: stored.version }
}
