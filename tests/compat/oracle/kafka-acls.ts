/**
 * The permissions that Apache Kafka 4.4's request handlers require, by API. For APIs that Ottla serves, each permission
 * is denied once in a scenario (scenarios/rights-table.ts, scenarios/38-delegation-tokens.ts). An API without
 * permissions serves every authenticated client.
 */
import type { AclOperationName, AclResourceType } from '@ottla/protocol'

type Permissions = { readonly [type in AclResourceType]?: readonly AclOperationName[] }

const NONE: Permissions = {}
const READ_GROUP: Permissions = { group: ['read'] }
const DESCRIBE_CLUSTER: Permissions = { cluster: ['describe'] }
const OF_BROKERS: Permissions = { cluster: ['clusterAction'] }
const ALTER_CLUSTER: Permissions = { cluster: ['alter'] }

const KAFKA_PERMISSIONS: Readonly<Record<string, Permissions>> = {
  Produce: { transactionalId: ['write'], topic: ['write'] },
  Fetch: { topic: ['read'], cluster: ['clusterAction'] },
  ListOffsets: { topic: ['describe'] },
  Metadata: { topic: ['describe', 'create'], cluster: ['create', 'describe'] },
  OffsetCommit: { group: ['read'], topic: ['read'] },
  OffsetFetch: { group: ['describe'], topic: ['describe'] },
  FindCoordinator: { group: ['describe'], transactionalId: ['describe'], cluster: ['clusterAction'] },
  JoinGroup: READ_GROUP,
  Heartbeat: READ_GROUP,
  LeaveGroup: READ_GROUP,
  SyncGroup: READ_GROUP,
  DescribeGroups: { group: ['describe'] },
  ListGroups: { cluster: ['describe'], group: ['describe'] },
  SaslHandshake: NONE,
  ApiVersions: NONE,
  CreateTopics: { cluster: ['create'], topic: ['create', 'describeConfigs'] },
  DeleteTopics: { cluster: ['delete'], topic: ['delete', 'describe'] },
  DeleteRecords: { topic: ['delete'] },
  InitProducerId: { transactionalId: ['write', 'twoPhaseCommit'], cluster: ['idempotentWrite'], topic: ['write'] },
  OffsetForLeaderEpoch: { cluster: ['clusterAction'], topic: ['describe'] },
  AddPartitionsToTxn: { cluster: ['clusterAction'], transactionalId: ['write'], topic: ['write'] },
  AddOffsetsToTxn: { transactionalId: ['write'], group: ['read'] },
  EndTxn: { transactionalId: ['write'] },
  WriteTxnMarkers: { cluster: ['alter', 'clusterAction'] },
  TxnOffsetCommit: { transactionalId: ['write'], group: ['read'], topic: ['read'] },
  DescribeAcls: DESCRIBE_CLUSTER,
  CreateAcls: ALTER_CLUSTER,
  DeleteAcls: ALTER_CLUSTER,
  DescribeConfigs: { topic: ['describeConfigs'], cluster: ['describeConfigs'], group: ['describeConfigs'] },
  AlterConfigs: { topic: ['alterConfigs'], cluster: ['alterConfigs'], group: ['alterConfigs'] },
  AlterReplicaLogDirs: ALTER_CLUSTER,
  DescribeLogDirs: DESCRIBE_CLUSTER,
  SaslAuthenticate: NONE,
  CreatePartitions: { topic: ['alter'] },
  CreateDelegationToken: { user: ['createTokens'] },
  // Only the owner and the renewers of a token may renew it or expire it.
  RenewDelegationToken: NONE,
  ExpireDelegationToken: NONE,
  DescribeDelegationToken: { delegationToken: ['describe'], user: ['describeTokens'] },
  DeleteGroups: { group: ['delete'] },
  ElectLeaders: ALTER_CLUSTER,
  IncrementalAlterConfigs: { topic: ['alterConfigs'], cluster: ['alterConfigs'], group: ['alterConfigs'] },
  AlterPartitionReassignments: ALTER_CLUSTER,
  ListPartitionReassignments: DESCRIBE_CLUSTER,
  OffsetDelete: { group: ['delete'], topic: ['read'] },
  DescribeClientQuotas: { cluster: ['describeConfigs'] },
  AlterClientQuotas: { cluster: ['alterConfigs'] },
  DescribeUserScramCredentials: DESCRIBE_CLUSTER,
  AlterUserScramCredentials: ALTER_CLUSTER,
  DescribeQuorum: DESCRIBE_CLUSTER,
  UpdateFeatures: ALTER_CLUSTER,
  DescribeCluster: DESCRIBE_CLUSTER,
  DescribeProducers: { topic: ['read'] },
  UnregisterBroker: ALTER_CLUSTER,
  DescribeTransactions: { transactionalId: ['describe'], topic: ['describe'] },
  ListTransactions: { transactionalId: ['describe'] },
  ConsumerGroupHeartbeat: { group: ['read'], topic: ['describe'] },
  ConsumerGroupDescribe: { group: ['describe'], topic: ['describe'] },
  ShareGroupHeartbeat: { group: ['read'], topic: ['describe'] },
  ShareGroupDescribe: { group: ['describe'], topic: ['describe'] },
  // The create permission is required for the application's internal topics.
  StreamsGroupHeartbeat: { group: ['read'], topic: ['describe', 'create'], cluster: ['create'] },
  StreamsGroupDescribe: { group: ['describe'], topic: ['describe'] },
  ShareFetch: { group: ['read'], topic: ['read'] },
  ShareAcknowledge: { group: ['read'], topic: ['read'] },
  InitializeShareGroupState: OF_BROKERS,
  ReadShareGroupState: OF_BROKERS,
  WriteShareGroupState: OF_BROKERS,
  DeleteShareGroupState: OF_BROKERS,
  ReadShareGroupStateSummary: OF_BROKERS,
  DescribeShareGroupOffsets: { group: ['describe'], topic: ['describe'] },
  AlterShareGroupOffsets: { group: ['read'], topic: ['read'] },
  DeleteShareGroupOffsets: { group: ['delete'], topic: ['read'] },
  ListConfigResources: { cluster: ['describeConfigs'] },
  DescribeTopicPartitions: { topic: ['describe'] },
}

/** Returns the permissions in the form `operation on type`, or undefined if the API is not listed. */
export function permissionsOf(api: string): string[] | undefined {
  const permissions = KAFKA_PERMISSIONS[api]
  if (permissions === undefined) return undefined
  return Object.entries(permissions).flatMap(([type, operations]) =>
    operations.map((operation) => `${operation} on ${type}`),
  )
}
