/**
 * Pure functions that compare the replica logs of a leaderless partition, and choose the leader (KIP-966).
 * `replica-log-queries.ts` queries the brokers.
 *
 * 1. Replicas with records rank first, ordered by the epoch of their last record and then by end offset. Epochs are
 *    compared only if all of these replicas report them. Records below the log start offset of any replica count as
 *    deleted, and are ignored.
 * 2. Replicas on live brokers that did not respond in time rank next, because they may have records.
 * 3. Replicas without records rank last, ordered by end offset.
 *
 * Ties are broken by fewer missing offsets, and then by the higher log start offset, which only a deletion raises. The
 * end counts first, because a follower truncates what its leader lacks there, but keeps what the leader lacks before it,
 * and mends the leader later. A replica whose log has failed cannot lead.
 */
import type { PartitionImage, Uuid } from '@ottla/metadata'
import { lastKnownElrOf, possibleLeaders } from './partition-change.ts'

export interface ReplicaLog {
  readonly startOffset: number
  readonly endOffset: number
  /** The leader epoch of the last record; null if it is not known. */
  readonly lastEpoch: number | null
  /** The number of offsets between the start and the end whose segments are missing. Default: 0. */
  readonly missingCount?: number
  /** Where its newest leader epochs begin, in ascending order, if it has several. */
  readonly epochs?: readonly { readonly epoch: number; readonly startOffset: number }[]
}

/** `silent`: the replica did not respond in time. `failed`: its log is offline after a disk error. */
export type ReplicaState = ReplicaLog | 'silent' | 'failed'

/** The responses that the replicas of one partition sent while the partition had no leader in this leader epoch. */
export interface ReplicaStates {
  readonly leaderEpoch: number
  /** The state of each replica, keyed by broker id. */
  readonly states: ReadonlyMap<number, ReplicaState>
}

/** The replica states of each partition, keyed by `partitionKey`. */
export type KnownReplicas = ReadonlyMap<string, ReplicaStates>

export function partitionKey(topicId: Uuid, index: number): string {
  return `${index}/${topicId}`
}

/**
 * Returns the leader for an unclean recovery, which is the best candidate that has reported its log. If no candidate
 * has reported, returns a live candidate that did not respond, so that the partition does not wait indefinitely, or
 * undefined if there is none. `isComplete` means that every candidate has reported. A crash can only shorten a log, so
 * if any candidate still has all committed records, the best candidate has them.
 *
 * A replica that is not a candidate wins only if its log provably extends the best candidate's log. A higher epoch does
 * not prove that, because it may belong to records that were never committed, at offsets where a later leader has
 * committed records of an older epoch.
 */
export function recovered(
  partition: PartitionImage,
  { live, states }: { readonly live: readonly number[]; readonly states: ReplicaStates },
): { readonly leader: number; readonly isComplete: boolean } | undefined {
  const logOf = (id: number): ReplicaLog | undefined => {
    const state = states.states.get(id)
    return live.includes(id) && typeof state === 'object' ? state : undefined
  }
  const bestOf = (ids: readonly number[]): number | undefined =>
    mostComplete({ ...partition, replicas: partition.replicas.filter((id) => ids.includes(id)) }, states)
  const candidates = possibleLeaders(partition)
  const reported = candidates.filter((id) => logOf(id) !== undefined)
  const best = bestOf(reported)
  if (best === undefined) {
    const unresponsive = bestOf(lastKnownElrOf(partition).filter((id) => live.includes(id)))
    return unresponsive === undefined ? undefined : { leader: unresponsive, isComplete: candidates.length === 1 }
  }
  const longer = live.filter((id) => continues(logOf(id), logOf(best)!))
  return { leader: bestOf(longer) ?? best, isComplete: reported.length === candidates.length }
}

/**
 * Whether `log` extends `shorter`. A single leader writes all records of an epoch, so if two logs have a record of the
 * same epoch at one offset, they are equal up to there.
 */
function continues(log: ReplicaLog | undefined, shorter: ReplicaLog): boolean {
  if (log === undefined || log.endOffset <= shorter.endOffset || log.startOffset < shorter.startOffset) return false
  const there = log.epochs?.findLast(({ startOffset }) => startOffset < shorter.endOffset)?.epoch
  return shorter.endOffset === 0 || (shorter.lastEpoch !== null && [log.lastEpoch, there].includes(shorter.lastEpoch))
}

