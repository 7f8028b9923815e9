/**
 * Fetches the start or end offsets of partitions from their leaders.
 *
 * The log end is the highest among the replicas that can win a clean election. Until a follower has fetched from a new
 * leader, it may have records that this leader lacks, and the next election would commit them. All replicas must
 * respond in the same leader epoch, in which they get records only from the leader.
 */

import { type MetadataImage, NO_LEADER, type PartitionImage, type Uuid } from '@ottla/metadata'
import { type ErrorName, errorName } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import type { Partition } from '../../partition/partition.ts'
import type { BrokerConnections } from './broker-connections.ts'

export interface LeaderOffsetsOptions {
  readonly brokerId: number
  readonly partitions: { find(topicId: Uuid, index: number): Partition | undefined }
  readonly lines: Pick<BrokerConnections, 'send'>
  readonly image: () => MetadataImage
}

/** The offset, or the error that explains why it is unknown. */
export type LeaderOffset = number | ErrorName

interface PartitionCheck {
  /** One of the special timestamps of ListOffsets. */
  readonly timestamp: number
  /** Whether to include all records, not only those visible to consumers. */
  readonly isReplica: boolean
  readonly own: (partition: Partition) => number
}

const QUERIES = {
  'high watermark': { timestamp: -1, isReplica: false, own: ({ highWatermark }) => highWatermark },
  'log end': { timestamp: -1, isReplica: true, own: ({ logEndOffset }) => logEndOffset },
  'local start': { timestamp: -4, isReplica: true, own: ({ log }) => log.logStartOffset },
} as const satisfies { readonly [name: string]: PartitionCheck }

const CONSUMER = -1
/** The replica id with which ListOffsets may query a follower. */
const DEBUG_REPLICA = -2
const UNAVAILABLE = 'LEADER_NOT_AVAILABLE'

/** One replica to query. */
interface Target {
  readonly topicId: Uuid
  readonly name: string
  readonly state: PartitionImage
  readonly brokerId: number
  offset: LeaderOffset
}

export class LeaderOffsets {
  readonly #options: LeaderOffsetsOptions

  constructor(options: LeaderOffsetsOptions) {
    this.#options = options
  }

  /** Returns the offsets by topic id and partition. */
  async of(
    topicPartitions: ReadonlyMap<Uuid, Iterable<number>>,
    which: keyof typeof QUERIES,
  ): Promise<(topicId: Uuid, index: number) => LeaderOffset> {
    const { topicsById } = this.#options.image()
    const targets: Target[] = []
    for (const [topicId, indexes] of topicPartitions) {
      const topic = topicsById.get(topicId)
      for (const index of indexes) {
        const state = topic?.partitions[index]
        if (state === undefined || state.leader === NO_LEADER) continue
        for (const brokerId of which === 'log end' ? electableReplicas(state) : [state.leader])
          targets.push({ topicId, name: topic!.name, state, brokerId, offset: UNAVAILABLE })
      }
    }
    const requests = Map.groupBy(targets, (target) => `${target.brokerId} ${isLeader(target)}`)
    await Promise.all(Array.from(requests.values(), (group) => this.#query(group, QUERIES[which])))
    const byPartition = Map.groupBy(targets, ({ topicId, state }) => `${topicId} ${state.index}`)
    return (topicId, index) => highestOffset(byPartition.get(`${topicId} ${index}`) ?? [])
  }

  /** Sets the offsets of the targets, which have the same broker and role. */
  async #query(targets: readonly Target[], query: PartitionCheck): Promise<void> {
    if (targets[0]!.brokerId !== this.#options.brokerId) return await this.#request(targets, query)
    for (const target of targets) target.offset = this.#ownOffset(target, query)
  }

  #ownOffset(target: Target, { isReplica, own }: PartitionCheck): LeaderOffset {
    const partition = this.#options.partitions.find(target.topicId, target.state.index)
    if (partition === undefined || partition.isLeader !== isLeader(target) || partition.recovery.isActive)
      return UNAVAILABLE
    // An unfinished truncation may be undone by a crash.
    const isSettled = !isReplica || (partition.log.isUsable && partition.leaderEpoch === target.state.leaderEpoch)
    return isSettled ? own(partition) : UNAVAILABLE
  }

  async #request(targets: readonly Target[], { timestamp, isReplica }: PartitionCheck): Promise<void> {
    const { lines, brokerId } = this.#options
    const byTopic = [...Map.groupBy(targets, ({ topicId }) => topicId).values()]
    const topics = byTopic.map((ofTopic) => ({
      name: ofTopic[0]!.name,
      // A broker that has not applied its re-election yet would return the offset from its earlier leader epoch, in
      // which its log was shorter.
      partitions: ofTopic.map(({ state }) => ({
        partitionIndex: state.index,
        timestamp,
        currentLeaderEpoch: isReplica ? state.leaderEpoch : -1,
      })),
    }))
    const replicaId = !isLeader(targets[0]!) ? DEBUG_REPLICA : isReplica ? brokerId : CONSUMER
    const response = await lines.send(targets[0]!.brokerId, ListOffsets, { replicaId, topics }).catch(() => null)
    for (const [at, { partitions }] of (response?.topics ?? []).entries()) {
      const results = new Map(partitions.map((result) => [result.partitionIndex, result]))
      for (const target of byTopic[at]!) {
        const result = results.get(target.state.index)
        if (result !== undefined) target.offset = result.errorCode === 0 ? result.offset : errorName(result.errorCode)
      }
    }
  }
}

function electableReplicas({ isr, elr = [], lastKnownElr = [] }: PartitionImage): readonly number[] {
  return [...isr, ...elr, ...lastKnownElr]
}

function isLeader({ state, brokerId }: Target): boolean {
  return state.leader === brokerId
}

/** The result is unknown unless each replica has responded. */
function highestOffset(targets: readonly Target[]): LeaderOffset {
  if (targets.length === 0) return UNAVAILABLE
  const offsets = targets.map(({ offset }) => offset)
  return offsets.find((offset) => typeof offset === 'string') ?? Math.max(...(offsets as number[]))
}
