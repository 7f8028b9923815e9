/** The topics of a simulation, grouped by the guarantees for their records, and the settings of its brokers. */
import { TRANSACTION_TOPIC } from '@ottla/broker/testing/internals.ts'
import type { NewTopic } from '@ottla/client/admin'
import { RETENTION_MS, SEGMENT_BYTES } from './workloads/expiring-records.ts'
import { DELETE_RETENTION_MS } from './workloads/newest-values.ts'
import { DELIVERIES_MAX } from './workloads/queue-history.ts'
import type { TopicPartition } from './workloads/workload.ts'

/** A topic whose records all use acks=all, so readers see exactly the records of the final log. */
export const STRICT = 'strict'
/** A topic where some records use acks=1. Those records can be lost, even after a reader has seen them. */
export const MIXED = 'mixed'
/** A compacted topic whose records all use acks=all and have a key. The latest record of each key must survive. */
export const COMPACTED = 'compacted'
/**
 * A topic whose records all use acks=all. The oldest records are deleted by size-based retention and by DeleteRecords.
 */
export const BOUNDED = 'bounded'
/** A topic that is compacted often, and whose tombstones are removed quickly. */
export const NEWEST = 'newest'
/** A topic that occasionally receives a few records, which expire quickly. */
export const EXPIRING = 'expiring'
/** A topic that receives large records, and retains only a few of them. */
export const LARGE = 'large'
/** A topic with `write.caching`: a record is acknowledged when enough replicas have it in their page caches. */
export const CACHED = 'cached'
/** A topic that receives only transactional records. */
export const TRANSACTED = 'transacted'
/** A topic that receives back-to-back transactions. */
export const STREAMED = 'streamed'
/** Like `STREAMED`, but with `write.caching`. */
export const STREAMED_CACHED = 'streamed-cached'
/** A topic that receives transactional copies of the committed records of the `transacted` topic. */
export const COPIED = 'copied'
/** A topic that receives copies of those records of the `bounded` topic that are consumed before they are deleted. */
export const REMAINS = 'remains'
/** A topic that receives records continuously. */
export const BUSY = 'busy'
/** A topic that receives records from a client that pipelines its requests. It is always diskless. */
export const PIPELINED = 'pipelined'
/** A topic that is written and queried by pipelined requests on one connection. All records use acks=all. */
export const OBSERVED = 'observed'

export const STRICT_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({ topic: STRICT, partition }))
export const TRANSACTED_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({
  topic: TRANSACTED,
  partition,
}))
export const STREAMED_PARTITIONS: readonly TopicPartition[] = [0, 1, 2].map((partition) => ({
  topic: STREAMED,
  partition,
}))
export const STREAMED_CACHED_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({
  topic: STREAMED_CACHED,
  partition,
}))
export const COPIED_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({ topic: COPIED, partition }))
export const REMAINS_PARTITION: TopicPartition = { topic: REMAINS, partition: 0 }
export const MIXED_PARTITION: TopicPartition = { topic: MIXED, partition: 0 }
export const COMPACTED_PARTITION: TopicPartition = { topic: COMPACTED, partition: 0 }
export const BOUNDED_PARTITION: TopicPartition = { topic: BOUNDED, partition: 0 }
export const BUSY_PARTITION: TopicPartition = { topic: BUSY, partition: 0 }
export const PIPELINED_PARTITION: TopicPartition = { topic: PIPELINED, partition: 0 }
export const OBSERVED_PARTITION: TopicPartition = { topic: OBSERVED, partition: 0 }
export const NEWEST_PARTITION: TopicPartition = { topic: NEWEST, partition: 0 }
export const EXPIRING_PARTITION: TopicPartition = { topic: EXPIRING, partition: 0 }
export const LARGE_PARTITION: TopicPartition = { topic: LARGE, partition: 0 }
export const CACHED_PARTITION: TopicPartition = { topic: CACHED, partition: 0 }
export const TOPIC_PARTITIONS: readonly TopicPartition[] = [
  ...STRICT_PARTITIONS,
  MIXED_PARTITION,
  COMPACTED_PARTITION,
  BOUNDED_PARTITION,
  BUSY_PARTITION,
  NEWEST_PARTITION,
  CACHED_PARTITION,
  ...TRANSACTED_PARTITIONS,
  ...STREAMED_PARTITIONS,
  ...STREAMED_CACHED_PARTITIONS,
  ...COPIED_PARTITIONS,
  REMAINS_PARTITION,
  PIPELINED_PARTITION,
  OBSERVED_PARTITION,
]

