/**
 * Deletes the expired records of topics with `retention.share.group`, as far as that group has finished them. Retention
 * reports which records have expired, and the leader advances the log start offset, which its followers adopt.
 *
 * A log loses only its oldest records, so one delayed record would retain all later ones. The leader therefore moves
 * delayed records: it locks them, appends copies, and archives the originals once the copies are committed. If it fails
 * between these steps, both are delivered. README.md has the invariant.
 */
import type { OffsetRange } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import { BatchBuilder, type NewRecord } from '@ottla/protocol/records'
import { DELIVER_AT_HEADER } from '@ottla/storage'
import { type ProducingParts, produceBatch } from '../partition/broker-produce.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRules } from '../partition/topic-rules.ts'
import { RecordCopier, type RecordCopy } from './record-copies.ts'
import type { SharePartition } from './share-partition.ts'

export interface ShareRetentionOptions extends ProducingParts, WithProbes {
  readonly open: (groupId: string, partition: Partition) => SharePartition
  /** Called when this class no longer uses the group's share partitions. */
  readonly onIdle: (groupId: string) => void
  readonly deleteRecords: (partition: Partition, offset: number) => Promise<unknown>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

/** The records below `endOffset` have expired under these rules, in the log of this leader epoch. */
export interface Expiry {
  readonly endOffset: number
  readonly rules: PartitionRules
  readonly leaderEpoch: number
}

/** `PARTITION OFFSET TIMESTAMP` of the record that a copy stands for. A queue's workers write it too. */
const ORIGIN_HEADER = 'ottla-origin'
/** The records that are moved at a time count as in flight, so they leave room for others. */
const MOVED_RECORDS_MAX = 500
const MOVED_BYTES_MAX = 256 * 1024
/** After a timeout, the copies are committed anyway. So this outlasts the removal of a slow follower from the ISR. */
const COPY_MS_MAX = 120_000

export class ShareRetention {
  /** The group whose share partition is in use. Partitions are handled one at a time. */
  groupId: string | null = null
  readonly #options: ShareRetentionOptions
  readonly #pending = new Map<Partition, Expiry>()

  constructor(options: ShareRetentionOptions) {
    this.#options = options
  }

  /** Starts to delete expired records. What fails is retried when retention reports them again. */
  expire(partition: Partition, expiry: Expiry): void {
    this.#pending.set(partition, expiry)
    if (this.groupId === null) void this.#run()
  }

  async #run(): Promise<void> {
    const { open, onIdle, logger } = this.#options
    for (const [partition, expiry] of this.#pending) {
      this.#pending.delete(partition)
      if (!holds(partition, expiry)) continue
      const groupId = expiry.rules.retainingGroup!
      this.groupId = groupId
      await this.#expire(open(groupId, partition), expiry).catch((error: unknown) => {
        if (error instanceof ProtocolError && error.retriable) return
        const fields = { group: groupId, topic: partition.topicName, partition: partition.index, error }
        logger.warn(
          'Cannot delete the finished records that follow a delayed record, because it cannot be copied. This is retried at each retention check. If the record is too large, raise max.message.bytes',
          { event: 'retention.delayed-record-unmoved', ...taskFields('log-retention'), ...fields },
        )
      })
      this.groupId = null
      onIdle(groupId)
    }
  }

  async #expire(share: SharePartition, expiry: Expiry): Promise<void> {
    const { partition } = share
    await share.loaded
    try {
      // In a compacted log, a copy would supersede the newer records of its key.
      if (!expiry.rules.compacted && share.isMostlyFinished(expiry.endOffset)) await this.#move(share, expiry.endOffset)
    } finally {
      const offset = Math.min(share.startOffset, expiry.endOffset)
      // The write also fails if the group's offsets were reset, or if there is a newer leader.
      if (offset > partition.logStartOffset && (await share.store()) === null && holds(partition, expiry)) {
        this.#options.probes?.reach('share.finished-deleted')
        await this.#options.deleteRecords(partition, offset)
      }
    }
  }

  async #move(share: SharePartition, endOffset: number): Promise<void> {
    for (;;) {
      const locked = share.lockDelayed({ endOffset, recordsMax: MOVED_RECORDS_MAX })
      if (locked.length === 0) return
      try {
        for await (const { records, offsets } of this.#batchesOf(share, locked)) {
          const { topicId, topicName: name, index } = share.partition
          // An instance that has ended cannot archive the originals.
          if (share.error !== null) return
          await produceBatch(this.#options, { topicId, name, index, records, timeoutMs: COPY_MS_MAX })
          this.#options.probes?.reach('share.delayed-copied')
          share.archiveMoved(offsets)
          if ((await share.store()) !== null) return
        }
      } finally {
        share.unlockDelayed()
      }
    }
  }

  async *#batchesOf(
    share: SharePartition,
    locked: readonly OffsetRange[],
  ): AsyncGenerator<{ readonly records: Buffer; readonly offsets: readonly number[] }> {
    const copier = new RecordCopier(share.partition, this.#options.timers)
    const bytesMax = Math.min(MOVED_BYTES_MAX, share.partition.rules.append.maxMessageBytes)
    let builder = new BatchBuilder({ bytesMax })
    let offsets: number[] = []
    for (const { first, last } of locked) {
      for (let offset = first; offset <= last; offset++) {
        const original = await copier.at(offset)
        if (original === null) throw new Error(`Cannot read the record at offset ${offset}`)
        const copy = this.#copyOf(original, { share, offset })
        if (!builder.append(copy)) {
          yield { records: Buffer.from(builder.build()), offsets }
          builder = new BatchBuilder({ bytesMax })
          builder.append(copy)
          offsets = []
        }
        offsets.push(offset)
      }
    }
    yield { records: Buffer.from(builder.build()), offsets }
  }

  /** The copy has a new timestamp, which the topic may require, so headers preserve what depends on the old one. */
  #copyOf(
    { key, value, headers, createdMs }: RecordCopy,
    { share, offset }: { readonly share: SharePartition; readonly offset: number },
  ): NewRecord {
    const added = [
      { key: ORIGIN_HEADER, value: `${share.partition.index} ${offset} ${createdMs}` },
      { key: DELIVER_AT_HEADER, value: String(createdMs + share.delayMs) },
    ].filter((one) => !headers.some((header) => header.key === one.key))
    return { timestampMs: this.#options.clock.wallMs(), key, value, headers: [...headers, ...added] }
  }
}

/** Whether the records have still expired. An operator may have raised the retention meanwhile. */
function holds(partition: Partition, { rules, leaderEpoch }: Expiry): boolean {
  return partition.isLeader && partition.leaderEpoch === leaderEpoch && partition.rules === rules
}
