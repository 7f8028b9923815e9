/**
 * The ACL test table: the permissions that are denied together, and the request that a client without these permissions
 * sends. rights.ts turns each row into a scenario. Requests with two topics or groups show whether the denial applies
 * to the whole request or to a part, and whether that part is hidden.
 */
import { type AclOperationName, type AclResourceType, ZERO_UUID } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { DescribeUserScramCredentials } from '@ottla/protocol/apis/50-describe-user-scram-credentials.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { UpdateFeatures } from '@ottla/protocol/apis/57-update-features.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { ListConfigResources } from '@ottla/protocol/apis/74-list-config-resources.ts'
import { DescribeTopicPartitions } from '@ottla/protocol/apis/75-describe-topic-partitions.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import { batch } from '../batches.ts'
import { create } from '../requests-of-admins.ts'
import { offsetAt } from '../requests-of-clients.ts'
import { beat, commit, join, leave, sync } from '../requests-of-groups.ts'
import { streamsJoin } from '../requests-of-streams.ts'
import {
  add,
  addOffsets,
  BY_NAME,
  commitOffsets,
  described,
  end,
  init,
  listed,
  mark,
  producers,
  send,
} from '../requests-of-transactions.ts'
import { call, type RequestStep } from '../scenario.ts'
import { quorum } from './55-describe-quorum.ts'

export type Right = readonly [operation: AclOperationName, type: AclResourceType, name: string]

const CLUSTER = 'kafka-cluster'
const onCluster = (operation: AclOperationName): Right => [operation, 'cluster', CLUSTER]
const onTopic = (operation: AclOperationName, name = '@a'): Right => [operation, 'topic', name]
const onGroup = (operation: AclOperationName): Right => [operation, 'group', '@g']
const onId = (operation: AclOperationName): Right => [operation, 'transactionalId', '@t']
const BOTH = ['@a', '@b'] as const

const produced = call(Produce, {
  acks: -1,
  timeoutMs: 5000,
  topicData: BOTH.map((name) => ({ name, topicId: name, partitionData: [{ index: 0, records: batch() }] })),
})
const fetched = (replicaId: number): RequestStep =>
  call(Fetch, {
    replicaId,
    replicaState: { replicaId, replicaEpoch: -1 },
    maxWaitMs: 0,
    minBytes: 1,
    topics: BOTH.map((topic) => ({
      topic,
      topicId: topic,
      partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }],
    })),
  })
const named = (topics: readonly string[] | null, allowAutoTopicCreation = false): RequestStep =>
  call(Metadata, {
    topics: topics?.map((name) => ({ name })),
    allowAutoTopicCreation,
    includeTopicAuthorizedOperations: true,
    includeClusterAuthorizedOperations: true,
  })
const coordinator = (key: string, keyType: number): RequestStep =>
  call(FindCoordinator, { key, keyType, coordinatorKeys: [key] })
const configsOf = (resourceType: number, resourceName: string): RequestStep =>
  call(DescribeConfigs, { resources: [{ resourceType, resourceName, configurationKeys: ['retention.ms'] }] })
const resourceOf = (resourceType: number, resourceName: string) => ({
  resources: [{ resourceType, resourceName, configs: [] }],
  validateOnly: true,
})
const all = { resourceTypeFilter: 2, resourceNameFilter: '@a', principalFilter: null, hostFilter: null }
const filter = { ...all, patternTypeFilter: 3, operation: 1, permissionType: 1 }
const entry = { resourceType: 2, resourceName: '@b', principal: 'User:a', host: '*', operation: 3, permissionType: 3 }
const consumerBeat = call(ConsumerGroupHeartbeat, {
  groupId: '@g',
  memberId: 'member',
  memberEpoch: 0,
  rebalanceTimeoutMs: 1000,
  subscribedTopicNames: ['@a', '@b'],
  topicPartitions: [],
})
const offsets = [
  ['@a', 0, 5],
  ['@b', 0, 5],
] as const
/** Kafka resolves the pattern after its first response. */
const beatByPattern = call(
  ConsumerGroupHeartbeat,
  {
    groupId: '@g',
    memberId: 'member',
    memberEpoch: 0,
    rebalanceTimeoutMs: 1000,
    subscribedTopicNames: null,
    subscribedTopicRegex: '@.*',
    topicPartitions: [],
  },
  { until: hasTopicsOrError as never },
)
const byId = call(Metadata, ({ version }) => ({
  topics: BOTH.map((topicId) => ({ name: version < 10 ? topicId : null, topicId })),
  allowAutoTopicCreation: false,
}))
const fetchAllOffsets = call(OffsetFetch, ({ version }) => ({
  groupId: '@g',
  topics: version < 2 ? BOTH.map((name) => ({ name, partitionIndexes: [0] })) : null,
  groups: [{ groupId: '@g', topics: null }],
}))
const fetchOffsets = call(OffsetFetch, {
  groupId: '@g',
  topics: BOTH.map((name) => ({ name, partitionIndexes: [0] })),
  groups: [{ groupId: '@g', topics: BOTH.map((name) => ({ name, topicId: name, partitionIndexes: [0] })) }],
})

