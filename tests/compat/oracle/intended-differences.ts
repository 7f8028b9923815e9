/**
 * The intended differences from Apache Kafka. A page of differences explains each under its `reason`. The test fails if
 * it finds a difference that is not listed here, or if a listed difference no longer occurs.
 */
import { OWN_SETTINGS } from '@ottla/config/testing/own-settings.ts'
import type { Difference } from './compare.ts'

export interface IntendedDifference {
  /** The title of a section of docs/reference/protocol-differences.md or packages/broker/differences.md. */
  readonly reason: string
  /** Default: all APIs. */
  readonly api?: string
  readonly scenario?: RegExp
  /** The path as compare.ts writes it: `step 3: topics[@a].errorCode`. */
  readonly path: RegExp
  /** The values that Kafka and Ottla return. Default: any values. */
  readonly kafka?: readonly unknown[]
  readonly ottla?: readonly unknown[]
  /** Whether the difference depends on the timing of a background task, and so may not occur. */
  readonly isOptional?: boolean
}

const ABSENT = '<absent>'
const TEXT = '<text>'
const UNKNOWN = 'UNKNOWN_SERVER_ERROR'

const MORE_DETAIL: readonly IntendedDifference[] = [
  { path: /errorMessage$/, kafka: [null, ''], ottla: [TEXT] },
  { api: 'Produce', path: /recordErrors$/ },
  { api: 'Fetch', scenario: /replica that is none/, path: /nodeEndpoints$/ },
].map((intended) => ({ reason: 'Error messages have more detail', ...intended }))

const NOT_SERVED: readonly IntendedDifference[] = [
  { api: 'ApiVersions', path: /(apiKeys|supportedFeatures|finalizedFeatures)\[[^\]]+\]$/, ottla: [ABSENT] },
  { api: 'Metadata', scenario: /pipelined/, path: /apiKeys\[\d+\]$/, ottla: [ABSENT] },
  { api: 'SaslHandshake', path: /apiKeys\[\d+\]$/, ottla: [ABSENT] },
].map((intended) => ({ reason: 'ApiVersions lists only supported APIs', ...intended }))

const REMOVED_VERSIONS: readonly IntendedDifference[] = [
  { path: /apiKeys\[(2|8|9|19|20|23|27|29|30|31|32|34|35|38|39|40|41)\]\.minVersion$/, ottla: [0] },
  // These fields are not sent in any version of Kafka 4. The decoder fills them in, and a recording may lack them.
  { path: /\.(oldStyleOffsets|isDefault)$/, kafka: [ABSENT], isOptional: true },
].map((intended) => ({ reason: 'Versions that Kafka 4 has removed', ...intended }))

const OWN_FEATURE: readonly IntendedDifference[] = [
  { api: 'ApiVersions', path: /(supportedFeatures|finalizedFeatures)\[ottla\.metadata\]$/, kafka: [ABSENT] },
].map((intended) => ({ reason: 'Ottla’s own feature', ...intended }))

/** The differences that occur when the consumer has already finished the preceding record. */
const ALREADY_FINISHED: readonly IntendedDifference[] = [
  { api: 'ShareFetch', scenario: /^records are delivered once/, path: /^step 11: .*acknowledgeError(Code|Message)$/ },
  { api: 'ShareAcknowledge', scenario: /^acknowledgements that cannot be$/, path: /^step 22: .*errorCode$/ },
].map((intended) => ({ reason: 'Record delivery in share groups', kafka: [0, null, 'NONE'], ...intended }))

/** A leader uses this field to detect whether an unclean election lost records that the group had read. */
const WRITER_EPOCH: IntendedDifference = {
  reason: 'Record delivery in share groups',
  path: /writerEpoch$/,
  kafka: [ABSENT],
}

const LEADER_AFTER_ERROR: readonly IntendedDifference[] = ['ShareFetch', 'ShareAcknowledge'].map((api) => ({
  reason: 'Record delivery in share groups',
  api,
  path: /currentLeader\.leader(Id|Epoch)$/,
  kafka: [0],
  ottla: [-1],
}))

