/** Appends to the log of a mirror that this broker leads: the batches of the source cluster as they are, and the end of the mirror. */
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch } from '@ottla/protocol/records/batch.ts'
import { buildEndTransactionBatch, buildMirrorEndBatch } from '@ottla/protocol/records/batch-builder.ts'
import { type BatchRefusal, refuse } from '../partition/leader/batch-validation.ts'
import type { Partition } from '../partition/partition.ts'
import { unlessFailing } from '../partition/storage/unless-failing.ts'

/**
 * Appends a batch of the source cluster, with its offset and leader epoch. The caller has checked that it is whole. Rejects it with
 * UNKNOWN_LEADER_EPOCH until the controller has given the partition a later leader epoch than the batch: see `Partition.isBehindCopy`.
 */
export function appendMirrored(partition: Partition, batch: Buffer): BatchRefusal | null {
  const { log, refusal, rules } = partition
  if (refusal !== null || !rules.isMirror) return refuse(refusal ?? 'NOT_LEADER_OR_FOLLOWER')
  const batchEpoch = batchLeaderEpoch(batch, 0)
  if (batchEpoch >= partition.leaderEpoch) {
    partition.needsEpochAbove(batchEpoch)
    return refuse('UNKNOWN_LEADER_EPOCH')
  }
  const baseOffset = batchBaseOffset(batch, 0)
  const isBehindAll = baseOffset >= log.logEndOffset && batchLastOffset(batch, 0) >= baseOffset
  if (!isBehindAll) return refuse('CORRUPT_MESSAGE')
  unlessFailing(() => log.appendAsFollower(batch, 0))
  return replicate(partition, batch, baseOffset)
}

/** Aborts the transactions that are open in the mirror, and ends the copy: the records of this cluster come next. */
export function endMirror(partition: Partition, timestampMs: number): BatchRefusal | null {
  const { log, refusal, rules, topicId, leaderEpoch } = partition
  if (refusal !== null || !rules.isMirror) return refuse(refusal ?? 'NOT_LEADER_OR_FOLLOWER')
  const open = unlessFailing(() => log.producers.described().filter((one) => one.currentTxnFirstOffset >= 0))
  if (open === null) return refuse('KAFKA_STORAGE_ERROR')
  const markers = open.map(({ producerId, producerEpoch, coordinatorEpoch }) =>
    buildEndTransactionBatch({ commit: false, producerId, producerEpoch, coordinatorEpoch, timestampMs }),
  )
  for (const batch of [...markers, buildMirrorEndBatch({ topicId, timestampMs })]) {
    const baseOffset = unlessFailing(() => log.append(batch, 0, { leaderEpoch, appendTimeMs: timestampMs }))
    const failure = baseOffset === null ? refuse('KAFKA_STORAGE_ERROR') : replicate(partition, batch, baseOffset)
    if (failure !== null) return failure
  }
  return null
}

/** The leader syncs and commits a batch that was just appended. The link watches the high watermark itself. */
function replicate({ log, leaderRole }: Partition, buffer: Buffer, baseOffset: number): BatchRefusal | null {
  if (log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
  void leaderRole!.appended({ buffer, at: 0, end: buffer.length, acks: 'internal', timeoutMs: 0 }, baseOffset)
  return null
}
