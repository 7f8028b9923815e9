/**
 * Defines everything that may differ between two brokers: ids, times, addresses, the wording of messages, and the order
 * of some lists. Converts a response to JSON in which symbols replace these values, so that any remaining inequality is
 * a real difference.
 */
import { isDeepStrictEqual } from 'node:util'
import { type AnyApi, errorName, ZERO_UUID } from '@ottla/protocol'
import { shownBatches, TIME_MS } from './batches.ts'
import type { SymbolTable } from './id-symbols.ts'
import { SASL_SESSION_MS } from './profiles.ts'

/** The field paths of the lists that have no fixed order in Kafka, by API. */
const UNORDERED: Readonly<Record<string, readonly string[]>> = {
  SaslHandshake: ['mechanisms'],
  DescribeDelegationToken: ['tokens'],
  ApiVersions: ['apiKeys', 'supportedFeatures', 'finalizedFeatures'],
  Produce: ['responses', 'responses.partitionResponses'],
  Metadata: ['topics', 'topics.partitions'],
  ListOffsets: ['topics', 'topics.partitions'],
  CreateTopics: ['topics', 'topics.configs'],
  DeleteTopics: ['responses'],
  DeleteRecords: ['topics', 'topics.partitions'],
  OffsetForLeaderEpoch: ['topics', 'topics.partitions'],
  DescribeConfigs: ['results', 'results.configs'],
  AlterConfigs: ['responses'],
  IncrementalAlterConfigs: ['responses'],
  CreatePartitions: ['results'],
  AlterReplicaLogDirs: ['results', 'results.partitions'],
  DescribeLogDirs: ['results.topics', 'results.topics.partitions'],
  OffsetCommit: ['topics', 'topics.partitions'],
  OffsetFetch: ['topics', 'topics.partitions', 'groups', 'groups.topics', 'groups.topics.partitions'],
  OffsetDelete: ['topics', 'topics.partitions'],
  JoinGroup: ['members'],
  DescribeGroups: ['groups', 'groups.members'],
  ListGroups: ['groups'],
  DeleteGroups: ['results'],
  AddPartitionsToTxn: [
    ...['resultsByTransaction', 'resultsByTransaction.topicResults'],
    'resultsByTransaction.topicResults.resultsByPartition',
    ...['resultsByTopicV3AndBelow', 'resultsByTopicV3AndBelow.resultsByPartition'],
  ],
  DescribeUserScramCredentials: ['results.credentialInfos'],
  DescribeAcls: ['resources', 'resources.acls'],
  DeleteAcls: ['filterResults.matchingAcls'],
  WriteTxnMarkers: ['markers', 'markers.topics', 'markers.topics.partitions'],
  TxnOffsetCommit: ['topics', 'topics.partitions'],
  DescribeProducers: ['topics', 'topics.partitions', 'topics.partitions.activeProducers'],
  DescribeTransactions: ['transactionStates.topics', 'transactionStates.topics.partitions'],
  ListTransactions: ['unknownStateFilters', 'transactionStates'],
  GetTelemetrySubscriptions: ['requestedMetrics'],
  ShareGroupHeartbeat: ['assignment.topicPartitions', 'assignment.topicPartitions.partitions'],
  DescribeShareGroupOffsets: ['groups.topics', 'groups.topics.partitions'],
  ConsumerGroupHeartbeat: ['assignment.topicPartitions', 'assignment.topicPartitions.partitions'],
  ConsumerGroupDescribe: [
    ...['groups', 'groups.members', 'groups.members.subscribedTopicNames'],
    ...['groups.members.assignment.topicPartitions', 'groups.members.targetAssignment.topicPartitions'],
    'groups.members.assignment.topicPartitions.partitions',
    'groups.members.targetAssignment.topicPartitions.partitions',
  ],
}

/** The response fields that list all topics of a broker. Only the topics of this run are compared. */
const OF_ALL_TOPICS: Readonly<Record<string, string>> = {
  Metadata: 'topics',
  DescribeTopicPartitions: 'topics',
  DescribeLogDirs: 'results.topics',
}

/** Scenarios use timestamps within this interval of the base timestamp. */
const OWN_TIMES_MS = 1_000_000

type Rule = (value: unknown, symbols: SymbolTable) => unknown

const text: Rule = (value) => (value === null || value === '' ? value : '<text>')
const since = (symbol: string): Rule => {
  return (value) => (typeof value === 'number' && value >= 0 ? symbol : value)
}
/**
 * A time from a scenario is shown relative to the base timestamp. All other times come from the broker's clock.
 */
const time: Rule = (value) => {
  const ms = value as number
  if (ms < 0) return ms
  return Math.abs(ms - TIME_MS) < OWN_TIMES_MS ? `+${ms - TIME_MS}` : '<now>'
}
const error: Rule = (value) => errorName(value as number)

/** The broker's SCRAM messages contain random parts. */
const saslMessage: Rule = (value) =>
  (value as Buffer)
    .toString('latin1')
    .replaceAll(/(?<=^|,)([rsv])=[^,]+/g, (_, letter: string) => `${letter}=<${letter}>`)
/**
 * Normalizes delegation token times. Decoded batches have fields with the same names, but their values are small,
 * relative timestamps.
 */
const tokenTime: Rule = (value) => ((value as number) > OWN_TIMES_MS ? '<time>' : value)

