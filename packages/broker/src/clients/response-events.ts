/**
 * Finds the events of groups that a response shows: rejected commits and joins, and deleted offsets. A response reveals
 * only committed state, and also has the errors of requests that never reach a state machine. A denied request causes no
 * event, so no user writes to the history of a group that they may not use.
 */
import {
  type AnyApi,
  type ErrorName,
  errorCode,
  errorName,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import type { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import type { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import type { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import type { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import type { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import type { CoordinatorEvent } from '../coordinator/runtime/events.ts'

/** An event without its sender. */
type Found = Omit<CoordinatorEvent, 'client' | 'principal'>
type Finder<A extends AnyApi> = (request: RequestOf<A>, reply: ResponseInputOf<A>) => readonly Found[]

const NONE: readonly Found[] = []
const codes = (...names: readonly ErrorName[]): ReadonlySet<number> => new Set(names.map(errorCode))

const CONFLICTS = codes('FENCED_INSTANCE_ID', 'UNRELEASED_INSTANCE_ID')
/** A client retries the other errors, or they are logged as denials. */
const COMMIT_ERRORS = codes(
  ...(['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'STALE_MEMBER_EPOCH', 'REBALANCE_IN_PROGRESS'] as const),
  ...(['FENCED_INSTANCE_ID', 'GROUP_ID_NOT_FOUND', 'OFFSET_METADATA_TOO_LARGE'] as const),
)
const JOIN_ERRORS = codes(
  ...(['INCONSISTENT_GROUP_PROTOCOL', 'INVALID_SESSION_TIMEOUT', 'GROUP_MAX_SIZE_REACHED'] as const),
  ...(['UNSUPPORTED_ASSIGNOR', 'INVALID_REGULAR_EXPRESSION', 'GROUP_ID_NOT_FOUND', 'INVALID_REQUEST'] as const),
  ...(['STREAMS_INVALID_TOPOLOGY', 'STREAMS_INVALID_TOPOLOGY_EPOCH', 'STREAMS_TOPOLOGY_FENCED'] as const),
)

const ofCommit: Finder<typeof OffsetCommit> = (request, { topics = [] }) => {
  for (let i = 0; i < topics.length; i++) {
    const code = topics[i]!.partitions?.find(isRejectedCommit)?.errorCode
    if (code === undefined) continue
    const { groupId: name, generationIdOrMemberEpoch: epoch, memberId, groupInstanceId } = request
    const error = errorName(code)
    const isOutsider = epoch < 0 && memberId === '' && error === 'UNKNOWN_MEMBER_ID'
    const rejected: Found = { cause: isOutsider ? 'reset-rejected' : 'commit-rejected', name, error }
    return [rejected, ...conflictOf(name, { code, instanceId: groupInstanceId })]
  }
  return NONE
}

function isRejectedCommit({ errorCode: code }: { readonly errorCode: number }): boolean {
  return COMMIT_ERRORS.has(code)
}

const ofClassicMember = (
  { groupId, groupInstanceId: instanceId }: Pick<RequestOf<typeof Heartbeat>, 'groupId' | 'groupInstanceId'>,
  { errorCode: code }: { readonly errorCode: number },
) => (code === 0 ? NONE : conflictOf(groupId, { code, instanceId }))

const ofJoin: Finder<typeof JoinGroup> = (request, reply) => {
  if (!JOIN_ERRORS.has(reply.errorCode)) return ofClassicMember(request, reply)
  const error = errorName(reply.errorCode)
  const event = { cause: 'join-rejected', name: request.groupId, error } as const
  if (error === 'INVALID_SESSION_TIMEOUT') return [{ ...event, timeoutMs: request.sessionTimeoutMs }]
  if (error !== 'INCONSISTENT_GROUP_PROTOCOL') return [event]
  return [{ ...event, reason: `${request.protocolType}: ${request.protocols.map(({ name }) => name).join(', ')}` }]
}

const ofHeartbeat: Finder<typeof ConsumerGroupHeartbeat> = (request, { errorCode: code, errorMessage: reason }) => {
  if (code === 0) return NONE
  const { groupId: name, memberEpoch, instanceId } = request
  const isJoin = memberEpoch === 0 && JOIN_ERRORS.has(code)
  return isJoin
    ? [{ cause: 'join-rejected', name, error: errorName(code), reason }]
    : conflictOf(name, { code, instanceId })
}

function conflictOf(name: string, { code, instanceId }: { code: number; instanceId: string | null }): readonly Found[] {
  return CONFLICTS.has(code) ? [{ cause: 'instance-conflict', name, error: errorName(code), instanceId }] : NONE
}

const ofShareDelete: Finder<typeof DeleteShareGroupOffsets> = ({ groupId: name }, { responses = [] }) => {
  const partitions = responses.filter(isDone).map(({ topicName: topic }) => ({ topic }))
  return partitions.length === 0 ? NONE : [{ cause: 'offsets-deleted', name, partitions }]
}

const ofGroupDelete: Finder<typeof DeleteGroups> = (_, { results = [] }) =>
  results.filter(isDone).map(({ groupId: name }) => ({ cause: 'offsets-deleted', name }))

function isDone({ errorCode: code }: { readonly errorCode: number }): boolean {
  return code === 0
}

export const EVENT_FINDERS = {
  OffsetCommit: ofCommit,
  TxnOffsetCommit: ofCommit,
  JoinGroup: ofJoin,
  SyncGroup: ofClassicMember,
  Heartbeat: ofClassicMember,
  ConsumerGroupHeartbeat: ofHeartbeat,
  ShareGroupHeartbeat: ofHeartbeat,
  StreamsGroupHeartbeat: ofHeartbeat,
  DeleteShareGroupOffsets: ofShareDelete,
  DeleteGroups: ofGroupDelete,
} as { readonly [api: string]: ((request: object, reply: object) => readonly Found[]) | undefined }