const IMPOSSIBLE_VALUES: readonly IntendedDifference[] = [
  { api: 'OffsetFetch', scenario: /^members of consumer groups$/, path: /errorCode$/, kafka: [UNKNOWN] },
  {
    api: 'Produce',
    scenario: /length|no meaning|broken/,
    path: /errorCode$/,
    kafka: [UNKNOWN],
    ottla: ['INVALID_RECORD'],
  },
  { api: 'Produce', scenario: /no meaning/, path: /logStartOffset$/ },
  { api: 'Produce', scenario: /^timestamps outside/, path: /records\[1\]\.maxTimestamp$/ },
  { api: 'Fetch', scenario: /^isolation levels/, path: /^step [67]:/ },
  { api: 'Fetch', scenario: /^the first batch comes whole/, path: /^step 1[56]:/ },
  { api: 'ListOffsets', scenario: /^isolation levels/, path: /^step 1[0-2]:/ },
  { api: 'ListOffsets', scenario: /^leader epochs/, path: /^step 1[23]:/ },
  { api: 'OffsetForLeaderEpoch', scenario: /^epochs that are known/, path: /^step 8:/ },
  { api: 'OffsetForLeaderEpoch', scenario: /^leader epochs/, path: /^step 4:/ },
  { api: 'Metadata', scenario: /^topics by id/, path: /^step 6:/ },
  { api: 'DescribeTopicPartitions', scenario: /bad names/, path: /^step 3:/ },
  {
    api: 'IncrementalAlterConfigs',
    scenario: /^operations/,
    path: /errorCode$/,
    kafka: [UNKNOWN],
    ottla: ['INVALID_REQUEST'],
  },
].map((intended) => ({ reason: 'Invalid values', ...intended }))

const UNDOCUMENTED = {
  reason: 'Not every setting is documented',
  api: 'DescribeConfigs',
  path: /documentation$/,
  kafka: [TEXT],
  ottla: [null],
}

const TWICE: readonly IntendedDifference[] = [
  { api: 'Produce', scenario: /twice in one request/ },
  { api: 'ListOffsets', scenario: /twice in one request/ },
  { api: 'DeleteRecords', scenario: /twice in one request/ },
  { api: 'DescribeConfigs', scenario: /one twice/ },
].map((intended) => ({
  reason: 'A partition or resource that is named twice',
  path: /(topics|partitions|partitionResponses|highWatermark|lastStableOffset|records|results)$/,
  ...intended,
}))

const EMPTY_LISTS: readonly IntendedDifference[] = [
  { api: 'Produce', scenario: /no partitions/ },
  { api: 'ListOffsets', scenario: /^unknown topics/ },
  { api: 'DeleteRecords', scenario: /^unknown topics/ },
].map((intended) => ({ reason: 'A topic without partitions in a request', path: /\]$/, kafka: [ABSENT], ...intended }))

const AUTHENTICATION: readonly IntendedDifference[] = [
  {
    reason: 'Requests that Kafka never answers',
    api: 'SaslHandshake',
    scenario: /^several questions for versions/,
    path: /^step 7:$/,
    kafka: ['<closed>'],
  },
]

const TRANSACTIONS: readonly IntendedDifference[] = [
  {
    reason: 'A commit after the transaction timeout',
    path: /^step \d+: errorCode$/,
    kafka: ['INVALID_TXN_STATE'],
    ottla: ['PRODUCER_FENCED'],
  },
  {
    reason: 'A new topic in a transaction',
    api: 'AddPartitionsToTxn',
    path: /partitionErrorCode$/,
    kafka: ['OPERATION_NOT_ATTEMPTED'],
  },
  {
    reason: 'Invalid values',
    api: 'Produce',
    scenario: /^an epoch that the producer does not have yet/,
    path: /^step 5:/,
  },
  {
    reason: 'Aborted transactions after the fetched records',
    api: 'Fetch',
    scenario: /^aborted transactions are told/,
    path: /^step 27:.*abortedTransactions$/,
  },
  {
    reason: 'Invalid values',
    api: 'WriteTxnMarkers',
    scenario: /^epochs of producers/,
    path: /errorCode$/,
    kafka: [UNKNOWN],
    ottla: ['INVALID_PRODUCER_EPOCH'],
  },
  {
    reason: 'A topic without partitions in a request',
    api: 'WriteTxnMarkers',
    scenario: /^several markers/,
    path: /^step 3: markers$/,
  },
  {
    reason: 'Requests that Kafka never answers',
    api: 'AddPartitionsToTxn',
    scenario: /^no transactions in a request/,
    path: /^step 1:$/,
    kafka: ['<nothing>'],
  },
]

