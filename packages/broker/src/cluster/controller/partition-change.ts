/**
 * Pure functions that compute the next state of one partition when replicas are added, are removed or fall behind. The
 * state consists of the ISR, the leader, the eligible leader replicas (ELR, KIP-966), the last known ELR, the
 * reassignment (KIP-455) and the epochs. `liveness-plans.ts`, `isr-plans.ts` and `reassignment-plans.ts` build their
 * plans with these functions.
 *
 * Invariants:
 * - A leader is in the ISR. A partition without a leader accepts no writes. The ISR, the ELR and the last known ELR are
 *   disjoint.
 * - A replica that leaves the ISR while fewer than `requiredInSync` members remain joins the ELR. The high watermark
 *   does not advance until enough replicas are back, so this replica has every acknowledged record.
 * - Only brokers with a session count toward that minimum, because the ISR still lists dead brokers after a crash of
 *   the whole cluster.
 * - A replica that may have lost records in a crash is "in doubt". It moves to the last known ELR, and stays there for
 *   as long as it would have stayed in the ELR. It leads only after the logs have been compared (`replica-logs.ts`), or
 *   if there is no log to compare it with.
 * - A replica that is known to have lost records is no candidate. If it was the last one, the next election is unclean.
 * - A broker that cannot write leads only if no live ISR member can. This changes the order of preference, never the
 *   candidates.
 * - So do a demotion (`demotions.ts`) and a cut link (`link-cuts.ts`).
 * - So does a stopping host: its other brokers are the last choice for a new leader.
 * - The change that adds the last target replica of a reassignment to the ISR also completes the reassignment.
 * - When a broker stops being a replica, the leader epoch is bumped, so that its stale requests are rejected.
 */
import { assert } from '@ottla/base'
import { NO_LEADER, type PartitionImage, requiredInSync } from '@ottla/metadata'

export interface ElectionRules {
  /** Whether the broker may lead or be in the ISR: it is alive, unfenced, and not shutting down. */
  readonly isEligible: (brokerId: number) => boolean
  /**
   * Whether the broker has a session. An eligible broker may have no session during a new controller's initial grace
   * period.
   */
  readonly hasSession: (brokerId: number) => boolean
  /** See `SessionImage.cannotWrite`. */
  readonly cannotWrite: (brokerId: number) => boolean
  /** See `isPassedOver` of `Demotions` and of `LinkCuts`. Absent if no disk is impaired and no link is cut. */
  readonly isPassedOver?: (brokerId: number, state: PartitionImage) => boolean
  /** Whether any broker of this broker's host is shutting down. */
  readonly isOnStoppingHost: (brokerId: number) => boolean
  /** The topic's `min.insync.replicas`. */
  readonly minInSyncReplicas: number
  /** Whether the feature eligible.leader.replicas.version is finalized. */
  readonly usesElr: boolean
}

