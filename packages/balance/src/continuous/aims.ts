/**
 * The plans of the continuous balancer, one for each of its aims after healing. They are pure functions on the steps of
 * the planner.
 */
import type { LogDirectory } from '@ottla/client/admin'
import { type ClusterState, keyOf } from '../cluster-state.ts'
import { evenTrafficByCopies, evenTrafficByLeaders } from '../even-traffic.ts'
import { withAdded } from '../moves.ts'
import { Placement } from '../placement.ts'
import { even, type Move, movesOf } from '../plan.ts'
import { evenLeaders } from '../preferred-leaders.ts'
import { cordonedBrokers, NO_CAPACITY, RESERVE_SHARE, replicaLimitOf } from '../snapshot.ts'
import { BYTES_LIMIT, COUNT_LIMIT, countBounds, isWithin } from '../tolerances.ts'
import type { Unevenness } from '../unevenness.ts'
import type { ReasonedMove } from './status.ts'

/**
 * Only the replicas of a failed broker may fill a disk beyond this share, or beyond the cluster's mean if that is
 * higher.
 */
const DISK_CEILING = 0.8
/** A disk is relieved if it is this far above the ceiling. The distance keeps replicas from moving back and forth. */
const DISK_MARGIN = 0.05

/** Copies for traffic must lower the overload by this fraction of the mean load, which is more than its daily noise. */
const OVERLOAD_GAIN_MIN = 0.05

const LEADERSHIP = 'evens out traffic and leaders'

export interface Repair {
  readonly moves: readonly ReasonedMove[]
  /** What cannot be repaired, or null. */
  readonly obstacle: string | null
}

export function spread(state: ClusterState): ReasonedMove[] {
  return planned(state, 'spreads the replicas over hosts and racks', (placement) => placement.spread())
}

/** Returns the share of a disk up to which the aims after healing may fill it. */
export function diskCeiling(directories: readonly LogDirectory[]): number {
  const shares = directories.filter(hasSize).map(usedShare)
  const mean = shares.reduce((sum, share) => sum + share, 0) / Math.max(1, shares.length)
  return Math.max(DISK_CEILING, mean + DISK_MARGIN / 2)
}

/** Lowers the brokers' free space to what is left below the ceiling. */
export function belowCeiling(state: ClusterState, directories: readonly LogDirectory[]): ClusterState {
  const kept = Math.max(0, 1 - RESERVE_SHARE - diskCeiling(directories))
  const brokers = state.brokers.map((broker) => {
    if (broker.freeBytes === undefined || broker.freeBytes < 0) return broker
    const own = directories.filter((one) => one.nodeId === broker.id && hasSize(one))
    const totalBytes = own.reduce((sum, one) => sum + one.totalBytes, 0)
    const freeBytes = Math.max(0, broker.freeBytes - kept * totalBytes)
    const { replicaBytesMax = freeBytes } = replicaLimitOf(own, RESERVE_SHARE + kept)
    return {
      ...broker,
      freeBytes,
      replicaBytesMax: Math.min(replicaBytesMax, broker.replicaBytesMax ?? replicaBytesMax),
    }
  })
  return { ...state, brokers }
}

/**
 * Moves replicas out of the directories that are filling up, largest first, until they are back at the ceiling. A
 * replica may have left the ISR for lack of space, and still moves. The other replicas must be in sync, or the move
 * would not end.
 */
export function relieve(state: ClusterState, directories: readonly LogDirectory[], ceiling: number): Repair {
  const full = directories.filter((one) => hasSize(one) && usedShare(one) > ceiling + DISK_MARGIN)
  if (full.length === 0) return { moves: [], obstacle: null }
  const placement = new Placement(state)
  const reasons = new Map<string, string>()
  let obstacle: string | null = null
  for (const directory of full) {
    const { nodeId, path, totalBytes, replicas } = directory
    const { disk } = state.brokers.find(({ id }) => id === nodeId) ?? {}
    const sharers = disk === undefined ? 1 : state.brokers.filter((broker) => broker.disk === disk).length
    const fullness = `${path} of broker ${nodeId} is ${Math.round(100 * usedShare(directory))}% full`
    const stored = new Set(replicas.map(keyOf))
    const count = reasons.size
    let excessBytes = ((usedShare(directory) - ceiling) * totalBytes) / sharers
    for (const index of [...placement.heldBy(nodeId)]) {
      const partition = state.partitions[index]!
      if (excessBytes <= 0 || partition.bytes === 0) break
      if (partition.lagging?.some((id) => id !== nodeId) === true) continue
      if (!stored.has(keyOf(partition)) || !placement.relieve(index, nodeId)) continue
      excessBytes -= partition.bytes
      reasons.set(keyOf(partition), fullness)
    }
    if (reasons.size === count)
      obstacle = `${fullness}, and no other broker can take its replicas: add a broker, or lower the retention`
  }
  return { moves: movesOf(state, placement).map((move) => ({ ...move, reason: reasons.get(keyOf(move))! })), obstacle }
}

