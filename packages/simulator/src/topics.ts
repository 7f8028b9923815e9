/** The topics of a simulation, by the guarantees for their records, and the settings of its brokers. */
import { TRANSACTION_TOPIC } from '@ottla/broker/testing/internals.ts'
import type { NewTopic } from '@ottla/client/admin'
import { RETENTION_MS, SEGMENT_BYTES } from './workloads/expiring-records.ts'
import { DELETE_RETENTION_MS } from './workloads/newest-values.ts'
import { DELIVERIES_MAX } from './workloads/queue-history.ts'
import type { Place } from './workloads/workload.ts'

/** All records have acks=all: readers see exactly the records that are left. */
export const STRICT = 'strict'
/** Some records have acks=1: they can be lost, even after a reader has seen them. */
export const MIXED = 'mixed'
/** All records have acks=all and a key: the newest record of each key stays. */
export const COMPACTED = 'compacted'
/** All records have acks=all: the oldest are deleted by size and by DeleteRecords. */
export const BOUNDED = 'bounded'
/** Compacted often, and tombstones are removed soon. */
export const NEWEST = 'newest'
/** Receives a few records occasionally, which expire soon. */
export const EXPIRING = 'expiring'
/** Receives large records, and retains few of them. */
export const LARGE = 'large'
/** Has `write.caching`: a record is acknowledged when enough replicas have it in their page caches. */
export const CACHED = 'cached'
/** Receives only transactional records. */
export const TRANSACTED = 'transacted'
/** Receives back-to-back transactions. */
export const STREAMED = 'streamed'
/** The same with `write.caching`. */
export const STREAMED_CACHED = 'streamed-cached'
/** Receives transactional copies of the committed records of `transacted`. */
export const COPIED = 'copied'
/** Receives copies of the records of `bounded`, unless they are deleted first. */
export const REMAINS = 'remains'
/** Receives records continuously. */
export const BUSY = 'busy'
/** Receives records from a client that pipelines its requests. Always diskless. */
export const PIPELINED = 'pipelined'
/** Is written and queried by pipelined requests of one connection. All records have acks=all. */
export const OBSERVED = 'observed'

export const STRICT_PLACES: readonly Place[] = [0, 1].map((partition) => ({ topic: STRICT, partition }))
export const TRANSACTED_PLACES: readonly Place[] = [0, 1].map((partition) => ({ topic: TRANSACTED, partition }))
export const STREAMED_PLACES: readonly Place[] = [0, 1, 2].map((partition) => ({ topic: STREAMED, partition }))
export const STREAMED_CACHED_PLACES: readonly Place[] = [0, 1].map((partition) => ({
  topic: STREAMED_CACHED,
  partition,
}))
export const COPIED_PLACES: readonly Place[] = [0, 1].map((partition) => ({ topic: COPIED, partition }))
export const REMAINS_PLACE: Place = { topic: REMAINS, partition: 0 }
export const MIXED_PLACE: Place = { topic: MIXED, partition: 0 }
export const COMPACTED_PLACE: Place = { topic: COMPACTED, partition: 0 }
export const BOUNDED_PLACE: Place = { topic: BOUNDED, partition: 0 }
export const BUSY_PLACE: Place = { topic: BUSY, partition: 0 }
export const PIPELINED_PLACE: Place = { topic: PIPELINED, partition: 0 }
export const OBSERVED_PLACE: Place = { topic: OBSERVED, partition: 0 }
export const NEWEST_PLACE: Place = { topic: NEWEST, partition: 0 }
export const EXPIRING_PLACE: Place = { topic: EXPIRING, partition: 0 }
export const LARGE_PLACE: Place = { topic: LARGE, partition: 0 }
export const CACHED_PLACE: Place = { topic: CACHED, partition: 0 }
export const PLACES: readonly Place[] = [
  ...STRICT_PLACES,
  MIXED_PLACE,
  COMPACTED_PLACE,
  BOUNDED_PLACE,
  BUSY_PLACE,
  NEWEST_PLACE,
  CACHED_PLACE,
  ...TRANSACTED_PLACES,
  ...STREAMED_PLACES,
  ...STREAMED_CACHED_PLACES,
  ...COPIED_PLACES,
  REMAINS_PLACE,
  PIPELINED_PLACE,
  OBSERVED_PLACE,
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
export const DISKLESS_PLACES = PLACES.filter(({ topic }) => DISKLESS_TOPICS.has(topic))

const DISKLESS_CONFIGS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }

/** The settings of brokers with diskless topics. */
export function disklessSettings(mergeIntervalMs: number): { readonly [name: string]: string } {
  return {
    'remote.log.storage.system.enable': 'true',
    'object.store': 'file:///objects',
    'remote.log.manager.task.interval.ms': '1000',
    'diskless.merge.interval.ms': String(mergeIntervalMs),
    // Keeps several uploads in flight while the object store is slow.
    'diskless.upload.interval.ms': '50',
  }
}

/**
 * The topics with these names, each with a replica on the first three brokers. `areAlone`: whether partitions of transactions have one
 * replica each.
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

/** The same topics and that of the transaction coordinator, with broker 1 as the leader of all partitions that it has. */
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
