/**
 * Lists, describes and deletes groups, and removes their members, through each group's coordinator. Groups of all types
 * are described in the same form. Group offsets are in group-offsets.ts.
 */

import { DecodeError, errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { decodeAssignment, decodeSubscription } from '../consumer/group/consumer-protocol.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import { Coordinator } from '../coordinator.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { outcomesInBatches, outcomesOfEach } from './batches.ts'
import { type AdminOptions, adminRequest, errorOf, groupBounds, type Outcome } from './call.ts'
import { checkList } from './forms.ts'
import { checkCall } from './option-names.ts'

export interface GroupListing {
  readonly groupId: string
  /** Empty for a group that has committed offsets but has never had members. */
  readonly protocolType: string
  /** Empty if the broker does not report it (before version 4 of the API). */
  readonly state: string
  /** `classic`, `consumer`, …; empty if the broker does not report it. */
  readonly type: string
}

export interface GroupMember {
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly clientId: string
  readonly host: string
  /** Empty if `assignmentError` is set. */
  readonly assignment: readonly GroupPartition[]
  /**
   * Set if the assignment, which the leader of a classic group writes, is not in the format of the consumer protocol.
   */
  readonly assignmentError: Error | null
  /**
   * The topics that the member subscribes to by name and, in a classic group, the partitions that it owned when it last
   * joined. Absent if the subscription is unknown, as during the rebalance of a classic group.
   */
  readonly subscription?: { readonly topics: readonly string[]; readonly owned: readonly GroupPartition[] }
}

export interface GroupDescription {
  readonly groupId: string
  readonly error: ProtocolError | null
  /** `Dead` if the group does not exist, and `Unknown` if its coordinator could not be asked. */
  readonly state: string
  /**
   * Members of a share group may share a partition. In a streams group, members are assigned the partitions of their
   * active tasks.
   */
  readonly type: 'classic' | 'consumer' | 'share' | 'streams'
  readonly assignor: string
  /** The group epoch; −1 for classic groups. */
  readonly epoch: number
  readonly members: readonly GroupMember[]
}

type MemberName = { memberId: string } | { groupInstanceId: string }

/** The first version of LeaveGroup that takes a list of members. */
const LEAVE_VERSION_MIN = 3
const UNDESCRIBED = { state: 'Unknown', type: 'classic', assignor: '', epoch: -1, members: [] } as const
const NO_ASSIGNMENT = { assignment: [], assignmentError: null }

/**
 * Lists the groups of all brokers, optionally filtered. Filtering by state requires Kafka 2.6, and by type Kafka 3.8.
 */
export async function listGroups(
  client: Client,
  options: AdminOptions & { states?: readonly string[]; types?: readonly string[] } = {},
): Promise<GroupListing[]> {
  checkCall('listGroups', options)
  const { states = [], types = [] } = options
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const request = { statesFilter: states, typesFilter: types }
  const responses = await Promise.all(
    nodeIds.map(
      async (nodeId) => await adminRequest(client, { api: ListGroups, request, reads: true, nodeId }, options),
    ),
  )
  for (const { errorCode } of responses) {
    const error = errorOf('list groups', errorCode)
    if (error !== null) throw error
  }
  return responses
    .flatMap(({ groups }) => groups)
    .map((row) => ({
      groupId: row.groupId,
      protocolType: row.protocolType,
      state: row.groupState,
      type: row.groupType,
    }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

/**
 * Returns the state and members of each group, in the order of the ids. A group that does not exist has the error
 * GROUP_ID_NOT_FOUND.
 */
export async function describeGroups(
  client: Client,
  groupIds: readonly string[],
  options: AdminOptions = {},
): Promise<GroupDescription[]> {
  checkCall('describeGroups', options)
  checkList('describeGroups', groupIds)
  return await outcomesOfEach(groupIds, {
    isConcurrent: true,
    signal: options.signal,
    failed: (groupId, error): GroupDescription => ({ ...UNDESCRIBED, groupId, error }),
    send: async (groupId) => {
      const coordinator = new Coordinator(client, groupId)
      const found =
        (await describeNewer(coordinator, 'consumer', options)) ?? (await describeClassic(coordinator, options))
      // Try share and streams groups last, because they are rare. This saves a request for the common group types.
      if (found.error?.error !== 'GROUP_ID_NOT_FOUND') return found
      const newer =
        (await describeNewer(coordinator, 'share', options)) ??
        (await describeStreamsGroup(client, coordinator, options))
      return newer ?? found
    },
  })
}

/** Resolves with each outcome, failures included. changes.ts describes the operation. */
export async function deleteGroups(
  client: Client,
  groupIds: readonly string[],
  options: AdminOptions = {},
): Promise<Outcome[]> {
  checkCall('deleteGroups', options)
  checkList('deleteGroups', groupIds)
  return await outcomesOfEach(groupIds, {
    isConcurrent: true,
    signal: options.signal,
    failed: (name, error): Outcome => ({ name, error }),
    send: async (groupId) => {
      const { response, mayBeDone } = await new Coordinator(client, groupId).change({
        api: DeleteGroups,
        request: { groupsNames: [groupId] },
        codes: ({ results }) => results.map(({ errorCode }) => errorCode),
        ...groupBounds(options),
      })
      const code = response.results[0]?.errorCode ?? -1
      const isDone = mayBeDone && errorName(code) === 'GROUP_ID_NOT_FOUND'
      return { name: groupId, error: isDone ? null : errorOf(`delete group "${groupId}"`, code) }
    },
  })
}

/** Resolves with each outcome, failures included. changes.ts describes the operation. */
export async function removeMembers(
  client: Client,
  groupId: string,
  { members, ...options }: AdminOptions & { members: readonly MemberName[] },
): Promise<Outcome[]> {
  checkCall('removeMembers', options)
  checkList('removeMembers', members)
  return await outcomesInBatches(members, {
    send: (some) => leave(client, groupId, { ...options, members: some }),
    failed: (one, error) => ({ name: 'groupInstanceId' in one ? one.groupInstanceId : one.memberId, error }),
    signal: options.signal,
  })
}

async function leave(
  client: Client,
  groupId: string,
  { members, ...options }: AdminOptions & { members: readonly MemberName[] },
): Promise<Outcome[]> {
  const { response, mayBeDone } = await new Coordinator(client, groupId).change({
    api: LeaveGroup,
    request: {
      groupId,
      members: members.map((member) => ({
        memberId: '',
        groupInstanceId: null,
        ...member,
        reason: 'removed by an admin',
      })),
    },
    codes: ({ errorCode }) => [errorCode],
    versionMin: LEAVE_VERSION_MIN,
    ...groupBounds(options),
  })
  const failure = errorOf(`remove members of group "${groupId}"`, response.errorCode)
  if (failure !== null) throw failure
  return response.members.map(({ memberId, groupInstanceId, errorCode }) => {
    const name = groupInstanceId ?? memberId
    const isDone = mayBeDone && errorName(errorCode) === 'UNKNOWN_MEMBER_ID'
    return { name, error: isDone ? null : errorOf(`remove member "${name}" of group "${groupId}"`, errorCode) }
  })
}

/**
 * Describes a group of the given type. Returns null if the group has a different type, or if the broker does not
 * support the type.
 */
async function describeNewer(
  coordinator: Coordinator,
  type: 'consumer' | 'share',
  options: AdminOptions,
): Promise<GroupDescription | null> {
  const groupId = coordinator.key
  const row = await requestDescription(coordinator, type, options).catch((error: unknown) => {
    if (!(error instanceof UnsupportedVersionError)) throw error
  })
  const isOther = row === undefined || ['GROUP_ID_NOT_FOUND', 'UNSUPPORTED_VERSION'].includes(errorName(row.errorCode))
  if (row === undefined || isOther) return null
  return {
    groupId,
    error: errorOf(`describe group "${groupId}"`, row.errorCode, row.errorMessage),
    state: row.groupState,
    type,
    assignor: row.assignorName,
    epoch: row.groupEpoch,
    members: row.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: 'instanceId' in member ? member.instanceId : null,
      clientId: member.clientId,
      host: member.clientHost,
      assignment: member.assignment.topicPartitions.flatMap(({ topicName: topic, partitions }) =>
        partitions.map((partition) => ({ topic, partition })),
      ),
      assignmentError: null,
      subscription: { topics: member.subscribedTopicNames, owned: [] },
    })),
  }
}

type DescribedRow = ResponseOf<typeof ConsumerGroupDescribe | typeof ShareGroupDescribe>['groups'][number]

async function requestDescription(
  coordinator: Coordinator,
  type: 'consumer' | 'share',
  options: AdminOptions,
): Promise<DescribedRow | undefined> {
  const describeCall = {
    request: { groupIds: [coordinator.key], includeAuthorizedOperations: false },
    codes: ({ groups }: { groups: readonly { errorCode: number }[] }) => groups.map(({ errorCode }) => errorCode),
    ...groupBounds(options),
  }
  return type === 'share'
    ? (await coordinator.request({ api: ShareGroupDescribe, ...describeCall })).groups[0]
    : (await coordinator.request({ api: ConsumerGroupDescribe, ...describeCall })).groups[0]
}

async function describeClassic(coordinator: Coordinator, options: AdminOptions): Promise<GroupDescription> {
  const groupId = coordinator.key
  const response = await coordinator.request({
    api: DescribeGroups,
    request: { groups: [groupId] },
    codes: ({ groups }) => groups.map(({ errorCode }) => errorCode),
    ...groupBounds(options),
  })
  const row = response.groups[0]
  const error = errorOf(`describe group "${groupId}"`, row?.errorCode ?? -1, row?.errorMessage ?? null)
  const isDead = row === undefined || row.groupState === 'Dead'
  const notFound = new ProtocolError('GROUP_ID_NOT_FOUND', `Group "${groupId}" does not exist`)
  return {
    groupId,
    error: isDead && (error === null || error.error === 'GROUP_ID_NOT_FOUND') ? notFound : error,
    state: row?.groupState ?? 'Dead',
    type: 'classic',
    assignor: row?.protocolData ?? '',
    epoch: -1,
    members: (row?.members ?? []).map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.groupInstanceId,
      clientId: member.clientId,
      host: member.clientHost,
      // The assignment is decoded only for the `consumer` protocol type, because other protocol types use other
      // formats.
      ...(row?.protocolType === 'consumer' ? readAssignment(member.memberAssignment) : NO_ASSIGNMENT),
      ...(row?.protocolType === 'consumer' && readSubscription(member.memberMetadata)),
    })),
  }
}

