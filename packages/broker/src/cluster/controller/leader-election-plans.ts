/**
 * Pure functions that plan requested leader elections (ElectLeaders), periodic preferred leader elections, and
 * elections that compare the replicas' logs.
 */

import type { BrokerConfig } from '@ottla/config'
import {
  type ChangeSet,
  hasLeader,
  isEligible,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  type TopicImage,
  type Uuid,
} from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import type { ElectedPartition, ElectLeaders } from '../commands/controller-client.ts'
import { type LivenessOptions, mayRejoinSoon } from './liveness-plans.ts'
import { changePartition, type ElectionRules, lastKnownElrOf, possibleLeaders } from './partition-change.ts'
import { editPartitions, electionRules, PartitionChanges, type TopicRules } from './partition-writes.ts'
import type { Plan } from './plan.ts'
import type { ReplicaQuery } from './replica-log-queries.ts'
import {
  contenders,
  describeReplicas,
  type KnownReplicas,
  mostComplete,
  partitionKey,
  type ReplicaStates,
  recovered,
} from './replica-logs.ts'

type Election = ElectLeaders['election']
type RequestedPartitions = NonNullable<ElectLeaders['partitions']>

/**
 * The recovery mode, which determines the replica that may be elected after the replica logs are compared:
 * - `complete`: the best candidate, when all candidates have reported. A damaged partition compares all its replicas
 *   instead;
 * - `timeout`: the best candidate that has reported, because `unclean.recovery.timeout.ms` has passed;
 * - `unclean`: as `complete`, and otherwise the best of all live replicas.
 */
export type Recovery = 'complete' | 'timeout' | 'unclean'

/**
 * A pending election for a partition that is leaderless in this leader epoch. The leader is chosen by comparing replica
 * logs.
 */
export interface DueElection {
  readonly topicId: Uuid
  readonly topic: string
  readonly index: number
  readonly leaderEpoch: number
  /** Whether an unclean election is allowed now. */
  readonly isUnclean: boolean
  /** The replicas to compare whose brokers are unavailable. */
  readonly awaited: readonly number[]
  /** Whether the partition has a `damagedReplica`. */
  readonly isDamaged?: true
  /**
   * True if no candidate is left and unclean elections are disabled, so that only an operator can start the election.
   */
  readonly needsOperator?: true
}

/** What a leaderless partition is waiting for. */
export interface ElectionOutlook {
  readonly topic: string
  readonly partition: number
  /** The unavailable brokers that have, or may have, all committed records. */
  readonly awaited: readonly number[]
  /** The longest time until a leader is elected without these brokers, or -1 if none will be. */
  readonly dueInMs: number
}

interface ElectionOptions {
  readonly config: BrokerConfig
  /** The responses to `uncleanQueries`. */
  readonly known?: KnownReplicas
  /** The kind of recovery. Defaults to `unclean`. */
  readonly recovery?: Recovery
}

const NONE_KNOWN: KnownReplicas = new Map()

/**
 * Returns one outcome for each partition of the request, in order. A request for all partitions omits those that need
 * no election. As in Kafka, a preferred election of a leaderless partition chooses another replica if the preferred one
 * cannot lead, and an unclean election chooses a clean leader if there is one. Otherwise it chooses the most complete
 * replica, according to the responses to `uncleanQueries`.
 */
export function planElectLeaders(
  image: MetadataImage,
  { election, partitions }: ElectLeaders,
  { config, known = NONE_KNOWN, recovery = 'unclean' }: ElectionOptions,
): Plan<ElectedPartition[]> {
  const changes = new PartitionChanges(image)
  const rulesOf = electionRules(image, config)
  const elect = (topicName: string, index: number): Pick<ElectedPartition, 'error' | 'replicas'> => {
    const topic = image.topicsByName.get(topicName)
    const partition = topic && changes.get(topic.id, index)
    if (topic === undefined || partition === undefined) return { error: 'UNKNOWN_TOPIC_OR_PARTITION' }
    const isAsWanted = election === 'unclean' || partition.leader === partition.replicas[0]
    if (hasLeader(image, partition) && isAsWanted) return { error: 'ELECTION_NOT_NEEDED' }
    const states = known.get(partitionKey(topic.id, index))
    const { next, replicas } = electedBy(election, partition, { rules: rulesOf(topic), states, recovery })
    const logDescription = replicas === undefined ? {} : { replicas }
    if (next === partition || next.leader === NO_LEADER) return { error: NO_LEADER_ERRORS[election], ...logDescription }
    changes.set(topic.id, next)
    return { error: null, ...logDescription }
  }
  const requested = partitions ?? allPartitions(image)
  const all = requested.map(({ topic, index }) => ({ topic, index, ...elect(topic, index) }))
  const success = partitions === null ? all.filter(({ error }) => error !== 'ELECTION_NOT_NEEDED') : all
  return { sets: changes.sets(), success }
}

