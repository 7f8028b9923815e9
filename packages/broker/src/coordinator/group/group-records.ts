/**
 * The records of `__consumer_offsets`, whose types are listed in one table. Records are encoded in the versions that
 * Kafka 4.2 writes, and decoded in all versions that it reads. Unknown record types, and records of group types that
 * Ottla does not support, decode to null.
 *
 * `groupIdOf` returns the id of the group that a record belongs to. Each record's semantics are defined where it is
 * applied.
 */
import {
  type DataInputOf,
  type DataMessage,
  type DataOf,
  decodeKey,
  decodeVersioned,
  encodeKey,
  encodeVersioned,
  keyTypeOf,
  ZERO_UUID,
} from '@ottla/protocol'
import {
  ConsumerGroupCurrentMemberAssignmentKey,
  ConsumerGroupCurrentMemberAssignmentValue,
  ConsumerGroupMemberMetadataKey,
  ConsumerGroupMemberMetadataValue,
  ConsumerGroupMetadataKey,
  ConsumerGroupMetadataValue,
  ConsumerGroupPartitionMetadataKey,
  ConsumerGroupPartitionMetadataValue,
  ConsumerGroupRegularExpressionKey,
  ConsumerGroupRegularExpressionValue,
  ConsumerGroupTargetAssignmentMemberKey,
  ConsumerGroupTargetAssignmentMemberValue,
  ConsumerGroupTargetAssignmentMetadataKey,
  ConsumerGroupTargetAssignmentMetadataValue,
} from '@ottla/protocol/persisted/consumer-groups.ts'
import {
  FirstSubscriptionKey,
  FirstSubscriptionValue,
  GroupMetadataKey,
  GroupMetadataValue,
  LegacyOffsetCommitKey,
  LegacyOffsetCommitValue,
  OffsetCommitKey,
  OffsetCommitValue,
} from '@ottla/protocol/persisted/offsets-and-groups.ts'
import {
  ShareGroupCurrentMemberAssignmentKey,
  ShareGroupCurrentMemberAssignmentValue,
  ShareGroupMemberMetadataKey,
  ShareGroupMemberMetadataValue,
  ShareGroupMetadataKey,
  ShareGroupMetadataValue,
  ShareGroupStatePartitionMetadataKey,
  ShareGroupStatePartitionMetadataValue,
  ShareGroupTargetAssignmentMemberKey,
  ShareGroupTargetAssignmentMemberValue,
  ShareGroupTargetAssignmentMetadataKey,
  ShareGroupTargetAssignmentMetadataValue,
} from '@ottla/protocol/persisted/share-groups.ts'
import {
  StreamsGroupCurrentMemberAssignmentKey,
  StreamsGroupCurrentMemberAssignmentValue,
  StreamsGroupMemberMetadataKey,
  StreamsGroupMemberMetadataValue,
  StreamsGroupMetadataKey,
  StreamsGroupMetadataValue,
  StreamsGroupTargetAssignmentMemberKey,
  StreamsGroupTargetAssignmentMemberValue,
  StreamsGroupTargetAssignmentMetadataKey,
  StreamsGroupTargetAssignmentMetadataValue,
  StreamsGroupTopologyKey,
  StreamsGroupTopologyValue,
} from '@ottla/protocol/persisted/streams-groups.ts'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'

/** The record types, each with the version in which its value is written. */
const TYPES = {
  offsetCommit: { key: OffsetCommitKey, value: OffsetCommitValue, version: 4 },
  firstSubscription: { key: FirstSubscriptionKey, value: FirstSubscriptionValue, version: 0 },
  groupMetadata: { key: GroupMetadataKey, value: GroupMetadataValue, version: 3 },
  consumerGroupMetadata: { key: ConsumerGroupMetadataKey, value: ConsumerGroupMetadataValue, version: 0 },
  /** Kafka has not written this record type since 4.1. An existing record is deleted together with its group. */
  consumerGroupPartitionMetadata: {
    key: ConsumerGroupPartitionMetadataKey,
    value: ConsumerGroupPartitionMetadataValue,
    version: 0,
  },
  consumerGroupMemberMetadata: {
    key: ConsumerGroupMemberMetadataKey,
    value: ConsumerGroupMemberMetadataValue,
    version: 0,
  },
  consumerGroupTargetAssignmentMetadata: {
    key: ConsumerGroupTargetAssignmentMetadataKey,
    value: ConsumerGroupTargetAssignmentMetadataValue,
    version: 0,
  },
  consumerGroupTargetAssignmentMember: {
    key: ConsumerGroupTargetAssignmentMemberKey,
    value: ConsumerGroupTargetAssignmentMemberValue,
    version: 0,
  },
  consumerGroupCurrentMemberAssignment: {
    key: ConsumerGroupCurrentMemberAssignmentKey,
    value: ConsumerGroupCurrentMemberAssignmentValue,
    version: 0,
  },
  consumerGroupRegularExpression: {
    key: ConsumerGroupRegularExpressionKey,
    value: ConsumerGroupRegularExpressionValue,
    version: 0,
  },
  shareGroupMemberMetadata: { key: ShareGroupMemberMetadataKey, value: ShareGroupMemberMetadataValue, version: 0 },
  shareGroupMetadata: { key: ShareGroupMetadataKey, value: ShareGroupMetadataValue, version: 0 },
  shareGroupTargetAssignmentMetadata: {
    key: ShareGroupTargetAssignmentMetadataKey,
    value: ShareGroupTargetAssignmentMetadataValue,
    version: 0,
  },
  shareGroupTargetAssignmentMember: {
    key: ShareGroupTargetAssignmentMemberKey,
    value: ShareGroupTargetAssignmentMemberValue,
    version: 0,
  },
  shareGroupCurrentMemberAssignment: {
    key: ShareGroupCurrentMemberAssignmentKey,
    value: ShareGroupCurrentMemberAssignmentValue,
    version: 0,
  },
  shareGroupStatePartitionMetadata: {
    key: ShareGroupStatePartitionMetadataKey,
    value: ShareGroupStatePartitionMetadataValue,
    version: 0,
  },
  streamsGroupMetadata: { key: StreamsGroupMetadataKey, value: StreamsGroupMetadataValue, version: 0 },
  streamsGroupMemberMetadata: {
    key: StreamsGroupMemberMetadataKey,
    value: StreamsGroupMemberMetadataValue,
    version: 0,
  },
  streamsGroupTargetAssignmentMetadata: {
    key: StreamsGroupTargetAssignmentMetadataKey,
    value: StreamsGroupTargetAssignmentMetadataValue,
    version: 0,
  },
  streamsGroupTargetAssignmentMember: {
    key: StreamsGroupTargetAssignmentMemberKey,
    value: StreamsGroupTargetAssignmentMemberValue,
    version: 0,
  },
  streamsGroupCurrentMemberAssignment: {
    key: StreamsGroupCurrentMemberAssignmentKey,
    value: StreamsGroupCurrentMemberAssignmentValue,
    version: 0,
  },
  streamsGroupTopology: { key: StreamsGroupTopologyKey, value: StreamsGroupTopologyValue, version: 0 },
} as const