function readSubscription(bytes: Buffer): Pick<GroupMember, 'subscription'> {
  try {
    const { topics, owned } = decodeSubscription(bytes, '')
    return { subscription: { topics, owned } }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return {}
  }
}

function readAssignment(bytes: Buffer): Pick<GroupMember, 'assignment' | 'assignmentError'> {
  try {
    return { assignment: decodeAssignment(bytes), assignmentError: null }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return { assignment: [], assignmentError: error }
  }
}

type Described = ResponseOf<typeof StreamsGroupDescribe>['groups'][number]

/**
 * Describes a streams group (KIP-1071) in the same form as other groups, by mapping its tasks to the partitions that
 * they read. Returns null if the group is of another type, or if the broker does not support streams groups.
 */
async function describeStreamsGroup(client: Client, coordinator: Coordinator, options: AdminOptions) {
  const groupId = coordinator.key
  const describeCall = {
    api: StreamsGroupDescribe,
    request: { groupIds: [groupId], includeAuthorizedOperations: false },
    codes: ({ groups }: { groups: readonly { errorCode: number }[] }) => groups.map(({ errorCode }) => errorCode),
    ...groupBounds(options),
  }
  const response = await coordinator.request(describeCall).catch((error: unknown) => {
    if (!(error instanceof UnsupportedVersionError)) throw error
  })
  const row = response?.groups[0]
  if (row === undefined || ['GROUP_ID_NOT_FOUND', 'UNSUPPORTED_VERSION'].includes(errorName(row.errorCode))) return null
  const sources = sourcesOf(row)
  await client.metadata.findAll([...new Set([...sources.values()].flat())], abortOf(options))
  return {
    groupId,
    error: errorOf(`describe group "${groupId}"`, row.errorCode, row.errorMessage),
    state: row.groupState,
    type: 'streams' as const,
    assignor: row.assignorName ?? '',
    epoch: row.groupEpoch,
    members: row.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      host: member.clientHost,
      assignment: member.assignment.activeTasks.flatMap(({ subtopologyId, partitions }) =>
        readBy(client, sources.get(subtopologyId) ?? [], partitions),
      ),
      assignmentError: null,
    })),
  }
}

/** Returns the source topics of each subtopology. */
function sourcesOf({ topology }: Described): ReadonlyMap<string, readonly string[]> {
  return new Map(
    (topology?.subtopologies ?? []).map(({ subtopologyId, sourceTopics, repartitionSourceTopics }) => [
      subtopologyId,
      [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)],
    ]),
  )
}

/** Task N reads partition N of each source topic that has such a partition. */
function readBy(client: Client, topics: readonly string[], tasks: readonly number[]): GroupPartition[] {
  return topics.flatMap((topic) => {
    const count = client.metadata.topic(topic)?.partitions.length ?? 0
    return tasks.filter((partition) => partition < count).map((partition) => ({ topic, partition }))
  })
}
