/**
 * Owns the text checkpoints: their common format, and the eight checkpoints of a log directory, which store one offset
 * per partition.
 *
 * | line | content                                                                   |
 * | ---- | ------------------------------------------------------------------------- |
 * | 1    | version, `0`                                                              |
 * | 2    | the number of entries                                                     |
 * | 3 …  | one entry, its fields separated by a space: here `topic partition offset` |
 *
 * Every line ends with a newline. Crash rule: a checkpoint is replaced atomically, so it holds either the old or the
 * new entries. Reading a file in any other format throws a CheckpointError. If one of the eight offset checkpoints is
 * corrupt, it is treated as empty and the broker logs this. The logs are then recovered from their beginning, and start
 * at their first segment.
 */
import { assert } from '@ottla/base'
import type { Disk, SyncQueue } from '@ottla/base/disk'

const VERSION = '0'

/** All records below this offset are durable: recovery checks only the records from this offset on. */
export const RECOVERY_POINT_NAME = 'recovery-point-offset-checkpoint'
/** The start offset of each log. */
export const LOG_START_NAME = 'log-start-offset-checkpoint'
/** Stores a recent high watermark of each partition. */
export const HIGH_WATERMARK_NAME = 'replication-offset-checkpoint'

/** Stores the offset below which each log is compacted. */
export const CLEANER_OFFSET_NAME = 'cleaner-offset-checkpoint'
/**
 * Below this offset, tombstones may have been removed from the log. Specific to Ottla; Kafka and older Ottla versions
 * ignore the file.
 */
const REMOVED_DELETIONS_NAME = 'removed-deletions-offset-checkpoint'
/**
 * Stores the offset below which all tombstones have taken effect: if the log still contains a deleted record, it also
 * contains that record's tombstone. This file is also specific to Ottla.
 */
const CLEAN_OFFSET_NAME = 'clean-offset-checkpoint'

/**
 * The partition's start offset if its oldest records exist only in the object store, so that the local log starts
 * later. A broker with an object store also maintains this checkpoint for topics that are not yet tiered. Specific to
 * Ottla; Kafka and older Ottla versions ignore the file.
 */
const REMOTE_START_NAME = 'remote-start-offset-checkpoint'
/**
 * For each tiered partition, the enabling of tiering that its entry in `REMOTE_START_NAME` belongs to. In place of an
 * offset, it stores the first 48 bits of the topic's `tierId`, or 0 if there is none. This file is also specific to
 * Ottla.
 */
const REMOTE_TIER_NAME = 'remote-tier-checkpoint'

export class CheckpointError extends Error {
  override readonly name = 'CheckpointError'
}

export function formatCheckpoint(lines: readonly string[]): string {
  return `${[VERSION, lines.length, ...lines].join('\n')}\n`
}

/** Returns the fields of each entry. `path` is used in the message of a CheckpointError. */
export function parseCheckpoint(text: string, path: string): string[][] {
  const [version, count, ...lines] = text.split('\n')
  if (version !== VERSION) throw new CheckpointError(`Cannot read "${path}": its version is "${version}", not 0`)
  const entries = lines.filter((line) => line !== '').map((line) => line.split(/\s+/))
  if (Number(count) !== entries.length) {
    throw new CheckpointError(`Cannot read "${path}": it has ${entries.length} entries, but its header says "${count}"`)
  }
  return entries
}

export interface PartitionName {
  readonly topic: string
  readonly partition: number
}

export interface PartitionOffset {
  readonly topic: string
  readonly partition: string
  readonly offset: number
}

/** The entries of an offset checkpoint. Throws CheckpointError. */
export function parseOffsets(bytes: Buffer, path: string): PartitionOffset[] {
  return parseCheckpoint(bytes.toString(), path).map(([topic, partition, offset, ...rest]) => {
    const value = Number(offset)
    if (offset === undefined || rest.length > 0 || !Number.isSafeInteger(value) || value < 0) {
      throw new CheckpointError(
        `Cannot read "${path}": "${topic} ${partition} ${offset}" is not a valid checkpoint entry`,
      )
    }
    return { topic: topic!, partition: partition!, offset: value }
  })
}

export interface CheckpointPorts {
  readonly disk: Disk
  readonly syncs: SyncQueue
}

/** One offset for each partition, in memory until `flush` makes it durable. */
export class OffsetCheckpoint {
  readonly #syncs: SyncQueue
  readonly #path: string
  /**
   * By topic and partition. A combined key would be built for each access, and a checkpoint accesses all partitions at
   * once.
   */
  readonly #offsets = new Map<string, Map<number, number>>()
  /** Whether an entry has changed since the last write of the file began, or that write failed. */
  #isDirty = false
  /** The most recently started write. */
  #written: Promise<void> = Promise.resolve()
  /** The write that starts when the current write completes. */
  #next: Promise<void> | null = null
  /** The error from reading the file, or null if the read succeeded. */
  #damage: CheckpointError | null = null

  private constructor(syncs: SyncQueue, path: string) {
    this.#syncs = syncs
    this.#path = path
  }