/**
 * Elects the preferred leader (the first replica) of every partition where it is eligible and not yet the leader. As in
 * Kafka with KRaft, there is no imbalance threshold.
 */
export function planBalanceLeaders(image: MetadataImage, config: BrokerConfig): ChangeSet[] {
  const rulesOf = electionRules(image, config)
  return editPartitions(image, (partition, topic: TopicImage) => {
    // `liveness-plans.ts` handles leaderless partitions.
    if (!hasLeader(image, partition) || partition.leader === partition.replicas[0]) return partition
    const next = changePartition(partition, { leader: 'preferred' }, rulesOf(topic))
    return next.leader === partition.replicas[0] ? next : partition
  })
}

/**
 * Returns the log queries that an unclean election must send to the live replicas of the given partitions, or of all
 * partitions if null. A partition that is listed twice gets only one query, because brokers reject duplicate
 * partitions.
 */
export function uncleanQueries(
  image: MetadataImage,
  partitions: RequestedPartitions | null,
  config: BrokerConfig,
): ReplicaQuery[] {
  const rulesOf = electionRules(image, config)
  const queries = new Map<PartitionImage, ReplicaQuery>()
  for (const { topic: name, index } of partitions ?? allPartitions(image)) {
    const topic = image.topicsByName.get(name)
    const partition = topic?.partitions[index]
    if (topic === undefined || partition === undefined || !needsUnclean(partition, rulesOf(topic))) continue
    const { leaderEpoch, replicas } = partition
    const brokerIds = replicas.filter((id) => isEligible(image, id))
    const brokerEpochs = brokerIds.map((id) => image.brokers.get(id)!.epoch)
    queries.set(partition, { topicId: topic.id, topic: name, index, leaderEpoch, brokerIds, brokerEpochs })
  }
  return [...queries.values()]
}

/**
 * Whether the responses to an earlier query are still valid. They become stale if a replica has come back online, if a
 * replica has restarted and may have lost records, or if the partition has had another leader in the meantime.
 */
export function isResponseValid(now: ReplicaQuery, earlier: ReplicaQuery): boolean {
  const isSameProcess = (id: number, i: number) =>
    earlier.brokerEpochs[earlier.brokerIds.indexOf(id)] === now.brokerEpochs[i]
  return earlier.leaderEpoch === now.leaderEpoch && now.brokerIds.every(isSameProcess)
}

/**
 * Returns the leaderless partitions that need a log comparison to elect a leader, because a live replica may have lost
 * records, no candidate is left, or `unclean.leader.election.enable` is set. After a cluster starts, an unclean
 * election waits for replicas whose brokers may still rejoin.
 */
export function dueElections(image: MetadataImage, options: LivenessOptions): DueElection[] {
  const rulesOf = electionRules(image, options.config)
  return [...image.topicsByName.values()].flatMap((topic) => {
    const leaderless = topic.partitions.filter((partition) => !hasLeader(image, partition))
    return leaderless.flatMap((partition) => {
      const rules = rulesOf(topic)
      const { index, leaderEpoch, replicas } = partition
      if (partition.damagedReplica !== undefined)
        return needsUnclean(partition, rules) && requiredReplicas(partition, rules).every(rules.isEligible)
          ? [dueOfDamaged(topic, partition, rules)]
          : []
      const isUnclean = rules.allowsUnclean && !replicas.some((id) => mayRejoinSoon(image, id, options))
      const needsOperator = !rules.allowsUnclean && possibleLeaders(partition).length === 0
      const isDue = isUnclean || needsOperator || lastKnownElrOf(partition).some(rules.isEligible)
      if (!isDue || !needsUnclean(partition, rules)) return []
      const awaited = possibleLeaders(partition).filter((id) => !rules.isEligible(id))
      return [
        {
          topicId: topic.id,
          topic: topic.name,
          index,
          leaderEpoch,
          isUnclean,
          awaited,
          ...(needsOperator && { needsOperator }),
        },
      ]
    })
  })
}

/**
 * Tells an operator whether each leaderless partition will get a leader by itself. `leftMs` returns how long a due
 * election still waits. Omits a partition that waits neither for a broker nor for the timeout: one that has lost all
 * its candidates, and one that is about to get a leader.
 */
