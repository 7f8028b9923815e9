/**
 * Moves replicas between the log directories of this broker (KIP-113), one at a time:
 *
 * 1. Create `<topic>-<partition>.<topic id>-future` in the destination. It is the durable record of the request, so a
 *    restart resumes the move.
 * 2. Copy the log while it is in use (log-copy.ts), until little remains.
 * 3. Hold new batches (batch-hold.ts), and wait until the leader has drained (`isDrained`).
 * 4. Close the log cleanly, copy the rest, and write its offsets to the checkpoints of the destination.
 * 5. Rename the copy to the partition's name. This commits the move.
 * 6. Reopen the log in the same leader epoch, and release the batches. partition-directories.ts first deletes the old
 *    directory.
 *
 * Invariant: a directory with the partition's name always holds the complete log, and while there are two, they are
 * equal and closed. Before step 5 a failure or crash leaves the replica where it was. After it, the next attempt to
 * open the log performs step 6.
 */
import { assert } from '@ottla/base'
import { type Disk, DiskError, type SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import { type Clock, pause, type Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { type Held, keyOf } from '../held-partitions.ts'
import type { Partition } from '../partition.ts'
import type { DiskReserves } from '../storage/disk-reserve.ts'
import { LogCopy } from '../storage/log-copy.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import type { FutureDirectory, PartitionDirectories } from '../storage/partition-directories.ts'
import { ReplicationQuota } from '../throttle/replication-quota.ts'

/**
 * The log is closed for the last pass once at most this many bytes remain. They determine how long the replica is
 * unavailable.
 */
const REMAINING_BYTES_MAX = 8 * 1024 * 1024
/** How often a move checks whether its log has come online, or the throttle has been raised. */
const RECHECK_MS = 1000
/** How long step 3 waits. The held batches are then released, and the move tries again after `DRAIN_RETRY_MS`. */
const DRAIN_MS_MAX = 3000
const DRAIN_RETRY_MS = 10_000
const DRAIN_CHECK_MS = 2

export interface ReplicaMovesOptions {
  readonly disk: Disk
  readonly syncs: SyncQueue
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly partitionDirectories: PartitionDirectories
  readonly reserves: DiskReserves
  readonly config: () => BrokerConfig
  /** Whether the latest image assigns the partition to this broker. */
  readonly isAssigned: (topicId: string, index: number) => boolean
  readonly heldAt: (topicId: string, index: number) => Held | undefined
  /**
   * Closes the log, calls `whileClosed` if that has succeeded, and opens the log again. Resolves afterwards. Returns
   * null if the log cannot be closed now.
   */
  readonly reopen: (held: Held, whileClosed: () => Promise<void>) => Promise<void> | null
}

/** A move as DescribeLogDirs reports it. */
export interface MoveProgress {
  readonly partition: Partition
  readonly destination: LogDirectory
  readonly copiedBytes: number
  readonly offsetLag: number
  /**
   * The directory of a replica that is closed for the last steps, and so is not among the open partitions. Otherwise
   * null.
   */
  readonly closedIn: LogDirectory | null
}

interface Move {
  readonly future: FutureDirectory
  readonly copy: LogCopy
  readonly stop: AbortController
  /** Set from step 4 on. The move can then no longer be cancelled. */
  closed: Held | null
  isCommitted: boolean
  /** The earliest monotonic time for step 3. */
  drainFromMs: number
}

export class ReplicaMoves implements AsyncDisposable {
  readonly #options: ReplicaMovesOptions
  readonly #moves = new Map<string, Move>()
  readonly #quota = new ReplicationQuota()
  readonly #stop = new AbortController()
  #running: Promise<void> | null = null

  constructor(options: ReplicaMovesOptions) {
    this.#options = options
  }

  has({ topicId, index }: Partition): boolean {
    return this.#moves.size > 0 && this.#moves.has(keyOf(topicId, index))
  }

  *progress(): Generator<MoveProgress> {
    for (const { future, copy, closed } of this.#moves.values()) {
      const open = this.#options.heldAt(future.topicId, future.index)
      const partition = (open ?? closed)?.partition
      if (partition === undefined || open?.directory === future.directory) continue
      const offsetLag = Math.max(0, partition.logEndOffset - Math.max(copy.endOffset, partition.log.logStartOffset))
      const closedIn = open === undefined ? closed!.directory : null
      yield { partition, destination: future.directory, copiedBytes: copy.bytes, offsetLag, closedIn }
    }
  }

  /**
   * Starts to move the replica, and cancels its move to any other directory. Starts nothing if the replica is already
   * in the destination. Resolves when the request is durable. Rejects with DiskError, also if the destination lacks
   * space.
   */
  async request({ partition, directory }: Held, destination: LogDirectory): Promise<void> {
    const { partitionDirectories, reserves, logger } = this.#options
    const { topicId, topicName, index, log } = partition
    const listed = this.#moves.get(keyOf(topicId, index))
    const running = listed?.isCommitted ? undefined : listed
    if (running?.future.directory === destination) return await destination.syncNames()
    const isNeeded = destination !== directory
    if (isNeeded && !reserves.of(destination).hasSpaceForMove(log.bytes)) throw noSpace(destination)
    const cancelled = running && this.#cancel(running)
    if (isNeeded) {
      this.#add(partitionDirectories.createFuture({ topicId, topicName, index }, destination))
      const fields = {
        topic: topicName,
        partition: index,
        from: directory.path,
        to: destination.path,
        bytes: log.bytes,
      }
      logger.info('Moving a replica to another log directory', { event: 'replica.move-started', ...fields })
    }
    await Promise.all([cancelled, isNeeded && destination.syncNames()])
  }

  /** Resumes the moves of the previous process. Called once, when the logs have been opened. */
  resume(): void {
    const { partitionDirectories, isAssigned } = this.#options
    for (const future of partitionDirectories.takeFutures(({ topicId, index }) => isAssigned(topicId, index))) {
      if (this.#moves.has(keyOf(future.topicId, future.index))) void partitionDirectories.removeFuture(future)
      else this.#add(future)
    }
  }

  /** Cancels the moves of replicas that this broker no longer hosts. Called with each new image. */
  published(): void {
    for (const move of this.#moves.values()) {
      if (move.closed === null && !this.#options.isAssigned(move.future.topicId, move.future.index))
        void this.#cancel(move)
    }
  }

  /** Interrupts the moves. The next process resumes them. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    for (const move of this.#moves.values()) if (move.closed === null) move.stop.abort()
    await this.#running
  }

  #add(future: FutureDirectory): void {
    const copy = new LogCopy({ ...this.#options, path: future.path })
    this.#moves.set(keyOf(future.topicId, future.index), {
      future,
      copy,
      stop: new AbortController(),
      closed: null,
      isCommitted: false,
      drainFromMs: Number.NEGATIVE_INFINITY,
    })
    this.#running ??= this.#run()
  }

  /** Ends the move and deletes its copy. Never rejects. */
  #cancel(move: Move): Promise<void> {
    move.stop.abort()
    this.#forget(move)
    return this.#options.partitionDirectories.removeFuture(move.future)
  }

  #forget(move: Move): void {
    const key = keyOf(move.future.topicId, move.future.index)
    if (this.#moves.get(key) === move) this.#moves.delete(key)
  }

  /**
   * Gives each move one pass in turn, so that a replica that is offline, or grows faster than it is copied, does not
   * block the others.
   */
  async #run(): Promise<void> {
    const { timers } = this.#options
    const { signal } = this.#stop
    for (let hasWorked = true; this.#moves.size > 0 && !signal.aborted;) {
      await pause(hasWorked ? 0 : RECHECK_MS, { timers, signal })
      hasWorked = false
      for (const move of [...this.#moves.values()]) {
        if (!signal.aborted && !move.stop.signal.aborted && (await this.#advance(move))) hasWorked = true
      }
    }
    this.#running = null
  }

  /**
   * Runs one pass, and completes the move if little remains. Returns false if the move has to wait for its log. Never
   * rejects.
   */
  async #advance(move: Move): Promise<boolean> {
    const { heldAt, clock } = this.#options
    const { future, copy, stop } = move
    const held = heldAt(future.topicId, future.index)
    if (held === undefined || !held.partition.log.isUsable) return false
    if (held.directory === future.directory) return await this.#cancel(move).then(() => true)
    const { log } = held.partition
    try {
      await copy.catchUp(log, { signal: stop.signal, beforeWrite: (bytes) => this.#throttle(move, bytes) })
    } catch (error) {
      if (!stop.signal.aborted) await this.#fail(move, error)
      return true
    }
    if (stop.signal.aborted || copy.remainingBytes(log) > REMAINING_BYTES_MAX) return true
    // Holding batches is pointless while the leader waits for the controller, which may be unavailable for long.
    if (clock.monotonicMs() < move.drainFromMs || held.partition.leaderRole?.hasProposal === true) return false
    const { batchHold } = held.partition
    batchHold.begin()
    return await this.#switch(move, held).finally(() => batchHold.end())
  }

  /** Steps 3 to 6. Returns false if the log cannot be closed now. */
  async #switch(move: Move, held: Held): Promise<boolean> {
    const { reopen, clock, timers } = this.#options
    const { signal } = move.stop
    const endMs = clock.monotonicMs() + DRAIN_MS_MAX
    while (!isDrained(held.partition) && !signal.aborted) {
      if (clock.monotonicMs() >= endMs) return this.#postpone(move)
      await pause(DRAIN_CHECK_MS, { timers, signal })
    }
    const reopening = signal.aborted ? null : reopen(held, () => this.#commit(move, held))
    if (reopening === null) return false
    assert(held.partition.leaderRole?.hasProposal !== true, 'A log must not be moved while an ISR change is pending')
    move.closed = held
    await reopening
    if (move.isCommitted) this.#forget(move)
    // If the log has failed while it was being closed, the move continues when the log is online again.
    move.closed = null
    this.published()
    return true
  }

  #postpone(move: Move): false {
    const { clock, logger } = this.#options
    const { topicName: topic, index } = move.future
    move.drainFromMs = clock.monotonicMs() + DRAIN_RETRY_MS
    logger.info('A move to another log directory is waiting for records to be committed; retrying', {
      event: 'replica.move-postponed',
      topic,
      partition: index,
    })
    return false
  }

  async #throttle(move: Move, bytes: number): Promise<void> {
    const { clock, timers, config } = this.#options
    const { signal } = move.stop
    for (;;) {
      signal.throwIfAborted()
      this.#quota.configure(config().logDirMoveQuota)
      const waitMs = this.#quota.waitMs(clock.monotonicMs())
      if (waitMs === 0) break
      await pause(Math.min(waitMs, RECHECK_MS), { timers, signal })
    }
    this.#quota.record(bytes, clock.monotonicMs())
    this.#requireSpace(move, bytes)
  }

  #requireSpace({ future: { directory } }: Move, bytes: number): void {
    if (!this.#options.reserves.of(directory).admitMoved(bytes)) throw noSpace(directory)
  }

  /** Steps 4 and 5, with the log closed. The last pass is not throttled. Never rejects. */
  async #commit(move: Move, held: Held): Promise<void> {
    const { future, copy, stop } = move
    const { topicName: topic, index, log } = held.partition
    try {
      await copy.finish(log, { signal: stop.signal, beforeWrite: async (bytes) => this.#requireSpace(move, bytes) })
      future.directory.checkpoints.copyFrom(held.directory.checkpoints, { topic, partition: index })
      await future.directory.checkpoints.flush()
      await this.#options.partitionDirectories.promote(future)
    } catch (error) {
      future.directory.checkpoints.remove(topic, index)
      return await this.#fail(move, error)
    }
    move.isCommitted = true
    const fields = { topic, partition: index, from: held.directory.path, to: future.directory.path, bytes: log.bytes }
    this.#options.logger.info('Moved a replica to another log directory', { event: 'replica.moved', ...fields })
  }

  #fail(move: Move, error: unknown): Promise<void> {
    const { topicName: topic, index, directory } = move.future
    this.#options.logger.error(
      'Cannot move a replica to another log directory, so it stays where it is. Check both disks, and request the move again',
      { event: 'replica.move-failed', topic, partition: index, to: directory.path, error },
    )
    return this.#cancel(move)
  }
}

/**
 * Whether a new leader role can replace this one within its epoch. A producer that is still waiting would receive an
 * error, and send its batch again. A pending ISR change would be forgotten, so that records could be committed without
 * a follower that then joins the ISR.
 */
function isDrained({ leaderRole, batchHold }: Partition): boolean {
  return leaderRole === null || (leaderRole.producersWaiting === 0 && !leaderRole.hasProposal && !batchHold.hasAdmitted)
}

function noSpace({ path }: LogDirectory): DiskError {
  return new DiskError(`"${path}" does not have enough free space above its reserve`, 'ENOSPC')
}
