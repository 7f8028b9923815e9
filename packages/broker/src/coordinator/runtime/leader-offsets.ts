/** Fetches the start or end offsets of partitions from their leaders. */

import { type MetadataImage, NO_LEADER, type Uuid } from '@ottla/metadata'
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
    const { brokerId, partitions, image } = this.#options
    const query = QUERIES[which]
    const known = new Map<string, LeaderOffset>()
    const remote = new Map<number, { readonly topicId: Uuid; readonly index: number }[]>()
    for (const [topicId, indexes] of topicPartitions) {
      for (const index of indexes) {
        const leader = image().topicsById.get(topicId)?.partitions[index]?.leader ?? NO_LEADER
        const own = leader === brokerId ? partitions.find(topicId, index) : undefined
        if (own?.isLeader === true && !own.isRecovering) known.set(`${topicId} ${index}`, query.own(own))
        else if (leader !== NO_LEADER && leader !== brokerId) {
          const requested = remote.get(leader)
          if (requested === undefined) remote.set(leader, [{ topicId, index }])
          else requested.push({ topicId, index })
        }
      }
    }
    await Promise.all(Array.from(remote, ([leader, requested]) => this.#request(leader, query, requested, known)))
    return (topicId, index) => known.get(`${topicId} ${index}`) ?? 'LEADER_NOT_AVAILABLE'
  }

  async #request(
    leader: number,
    { timestamp, isReplica }: PartitionCheck,
    requested: readonly { readonly topicId: Uuid; readonly index: number }[],
    known: Map<string, LeaderOffset>,
  ): Promise<void> {
    const { lines, image, brokerId } = this.#options
    const { topicsById } = image()
    const byTopic = Map.groupBy(requested, ({ topicId }) => topicId)
    const topics = Array.from(byTopic, ([topicId, ofTopic]) => ({
      name: topicsById.get(topicId)?.name ?? '',
      partitions: ofTopic.map(({ index }) => {
        // A broker that has not applied its re-election yet would return the offset from its earlier leader epoch, in which its log was
        // shorter.
        const epoch = isReplica ? topicsById.get(topicId)?.partitions[index]?.leaderEpoch : undefined
        return { partitionIndex: index, timestamp, currentLeaderEpoch: epoch ?? -1 }
      }),
    }))
    const ids = [...byTopic.keys()]
    const replicaId = isReplica ? brokerId : -1
    const response = await lines.send(leader, ListOffsets, { replicaId, topics }).catch(() => null)
    for (const [at, { partitions }] of (response?.topics ?? []).entries()) {
      for (const { partitionIndex, errorCode, offset } of partitions) {
        known.set(`${ids[at]} ${partitionIndex}`, errorCode === 0 ? offset : errorName(errorCode))
      }
    }
  }
}
