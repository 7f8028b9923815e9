/**
 * Applies retention to all logs of the broker. packages/storage/src/retention.ts decides which segments to delete. The
 * same check expires producers that have been inactive for `producer.id.expiration.ms`.
 *
 * Segments are removed one at a time, and each removal is durable before the next starts (`LogChanges.removeOldest`).
 * Retention therefore needs no free space, and works on a full disk, even in a log that is offline because the disk was
 * full. Only two operations need free space:
 *
 * - The active segment is deleted only if a new segment can be created.
 * - DeleteRecords moves the log start offset into the middle of a segment, and the new offset must be checkpointed.
 *
 * The topic's limits apply only while deletion-gate.ts permits it. Segments below the log start offset are always
 * deleted. With `retention.share.group`, expired segments are only reported (share-partition/share-retention.ts).
 *
 * Each log directory is checked independently, so that a slow disk does not block the other directories. A log that is
 * closed, is being truncated, or has failed for another reason is skipped until the next check.
 *
 * A check of a tiered log may wait for the object store. These checks have their own queue and timer, so that an outage
 * of the store delays neither the retention of other logs nor DeleteRecords.
 */

import { Counter, type Deferred, deferred, util } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, deletionTime, type Timer, type Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import {
  blockingFutureTimestamp,
  CorruptLogError,
  type Deletion,
  datedByClosing,
  decideRetention,
  LogOfflineError,
  type RetainedSegment,
  type RetentionReason,
  type RetentionRules,
} from '@ottla/storage'
import type { Partition } from '../partition.ts'
import { deletableEndOffset, saveNextStart } from '../remote/start-checkpoints.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import type { PartitionRules } from '../topic-rules.ts'
import { localRetentionRules } from './local-retention-rules.ts'

/** The number of logs in one directory that are checked concurrently. */
const CHECKING_MAX = 4
/** The maximum number of log messages per retention check. One additional message reports how many were suppressed. */
const LINES_PER_CHECK_MAX = 100
const TOPICS_NAMED_MAX = 3

const ONLY_BELOW_START: RetentionRules = { deletes: false, retentionMs: -1, retentionBytes: -1 }

const MESSAGES: Readonly<Record<RetentionReason, string>> = {
  'start offset': 'Deleted segments below the log start offset',
  size: 'Deleted segments due to retention.bytes',
  time: 'Deleted segments due to retention.ms',
}

/** The log messages for deleted segments whose records remain in the object store. */
const TIERED_MESSAGES: Readonly<Record<RetentionReason, string>> = {
  ...MESSAGES,
  size: 'Deleted the local copies of uploaded segments due to local.retention.bytes',
  time: 'Deleted the local copies of uploaded segments due to local.retention.ms',
}

/** The interval between warnings that this broker has no object store. */
const STORELESS_INTERVAL_MS = 3_600_000

const QUEUES = ['local', 'tiered'] as const
type Queue = (typeof QUEUES)[number]

interface Schedule {
  readonly initialDelayMs: number
  readonly intervalMs: number
}

export interface RetainedPartition {
  readonly partition: Partition
  readonly directory: LogDirectory
}

export interface LogRetentionOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly held: () => Iterable<RetainedPartition>
}

/** A log to check. */
interface Check extends RetainedPartition {
  /** Only segments that end at or below this offset are deleted. If null, the topic's retention settings apply. */
  readonly belowOffset: number | null
  /** The monotonic time at which the round was requested. */
  readonly sinceMs: number
}

/** A new log start offset, requested by a client or the leader. */
interface Move extends RetainedPartition {
  readonly offset: number
  readonly moved: Deferred<void>
}

/** The segments that one check deletes from a log. */
interface Decision {
  readonly deletions: readonly Deletion[]
  /** Whether the active segment is deleted as well. */
  readonly rolls: boolean
  /**
   * The retention settings used for this decision. If they change before the deletion, the decision is discarded and is
   * recomputed at the next check: an operator may have reverted a mistaken limit, or the segments may have to be
   * uploaded first.
   */
  readonly rules: Pick<PartitionRules, 'retention' | 'retainingGroup' | 'remote'> & { readonly agesByAppend: boolean }
  /**
   * The value of `Log.truncations` at the time of the decision. After another truncation, the same offsets may hold
   * different records.
   */
  readonly truncations: number
}

