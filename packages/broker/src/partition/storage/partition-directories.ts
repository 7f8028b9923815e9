/**
 * The partition directories within the log directories: finds the directory of each partition, places new partitions,
 * and removes obsolete directories. The files inside belong to the log.
 *
 * | name                             | content                                                                    |
 * | -------------------------------- | -------------------------------------------------------------------------- |
 * | `<topic>-<partition>`            | a partition; `partition.metadata` holds the topic id, and the file         |
 * |                                  | `.ottla_created_after_N` marks a copy with lower precedence, and           |
 * |                                  | `.ottla_moved` one that supersedes the directory that it was moved from    |
 * | `<topic>-<partition>.<x>-future` | the incomplete copy of a moving replica (replica-moves.ts); x is the topic |
 * |                                  | id in hexadecimal                                                          |
 * | `<topic>-<partition>.<x>-stray`  | belongs to no topic or to other brokers, or is an older copy. For a former |
 * |                                  | replica, x ends with its lineage; stray-rules.ts says when it is removed   |
 * | `<topic>-<partition>.<x>-delete` | a deleted partition; removed after `log.segment.delete.delay.ms`, or at    |
 * |                                  | the next start                                                             |
 *
 * Crash rule: before a name is reused, the checkpoints on disk must have no entry for that name. Otherwise a new log
 * would inherit the old log's offsets.
 */

