/**
 * Determines the segment list that a leader writes after it has read a manifest other than its own last one: at an election, or after the
 * manifest was lost or replaced. README.md states the invariants.
 */
import { RemoteLogError } from '@ottla/storage'
import {
  MANIFEST_NAME,
  ManifestError,
  type RemoteSegment,
  type StoredManifest,
  segmentFrom,
  segmentsBelow,
  segmentsFrom,
} from '@ottla/storage/remote'
import type { Comparison } from './log-comparison.ts'
import { historyAfter, type RestartHost, restartLog } from './log-restart.ts'
import type { ManifestRepair } from './manifest-repair.ts'
import { firstDifferentOffset } from './record-comparison.ts'
import { nameOf } from './remote-errors.ts'
import { findUploaded, type Uploaded } from './unlisted-segments.ts'

/** The result of a leader's attempt to read the manifest. */
export interface Found {
  /** Null if there is no manifest. */
  readonly stored: StoredManifest | null
  /** False if the manifest or one of its pages is missing. */
  readonly isWhole: boolean
}

interface Reconciled {
  readonly segments: readonly RemoteSegment[]
  /** The uploaded segments that conflict with the log. The leader must quarantine them before it writes the manifest. */
  readonly conflicting: readonly RemoteSegment[]
}

export class ManifestReconciler {
  readonly #host: RestartHost
  readonly #repair: ManifestRepair
  /** See `RemoteLog`. */
  readonly #writerId: string
  /** The last leader epoch that was higher than that of all objects when it began. Objects with this epoch are this instance's own. */
  #ownEpoch = -1
  #missingOffsets = 0

  constructor(host: RestartHost, { repair, writerId }: { readonly repair: ManifestRepair; readonly writerId: string }) {
    this.#host = host
    this.#repair = repair
    this.#writerId = writerId
  }

  /** The number of offsets that the last reconciliation found in neither tier. */
  get missingOffsets(): number {
    return this.#missingOffsets
  }

