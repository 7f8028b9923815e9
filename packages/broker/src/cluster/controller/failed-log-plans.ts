/**
 * Removes replicas whose log has failed from the in-sync sets, and elects other leaders. Pure. Such a replica joins again by
 * fetching, once its log is open again. If no other replica can lead, the broker stays the leader, in a new epoch: records
 * that were not synced may be lost, and in one epoch an offset must not stand for two records.
 *
 * A replica whose files are gone can be elected no more, because its log will be empty. It begins that log only after the answer. So
 * also a replica in no set gets a new partition epoch: its leader may have asked already for it to be in sync.
 *
 * A log that was copied from another cluster brings the leader epochs of that cluster. Its partition gets a later epoch than all of
 * them, because replicas find out by the epochs of their records where their logs differ.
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
 * The copies of other replicas may come from brokers that took part in later elections. A new leader must not use the epochs of these
 * elections again.
 */
export const EPOCHS_SKIPPED = 1000
/** Records and requests have 32 bits for it. */
const LEADER_EPOCH_MAX = 0x7fff_ffff

/** A late or repeated report changes nothing. */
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
    changes.set(topicId, withoutLog(partition, { brokerId, ...log }, rulesOf(topic)))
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

function withoutLog(
  before: PartitionImage,
  {
    brokerId,
    failedEpoch,
    isLost = false,
    knownEpoch,
  }: { brokerId: number } & Pick<FailedLog, 'failedEpoch' | 'isLost' | 'knownEpoch'>,
  rules: TopicRules,
): PartitionImage {
  const { isr, leader, leaderEpoch } = before
  // The broker tells it again, with this epoch, if it is still so.
  if (isLost && leader === brokerId && (knownEpoch ?? leaderEpoch) < leaderEpoch) return before
  const lost = isLost ? [brokerId] : []
  const isInSync = leader === brokerId || isr.includes(brokerId)
  if (!isInSync && (!isLost || !before.replicas.includes(brokerId))) return before
  if (!isInSync && !possibleLeaders(before).includes(brokerId)) return withoutEarlierRequests(before)
  const isEligible = (id: number): boolean => id !== brokerId && rules.isEligible(id)
  const others = isr.filter((id) => id !== brokerId)
  // Two ELR members with offline logs take turns as the leader. If that would starve a third replica, this one leaves the ELR.
  const successors = (rules.allowsUnclean ? before.replicas : possibleLeaders(before)).filter(isEligible)
  const doubted = leader === brokerId && others.length === 0 && successors.length > 1 ? [brokerId] : []
  const after = changePartition(before, { isr: others, lost, doubted }, { ...rules, isEligible })
  if (after.leader !== NO_LEADER || leader !== brokerId) return after
  // The files of a log that was open in this process may be restored. If the log was never open, its records are lost for good.
  if (isLost && failedEpoch < 0) return after
  // The log may still be offline in a later epoch than that of its failure: the first report has raised the epoch.
  const isLate = failedEpoch >= 0 && leaderEpoch > (knownEpoch ?? failedEpoch)
  if (!isLate && lastKnownElrOf(after).some(isEligible)) {
    // A live replica in doubt may have all records. The logs are compared, also this one if it is open again in time.
    return changePartition(before, { isr: others, lost, doubted: [brokerId] }, { ...rules, isEligible })
  }
  if (rules.allowsUnclean && !isLate && before.replicas.some(isEligible)) {
    // An unclean election follows. It asks this replica, too, whose log may be open again by then.
    return changePartition(before, { isr: others, lost: [brokerId] }, { ...rules, isEligible })
  }
  return leaderEpoch > failedEpoch ? before : changePartition(before, { leader: 'renewed' }, rules)
}