export class LogRetention implements AsyncDisposable {
  readonly #options: LogRetentionOptions
  readonly deletedSegments: Readonly<Record<RetentionReason, Counter>> = {
    'start offset': new Counter(),
    size: new Counter(),
    time: new Counter(),
  }
  readonly deletedBytes = new Counter()
  readonly #timers = new Map<Queue, Timer>()
  /**
   * For each queue, a promise that settles when its latest check has completed. The next check in that queue waits for
   * it.
   */
  readonly #checking: Record<Queue, Promise<void>> = { local: Promise.resolve(), tiered: Promise.resolve() }
  #isStopped = false
  /** The partitions for which a future timestamp has been logged, with the base offset of the affected segment. */
  readonly #loggedTimestamps = new WeakMap<Partition, number>()
  /** The topics that `#logBehind` has named last. */
  #behind = ''
  #moves: Move[] = []
  #storelessLoggedMs = Number.NEGATIVE_INFINITY

  constructor(options: LogRetentionOptions) {
    this.#options = options
  }

  /**
   * Checks all logs after the initial delay, and then with a fixed interval between the end of one check and the start
   * of the next.
   */
  start(schedule: Schedule): void {
    for (const queue of QUEUES) this.#schedule(queue, schedule)
  }

  #schedule(queue: Queue, { initialDelayMs, intervalMs }: Schedule): void {
    const timer = this.#options.timers.after(initialDelayMs, async () => {
      await this.check(Array.from(this.#options.held()).filter((one) => queueOf(one) === queue))
      if (!this.#isStopped) this.#schedule(queue, { initialDelayMs: intervalMs, intervalMs })
    })
    this.#timers.set(queue, timer)
  }