/** Fields whose values are replaced by a symbol. */
const RULES: Readonly<Record<string, Rule>> = {
  errorCode: error,
  partitionErrorCode: error,
  topicConfigErrorCode: error,
  errorMessage: text,
  acknowledgeErrorMessage: text,
  throttleTimeMs: (value) => ((value as number) > 0 ? '<pause>' : value),
  batchIndexErrorMessage: text,
  documentation: text,
  clusterId: text,
  port: (value) => ((value as number) > 0 ? '<port>' : value),
  logDir: () => '<dir>',
  totalBytes: since('<bytes>'),
  usableBytes: since('<bytes>'),
  logAppendTimeMs: time,
  timestamp: time,
  authBytes: saslMessage,
  // A token's remaining lifetime differs in each run.
  sessionLifetimeMs: (value) => (value === 0 || value === SASL_SESSION_MS ? value : '<rest of a time>'),
  hmac: (value) => ((value as Buffer).length > 0 ? '<hmac>' : ''),
  tokenId: (value) => (value === '' ? '' : '<token>'),
  issueTimestampMs: tokenTime,
  expiryTimestampMs: tokenTime,
  maxTimestampMs: tokenTime,
  issueTimestamp: tokenTime,
  expiryTimestamp: tokenTime,
  maxTimestamp: tokenTime,
  lastTimestamp: time,
  transactionStartTimeMs: time,
  finalizedFeaturesEpoch: since('<epoch>'),
  clientInstanceId: (value) => (value === ZERO_UUID ? null : '<client>'),
  subscriptionId: (value) => (value === 0 ? 0 : '<subscription>'),
  topicId: (value, symbols) => (value === ZERO_UUID ? null : symbols.topicOfId(value as string)),
  sessionId: (value, symbols) => (value === 0 ? 0 : symbols.sessionSymbol(value as number)),
  producerId: (value, symbols) => symbols.producerSymbol(value as number),
}

/**
 * Ottla's additional inter-broker fields, with the values that Kafka clients may receive. Kafka clients skip such
 * fields.
 */
const OWN_FIELDS: Readonly<Record<string, readonly unknown[]>> = {
  cleanOffset: [-1],
  compactedOffset: [-1],
  deliveryCountLimit: [-1],
  dueIndex: [null],
  finished: [null],
  groupSessionTimeoutMs: [-1],
  requestBytesMax: [-1],
  repeatsLastDelivery: [false],
  reconnectGraceMs: [0],
  keptRecords: [[]],
  hasNextBegun: [false, true],
  isExtensible: [false, true],
  readsAhead: [false, true],
  recoveredEpoch: [-1],
  missingEnd: [-1],
  missingCount: [0],
  epochs: [[]],
  segmentAge: [{ appendAgeMs: -1, creationAgeMs: -1, isFromStart: false }],
  subscriptions: [null],
}

export function normalised(api: AnyApi, reply: unknown, symbols: SymbolTable): unknown {
  return normalisedValue(reply, { api: api.name, path: '', learnt: symbols })
}

interface Place {
  readonly api: string
  /** The path of field names, without list indexes. */
  readonly path: string
  readonly learnt: SymbolTable
}

function normalisedValue(value: unknown, place: Place): unknown {
  if (typeof value === 'bigint') return String(value)
  if (typeof value === 'string') return place.learnt.shown(value)
  if (Buffer.isBuffer(value)) {
    // The data that group members exchange is opaque to the broker. Scenarios use text.
    if (!place.path.endsWith('records')) return place.learnt.shown(value.toString('latin1'))
    return normalisedValue(shownBatches(value), place)
  }
  if (Array.isArray(value)) return normalisedList(value, place)
  if (value === null || typeof value !== 'object') return value
  const fields = Object.entries(value).filter(
    ([name, inner]) => !OWN_FIELDS[name]?.some((own) => isDeepStrictEqual(own, inner)),
  )
  const entries = fields.map(([name, inner]) => {
    const rule = RULES[name]
    const path = place.path === '' ? name : `${place.path}.${name}`
    return [name, rule ? rule(inner, place.learnt) : normalisedValue(inner, { ...place, path })]
  })
  return Object.fromEntries(entries)
}

function normalisedList(list: readonly unknown[], place: Place): unknown {
  const { api, path } = place
  const shown = list.filter((value) => isOfThisRun(value, place))
  const values = shown.map((value) => normalisedValue(value, place))
  return UNORDERED[api]?.includes(path) ? values.toSorted(byText) : values
}

function isOfThisRun(value: unknown, { api, path, learnt }: Place): boolean {
  if (OF_ALL_TOPICS[api] === path) return !learnt.isForeign((value as { name: string | null }).name)
  if (api === 'ListTransactions' && path === 'transactionStates') {
    return learnt.isOwn((value as { transactionalId: string }).transactionalId)
  }
  return api === 'ListGroups' && path === 'groups' ? learnt.isOwn((value as { groupId: string }).groupId) : true
}

/**
 * Compares elements by their text, because any deterministic order works. Most elements begin with their topic name and
 * partition.
 */
function byText(left: unknown, right: unknown): number {
  const [a, b] = [sortKey(left), sortKey(right)]
  return a < b ? -1 : a > b ? 1 : 0
}

function sortKey(value: unknown): string {
  if (typeof value !== 'object') return String(value).padStart(10)
  const { name, topicId, partitionIndex, index, apiKey } = value as Record<string, unknown>
  const number = String(partitionIndex ?? index ?? apiKey ?? '').padStart(10)
  return `${name ?? ''} ${topicId ?? ''} ${number} ${JSON.stringify(value)}`
}