  /** Reads the checkpoint `name` of a log directory; a missing one is empty. */
  static load({ disk, syncs }: CheckpointPorts, logDirectory: string, name: string): OffsetCheckpoint {
    const path = `${logDirectory}/${name}`
    const checkpoint = new OffsetCheckpoint(syncs, path)
    if (!disk.exists(path)) return checkpoint
    try {
      for (const { topic, partition, offset } of parseOffsets(disk.readFile(path), path)) {
        checkpoint.#offsetsOf(topic).set(Number(partition), offset)
      }
    } catch (error) {
      if (!(error instanceof CheckpointError)) throw error
      checkpoint.#offsets.clear()
      checkpoint.#damage = error
      checkpoint.#isDirty = true
    }
    return checkpoint
  }

  get damage(): CheckpointError | null {
    return this.#damage
  }

  /** The offset of a partition, or undefined if it has no entry. */
  get(topic: string, partition: number): number | undefined {
    return this.#offsets.get(topic)?.get(partition)
  }

  /** The change becomes durable with the next flush. */
  set(topic: string, partition: number, offset: number): void {
    assert(Number.isSafeInteger(offset) && offset >= 0, 'A checkpointed offset must be a non-negative integer')
    if (this.get(topic, partition) === offset) return
    this.#offsetsOf(topic).set(partition, offset)
    this.#isDirty = true
  }

  remove(topic: string, partition: number): void {
    const offsets = this.#offsets.get(topic)
    if (offsets?.delete(partition) !== true) return
    if (offsets.size === 0) this.#offsets.delete(topic)
    this.#isDirty = true
  }

  #offsetsOf(topic: string): Map<number, number> {
    const offsets = this.#offsets.get(topic) ?? new Map<number, number>()
    this.#offsets.set(topic, offsets)
    return offsets
  }

  /**
   * Resolves when the current entries are durable. The file is written once for all callers in one event loop
   * iteration, and once more for all callers that arrive during that write. Rejects with DiskError, in which case the
   * file has either the old or the new entries.
   */
  flush(): Promise<void> {
    if (!this.#isDirty) return this.#written
    this.#next ??= this.#written
      .catch(() => {})
      .then(() => {
        this.#written = this.#write()
        this.#next = null
        return this.#written
      })
    return this.#next
  }

  async #write(): Promise<void> {
    this.#isDirty = false
    const lines: string[] = []
    for (const [topic, offsets] of this.#offsets) {
      for (const [partition, offset] of offsets) lines.push(`${topic} ${partition} ${offset}`)
    }
    try {
      await this.#syncs.replaceFile(this.#path, Buffer.from(formatCheckpoint(lines)))
    } catch (error) {
      this.#isDirty = true
      throw error
    }
  }
}

/**
 * The eight checkpoints of one log directory.
 *
 * Two rules hold for each log:
 * 1. Before the log is truncated, its recovery point is durably lowered to at most the new log end offset, because the
 *    records that are appended next are not durable yet. The other offsets are lowered too: otherwise the new records
 *    would be considered compacted or committed, or lie below the log start offset. `lower` does this at the log's
 *    request.
 * 2. Before `advanceLogStartOffset`, the new start offset is durable, because any of the deleted segments may reappear
 *    after a crash. The log's owner calls `raiseStarts` for this.
 */
export class LogDirectoryCheckpoints {
  readonly recoveryPoints: OffsetCheckpoint
  readonly logStarts: OffsetCheckpoint
  readonly highWatermarks: OffsetCheckpoint
  readonly cleanerOffsets: OffsetCheckpoint
  readonly removedTombstones: OffsetCheckpoint
  readonly cleanOffsets: OffsetCheckpoint
  readonly remoteStarts: OffsetCheckpoint
  readonly #remoteTiers: OffsetCheckpoint
  /** The partitions for which the file may still name an earlier tier. */
  readonly #leftTiers = new Set<string>()

  constructor(ports: CheckpointPorts, logDirectory: string) {
    this.recoveryPoints = OffsetCheckpoint.load(ports, logDirectory, RECOVERY_POINT_NAME)
    this.logStarts = OffsetCheckpoint.load(ports, logDirectory, LOG_START_NAME)
    this.highWatermarks = OffsetCheckpoint.load(ports, logDirectory, HIGH_WATERMARK_NAME)
    this.cleanerOffsets = OffsetCheckpoint.load(ports, logDirectory, CLEANER_OFFSET_NAME)
    this.removedTombstones = OffsetCheckpoint.load(ports, logDirectory, REMOVED_DELETIONS_NAME)
    this.cleanOffsets = OffsetCheckpoint.load(ports, logDirectory, CLEAN_OFFSET_NAME)
    this.remoteStarts = OffsetCheckpoint.load(ports, logDirectory, REMOTE_START_NAME)
    this.#remoteTiers = OffsetCheckpoint.load(ports, logDirectory, REMOTE_TIER_NAME)
  }

  /** The errors for the checkpoint files that could not be read. The next flush overwrites those files. */
  get damages(): CheckpointError[] {
    return this.#all().flatMap(({ damage }) => (damage === null ? [] : [damage]))
  }

