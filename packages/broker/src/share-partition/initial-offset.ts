/** Finds where a share group begins to read a partition of which it has no state: `share.auto.offset.reset`. */
import type { Clock } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Partition } from '../partition/partition.ts'
import type { ShareSettings } from './share-settings.ts'

/** `latest` is the high watermark as of the group's first read. Rejects with KAFKA_STORAGE_ERROR. */
export async function initialOffset(
  partition: Partition,
  { offsetReset: reset, hasDeadLetters }: ShareSettings,
  { clock, latest }: { readonly clock: Clock; readonly latest: number },
): Promise<number> {
  if (reset === 'latest') return latest
  // Jobs may have expired while they waited for the first worker. Below the log start offset, they get dead letters as deleted records.
  if (reset === 'earliest') return hasDeadLetters === true ? 0 : partition.logStartOffset
  try {
    const found = await partition.reads.timestamps.offsetForTimestamp(clock.wallMs() - reset)
    return Math.min(found?.offset ?? partition.highWatermark, partition.highWatermark)
  } catch (error) {
    partition.reads.failed(error as Error)
    throw new ProtocolError('KAFKA_STORAGE_ERROR')
  }
}