  /** Reconciles the log with the segment list, from the partition's start offset on. The caller writes the list. */
  async reconcile(found: Found, leaderEpoch: number): Promise<Reconciled> {
    const { partition } = this.#host
    const {
      segments: uploaded,
      startOffset,
      unlistedOffset,
      expired,
      comparison,
    } = await this.#compare(found, leaderEpoch)
    const shared = comparison.kind === 'conflict' ? segmentsBelow(uploaded, comparison.offset) : uploaded
    const isBehind = comparison.kind === 'manifest ahead' && partition.rules.remote !== null
    if (isBehind) {
      this.#assertComplete(found, { uploaded, unlistedOffset })
      await this.#restartAfter({ segments: uploaded, startOffset }, leaderEpoch)
      this.#repair.reportRecovered(segmentsFrom(uploaded, unlistedOffset))
    }
    // An earlier leader may be deleting an unlisted object. So the leader uploads the records again if its log has them.
    const listed = isBehind ? shared : [...expired, ...segmentsBelow(shared, unlistedOffset)]
    const isDeleted = found.isWhole && comparison.kind === 'contained' && (await this.#repair.endsWithDeleted(listed))
    const isWhole = isBehind || (found.isWhole && !isDeleted)
    this.#host.assertLeads(leaderEpoch)
    // This replica's start offset may lag behind retention.
    if (isDeleted) partition.logStart.remoteStartsAt(listed[0]!.startOffset)
    let segments = await this.#repair.withRecovered(isWhole ? listed : [], { startOffset, compared: shared })
    this.#host.assertLeads(leaderEpoch)
    if (comparison.kind === 'conflict' && isWhole) segments = this.#repair.withCompacted(segments, uploaded)
    // Apply the start offset even if the store currently rejects writes; retention continues from that offset. An earlier leader may have
    // deleted records that the local log still has. The partition then includes those records only until local retention removes them.
    if (segments.length > 0) partition.logStart.remoteStartsAt(segments[0]!.startOffset)
    else if (isWhole || partition.knownStartOffset === null)
      partition.logStart.remoteStartsAt(this.#startOfEmptyList(shared, startOffset))
    return { segments, conflicting: comparison.kind === 'conflict' ? segmentsFrom(uploaded, comparison.offset) : [] }
  }

  /**
   * Returns the partition's start offset if no segment can be listed. The records below the log are then considered deleted, unless some of
   * them are still in the object store. In that case the manifest is stale or lost, and the leader must report a gap.
   */
  #startOfEmptyList(uploaded: readonly RemoteSegment[], recordedOffset: number): number {
    const { log, knownStartOffset } = this.#host.partition
    // If the start offset is unknown, an object that does not extend to the log may be an interrupted upload of deleted records.
    const live = segmentFrom(uploaded, knownStartOffset ?? log.logStartOffset - 1)
    return live !== undefined && live.startOffset < log.logStartOffset ? recordedOffset : log.logStartOffset
  }

  async #restartAfter(
    { segments, startOffset }: Pick<Uploaded, 'segments' | 'startOffset'>,
    leaderEpoch: number,
  ): Promise<void> {
    const last = segments.at(-1)
    if (last === undefined) {
      const history = { startOffset, epochs: [], producers: null }
      return await restartLog(this.#host, { segments, history }, leaderEpoch)
    }
    const history = await historyAfter(this.#host, segments, last)
    this.#host.assertLeads(leaderEpoch)
    this.#missingOffsets = history === null ? last.endOffset - last.startOffset : 0
    // Without the producer state, the log would accept duplicates. The object may be restorable, so the operator decides.
    if (history === null) throw this.#host.errors.lastMissing(last, this.#host.keyOf(last.name))
    await restartLog(this.#host, { segments, history }, leaderEpoch)
  }

  /** Brings the manifest's segment list up to date, and compares the result with the log. */
  async #compare({ stored }: Found, leaderEpoch: number): Promise<Uploaded & { readonly comparison: Comparison }> {
    const { partition } = this.#host
    const found = await findUploaded(this.#host, stored?.manifest ?? null, leaderEpoch)
    const { segments, startOffset, writerEpoch } = found
    // If the log is older than the uploaded segments, its start offset is stale too.
    const isCurrent = partition.log.logEndOffset >= (segments.at(-1)?.endOffset ?? 0)
    const knowsStart = partition.knownStartOffset !== null && isCurrent
    const uploaded = knowsStart ? segments : await this.#repair.withoutExpired(segments)
    const endOffset = this.#host.comparison.sameEpochsEndOffset(uploaded)
    const differentOffset = await firstDifferentOffset(this.#host, { segments: uploaded, endOffset })
    this.#host.assertLeads(leaderEpoch)
    const comparison = this.#host.comparison.compare(uploaded, { differentOffset, startOffset })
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
      this.#host.partition.needsEpochAbove(latest)
      throw new RemoteLogError(`Another broker leads "${nameOf(this.#host.partition)}"`)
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
      const key = this.#host.keyOf(MANIFEST_NAME)
      throw new ManifestError(`Cannot read "${key}": a manifest page is missing; run "ottla bucket rebuild"`)
    }
    const beforeGap = uploaded.find(({ endOffset }, at) => {
      const next = uploaded[at + 1]
      return next !== undefined && next.startOffset >= unlistedOffset && next.startOffset > endOffset
    })
    if (beforeGap !== undefined) throw this.#host.errors.needsRebuild({ firstOffset: beforeGap.endOffset })
  }

  /**
   * Throws if there is a gap between the segments and the log. The leader then writes no manifest, because a manifest that started after
   * the gap would hide the data loss.
   */
  assertNoGap(segments: readonly RemoteSegment[]): void {
    const { log, logStartOffset } = this.#host.partition
    const firstOffset = Math.max(segments.at(-1)?.endOffset ?? 0, logStartOffset)
    this.#missingOffsets = Math.max(0, log.logStartOffset - firstOffset)
    if (this.#missingOffsets > 0) throw this.#host.errors.gap({ firstOffset, endOffset: log.logStartOffset })
  }
}
