/**
 * The follower role of a partition: appends fetched records, follows the leader's high watermark and log start offset,
 * and truncates records that the leader does not have (KIP-101, KIP-279, KIP-595).
 *
 * A fetcher waits for the result of each call for a partition, except that of `appendAhead`. After a leader change, a
 * different fetcher takes over, while calls from the previous fetcher may still be running. Log changes are therefore
 * serialized: a change in progress completes first, and a change that a previous leader's fetcher requested is skipped.
 */

import type { WithProbes } from '@ottla/base/probes'
import { ProtocolError } from '@ottla/protocol'
import {
  BATCH_INCOMPLETE,
  BATCH_MALFORMED,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchSize,
  checkCrc,
  nextBatchAt,
} from '@ottla/protocol/records'
import { RemoteLogError } from '@ottla/storage'
import type { PartitionStorage } from '../partition-storage.ts'
import type { RemovedTombstones } from '../storage/removed-tombstones.ts'
import { nullOnStorageFailure } from '../storage/storage-failures.ts'
import {
  type FetchPosition,
  type FollowingLog,
  type LeaderMarks,
  type LeaderRange,
  OutOfSpaceError,
  type SharedEnd,
} from './followed-partition.ts'
import { lossOf, saveLostRecords, type TruncatingReplica, type Truncation } from './lost-records.ts'

export interface FollowerHost extends WithProbes, TruncatingReplica {
  /** Epoch of the current leader. */
  readonly leaderEpoch: number
  readonly storage: Pick<
    PartitionStorage,
    'extendsBelowLog' | 'startOffset' | 'isStartUnknown' | 'learnStart' | 'historyBelow'
  >
  readonly work: FollowerWork
  /** Raises the high watermark, and never lowers it. Only `truncated` lowers it. */
  advanceHighWatermark(offset: number): void
  /** Called after the log was truncated or reset. */
  truncated(): void
  /**
   * Advances the log start offset. When the promise resolves, the new start offset is durable and the segments below it
   * may be deleted.
   */
  advanceLogStart(offset: number): Promise<void>
  readonly removedTombstones: RemovedTombstones
  /** Resolves when the new value is durable. Rejects with DiskError. */
  saveCleanOffset(offset: number): Promise<void>
  /** Whether the disk has space for fetched records of this size: see storage/disk-reserve.ts. */
  admit(bytes: number): boolean
  /** Called after fetched records were dropped for lack of space. */
  outOfSpace(): void
  /** Whether the partition still has this role. */
  follows(role: FollowerRole): boolean
}

/** State that belongs to the partition and outlives the role. */
export interface FollowerWork {
  /** A truncation or log start change in progress, for this role or an earlier one. Never rejects. */
  inFlight: Promise<void> | null
  /**
   * The recovered epoch (see lost-records.ts). Null until this replica has caught up with a leader, or has been the
   * leader.
   */
  recoveredEpoch: number | null
}

export class FollowerRole implements FollowingLog {
  readonly #host: FollowerHost
  /** Whether the log has reached the high watermark that the leader last reported. */
  hasCommitted = false
  /** Whether `hasCommitted` has ever been true in this leader epoch. */
  hasCaughtUp = false
  /** Whether the records of the last response were dropped for lack of disk space. */
  isOutOfSpace = false

  constructor(host: FollowerHost) {
    this.#host = host
    // If this broker was the leader earlier, it may have recorded a leader epoch in which no record was written.
    host.log.leaderEpochs.truncateFromEnd(host.log.logEndOffset)
  }

  get isSettled(): boolean {
    const { log, work } = this.#host
    return work.inFlight === null && this.#durableOffset === log.logEndOffset
  }

