/**
 * Looks for the records of a log's missing segments on the other replicas and in the object store, and reports the gap
 * as a problem. A replica that can be mended goes offline, so that it no longer leads, and log-opener.ts fetches it
 * again.
 *
 * Invariant: consumers skip a gap only when every other replica has said that it lacks those offsets too.
 */
import { DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { buildEmptyBatch } from '@ottla/protocol/records'
import {
  LogOfflineError,
  type OffsetRange,
  RemoteLogError,
  START_MARKER_PREFIX,
  segmentMarkerName,
} from '@ottla/storage'
import type { Held } from '../held-partitions.ts'
import type { Partition } from '../partition.ts'
import { deletableEndOffset } from '../remote/start-checkpoints.ts'
import { describeRanges, hasSomeOf, type PeerLog, refetchOffsetOf } from '../storage/gap-rules.ts'
import { nullOnStorageFailure } from '../storage/storage-failures.ts'
import type { DiskPeers } from './disk-peers.ts'

/** The other replicas are asked once in this many checks. */
const ASK_CHECKS = 3
/** An unchanged problem is logged once in this many examinations, which keeps it from expiring. */
const REPORT_EXAMINATIONS = 10

interface MissingRecordsOptions {
  readonly brokerId: number
  readonly held: () => Iterable<Held>
  readonly clock: Clock
  readonly logger: Logger
}

interface GappedReplica {
  readonly topicId: string
  readonly image: PartitionImage
  readonly missing: readonly OffsetRange[]
}

interface Watch {
  /** The number of checks until the next examination; Infinity during one. */
  wait: number
  reported: string
  repeats: number
}

export class MissingRecords {
  /** `DiskWatch` sets them, so a standalone broker has none. */
  peers: Pick<DiskPeers, 'logOf'> | null = null
  readonly #options: MissingRecordsOptions
  readonly #watches = new Map<Partition, Watch>()

  constructor(options: MissingRecordsOptions) {
    this.#options = options
  }

  /**
   * Resolves to the offset from which a log that is being opened must be fetched again, or to null if it keeps its
   * segments. It waits for a leader that does not answer, and for one that is about to give way to a replica with more.
   */
  async refetchOffset(replica: GappedReplica): Promise<number | 'wait' | null> {
    const { image, missing } = replica
    if (missing.length === 0 || image.leader === NO_LEADER) return null
    const logs = await this.#ask(replica, image.isr)
    const leader = logs.get(image.leader)
    if (!leader) return 'wait'
    const isMendable = logs.values().some((log) => log !== null && refetchOffsetOf(missing, log) !== null)
    return refetchOffsetOf(missing, leader) ?? (isMendable ? 'wait' : null)
  }

  /** Must be called every second. */
  check(): void {
    const gapped = new Set<Partition>()
    for (const held of this.#options.held()) {
      const { partition } = held
      if (partition.log.missing.length === 0 || partition.isOffline) continue
      gapped.add(partition)
      const watch = this.#watches.getOrInsert(partition, { wait: 0, reported: '', repeats: 0 })
      if (--watch.wait > 0) continue
      watch.wait = Infinity
      void this.#examine(held).finally(() => {
        watch.wait = ASK_CHECKS
      })
    }
    for (const partition of this.#watches.keys()) if (!gapped.has(partition)) this.#forget(partition)
  }

  async #examine(held: Held): Promise<void> {
    const { partition } = held
    const { topicId, image, log } = partition
    const isStoreRead = await dropUploaded(held)
    const { missing } = log
    const logs = await this.#ask({ topicId, image, missing }, image.replicas)
    if (!log.isUsable || partition.image !== image || missing.length === 0 || !this.#watches.has(partition)) return
    for (const id of partition.isLeader ? image.isr : [image.leader]) {
      const peer = logs.get(id)
      if (!peer || refetchOffsetOf(missing, peer) === null) continue
      return log.takeOffline(new DiskError(`Broker ${id} has records whose segments are missing here`, 'ENOENT'))
    }
    const { reads, rules } = partition
    const isLost = (gap: OffsetRange): boolean => {
      // An answer that was given once holds while its replica is down.
      const mayGuess = reads.isLost(gap) || rules.mayLoseRecords
      return (isStoreRead || mayGuess) && logs.values().every((peer) => (peer ? !hasSomeOf(peer, gap) : mayGuess))
    }
    reads.lost = missing.filter(isLost)
    partition.waiters.wake()
    this.#report(partition, missing)
    if (missing.at(-1)!.to === log.logEndOffset) this.#endWithBatch(partition)
  }

  /** Readers and followers get past a gap only with the batch after it. A mirror's offsets are those of its source. */
  #endWithBatch({ log, leaderEpoch, appendError, rules }: Partition): void {
    if (appendError !== null || rules.isMirror) return
    const batch = buildEmptyBatch({ offset: log.logEndOffset, leaderEpoch })
    nullOnStorageFailure(() => {
      log.append(batch, 0, { leaderEpoch, appendTimeMs: this.#options.clock.wallMs() })
      log.reportWrite()
      log.startSync()
    })
  }

  async #ask({ topicId, image }: GappedReplica, ids: readonly number[]): Promise<Map<number, PeerLog | null>> {
    const others = ids.filter((id) => id !== this.#options.brokerId)
    const logs = await Promise.all(others.map(async (id) => this.peers?.logOf(id, { topicId, index: image.index })))
    return new Map(others.map((id, at) => [id, logs[at] ?? null]))
  }

  #report(partition: Partition, missing: readonly OffsetRange[]): void {
    const { topicName, index, log, reads } = partition
    const watch = this.#watches.get(partition)!
    const isLost = reads.lost.length === missing.length
    const gap = `The segments of ${topicName}-${index} with the offsets ${describeRanges(missing)} are missing`
    const message = isLost
      ? `${gap}, and no replica has them, so consumers skip them. Put their files back into "${log.directory}". If they are gone for good, ${wayOut(partition)}`
      : `${gap}, so consumers wait there. Start the replicas that are down, and check the object store if the topic has one`
    if (message === watch.reported && ++watch.repeats % REPORT_EXAMINATIONS !== 0) return
    watch.reported = message
    this.#options.logger.error(message, {
      event: 'log.segment-missing',
      ...taskFields('missing-records', `${topicName}-${index}`),
    })
  }

  #forget(partition: Partition): void {
    const { reported } = this.#watches.get(partition)!
    this.#watches.delete(partition)
    partition.reads.lost = []
    if (reported === '') return
    this.#options.logger.info('A log with missing segments was mended, closed, or deleted up to its gap', {
      event: 'log.gap-ended',
      ...taskFields('missing-records', `${partition.topicName}-${partition.index}`),
    })
  }
}