/** Leaves out the drained brokers, which would lower the means of bytes, leaders and traffic. */
export function withoutDrained(state: ClusterState): ClusterState {
  const holders = new Set(state.partitions.flatMap(({ replicas }) => replicas))
  return {
    ...state,
    brokers: state.brokers.filter(({ id, freeBytes }) => freeBytes !== NO_CAPACITY || holders.has(id)),
  }
}

/** Only reorders replicas. */
export function evenLeadership(state: ClusterState): ReasonedMove[] {
  return planned(state, LEADERSHIP, (placement) => {
    evenTrafficByLeaders(placement)
    evenLeaders(placement)
  })
}

/** Copies replicas to even out bytes, replicas and leaders. Each move names the measure that it serves. */
export function evenPlacement(state: ClusterState, uneven: Unevenness): ReasonedMove[] {
  const placement = new Placement(state)
  even(placement, {
    bytesTrigger: uneven.bytes === null ? Infinity : BYTES_LIMIT,
    isThorough: false,
    mayCopyForLeaders: needsCopiesForLeaders(state),
  })
  const purposes = new Map(state.partitions.map((one, index) => [keyOf(one), placement.purposeOf(index)]))
  const reasonOf = (move: Move): string => {
    if (!isCopy(move)) return LEADERSHIP
    const { goal, makesRoom = false } = purposes.get(keyOf(move))!
    const why = uneven[goal] === null ? '' : `: ${uneven[goal]}`
    return `${makesRoom ? 'makes room for a move that evens' : 'evens'} out ${goal}${why}`
  }
  const moves = movesOf(state, placement)
  return moves.some(isCopy) ? interleaved(moves).map((move) => ({ ...move, reason: reasonOf(move) })) : []
}

/**
 * Copies replicas off the brokers that stay overloaded however the leaders are chosen. The leaders change by the hour, and
 * each choice would suggest other copies. So the plan starts from a fixed choice, and must lower the overload of that.
 */
export function evenTraffic(state: ClusterState): ReasonedMove[] {
  const current = withEvenTraffic(state).loads.overload
  if (current < OVERLOAD_GAIN_MIN) return []
  const placement = withEvenTraffic(withFixedLeaders(state))
  const before = Math.min(current, placement.loads.overload)
  evenTrafficByCopies(placement)
  const partitions = state.partitions.map((one, index) => ({ ...one, replicas: placement.replicasOf(index) }))
  const after = withEvenTraffic(withFixedLeaders({ ...state, partitions })).loads.overload
  if (before - after < OVERLOAD_GAIN_MIN) return []
  const reason = 'evens out traffic, for which a change of leaders is not enough'
  return movesOf(state, placement)
    .filter(isCopy)
    .map((move) => ({ ...move, reason }))
}

/** Leaders that are uneven only for the sake of the current traffic are not worth a copy. */
function needsCopiesForLeaders(state: ClusterState): boolean {
  const placement = new Placement({ ...state, partitions: state.partitions.map(({ traffic: _, ...one }) => one) })
  evenLeaders(placement)
  const limits = countBounds(placement.meanOf('leaders'), COUNT_LIMIT)
  return placement.brokers.some((id) => !isWithin(placement.amountOn(id, 'leaders'), limits))
}

function withEvenTraffic(state: ClusterState): Placement {
  const placement = new Placement(state)
  evenTrafficByLeaders(placement)
  return placement
}

/** Orders the replicas regardless of their current order. Cordoned brokers come last, because they get no leadership. */
function withFixedLeaders(state: ClusterState): ClusterState {
  const cordoned = cordonedBrokers(state)
  const partitions = state.partitions.map((one, index) => {
    if (one.isMoving) return one
    const open = one.replicas.filter((id) => !cordoned.includes(id)).sort((a, b) => a - b)
    const rotated = open.map((_, at) => open[(index + at) % open.length]!)
    return { ...one, replicas: [...rotated, ...one.replicas.filter((id) => cordoned.includes(id))] }
  })
  return { ...state, partitions }
}

/**
 * Orders the moves so that all topics advance at the same pace. A long plan is replaced before its end, and the next one is
 * empty once the bytes are within their limit. A topic that had come last would then have had no move.
 */
function interleaved(moves: readonly Move[]): Move[] {
  return [...Map.groupBy(moves, (move) => `${isCopy(move)} ${move.topic}`).values()]
    .flatMap((own) => own.map((move, at) => ({ move, progress: at / own.length })))
    .sort((a, b) => a.progress - b.progress)
    .map(({ move }) => move)
}

function isCopy(move: Move): boolean {
  return withAdded(move).adding.length > 0
}

function planned(state: ClusterState, reason: string, steps: (placement: Placement) => void): ReasonedMove[] {
  const placement = new Placement(state)
  steps(placement)
  return movesOf(state, placement).map((move) => ({ ...move, reason }))
}

function hasSize({ error, totalBytes, usableBytes }: LogDirectory): boolean {
  return error === null && totalBytes > 0 && usableBytes >= 0
}

function usedShare({ totalBytes, usableBytes }: LogDirectory): number {
  return 1 - usableBytes / totalBytes
}
