/**
 * The next state of one partition when replicas are added, removed or fall behind: its in-sync set (ISR), its leader, its
 * eligible leader replicas (ELR, KIP-966) and last known ELR, its reassignment (KIP-455) and its epochs. Pure. `liveness-plans.ts`,
 * `isr-plans.ts` and `reassignment-plans.ts` build their plans with it.
 *
 * Invariants:
 * - A leader is in the ISR. A partition without a leader accepts no writes. The three sets share no member.
 * - A replica that leaves the ISR while fewer than `requiredInSync` stay in it joins the ELR. The high watermark does
 *   not move until enough replicas are back, so this replica has everything that was ever acknowledged.
 * - Only brokers with a session count as enough. After a crash of the whole cluster, the ISR still names brokers that are dead.
 * - A replica that may have lost records in a crash is in doubt: it moves to the last known ELR, for as long as it would have
 *   been in the ELR. It leads only after the logs were compared (`replica-logs.ts`), or if there is nothing to compare it with.
 * - The change that brings the last target replica of a reassignment into the ISR also ends the reassignment.
 * - When a broker stops being a replica, the leader epoch rises, so that its late requests are refused.
 */
import { assert } from '@ottla/base'
import { NO_LEADER, type PartitionImage, requiredInSync } from '@ottla/metadata'

export interface ElectionRules {
  /** Whether the broker may lead or be in sync: alive, not fenced, not being stopped. */
  readonly isEligible: (brokerId: number) => boolean
  /** False for an eligible broker while a new controller waits for its session. */
  readonly hasSession: (brokerId: number) => boolean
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
  /** Left out: as it is. */
  readonly assignment?: Assignment
  /** The new ISR; left out: as it is. */
  readonly isr?: readonly number[]
  /** Replicas whose data is gone. They leave all sets. */
  readonly lost?: readonly number[]
  /** Replicas that may lack acknowledged records. They leave the ISR and the ELR for the last known ELR. */
  readonly doubted?: readonly number[]
  /** `keep` the leader where it can stay, elect the `preferred` one where it can lead, or make a `renewed` epoch. */
  readonly leader?: 'keep' | 'preferred' | 'renewed'
  /** If no member of the ISR or the ELR can lead, this replica does, which the comparison of the logs has chosen. */
  readonly recoveredLeader?: number
  /** An unclean election: if no other replica can lead, this one does, although it may lack acknowledged records. */
  readonly uncleanLeader?: number
}

/**
 * A partition that has no record yet. While too few replicas are in sync for an acknowledged record, the others lack nothing, and may
 * lead later: the only live replica may lose its disk.
 */
export function createdPartition(index: number, replicas: readonly number[], rules: ElectionRules): PartitionImage {
  const isr = replicas.filter(rules.isEligible)
  const isBelowMinimum = isr.length < requiredInSync({ replicas }, rules.minInSyncReplicas)
  const elr = rules.usesElr && isBelowMinimum ? replicas.filter((id) => !isr.includes(id)) : []
  const leader = isr[0] ?? NO_LEADER
  assert(replicas.length > 0 && new Set(replicas).size === replicas.length, 'Each replica is on a different broker')
  return { index, replicas, isr, leader, leaderEpoch: 0, partitionEpoch: 0, ...(elr.length > 0 && { elr }) }
}

/** The partition after the change, or the same object where nothing changes. */
export function changePartition(before: PartitionImage, change: PartitionChange, rules: ElectionRules): PartitionImage {
  const { assignment, sets } = nextMembers(before, change, rules)
  const held = { ...before, replicas: assignment.replicas }
  const { leader, ...elected } = electLeader(held, sets, { change, rules })
  const { isr } = elected
  // From now on the high watermark moves without the replicas outside the ISR.
  const mayCommit = leader !== NO_LEADER && isEnough(isr, { ...held, addingReplicas: assignment.adding }, rules)
  const { elr, lastKnownElr } = mayCommit ? { elr: [], lastKnownElr: [] } : elected
  const isOneGone = before.replicas.some((id) => !assignment.replicas.includes(id))
  const isRenewed = (change.leader === 'renewed' || isOneGone) && leader !== NO_LEADER
  const isLeaderChanged = leader !== before.leader || isRenewed
  const isSameSets =
    sameSet(isr, before.isr) && sameSet(elr, elrOf(before)) && sameSet(lastKnownElr, lastKnownElrOf(before))
  if (!isLeaderChanged && isSameSets && isSameAssignment(assignment, assignmentOf(before))) return before
  assert(leader === NO_LEADER || isr.includes(leader), 'The leader is in the ISR')
  assert(
    isr.every((id) => assignment.replicas.includes(id)),
    'Each ISR member is a replica',
  )
  assert(!elr.some((id) => isr.includes(id)), 'No replica is in both the ISR and the ELR')
  return {
    index: before.index,
    replicas: assignment.replicas,
    isr,
    leader,
    leaderEpoch: before.leaderEpoch + (isLeaderChanged ? 1 : 0),
    partitionEpoch: before.partitionEpoch + 1,
    ...(elr.length > 0 && { elr }),
    ...(lastKnownElr.length > 0 && { lastKnownElr }),
    ...(assignment.adding.length > 0 && { addingReplicas: assignment.adding }),
    ...(assignment.removing.length > 0 && { removingReplicas: assignment.removing }),
  }
}

