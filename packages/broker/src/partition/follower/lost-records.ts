/**
 * Decides whether the records that a follower is about to truncate may have been committed, and backs them up if so
 * (storage/truncated-records.ts).
 *
 * The follower's high watermark is only a lower bound of the committed offset: it lags by one fetch, and after a crash
 * by one checkpoint. However, a cleanly elected leader lacks committed records only if a disk has lost them. Replicas
 * therefore propagate the *recovered epoch*: the latest leader epoch in which a replica was elected after recovering
 * its log from disk, before it had caught up with another leader. If the leader lacks records of an earlier epoch,
 * those records may have been committed. An ordinary failover does not change the recovered epoch. Neither does the
 * election of an ISR or ELR member whose log is new or was closed by a clean shutdown.
 */
import type { Logger } from '@ottla/base/logging'
import type { Log } from '@ottla/storage'
import type { LossReason, TruncatedRecords } from '../storage/truncated-records.ts'

export interface TruncatingReplica {
  readonly topicId: string
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly highWatermark: number
  /** See `PartitionRules`. */
  readonly rules: { readonly compacted: boolean; readonly isMirror: boolean; readonly mayLoseRecords: boolean }
  readonly truncatedRecords: Pick<TruncatedRecords, 'save'>
  readonly logger: Logger
}

export interface Truncation {
  /** The log is truncated to this offset. */
  readonly offset: number
  /** The first offset of the follower's records that the leader does not have. Default: `offset`. */
  readonly lackedOffset?: number
  /** The leader's recovered epoch; −1 if its version does not report it. */
  readonly recoveredEpoch: number
}

const MESSAGES: { readonly [reason in LossReason]: string } = {
  committed:
    'Backed up committed records before truncation because they are missing on the leader. Unless an operator has forced an unclean election, a disk has lost data. Read the records with ottla log dump, and produce them again',
  'possibly-committed':
    'Backed up records before truncation because they are missing on the restarted leader. They may have been committed. Read them with ottla log dump, and produce them again if needed',
  'unclean-election':
    'Backed up records before truncation because they are missing on the leader. The topic allows unclean elections. Read the records with ottla log dump, or delete the backup file',
}

/**
 * Resolves when the log may be truncated, or when `isWanted` has returned false. Rejects if the records cannot be
 * saved.
 */
export async function saveLostRecords(
  replica: TruncatingReplica,
  truncation: { readonly offset: number; readonly reason: LossReason; readonly isWanted: () => boolean },
): Promise<void> {
  const { reason } = truncation
  const { topicId, topicName, index, log, highWatermark, logger } = replica
  const offset = Math.max(truncation.offset, log.logStartOffset)
  const fields = { topic: topicName, partition: index, offset, endOffset: log.logEndOffset, highWatermark }
  const options = { topicId, topicName, index, offset, reason, isWanted: truncation.isWanted }
  const path = await replica.truncatedRecords.save(log, options).catch((cause: Error) => {
    const what = `Cannot truncate "${topicName}-${index}" to offset ${offset}: the records to be truncated could not be backed up`
    throw new Error(`${what}: ${cause.message}`, { cause })
  })
  if (path !== null)
    logger[reason === 'unclean-election' ? 'warn' : 'error'](MESSAGES[reason], {
      event: 'replica.truncated-records-saved',
      ...fields,
      path,
    })
}

/**
 * Describes the potential data loss of a truncation. Returns null if none of the truncated records can have been
 * committed.
 */
export function lossOf({ log, highWatermark, rules }: TruncatingReplica, truncation: Truncation): LossReason | null {
  const { offset, lackedOffset = offset, recoveredEpoch } = truncation
  const firstOffset = Math.max(lackedOffset, log.logStartOffset)
  if (firstOffset >= log.logEndOffset) return null
  const isCommitted = lackedOffset < highWatermark
  // A mirror's batches carry the leader epochs of the source cluster, and that cluster still has the records.
  const isInDoubt = !rules.isMirror && log.leaderEpochs.epochAt(firstOffset) < recoveredEpoch
  if (!isCommitted && !isInDoubt) return null
  if (rules.mayLoseRecords) return 'unclean-election'
  return isCommitted ? 'committed' : 'possibly-committed'
}