const SETTINGS: readonly IntendedDifference[] = [
  UNDOCUMENTED,
  {
    reason: 'Ottla’s own settings',
    path: new RegExp(`configs\\[(${OWN_SETTINGS.join('|').replaceAll('.', '\\.')})\\]$`),
    kafka: [ABSENT],
  },
  { reason: 'Client metrics', path: /apiKeys\[(71|72)\]$/, kafka: [ABSENT] },
  { reason: 'Client metrics', path: /deltaTemporality$/, kafka: [true] },
  { reason: 'min.insync.replicas is an ordinary setting', path: /configs\[min\.insync\.replicas\]/ },
  {
    reason: 'min.insync.replicas is an ordinary setting',
    api: 'AlterConfigs',
    scenario: /cannot change/,
    path: /^step (9|10):/,
  },
  {
    reason: 'min.insync.replicas is an ordinary setting',
    api: 'IncrementalAlterConfigs',
    scenario: /cannot change/,
    path: /^step 9:/,
  },
  {
    reason: 'Addresses and directories belong to each broker',
    api: 'DescribeConfigs',
    path: /configs\[(process\.roles|controller\.[a-z.]+|(advertised\.)?listeners|listener\.security\.protocol\.map|log\.dirs)\]\.(value|configSource|synonyms)/,
  },
  {
    reason: 'Dynamic listeners and TLS',
    api: 'DescribeConfigs',
    path: /configs\[(principal|sasl|ssl)[a-z.]*\]\.readOnly$/,
    kafka: [false],
    ottla: [true],
  },
  {
    reason: 'Dynamic listeners and TLS',
    api: 'DescribeConfigs',
    path: /configs\[advertised\.listeners\]\.readOnly$/,
    kafka: [true],
    ottla: [false],
  },
  {
    reason: 'Record delivery in share groups',
    api: 'DescribeConfigs',
    path: /configs\[share\.isolation\.level\]\.(value|synonyms)/,
  },
  {
    reason: 'Unknown settings are rejected',
    scenario: /cannot change/,
    path: /^step 3:/,
    kafka: ['NONE', null],
  },
]

const PROTECTED_INTERNAL_TOPIC: IntendedDifference = {
  reason: 'Defaults of one topic',
  api: 'DeleteTopics',
  scenario: /^an internal topic$/,
  // The topic remains, so step 1 cannot create it again for the next version.
  path: /^step [134]:/,
}

const ROLLS_BY_APPEND: IntendedDifference = {
  reason: 'Retention counts from the append',
  api: 'DescribeLogDirs',
  scenario: /^a segment ends where its first batch is segment.ms older$/,
  path: /partitionSize$/,
}

const NO_TIME: readonly IntendedDifference[] = ['CreateTopics', 'DeleteTopics', 'CreatePartitions'].map((api) => ({
  reason: 'A timeout of 0',
  api,
  scenario: /^time limits$/,
  path: /^step [1-5]:/,
}))

const CONNECTIONS: readonly IntendedDifference[] = [
  {
    reason: 'Connections beyond the limit',
    api: 'Metadata',
    scenario: /more than max\.connections$/,
    path: /^step 3:$/,
    kafka: ['<nothing>'],
    ottla: ['<closed>'],
  },
  {
    reason: 'Idle time starts at the last response',
    api: 'Metadata',
    scenario: /is not silent$/,
    path: /^step 1:$/,
    kafka: ['<closed>'],
  },
]