/** The only OffsetCommitValue version that has a per-offset expiry time. */
const OFFSET_VERSION_WITH_EXPIRY = 1

export type GroupRecordType = keyof typeof TYPES
export type GroupRecordKey<T extends GroupRecordType> = DataOf<(typeof TYPES)[T]['key']>
export type GroupRecordValue<T extends GroupRecordType> = DataOf<(typeof TYPES)[T]['value']>
type KeyInput<T extends GroupRecordType> = DataInputOf<(typeof TYPES)[T]['key']>
type ValueInput<T extends GroupRecordType> = DataInputOf<(typeof TYPES)[T]['value']>

export interface GroupRecordOf<T extends GroupRecordType> {
  readonly type: T
  readonly key: GroupRecordKey<T>
  /** Null for a tombstone. */
  readonly value: GroupRecordValue<T> | null
}

/** A union that is discriminated by `type`. */
export type GroupRecord = { [T in GroupRecordType]: GroupRecordOf<T> }[GroupRecordType]

export function groupRecord<T extends GroupRecordType>(
  type: T,
  key: KeyInput<T>,
  value: ValueInput<T>,
): CoordinatorRecord {
  const { key: keyMessage, value: valueMessage, version } = schemaOf(type)
  const written = hasExpiry(type, value) ? OFFSET_VERSION_WITH_EXPIRY : version
  return { key: encodeKey(keyMessage, key), value: encodeVersioned(valueMessage, written, value) }
}

export function groupTombstone<T extends GroupRecordType>(type: T, key: KeyInput<T>): CoordinatorRecord {
  return { key: encodeKey(schemaOf(type).key, key), value: null }
}

/**
 * Returns null for unknown types. Throws DecodeError if the bytes of a known type are malformed. The result shares no
 * memory with the record.
 */
export function decodeGroupRecord(record: CoordinatorRecord): GroupRecord | null {
  const keyType = keyTypeOf(record.key)
  if (keyType === LegacyOffsetCommitKey.type) return decodeLegacyOffset(record)
  const type = BY_KEY_TYPE.get(keyType)
  if (type === undefined) return null
  const { key, value } = schemaOf(type)
  const decoded = {
    type,
    key: decodeKey(key, record.key),
    value:
      record.value === null
        ? null
        : decodeVersioned(value, WITH_BYTES.has(type) ? Buffer.from(record.value) : record.value),
  }
  return decoded as unknown as GroupRecord
}

export function groupIdOf(record: GroupRecord): string {
  return 'group' in record.key ? record.key.group : record.key.groupId
}

const BY_KEY_TYPE: ReadonlyMap<number, GroupRecordType> = new Map(
  Object.entries(TYPES).map(([type, { key }]) => [key.type, type as GroupRecordType]),
)

/**
 * The record types that have fields of type `bytes`. These fields must be copied, because decoding returns views into
 * the log's memory.
 */
const WITH_BYTES: ReadonlySet<GroupRecordType> = new Set(['groupMetadata', 'consumerGroupMemberMetadata'])

type AnyMessage = DataMessage<Record<string, never>>

/**
 * Returns the untyped schemas of a record type, because TypeScript cannot infer them generically. Callers ensure type
 * safety.
 */
function schemaOf(type: GroupRecordType): { key: AnyMessage; value: AnyMessage; version: number } {
  return TYPES[type] as unknown as { key: AnyMessage; value: AnyMessage; version: number }
}

function hasExpiry(type: GroupRecordType, value: object): boolean {
  return type === 'offsetCommit' && ((value as ValueInput<'offsetCommit'>).expireTimestamp ?? -1) !== -1
}

/** Decodes an offset commit from Kafka before 0.9, which used a different type number for the same key format. */
function decodeLegacyOffset({ key, value }: CoordinatorRecord): GroupRecord {
  const legacy = value === null ? null : decodeVersioned(LegacyOffsetCommitValue, value)
  return {
    type: 'offsetCommit',
    key: decodeKey(LegacyOffsetCommitKey, key),
    value: legacy && { ...legacy, leaderEpoch: -1, expireTimestamp: -1, topicId: ZERO_UUID },
  }
}
