/**
 * DescribeLogDirs (35): returns the log directories and the partitions in each directory. Version 4 adds the total and
 * free disk space, and version 5 adds whether a directory accepts new partitions. Partitions that are not on this
 * broker are omitted from the response. A moving replica is also listed in its destination, as a future replica.
 */

import { resolve } from 'node:path'
import { errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import type { MoveProgress } from '../partition/maintenance/replica-moves.ts'
import type { Partition } from '../partition/partition.ts'
import type { LogDirectory } from '../partition/storage/log-directories.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Request = RequestOf<typeof DescribeLogDirs>
type Response = ResponseInputOf<typeof DescribeLogDirs>
type DirectoryResult = Response['results'][number]
type ReplicaResult = DirectoryResult['topics'][number]['partitions'][number]

export function describeLogDirs(parts: Pick<BrokerParts, 'partitions' | 'config'>): ServedApi<typeof DescribeLogDirs> {
  const handle: Handler<typeof DescribeLogDirs> = (context, request) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), results: [] }
    const wanted = wantedPartitions(request)
    const moves = [...parts.partitions.moves.progress()].filter(({ partition }) => wanted(partition))
    const results = parts.partitions.directories.map((directory) => {
      const held = parts.partitions.heldIn(directory).filter((partition) => wanted(partition))
      const closed = moves.filter(({ closedIn }) => closedIn === directory).map(({ partition }) => partition)
      const future = moves.filter(({ destination }) => destination === directory)
      return {
        ...describe(directory, { current: [...held, ...closed], future }),
        isCordoned: parts.config().isCordoned(directory.path),
      }
    })
    return { results }
  }
  return serve(DescribeLogDirs, handle, (_, { code }) => ({ errorCode: code, results: [] }))
}

function wantedPartitions({ topics }: Request): (partition: Partition) => boolean {
  if (topics === null) return () => true
  const wanted = new Map<string, Set<number>>()
  for (const { topic, partitions } of topics) {
    const indexes = wanted.get(topic) ?? new Set()
    for (const index of partitions) indexes.add(index)
    wanted.set(topic, indexes)
  }
  return (partition) => wanted.get(partition.topicName)?.has(partition.index) === true
}

function describe(
  directory: LogDirectory,
  { current, future }: { readonly current: readonly Partition[]; readonly future: readonly MoveProgress[] },
): DirectoryResult {
  const topics = new Map<string, ReplicaResult[]>()
  const add = ({ topicName, index }: Partition, replica: Omit<ReplicaResult, 'partitionIndex'>): void => {
    const partitions = topics.get(topicName) ?? []
    topics.set(topicName, partitions)
    partitions.push({ partitionIndex: index, ...replica })
  }
  for (const partition of current) {
    const offsetLag = Math.max(partition.highWatermark - partition.logEndOffset, 0)
    add(partition, { partitionSize: partition.log.bytes, offsetLag, isFutureKey: false })
  }
  for (const { partition, copiedBytes, offsetLag } of future) {
    add(partition, { partitionSize: copiedBytes, offsetLag, isFutureKey: true })
  }
  const code = directory.isOffline ? errorCode('KAFKA_STORAGE_ERROR') : 0
  return {
    errorCode: code,
    logDir: resolve(directory.path),
    topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
    ...directory.space(),
  }
}