import { BoundedMap, type Random, randomUuid } from '@ottla/base'
import { type Disk, DiskError, type SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import {
  DAMAGED_SUFFIX,
  type DelayedRemovals,
  isSameStamp,
  type Log,
  type LogSummary,
  type OffsetCheckpoint,
  PARTITION_METADATA_NAME,
  PartitionMetadataError,
  readPartitionMetadata,
  stampOf,
} from '@ottla/storage'
import { DeletedDirectories, type DeletedDirectory } from './deleted-directories.ts'
import { LineageMarks } from './lineage-marks.ts'
import type { LogDirectory } from './log-directories.ts'
import { nullOnStorageFailure, unlessRejected } from './storage-failures.ts'
import { NAME_LENGTH_MAX, strayName } from './stray-rules.ts'

const IF_OBSOLETE =
  'It is removed only if it was a replica of this broker, and the metadata proves that it is obsolete. Otherwise "ottla broker strays" lists it, and can remove it'

/** The reasons for renaming a directory to `-stray`. */
const STRAY_REASONS = {
  unknown: `Renamed a partition directory that does not belong to any known topic. ${IF_OBSOLETE}`,
  other: `Renamed a partition directory because its partition.metadata has another topic id than the known topic of that name. Either the topic was recreated, or the files were copied from a backup or another cluster: to import those, keep the partition.metadata that this broker has written. ${IF_OBSOLETE}`,
  moved: `Renamed the directory of a partition that was reassigned to other brokers. ${IF_OBSOLETE}`,
  absent: `Renaming the directory of a replica that is missing from the metadata. Either it was deleted or moved while this broker was disconnected, or the metadata store was restored. ${IF_OBSOLETE}`,
  future: `Renamed the incomplete copy of a moving replica that this broker no longer hosts. ${IF_OBSOLETE}`,
  older:
    'Found two directories for one partition and renamed the older one. Its records are preserved; remove it with "ottla broker strays" once the partition has a leader and no records are missing',
} as const

/** The maximum number of remembered destinations for replicas that do not exist yet. The oldest are forgotten. */
const PREFERENCES_MAX = 10_000
const MOVED_MARK = '.ottla_moved'
const SUFFIXED = /-(delete|stray|future)$/
const PARTITION_DIRECTORY = /^(.+)-(\d+)$/
const DELETED_DIRECTORY = /^(.+-\d+)\.[^.]+-delete$/
const FUTURE_DIRECTORY = /^(.+)-(\d+)\.([0-9a-f]{32})-future$/

export interface PartitionDirectoriesOptions {
  readonly disk: Disk
  readonly directories: readonly LogDirectory[]
  readonly syncs: SyncQueue
  readonly removals: DelayedRemovals
  /** The value of `log.segment.delete.delay.ms`. */
  readonly deleteDelayMs: () => number
  readonly timers: Timers
  readonly random: Random
  readonly logger: Logger
  /**
   * Whether the directory is cordoned. It then receives new partitions only if all other log directories are cordoned
   * too.
   */
  readonly isCordoned: (directory: LogDirectory) => boolean
  /**
   * Whether the directory's disk is below its reserve. It then receives new partitions only if there is no alternative.
   */
  readonly isLow: (directory: LogDirectory) => boolean
  /** The lineage of the latest image. See stray-rules.ts. */
  readonly lineage: () => number | null
  /** Whether this broker had the replica when it last ran. */
  readonly wasReplica: (topicId: string, index: number) => boolean
  /** Called when a directory has been renamed to `-stray`. */
  readonly onStray: () => void
}

export interface PartitionName {
  readonly topicName: string
  readonly index: number
}

export interface PlaceOptions {
  readonly topicId: string
  /** Whether the partition may start with an empty log if its files are lost. */
  readonly mayStartEmpty: boolean
}

export interface DeletedPartition {
  readonly partition: PartitionName
  readonly directory: LogDirectory
  /** Null if the log is not open. */
  readonly log: Log | null
}

/** The directory that receives the copy of a moving replica. */
export interface FutureDirectory extends PartitionName {
  readonly topicId: string
  readonly directory: LogDirectory
  readonly path: string
}

/** Whether the name of the partition's future directory is short enough. */
export function isMovable(partition: PartitionName): boolean {
  return futureName({ ...partition, topicId: 'A'.repeat(22) }).length <= NAME_LENGTH_MAX
}

function futureName(partition: PartitionName & { readonly topicId: string }): string {
  return `${directoryName(partition)}.${Buffer.from(partition.topicId, 'base64url').toString('hex')}-future`
}

export function directoryName({ topicName, index }: PartitionName): string {
  return `${topicName}-${index}`
}

function partitionOf(name: string): PartitionName {
  const [, topicName, index] = PARTITION_DIRECTORY.exec(name)!
  return { topicName: topicName!, index: Number(index) }
}

export class PartitionDirectories {
  readonly #options: PartitionDirectoriesOptions
  /** Directories that were found at startup and that no partition has claimed yet. */
  readonly #unclaimed = new Map<string, LogDirectory[]>()
  /** The names of the partition directories in each log directory. */
  readonly #names: ReadonlyMap<LogDirectory, Set<string>>
  /**
   * The paths of the partitions that were deleted shortly before the previous process exited. On a full disk the
   * checkpoints may still list them, and those entries must not be reported as data loss for a recreated topic.
   */
  readonly #deletedBefore = new Set<string>()
  /** The names of directories that were found at startup, and whose logs this process has not opened. */
  readonly #asFound = new Set<string>()
  /** The log directory in which startup has found each name, or null if several have it. Emptied by `renameStrays`. */
  readonly #soleHolders = new Map<string, LogDirectory | null>()
  /** The summaries of the logs whose files have changed between the clean shutdown and the startup. */
  readonly #outdated = new Map<string, LogSummary>()
  /**
   * The log directories chosen for new partitions whose logs have not been opened yet. The partition directories may
   * not exist yet.
   */
  readonly #chosen = new Map<string, LogDirectory>()
  /** The names of the partition directories for which a call of `place` is in progress. */
  readonly #placing = new Set<string>()
  /** The future directories that were found at startup. */
  readonly #futures: FutureDirectory[] = []
  /** The destinations of the moves that this process has committed, until the old directory has been deleted. */
  readonly #movedTo = new Map<string, LogDirectory>()
  /** The log directories that were requested for replicas that did not exist yet. */
  readonly #preferred = new BoundedMap<string, LogDirectory>(PREFERENCES_MAX)
  readonly #deleted: DeletedDirectories
  readonly #lineages: LineageMarks
  /** The log directories in which every partition directory is a replica. Empty until `renameStrays` has ended. */
  #reconciled: readonly LogDirectory[] = []

  constructor(options: PartitionDirectoriesOptions) {
    this.#options = options
    this.#names = new Map(options.directories.map((directory) => [directory, new Set()]))
    const isUsed = ({ directory, name }: DeletedDirectory): boolean =>
      this.#placing.has(name) || this.#namesIn(directory).has(name)
    this.#deleted = new DeletedDirectories({ ...options, isUsed })
    this.#lineages = new LineageMarks(options.disk)
  }

  /**
   * Finds the partitions in all log directories. Removes the deleted partitions that an earlier process left behind.
   */
  scan(): void {
    for (const directory of this.#options.directories) {
      for (const { name, isDirectory } of this.#options.disk.list(directory.path)) {
        if (!isDirectory) this.#lineages.found(directory, name)
        else if (name.endsWith('-delete')) {
          const deleted = DELETED_DIRECTORY.exec(name)?.[1]
          if (deleted !== undefined) this.#deletedBefore.add(`${directory.path}/${deleted}`)
          this.#options.removals.remove([`${directory.path}/${name}`])
        } else if (PARTITION_DIRECTORY.test(name) && !SUFFIXED.test(name)) this.#claimable(name, directory)
        else this.#noteFuture(name, directory)
      }
    }
  }

  #noteFuture(name: string, directory: LogDirectory): void {
    const [, topicName, index, hex] = FUTURE_DIRECTORY.exec(name) ?? []
    if (topicName === undefined) return
    const topicId = Buffer.from(hex!, 'hex').toString('base64url')
    this.#futures.push({ topicName, index: Number(index), topicId, directory, path: `${directory.path}/${name}` })
  }

  /**
   * Returns the future directories that were found at startup and are still wanted. The others are preserved as strays.
   */
  takeFutures(isWanted: (future: FutureDirectory) => boolean): FutureDirectory[] {
    const { wanted = [], stray = [] } = Object.groupBy(this.#futures.splice(0), (one) =>
      isWanted(one) ? 'wanted' : 'stray',
    )
    for (const future of stray) {
      const partition = directoryName(future)
      const isOwn = !future.directory.isStale && this.#options.wasReplica(future.topicId, future.index)
      const renamedTo = this.#strayPath(future.directory, partition, { isOwn })
      if (nullOnStorageFailure(() => this.#options.disk.rename(future.path, renamedTo)) === null) continue
      this.#logStray('future', { partition, renamedTo })
    }
    return wanted
  }

  /**
   * Creates the directory for a moving replica. It is durable after the next fsync of the log directory. Throws
   * DiskError.
   */
  createFuture(partition: PartitionName & { readonly topicId: string }, directory: LogDirectory): FutureDirectory {
    const path = `${directory.path}/${futureName(partition)}`
    this.#options.disk.makeDirectory(path)
    return { ...partition, directory, path }
  }

  /**
   * Deletes the directory of a move that has ended. If the disk fails, the directory remains, and the next process
   * resumes the move.
   */
  async removeFuture(future: FutureDirectory): Promise<void> {
    await unlessRejected(this.#delete(future.directory, { path: future.path, name: directoryName(future), delayMs: 0 }))
  }

  /**
   * Commits a move, whose copy must be complete and durable. If it rejects with DiskError, the replica has not moved.
   */
  async promote(future: FutureDirectory): Promise<void> {
    const { disk, syncs } = this.#options
    const { directory, path } = future
    const name = directoryName(future)
    disk.open(`${path}/${MOVED_MARK}`, { create: true }).close()
    await syncs.syncNames(path)
    disk.rename(path, `${directory.path}/${name}`)
    this.#namesIn(directory).add(name)
    this.#movedTo.set(name, directory)
    this.#asFound.delete(name)
  }

  /** Makes `place` choose this log directory if the replica is created later. */
  prefer(partition: PartitionName, directory: LogDirectory): void {
    this.#preferred.set(directoryName(partition), directory)
  }

  /**
   * Returns the log's summary from the last clean shutdown, if its files have not changed since and no other log
   * directory has a directory with the same name. The partition then stays in its log directory. Otherwise returns
   * null.
   */
  cleanShutdownSummary(
    partition: PartitionName,
    topicId: string,
  ): { directory: LogDirectory; summary: LogSummary } | null {
    const name = directoryName(partition)
    const [directory, ...others] = this.#unclaimed.get(name) ?? []
    const log = directory?.remembered.get(name)
    if (directory === undefined || log === undefined || others.length > 0 || log.topicId !== topicId) return null
    // Claim the directory even if its files cannot be read now, because a read error does not make it a stray
    // directory.
    this.#unclaimed.delete(name)
    const stamp = stampOf(this.#options.disk, `${directory.path}/${name}`, log.summary)
    if (isSameStamp(stamp, log.stamp)) return { directory, summary: log.summary }
    this.#outdated.set(name, log.summary)
    return null
  }

  /**
   * Returns the summary that `cleanShutdownSummary` has rejected because the files have changed, as long as they are as
   * they were found.
   */
  outdatedSummary(partition: PartitionName): LogSummary | undefined {
    return this.isUnchangedSinceStartup(partition) ? this.#outdated.get(directoryName(partition)) : undefined
  }

  /**
   * Returns the log directory that already has the partition's files, or else the preferred or least used uncordoned
   * log directory. Renames other partition directories with the same name, which belong to another topic or are older.
   * Rejects with DiskError if it cannot determine which of two copies is older, if the files are lost and the partition
   * may not start with an empty log, or if the directory cannot be created.
   */
  async place(partition: PartitionName, options: PlaceOptions): Promise<LogDirectory> {
    const name = directoryName(partition)
    this.#placing.add(name)
    try {
      return await this.#place(partition, options)
    } finally {
      this.#placing.delete(name)
    }
  }

  async #place(partition: PartitionName, { topicId, mayStartEmpty }: PlaceOptions): Promise<LogDirectory> {
    const { directories } = this.#options
    const name = directoryName(partition)
    this.#unclaimed.delete(name)
    this.#undoPlacement(name)
    await Promise.all(directories.map((one) => this.#deleted.left(one, name)))
    const occupied = directories.filter((one) => this.#deleted.holds(one, name) && !this.#namesIn(one).has(name))
    for (const one of occupied) await this.#deleted.vacate(one, name, this.#options.deleteDelayMs())
    const holders = directories.filter((one) => this.#holds(one, name))
    const owners = new Map(holders.map((one) => [one, this.#ownerOf(`${one.path}/${name}`)]))
    // A directory without a topic id is assumed to belong to this partition: a crash interrupted its creation, or its
    // metadata file is corrupt.
    const ownedBy = (owner: string | null): LogDirectory[] => holders.filter((one) => owners.get(one) === owner)
    const own = this.#newest(ownedBy(topicId), name) ?? this.#newest(ownedBy(null), name)
    if (own !== undefined) this.#namesIn(own).add(name)
    const superseded = own !== undefined && this.#isMoved(own, name) ? ownedBy(topicId) : null
    if (superseded !== null) await this.#completeMove(partition, { own: own!, superseded })
    for (const holder of holders) {
      if (holder === own || superseded?.includes(holder)) continue
      const isOther = owners.get(holder) !== topicId && owners.get(holder) !== null
      const origins = isOther && own === undefined ? this.#originsOf(holder, partition) : []
      for (const one of [...origins, holder]) await unlessRejected(forget(one, partition))
      this.#renameStray(holder, name, { reason: isOther ? 'other' : 'older', owner: owners.get(holder)! })
      await holder.syncNames()
    }
    const others = directories.filter((one) => one !== own)
    if (own !== undefined) {
      // If the directory was moved, the journal of its previous log directory may still have records for this
      // partition.
      await Promise.all(others.map(({ journal }) => journal?.restore(`${own.path}/${name}`)))
      // An operator has moved the log here. Remove it from the checkpoints of the previous log directory, which would
      // be stale if the log were moved back.
      const left = others.filter((one) => knows(one, partition))
      await Promise.all(left.map((one) => unlessRejected(forget(one, partition))))
      return own
    }
    if (this.#isRemembered(partition)) this.#reportLost(name, mayStartEmpty)
    const least = this.#choose(name)
    this.#namesIn(least).add(name)
    this.#chosen.set(name, least)
    this.#asFound.delete(name)
    await forget(least, partition)
    least.markEarly(name)
    return least
  }

  /**
   * Returns the log directories from which an operator has moved a stray directory: they have its checkpoints, and its
   * holder has none. Those checkpoints would make a new topic of the same name seem to have lost its files.
   */
  #originsOf(holder: LogDirectory, partition: PartitionName): LogDirectory[] {
    if (knows(holder, partition)) return []
    return this.#options.directories.filter(
      (one) => !this.#holds(one, directoryName(partition)) && knows(one, partition),
    )
  }

  #choose(name: string): LogDirectory {
    const { directories, isCordoned, isLow } = this.#options
    const online = directories.filter(({ isOffline, journal }) => !isOffline && journal?.isRead !== false)
    const open = online.filter((one) => !isCordoned(one))
    const preferred = open.filter((one) => one === this.#preferred.get(name))
    const spacious = open.filter((one) => !isLow(one))
    // The partition may have its records on the disk that a stale copy has displaced. In any other directory, the empty
    // log would count as the newer one when that disk returns.
    const stale = directories.filter(({ isStale }) => isStale)
    const usable = [stale, preferred, spacious, open, online, directories].find((some) => some.length > 0)!
    return usable.reduce((best, one) => (this.#namesIn(one).size < this.#namesIn(best).size ? one : best))
  }

  /**
   * Among log directories that all contain the partition, returns the one that the broker used last; undefined if there
   * are none. Throws DiskError if that is ambiguous: an operator has copied a directory, and must choose which copy is
   * valid.
   */
  #newest(directories: readonly LogDirectory[], name: string): LogDirectory | undefined {
    // The generations date from startup, when a new disk had none, so they do not apply to a move that this process has
    // made.
    const destination = directories.find((one) => one === this.#movedTo.get(name))
    if (destination !== undefined) return destination
    const generation = Math.max(...directories.map((one) => one.generation))
    const latest = directories.filter((one) => one.generation === generation)
    const moved = latest.filter((one) => this.#isMoved(one, name))
    const complete = latest.filter((one) => !one.isEarly(name))
    const [first, ...others] = [moved, complete].find((some) => some.length > 0) ?? latest
    if (others.length === 0) return first
    const paths = [first!, ...others].map(({ path }) => `"${path}/${name}"`).join(' and ')
    throw new DiskError(
      `Cannot determine which of ${paths} is the newest: move the outdated directories out of the log directories`,
      'EEXIST',
    )
  }

  #isMoved({ path }: LogDirectory, name: string): boolean {
    return this.#options.directories.length > 1 && this.#options.disk.exists(`${path}/${name}/${MOVED_MARK}`)
  }

  /**
   * Deletes the directory that a replica was moved from. Each step is durable before the next, and the last one before
   * the log is written again, so a crash leaves either two equal copies or only the new one. The old checkpoint entries
   * are removed after the directory, because the old copy must remain usable as long as it exists.
   */
  async #completeMove(
    partition: PartitionName,
    { own, superseded }: { readonly own: LogDirectory; readonly superseded: readonly LogDirectory[] },
  ): Promise<void> {
    const { disk, syncs, directories, deleteDelayMs } = this.#options
    const name = directoryName(partition)
    await own.syncNames()
    for (const other of directories.filter((one) => one !== own)) {
      const old = { path: `${other.path}/${name}`, name, delayMs: deleteDelayMs() }
      if (superseded.includes(other)) await this.#delete(other, old)
      // An earlier attempt may have renamed the directory without an fsync.
      else await unlessRejected(other.syncNames())
      if (!this.#holds(other, name)) this.#namesIn(other).delete(name)
      await unlessRejected(forget(other, partition))
    }
    disk.remove(`${own.path}/${name}/${MOVED_MARK}`)
    await syncs.syncNames(`${own.path}/${name}`)
    this.#movedTo.delete(name)
  }

  /** Renames a directory without an open log to `-delete`, and removes it after the delay. Rejects with DiskError. */
  async #delete(
    directory: LogDirectory,
    { path, name, delayMs }: { readonly path: string; readonly name: string; readonly delayMs: number },
  ): Promise<void> {
    const renamedTo = `${directory.path}/${this.#suffixed(name, 'delete')}`
    this.#options.disk.rename(path, renamedTo)
    await directory.syncNames()
    this.#options.removals.after(delayMs, () => [renamedTo])
  }

  /** Called when the partition's log has been opened in the directory that `place` returned. */
  opened(partition: PartitionName): void {
    this.#chosen.delete(directoryName(partition))
    this.#preferred.delete(directoryName(partition))
    this.#movedTo.delete(directoryName(partition))
    this.#asFound.delete(directoryName(partition))
  }

  /**
   * Whether the partition's log is unchanged since the previous process exited. If not, this process has created it,
   * perhaps partially, or has written to it, and the clean shutdown marker does not apply to the log.
   */
  isUnchangedSinceStartup(partition: PartitionName): boolean {
    return this.#asFound.has(directoryName(partition))
  }

  /**
   * Undoes `place` for a log that could not be opened. The chosen log directory may have failed, and the next attempt
   * may choose a different directory.
   */
  #undoPlacement(name: string): void {
    const chosen = this.#chosen.get(name)
    if (chosen !== undefined) this.#namesIn(chosen).delete(name)
    this.#chosen.delete(name)
  }

  /** Whether one of the log directories has a directory of this name. */
  has(partition: PartitionName): boolean {
    return this.#options.directories.some((one) => this.#holds(one, directoryName(partition)))
  }

  /** Whether the checkpoints show that the partition has records, but its directory is missing. */
  misses(partition: PartitionName): boolean {
    return this.#isRemembered(partition) && !this.has(partition)
  }

  /**
   * Renames stray directories, once all partitions in the metadata image have claimed their directories. The remaining
   * directories belong to no topic, or to a partition that has no replica on this broker. A directory that cannot be
   * renamed is left in place.
   */
  async renameStrays(isTopic: (id: string) => boolean): Promise<void> {
    const forgetting = Array.from(this.#unclaimed, ([name, holders]) => {
      const partition = partitionOf(name)
      const origins = holders.flatMap((one) => this.#originsOf(one, partition))
      return [...origins, ...holders].map((one) => unlessRejected(forget(one, partition)))
    })
    await Promise.all(forgetting.flat())
    const holders = new Set([...this.#unclaimed.values()].flat())
    const failed = new Set<LogDirectory>()
    for (const [name, directories] of this.#unclaimed) {
      for (const one of directories) if (!this.#tryRenameStray(one, name, isTopic)) failed.add(one)
    }
    this.#unclaimed.clear()
    this.#soleHolders.clear()
    await Promise.all(
      Array.from(holders, (one) => unlessRejected(one.syncNames()).then((done) => done === null && failed.add(one))),
    )
    this.#reconciled = this.#options.directories.filter((one) => !failed.has(one))
  }

  /** Records that the partition directories are replicas in the current lineage. */
  noteLineage(): void {
    const lineage = this.#options.lineage()
    if (lineage !== null) for (const directory of this.#reconciled) this.#lineages.write(directory, lineage)
  }

  #tryRenameStray(directory: LogDirectory, name: string, isTopic: (id: string) => boolean): boolean {
    try {
      const owner = this.#ownerOf(`${directory.path}/${name}`)
      this.#renameStray(directory, name, { reason: owner !== null && isTopic(owner) ? 'moved' : 'unknown', owner })
      return true
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      const fields = { directory: directory.path, name, error }
      this.#options.logger.error('Cannot rename a stray partition directory; it remains and uses disk space', {
        event: 'partition-directory.rename-failed',
        ...fields,
      })
      return false
    }
  }

  /**
   * Closes the logs immediately. Their directories are renamed asynchronously, and removed after `delayMs` unless
   * `isStray` is set. Resolves when the logs are closed and the directories renamed.
   */
  remove(
    gone: readonly DeletedPartition[],
    { delayMs, isStray }: { readonly delayMs: number; readonly isStray: boolean },
  ): Promise<void> {
    for (const { directory, partition } of gone) {
      this.#namesIn(directory).delete(directoryName(partition))
      directory.checkpoints.remove(partition.topicName, partition.index)
    }
    const named = gone.map((one) => this.#named(one, { isStray }))
    return this.#deleted.remove(named, delayMs)
  }

  /**
   * Returns the topic's partitions that have a directory on this broker, but no open log. Unreadable directories are
   * skipped.
   */
  find({ id, name: topicName }: { id: string; name: string }, indexes: readonly number[]): DeletedPartition[] {
    return indexes.flatMap((index) => {
      const partition = { topicName, index }
      this.#undoPlacement(directoryName(partition))
      const isIts = ({ path }: LogDirectory): boolean => this.#belongsTo(id, `${path}/${directoryName(partition)}`)
      const directory = this.#options.directories.find((one) => nullOnStorageFailure(() => isIts(one)) === true)
      return directory === undefined ? [] : [{ partition, directory, log: null }]
    })
  }

  #belongsTo(topicId: string, path: string): boolean {
    return this.#options.disk.exists(path) && [topicId, null].includes(this.#ownerOf(path))
  }

  /** Resolves when the logs of all removed partitions are closed. */
  closed(): Promise<void> {
    return this.#deleted.close()
  }

  #named(
    { directory, partition, log }: DeletedPartition,
    { isStray }: { readonly isStray: boolean },
  ): DeletedDirectory {
    const name = directoryName(partition)
    this.#chosen.delete(name)
    const others = this.#unclaimed.get(name)?.filter((one) => one !== directory)
    if (others !== undefined) this.#unclaimed.set(name, others)
    const renamedTo = isStray
      ? this.#strayPath(directory, name, { isOwn: true })
      : `${directory.path}/${this.#suffixed(name, 'delete')}`
    if (isStray) this.#logStray('absent', { partition: name, renamedTo })
    return { directory, name, log, renamedTo, isStray }
  }

  /**
   * Whether the log directory contains this partition directory. An unreadable log directory is assumed to have its
   * previous contents. Otherwise the partition would be recreated in another log directory although its log already
   * exists.
   */
  #holds(directory: LogDirectory, name: string): boolean {
    const { disk } = this.#options
    return nullOnStorageFailure(() => disk.exists(`${directory.path}/${name}`)) ?? this.#namesIn(directory).has(name)
  }

  #isRemembered(partition: PartitionName): boolean {
    const wasDeleted = ({ path }: LogDirectory): boolean =>
      this.#deletedBefore.has(`${path}/${directoryName(partition)}`)
    return this.#options.directories.some((one) => knows(one, partition) && !wasDeleted(one))
  }

  #reportLost(name: string, mayStartEmpty: boolean): void {
    const paths = this.#options.directories.map(({ path }) => `"${path}/${name}"`).join(' or ')
    if (!mayStartEmpty) throw new DiskError(`The partition's files are missing: there is no ${paths}`, 'ENOENT')
    this.#options.logger.error(
      "A partition's files are missing; recreating it with an empty log. Its records are lost unless it has other replicas. Investigate what removed the files",
      { event: 'partition-directory.missing', missing: paths },
    )
  }

  /**
   * The topic id of the directory; null if it has none, or if the file is corrupt. Such a directory is assumed to
   * belong to this topic, because the directory of a deleted topic is renamed before its topic id is removed.
   */
  #ownerOf(path: string): string | null {
    const { disk, logger } = this.#options
    try {
      return readPartitionMetadata(disk, path)
    } catch (error) {
      if (!(error instanceof PartitionMetadataError)) throw error
      logger.error("Cannot read a partition's topic id file; rewriting the file. No action is needed", {
        event: 'partition-directory.topic-id-unreadable',
        error,
      })
      disk.rename(`${path}/${PARTITION_METADATA_NAME}`, `${path}/${PARTITION_METADATA_NAME}${DAMAGED_SUFFIX}`)
      return null
    }
  }

  #claimable(name: string, directory: LogDirectory): void {
    this.#unclaimed.set(name, [...(this.#unclaimed.get(name) ?? []), directory])
    this.#asFound.add(name)
    this.#soleHolders.set(name, this.#soleHolders.has(name) ? null : directory)
    this.#namesIn(directory).add(name)
  }

  /**
   * Renames a directory to `-stray`, or throws DiskError. The caller has already tried to write the checkpoints without
   * the partition. That write may have failed on a full disk, which is safe: renaming needs no space, and the
   * checkpoints are written before the name is reused.
   */
  #renameStray(
    directory: LogDirectory,
    name: string,
    { reason, owner }: { readonly reason: keyof typeof STRAY_REASONS; readonly owner: string | null },
  ): void {
    const isOwn = reason !== 'older' && owner !== null && this.#wasOwn(directory, name, { topicId: owner })
    const renamedTo = this.#strayPath(directory, name, { isOwn })
    this.#options.disk.rename(`${directory.path}/${name}`, renamedTo)
    this.#namesIn(directory).delete(name)
    this.#logStray(reason, { partition: name, renamedTo })
  }

  /**
   * Whether the previous run has left this directory as its replica. An operator may have added or replaced it, or
   * restored the disk.
   */
  #wasOwn(directory: LogDirectory, name: string, { topicId }: { readonly topicId: string }): boolean {
    const { disk, wasReplica } = this.#options
    if (directory.isStale || this.#soleHolders.get(name) !== directory) return false
    const log = directory.remembered.get(name)
    const isChanged =
      log !== undefined && !isSameStamp(stampOf(disk, `${directory.path}/${name}`, log.summary), log.stamp)
    return !isChanged && wasReplica(topicId, partitionOf(name).index)
  }

  #logStray(reason: keyof typeof STRAY_REASONS, fields: { partition: string; renamedTo: string }): void {
    this.#options.logger.warn(STRAY_REASONS[reason], { event: 'partition-directory.renamed-stray', ...fields })
    this.#options.onStray()
  }

  #namesIn(directory: LogDirectory): Set<string> {
    return this.#names.get(directory)!
  }

  #suffixed(name: string, kind: 'delete' | 'stray'): string {
    const suffix = `.${this.#unique()}-${kind}`
    return name.slice(0, NAME_LENGTH_MAX - suffix.length) + suffix
  }

  /** Only the stray of this broker's own replica gets a name that allows its automatic removal. */
  #strayPath(directory: LogDirectory, name: string, { isOwn }: { readonly isOwn: boolean }): string {
    if (!isOwn) return `${directory.path}/${this.#suffixed(name, 'stray')}`
    const { topicName, index } = partitionOf(name)
    const lineage = this.#options.lineage() === null ? null : this.#lineages.of(directory)
    return `${directory.path}/${strayName(topicName, { index, lineage }, this.#unique())}`
  }

  #unique(): string {
    return Buffer.from(randomUuid(this.#options.random), 'base64url').toString('hex')
  }
}

/** Whether the checkpoints show that the partition has records. */
function knows({ checkpoints }: LogDirectory, { topicName, index }: PartitionName): boolean {
  const has = (checkpoint: OffsetCheckpoint): boolean => (checkpoint.get(topicName, index) ?? 0) > 0
  return has(checkpoints.recoveryPoints) || has(checkpoints.highWatermarks)
}

/** Removes the partition from the directory's checkpoints. Rejects with DiskError. */
async function forget({ checkpoints }: LogDirectory, { topicName, index }: PartitionName): Promise<void> {
  checkpoints.remove(topicName, index)
  await checkpoints.flush()
}
