/**
 * Runs the object store work of a tiered partition's leader, one step at a time: rolls the active segment, uploads
 * closed segments (segment-uploader.ts), applies retention (remote-retention.ts), and deletes objects
 * (object-cleaner.ts).
 */
import { hasFailed } from '@ottla/base/objects'
import { RemoteLogError } from '@ottla/storage'
import { ObjectCleaner } from './object-cleaner.ts'
import type { RemoteLog } from './remote-log.ts'
import { applyRetention } from './remote-retention.ts'
import { SegmentUploader } from './segment-uploader.ts'

/** The interval at which an idle leader checks whether its manifest is missing. */
const VERIFY_INTERVAL_MS = 600_000

/**
 * The value of `sinceMs` for records of unknown age. They are merged immediately, so that restarts and elections do not
 * delay the point at which they become recoverable from the object store.
 */
const UNKNOWN_AGE = Number.NEGATIVE_INFINITY

export class RemoteWriter {
  readonly #remote: RemoteLog
  readonly #uploader: SegmentUploader
  readonly #cleaner: ObjectCleaner
  #verified = { leaderEpoch: -1, atMs: Number.NEGATIVE_INFINITY }
  /** The active segment of a diskless partition, and when this broker first observed records in it. */
  #active: { readonly baseOffset: number; readonly sinceMs: number }
  /** The leader epoch in which the object store was emptied for a topic that is no longer tiered. */
  #emptiedIn = -1

  constructor(remote: RemoteLog) {
    this.#remote = remote
    this.#cleaner = new ObjectCleaner(remote, { reserveRetry: () => this.#uploader.reserveRetry() })
    this.#uploader = new SegmentUploader(remote, this.#cleaner)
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
      if (this.#emptiedIn !== leaderEpoch) await this.#cleaner.deleteAll(leaderEpoch)
      this.#emptiedIn = leaderEpoch
      this.#remote.lastError = null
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
      waitMs = await this.#uploader.uploadDue(leaderEpoch)
    } catch (error) {
      // A failed upload must not block the deletions. In a full store, they also free the space that the takeover
      // needs.
      const segments = hasFailed(error, 'full') ? this.#remote.foundSegments : this.#remote.knownSegments
      if (segments === null || error instanceof RemoteLogError) throw error
      failure = error
    } finally {
      // Apply retention even while the store is unavailable, because the local disk would otherwise fill up. But the
      // settings of a restored backup must not delete the records that were uploaded after it, until an operator has
      // claimed the bucket.
      if (this.#remote.leads(leaderEpoch) && !this.#remote.parts.isForeign())
        await applyRetention(this.#remote, leaderEpoch)
    }
    await this.#cleaner.clean(leaderEpoch)
    if (failure !== null) throw failure
    this.#remote.lastError = null
    return waitMs
  }

  /**
   * Rolls a segment of diskless references early, because the shared objects cannot be deleted until the segment is
   * merged. Followers also roll their segments, because they can delete only whole segments.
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
   * Rolls the active segment after `segment.ms`. Appends do this too, but without this check the records of an idle
   * partition would never be uploaded.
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
}
