/**
 * AlterReplicaLogDirs (34): succeeds only for a replica that is already in the requested log directory, because Ottla does not move
 * replicas between directories. Kafka's reassignment tool sends this request for each replica when it executes a plan that specifies log
 * directories, as its own rollback plans do.
 */
import { resolve } from 'node:path'
import { type ErrorName, errorCode, ProtocolError, type RequestOf } from '@ottla/protocol'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import type { Partition } from '../partition/partition.ts'
import type { LogDirectory } from '../partition/storage/log-directories.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import { findPartition } from './partitions/partition-errors.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type ServedApi, serve } from './request/served-api.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'logger'>

type Request = RequestOf<typeof AlterReplicaLogDirs>
type ErrorCodeOf = (placement: { readonly path: string; readonly topic: string; readonly index: number }) => number

export function alterReplicaLogDirs(parts: Parts): ServedApi<typeof AlterReplicaLogDirs> {
  return serve(
    AlterReplicaLogDirs,
    (context, request) => {
      if (!context.authorize('alter', 'cluster', CLUSTER_RESOURCE_NAME)) {
        throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')
      }
      const check = new LogDirCheck(parts)
      return resultsOf(request, (placement) => errorCode(check.errorOf(placement)))
    },
    (request, { code }) => resultsOf(request, () => code),
  )
}

function resultsOf({ dirs }: Request, codeOf: ErrorCodeOf) {
  const results = dirs.flatMap(({ path, topics }) =>
    topics.map(({ name, partitions }) => ({
      topicName: name,
      partitions: partitions.map((index) => ({
        partitionIndex: index,
        errorCode: codeOf({ path, topic: name, index }),
      })),
    })),
  )
  return { results }
}

/** Checks whether the replicas in one request are in the requested log directories. */
class LogDirCheck {
  readonly #parts: Parts
  readonly #held = new Map<LogDirectory, ReadonlySet<Partition>>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  errorOf({ path, topic, index }: Parameters<ErrorCodeOf>[0]): ErrorName {
    const { image, partitions, logger } = this.#parts
    const directory = partitions.directories.find((one) => resolve(one.path) === path)
    if (directory === undefined) return 'LOG_DIR_NOT_FOUND'
    if (directory.isOffline) return 'KAFKA_STORAGE_ERROR'
    const known = image().topicsByName.get(topic)
    if (known === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
    const partition = findPartition(partitions, known, index)
    // Return REPLICA_NOT_AVAILABLE, so that Kafka's reassignment tool retries until the replica has been created.
    if (partition === 'NOT_LEADER_OR_FOLLOWER') return 'REPLICA_NOT_AVAILABLE'
    if (typeof partition === 'string') return partition
    if (this.#heldIn(directory).has(partition)) return 'NONE'
    logger.info(
      'Replica stays in its current log directory: moving replicas between log directories is not supported',
      {
        event: 'replica.move-rejected',
        topic,
        partition: index,
        wanted: path,
      },
    )
    return 'UNSUPPORTED_VERSION'
  }

  #heldIn(directory: LogDirectory): ReadonlySet<Partition> {
    const held = this.#held.get(directory) ?? new Set(this.#parts.partitions.heldIn(directory))
    this.#held.set(directory, held)
    return held
  }
}
