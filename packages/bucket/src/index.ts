/** The object store operations of `ottla bucket`. They do not require a running broker. */

export { ATTACHMENT, formatAttachment, ObjectStoreProblem } from '@ottla/config'
export { type BucketAccess, BucketError } from './access.ts'
export { isPlaceholder } from './added-segments.ts'
export { type AttachedPartition, attachedPartition, unattachedRange } from './attached-partition.ts'
export { type PartitionFolder, readPartition, readPartitions } from './partition-folder.ts'
export { type QuarantinedObject, quarantinedIn, quarantinedRecords } from './quarantined-objects.ts'
export { discardFrom, needsRebuild, rebuildManifest } from './rebuild.ts'
export { recoverPartition } from './recovery.ts'
export type { OffsetRange, RecoveredPartition } from './segment-chain.ts'
export { assertNotSwept, claimTopic, type StagedTopic, stagedTopics, stagePartition, stageTopic } from './staging.ts'
export { isUsedBy, listClusters, listTopics, type StoredTopic } from './stored-topics.ts'
export { type BucketFinding, verifyPartition } from './verification.ts'
