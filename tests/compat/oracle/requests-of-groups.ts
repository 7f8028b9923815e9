/**
 * Group requests as a simple client sends them. Defaults: group `@g`, and member `#0`, which is the first member id
 * that the broker generated.
 */

import { ConsumerProtocolSubscription, encodeVersioned, type RequestInputOf } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { idOf } from './requests-of-clients.ts'
import { type At, call, type RequestStep, type StepOptions } from './scenario.ts'

/** A session timeout for members that stay for the whole scenario. */
const LONG_MS = 30_000

export interface JoinText extends Partial<Omit<RequestInputOf<typeof JoinGroup>, 'protocols'>> {
  /**
   * The protocol names and their metadata. For consumers, string metadata is wrapped in a subscription, because Kafka
   * hangs without a subscription.
   */
  readonly protocols?: readonly (readonly [name: string, metadata: string | ((at: At) => Buffer)])[]
}

export function join(text: JoinText = {}, options: StepOptions = {}): RequestStep {
  const { protocols = [['range', 'metadata']], ...fields } = text
  const protocolType = fields.protocolType ?? 'consumer'
  const bytesOf = (metadata: string | ((at: At) => Buffer), at: At): Buffer => {
    if (typeof metadata !== 'string') return metadata(at)
    return protocolType === 'consumer' ? subscription({ topics: [], userData: metadata })(at) : Buffer.from(metadata)
  }
  const request = (at: At): RequestInputOf<typeof JoinGroup> => ({
    groupId: '@g',
    sessionTimeoutMs: LONG_MS,
    rebalanceTimeoutMs: LONG_MS,
    memberId: '',
    ...fields,
    protocolType,
    protocols: protocols.map(([name, metadata]) => ({ name, metadata: bytesOf(metadata, at) })),
  })
  return call(JoinGroup, request, options)
}

/** The steps by which a dynamic member obtains a member id and joins, using the latest JoinGroup version. */
export function enter(index: number, text: JoinText = {}, options: StepOptions = {}): RequestStep[] {
  const { on } = options
  const version = JoinGroup.versions[1]
  return [
    join(text, { ...(on === undefined ? {} : { on }), version }),
    join({ ...text, memberId: `#${index}` }, { ...options, version }),
  ]
}

export interface SyncText extends Partial<Omit<RequestInputOf<typeof SyncGroup>, 'assignments'>> {
  /** The assignment of each member. */
  readonly assignments?: Readonly<Record<string, string>>
}

export function sync(text: SyncText = {}, options: StepOptions = {}): RequestStep {
  const { assignments = {}, ...fields } = text
  // Placeholders are substituted only in field values, so the member ids that are used as keys must be substituted
  // here.
  const request = (at: At): RequestInputOf<typeof SyncGroup> => ({
    groupId: '@g',
    generationId: 1,
    memberId: '#0',
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: Object.entries(assignments).map(([memberId, assignment]) => ({
      memberId: memberId.startsWith('#') ? at.member(Number(memberId.slice(1))) : memberId,
      assignment: Buffer.from(assignment),
    })),
    ...fields,
  })
  return call(SyncGroup, request, options)
}

/** The steps that create a group whose single member has received its assignment in the first generation. */
export function settled(text: JoinText = {}): RequestStep[] {
  const { groupId = '@g', protocolType = 'consumer', protocols } = text
  const protocolName = protocols?.[0]?.[0] ?? 'range'
  const version = SyncGroup.versions[1]
  return [
    ...enter(0, text),
    sync({ groupId, protocolType, protocolName, assignments: { '#0': 'assignment 0' } }, { version }),
  ]
}

export function beat(text: Partial<RequestInputOf<typeof Heartbeat>> = {}, options: StepOptions = {}): RequestStep {
  return call(Heartbeat, { groupId: '@g', generationId: 1, memberId: '#0', ...text }, options)
}

type Leaving = RequestInputOf<typeof LeaveGroup>['members'] & {}

/** A LeaveGroup request. Versions before 3 can carry only the first member. */
export function leave(
  members: readonly Leaving[number][] = [{ memberId: '#0' }],
  text: { groupId?: string } = {},
  options: StepOptions = {},
): RequestStep {
  const memberId = members[0]?.memberId ?? ''
  return call(LeaveGroup, { groupId: '@g', ...text, memberId, members: [...members] }, options)
}

export type Committed = readonly [topic: string, partition: number, offset: number, metadata?: string | null]

export interface CommitText extends Partial<Omit<RequestInputOf<typeof OffsetCommit>, 'topics'>> {
  readonly offsets?: readonly Committed[]
  readonly leaderEpoch?: number
}

