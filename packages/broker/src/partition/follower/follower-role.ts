/**
 * The follower role of a partition: appends what the fetcher brings, follows the leader's high watermark and log start, and
 * truncates records that the leader does not have (KIP-101, KIP-279, KIP-595).
 *
 * A fetcher calls one method at a time for a partition, and waits for it. After a change of leaders another fetcher calls,
 * which does not know about the calls of the one before. So a change that has begun ends first, and a change for a leader
 * that is no longer followed does nothing.
 */

import type { Logger } from '@ottla/base/logging/logger.ts'
import { ProtocolError } from '@ottla/protocol/errors.ts'
import {
  BATCH_INCOMPLETE,
  BATCH_MALFORMED,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchSize,
  checkCrc,
  nextBatchAt,
} from '@ottla/protocol/records/batch.ts'
import type { Log } from '../../log/log.ts'
import type { WithProbes } from '../../probes/probes.ts'
import type { History } from '../remote/remote-records.ts'
import type { FetchPosition, FollowingLog, LeaderMarks } from './followed-partition.ts'

export interface FollowerHost extends WithProbes {
  readonly topicName: string
  readonly index: number
  /** Epoch of the current leader. */
  readonly leaderEpoch: number
  readonly log: Log
  /** Where the partition begins: with tiered storage, that may be below the start of the log. */
  readonly logStartOffset: number
  /**
   * What a log that begins at this offset has to know of the records below, which only the object store has. Null without tiered
   * storage. Rejects with RemoteLogError.
   */
  historyBelow(offset: number): Promise<History | null> | null
  /** The leader's partition begins there. */
  leaderStartsAt(offset: number): void
  readonly logger: Logger
  readonly work: FollowerWork
  readonly highWatermark: number
  /** Only raises the high watermark; `truncated` lowers it. */
  advanceHighWatermark(offset: number): void
  /** The log was truncated, or begins anew. */
  truncated(): void
  /** Moves the log start. When it resolves, the new start is durable and the segments below it may be deleted. */
  advanceLogStart(offset: number): Promise<void>
  /** See `FetchPosition`. */
  readonly removedDeletionsEnd: number
  /** This log begins as a copy of the leader's, in which compaction may have removed any deletion below the offset. */
  copies(compactedOffset: number): void
  /** Whether the partition still has this role. */
  follows(role: FollowerRole): boolean
}

/** Belongs to the partition and outlives the role. */
export interface FollowerWork {
  /** A truncation, or a move of the log start, that has begun for this role or an earlier one. Never rejects. */
  underWay: Promise<void> | null
}

export class FollowerRole implements FollowingLog {
  readonly #host: FollowerHost
  /** Whether the log has everything that the leader last reported as committed. */
  hasCommitted = false

  constructor(host: FollowerHost) {
    this.#host = host
    // An earlier term of this broker as the leader may have noted an epoch for which no record was written.
    host.log.leaderEpochs.truncateFromEnd(host.log.logEndOffset)
  }

  get isSettled(): boolean {
    const { log, work } = this.#host
    return work.underWay === null && (log.isCaching ? log.writtenOffset : log.syncedOffset) === log.logEndOffset
  }

  async settled(): Promise<void> {
    const { log } = this.#host
    await this.#host.work.underWay
    await (log.isCaching ? log.whenWritten() : log.whenSynced())
  }

  /** For a log that `isSettled`: its end is also the end of what is synced. */
  get fetchPosition(): FetchPosition {
    const { log, logStartOffset, removedDeletionsEnd } = this.#host
    const fetchOffset = log.logEndOffset
    const lastFetchedEpoch = fetchOffset > 0 ? log.leaderEpochs.epochAt(fetchOffset - 1) : -1
    return { fetchOffset, lastFetchedEpoch, logStartOffset, removedDeletionsEnd }
  }

