/** The public admin operations. Each operation is a function that takes a client. */
export type { Acl, AclFilter, QuotaEntity, QuotaName } from '@ottla/protocol'
export {
  type AccessCheck,
  type AccessDecision,
  type AccessExplanation,
  type AccessQuery,
  explainAccess,
} from './admin/access.ts'
export { type AclOutcome, type AclQuery, deleteAcls, listAcls } from './admin/acls.ts'
export type { ItemOutcome } from './admin/admin-error.ts'
export type { AdminOptions, Outcome } from './admin/call.ts'
export {
  alterGroupOffsets,
  alterPartitionReassignments,
  alterQuotas,
  createAcls,
  createPartitions,
  createTopics,
  deleteGroupOffsets,
  deleteGroups,
  deleteRecords,
  deleteTopics,
  electLeaders,
  incrementalAlterConfigs,
  removeMembers,
  resetGroupOffsets,
} from './admin/changes.ts'
export {
  type ClusterDescription,
  describeCluster,
  describeLogDirs,
  type LogDirectory,
  unregisterBroker,
} from './admin/cluster.ts'
export {
  type ConfigChange,
  type ConfigDescription,
  type ConfigEntry,
  type ConfigResource,
  type ConfigSource,
  describeConfigs,
} from './admin/configs.ts'
export type { ElectionOutcome } from './admin/elections.ts'
export { describeFeatures, type FeatureLevel, type FeatureUpdate, updateFeatures } from './admin/features.ts'
export {
  endOffsets,
  type GroupOffset,
  listGroupOffsets,
  type PartitionOutcome,
  type ResetOffset,
} from './admin/group-offsets.ts'
export {
  describeGroups,
  type GroupDescription,
  type GroupListing,
  type GroupMember,
  listGroups,
} from './admin/groups.ts'
export { type ClientQuotas, listQuotas, type QuotaChange } from './admin/quotas.ts'
export {
  listPartitionReassignments,
  type Reassignment,
  type ReassignmentOutcome,
  type RunningReassignment,
} from './admin/reassignments.ts'
export type { DeletedRecords, RecordDeletion } from './admin/records.ts'
export {
  type CreatedTopic,
  describeTopics,
  listTopics,
  type NewTopic,
  type TopicDescription,
  type TopicPartition,
} from './admin/topics.ts'
export {
  abortTransaction,
  describeProducers,
  describeTransactions,
  listTransactions,
  type PartitionProducer,
  type PartitionProducers,
  type TransactionDescription,
  type TransactionFilter,
  type TransactionListing,
  type TransactionToAbort,
} from './admin/transactions.ts'
export {
  deleteUserCredential,
  listUserCredentials,
  type NewUserCredential,
  setUserCredential,
  type UserCredential,
} from './admin/users.ts'
export type { GroupPartition } from './consumer/group/membership.ts'
export type { NewOffset } from './consumer/group/offset-requests.ts'
export { type Isolation, listOffsets, type OffsetAnswer, type OffsetQuery, type OffsetSpec } from './offsets.ts'
