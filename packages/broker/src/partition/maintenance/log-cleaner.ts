/**
 * Schedules the compaction of logs. Every `log.cleaner.backoff.ms` it cleans the logs that are due, one at a time, the
 * dirtiest first. packages/storage/src/compaction/compact-log.ts performs the compaction in a worker thread.
 * `cleaner-offset-checkpoint` records its progress.
 *
 * A pass scans all logs once, cleans those that are due, and then writes the checkpoints once. Passes repeat until no
 * log is due.
 *
 * A log is compacted only while deletion-gate.ts permits it.
 *
 * As in Kafka, a log whose cleaning has failed is skipped until the next start, unless the cause was a full disk. If a
 * log is deleted or truncated during its cleaning, the cleaning is aborted.
 */

import { Counter, Gauge } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import { JobError, type Threads } from '@ottla/base/threads'
import { type Clock, deletionTime, type Timer, type Timers } from '@ottla/base/time'
import { BROKER_KEYS, type BrokerConfig } from '@ottla/config'
import { DECOMPRESSED_BYTES_MAX } from '@ottla/protocol/records'
import {
  type CompactionLimits,
  type CompactionOutcome,
  compactLog,
  type LogDirectoryCheckpoints,
  LogOfflineError,
} from '@ottla/storage'
import type { Partition } from '../partition.ts'
import { type CleanableLog, cleanableLog, isDue, mustRoll } from '../storage/cleanable-log.ts'
import { tombstonesDueMs } from './tombstone-retention.ts'

const LOAD_FACTOR = 'log.cleaner.io.buffer.load.factor'
/** The minimum read size of one compaction step. With smaller reads, the per-step overhead would dominate. */
const READ_BYTES_MIN = 16 * 1024
/**
 * A pass starts no compaction after this time, so that its progress is saved, and a log that has become dirtier can go
 * next.
 */