  /**
   * Calls `deleteBelow` if the log starts below `offset`. Resolves to the log start offset. Rejects with ProtocolError
   * KAFKA_STORAGE_ERROR.
   */
  async advanceStart(held: RetainedPartition, offset: number): Promise<number> {
    const { partition } = held
    try {
      if (offset > partition.logStartOffset) await this.deleteBelow(held, offset)
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof LogOfflineError)) throw error
      throw new ProtocolError('KAFKA_STORAGE_ERROR', undefined, { cause: error })
    }
    return partition.logStartOffset
  }

  /**
   * Advances the log start offset to `offset`. When the promise resolves, the new start offset is durable; the old
   * segments are deleted later. All calls in one event loop iteration share one checkpoint write. Rejects with
   * DiskError or LogOfflineError, or with ProtocolError if the log is truncated in the meantime.
   */
  deleteBelow(held: RetainedPartition, offset: number): Promise<void> {
    const moved = deferred<void>()
    if (this.#moves.push({ ...held, offset, moved }) === 1) this.#options.timers.endOfTurn(() => this.#moveStarts())
    return moved.promise
  }

  #moveStarts(): void {
    // A log may have several pending start offset changes. They are sorted so that the largest offset is applied last.
    const moves = this.#moves.toSorted((left, right) => left.offset - right.offset)
    this.#moves = []
    for (const [directory, own] of Map.groupBy(moves, (move) => move.directory)) void this.#moveStartsIn(directory, own)
  }

  async #moveStartsIn(directory: LogDirectory, moves: readonly Move[]): Promise<void> {
    const { movable = [], late = [] } = Object.groupBy(moves, (move) => (isMovable(move) ? 'movable' : 'late'))
    // Reject the changes for logs that are being truncated. The truncation may complete before the checkpoint is
    // written, but the checkpoint would not contain these logs' start offsets.
    for (const { moved } of late) moved.reject(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
    try {
      await directory.checkpoints.raiseStarts(
        movable.map(({ partition: { topicName: topic, index: partition, tiering }, offset }) => {
          return { topic, partition, offset, hasRemoteStart: tiering.hasRemoteStart }
        }),
      )
    } catch (error) {
      return this.#moveWithoutCheckpoint(movable, error)
    }
    for (const move of movable) moveStart(move)
    await this.#removeBelow(movable)
  }

  /**
   * Advances start offsets when the disk is too full to write a checkpoint. Whole segments can still be deleted, which
   * frees space shortly afterwards.
   */
  async #moveWithoutCheckpoint(moves: readonly Move[], error: unknown): Promise<void> {
    await this.#removeBelow(moves)
    for (const { partition, offset, moved } of moves) {
      if (partition.logStartOffset >= offset) moved.resolve()
      else moved.reject(error)
    }
  }

  /** Deletes only the segments below the new start offsets. The periodic check applies the other retention rules. */
  #removeBelow(moves: readonly Move[]): Promise<void> {
    const last = new Map(moves.map((move) => [move.partition, move]))
    const sinceMs = this.#options.clock.monotonicMs()
    const checks = Array.from(last.values(), (move) => ({ ...move, belowOffset: move.offset, sinceMs }))
    return this.#enqueue('local', checks)
  }

  /** Applies retention to these logs. Never rejects. */
  async check(held: Iterable<RetainedPartition>): Promise<void> {
    const sinceMs = this.#options.clock.monotonicMs()
    const all = Array.from(held, (one) => ({ ...one, belowOffset: null, sinceMs }))
    this.#logStoreless(all.filter(isStoreless))
    await Promise.all(Array.from(Map.groupBy(all, queueOf), ([queue, checks]) => this.#enqueue(queue, checks)))
    this.#logBehind()
  }

  #logBehind(): void {
    const { held, logger } = this.#options
    const behind = Array.from(held()).filter(({ partition }) => partition.isRetentionBehind)
    const topics = [...new Set(behind.map(({ partition }) => partition.topicName))].sort()
    const more = topics.length > TOPICS_NAMED_MAX ? [`and ${topics.length - TOPICS_NAMED_MAX} more`] : []
    const named = [...topics.slice(0, TOPICS_NAMED_MAX), ...more].join(', ')
    if (named === this.#behind) return
    this.#behind = named
    const task = taskFields('retention-behind')
    if (named === '') logger.info('Retention is no longer behind the clock', { event: 'retention.caught-up', ...task })
    else
      logger.warn(
        `Retention is behind the clock in ${named}, because time in which no broker was running does not count. The records expire later by themselves. To delete them now, check the clocks, and run "ottla broker trust-clock"`,
        { event: 'retention.behind', ...task, partitions: behind.length },
      )
  }

  #logStoreless([first, ...more]: readonly Check[]): void {
    const { clock, logger } = this.#options
    const nowMs = clock.monotonicMs()
    if (first === undefined || nowMs - this.#storelessLoggedMs < STORELESS_INTERVAL_MS) return
    this.#storelessLoggedMs = nowMs
    logger.warn(
      'This broker hosts partitions of tiered topics but has no object store configured. Records stay on the local disk until retention.ms or retention.bytes deletes them, and remote records cannot be read. Start the broker with remote.log.storage.system.enable=true and the same object.store as the other brokers',
      { event: 'retention.object-store-missing', partitions: 1 + more.length, topic: first.partition.topicName },
    )
  }

  /** Starts no further deletions. */
  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers.values()) timer.cancel()
  }

  /** Resolves when all pending deletions have completed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.stop()
    await Promise.all(Object.values(this.#checking))
  }

  #enqueue(queue: Queue, checks: readonly Check[]): Promise<void> {
    const ended = this.#checking[queue].then(() => this.#check(checks)).catch((error) => this.#failed(error))
    this.#checking[queue] = ended
    return ended
  }

  async #check(checks: readonly Check[]): Promise<void> {
    const lines = new BoundedLines(this.#options.logger)
    const directories = Map.groupBy(checks, ({ directory }) => directory)
    const checking = Array.from(directories.values(), (own) => {
      const next = own.values()
      return Array.from({ length: CHECKING_MAX }, () => this.#checkEach(next, lines))
    })
    // The next check begins only after all per-log checks have completed.
    const outcomes = await Promise.allSettled(checking.flat())
    lines.end()
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  /** Runs checks sequentially. Several concurrent calls share the iterator. */
  async #checkEach(checks: Iterator<Check>, lines: BoundedLines): Promise<void> {
    for (let next = checks.next(); !next.done && !this.#isStopped; next = checks.next()) {
      const one = next.value
      one.partition.log.forgetExpiredProducers()
      await this.#unlessDiskFails(one, () => this.#clean(one, lines))
      await this.#options.timers.scheduler.pace('background')
    }
  }

  async #clean(check: Check, lines: BoundedLines): Promise<void> {
    const { log } = check.partition
    const decision = await this.#decide(check)
    if (decision === null) return this.#logFutureTimestamp(check, lines)
    if (decision.rolls) log.roll()
    const { truncations, rules } = decision
    // The deletion of an uploaded segment's local copy loses no record.
    const isRetained = rules.retainingGroup !== null && (!check.partition.tiering.isEnabled || isStoreless(check))
    const expired = decision.deletions.find(({ reason }) => isRetained && reason === 'time')
    if (expired !== undefined && util.isDeepStrictEqual(rules, limitsOf(check.partition)))
      check.partition.reportExpired(expired.endOffset)
    const deletions = decision.deletions.filter((one) => one !== expired)
    if (isStoreless(check)) return this.#expireStoreless(check, deletions.at(-1)?.endOffset ?? 0)
    const retainedFrom =
      check.partition.tiering.isEnabled && check.belowOffset === null ? await deletableEndOffset(check) : Infinity
    for (const { reason, endOffset } of deletions) {
      await this.#remove(check, { reason, endOffset: Math.min(endOffset, retainedFrom), truncations, rules }, lines)
    }
  }

  /**
   * Applies retention to a tiered partition on a broker without an object store. The deletion also advances the
   * partition's start offset in the object store. Followers learn the new offset from their leader.
   */
  #expireStoreless(check: Check, endOffset: number): void {
    const { partition } = check
    if (!partition.isLeader || endOffset <= partition.logStartOffset) return
    // The check does not wait for the deletion to complete.
    void this.#unlessDiskFails(check, () => this.deleteBelow(check, endOffset))
  }

  /** Logs a future timestamp that blocks retention, so that the operator knows why the disk is filling up. */
  #logFutureTimestamp({ partition }: Check, lines: BoundedLines): void {
    const segments = partition.log.retainedSegments
    const nowMs = this.#options.clock.wallMs()
    const futureMs = blockingFutureTimestamp({ segments }, partition.rules.retention, nowMs)
    const firstOffset = segments[0]!.baseOffset
    if (futureMs === null || this.#loggedTimestamps.get(partition) === firstOffset) return
    this.#loggedTimestamps.set(partition, firstOffset)
    const fields = { topic: partition.topicName, partition: partition.index, firstOffset, newestMs: futureMs }
    lines.write(
      'warn',
      'Retention is blocked by a record with a future timestamp in the oldest segment. Delete the records up to that offset, and limit such timestamps with message.timestamp.after.max.ms',
      { event: 'retention.blocked-by-future-timestamp', ...fields },
    )
  }

  /** Selects the segments to delete. Resolves to null if there is nothing to delete. */
  async #decide({ belowOffset, directory, partition, sinceMs }: Check): Promise<Decision | null> {
    const appliesLimits = belowOffset === null && (await partition.mayDelete(sinceMs))
    const { log } = partition
    for (let queried = -1; log.changes.canShrink;) {
      const { nowMs, evidence } = deletionTime(this.#options.clock)
      const hasRemote = partition.tiering.isEnabled && partition.tiering.remote !== null
      const segments = hasRemote ? datedByClosing(log.retainedSegments, nowMs) : log.retainedSegments
      const { logEndOffset, highWatermark } = partition
      const logStartOffset = Math.max(log.logStartOffset, belowOffset ?? 0)
      // remote-writer.ts rolls the segments of diskless partitions.
      const canRoll = log.canRoll && !directory.isOffline && !partition.rules.isDiskless
      const now = { segments, logStartOffset, logEndOffset, highWatermark, canRoll }
      const rules = appliesLimits ? localRetentionRules(partition) : ONLY_BELOW_START
      // Only uploaded segments are deleted from a tiered log. That loses nothing, so it needs no trust in the clock.
      const time = hasRemote ? { nowMs } : { nowMs, evidence }
      const result = decideRetention(now, rules, time)
      if (result.kind === 'decided') {
        if (appliesLimits && !(hasRemote && partition.isLeader)) partition.isRetentionBehind = result.isBehind
        return result.deletions.length === 0
          ? null
          : { ...result, rules: limitsOf(partition), truncations: log.truncations }
      }
      // Skip the log if records were appended to the segment while its largest timestamp was being read.
      if (result.segment === queried) return null
      queried = result.segment
      await log.learnRetentionTime(queried)
    }
    return null
  }

  async #remove(
    held: RetainedPartition,
    { reason, endOffset, truncations, rules }: Deletion & Pick<Decision, 'truncations' | 'rules'>,
    lines: BoundedLines,
  ): Promise<void> {
    const { partition } = held
    const { log } = partition
    const removed: RetainedSegment[] = []
    const holds = (): boolean => reason === 'start offset' || util.isDeepStrictEqual(rules, limitsOf(partition))
    const mayRemove = (): boolean =>
      log.changes.canShrink && log.truncations === truncations && holds() && !this.#isStopped
    try {
      while (mayRemove()) {
        const movesStart = partition.tiering.hasRemoteStart && !partition.tiering.isEnabled
        if (movesStart && !(await saveNextStart(held, { endOffset, mayRemove }))) break
        const segment = await partition.logStart.removeOldestSegment(endOffset)
        if (segment === null) break
        removed.push(segment)
      }
    } finally {
      if (removed.length > 0) this.#count(partition, { reason, removed }, lines)
    }
  }

  #count(
    { topicName: topic, index, logStartOffset, tiering }: Partition,
    { reason, removed }: { reason: RetentionReason; removed: readonly RetainedSegment[] },
    lines: BoundedLines,
  ): void {
    const bytes = removed.reduce((sum, segment) => sum + segment.bytes, 0)
    this.deletedSegments[reason].add(removed.length)
    this.deletedBytes.add(bytes)
    const deleted = { segments: removed.length, bytes, firstOffset: removed[0]!.baseOffset }
    lines.write('info', (tiering.isEnabled ? TIERED_MESSAGES : MESSAGES)[reason], {
      event: 'retention.segments-deleted',
      topic,
      partition: index,
      ...deleted,
      logStartOffset,
    })
  }

  /** Runs one log's retention and handles its disk errors, so that they do not stop the retention of other logs. */
  async #unlessDiskFails({ partition }: RetainedPartition, run: () => Promise<void>): Promise<void> {
    try {
      await run()
    } catch (error) {
      if (!(error instanceof Error) || !isDiskFailure(error)) throw error
      const fields = { topic: partition.topicName, partition: partition.index, error }
      this.#options.logger.warn(
        'Cannot delete old segments of a log. Deletion will be retried at the next retention check',
        { event: 'retention.deletion-failed', ...taskFields('log-retention'), ...fields },
      )
    }
  }

  #failed(error: unknown): void {
    this.#options.logger.error(
      'A retention check failed, so old records remain until the next check. Please report this error',
      { event: 'retention.check-failed', ...taskFields('log-retention'), error },
    )
  }
}