export function electionOutlooks(
  image: MetadataImage,
  options: LivenessOptions,
  leftMs: (election: DueElection) => number,
): ElectionOutlook[] {
  const rulesOf = electionRules(image, options.config)
  const due = new Map(dueElections(image, options).map((one) => [partitionKey(one.topicId, one.index), one]))
  const outlookOf = (topic: TopicImage, partition: PartitionImage) => {
    const election = due.get(partitionKey(topic.id, partition.index))
    if (election?.needsOperator || election?.isUnclean) return null
    if (election !== undefined) return { awaited: election.awaited, dueInMs: leftMs(election) }
    const rules = rulesOf(topic)
    if (rules.allowsUnclean && partition.replicas.some(rules.isEligible)) return null
    const { damagedReplica } = partition
    const awaited = damagedReplica === undefined ? possibleLeaders(partition) : [damagedReplica]
    return awaited.length === 0 || awaited.some(rules.isEligible) ? null : { awaited, dueInMs: -1 }
  }
  return [...image.topicsByName.values()].flatMap((topic) =>
    topic.partitions.flatMap((partition) => {
      const outlook = hasLeader(image, partition) ? null : outlookOf(topic, partition)
      return outlook === null ? [] : [{ topic: topic.name, partition: partition.index, ...outlook }]
    }),
  )
}

function dueOfDamaged({ id, name }: TopicImage, partition: PartitionImage, rules: TopicRules): DueElection {
  const { index, leaderEpoch } = partition
  const awaited = comparedReplicas(partition, rules).filter((one) => !rules.isEligible(one))
  return { topicId: id, topic: name, index, leaderEpoch, isUnclean: false, awaited, isDamaged: true }
}

/**
 * The replicas whose logs a damaged partition waits for. Even a topic that allows unclean elections waits for its live
 * replicas, because the damaged log may be the most complete one, and is reopened only after its loss is recorded.
 */
function comparedReplicas({ replicas }: PartitionImage, rules: TopicRules): readonly number[] {
  return rules.allowsUnclean ? replicas.filter(rules.isEligible) : replicas
}

/**
 * The replicas that a damaged partition waits for even after the timeout. The other replicas were out of sync, so they
 * may lack far more records than the damaged one.
 */
function requiredReplicas({ replicas, damagedReplica }: PartitionImage, rules: TopicRules): readonly number[] {
  return rules.allowsUnclean ? [] : replicas.filter((id) => id === damagedReplica)
}

const NO_LEADER_ERRORS = {
  preferred: 'PREFERRED_LEADER_NOT_AVAILABLE',
  unclean: 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
} as const satisfies { readonly [E in Election]: ErrorName }

/** Whether the partition has a live replica, but none that can be elected cleanly. */
function needsUnclean(partition: PartitionImage, rules: ElectionRules): boolean {
  if (partition.leader !== NO_LEADER || !partition.replicas.some(rules.isEligible)) return false
  return changePartition(partition, {}, rules).leader === NO_LEADER
}

/**
 * The result includes a description of each replica's log (`replicas`) if the new leader may lack acknowledged records,
 * or if no leader was elected.
 */
function electedBy(
  election: Election,
  partition: PartitionImage,
  { rules, states, recovery }: { rules: TopicRules; states: ReplicaStates | undefined; recovery: Recovery },
): { next: PartitionImage; replicas?: string } {
  if (election === 'preferred') return { next: changePartition(partition, { leader: 'preferred' }, rules) }
  const clean = changePartition(partition, {}, rules)
  if (clean.leader !== NO_LEADER || states?.leaderEpoch !== partition.leaderEpoch) return { next: clean }
  const live = partition.replicas.filter(rules.isEligible)
  const best = recovered(partition, { live, states })
  if (best !== undefined && (best.isComplete || recovery === 'timeout')) {
    const next = changePartition(partition, { recoveredLeader: best.leader }, rules)
    return best.isComplete ? { next } : { next, replicas: describeReplicas(states, best.leader) }
  }
  const hasReported = (id: number): boolean => live.includes(id) && typeof states.states.get(id) === 'object'
  const isCompared = (recovery === 'timeout' ? requiredReplicas : comparedReplicas)(partition, rules).every(hasReported)
  const isUnclean = recovery === 'unclean' || (partition.damagedReplica !== undefined && isCompared)
  const uncleanLeader = isUnclean
    ? mostComplete({ ...partition, replicas: contenders(partition, { live, states }) }, states)
    : undefined
  const replicas = describeReplicas(states, uncleanLeader)
  if (uncleanLeader === undefined) return { next: partition, replicas }
  return { next: changePartition(partition, { uncleanLeader }, rules), replicas }
}

function allPartitions(image: MetadataImage): RequestedPartitions {
  return [...image.topicsByName.values()].flatMap(({ name, partitions }) =>
    partitions.map(({ index }) => ({ topic: name, index })),
  )
}