export function commit(text: CommitText = {}, options: StepOptions = {}): RequestStep {
  const { offsets = [['@a', 0, 5, 'metadata']], leaderEpoch = -1, ...fields } = text
  const topics = [...Map.groupBy(offsets, ([topic]) => topic)].map(([topic, list]) => ({
    name: topic,
    topicId: idOf(topic),
    partitions: list.map(([, partitionIndex, committedOffset, committedMetadata = '']) => ({
      partitionIndex,
      committedOffset,
      committedMetadata,
      committedLeaderEpoch: leaderEpoch,
    })),
  }))
  return call(OffsetCommit, { groupId: '@g', memberId: '', topics, ...fields }, options)
}

export interface FetchOffsetsText {
  readonly groupId?: string
  readonly memberId?: string | null
  readonly memberEpoch?: number
  readonly requireStable?: boolean
  /** Null selects all partitions with a committed offset. */
  readonly partitions?: readonly (readonly [topic: string, partition: number])[] | null
}

/** A request for one group, which is valid in every version. */
export function fetchOffsets(text: FetchOffsetsText = {}, options: StepOptions = {}): RequestStep {
  const { groupId = '@g', memberId = null, memberEpoch = -1, requireStable = false, partitions = null } = text
  const topics =
    partitions === null
      ? null
      : [...Map.groupBy(partitions, ([topic]) => topic)].map(([topic, list]) => ({
          name: topic,
          topicId: idOf(topic),
          partitionIndexes: list.map(([, partition]) => partition),
        }))
  const groups = [{ groupId, memberId, memberEpoch, topics }]
  return call(OffsetFetch, { groupId, topics, groups, requireStable }, options)
}

/** The committed offsets of a group, in a version that identifies topics by name. */
export const committed = (groupId = '@g'): RequestStep => fetchOffsets({ groupId }, { version: 9 })

export const described = (groupId = '@g', options: StepOptions = {}): RequestStep =>
  call(DescribeGroups, { groups: [groupId] }, { version: DescribeGroups.versions[1], ...options })

/** Polls until the group has this state. Returns the description. */
export const becomes = (groupState: string, options: StepOptions = {}): RequestStep => {
  const until = (reply: { groups: { groupState: string }[] }): boolean => reply.groups[0]!.groupState === groupState
  return described('@g', { until: until as never, ...options })
}

export const list = (text: Partial<RequestInputOf<typeof ListGroups>> = {}): RequestStep => call(ListGroups, text)

export const listed = (): RequestStep => call(ListGroups, {}, { version: ListGroups.versions[1] })

export type BeatText = Partial<RequestInputOf<typeof ConsumerGroupHeartbeat>>

/** A heartbeat of member `@m` in the consumer protocol (KIP-848), without changes. */
export function next(text: BeatText = {}, options: StepOptions = {}): RequestStep {
  return call(ConsumerGroupHeartbeat, { groupId: '@g', memberId: '@m', memberEpoch: 2, ...text }, options)
}

/** A heartbeat with all fields, like a member's first heartbeat. */
export function nextFully(text: BeatText = {}, options: StepOptions = {}): RequestStep {
  const first = { memberEpoch: 0, rebalanceTimeoutMs: LONG_MS, subscribedTopicNames: ['@a'], topicPartitions: [] }
  return next({ ...first, ...text }, options)
}

export const owns = (
  ...partitions: readonly number[]
): { topicPartitions: { topicId: string; partitions: number[] }[] } => ({
  topicPartitions: [{ topicId: '@a', partitions: [...partitions] }],
})

export const describedNext = (groupId = '@g', options: StepOptions = {}): RequestStep =>
  call(ConsumerGroupDescribe, { groupIds: [groupId], includeAuthorizedOperations: false }, options)

export interface SubscriptionText {
  readonly topics?: readonly string[]
  readonly userData?: string | null
  readonly owned?: readonly (readonly [topic: string, partitions: readonly number[]])[]
  readonly generationId?: number
  readonly version?: number
}

/** Bytes that are not a valid subscription. */
export const NO_SUBSCRIPTION = (): Buffer => Buffer.from('x')

/** The subscription that members of classic consumer groups send in JoinGroup. */
export function subscription(text: SubscriptionText = {}): (at: At) => Buffer {
  const { topics = ['a'], userData = null, owned = [], generationId = -1, version = 3 } = text
  return (at) =>
    encodeVersioned(ConsumerProtocolSubscription, version, {
      topics: topics.map((name) => at.topic(name)),
      userData: userData === null ? null : Buffer.from(userData),
      generationId,
      rackId: null,
      ownedPartitions: owned.map(([topic, partitions]) => ({ topic: at.topic(topic), partitions: [...partitions] })),
    })
}

const GROUP = 32
const [SET, DELETE] = [0, 1]

/** Changes settings of the group `@g`. */
export function alterGroup(set: Readonly<Record<string, string>>, unset: readonly string[] = []): RequestStep {
  const configs = [
    ...Object.entries(set).map(([name, value]) => ({ name, value, configOperation: SET })),
    ...unset.map((name) => ({ name, value: null, configOperation: DELETE })),
  ]
  const resources = [{ resourceType: GROUP, resourceName: '@g', configs }]
  return call(IncrementalAlterConfigs, { resources, validateOnly: false })
}