const ONE_BY_ONE: readonly IntendedDifference[] = [
  ...[{ api: 'SyncGroup', scenario: /^a follower that waits leaves/, path: /^step 9:$/ }].map((intended) => ({
    reason: 'Requests that Kafka never answers',
    kafka: ['<nothing>'],
    ...intended,
  })),
  {
    reason: 'Topics are auto-created before the Metadata response',
    api: 'Metadata',
    scenario: /may be created/,
    path: /^step 1:/,
  },
  {
    reason: 'Requests that Kafka never answers',
    api: 'Produce',
    scenario: /^a null/,
    path: /:$/,
    kafka: ['<nothing>'],
  },
  {
    reason: 'Requests that Kafka never answers',
    api: 'AlterConfigs',
    scenario: /^a resource twice/,
    path: /:$/,
    kafka: ['<nothing>'],
  },
  { reason: 'The order of partitions in a fetch response', api: 'Fetch', path: / order$/ },
  {
    reason: 'Offsets inside a batch are corrected',
    api: 'Produce',
    scenario: /structure is broken/,
    path: /^step 9:/,
  },
  {
    reason: 'The timestamp of a duplicate batch',
    api: 'Produce',
    scenario: /again|last five|wrap|0 follows|with a retry|duplicates|records of a transaction/,
    path: /logAppendTimeMs$/,
    ottla: [-1],
  },
  {
    reason: 'Names that collide in one request',
    api: 'CreateTopics',
    scenario: /collide/,
    path: /^step [45]:.*\[@c_d\]/,
  },
  {
    reason: 'Access control lists',
    api: 'AlterShareGroupOffsets',
    scenario: /^without read on topic/,
    path: /topicId$/,
    ottla: [null],
  },
  {
    reason: 'Tiered storage',
    api: 'ListOffsets',
    scenario: /^a tiered topic$/,
    path: /^step 6: .*(offset|leaderEpoch)$/,
    kafka: [-1],
    ottla: [0],
  },
  {
    reason: 'Tiered storage',
    api: 'ListOffsets',
    scenario: /^a tiered topic$/,
    path: /leaderEpoch$/,
    kafka: [0],
    ottla: [1000],
    isOptional: true,
  },
  {
    reason: 'The newest record of an empty log',
    api: 'ListOffsets',
    scenario: /beginning was deleted/,
    path: /^step 20:/,
  },
  {
    reason: 'A static member that changes its protocol',
    api: 'ConsumerGroupHeartbeat',
    scenario: /changes its protocol and keeps its name$/,
    path: /^step [34]:.*([eE]poch$|topicPartitions)/,
  },
]

const UNHEARD_EPOCHS: readonly IntendedDifference[] = [
  { api: 'ConsumerGroupHeartbeat', scenario: /^epochs of members$/, path: /^step 1[01567]:/ },
  { api: 'OffsetFetch', scenario: /^members of consumer groups$/, path: /^step 4:/ },
].map((intended) => ({ reason: 'A consumer whose heartbeats are not answered', ...intended }))

const WAITING: readonly IntendedDifference[] = [
  { reason: 'A member that waits for partitions', path: /heartbeatIntervalMs$/, kafka: [5000], ottla: [500] },
  { reason: 'The first records of a share group', path: /heartbeatIntervalMs$/, kafka: [5000], ottla: [100] },
]

/**
 * All records of the partition have been deleted, and the scenario waits only for the retention of another partition.
 */
const EMPTIED_PARTITION: IntendedDifference = {
  reason: 'When old segments are deleted',
  api: 'DescribeLogDirs',
  scenario: /^what lies in the newest segment stays$/,
  path: /partitions\[1\]\.partitionSize$/,
  ottla: [0],
  isOptional: true,
}

const REVISIONS: IntendedDifference = {
  reason: 'The metadata quorum',
  api: 'DescribeQuorum',
  scenario: /^the metadata log$/,
  path: /(leaderEpoch|highWatermark|logEndOffset|Timestamp)$|\.listeners\[/,
}

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  ...[
    MORE_DETAIL,
    NOT_SERVED,
    REMOVED_VERSIONS,
    OWN_FEATURE,
    ALREADY_FINISHED,
    WRITER_EPOCH,
    LEADER_AFTER_ERROR,
    IMPOSSIBLE_VALUES,
  ],
  ...[
    TWICE,
    EMPTY_LISTS,
    SETTINGS,
    NO_TIME,
    PROTECTED_INTERNAL_TOPIC,
    ROLLS_BY_APPEND,
    CONNECTIONS,
    ONE_BY_ONE,
    UNHEARD_EPOCHS,
    WAITING,
    AUTHENTICATION,
    TRANSACTIONS,
    EMPTIED_PARTITION,
    REVISIONS,
  ],
].flat()

export function intendedFor(
  place: { api: string; scenario: string },
  difference: Difference,
): IntendedDifference | undefined {
  return INTENDED_DIFFERENCES.find(
    ({ api, scenario, path, kafka, ottla }) =>
      (api === undefined || api === place.api) &&
      (scenario?.test(place.scenario) ?? true) &&
      path.test(difference.path) &&
      (kafka?.includes(difference.kafka) ?? true) &&
      (ottla?.includes(difference.ottla) ?? true),
  )
}