  get #durableOffset(): number {
    const { log } = this.#host
    return log.isCaching ? log.writtenOffset : log.syncedOffset
  }

  settled(): Promise<void> {
    const { inFlight } = this.#host.work
    return inFlight === null ? this.#whenDurable() : inFlight.then(() => this.#whenDurable())
  }

  #whenDurable(): Promise<void> {
    const { log } = this.#host
    return log.isCaching ? log.whenWritten() : log.whenSynced()
  }

  get fetchPosition(): FetchPosition {
    const { log, storage, removedTombstones, rules } = this.#host
    const fetchOffset = log.logEndOffset
    const lastFetchedEpoch = fetchOffset > 0 ? log.leaderEpochs.epochAt(fetchOffset - 1) : -1
    // The leader must recognize a log that has neither records nor history (`LeaderRole.needsReset`).
    const isBlank = lastFetchedEpoch < 0 && log.logStartOffset === fetchOffset
    // The leader admits a follower to the ISR only if the follower has applied the leader's start offset. Report 0
    // while the partition's start offset is unknown, because the local log start offset would wrongly pass that check.
    const logStartOffset = storage.isStartUnknown && !isBlank ? 0 : storage.startOffset
    const cleanOffset = rules.compacted ? removedTombstones.cleanOffset : -1
    const position = { fetchOffset, lastFetchedEpoch, logStartOffset, cleanOffset, syncedOffset: this.#durableOffset }
    if (!rules.compacted || removedTombstones.endOffset === 0) return position
    const firstOpenOffset = nullOnStorageFailure(() => log.producers.firstUnstableOffset) ?? Infinity
    return firstOpenOffset < fetchOffset ? { ...position, firstOpenOffset } : position
  }

  async appendFetched(records: readonly Buffer[], leader: LeaderMarks): Promise<void> {
    const { log, probes } = this.#host
    // Dropped records are fetched again from the new log end offset. A response without records is never dropped,
    // because a fetch session reports a new log start offset only once.
    const isDropped = this.#host.work.inFlight !== null || probes?.buggify('follower.response-dropped')
    if (isDropped && records.length > 0) return
    const bytes = records.reduce((sum, { length }) => sum + length, 0)
    if (bytes > 0 && !this.#host.admit(bytes)) return this.#dropRecords(leader)
    const restarts = this.#startsInsideFirstBatch(records[0], leader)
    if (restarts && !this.isSettled) return this.settled()
    const wasEmpty = restarts || log.logStartOffset === log.logEndOffset
    if (!wasEmpty && this.#hasHigherCleanOffsetThan(leader))
      return this.#runExclusive(() => this.#lowerCleanOffset(leader.cleanOffset!))
    if (restarts) await this.#restartLogWith(records, leader)
    else this.#appendAll(records, leader)
    if (records.length > 0) probes?.reach('follower.appended')
    if (wasEmpty && records.length > 0) this.#beginCopy(leader)
    await this.settled()
    if (!this.#host.follows(this)) return
    this.observeLeader(leader)
    // Deletes the segments that the leader has deleted. The follower's own retention may delete more.
    if (leader.logStartOffset > this.#host.storage.startOffset) {
      await this.#runExclusive(() => this.#host.advanceLogStart(Math.min(leader.logStartOffset, log.logEndOffset)))
    }
  }

  appendAhead(records: Buffer, leader: LeaderMarks): Promise<void> | null {
    const { log, work, storage } = this.#host
    if (log.isCaching || work.inFlight !== null || log.syncedOffset < leader.highWatermark) return null
    const isEmpty = Math.max(log.logStartOffset, storage.startOffset) >= log.logEndOffset
    if (isEmpty || leader.logStartOffset > storage.startOffset || this.#hasHigherCleanOffsetThan(leader)) return null
    if (!this.#host.admit(records.length)) return null
    try {
      this.#appendAll([records], leader)
      this.observeLeader(leader)
    } catch (error) {
      return Promise.reject(error)
    }
    this.#host.probes?.reach('follower.appended')
    return this.#whenDurable()
  }

  /**
   * Handles a response whose records do not fit on the disk. The leader's start offset still applies, because it frees
   * space.
   */
  async #dropRecords(leader: LeaderMarks): Promise<never> {
    await this.appendFetched([], leader)
    this.isOutOfSpace = true
    this.#host.outOfSpace()
    throw new OutOfSpaceError()
  }

  /**
   * Initializes the tombstone bounds of an empty log from the leader's bounds. If the leader reports no bound, any
   * committed tombstone may be missing from the leader's log. If the leader reports only the upper bound, it is used
   * for both bounds, because such a leader would make a follower with a lower `cleanOffset` reset its log repeatedly.
   */
  #beginCopy({ highWatermark, compactedOffset = -1, cleanOffset = -1 }: LeaderMarks): void {
    if (!this.#host.rules.compacted) return
    this.#host.removedTombstones.copiedFrom({
      endOffset: compactedOffset >= 0 ? compactedOffset : highWatermark,
      cleanOffset: cleanOffset >= 0 ? cleanOffset : Math.max(0, compactedOffset),
    })
  }

  /**
   * Whether the current leader has a lower clean offset than the leader from which this replica started replicating.
   */
  #hasHigherCleanOffsetThan({ cleanOffset = -1 }: LeaderMarks): boolean {
    const { log, removedTombstones } = this.#host
    return cleanOffset >= 0 && Math.max(cleanOffset, log.logEndOffset) < removedTombstones.cleanOffset
  }

  /**
   * Lowers the clean offset durably, which must happen before any record from this leader is appended. The records in
   * the current response are dropped and fetched again.
   */
  async #lowerCleanOffset(cleanOffset: number): Promise<void> {
    const { removedTombstones } = this.#host
    const { endOffset, cleanOffset: before } = removedTombstones
    removedTombstones.copiedFrom({ endOffset, cleanOffset })
    await this.#host.saveCleanOffset(cleanOffset).catch((error: unknown) => {
      if (this.#host.follows(this)) removedTombstones.copiedFrom({ endOffset, cleanOffset: before })
      throw error
    })
  }

  observeLeader({ highWatermark, logStartOffset, recoveredEpoch = -1 }: LeaderMarks): void {
    const { log, work } = this.#host
    this.#host.storage.learnStart(logStartOffset)
    this.isOutOfSpace = false
    this.hasCommitted = log.logEndOffset >= highWatermark
    this.hasCaughtUp ||= this.hasCommitted
    if (this.hasCommitted || work.recoveredEpoch !== null) {
      work.recoveredEpoch = Math.max(work.recoveredEpoch ?? -1, recoveredEpoch)
    }
    this.#host.advanceHighWatermark(Math.min(highWatermark, log.logEndOffset))
  }

  truncateToShared({ epoch, endOffset, logStartOffset = 0, recoveredEpoch = -1 }: SharedEnd): Promise<void> {
    return this.#runExclusive(() => {
      const { log, highWatermark, rules } = this.#host
      // `epoch` is the largest epoch that both logs may share. In this log, that epoch may end earlier than in the
      // leader's log, or the lookup may return a smaller epoch.
      const own = log.leaderEpochs.endOffsetFor(epoch, log.logEndOffset)
      const offset = Math.min(endOffset, own?.endOffset ?? highWatermark, log.logEndOffset)
      // A leader that has replicated a compacted log has no entries for the epochs whose records were all compacted
      // away.
      const truncation = { offset, lackedOffset: rules.compacted ? endOffset : offset, recoveredEpoch }
      return this.#truncate(truncation, { leaderStartOffset: logStartOffset })
    })
  }

  resetTo({ startOffset, partitionStartOffset = null, endOffset, recoveredEpoch = -1 }: LeaderRange): Promise<void> {
    return this.#runExclusive(async () => {
      const { log, leaderEpoch } = this.#host
      const hasNewerEpochThanLeader = log.leaderEpochs.latestEpoch > leaderEpoch
      if (!hasNewerEpochThanLeader && log.logEndOffset > endOffset && endOffset >= log.logStartOffset) {
        return this.#truncate({ offset: endOffset, recoveredEpoch })
      }
      // Records need a backup only if the leader lacks them. Otherwise the leader has deleted or compacted them, or
      // will send them again.
      const isMissingOnLeader = hasNewerEpochThanLeader || log.logEndOffset > endOffset
      const whole = { offset: log.logStartOffset, recoveredEpoch: hasNewerEpochThanLeader ? Infinity : recoveredEpoch }
      if (isMissingOnLeader) await this.#backUpLostRecords(whole)
      if (!this.#host.follows(this)) return
      this.#logRestart(
        hasNewerEpochThanLeader
          ? "A replica's files were copied from another cluster, and contain records that the leader does not have. Discarding them and replicating from the leader. To import a log, copy it to a partition with a single replica"
          : "A replica cannot resume replication at its log end offset; truncating the log and fetching from the leader's log start offset. No action is needed",
        { offset: startOffset, level: isMissingOnLeader ? 'warn' : 'info' },
      )
      // A start offset above the leader's may predate an unclean election.
      const { storage } = this.#host
      const startsAfterLeader = !storage.isStartUnknown && storage.startOffset > (partitionStartOffset ?? Infinity)
      if (startsAfterLeader) return this.#restartAsNewReplica()
      await this.#restartLogAt(startOffset, { needsHistory: (partitionStartOffset ?? startOffset) < startOffset })
      if (partitionStartOffset === null || !this.#host.follows(this)) return
      // Adopt the partition's start offset now: this replica may be elected before its next fetch returns, and its
      // storage may still have deleted records. The leader's start offset may have advanced past `startOffset` since
      // the ListOffsets request. The adopted offset is capped so that it does not hide the records that this replica
      // would append as the leader.
      this.#host.storage.learnStart(Math.min(partitionStartOffset, log.logStartOffset))
    })
  }

  /**
   * Runs log changes one at a time. Skips the change if the partition has changed its role before the change starts.
   */
  async #runExclusive(change: () => Promise<void>): Promise<void> {
    const { work } = this.#host
    while (work.inFlight !== null) await work.inFlight
    if (!this.#host.follows(this)) return
    const done = change()
    const ended = () => {
      work.inFlight = null
    }
    work.inFlight = done.then(ended, ended)
    await done
  }

  /**
   * Whether the log is empty and starts inside the first fetched batch. This happens if DeleteRecords has moved the
   * leader's start offset into the batch. A follower appends whole batches, so its log must start at that batch's base
   * offset (KAFKA-6361). Records that the leader has deleted do not count: after an unclean election, they may end
   * inside one of the leader's batches.
   */
  #startsInsideFirstBatch(records: Buffer | undefined, leader: LeaderMarks): boolean {
    const { logStartOffset, logEndOffset } = this.#host.log
    if (records === undefined || Math.max(logStartOffset, leader.logStartOffset) < logEndOffset) return false
    const next = nextBatchAt(records, 0)
    if (next === BATCH_INCOMPLETE || next === BATCH_MALFORMED || !checkCrc(records, 0)) return false
    return batchBaseOffset(records, 0) < logEndOffset && batchLastOffset(records, 0) >= logEndOffset
  }

  async #restartLogWith(records: readonly Buffer[], leader: LeaderMarks): Promise<void> {
    // The fetcher reuses the memory of the records as soon as the call has returned.
    const copied = records.map((buffer) => Buffer.from(buffer))
    await this.#runExclusive(() => this.#restartLogAt(batchBaseOffset(copied[0]!, 0)))
    // The replica may now be the leader, or follow another leader, in which case these records are discarded.
    if (!this.#host.follows(this)) return
    this.#appendAll(copied, leader)
  }

  /**
   * Resets the log to start at `offset`. If the partition has earlier records, the log starts where their history ends,
   * which may be slightly after `offset`.
   */
  async #restartLogAt(offset: number, { needsHistory = false } = {}): Promise<void> {
    const pendingHistory = this.#host.storage.historyBelow(offset)
    const history = pendingHistory && (await pendingHistory)
    if (pendingHistory !== null && !this.#host.follows(this)) return
    // Fail as Kafka does. Without the leader epochs, this replica could not describe the earlier records. Without the
    // producer state, it would accept duplicates.
    if (needsHistory && history === null) {
      throw new RemoteLogError(
        `The manifest does not list the segment before offset ${offset}, which the leader has uploaded`,
      )
    }
    this.#host.probes?.reach('follower.restarting-log')
    await this.#host.log.changes.truncateFullyAndStartAt(history?.startOffset ?? offset, history)
    this.#host.truncated()
  }

  /**
   * Discards the log together with a start offset that is kept apart from it, so that the next fetch obtains both from
   * the leader. A log that restarted at a higher offset could keep a stale start offset, or skip records that only the
   * leader's log has.
   */
  #restartAsNewReplica(): Promise<void> {
    return this.#restartLogAt(0)
  }

  /**
   * Backs up possibly committed records before a truncation. Returns null if there is nothing to back up. The
   * partition's role may change while the returned promise is pending.
   */
  #backUpLostRecords(truncation: Truncation): Promise<void> | null {
    const reason = lossOf(this.#host, truncation)
    const isWanted = (): boolean => this.#host.follows(this)
    return reason && saveLostRecords(this.#host, { offset: truncation.offset, reason, isWanted })
  }

  async #truncate(truncation: Truncation, { leaderStartOffset = 0 } = {}): Promise<void> {
    const { log } = this.#host
    const target = truncation.offset
    const saving = this.#backUpLostRecords(truncation)
    if (saving !== null) await saving
    if (!this.#host.follows(this)) return
    const { extendsBelowLog } = this.#host.storage
    // Retention has deleted all records that both logs share. Truncating only to the log start offset would leave a gap
    // below it, so the log is reset.
    if (target < log.logStartOffset) return extendsBelowLog ? this.#restartAsNewReplica() : this.#restartLogAt(target)
    // The leader has no epochs below its start offset, so the logs may diverge earlier. The producer state of such
    // records could hold a transaction that never ends.
    if (target > 0 && target <= leaderStartOffset && !extendsBelowLog) return this.#restartLogAt(target)
    this.#host.probes?.reach('follower.truncating')
    await log.changes.truncateTo(target)
    this.#host.truncated()
  }

  /**
   * Appends complete batches with valid checksums, in order. Skips batches that the log already has. Rejects a batch
   * with a higher leader epoch than the followed leader's: a later leader wrote that batch, so the sender is now a
   * follower and may have truncated the records that it sent earlier (KAFKA-18723).
   */
  #appendAll(buffers: readonly Buffer[], { segmentAge, missingEnd = -1 }: LeaderMarks): void {
    const { log, leaderEpoch } = this.#host
    let age = segmentAge !== undefined && segmentAge.appendAgeMs >= 0 ? segmentAge : null
    for (const buffer of buffers) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
        const next = nextBatchAt(buffer, at)
        if (next === BATCH_INCOMPLETE) break
        if (next === BATCH_MALFORMED || !checkCrc(buffer, at)) throw new ProtocolError('CORRUPT_MESSAGE')
        if (batchLastOffset(buffer, at) < batchBaseOffset(buffer, at)) throw new ProtocolError('CORRUPT_MESSAGE')
        if (batchLeaderEpoch(buffer, at) > leaderEpoch) throw new ProtocolError('UNKNOWN_LEADER_EPOCH')
        if (log.logEndOffset < missingEnd && missingEnd <= batchBaseOffset(buffer, at)) log.skipMissing(missingEnd)
        if (batchBaseOffset(buffer, at) >= log.logEndOffset) log.appendAsFollower(buffer, at, age)
        else if (batchLastOffset(buffer, at) >= log.logEndOffset) throw new ProtocolError('CORRUPT_MESSAGE')
        if (age?.isFromStart) age = { ...age, isFromStart: false }
      }
    }
  }

  #logRestart(message: string, { offset, level }: { offset: number; level: 'info' | 'warn' }): void {
    const { topicName: topic, index, log, logger, highWatermark } = this.#host
    logger[level](message, {
      event: 'replica.restarted',
      topic,
      partition: index,
      offset,
      highWatermark,
      logEndOffset: log.logEndOffset,
    })
  }
}