export const RACKS = ['a', 'b', 'c', 'd'] as const

export const RETENTION_CHECK_MS = 2_000

export const SETTINGS = {
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': '1000',
  'group.initial.rebalance.delay.ms': '100',
  'group.consumer.session.timeout.ms': '6000',
  'group.consumer.min.session.timeout.ms': '6000',
  'group.consumer.heartbeat.interval.ms': '1000',
  'group.consumer.min.heartbeat.interval.ms': '1000',
  'group.streams.initial.rebalance.delay.ms': '100',
  'group.streams.session.timeout.ms': '6000',
  'group.streams.min.session.timeout.ms': '6000',
  'group.streams.heartbeat.interval.ms': '1000',
  'group.streams.min.heartbeat.interval.ms': '1000',
  'share.coordinator.state.topic.num.partitions': '2',
  'group.share.delivery.count.limit': String(DELIVERIES_MAX),
  'group.share.min.record.lock.duration.ms': '1000',
  'group.share.record.lock.duration.ms': '3000',
  'group.share.min.session.timeout.ms': '6000',
  'group.share.session.timeout.ms': '6000',
  'group.share.min.heartbeat.interval.ms': '500',
  'group.share.heartbeat.interval.ms': '500',
  'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
  'broker.session.timeout.ms': '3000',
  'log.retention.check.interval.ms': String(RETENTION_CHECK_MS),
  'log.initial.task.delay.ms': '1000',
}

/** The topics that are diskless in some runs. */
const DISKLESS_TOPICS: ReadonlySet<string> = new Set([STRICT, TRANSACTED, COPIED, REMAINS, BUSY, MIXED, PIPELINED])
export const DISKLESS_PARTITIONS = TOPIC_PARTITIONS.filter(({ topic }) => DISKLESS_TOPICS.has(topic))

const DISKLESS_CONFIGS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }

/** The settings of brokers with diskless topics. */
export function disklessSettings(mergeIntervalMs: number): { readonly [name: string]: string } {
  return {
    'remote.log.storage.system.enable': 'true',
    'object.store': 'file:///objects',
    'remote.log.manager.task.interval.ms': '1000',
    'diskless.merge.interval.ms': String(mergeIntervalMs),
    // The short interval keeps several uploads in flight while the object store is slow.
    'diskless.upload.interval.ms': '50',
  }
}

/**
 * Returns the definitions of the named topics, each replicated to the first three brokers. With `areAlone`, the
 * partitions that transactions write to have one replica each.
 */
export function newTopics(
  configs: { readonly [name: string]: string },
  {
    names,
    areDiskless,
    areAlone,
    brokers,
  }: {
    names: ReadonlySet<string>
    areDiskless: boolean
    areAlone: boolean
    brokers: readonly number[]
  },
): NewTopic[] {
  const topics = topicsOfThree(configs).filter(({ name }) => names.has(name))
  return topics.map((topic) => ({
    ...topic,
    assignments: topic.assignments.map((replicas) => {
      const all = replicas.filter((id) => brokers.includes(id))
      return areAlone && [TRANSACTED, STREAMED].includes(topic.name) ? all.slice(0, 1) : all
    }),
    configs: {
      ...topic.configs,
      ...(areDiskless && DISKLESS_TOPICS.has(topic.name) ? DISKLESS_CONFIGS : {}),
      ...(brokers.length > 1 ? {} : { 'min.insync.replicas': '1' }),
    },
  }))
}