export function assignmentOf({ replicas, addingReplicas, removingReplicas }: PartitionImage): Assignment {
  return { replicas, adding: addingReplicas ?? [], removing: removingReplicas ?? [] }
}

/** The number of replicas; during a reassignment, of target replicas. */
export function replicationFactorOf(partition: PartitionImage): number {
  return staying(assignmentOf(partition)).length
}

/** The next replicas, ISR and ELR. Ends a reassignment that is complete. */
function nextMembers(
  before: PartitionImage,
  change: PartitionChange,
  rules: ElectionRules,
): { assignment: Assignment; sets: Sets } {
  const asked = change.assignment ?? assignmentOf(before)
  const sets = nextSets({ ...before, replicas: asked.replicas, addingReplicas: asked.adding }, change, rules)
  if (!isComplete(asked, sets.isr)) return { assignment: asked, sets }
  const replicas = staying(asked)
  const assignment = { replicas, adding: [], removing: [] }
  const after = { ...before, replicas, addingReplicas: [] }
  return { assignment, sets: nextSets(after, { ...change, isr: sets.isr }, rules) }
}

/** Whether all target replicas are in sync, also those that the partition had before. Only then may a replica be removed. */
function isComplete(assignment: Assignment, isr: readonly number[]): boolean {
  const { adding, removing } = assignment
  if (adding.length === 0 && removing.length === 0) return false
  return staying(assignment).every((id) => isr.includes(id))
}

/** Whether this ISR can commit records, so that the other replicas stop being candidates. Until then the leader commits nothing. */
function isEnough(isr: readonly number[], partition: PartitionImage, rules: ElectionRules): boolean {
  const live = isr.filter((id) => rules.isEligible(id) && rules.hasSession(id))
  return live.length >= (rules.usesElr ? requiredInSync(partition, rules.minInSyncReplicas) : 1)
}

function staying({ replicas, removing }: Assignment): readonly number[] {
  return replicas.filter((id) => !removing.includes(id))
}

export function elrOf(partition: PartitionImage): readonly number[] {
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
 * The same sets with a new partition epoch, which makes earlier requests of the leader out of date. One that is still on its way may
 * name a replica that is not complete any more.
 */
export function withoutEarlierRequests(partition: PartitionImage): PartitionImage {
  return { ...partition, partitionEpoch: partition.partitionEpoch + 1 }
}

interface Sets {
  readonly isr: readonly number[]
  readonly elr: readonly number[]
  readonly lastKnownElr: readonly number[]
}

function nextSets(before: PartitionImage, change: PartitionChange, rules: ElectionRules): Sets {
  const { lost = [], doubted = [] } = change
  const hasLog = (id: number): boolean => before.replicas.includes(id) && !lost.includes(id)
  const wanted = (change.isr ?? before.isr).filter((id) => hasLog(id) && !doubted.includes(id))
  if (isEnough(wanted, before, rules)) return { isr: wanted, elr: [], lastKnownElr: [] }
  const outside = [...lastKnownElrOf(before), ...elrOf(before)]
  // In the order in which they left, so the leader is the last.
  const inSync = before.isr.toSorted((a, b) => Number(a === before.leader) - Number(b === before.leader))
  const candidates = [...outside, ...inSync].filter((id) => hasLog(id) && !wanted.includes(id))
  const isInDoubt = (id: number): boolean => doubted.includes(id) || lastKnownElrOf(before).includes(id)
  const lastKnownElr = candidates.filter(isInDoubt)
  const elr = candidates.filter((id) => !isInDoubt(id))
  if (rules.usesElr) return { isr: wanted, elr, lastKnownElr }
  // Without the ELR feature, the last in-sync replica stays in the ISR in its place.
  return { isr: wanted.length > 0 ? wanted : elr.slice(-1), elr: [], lastKnownElr }
}

function electLeader(
  before: PartitionImage,
  sets: Sets,
  { change, rules }: { change: PartitionChange; rules: ElectionRules },
): Sets & { leader: number } {
  const { isr, elr } = sets
  const live = before.replicas.filter(rules.isEligible)
  const inSync = live.filter((id) => isr.includes(id))
  const preferred = before.replicas[0]!
  if (change.leader === 'preferred' && inSync.includes(preferred)) return { ...sets, leader: preferred }
  if (inSync.includes(before.leader)) return { ...sets, leader: before.leader }
  if (inSync.length > 0) return { ...sets, leader: inSync[0]! }
  const eligible = isr.length === 0 ? live.find((id) => elr.includes(id)) : undefined
  const alone = eligible ?? onlyChoice(sets, live) ?? live.find((id) => id === change.recoveredLeader)
  if (alone !== undefined) return leadsAlone(alone, sets)
  const unclean = live.find((id) => id === change.uncleanLeader)
  // The other sets are cleared: records that only their members have are given up, so none of them may lead later.
  if (unclean !== undefined) return { leader: unclean, isr: [unclean], elr: [], lastKnownElr: [] }
  return { ...sets, leader: NO_LEADER }
}

/** A replica in doubt that is the only candidate and the only live replica: there is no log to compare it with. */
function onlyChoice({ isr, elr, lastKnownElr }: Sets, live: readonly number[]): number | undefined {
  const isOnly = isr.length === 0 && elr.length === 0 && live.length === 1 && sameSet(lastKnownElr, live)
  return isOnly ? live[0] : undefined
}

function leadsAlone(leader: number, { elr, lastKnownElr }: Sets): Sets & { leader: number } {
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