/**
 * Returns the live replicas that may win an unclean election. A damaged replica ends within the committed records, so
 * only a longer log can have more of them, or one with the same last record. A higher epoch alone may belong to records
 * that were never committed.
 */
export function contenders(
  { damagedReplica = -1 }: PartitionImage,
  { live, states: { states } }: { readonly live: readonly number[]; readonly states: ReplicaStates },
): readonly number[] {
  const damaged = states.get(damagedReplica)
  if (typeof damaged !== 'object' || !live.includes(damagedReplica)) return live
  return live.filter((id) => {
    const state = states.get(id)
    if (id === damagedReplica || typeof state !== 'object') return id === damagedReplica
    const hasSameEnd = state.endOffset === damaged.endOffset && state.lastEpoch === damaged.lastEpoch
    return (
      state.endOffset > damaged.endOffset || (hasSameEnd && (state.missingCount ?? 0) < (damaged.missingCount ?? 0))
    )
  })
}

/**
 * Returns the leader for an unclean election; undefined if no replica can lead. If a broker came back online after the
 * replica logs were queried, its replica is treated as unresponsive.
 */
export function mostComplete(
  { replicas, addingReplicas = [] }: PartitionImage,
  known: ReplicaStates,
): number | undefined {
  const stateOf = (id: number): ReplicaState => known.states.get(id) ?? 'silent'
  const candidates = replicas.filter((id) => stateOf(id) !== 'failed')
  const rankOf = ranking(candidates.map(stateOf))
  // Break ties in favour of replicas that are not being added by a reassignment, and then in favour of the preferred
  // replica.
  const rotation = [
    ...candidates.filter((id) => !addingReplicas.includes(id)),
    ...candidates.filter((id) => addingReplicas.includes(id)),
  ]
  return rotation.toSorted((a, b) => compare(rankOf(stateOf(b)), rankOf(stateOf(a))))[0]
}

/** Describes the replicas' logs, so that the operator can see which records are lost. */
export function describeReplicas({ states }: ReplicaStates, elected?: number): string {
  return [...states]
    .toSorted(([a], [b]) => a - b)
    .map(([id, state]) => `broker ${id} ${id === elected ? '(elected) ' : ''}${describeState(state)}`)
    .join('; ')
}

function describeState(state: ReplicaState): string {
  if (state === 'silent') return 'did not respond'
  if (state === 'failed') return 'has an offline log'
  const { startOffset, endOffset, lastEpoch, missingCount = 0 } = state
  if (endOffset <= startOffset)
    return endOffset === 0 ? 'has no records' : `has no records, and ends at offset ${endOffset}`
  const epoch = lastEpoch === null ? '' : `, the last in leader epoch ${lastEpoch}`
  return `has offsets ${startOffset} to ${endOffset - 1}${missingCount > 0 ? ` except ${missingCount}` : ''}${epoch}`
}

/** Ranks are compared lexicographically. */
type Rank = readonly [kind: number, epoch: number, endOffset: number, wholeness: number, startOffset: number]

function ranking(states: readonly ReplicaState[]): (state: ReplicaState) => Rank {
  const logs = states.filter((state) => typeof state === 'object')
  const deletedBelow = Math.max(0, ...logs.map(({ startOffset }) => startOffset))
  const withRecords = logs.filter(({ endOffset }) => endOffset > deletedBelow)
  const areEpochsKnown = withRecords.every(({ lastEpoch }) => lastEpoch !== null)
  return (state) => {
    if (typeof state === 'string') return [1, 0, 0, 0, 0]
    const { startOffset, endOffset, lastEpoch, missingCount = 0 } = state
    if (!withRecords.includes(state)) return [0, 0, endOffset, 0, startOffset]
    return [2, areEpochsKnown ? lastEpoch! : 0, endOffset, -missingCount, startOffset]
  }
}

function compare(left: Rank, right: Rank): number {
  return left[0] - right[0] || left[1] - right[1] || left[2] - right[2] || left[3] - right[3] || left[4] - right[4]
}