/** How an operator gives up the first gap. Neither way deletes a record that the log still has. */
function wayOut({ topicName, index, log, rules }: Partition): string {
  const { from, to } = log.missing[0]!
  if (from === log.logStartOffset && rules.deletable)
    return `run: ottla topic delete-records ${topicName} -p ${index} --before ${to}`
  const before = log.retainedSegments.findLast(({ baseOffset }) => baseOffset < to)
  const marker = before ? segmentMarkerName({ from: before.baseOffset, to }) : `${START_MARKER_PREFIX}${to}`
  return `create the empty file "${marker}" there, and restart the broker`
}

/**
 * Lets a tiered log begin after the gaps whose records are uploaded, so that they are read from the object store.
 * Resolves to false if that is not known now.
 */
async function dropUploaded(held: Held): Promise<boolean> {
  const { tiering, log, logStart } = held.partition
  if (!tiering.isEnabled) return true
  if (tiering.remote === null) return false
  try {
    const { truncations } = log
    const copiedEnd = await tiering.remote.copiedEndOffset()
    const offset = log.missing.findLast(({ to }) => to <= copiedEnd)?.to
    if (offset === undefined) return true
    if ((await deletableEndOffset(held)) < offset) return false
    const isSameLog = (): boolean => log.isUsable && log.truncations === truncations && tiering.isEnabled
    while (isSameLog() && (await logStart.removeOldestSegment(offset)) !== null);
    if (isSameLog()) logStart.skipUploaded(offset)
    return true
  } catch (error) {
    if (error instanceof RemoteLogError || error instanceof DiskError || error instanceof LogOfflineError) return false
    throw error
  }
}
