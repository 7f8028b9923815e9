/** Finds what a plan leaves out, so that no tool calls the brokers balanced merely because it has no moves. */
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { checkPermissions } from '@ottla/insight/access'
import { type BalancedBroker, type ClusterState, isRunning, keyOf } from './cluster-state.ts'
import { type Move, planBalance } from './plan.ts'
import { NO_CAPACITY, type Snapshot } from './snapshot.ts'

/**
 * Returns the brokers that would receive other replicas than in `moves` if their disks had room. Plans a second time
 * only if the moves leave some disk too full for the largest partition.
 */
export function brokersLackingRoom(
  state: ClusterState,
  { moves, drain }: { readonly moves: readonly Move[]; readonly drain: readonly number[] },
): number[] {
  const { brokers, partitions } = state
  // As in the planner, an empty replica needs one byte.
  const largestBytes = partitions.reduce((largest, { bytes }) => Math.max(largest, bytes), 1)
  const planned = arrivalsOf(moves)
  const isShort = (broker: BalancedBroker, arrivals: Arrivals, moreBytes: number): boolean => {
    const { id, disk, freeBytes = Infinity, replicaBytesMax = Infinity } = broker
    const sharers = brokers.filter((one) => one.id === id || (disk !== undefined && one.disk === disk))
    const sizes = sharers.flatMap((one) => [...(arrivals.get(one.id)?.values() ?? [])])
    const neededBytes = sizes.reduce((sum, bytes) => sum + Math.max(1, bytes), moreBytes)
    return freeBytes < neededBytes || replicaBytesMax < largestBytes
  }
  const open = brokers.filter(({ id, freeBytes }) => freeBytes !== NO_CAPACITY && !drain.includes(id))
  const tight = new Set(open.filter((broker) => isShort(broker, planned, largestBytes)))
  if (tight.size === 0) return []
  const roomy = brokers.map((broker) => (tight.has(broker) ? withoutLimits(broker) : broker))
  const wanted = arrivalsOf(planBalance({ ...state, brokers: roomy }, { drain }).moves)
  const isDenied = ({ id }: BalancedBroker): boolean =>
    [...(wanted.get(id)?.keys() ?? [])].some((key) => planned.get(id)?.has(key) !== true)
  return [...tight].filter((broker) => isDenied(broker) && isShort(broker, wanted, 0)).map(({ id }) => id)
}

/** The sizes of the replicas that each broker receives, by the key of their partition. */
type Arrivals = ReadonlyMap<number, ReadonlyMap<string, number>>

function arrivalsOf(moves: readonly Move[]): Arrivals {
  const arrivals = new Map<number, Map<string, number>>()
  for (const move of moves) {
    const added = move.to.filter((id) => !move.from.includes(id))
    for (const id of added)
      arrivals.set(id, (arrivals.get(id) ?? new Map()).set(keyOf(move), move.bytes / added.length))
  }
  return arrivals
}

function withoutLimits({
  freeBytes: _free,
  replicaBytesMax: _max,
  disk: _disk,
  ...rest
}: BalancedBroker): BalancedBroker {
  return rest
}

/** Counts the partitions without a replica on a running broker. Their size is unknown, and a plan counts it as 0. */
export function countUnsized(state: ClusterState): number {
  return state.partitions.filter(({ replicas }) => !replicas.some((id) => isRunning(state, id))).length
}

export interface HiddenPartition {
  readonly topic: string
  /** The running brokers that have a replica. */
  readonly brokers: readonly number[]
}

/**
 * Returns the partitions on the disks that a plan omits because the caller may not describe their topics. Those of
 * topics that were just created or deleted do not count.
 */
export async function hiddenPartitions(client: Client, { state, directories }: Snapshot): Promise<HiddenPartition[]> {
  const listed = new Set(state.partitions.map(({ topic }) => topic))
  const unlisted = directories.flatMap(({ nodeId, replicas }) =>
    replicas.filter(({ topic }) => !listed.has(topic)).map((replica) => ({ ...replica, nodeId })),
  )
  const names = [...new Set(unlisted.map(({ topic }) => topic))]
  const answers = await checkPermissions(
    client,
    names.map((resourceName) => ({ resourceType: 'topic', resourceName, operation: 'describe' })),
  )
  // A denied request would be in the audit trail, so only the topics without an answer are described.
  const described = await describeTopics(
    client,
    names.filter((_, at) => answers[at] === null),
  )
  const hidden = new Set([
    ...names.filter((_, at) => answers[at] === false),
    ...described.filter(({ error }) => error?.error === 'TOPIC_AUTHORIZATION_FAILED').map(({ name }) => name),
  ])
  const replicas = unlisted.filter(({ topic }) => hidden.has(topic))
  return Array.from(Map.groupBy(replicas, keyOf).values(), (own) => ({
    topic: own[0]!.topic,
    brokers: own.map(({ nodeId }) => nodeId),
  }))
}
