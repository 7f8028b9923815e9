/**
 * Compares the on-disk logs with the acknowledgements and records that clients received. Runs after all brokers have
 * stopped.
 */
import { type CommittedLog, committedIn } from './checkers/committed-records.ts'
import { checkCompacted, type Known } from './checkers/compacted.ts'
import { checkConsumed, checkProduced, checkSeen, checkWritten } from './checkers/history.ts'
import { difference, partitionDirectoryNames, recordsIn, replicaLog } from './checkers/replica-logs.ts'
import type { SimulatedCluster } from './cluster.ts'
import {
  BOUNDED,
  BUSY_PARTITION,
  CACHED_PARTITION,
  COMPACTED,
  COMPACTED_PARTITION,
  COPIED_PARTITIONS,
  MIXED_PARTITION,
  PIPELINED_PARTITION,
  REMAINS_PARTITION,
  STREAMED_PARTITIONS,
  STRICT_PARTITIONS,
  TRANSACTED_PARTITIONS,
} from './topics.ts'
import type { ProduceAndRead } from './workloads/produce-and-read.ts'
import { type FinalLog, isAt, nameOf, type TopicPartition } from './workloads/workload.ts'

/** The maximum time that an acknowledgement takes to reach the client. */
const ON_ITS_WAY_MS_MAX = 1_000

export interface Observed {
  readonly workload: ProduceAndRead
  /** The latest acknowledgement time for which records of the `write.caching` topic may be lost. */
  readonly excusedMs: number
}

export function finalChecks(cluster: SimulatedCluster, observed: Observed): string[] {
  return [
    ...[...STRICT_PARTITIONS, MIXED_PARTITION, BUSY_PARTITION].flatMap((topicPartition) =>
      wholeLog(cluster, topicPartition, observed.workload),
    ),
    ...[...TRANSACTED_PARTITIONS, ...STREAMED_PARTITIONS, ...COPIED_PARTITIONS, REMAINS_PARTITION].flatMap(
      (topicPartition) => differences(cluster, topicPartition),
    ),
    // Allow different log end offsets, because the last broker to shut down may still append batches from requests that
    // the client abandoned.
    ...differences(cluster, PIPELINED_PARTITION, { mayEndEarlier: true }),
    ...cachedLog(cluster, observed),
    ...(cluster.ids.length === 1 ? [...writtenLog(cluster, observed), ...directories(cluster)] : []),
    ...holders(cluster, COMPACTED_PARTITION).flatMap((id) => compactedLog(cluster, id, observed)),
  ]
}

/** Returns the committed records of the partition on a broker, by default the first broker that hosts it. */
export function committedLog(
  cluster: SimulatedCluster,
  topicPartition: TopicPartition,
  id = holders(cluster, topicPartition)[0]!,
): CommittedLog {
  return committedIn(replicaLog(cluster.disk(id), id, topicPartition).bytes, topicPartition)
}

/** The log on the first broker that has the partition. */
export function finalLog(cluster: SimulatedCluster, topicPartition: TopicPartition): FinalLog {
  return logOn(cluster, holders(cluster, topicPartition)[0]!, topicPartition).log
}

export function logOn(
  cluster: SimulatedCluster,
  id: number,
  topicPartition: TopicPartition,
): { log: FinalLog; wrong: string[] } {
  const isWhole = topicPartition.topic !== COMPACTED && topicPartition.topic !== BOUNDED
  const { records, wrong } = recordsIn(replicaLog(cluster.disk(id), id, topicPartition), { ...topicPartition, isWhole })
  return {
    log: { ...topicPartition, records },
    wrong: wrong === null ? [] : [`damaged: ${nameOf(topicPartition)} on ${id}: ${wrong}`],
  }
}

/** The brokers that host the partition, or all brokers if the run does not have the topic. */
export function holders({ image, ids }: SimulatedCluster, { topic, partition }: TopicPartition): readonly number[] {
  return image.topicsByName.get(topic)?.partitions[partition]?.replicas.toSorted() ?? ids
}

/** Reports differences between the replicas of the partition. */
function differences(
  cluster: SimulatedCluster,
  topicPartition: TopicPartition,
  { mayEndEarlier = false } = {},
): string[] {
  const all = holders(cluster, topicPartition).map((id) => replicaLog(cluster.disk(id), id, topicPartition))
  const length = mayEndEarlier ? Math.min(...all.map(({ bytes }) => bytes.length)) : Number.POSITIVE_INFINITY
  const logs = all.map(({ brokerId, bytes }) => ({ brokerId, bytes: bytes.subarray(0, length) }))
  return logs.slice(1).flatMap((other) => {
    const different = difference(logs[0]!, other)
    return different === null ? [] : [`diverged: ${nameOf(topicPartition)}: ${different}`]
  })
}

/** Checks a partition from which no record is deleted. */
export function wholeLog(
  cluster: SimulatedCluster,
  topicPartition: TopicPartition,
  { sent, readings }: Known,
): string[] {
  const { log, wrong } = logOn(cluster, holders(cluster, topicPartition)[0]!, topicPartition)
  const check = topicPartition.topic === MIXED_PARTITION.topic ? checkSeen : checkConsumed
  const read = readings.filter(isAt(topicPartition)).flatMap((reading) => check(log, reading, sent))
  return [...differences(cluster, topicPartition), ...wrong, ...checkProduced(log, sent), ...read]
}

function cachedLog(cluster: SimulatedCluster, { workload, excusedMs }: Observed): string[] {
  const sent = workload.sent.filter(isAt(CACHED_PARTITION)).map((one) => {
    return one.offset !== null && one.ackedMs! - ON_ITS_WAY_MS_MAX <= excusedMs ? { ...one, offset: null } : one
  })
  return wholeLog(cluster, CACHED_PARTITION, { sent, readings: [] })
}

function writtenLog(cluster: SimulatedCluster, { workload, excusedMs }: Observed): string[] {
  return checkWritten(finalLog(cluster, MIXED_PARTITION), workload.sent, excusedMs + ON_ITS_WAY_MS_MAX)
}

/** Checks that each partition has exactly one directory, and that no directories of deleted topics remain. */
function directories(cluster: SimulatedCluster): string[] {
  const partitions = [...cluster.image.topicsByName.values()].flatMap(({ name, partitions }) => {
    return partitions.map(({ index }) => `${name}-${index}`)
  })
  const found = partitionDirectoryNames(cluster.disk(cluster.ids[0]!)).toSorted()
  const isRight = found.join() === partitions.toSorted().join()
  return isRight
    ? []
    : [
        `directories: the broker has the directories ${found.join(', ')}, but hosts the partitions ${partitions.join(', ')}`,
      ]
}

function compactedLog(cluster: SimulatedCluster, id: number, { workload }: Observed): string[] {
  const { log, wrong } = logOn(cluster, id, COMPACTED_PARTITION)
  return [...wrong, ...checkCompacted(log, workload).map((text) => `${text} on ${id}`)]
}