const PASS_MS_MAX = 15_000
/** The error codes that are considered transient. */
const TRANSIENT_CODES = new Set<string | null>(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM'])

export interface LogCleanerOptions extends WithProbes {
  readonly partitions: {
    all(): Iterable<Partition>
    checkpointsOf(partition: Partition): LogDirectoryCheckpoints
    /**
     * A replica that is moving to another log directory is not compacted, because its segments would have to be copied
     * again.
     */
    isMoving(partition: Partition): boolean
  }
  readonly threads: Threads
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly config: () => BrokerConfig
  /** The total size of the key maps of all concurrent cleanings. */
  readonly mapBytesMax: () => number
}

interface Candidate {
  readonly partition: Partition
  readonly cleanable: CleanableLog
}

interface Cleaning {
  readonly partition: Partition
  readonly stop: AbortController
}

export class LogCleaner implements AsyncDisposable {
  readonly runs = new Counter()
  readonly failures = new Counter()
  readonly bytesRead = new Counter()
  readonly bytesWritten = new Counter()
  readonly recordsRead = new Counter()
  readonly recordsKept = new Counter()
  /** The dirty ratio of the dirtiest log in the last round. */
  readonly dirtyRatioMax = new Gauge()
  readonly #options: LogCleanerOptions
  readonly #uncleanable = new Set<Partition>()
  /** Partitions that retained expired tombstones for out-of-sync replicas in their last compaction. */
  readonly #keeping = new Set<Partition>()
  /** The checkpoints that the current pass has changed. */
  readonly #unsaved = new Set<LogDirectoryCheckpoints>()
  #cleaning: Cleaning | null = null
  #timer: Timer | null = null
  #round: Promise<void> = Promise.resolve()
  #isStopped = false

  constructor(options: LogCleanerOptions) {
    this.#options = options
  }

  get uncleanableCount(): number {
    return this.#uncleanable.size
  }

  get keepingDeletionsCount(): number {
    return Array.from(this.#keeping).filter((partition) => outOfSync(partition).length > 0).length
  }

  /**
   * Starts the periodic cleaning. Does nothing without `log.cleaner.enable`, and pauses while `log.cleaner.threads`
   * is 0.
   */
  start(): void {
    if (this.#options.config().boolean('log.cleaner.enable')) this.#rest()
  }

  /** Called when this broker no longer hosts the partition. */
  forget(partition: Partition): void {
    if (this.#uncleanable.delete(partition)) {
      const subject = `${partition.topicName}-${partition.index}`
      this.#options.logger.debug('An uncleanable log was removed', {
        event: 'cleaner.uncleanable-log-removed',
        ...taskFields('uncleanable-log', subject),
      })
    }
    this.#keeping.delete(partition)
    if (this.#cleaning?.partition === partition) this.#cleaning.stop.abort()
  }

  /** Cleans all logs that are due now. Resolves when that is done; never rejects. */
  clean(): Promise<void> {
    this.#round = this.#round.then(() => this.#cleanDue())
    return this.#round
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#cleaning?.stop.abort()
    await this.#round
  }

  #rest(): void {
    this.#timer = this.#options.timers.after(this.#options.config().int('log.cleaner.backoff.ms'), () => {
      void this.clean().then(() => {
        if (!this.#isStopped) this.#rest()
      })
    })
  }

  async #cleanDue(): Promise<void> {
    // A log that could not be cleaned waits for the next round.
    const tried = new Set<Partition>()
    while (this.#isEnabled) {
      const sinceMs = this.#options.clock.monotonicMs()
      const due = await this.#scan(tried, sinceMs)
      if (due.length === 0) return
      await this.#cleanEach(due, { tried, sinceMs })
    }
  }

  get #isEnabled(): boolean {
    return !this.#isStopped && this.#options.config().int('log.cleaner.threads') > 0
  }

  /** Returns the logs that are due, the dirtiest first. */
  async #scan(tried: ReadonlySet<Partition>, sinceMs: number): Promise<Candidate[]> {
    const due: Candidate[] = []
    let dirtyRatioMax = 0
    const { timers, partitions } = this.#options
    for (const partition of partitions.all()) {
      if (!partition.rules.compacted || tried.has(partition) || this.#uncleanable.has(partition)) continue
      await timers.scheduler.pace('background')
      const cleanable = await this.#examineIfAllowed(partition, sinceMs)
      if (cleanable === null) continue
      dirtyRatioMax = Math.max(dirtyRatioMax, cleanable.dirtyRatio)
      if (isDue(cleanable, partition.rules.compaction)) due.push({ partition, cleanable })
    }
    this.dirtyRatioMax.set(dirtyRatioMax)
    return due.sort((left, right) => right.cleanable.dirtyRatio - left.cleanable.dirtyRatio)
  }

  async #cleanEach(
    due: readonly Candidate[],
    { tried, sinceMs }: { readonly tried: Set<Partition>; readonly sinceMs: number },
  ): Promise<void> {
    const { clock } = this.#options
    const endMs = clock.monotonicMs() + PASS_MS_MAX
    for (const [index, { partition, cleanable: scanned }] of due.entries()) {
      // A log and its settings may have changed while the logs before it were cleaned.
      const cleanable = index === 0 ? scanned : await this.#examineIfAllowed(partition, sinceMs)
      if (!this.#isEnabled || clock.monotonicMs() > endMs) break
      if (cleanable === null || !isDue(cleanable, partition.rules.compaction)) continue
      if (!(await this.#clean({ partition, cleanable }))) tried.add(partition)
    }
    await this.#saveProgress()
  }

  /** If these checkpoints are lost, the only consequence is that the logs are compacted again. */
  async #saveProgress(): Promise<void> {
    for (const checkpoints of this.#unsaved) {
      this.#unsaved.delete(checkpoints)
      try {
        // A compacted log without an entry for its removed tombstones is treated as written by an earlier version,
        // which may have removed any of them.
        await checkpoints.removedTombstones.flush()
        await checkpoints.cleanerOffsets.flush()
      } catch (error) {
        if (!(error instanceof DiskError)) throw error
        this.failures.add()
        this.#options.logger.warn(
          'Cannot save the progress of compaction; retrying with the next checkpoint. Check the disk',
          {
            event: 'cleaner.checkpoint-failed',
            ...taskFields('log-cleaner'),
            error,
          },
        )
      }
    }
  }

  async #examineIfAllowed(partition: Partition, sinceMs: number): Promise<CleanableLog | null> {
    if (this.#options.partitions.isMoving(partition)) return null
    return (await partition.mayDelete(sinceMs)) && partition.rules.compacted ? await this.#examine(partition) : null
  }

  async #examine(partition: Partition): Promise<CleanableLog | null> {
    const { log, rules } = partition
    const time = deletionTime(this.#options.clock)
    try {
      if (!isUsable(partition)) return null
      if (await mustRoll(log, rules.compaction, time.nowMs)) log.roll()
      if (log.segmentCount < 2 || !isUsable(partition)) return null
      const checkpoint = this.#checkpointOf(partition)
      const { lastStableOffset } = partition
      return await cleanableLog(log, { rules: rules.compaction, checkpoint, lastStableOffset, ...time })
    } catch (error) {
      // If the log was closed or went offline meanwhile, there is nothing to clean.
      if (isUsable(partition) && !(error instanceof LogOfflineError)) this.#failed(partition, error)
      return null
    }
  }

  /** Returns whether the log was cleaned. */
  async #clean({ partition, cleanable }: Candidate): Promise<boolean> {
    const { log } = partition
    const { threads, config, mapBytesMax, clock, probes } = this.#options
    // The log may have changed while the other logs were examined.
    if (!isUsable(partition) || log.isTruncatedSince(cleanable.sources)) return false
    const stop = new AbortController()
    this.#cleaning = { partition, stop }
    probes?.reach('cleaner.compacting')
    const time = deletionTime(clock)
    try {
      const outcome = await compactLog(log, {
        threads,
        limits: limitsOf(partition, config(), mapBytesMax()),
        ...time,
        tombstonesDueMs: tombstonesDueMs(partition, time.nowMs, this.#options),
        signal: stop.signal,
        isWanted: () => partition.rules.compacted,
        ...cleanable,
        bytesPerSecondMax: paceOf(config()),
        onTombstonesRemoved: (endOffset) => this.#noteRemoved(partition, endOffset),
      })
      return this.#ended(partition, outcome)
    } catch (error) {
      if (!(error instanceof LogOfflineError)) this.#failed(partition, error)
      return false
    } finally {
      this.#cleaning = null
    }
  }

  #ended(partition: Partition, outcome: CompactionOutcome): boolean {
    if (outcome.kind !== 'compacted') return false
    const { stats, nextDirtyOffset } = outcome
    this.#options.probes?.reach('cleaner.compacted')
    this.runs.add()
    this.bytesRead.add(stats.bytesRead)
    this.bytesWritten.add(stats.bytesWritten)
    this.recordsRead.add(stats.recordsRead)
    this.recordsKept.add(stats.recordsKept)
    const { topicName: topic, index } = partition
    this.#options.logger.info('Compacted a log', {
      event: 'cleaner.log-compacted',
      topic,
      partition: index,
      nextDirtyOffset,
      ...stats,
    })
    this.#logRetainedTombstones(partition, stats.tombstonesRetained)
    this.#logUnreadable(partition, stats.unreadableBatches)
    const checkpoints = this.#options.partitions.checkpointsOf(partition)
    checkpoints.removedTombstones.set(topic, index, partition.removedTombstones.endOffset)
    checkpoints.cleanerOffsets.set(topic, index, nextDirtyOffset)
    this.#unsaved.add(checkpoints)
    return true
  }

  /** Durably records that tombstones below `endOffset` may have been removed. Rejects with DiskError. */
  async #noteRemoved(partition: Partition, endOffset: number): Promise<void> {
    const { removedTombstones } = this.#options.partitions.checkpointsOf(partition)
    partition.removedTombstones.removedBelow(endOffset)
    this.#options.probes?.reach('cleaner.tombstones-removed')
    removedTombstones.set(partition.topicName, partition.index, partition.removedTombstones.endOffset)
    await removedTombstones.flush()
  }

  /**
   * Logs that tombstones are retained for out-of-sync replicas. Only the first such partition is logged, but the
   * metrics count all of them.
   */
  #logRetainedTombstones(partition: Partition, deletions: number): void {
    const replicas = outOfSync(partition)
    if (deletions === 0 || replicas.length === 0) {
      this.#keeping.delete(partition)
      return
    }
    const { topicName: topic, index } = partition
    if (!this.#keeping.values().some((one) => outOfSync(one).length > 0)) {
      this.#options.logger.info(
        'Compacted partitions retain tombstones, and so grow, until their out-of-sync replicas have caught up or are reassigned',
        { event: 'cleaner.tombstones-retained', topic, partition: index, deletions, replicas },
      )
    }
    this.#keeping.add(partition)
  }

  #logUnreadable({ topicName: topic, index }: Partition, batches: number): void {
    if (batches === 0) return
    this.#options.logger.warn(
      'A compacted partition retains batches whose records cannot be read, and all tombstones after them. Find them with ottla log verify --deep, and remove them with ottla topic delete-records',
      { event: 'cleaner.batches-unreadable', topic, partition: index, batches },
    )
  }

  #failed(partition: Partition, error: unknown): void {
    const { topicName: topic, index } = partition
    this.failures.add()
    const fields = { topic, partition: index, error }
    const code = error instanceof JobError || error instanceof DiskError ? error.code : null
    if (TRANSIENT_CODES.has(code)) {
      this.#options.logger.warn('Cannot compact a log; retrying later', {
        event: 'cleaner.compaction-postponed',
        ...taskFields('log-cleaner'),
        ...fields,
      })
      return
    }
    this.#uncleanable.add(partition)
    this.#options.logger.error(
      'Cannot compact a log, so it is marked uncleanable and will grow until the broker restarts. Check it with ottla log verify',
      { event: 'cleaner.log-uncleanable', ...taskFields('uncleanable-log', `${topic}-${index}`), ...fields },
    )
  }

  #checkpointOf(partition: Partition): number | undefined {
    return this.#options.partitions.checkpointsOf(partition).cleanerOffsets.get(partition.topicName, partition.index)
  }
}

