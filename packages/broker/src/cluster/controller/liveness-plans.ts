/**
 * Pure functions that fence and unfence brokers according to their sessions, and change the leaders and ISRs of their
 * partitions.
 *
 * A plan depends only on the image, the settings, and the sessions that this process has seen. A new controller
 * therefore resumes at the same step, within one session timeout. A controller may safely fail between two commits,
 * because a dead broker is fenced before it is removed from its partitions, and a restarted broker is restored to its
 * partitions before it is unfenced.
 */

import { LayeredMap } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import {
  type BrokerRegistration,
  brokerDataKey,
  brokerKey,
  type ChangeSet,
  configDocumentKey,
  configKey,
  encodeBroker,
  isEligible,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  sessionKey,
  supportsKey,
  type Uuid,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { independentCount } from './broker-hosts.ts'
import { isCordoned } from './cordoned-brokers.ts'
import { hasImpairedDisks } from './demotions.ts'
import { returnCheck } from './displaced-logs.ts'
import { wantedReplicas } from './internal-topics.ts'
import { hasCuts } from './link-cuts.ts'
import { assignmentOf, changePartition, possibleLeaders } from './partition-change.ts'
import { editPartitions, editPartitionsInSlices, electionRules, type PartitionEdit } from './partition-writes.ts'
import { placeableBroker, spreadOverRacks } from './placement.ts'
import type { Plan } from './plan.ts'
import { planAutomaticMinimum } from './topic-defaults.ts'

/** The maximum number of partitions that an error message lists. */
const NAMED_MAX = 3

export interface LivenessOptions {
  readonly config: BrokerConfig
  /**
   * Whether a broker without a session is considered dead. A new controller waits for one session timeout, because the
   * whole cluster may have been restarted.
   */
  readonly isGraceOver: boolean
  /**
   * For each broker id, the incarnation that held the last session seen by this process. If that session has ended, the
   * broker is dead.
   */
  readonly seenSessions: ReadonlyMap<number, Uuid>
}

/**
 * Returns the next changes to commit, in order. The controller commits them and calls this function again, until it
 * returns no changes (`reconciler.ts`). For example, when a session ends, the first call fences the broker and the
 * second call elects new leaders. Each `yield` ends a slice of the work, which visits every partition of the cluster.
 */
export function* planLiveness(image: MetadataImage, options: LivenessOptions): Generator<void, ChangeSet[]> {
  for (const broker of image.brokers.values()) {
    if (!broker.fenced && isGone(image, broker, options)) return [fencing(broker, true)]
  }
  const changes = yield* editPartitionsInSlices(image, edit(image, options))
  // A broker must leave the ISR and ELR of partitions whose data it has lost before it is unfenced.
  if (changes.length > 0) return changes
  for (const broker of image.brokers.values()) {
    if (broker.fenced && isReady(image, broker)) return yield* planUnfence(image, broker, options)
  }
  const grown = planInternalReplicas(image, options)
  if (grown.length > 0) return grown
  const minimums: ChangeSet[] = []
  for (const topic of image.topicsById.values()) {
    const minimum = planAutomaticMinimum(topic, options.config)
    if (minimum === null) continue
    minimums.push(minimum)
    yield
  }
  return minimums
}

/**
 * Whether `planLiveness` may return changes for `image`, given that it returned none for `before`. This is true if
 * brokers, sessions or settings have changed. Settings matter because unclean.leader.election.enable may give a
 * partition a leader, and min.insync.replicas or the ELR feature level may clear its ELR. It is also true if a
 * leaderless partition has changed, because an election may then be due (`election-scheduler.ts`), or if a topic
 * has gained or lost its third replica.
 */
export function needsReconciling(before: MetadataImage, image: MetadataImage, config: BrokerConfig): boolean {
  const { brokers, sessions, features, configs, topicsById } = before
  if (image.brokers !== brokers || image.sessions !== sessions || image.features !== features) return true
  // The defaults of each broker can change those of all.
  if (image.supports !== before.supports) return true
  // A demotion also depends on the settings of its topic.
  if (hasImpairedDisks(image) && (image.offlineReplicas !== before.offlineReplicas || image.topicsById !== topicsById))
    return true
  // A cut may take a new partition from its leader, or give one to a replica that has just rejoined the ISR.
  if (hasCuts(image) && image.topicsById !== topicsById) return true
  // The settings of groups and other resources are irrelevant here.
  const ofBrokers = configKey('broker', '')
  if (LayeredMap.changedKeys(configs, image.configs).some((key) => key.startsWith(ofBrokers))) return true
  return LayeredMap.changedKeys(topicsById, image.topicsById).some((id) => {
    const known = topicsById.get(id)
    const topic = image.topicsById.get(id)
    if (topic === undefined) return false
    if (planAutomaticMinimum(topic, config) !== null) return true
    if (known?.configs === topic.configs) {
      return topic.partitions.some(
        ({ leader, partitionEpoch }, i) =>
          leader === NO_LEADER && known.partitions[i]?.partitionEpoch !== partitionEpoch,
      )
    }
    return !topic.partitions.every(isLedByIsrAlone)
  })
}

/**
 * Removes a broker permanently (UnregisterBroker). The request is rejected while the broker is live, because the broker
 * would immediately register again. It is also rejected if only this broker has all acknowledged records of a
 * partition, because a new broker with the same id would be assumed to have those records, regardless of what is on its
 * disk. The broker's dynamic settings are removed with it, so that such a new broker does not inherit a cordon or a
 * throttle.
 */
export function planUnregisterBroker(
  image: MetadataImage,
  brokerId: number,
  config: BrokerConfig,
): Plan<null> | ProtocolError {
  const broker = image.brokers.get(brokerId)
  if (broker === undefined) {
    return new ProtocolError('BROKER_ID_NOT_REGISTERED', `Broker ID ${brokerId} is not currently registered`)
  }
  if (!broker.fenced || image.sessions.has(brokerId)) {
    return new ProtocolError(
      'INVALID_REQUEST',
      `Cannot unregister broker ${brokerId}: it is still running. Stop it first.`,
    )
  }
  const rulesOf = electionRules(image, config)
  const lastReplicaOf: string[] = []
  const sets = editPartitions(image, (partition, topic) => {
    if (!possibleLeaders(partition).includes(brokerId)) return partition
    const next = changePartition(partition, { lost: [brokerId] }, rulesOf(topic))
    if (next.isr.includes(brokerId) || possibleLeaders(next).length === 0) {
      lastReplicaOf.push(`${topic.name}-${partition.index}`)
    }
    return next
  })
  if (lastReplicaOf.length > 0) {
    const named = `${lastReplicaOf.slice(0, NAMED_MAX).join(', ')}${lastReplicaOf.length > NAMED_MAX ? ' and others' : ''}`
    return new ProtocolError(
      'INVALID_REQUEST',
      `Cannot unregister broker ${brokerId}: no other broker has all records of ${named}. Restart the broker. If its disk is lost, start a broker with the same id and an empty disk, and follow the recovery instructions that it logs.`,
    )
  }
  const ifRevision = [
    { key: brokerKey(brokerId), revision: broker.revision },
    { key: sessionKey(brokerId), revision: 0 },
  ]
  const removal = {
    ifRevision,
    puts: [],
    deletes: [
      brokerKey(brokerId),
      supportsKey(brokerId),
      brokerDataKey(brokerId),
      configDocumentKey('broker', `${brokerId}`),
    ],
  }
  return { sets: [...sets, removal], success: null }
}

/**
 * Whether a broker is dead. No other code makes this decision. A broker that restarted before its session expired also
 * counts as dead, because the session belongs to its previous incarnation.
 */
function isGone(image: MetadataImage, broker: BrokerRegistration, options: LivenessOptions): boolean {
  const session = image.sessions.get(broker.id)
  if (session !== undefined) return session.incarnation !== broker.incarnation
  return options.isGraceOver || options.seenSessions.get(broker.id) === broker.incarnation
}

/**
 * Whether a broker that cannot lead now may rejoin soon, because the controller was only just elected or the broker is
 * being unfenced.
 */
export function mayRejoinSoon(image: MetadataImage, brokerId: number, options: LivenessOptions): boolean {
  const broker = image.brokers.get(brokerId)
  if (broker === undefined || isEligible(image, brokerId)) return false
  return image.sessions.has(brokerId) ? isReady(image, broker) : !isGone(image, broker, options)
}

function isReady(image: MetadataImage, broker: BrokerRegistration): boolean {
  const session = image.sessions.get(broker.id)
  return session !== undefined && session.incarnation === broker.incarnation && !session.stopping
}

/**
 * Unfences a broker that has come back online. First, the single-replica partitions that the broker still leads get a
 * new leader epoch, because the broker may have lost records that were not fsynced, and consumers detect such a
 * truncation only through the epoch (KIP-320).
 */
function* planUnfence(
  image: MetadataImage,
  broker: BrokerRegistration,
  { config }: LivenessOptions,
): Generator<void, ChangeSet[]> {
  const eligible = (id: number): boolean => id === broker.id || isEligible(image, id)
  const rulesOf = electionRules(image, config, eligible)
  const renewed = yield* editPartitionsInSlices(image, (partition, topic) => {
    const isLeader = partition.leader === broker.id
    if (!isLeader && partition.leader !== NO_LEADER) return partition
    return changePartition(partition, isLeader ? { leader: 'renewed' } : {}, rulesOf(topic))
  })
  return [...renewed, fencing(broker, false)]
}

/**
 * Internal topics are created with at most as many replicas as there were independent brokers. They gain replicas as
 * others join, up to the replication factor that a new topic would get now. The replicas are added through a
 * reassignment, so that the topics remain writable. A replica on an unregistered broker can never rejoin the ISR, so it
 * is replaced, or removed if there is no other broker.
 */
function planInternalReplicas(image: MetadataImage, { config }: LivenessOptions): ChangeSet[] {
  const eligible = [...image.brokers.keys()].filter((id) => isEligible(image, id) && !isCordoned(image, id))
  const brokers = eligible.toSorted((a, b) => a - b)
  const brokerCount = independentCount(image, brokers)
  const rulesOf = electionRules(image, config)
  const internal = [...image.topicsById.values()].filter((topic) => wantedReplicas(topic, config, 1) !== null)
  return editPartitions(
    image,
    (partition, topic) => {
      const { index } = partition
      const { adding, removing } = assignmentOf(partition)
      // Skip a partition that an operator is reassigning.
      if (removing.length > 0) return partition
      const replicas = partition.replicas.filter((id) => image.brokers.has(id))
      const missing = wantedReplicas(topic, config, brokerCount)! - replicas.length
      if (missing <= 0 && replicas.length === partition.replicas.length) return partition
      const others = brokers.filter((id) => !replicas.includes(id))
      const rotation = others.map((_, i) => others[(index + i) % others.length]!)
      const known = (ids: readonly number[]) => ids.flatMap((id) => placeableBroker(image, id) ?? [])
      const added = spreadOverRacks(known(rotation), { beside: known(replicas), count: missing })
      const next = [...replicas, ...added]
      const joiners = next.filter((id) => adding.includes(id) || added.includes(id))
      // Some of the new replicas replace replicas on unregistered brokers. They become full replicas immediately, so
      // that the number of replicas required to commit a record does not change.
      const replacing = joiners.length - (next.length - (partition.replicas.length - adding.length))
      const assignment = { replicas: next, adding: joiners.slice(replacing), removing }
      return changePartition(partition, { assignment }, rulesOf(topic))
    },
    internal.map(({ id }) => id),
  )
}

/**
 * Removes ineligible brokers from ISRs and leaderships, replaces leaders with impaired disks or cut links, and elects
 * leaders for leaderless partitions.
 */
function edit(image: MetadataImage, options: LivenessOptions): PartitionEdit {
  const rulesOf = electionRules(image, options.config)
  const eligible = new Set(image.brokers.keys().filter((id) => isEligible(image, id)))
  const brokers = [...image.brokers.values()]
  const withLosses = brokers.filter((broker) => broker.lostData)
  const doubted = brokers.filter((broker) => broker.stoppedUncleanly).map((broker) => broker.id)
  const rebooted = brokers.filter((broker) => broker.lostPageCache).map((broker) => broker.id)
  const hasReturned = returnCheck(image)
  const isAnyCut = hasCuts(image)
  return (partition, topic) => {
    if (isLedByIsrAlone(partition) && partition.isr.every((id) => eligible.has(id))) {
      const cannotWrite = image.sessions.get(partition.leader)?.cannotWrite === true
      const isImpaired = cannotWrite || isAnyCut || image.offlineReplicas.has(partition.leader)
      return isImpaired ? changePartition(partition, {}, rulesOf(topic)) : partition
    }
    const isr = partition.isr.filter((id) => eligible.has(id))
    const lost = withLosses.filter(({ intactLogs }) => intactLogs?.get(topic.id)?.has(partition.index) !== true)
    if (partition.replicas.length === 1) {
      const isStranded = possibleLeaders(partition).length === 0 && partition.damagedReplica === undefined
      if (isStranded && hasReturned(partition.replicas[0]!, topic.id, partition.index))
        return { ...partition, lastKnownElr: partition.replicas, partitionEpoch: partition.partitionEpoch + 1 }
      const isStale = lost.some(({ id, staleData }) => staleData && id === partition.replicas[0])
      if (isStale) return changePartition(partition, { lost: partition.replicas }, rulesOf(topic))
      // Otherwise a sole replica is elected. After a crash there is no log to compare it with, and its broker waits for
      // a missing directory itself (`partition/storage/missing-directories.ts`). Leave it as the leader while its
      // broker starts, to save a metadata write.
      const keepsLeader = mayRejoinSoon(image, partition.leader, options)
      return keepsLeader ? partition : changePartition(partition, { isr }, rulesOf(topic))
    }
    const next = changePartition(partition, { isr, lost: lost.map(({ id }) => id), doubted }, rulesOf(topic))
    // No other candidate can reveal whether a sole candidate has lost acknowledged records with its page cache.
    const candidates = possibleLeaders(next)
    const isDamaged = candidates.length === 1 && rebooted.includes(candidates[0]!) && rulesOf(topic).cachesWrites
    return isDamaged ? changePartition(next, { lost: candidates, damaged: candidates[0] }, rulesOf(topic)) : next
  }
}

/**
 * Returns false for a partition with leader candidates outside the ISR, because those candidates depend on the settings
 * and on whether brokers shut down cleanly.
 */
function isLedByIsrAlone({ leader, elr, lastKnownElr }: PartitionImage): boolean {
  return leader !== NO_LEADER && elr === undefined && lastKnownElr === undefined
}

/**
 * The change is conditional on the revision of the registration, because the broker may register again concurrently.
 */
function fencing(broker: BrokerRegistration, fenced: boolean): ChangeSet {
  const key = brokerKey(broker.id)
  const stoppedUncleanly = fenced && broker.stoppedUncleanly === true
  const value = encodeBroker({ ...broker, fenced, lostData: fenced && broker.lostData, stoppedUncleanly })
  return { ifRevision: [{ key, revision: broker.revision }], puts: [{ key, value }], deletes: [] }
}