/**
 * Returns the same topics plus the transaction state topic, with broker 1 as the leader of every partition that it
 * hosts.
 */
export function ledByFirst(topics: readonly NewTopic[]): NewTopic[] {
  const coordinator = { name: TRANSACTION_TOPIC, assignments: [[1, 2, 3]], configs: { 'cleanup.policy': 'compact' } }
  return [...topics, coordinator].map((topic) => ({
    ...topic,
    assignments: topic.assignments!.map((ids) => ids.toSorted()),
  }))
}

function topicsOfThree(configs: { readonly [name: string]: string }) {
  const small = { ...configs, 'segment.ms': '4000', 'file.delete.delay.ms': '1000' }
  return [
    {
      name: STRICT,
      configs: { ...configs, 'retention.ms': '-1' },
      assignments: [
        [1, 2, 3],
        [2, 3, 1],
      ],
    },
    {
      name: CACHED,
      assignments: [[1, 2, 3]],
      configs: {
        ...configs,
        'retention.ms': '-1',
        'min.insync.replicas': '2',
        'write.caching': 'true',
      },
    },
    {
      name: TRANSACTED,
      configs: { ...configs, 'retention.ms': '-1' },
      assignments: [
        [2, 1, 3],
        [3, 2, 1],
      ],
    },
    {
      name: COPIED,
      configs: { ...configs, 'retention.ms': '-1' },
      assignments: [
        [1, 3, 2],
        [2, 3, 1],
      ],
    },
    {
      name: STREAMED,
      configs: { ...configs, 'retention.ms': '-1' },
      assignments: [
        [1, 2, 3],
        [2, 3, 1],
        [3, 1, 2],
      ],
    },
    {
      name: STREAMED_CACHED,
      configs: { ...configs, 'retention.ms': '-1', 'write.caching': 'true' },
      assignments: [
        [1, 2, 3],
        [2, 3, 1],
      ],
    },
    { name: REMAINS, configs: { ...configs, 'retention.ms': '-1' }, assignments: [[2, 1, 3]] },
    { name: BUSY, configs: { ...configs, 'retention.ms': '-1' }, assignments: [[3, 1, 2]] },
    { name: PIPELINED, configs: { ...configs, 'retention.ms': '-1' }, assignments: [[1, 2, 3]] },
    { name: OBSERVED, configs: { ...configs, 'retention.ms': '-1' }, assignments: [[1, 2, 3]] },
    { name: MIXED, configs: { ...configs, 'retention.ms': '-1' }, assignments: [[2, 3, 1]] },
    {
      name: COMPACTED,
      assignments: [[3, 1, 2]],
      configs: { ...small, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
    },
    {
      name: NEWEST,
      assignments: [[2, 1, 3]],
      configs: {
        ...small,
        'segment.ms': '1000',
        'cleanup.policy': 'compact',
        'min.cleanable.dirty.ratio': '0.01',
        'delete.retention.ms': String(DELETE_RETENTION_MS),
      },
    },
    {
      name: LARGE,
      assignments: [[2, 3, 1]],
      configs: { ...small, 'retention.ms': '-1', 'retention.bytes': '1000000', 'internal.segment.bytes': '1000000' },
    },
    {
      name: EXPIRING,
      assignments: [[3, 2, 1]],
      configs: {
        ...configs,
        'retention.ms': String(RETENTION_MS),
        'internal.segment.bytes': String(SEGMENT_BYTES),
        'message.timestamp.type': 'LogAppendTime',
      },
    },
    {
      name: BOUNDED,
      configs: { ...small, 'retention.ms': '-1', 'retention.bytes': '10000' },
      assignments: [[1, 3, 2]],
    },
  ]
}
