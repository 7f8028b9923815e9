/**
 * Answers WriteTxnMarkers from coordinators: writes markers into partitions that this broker leads. For a partition of
 * `__consumer_offsets` the group coordinator appends the marker, and the offsets of the transaction count from then on.
 */
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol/errors.ts'
import type { MetadataImage, Uuid } from '../../metadata/image/metadata-image.ts'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { type GroupCoordinator, OFFSETS_TOPIC } from '../group/group-coordinator.ts'
import type { PartitionPlace } from './decisions.ts'
import type { MarkersRequest, MarkersResponse } from './marker-delivery.ts'

export interface MarkingParts {
  readonly image: () => MetadataImage
  readonly partitions: { find(topicId: Uuid, index: number): Partition | undefined }
  readonly groups: Pick<GroupCoordinator, 'endTransaction'>
}

/** The answers are in the order of the markers. All markers are appended before the function returns. */
export async function markPartitions(parts: MarkingParts, { markers }: MarkersRequest): Promise<MarkersResponse> {
  const waiting: Promise<unknown>[] = []
  const rows = markers.map((asked) => {
    const { producerId, producerEpoch: epoch, coordinatorEpoch, transactionResult, transactionVersion = 0 } = asked
    const outcome = transactionResult ? 'commit' : 'abort'
    const marker: TransactionMarker = { producerId, epoch, coordinatorEpoch, outcome, version: transactionVersion }
    const topics = asked.topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => {
        const row = { partitionIndex, errorCode: 0, hasNextBegun: false }
        const partition = partitionAt(parts, { topic: name, index: partitionIndex })
        const isNextOpen = partition?.transactions.isNextOpen(marker) === true
        const marked = mark(parts, partition, marker).catch((thrown: unknown) => {
          const error = forCoordinator(thrown)
          row.errorCode = errorCode(error)
          row.hasNextBegun = isNextOpen && error === 'INVALID_PRODUCER_EPOCH'
        })
        waiting.push(marked)
        return row
      }),
    }))
    return { producerId, topics }
  })
  await Promise.all(waiting)
  return { markers: rows }
}

function partitionAt({ image, partitions }: MarkingParts, { topic, index }: PartitionPlace): Partition | undefined {
  const topicId = image().topicsByName.get(topic)?.id
  return topicId === undefined ? undefined : partitions.find(topicId, index)
}

/**
 * Resolves when the marker is committed. The coordinator does not retry after INVALID_PRODUCER_EPOCH either, so that error waits until the
 * state that causes it is committed. The group coordinator does so for all its responses.
 */
async function mark(
  { groups }: MarkingParts,
  partition: Partition | undefined,
  asked: TransactionMarker,
): Promise<unknown> {
  if (partition === undefined) throw new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION')
  const marker = partition.transactions.marking(asked)
  if (partition.topicName === OFFSETS_TOPIC) return await groups.endTransaction(partition.index, marker)
  const result = partition.transactions.end(marker, -1)
  if (result.kind !== 'refused') return await result.whenSafe
  if (result.error === 'INVALID_PRODUCER_EPOCH') await partition.whenSafe()
  throw new ProtocolError(result.error)
}

/** The transaction coordinator knows only errors of partitions. A failed log does not throw a ProtocolError. */
function forCoordinator(error: unknown): ErrorName {
  if (!(error instanceof ProtocolError)) return 'KAFKA_STORAGE_ERROR'
  switch (error.error) {
    case 'NOT_COORDINATOR':
    case 'COORDINATOR_NOT_AVAILABLE':
    case 'COORDINATOR_LOAD_IN_PROGRESS':
      return 'NOT_LEADER_OR_FOLLOWER'
    default:
      return error.error
  }
}
