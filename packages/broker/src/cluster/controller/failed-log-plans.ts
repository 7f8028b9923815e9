/**
 * Pure functions that remove a replica with a failed log from the ISR, and elect another leader. The replica rejoins
 * the ISR by fetching once its log is reopened. If no other replica can lead, the broker remains the leader but gets a
 * new leader epoch, because records that were not fsynced may be lost, and an offset must never refer to two different
 * records within one epoch.
 *
 * A replica whose files are lost is no longer electable, because its log will be empty. The broker creates the empty
 * log only after the controller has responded. The partition epoch is bumped even if the replica is not in the ISR, the
 * ELR or the last known ELR, because the leader may already have proposed adding it to the ISR.
 *
 * A log that was copied from another cluster contains that cluster's leader epochs. Its partition gets an epoch above
 * all of them, because replicas use the epochs of their records to find where their logs diverge.
 *
 * A leader that has moved its log to another log directory keeps its records, but has forgotten its pending ISR change.
 * A new leader epoch invalidates that change.
 */

import type { BrokerConfig } from '@ottla/config'
import { type MetadataImage, NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { Outcome } from '../commands/controller-client.ts'
import type { FailedLog, FailedLogs } from '../commands/partition-commands.ts'
import { changePartition, lastKnownElrOf, possibleLeaders, withoutEarlierRequests } from './partition-change.ts'
import { electionRules, PartitionChanges, type TopicRules } from './partition-writes.ts'
import type { Plan } from './plan.ts'

/**
 * The number of leader epochs to skip after a log is imported. The logs of other replicas may have been copied from
 * brokers that saw later epochs, and a new leader must not reuse those epochs.
 */
export const EPOCHS_SKIPPED = 1000
/** Record batches and requests store the leader epoch in 32 bits. */
const LEADER_EPOCH_MAX = 0x7fff_ffff

/** Plans the changes for a broker's report of failed logs. A stale or duplicate report changes nothing. */
export function planFailedLogs(
  image: MetadataImage,
  { brokerId, brokerEpoch, logs }: FailedLogs,
  config: BrokerConfig,
): Plan<Outcome<null>> {
  if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) {
    return { sets: [], success: new ProtocolError('STALE_BROKER_EPOCH') }
  }
  const changes = new PartitionChanges(image)
  const rulesOf = electionRules(image, config)
  for (const { topicId, index, ...log } of logs) {
    const topic = image.topicsById.get(topicId)
    const partition = changes.get(topicId, index)
    if (topic === undefined || partition === undefined) continue
    if (log.isCopied === true) {
      changes.set(topicId, aboveCopied(partition, { brokerId, ...log }))
      continue
    }
    if (partition.replicas.length === 1) continue
    const isDamaged = log.isLost === true && log.isDamaged === true
    changes.set(topicId, withoutLog(partition, { brokerId, ...log, isDamaged }, rulesOf(topic)))
  }
  return { sets: changes.sets(), success: null }
}

function aboveCopied(
  before: PartitionImage,
  { brokerId, failedEpoch }: { brokerId: number } & Pick<FailedLog, 'failedEpoch'>,
): PartitionImage {
  const leaderEpoch = failedEpoch + EPOCHS_SKIPPED
  const isDue = before.leader === brokerId && before.leaderEpoch <= failedEpoch && leaderEpoch <= LEADER_EPOCH_MAX
  return isDue ? { ...before, leaderEpoch, partitionEpoch: before.partitionEpoch + 1 } : before
}

/**
 * Returns the partition after `brokerId` has reported that its log has failed. The replica leaves the ISR. The hard
 * case is a leader that is the last ISR member, because the best copy of the records may be the log that has failed.
 *
 * For example, a partition has the replicas 1, 2 and 3, and `min.insync.replicas=2`. All three brokers are running.
 * Broker 1 leads in epoch 4, and its log fails. The first row that matches applies, and the new leader epoch is 5:
 *
 *     before                          after                                why
 *     ISR 1,2,3                       leader 2, ISR 2,3                    An ordinary failover.
 *     ISR 1, ELR 2,3                  leader 2, ELR 3, last known ELR 1    If the log of 2 fails too, 3 must lead next.
 *                                                                          In the ELR, 1 would be elected again.
 *     ISR 1, ELR 2                    leader 2, ELR 1                      2 has every committed record.
 *     ISR 1, the log is damaged       no leader, no candidate              Records are lost, so an operator decides.
 *     ISR 1, last known ELR 2         no leader, last known ELR 1,2        A comparison of the logs picks the leader.
 *     ISR 1, unclean election is on   no leader, no candidate              An unclean election picks the leader.
 *     ISR 1                           leader 1, ISR 1                      Nobody else can lead, so 1 reopens its log.
 *
 * In the last row, a repeated report of the failure in epoch 4 finds epoch 5, and changes nothing.
 */
function withoutLog(
  before: PartitionImage,
  {
    brokerId,
    failedEpoch,
    isLost = false,
    isDamaged,
    knownEpoch,
  }: { brokerId: number } & Pick<FailedLog, 'failedEpoch' | 'isLost' | 'isDamaged' | 'knownEpoch'>,
  rules: TopicRules,
): PartitionImage {
  const { isr, leader, leaderEpoch } = before
  // Ignore a stale report. If the files are still lost, the broker reports them again with the current epoch.
  if (isLost && leader === brokerId && (knownEpoch ?? leaderEpoch) < leaderEpoch) return before
  const lost = isLost ? [brokerId] : []
  const isInSync = leader === brokerId || isr.includes(brokerId)
  if (!isInSync && (!isLost || !before.replicas.includes(brokerId))) return before
  if (!isInSync && !possibleLeaders(before).includes(brokerId)) return withoutEarlierRequests(before)
  const isEligible = (id: number): boolean => id !== brokerId && rules.isEligible(id)
  const others = isr.filter((id) => id !== brokerId)
  // Leadership could alternate indefinitely between two ELR members with offline logs. If a third replica could lead
  // instead, remove the reporting replica from the ELR.
  const successors = (rules.allowsUnclean ? before.replicas : possibleLeaders(before)).filter(isEligible)
  const doubted = leader === brokerId && others.length === 0 && successors.length > 1 ? [brokerId] : []
  const damaged = isDamaged ? brokerId : undefined
  const after = changePartition(before, { isr: others, lost, damaged, doubted }, { ...rules, isEligible })
  if (after.leader !== NO_LEADER || leader !== brokerId) return after
  // The files of a log that was open in this process may be restored. If the log was never open, or is damaged, the
  // loss is permanent.
  if (isDamaged || (isLost && failedEpoch < 0)) return after
  // The log may still be offline in a later epoch than the one in which it failed, because the first report bumped the
  // epoch.
  const isLaterEpoch = failedEpoch >= 0 && leaderEpoch > (knownEpoch ?? failedEpoch)
  if (!isLaterEpoch && lastKnownElrOf(after).some(isEligible)) {
    // A live replica in the last known ELR may have all records, so the logs must be compared. The failed log is
    // included if it is reopened in time.
    return changePartition(before, { isr: others, lost, doubted: [brokerId] }, { ...rules, isEligible })
  }
  if (rules.allowsUnclean && !isLaterEpoch && before.replicas.some(isEligible)) {
    // This change triggers an unclean election, which also queries this replica, because its log may have been reopened
    // by then.
    return changePartition(before, { isr: others, lost: [brokerId] }, { ...rules, isEligible })
  }
  return leaderEpoch > failedEpoch ? before : changePartition(before, { leader: 'renewed' }, rules)
}