/** The permissions that are denied together, the request, and the setup requests of other clients. */
export type Row = readonly [permissions: readonly Right[], request: RequestStep, ...before: RequestStep[]]

const shareBeat = call(ShareGroupHeartbeat, {
  groupId: '@g',
  memberId: 'member',
  memberEpoch: 0,
  subscribedTopicNames: ['@a', '@b'],
})
const shareMember = { groupId: '@g', memberId: 'member', shareSessionEpoch: 0 }
const shareLimits = { maxWaitMs: 0, minBytes: 0, maxRecords: 1, batchSize: 1 }
const sharePlaces = [{ topicId: '@a', partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
const shareFetched = call(ShareFetch, {
  ...shareMember,
  ...shareLimits,
  topics: sharePlaces,
  forgottenTopicsData: [],
})
const acknowledgementBatches = [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }]
const shareAcknowledged = call(ShareAcknowledge, {
  ...shareMember,
  shareSessionEpoch: 1,
  topics: [{ topicId: '@a', partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
})
const sharedAltered = call(AlterShareGroupOffsets, {
  groupId: '@g',
  topics: [{ topicName: '@a', partitions: [{ partitionIndex: 0, startOffset: 0 }] }],
})
const stateOf = (fields: object) => ({
  groupId: '@g',
  topics: [{ topicId: '@a', partitions: [{ partition: 0, ...fields }] }],
})

const streamsBeat = call(StreamsGroupHeartbeat, streamsJoin())
const needsTopic = { stateChangelogTopics: [{ name: '@new', partitions: 0, replicationFactor: 1, topicConfigs: [] }] }

const OF_STREAMS_GROUPS: readonly Row[] = [
  [[onGroup('read')], streamsBeat],
  [[onTopic('describe')], streamsBeat],
  [[onCluster('create'), onTopic('create', '@new')], call(StreamsGroupHeartbeat, streamsJoin({}, needsTopic))],
  [[onGroup('describe')], call(StreamsGroupDescribe, { groupIds: ['@g', '@h'], includeAuthorizedOperations: true })],
  [
    [onTopic('describe')],
    call(StreamsGroupDescribe, { groupIds: ['@g'], includeAuthorizedOperations: true }),
    streamsBeat,
  ],
]

const OF_SHARE_GROUPS: readonly Row[] = [
  [[onGroup('read')], shareBeat],
  [[onTopic('describe')], shareBeat],
  [[onGroup('describe')], call(ShareGroupDescribe, { groupIds: ['@g', '@h'], includeAuthorizedOperations: true })],
  [[onTopic('describe')], call(ShareGroupDescribe, { groupIds: ['@g'], includeAuthorizedOperations: true }), shareBeat],
  [[onGroup('read')], shareFetched],
  [[onTopic('read')], shareFetched],
  [[onGroup('read')], shareAcknowledged],
  [[onTopic('read')], shareAcknowledged],
  ...[
    call(InitializeShareGroupState, stateOf({ stateEpoch: 0, startOffset: 0 }) as never),
    call(ReadShareGroupState, stateOf({ leaderEpoch: 0 }) as never),
    call(WriteShareGroupState, stateOf({ stateEpoch: 0, leaderEpoch: 0, startOffset: 0, stateBatches: [] }) as never),
    call(DeleteShareGroupState, stateOf({}) as never),
    call(ReadShareGroupStateSummary, stateOf({ leaderEpoch: 0 }) as never),
  ].map((request): Row => [[onCluster('clusterAction')], request]),
  [[onGroup('describe')], call(DescribeShareGroupOffsets, { groups: [{ groupId: '@g', topics: null }] })],
  [
    [onTopic('describe')],
    call(DescribeShareGroupOffsets, { groups: [{ groupId: '@g', topics: [{ topicName: '@a', partitions: [0] }] }] }),
  ],
  [[onGroup('read')], sharedAltered],
  [[onTopic('read')], sharedAltered],
  [[onGroup('delete')], call(DeleteShareGroupOffsets, { groupId: '@g', topics: [{ topicName: '@a' }] })],
  [[onTopic('read')], call(DeleteShareGroupOffsets, { groupId: '@g', topics: [{ topicName: '@a' }] }), sharedAltered],
]

export const TABLE: readonly Row[] = [
  [[onTopic('write')], produced],
  [[onId('write')], send({ producer: 5000 })],
  [[onTopic('read')], fetched(-1)],
  [[onCluster('clusterAction')], fetched(2)],
  [[onTopic('describe')], offsetAt(-1)],
  [[onTopic('describe')], named(BOTH)],
  [[onTopic('describe'), onCluster('describe')], named(null)],
  [[onTopic('read'), onTopic('alter'), onCluster('alter')], named(BOTH)],
  [[onCluster('create'), onTopic('create', '@new')], named(['@new'], true)],
  [[onTopic('describe')], byId],
  [[onGroup('read')], commit({ offsets })],
  [[onTopic('read')], commit({ offsets })],
  [[onGroup('describe')], fetchOffsets],
  [[onTopic('describe')], fetchOffsets],
  [[onTopic('describe')], fetchAllOffsets, commit({ offsets })],
  [[onGroup('describe')], coordinator('@g', 0)],
  [[onId('describe')], coordinator('@t', 1)],
  [[onCluster('clusterAction')], coordinator(`g:${ZERO_UUID}:0`, 2)],
  [[onGroup('read')], join()],
  [[onGroup('read')], beat({ memberId: 'm' })],
  [[onGroup('read')], leave([{ memberId: 'm' }])],
  [[onGroup('read')], sync({ memberId: 'm' })],
  [[onGroup('describe')], call(DescribeGroups, { groups: ['@g', '@h'], includeAuthorizedOperations: true })],
  [[onGroup('delete')], call(DescribeGroups, { groups: ['@g', '@h'], includeAuthorizedOperations: true })],
  [[onGroup('describe'), onCluster('describe')], call(ListGroups, {}), commit({ offsets })],
  [[onGroup('describe')], call(ListGroups, {}), commit({ offsets })],
  [[onCluster('describe')], call(ListGroups, {}), commit({ offsets })],
  [[onCluster('create'), onTopic('create', '@new')], create([{ name: '@new' }, { name: '@other' }])],
  [[onTopic('describeConfigs', '@new')], create([{ name: '@new' }])],
  [[onCluster('create')], create([{ name: '@new' }])],
  [[onTopic('create', '@new')], create([{ name: '@new' }])],
  [
    [onTopic('delete')],
    call(DeleteTopics, { topicNames: ['@a'], topics: [{ name: '@a', topicId: ZERO_UUID }], timeoutMs: 5000 }),
  ],
  [
    [onCluster('delete'), onTopic('delete')],
    call(DeleteTopics, { topicNames: ['@a'], topics: [{ name: '@a', topicId: ZERO_UUID }], timeoutMs: 5000 }),
  ],
  [
    [onCluster('delete'), onTopic('delete'), onTopic('describe')],
    call(DeleteTopics, { topicNames: ['@a'], topics: [{ name: null, topicId: '@a' }], timeoutMs: 5000 }),
  ],
  [
    [onTopic('delete'), onTopic('describe')],
    call(DeleteTopics, { topicNames: ['@a'], topics: [{ name: null, topicId: '@a' }], timeoutMs: 5000 }),
  ],
  [
    [onCluster('delete'), onTopic('describe')],
    call(DeleteTopics, { topicNames: ['@a'], topics: [{ name: '@a', topicId: ZERO_UUID }], timeoutMs: 5000 }),
  ],
  [
    [onTopic('delete')],
    call(DeleteRecords, {
      topics: BOTH.map((name) => ({ name, partitions: [{ partitionIndex: 0, offset: 0 }] })),
      timeoutMs: 5000,
    }),
  ],
  [[onId('write')], init()],
  // Versions below 6 cannot request a two-phase commit.
  [[onId('twoPhaseCommit')], init()],
  [
    [onCluster('idempotentWrite'), onTopic('write', '*')],
    call(InitProducerId, { transactionalId: null, transactionTimeoutMs: 1000 }),
  ],
  [[onCluster('idempotentWrite')], call(InitProducerId, { transactionalId: null, transactionTimeoutMs: 1000 })],
  [[onTopic('write', '*')], call(InitProducerId, { transactionalId: null, transactionTimeoutMs: 1000 })],
  [
    [onTopic('describe')],
    call(OffsetForLeaderEpoch, {
      replicaId: -1,
      topics: BOTH.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] })),
    }),
  ],
  [
    [onCluster('clusterAction'), onTopic('describe')],
    call(OffsetForLeaderEpoch, {
      replicaId: -1,
      topics: BOTH.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] })),
    }),
  ],
  [[onId('write')], add({ producer: 5000 })],
  [
    [onTopic('write')],
    add({
      producer: 5000,
      partitions: [
        ['@a', 0],
        ['@b', 0],
      ],
    }),
  ],
  [[onCluster('clusterAction')], add({ producer: 5000 })],
  [[onId('write')], addOffsets({ producer: 5000 })],
  [[onGroup('read')], addOffsets({ producer: 5000 })],
  [[onId('write')], end({ producer: 5000 })],
  [[onCluster('alter'), onCluster('clusterAction')], mark([{ producer: 5000 }])],
  [[onCluster('alter')], mark([{ producer: 5000 }])],
  [[onCluster('clusterAction')], mark([{ producer: 5000 }])],
  [[onId('write')], commitOffsets({ producer: 5000 })],
  [[onGroup('read')], commitOffsets({ producer: 5000 })],
  [[onTopic('read')], commitOffsets({ producer: 5000 })],
  [[onCluster('describe')], call(DescribeAcls, filter)],
  [[onCluster('alter')], call(CreateAcls, { creations: [entry, entry] })],
  [[onCluster('alter')], call(DeleteAcls, { filters: [filter, filter] })],
  [[onTopic('describeConfigs')], configsOf(2, '@a')],
  [[onCluster('describeConfigs')], configsOf(4, '1')],
  [[onCluster('describeConfigs')], configsOf(8, '1')],
  [[onCluster('describeConfigs')], configsOf(16, 'metrics')],
  [[onGroup('describeConfigs')], configsOf(32, '@g')],
  [[onTopic('alterConfigs')], call(AlterConfigs, resourceOf(2, '@a'))],
  [[onCluster('alterConfigs')], call(AlterConfigs, resourceOf(4, '1'))],
  [[onCluster('alterConfigs')], call(AlterConfigs, resourceOf(8, '1'))],
  [[onCluster('alterConfigs')], call(AlterConfigs, resourceOf(16, 'metrics'))],
  [[onGroup('alterConfigs')], call(AlterConfigs, resourceOf(32, '@g'))],
  [[onTopic('alterConfigs')], call(IncrementalAlterConfigs, resourceOf(2, '@a'))],
  [[onCluster('alterConfigs')], call(IncrementalAlterConfigs, resourceOf(4, '1'))],
  [[onCluster('alterConfigs')], call(IncrementalAlterConfigs, resourceOf(8, '1'))],
  [[onCluster('alterConfigs')], call(IncrementalAlterConfigs, resourceOf(16, 'metrics'))],
  [[onGroup('alterConfigs')], call(IncrementalAlterConfigs, resourceOf(32, '@g'))],
  [
    [onCluster('alter')],
    call(AlterReplicaLogDirs, { dirs: [{ path: '/none', topics: [{ name: '@a', partitions: [0] }] }] }),
  ],
  [[onCluster('describe')], call(DescribeLogDirs, { topics: [{ topic: '@a', partitions: [0] }] })],
  [
    [onTopic('alter')],
    call(CreatePartitions, {
      topics: BOTH.map((name) => ({ name, count: 2, assignments: null })),
      timeoutMs: 5000,
      validateOnly: true,
    }),
  ],
  [[onGroup('delete')], call(DeleteGroups, { groupsNames: ['@g', '@h'] })],
  [
    [onCluster('alter')],
    call(ElectLeaders, { electionType: 0, topicPartitions: [{ topic: '@a', partitions: [0] }], timeoutMs: 5000 }),
  ],
  [
    [onCluster('alter')],
    call(AlterPartitionReassignments, {
      topics: [{ name: '@a', partitions: [{ partitionIndex: 0, replicas: [1] }] }],
      timeoutMs: 5000,
    }),
  ],
  [[onCluster('describe')], call(ListPartitionReassignments, { topics: null, timeoutMs: 5000 })],
  [
    [onGroup('delete')],
    call(OffsetDelete, { groupId: '@g', topics: BOTH.map((name) => ({ name, partitions: [{ partitionIndex: 0 }] })) }),
  ],
  [
    [onTopic('read')],
    call(OffsetDelete, { groupId: '@g', topics: BOTH.map((name) => ({ name, partitions: [{ partitionIndex: 0 }] })) }),
    commit({ offsets }, { on: 'first' }),
  ],
  [
    [onCluster('alter')],
    call(UpdateFeatures, { timeoutMs: 5000, featureUpdates: [{ feature: 'group.version', maxVersionLevel: 1 }] }),
  ],
  [[onCluster('describe')], call(DescribeCluster, { includeClusterAuthorizedOperations: true })],
  [[onCluster('alter')], call(DescribeCluster, { includeClusterAuthorizedOperations: true })],
  [
    [onTopic('read')],
    producers([
      ['@a', 0],
      ['@b', 0],
    ]),
  ],
  [[onCluster('describe')], quorum()],
  [[onCluster('alter')], call(UnregisterBroker, { brokerId: 9 })],
  [[onId('describe')], described('@t', '@u')],
  [[onTopic('describe')], described('@t'), init(), add({}, BY_NAME)],
  [[onId('describe')], listed(), init({}, { on: 'first' })],
  [[onGroup('read')], consumerBeat],
  [[onTopic('describe')], consumerBeat],
  [[onTopic('describe')], beatByPattern],
  [[onGroup('describe')], call(ConsumerGroupDescribe, { groupIds: ['@g', '@h'], includeAuthorizedOperations: true })],
  [
    [onTopic('describe')],
    call(ConsumerGroupDescribe, { groupIds: ['@g'], includeAuthorizedOperations: true }),
    consumerBeat,
  ],
  [[onCluster('describeConfigs')], call(DescribeClientQuotas, { components: [], strict: false })],
  [
    [onCluster('alterConfigs')],
    call(AlterClientQuotas, {
      entries: [
        {
          entity: [{ entityType: 'user', entityName: 'a' }],
          ops: [{ key: 'producer_byte_rate', value: 1, remove: false }],
        },
      ],
      validateOnly: true,
    }),
  ],
  [[onCluster('describe')], call(DescribeUserScramCredentials, { users: [{ name: 'nobody' }] })],
  [
    [onCluster('alter')],
    call(AlterUserScramCredentials, { deletions: [{ name: 'nobody', mechanism: 1 }], upsertions: [] }),
  ],
  [[onCluster('describeConfigs')], call(ListConfigResources, { resourceTypes: [2] })],
  [
    [onTopic('describe')],
    call(DescribeTopicPartitions, { topics: BOTH.map((name) => ({ name })), responsePartitionLimit: 9 }),
  ],
  [[onTopic('alter')], call(DescribeTopicPartitions, { topics: [{ name: '@a' }], responsePartitionLimit: 9 })],
  [[onTopic('describe')], call(DescribeTopicPartitions, { topics: [], responsePartitionLimit: 2000 })],
  ...OF_SHARE_GROUPS,
  ...OF_STREAMS_GROUPS,
]

function hasTopicsOrError(reply: { errorCode: number; assignment: { topicPartitions: unknown[] } | null }): boolean {
  return reply.errorCode !== 0 || (reply.assignment?.topicPartitions.length ?? 0) > 0
}