function queueOf({ partition }: RetainedPartition): Queue {
  return partition.tiering.isEnabled ? 'tiered' : 'local'
}

/** Whether the partition is tiered, but this broker lacks `remote.log.storage.system.enable`. */
function isStoreless({ partition, belowOffset }: Check): boolean {
  return belowOffset === null && partition.tiering.isEnabled && partition.tiering.remote === null
}

function limitsOf({ rules: { retention, retainingGroup, remote }, log }: Partition): Decision['rules'] {
  return { retention, retainingGroup, remote, agesByAppend: log.settings.agesByAppend }
}

/**
 * Whether the start offset change can still be applied. The log may be truncated at any time between the request and
 * the moment when the new start offset is durable.
 */
function isMovable({ partition, offset }: Move): boolean {
  return !partition.log.changes.isTruncating && offset <= partition.logEndOffset
}

function moveStart(move: Move): void {
  const { partition, offset, moved } = move
  try {
    if (!isMovable(move)) throw new ProtocolError('NOT_LEADER_OR_FOLLOWER')
    if (offset > partition.logStartOffset) partition.logStart.advance(offset)
    moved.resolve()
  } catch (error) {
    moved.reject(error)
  }
}

function isDiskFailure(error: Error): boolean {
  return error instanceof DiskError || error instanceof LogOfflineError || error instanceof CorruptLogError
}

/** Limits the number of messages that one retention check logs. */
class BoundedLines {
  readonly #logger: Logger
  #count = 0

  constructor(logger: Logger) {
    this.#logger = logger
  }

  write(level: 'info' | 'warn', message: string, fields: { readonly [name: string]: unknown }): void {
    this.#count++
    if (this.#count <= LINES_PER_CHECK_MAX) this.#logger[level](message, fields)
  }

  end(): void {
    const untold = this.#count - LINES_PER_CHECK_MAX
    if (untold > 0)
      this.#logger.info('Deleted segments from additional partitions; the per-partition log messages were suppressed', {
        event: 'retention.lines-suppressed',
        lines: untold,
      })
  }
}