function isUsable({ isOffline, log }: Partition): boolean {
  return !isOffline && log.isUsable
}

function outOfSync({ image: { replicas, isr } }: Partition): number[] {
  return replicas.filter((id) => !isr.includes(id))
}

export function limitsOf({ rules, log }: Partition, config: BrokerConfig, mapBytesMax: number): CompactionLimits {
  const threads = Math.max(1, config.int('log.cleaner.threads'))
  const { segmentBytes, segmentIndexBytes, indexIntervalBytes } = log.settings
  return {
    segmentBytes,
    segmentIndexBytes,
    indexIntervalBytes,
    deleteRetentionMs: rules.compaction.deleteRetentionMs,
    mapBytesMax: Math.floor(mapBytesMax / threads),
    mapLoadFactor: loadFactorOf(config),
    readBytes: Math.max(READ_BYTES_MIN, Math.floor(config.int('log.cleaner.io.buffer.size') / threads / 2)),
    decompressedBytesMax: DECOMPRESSED_BYTES_MAX,
  }
}

/**
 * Returns the load factor of the offset map. Kafka's documentation describes the setting as a percentage, but its
 * default is 0.9, so both 0.9 and 90 are accepted. With 0 or less no key would fit into the map, so the default is used
 * instead.
 */
function loadFactorOf(config: BrokerConfig): number {
  const written = Number(config.text(LOAD_FACTOR))
  const factor = written > 1 ? written / 100 : written
  return factor > 0 && factor <= 1 ? factor : Number(BROKER_KEYS.get(LOAD_FACTOR)!.defaultValue)
}

/**
 * Returns the cleaner's I/O rate limit. A setting of 0 is treated as unlimited, because a rate of 0 would prevent all
 * compaction.
 */
function paceOf(config: BrokerConfig): number {
  const bytesPerSecond = Number(config.text('log.cleaner.io.max.bytes.per.second'))
  return bytesPerSecond > 0 ? bytesPerSecond : Number.POSITIVE_INFINITY
}