  async appendFetched(records: readonly Buffer[], leader: LeaderMarks): Promise<void> {
    const { log, probes } = this.#host
    // The records are fetched again, from the log's new end.
    if (this.#host.work.underWay !== null || probes?.buggify('follower.response-dropped')) return
    const wasEmpty = log.logStartOffset === log.logEndOffset
    if (this.#isEmptyInside(records[0])) await this.#beginWith(records)
    else for (const buffer of records) this.#appendAll(buffer)
    if (records.length > 0) probes?.reach('follower.appended')
    // Where the leader does not say it, everything committed may be compacted.
    const { compactedOffset = -1, highWatermark } = leader
    if (wasEmpty) this.#host.copies(compactedOffset >= 0 ? compactedOffset : highWatermark)
    await this.settled()
    if (!this.#host.follows(this)) return
    this.observeLeader(leader)
    // Deletes the segments that the leader has deleted. The follower's own retention may delete more.
    if (leader.logStartOffset > this.#host.logStartOffset) {
      await this.#alone(() => this.#host.advanceLogStart(Math.min(leader.logStartOffset, log.logEndOffset)))
    }
  }

  observeLeader({ highWatermark, logStartOffset }: LeaderMarks): void {
    this.#host.leaderStartsAt(logStartOffset)
    const { logEndOffset } = this.#host.log
    this.hasCommitted = logEndOffset >= highWatermark
    this.#host.advanceHighWatermark(Math.min(highWatermark, logEndOffset))
  }

  truncateToShared(end: { readonly epoch: number; readonly endOffset: number }): Promise<void> {
    return this.#alone(() => {
      const { log, highWatermark } = this.#host
      // The largest epoch that both logs may have. In this log it may end earlier than in the leader's, or be a smaller
      // epoch.
      const own = log.leaderEpochs.endOffsetFor(end.epoch, log.logEndOffset)
      return this.#truncateTo(Math.min(end.endOffset, own?.endOffset ?? highWatermark, log.logEndOffset))
    })
  }

  resetTo(leader: { readonly startOffset: number; readonly endOffset: number }): Promise<void> {
    return this.#alone(() => {
      const { log, leaderEpoch } = this.#host
      if (log.leaderEpochs.latestEpoch > leaderEpoch) {
        this.#tell(
          'The files of a replica were copied from another cluster, and its leader does not have them: the replica begins anew with what the leader has. To bring a log in, copy it to the only replica',
          leader.startOffset,
        )
        return this.#beginAt(leader.startOffset)
      }
      if (log.logEndOffset > leader.endOffset && leader.endOffset >= log.logStartOffset) {
        return this.#truncateTo(leader.endOffset)
      }
      this.#tell(
        'A replica copies its partition anew, because its leader has removed what would come next: there is nothing to do',
        leader.startOffset,
      )
      return this.#beginAt(leader.startOffset)
    })
  }

  /** Runs one change after the other. Does nothing if the partition has another role by then. */
  async #alone(change: () => Promise<void>): Promise<void> {
    const { work } = this.#host
    while (work.underWay !== null) await work.underWay
    if (!this.#host.follows(this)) return
    const done = change()
    const ended = () => {
      work.underWay = null
    }
    work.underWay = done.then(ended, ended)
    await done
  }

  /**
   * Whether the log is empty and its start lies inside the first fetched batch. This happens if DeleteRecords has moved the
   * leader's start there. A follower appends whole batches, so its log has to begin where that batch begins (KAFKA-6361).
   */
  #isEmptyInside(records: Buffer | undefined): boolean {
    const { logStartOffset, logEndOffset } = this.#host.log
    if (records === undefined || logStartOffset !== logEndOffset) return false
    const next = nextBatchAt(records, 0)
    if (next === BATCH_INCOMPLETE || next === BATCH_MALFORMED || !checkCrc(records, 0)) return false
    return batchBaseOffset(records, 0) < logEndOffset && batchLastOffset(records, 0) >= logEndOffset
  }

  async #beginWith(records: readonly Buffer[]): Promise<void> {
    // The fetcher reuses the memory of the records as soon as the call has returned.
    const kept = records.map((buffer) => Buffer.from(buffer))
    await this.#alone(() => this.#beginAt(batchBaseOffset(kept[0]!, 0)))
    // The partition may lead by now, or follow another leader. Then these records are not needed.
    if (!this.#host.follows(this)) return
    for (const buffer of kept) this.#appendAll(buffer)
  }

  /** With tiered storage the log begins behind a segment that the object store has, so perhaps a little later. */
  async #beginAt(offset: number): Promise<void> {
    const asked = this.#host.historyBelow(offset)
    const history = asked && (await asked)
    if (asked !== null && !this.#host.follows(this)) return
    this.#host.probes?.reach('follower.restarting-log')
    await this.#host.log.changes.truncateFullyAndStartAt(history?.startOffset ?? offset, history)
    this.#host.truncated()
  }

  async #truncateTo(target: number): Promise<void> {
    const { log } = this.#host
    if (target < this.#host.highWatermark) {
      this.#tell(
        'Truncated a log below its high watermark: its leader was elected uncleanly, and acknowledged records are lost',
        target,
      )
    }
    // Retention has deleted everything that both logs share. Truncating to the log's start would leave a gap below it.
    if (target < log.logStartOffset) return this.#beginAt(target)
    this.#host.probes?.reach('follower.truncating')
    await log.changes.truncateTo(target)
    this.#host.truncated()
  }

  /**
   * Appends whole batches with a correct checksum, each behind the last. Skips batches that the log has already. Refuses a
   * batch with a later leader epoch than the followed leader's: the next leader wrote it, so the sender is a follower now
   * and may have truncated what it sent before (KAFKA-18723).
   */
  #appendAll(buffer: Buffer): void {
    const { log, leaderEpoch } = this.#host
    for (let at = 0; at < buffer.length; ) {
      const next = nextBatchAt(buffer, at)
      if (next === BATCH_INCOMPLETE) return
      if (next === BATCH_MALFORMED || !checkCrc(buffer, at)) throw new ProtocolError('CORRUPT_MESSAGE')
      if (batchLastOffset(buffer, at) < batchBaseOffset(buffer, at)) throw new ProtocolError('CORRUPT_MESSAGE')
      if (batchLeaderEpoch(buffer, at) > leaderEpoch) throw new ProtocolError('UNKNOWN_LEADER_EPOCH')
      if (batchBaseOffset(buffer, at) >= log.logEndOffset) log.appendAsFollower(buffer, at)
      else if (batchLastOffset(buffer, at) >= log.logEndOffset) throw new ProtocolError('CORRUPT_MESSAGE')
      at += batchSize(buffer, at)
    }
  }

  #tell(message: string, offset: number): void {
    const { topicName: topic, index, log, logger, highWatermark } = this.#host
    logger.warn(message, { topic, partition: index, offset, highWatermark, logEndOffset: log.logEndOffset })
  }
}