  remove(topic: string, partition: number): void {
    for (const checkpoint of this.#all()) checkpoint.remove(topic, partition)
    this.#leftTiers.delete(`${topic} ${partition}`)
  }

  /** Replaces the partition's offsets with those in the checkpoints of another log directory. */
  copyFrom(other: LogDirectoryCheckpoints, { topic, partition }: PartitionName): void {
    const sources = other.#all()
    for (const [index, checkpoint] of this.#all().entries()) {
      const offset = sources[index]!.get(topic, partition)
      if (offset === undefined) checkpoint.remove(topic, partition)
      else checkpoint.set(topic, partition, offset)
    }
  }

  /**
   * Lowers the partition's checkpointed offsets to at most `offset`. Resolves when that is durable. Rejects with
   * DiskError.
   */
  async lower({ topic, partition }: PartitionName, offset: number): Promise<void> {
    // Records that were deleted from the object store stay deleted, even if the local log restarts from scratch.
    for (const checkpoint of this.#all().filter((one) => one !== this.remoteStarts && one !== this.#remoteTiers)) {
      if ((checkpoint.get(topic, partition) ?? 0) > offset) checkpoint.set(topic, partition, offset)
    }
    // Flush even the checkpoints that are already low enough in memory, because an earlier write may have failed.
    await this.flush()
  }

  /**
   * Raises log start offsets to at least the given values. Resolves when that is durable. Rejects with DiskError, in
   * which case recovery after a crash may find either the old or the new offsets.
   */
  async raiseStarts(
    starts: Iterable<PartitionName & { readonly offset: number; readonly hasRemoteStart: boolean }>,
  ): Promise<void> {
    for (const { topic, partition, offset, hasRemoteStart } of starts) {
      this.noteStart({ topic, partition }, offset)
      if (hasRemoteStart) this.noteRemoteStart({ topic, partition }, offset)
    }
    await this.remoteStarts.flush()
    await this.logStarts.flush()
  }

  /**
   * Raises a log start offset in memory. It is never lowered, because a write of a higher offset may be pending, and
   * the log advances to that offset once it is durable.
   */
  noteStart({ topic, partition }: PartitionName, offset: number): void {
    this.logStarts.set(topic, partition, Math.max(this.logStarts.get(topic, partition) ?? 0, offset))
  }

  /** Like `noteStart`, for the records in the object store. */
  noteRemoteStart({ topic, partition }: PartitionName, offset: number): void {
    this.remoteStarts.set(topic, partition, Math.max(this.remoteStarts.get(topic, partition) ?? 0, offset))
  }

  /**
   * Whether the partition's remote start offset belongs to an earlier enabling of tiering, whose objects are deleted.
   */
  hasEarlierTier({ topic, partition }: PartitionName, tierId: string | undefined): boolean {
    const saved = this.#remoteTiers.get(topic, partition)
    return saved !== undefined && saved !== tierNumber(tierId)
  }

  /** Records the tier that the partition's remote start offset belongs to, or null if the partition is not tiered. */
  noteTier(name: PartitionName, tier: { readonly tierId?: string | undefined } | null): void {
    const { topic, partition } = name
    const before = this.#remoteTiers.get(topic, partition)
    if (tier === null) this.#remoteTiers.remove(topic, partition)
    else this.#remoteTiers.set(topic, partition, tierNumber(tier.tierId))
    if (before !== undefined && before !== this.#remoteTiers.get(topic, partition))
      this.#leftTiers.add(`${topic} ${partition}`)
  }

  /**
   * Resolves when the file no longer names an earlier tier. Local retention must wait for this: after a crash, the
   * partition would otherwise start at its local log, and so lose the records of the new tier. Rejects with DiskError.
   */
  async saveTier({ topic, partition }: PartitionName): Promise<void> {
    const key = `${topic} ${partition}`
    while (this.#leftTiers.has(key)) {
      const saving = this.#remoteTiers.get(topic, partition)
      await this.#flushTiers()
      if (this.#remoteTiers.get(topic, partition) === saving) this.#leftTiers.delete(key)
    }
  }

  async #flushTiers(): Promise<void> {
    await this.remoteStarts.flush()
    await this.#remoteTiers.flush()
  }

  /** Like `OffsetCheckpoint.flush`, but flushes all checkpoints. */
  async flush(): Promise<void> {
    // Flush the removed-tombstone offsets before the high watermarks. A log without a checkpointed high watermark is
    // treated as a replica that may lack any tombstone (log-opener.ts).
    await this.removedTombstones.flush()
    const outcomes = await Promise.allSettled(
      this.#all().map((checkpoint) => (checkpoint === this.#remoteTiers ? this.#flushTiers() : checkpoint.flush())),
    )
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  #all(): OffsetCheckpoint[] {
    return [
      ...[this.recoveryPoints, this.logStarts, this.highWatermarks],
      ...[this.cleanerOffsets, this.removedTombstones, this.cleanOffsets, this.remoteStarts, this.#remoteTiers],
    ]
  }
}

function tierNumber(tierId: string | undefined): number {
  return tierId === undefined ? 0 : Buffer.from(tierId, 'base64url').readUIntBE(0, 6)
}