/** The replicas of a partition, and how a reassignment changes them. */
export interface Assignment {
  /** See PartitionImage. */
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

export interface PartitionChange {
  /** The new assignment. If omitted, the assignment is unchanged. */
  readonly assignment?: Assignment
  /** The new ISR. If omitted, the ISR is unchanged. */
  readonly isr?: readonly number[]
  /** The replicas that have lost their data. They are removed from the ISR, the ELR and the last known ELR. */
  readonly lost?: readonly number[]
  /** The one of `lost` that still has some of its records. See `PartitionImage.damagedReplica`. */
  readonly damaged?: number | undefined
  /** Replicas that may lack acknowledged records. They move from the ISR and the ELR to the last known ELR. */
  readonly doubted?: readonly number[]
  /**
   * `keep` retains the leader if possible, `preferred` elects the preferred replica if it is eligible, and `renewed`
   * bumps the leader epoch.
   */
  readonly leader?: 'keep' | 'preferred' | 'renewed'
  /** The replica chosen by comparing the replica logs. It is elected if no member of the ISR or the ELR can lead. */
  readonly recoveredLeader?: number
  /**
   * The replica that an unclean election has chosen. It is elected if no other replica can lead, although it may lack
   * acknowledged records.
   */
  readonly uncleanLeader?: number
}

/**
 * Returns the state of a new, empty partition. While the ISR is too small to commit a record, the other replicas cannot
 * miss any committed record, so they remain electable. This matters if the only live replica loses its disk.
 */
export function createdPartition(index: number, replicas: readonly number[], rules: ElectionRules): PartitionImage {
  const isr = replicas.filter(rules.isEligible)
  const isBelowMinimum = isr.length < requiredInSync({ replicas }, rules.minInSyncReplicas)
  const elr = rules.usesElr && isBelowMinimum ? replicas.filter((id) => !isr.includes(id)) : []
  const leader = writableOrAll(isr, rules)[0] ?? NO_LEADER
  assert(
    replicas.length > 0 && new Set(replicas).size === replicas.length,
    'A partition must have at least one replica, and each replica must be on a different broker',
  )
  return { index, replicas, isr, leader, leaderEpoch: 0, partitionEpoch: 0, ...(elr.length > 0 && { elr }) }
}

/** Returns the partition after the change, or the same object if nothing changes. */
export function changePartition(before: PartitionImage, change: PartitionChange, rules: ElectionRules): PartitionImage {
  const { assignment, sets } = nextMembers(before, change, rules)
  const reassigned = {
    ...before,
    replicas: assignment.replicas,
    addingReplicas: assignment.adding,
    removingReplicas: assignment.removing,
  }
  const { leader, ...elected } = electLeader(reassigned, sets, { change, rules })
  const { isr } = elected
  // If records can be committed, the high watermark advances without the replicas outside the ISR.
  const mayCommit = leader !== NO_LEADER && hasEnoughInSync(isr, reassigned, rules)
  const { elr, lastKnownElr } = mayCommit ? { elr: [], lastKnownElr: [] } : elected
  const isReplicaRemoved = before.replicas.some((id) => !assignment.replicas.includes(id))
  const isRenewed = (change.leader === 'renewed' || isReplicaRemoved) && leader !== NO_LEADER
  const isLeaderChanged = leader !== before.leader || isRenewed
  const isSameSets =
    sameSet(isr, before.isr) && sameSet(elr, elrOf(before)) && sameSet(lastKnownElr, lastKnownElrOf(before))
  if (!isLeaderChanged && isSameSets && isSameAssignment(assignment, assignmentOf(before))) return before
  assert(leader === NO_LEADER || isr.includes(leader), 'The leader must be in the ISR')
  assert(
    isr.every((id) => assignment.replicas.includes(id)),
    'Each ISR member must be a replica',
  )
  assert(!elr.some((id) => isr.includes(id)), 'A replica must not be in both the ISR and the ELR')
  assert(
    !lastKnownElr.some((id) => [...isr, ...elr].includes(id)),
    'A replica in doubt must not be in the ISR or the ELR',
  )
  const electable = [...possibleLeaders(before), ...(change.isr ?? []), change.recoveredLeader, change.uncleanLeader]
  assert(
    leader === NO_LEADER || electable.includes(leader),
    'Only a log comparison may elect a replica that is no candidate',
  )
  assert(
    leader === NO_LEADER || writableOrAll(isr.filter(rules.isEligible), rules).includes(leader),
    'A broker that cannot write must not lead while another live ISR member can',
  )
  const hasNoCandidates = isr.length + elr.length + lastKnownElr.length === 0
  const damagedReplica = before.damagedReplica ?? possibleLeaders(before).find((id) => id === change.damaged)
  return {
    index: before.index,
    replicas: assignment.replicas,
    isr,
    leader,
    leaderEpoch: before.leaderEpoch + (isLeaderChanged ? 1 : 0),
    partitionEpoch: before.partitionEpoch + 1,
    ...(elr.length > 0 && { elr }),
    ...(lastKnownElr.length > 0 && { lastKnownElr }),
    ...(hasNoCandidates && damagedReplica !== undefined && { damagedReplica }),
    ...(assignment.adding.length > 0 && { addingReplicas: assignment.adding }),
    ...(assignment.removing.length > 0 && { removingReplicas: assignment.removing }),
  }
}

export function assignmentOf({ replicas, addingReplicas, removingReplicas }: PartitionImage): Assignment {
  return { replicas, adding: addingReplicas ?? [], removing: removingReplicas ?? [] }
}

/** Returns the number of replicas, or the number of target replicas during a reassignment. */
export function replicationFactorOf(partition: PartitionImage): number {
  return staying(assignmentOf(partition)).length
}

/** Returns the next replicas, ISR and ELR. Completes a reassignment whose target replicas are in sync. */
function nextMembers(
  before: PartitionImage,
  change: PartitionChange,
  rules: ElectionRules,
): { assignment: Assignment; sets: CandidateSets } {
  const requested = change.assignment ?? assignmentOf(before)
  const sets = nextSets({ ...before, replicas: requested.replicas, addingReplicas: requested.adding }, change, rules)
  if (!isComplete(requested, sets.isr)) return { assignment: requested, sets }
  const replicas = staying(requested)
  const assignment = { replicas, adding: [], removing: [] }
  const after = { ...before, replicas, addingReplicas: [] }
  return { assignment, sets: nextSets(after, { ...change, isr: sets.isr }, rules) }
}

/** Whether all target replicas are in sync, including the original ones. Only then may a replica be removed. */
function isComplete(assignment: Assignment, isr: readonly number[]): boolean {
  const { adding, removing } = assignment
  if (adding.length === 0 && removing.length === 0) return false
  return staying(assignment).every((id) => isr.includes(id))
}

/**
 * Whether this ISR is large enough to commit records, in which case the replicas outside the ISR stop being leader
 * candidates. With a smaller ISR, the leader commits nothing.
 */
function hasEnoughInSync(isr: readonly number[], partition: PartitionImage, rules: ElectionRules): boolean {
  const live = isr.filter((id) => rules.isEligible(id) && rules.hasSession(id))
  return live.length >= (rules.usesElr ? requiredInSync(partition, rules.minInSyncReplicas) : 1)
}

function staying({ replicas, removing }: Assignment): readonly number[] {
  return replicas.filter((id) => !removing.includes(id))
}

function elrOf(partition: PartitionImage): readonly number[] {
  return partition.elr ?? []
}

export function lastKnownElrOf(partition: PartitionImage): readonly number[] {
  return partition.lastKnownElr ?? []
}

/** The candidates for leadership: the replicas that have all committed records, or had them before a crash. */
export function possibleLeaders({ isr, elr = [], lastKnownElr = [] }: PartitionImage): readonly number[] {
  return [...isr, ...elr, ...lastKnownElr]
}

/**
 * Returns the replica that is elected first if the leader fails. An abandoned leader, whose metadata may be stale,
 * sends clients there: that replica either leads by now, or can redirect them. If it named no broker, some clients
 * would keep asking it until their retries are exhausted.
 */
export function likelySuccessor({ replicas, isr, leader }: PartitionImage): number {
  return replicas.find((id) => id !== leader && isr.includes(id)) ?? NO_LEADER
}

/**
 * Returns the partition with only its partition epoch bumped, which fences the leader's earlier requests. A request
 * that is still in flight may list a replica that has since lost records.
 */
export function withoutEarlierRequests(partition: PartitionImage): PartitionImage {
  return { ...partition, partitionEpoch: partition.partitionEpoch + 1 }
}

interface CandidateSets {
  readonly isr: readonly number[]
  readonly elr: readonly number[]
  readonly lastKnownElr: readonly number[]
}

function nextSets(before: PartitionImage, change: PartitionChange, rules: ElectionRules): CandidateSets {
  const { lost = [], doubted = [] } = change
  const hasLog = (id: number): boolean => before.replicas.includes(id) && !lost.includes(id)
  const wanted = (change.isr ?? before.isr).filter((id) => hasLog(id) && !doubted.includes(id))
  if (hasEnoughInSync(wanted, before, rules)) return { isr: wanted, elr: [], lastKnownElr: [] }
  const outside = [...lastKnownElrOf(before), ...elrOf(before)]
  // Sort the leader last, because it is the last replica to leave the ISR.
  const inSync = before.isr.toSorted((a, b) => Number(a === before.leader) - Number(b === before.leader))
  const candidates = [...outside, ...inSync].filter((id) => hasLog(id) && !wanted.includes(id))
  const isInDoubt = (id: number): boolean => doubted.includes(id) || lastKnownElrOf(before).includes(id)
  const lastKnownElr = candidates.filter(isInDoubt)
  const elr = candidates.filter((id) => !isInDoubt(id))
  if (rules.usesElr) return { isr: wanted, elr, lastKnownElr }
  // Without the ELR feature, the last in-sync replica stays in the ISR instead.
  return { isr: wanted.length > 0 ? wanted : elr.slice(-1), elr: [], lastKnownElr }
}

function electLeader(
  before: PartitionImage,
  sets: CandidateSets,
  { change, rules }: { change: PartitionChange; rules: ElectionRules },
): CandidateSets & { leader: number } {
  const { isr, elr } = sets
  const live = before.replicas.filter(rules.isEligible)
  const liveIsr = live.filter((id) => isr.includes(id))
  const writable = writableOrAll(liveIsr, rules)
  const undemoted = writable.filter((id) => rules.isPassedOver?.(id, { ...before, isr: liveIsr }) !== true)
  const inSync = undemoted.length > 0 ? undemoted : writable
  const preferred = before.replicas[0]!
  if (change.leader === 'preferred' && inSync.includes(preferred)) return { ...sets, leader: preferred }
  if (inSync.includes(before.leader)) return { ...sets, leader: before.leader }
  if (inSync.length > 0) return { ...sets, leader: inSync.find((id) => !rules.isOnStoppingHost(id)) ?? inSync[0]! }
  const eligible = isr.length === 0 ? live.find((id) => elr.includes(id)) : undefined
  const alone = eligible ?? soleCandidate(sets, live) ?? live.find((id) => id === change.recoveredLeader)
  if (alone !== undefined) return leadsAlone(alone, sets)
  const unclean = live.find((id) => id === change.uncleanLeader)
  // Clear the ELR and the last known ELR. Records that exist only on those replicas are now discarded, so they must not
  // be elected later.
  if (unclean !== undefined) return { leader: unclean, isr: [unclean], elr: [], lastKnownElr: [] }
  return { ...sets, leader: NO_LEADER }
}

/**
 * Returns the brokers that can write. If there are none, it returns all, because moving the leadership would gain
 * nothing.
 */
function writableOrAll(brokerIds: readonly number[], rules: ElectionRules): readonly number[] {
  const writable = brokerIds.filter((id) => !rules.cannotWrite(id))
  return writable.length > 0 ? writable : brokerIds
}

/**
 * Returns the last known ELR member if it is the only candidate and the only live replica, so that there are no logs to
 * compare.
 */
function soleCandidate({ isr, elr, lastKnownElr }: CandidateSets, live: readonly number[]): number | undefined {
  const isOnly = isr.length === 0 && elr.length === 0 && live.length === 1 && sameSet(lastKnownElr, live)
  return isOnly ? live[0] : undefined
}

function leadsAlone(leader: number, { elr, lastKnownElr }: CandidateSets): CandidateSets & { leader: number } {
  const isOther = (id: number): boolean => id !== leader
  return { leader, isr: [leader], elr: elr.filter(isOther), lastKnownElr: lastKnownElr.filter(isOther) }
}

function isSameAssignment(left: Assignment, right: Assignment): boolean {
  const isSameOrder = `${left.replicas}` === `${right.replicas}`
  return isSameOrder && sameSet(left.adding, right.adding) && sameSet(left.removing, right.removing)
}

function sameSet(left: readonly number[], right: readonly number[]): boolean {
  return left.length === right.length && left.every((id) => right.includes(id))
}
