/**
 * AlterReplicaLogDirs (34): starts to move replicas to other log directories of this broker
 * (partition/maintenance/replica-moves.ts). Responds when the requests are durable; DescribeLogDirs shows the progress.
 * Naming a replica's current directory cancels its move.
 *
 * As in Kafka, the request fails for a replica that this broker does not host yet, but the replica is later created in
 * the requested directory.
 */

import { resolve } from 'node:path'
import { DiskError } from '@ottla/base/disk'
import { type ErrorName, errorCode, type RequestOf } from '@ottla/protocol'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { isMovable } from '../partition/storage/partition-directories.ts'
import { findNamedPartition } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

type Parts = Pick<BrokerParts, 'image' | 'config' | 'partitions' | 'logger'>
type Request = RequestOf<typeof AlterReplicaLogDirs>

interface Placement {
  readonly path: string
  readonly topicName: string
  readonly index: number
}

/** The number of moves that are started together. They share one fsync of the destination. */
const STARTED_TOGETHER_MAX = 100

export function alterReplicaLogDirs(parts: Parts): ServedApi<typeof AlterReplicaLogDirs> {
  const handle: Handler<typeof AlterReplicaLogDirs> = async (context, request) => {
    requireOnCluster(context, 'alter')
    const placements = placementsOf(request)
    const errors: ErrorName[] = []
    for (let at = 0; at < placements.length; at += STARTED_TOGETHER_MAX) {
      const some = placements.slice(at, at + STARTED_TOGETHER_MAX)
      errors.push(...(await Promise.all(some.map((placement) => place(parts, placement)))))
    }
    return resultsOf(placements, (position) => errorCode(errors[position]!))
  }
  return serve(AlterReplicaLogDirs, handle, (request, { code }) => resultsOf(placementsOf(request), () => code))
}

/** As in Kafka, the last directory applies to a replica that the request names more than once. */
function placementsOf({ dirs }: Request): Placement[] {
  const named = dirs.flatMap(({ path, topics }) =>
    topics.flatMap(({ name: topicName, partitions }) => partitions.map((index) => ({ path, topicName, index }))),
  )
  return [...new Map(named.map((one) => [`${one.index} ${one.topicName}`, one])).values()]
}

/** Lists each topic once. `codeAt` receives the position of the replica in `placements`. */
function resultsOf(placements: readonly Placement[], codeAt: (position: number) => number) {
  const byTopic = Map.groupBy(placements.entries(), ([, { topicName }]) => topicName)
  const results = Array.from(byTopic, ([topicName, entries]) => ({
    topicName,
    partitions: entries.map(([position, { index }]) => ({ partitionIndex: index, errorCode: codeAt(position) })),
  }))
  return { results }
}

async function place({ image, config, partitions, logger }: Parts, placement: Placement): Promise<ErrorName> {
  const { path, topicName, index } = placement
  const directory = partitions.directories.find((one) => resolve(one.path) === path)
  const partition = findNamedPartition({ image, partitions }, topicName, index)
  // Unlike in Kafka, a move can always be cancelled, even if the replica's current directory is cordoned.
  const isThere =
    directory !== undefined && typeof partition !== 'string' && partitions.directoryOf(partition) === directory
  if (!isThere && !isMovable(placement)) return 'INVALID_TOPIC_EXCEPTION'
  if (directory === undefined) return 'LOG_DIR_NOT_FOUND'
  if (directory.isOffline || directory.journal?.isRead === false) return 'KAFKA_STORAGE_ERROR'
  if (!isThere && config().isCordoned(directory.path)) return 'INVALID_REPLICA_ASSIGNMENT'
  if (typeof partition === 'string') {
    partitions.prefer(placement, directory)
    // Kafka's reassignment tool retries on REPLICA_NOT_AVAILABLE until the replica has been created.
    return partition === 'NOT_LEADER_OR_FOLLOWER' ? 'REPLICA_NOT_AVAILABLE' : partition
  }
  if (partition.isOffline) return 'KAFKA_STORAGE_ERROR'
  try {
    await partitions.move(partition, directory)
    return 'NONE'
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    logger.warn('Cannot move a replica to another log directory. Check that disk, or choose another one', {
      event: 'replica.move-rejected',
      topic: topicName,
      partition: index,
      error,
    })
    return 'KAFKA_STORAGE_ERROR'
  }
}
