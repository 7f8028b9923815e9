/** Reads the stored state of a share partition for a leader, and checks it against that leader's log. */
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Partition } from '../partition/partition.ts'
import { decodeDueIndex } from './due-index.ts'
import { InFlightRecords, type SharedLimits } from './in-flight-records.ts'
import type { SharePartitionId, SharePersister } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'

export interface StoredStateOptions extends WithProbes {
  readonly id: SharePartitionId
  readonly partition: Partition
  readonly persister: SharePersister
  readonly settings: () => ShareSettings
  /** Resolves when this broker has applied the metadata that was committed before the call, or after a timeout. */
  readonly newestImage: () => Promise<unknown>
  readonly limits: SharedLimits
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Reads and validates the stored state. `delayMs` is the topic's `share.delivery.delay.ms`. Rejects with ProtocolError.
 */
export async function readStoredState(
  { id, partition, persister, settings, newestImage, limits, clock, logger, probes }: StoredStateOptions,
  { leaderEpoch, delayMs }: { readonly leaderEpoch: number; readonly delayMs: number },
): Promise<{ readonly stateEpoch: number; readonly records: InFlightRecords }> {
  const stored = await persister.read(id, leaderEpoch)
  const { stateEpoch, startOffset, writerEpoch, batches, finished, dueIndex } = stored
  probes?.reach('share.state-read')
  if (startOffset < 0) {
    const latest = partition.highWatermark
    // Wait for the latest metadata. The start offset is chosen only once, and the group's settings may just have been
    // changed through another broker.
    await newestImage()
    const rules = settings()
    const found = await initialOffset(partition, rules, { clock, latest })
    if (rules.offsetReset === 'earliest' && found > 0) {
      probes?.reach('share.deletion-reported')
      logger.warn(
        "Records were deleted before a share group first read the partition. If the group should have received them, increase the topic's retention.ms and retention.bytes; otherwise no action is needed",
        {
          event: 'share-partition.unread-records-deleted',
          group: id.groupId,
          topic: partition.topicName,
          partition: partition.index,
          logStartOffset: found,
        },
      )
    }
    return { stateEpoch, records: new InFlightRecords({ startOffset: found, batches }, { isStored: false, limits }) }
  }
  const end = commonEnd(partition, writerEpoch)
  if (Math.max(startOffset, finished?.end ?? 0) <= end && batches.every(({ lastOffset }) => lastOffset < end)) {
    const index = dueIndex ? decodeDueIndex(dueIndex) : null
    const isValid = index?.delayMs === delayMs && index.endOffset <= commonEnd(partition, index.leaderEpoch)
    if (isValid) probes?.reach('share.index-loaded')
    return { stateEpoch, records: new InFlightRecords(stored, { index: isValid ? index : null, limits }) }
  }
  // An unclean leader election has lost records. Their offsets are or will be reused for records that no consumer has
  // seen. A single write cannot restore a packed set of acknowledged offsets, so the records in that set are delivered
  // again.
  const left = batches.filter(({ firstOffset }) => firstOffset < end)
  const truncated = left.map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end - 1) }))
  const start = Math.min(startOffset, end)
  await persister.initialize(id, { stateEpoch, startOffset: start })
  return {
    stateEpoch,
    records: new InFlightRecords({ startOffset: start, batches: truncated }, { isStored: false, limits }),
  }
}

/** Returns the offset up to which this log matches the log of the leader of the given epoch. */
function commonEnd({ log, logEndOffset }: Partition, leaderEpoch: number): number {
  return log.leaderEpochs.endOffsetFor(leaderEpoch, logEndOffset)?.endOffset ?? logEndOffset
}

/**
 * Returns the start offset to use if the share group has no state for the partition, according to
 * `share.auto.offset.reset`. `latest` is the high watermark as of the group's first read. Rejects with
 * KAFKA_STORAGE_ERROR.
 */
async function initialOffset(
  partition: Partition,
  { offsetReset: reset, hasDeadLetters }: ShareSettings,
  { clock, latest }: { readonly clock: Clock; readonly latest: number },
): Promise<number> {
  if (reset === 'latest') return latest
  // Records may have expired before the first consumer arrived. With dead letters enabled, start at offset 0, so that
  // the deleted records below the log start offset get dead letters.
  if (reset === 'earliest') return hasDeadLetters === true ? 0 : partition.logStartOffset
  try {
    const found = await partition.storage.timestamps.offsetForTimestamp(clock.wallMs() - reset)
    return Math.min(found?.offset ?? partition.highWatermark, partition.highWatermark)
  } catch (error) {
    partition.reads.failed(error as Error)
    throw new ProtocolError('KAFKA_STORAGE_ERROR')
  }
}
