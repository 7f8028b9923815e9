/**
 * Handles WriteTxnMarkers from coordinators by writing markers to the partitions that this broker leads. For a
 * `__consumer_offsets` partition, the group coordinator appends the marker, and the transaction's offsets take effect
 * from then on.
 */
import { assert } from '@ottla/base'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import { PromiseWaiter } from '../../partition/leader/acknowledgements.ts'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { type GroupCoordinator, OFFSETS_TOPIC } from '../group/group-coordinator.ts'
import type { TopicPartition } from './decisions.ts'
import type { MarkersRequest, MarkersResponse } from './marker-delivery.ts'

export interface MarkingParts {
  readonly image: () => MetadataImage
  readonly partitions: { find(topicId: Uuid, index: number): Partition | undefined }
  readonly groups: Pick<GroupCoordinator, 'endTransaction'>
}

/**
 * Writes the markers, and returns the results in request order. All markers are appended before the function returns.
 */
export async function appendMarkers(parts: MarkingParts, { markers }: MarkersRequest): Promise<MarkersResponse> {
  const waiting: Promise<unknown>[] = []
  const rows = markers.map((requested) => {
    const { producerId, producerEpoch: epoch, coordinatorEpoch, transactionResult, transactionVersion = 0 } = requested
    const outcome = transactionResult ? 'commit' : 'abort'
    const marker: TransactionMarker = { producerId, epoch, coordinatorEpoch, outcome, version: transactionVersion }
    const topics = requested.topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => {
        const row = { partitionIndex, errorCode: 0, hasNextBegun: false }
        const pending = resultAt(parts, { topic: name, index: partitionIndex }, marker)
        waiting.push(pending.then((fields) => Object.assign(row, fields)))
        return row
      }),
    }))
    return { producerId, topics }
  })
  await Promise.all(waiting)
  return { markers: rows }
}

async function resultAt(parts: MarkingParts, { topic, index }: TopicPartition, marker: TransactionMarker) {
  const topicId = parts.image().topicsByName.get(topic)?.id
  const partition = topicId === undefined ? undefined : parts.partitions.find(topicId, index)
  if (partition === undefined) return { errorCode: errorCode('UNKNOWN_TOPIC_OR_PARTITION') }
  const isNextOpen = partition.transactions.isNextOpen(marker)
  const written = writeMarker(parts, partition, marker)
  // Treat a mirror partition as empty, because it contains no transactions of this cluster.
  const endOffset = partition.rules.isMirror ? 0 : partition.logEndOffset
  const error = await written.then(() => 'NONE' as const, forCoordinator)
  const isFinal = error === 'NONE' || error === 'INVALID_PRODUCER_EPOCH'
  assert(
    !isFinal || partition.highWatermark >= endOffset,
    'The high watermark must reach the end offset before a marker write completes',
  )
  return { errorCode: errorCode(error), hasNextBegun: isFinal && isNextOpen }
}

/**
 * Writes the marker, and resolves when it is committed. The coordinator treats INVALID_PRODUCER_EPOCH as final, like a
 * success, so that error is also returned only once the state that causes it is committed. The group coordinator
 * already waits in this way for all of its responses.
 */
async function writeMarker(
  { groups }: MarkingParts,
  partition: Partition,
  requested: TransactionMarker,
): Promise<unknown> {
  const marker = partition.transactions.marking(requested)
  if (partition.topicName === OFFSETS_TOPIC) return await groups.endTransaction(partition.index, marker)
  const waiter = new PromiseWaiter()
  const result = partition.transactions.end(marker, -1, { waiter })
  if (result.kind !== 'rejected') return await waiter.whenAcknowledged
  if (result.error === 'INVALID_PRODUCER_EPOCH') await partition.transactions.whenAcknowledged()
  throw new ProtocolError(result.error)
}

/**
 * Maps an error to a partition-level error code, because the transaction coordinator handles no other errors. Log
 * failures must be mapped, because they are not thrown as a ProtocolError.
 */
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
