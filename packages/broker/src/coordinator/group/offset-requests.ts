/**
 * Handles OffsetCommit, OffsetFetch and OffsetDelete. This file validates the caller against the group;
 * `offsets-of-groups.ts` reads and writes the offsets.
 */

import { crc32 } from 'node:zlib'
import { type Uuid, ZERO_UUID } from '@ottla/metadata'
import { type ErrorName, errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import type { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import type { EventPartition, EventSender } from '../runtime/events.ts'
import {
  type CoordinatorRecord,
  rejectAndStartTimers,
  respond,
  respondWithError,
  type StateRead,
  type Step,
  type StepTransaction,
  step,
  type Ticket,
} from '../runtime/state-machine.ts'
import { STEP_RECORDS_MAX } from '../runtime/step-records.ts'
import { newGroupRecord } from './classic/classic-group-record.ts'
import type { DescribedSubscription, FirstSubscriptions } from './first-subscriptions.ts'
import type { Call, Caller, CommitCheck, CommitRequest, Group, GroupEnvironment } from './group.ts'
import { withImpliedOffsets } from './implied-offsets.ts'
import { resetEvents } from './offset-resets.ts'
import {
  type CommitReply,
  type CommitTopics,
  type FetchedTopics,
  type FetchTopics,
  type GroupOffsets,
  isSubscribed,
} from './offsets-of-groups.ts'
import type { StaleRequests } from './stale-requests.ts'

export interface FetchGroupRequest {
  readonly groupId: string
  readonly memberId: string | null
  readonly memberEpoch: number
  /** Null to fetch all offsets of the group. */
  readonly topics: FetchTopics | null
  readonly requireStable: boolean
  readonly storedOnly?: boolean
}

export interface FetchGroupReply {
  readonly groupId: string
  readonly topics: FetchedTopics
  readonly errorCode: number
  readonly subscriptions?: readonly DescribedSubscription[]
}

export type DeleteRequest = RequestOf<typeof OffsetDelete> & { readonly sender?: EventSender }
export type DeleteReply = ResponseInputOf<typeof OffsetDelete>

interface OffsetOwner {
  readonly groups: ReadonlyMap<string, Group>
  readonly offsets: GroupOffsets
  readonly subscriptions: FirstSubscriptions
  readonly environment: GroupEnvironment
  readonly staleRequests: StaleRequests
}

/** An OffsetCommit request in which every topic has a name, even if the client sent topic ids. */
export type CommitCall = Call<OffsetCommitRequest, CommitReply>

type OffsetCommitRequest = Omit<RequestOf<typeof OffsetCommit>, 'topics' | 'unlessSubscribed' | 'declared'> & {
  readonly topics: RequestOf<typeof TxnOffsetCommit>['topics']
  readonly unlessSubscribed?: boolean
  readonly declared?: readonly string[]
}

/**
 * A TxnOffsetCommit request in which every topic has both a name and an id, regardless of which one the client sent.
 */
export type TransactionalCommitCall = Call<
  RequestOf<typeof TxnOffsetCommit> & { readonly guard: StepTransaction['guard'] },
  CommitReply
>

/** The first versions of OffsetCommit and TxnOffsetCommit that return GROUP_ID_NOT_FOUND for a missing group. */
const GROUP_ID_NOT_FOUND_FROM = 9
const TRANSACTIONAL_GROUP_ID_NOT_FOUND_FROM = 6

export function commitOffsets(owner: OffsetOwner, { request, caller, ticket }: CommitCall, nowMs: number): Step {
  const { groupId, memberId, topics, retentionTimeMs } = request
  const group = owner.groups.get(groupId)
  const check = request.unlessSubscribed
    ? checkUnsubscribed(group, topics)
    : checkCommit(group, commitRequest(request, caller), nowMs)
  const { error, timers } = check
  const by = memberId === '' ? [caller.clientId, caller.clientHost] : [memberId]
  const isOutsider = request.generationIdOrMemberEpoch < 0
  const isFirst = isOutsider && owner.staleRequests.isFirst(committerOf(groupId, by), caller)
  const rejection = error ?? staleCommitError(owner, { groupId, topics, by, caller, nowMs })
  if (rejection !== null) return step({ responses: [respond(ticket, rejectedCommit(request, rejection))] })
  const metadataLengthMax = owner.environment.settings(groupId).offsetMetadataBytesMax
  const { records, reply } = owner.offsets.commit({ groupId, topics, retentionTimeMs, metadataLengthMax, check }, nowMs)
  const responses = [respond(ticket, reply)]
  const events = isOutsider ? resetEvents(owner.offsets, group, { topics, reply, caller, isFirst }) : []
  const isAccepted = (): boolean => reply.topics.every(({ partitions }) => partitions.every((row) => !row.errorCode))
  const all = isOutsider && isAccepted() ? [...records, ...subscriptionRecords(owner, request, nowMs)] : records
  return step({ records: all, timers, responses, events, rejected: rejectAndStartTimers({ responses }, timers) })
}

/**
 * Offsets that are set before a group's first start, as by a restore or a link, count as its subscription. A group that
 * is declared may have no offset, so it gets a record of its own.
 */
function subscriptionRecords(
  { groups, subscriptions }: OffsetOwner,
  { groupId, topics, declared = [] }: OffsetCommitRequest,
  nowMs: number,
): CoordinatorRecord[] {
  const lacking = subscriptions.subscribe(groupId, { topics: topics.map(({ name }) => name), declared }, nowMs)
  const created = declared.length > 0 && !groups.has(groupId) ? [newGroupRecord({ groupId, phaseSinceMs: nowMs })] : []
  return [...created, ...lacking.take(STEP_RECORDS_MAX)]
}

function committerOf(groupId: string, by: RequestedCommit['by']): string {
  return JSON.stringify(['commit', groupId, ...by])
}

interface RequestedCommit {
  readonly groupId: string
  readonly topics: CommitTopics
  /** Identifies the sender within the group. */
  readonly by: readonly (string | number)[]
  readonly caller: Caller
  readonly nowMs: number
  /** The producer of the transaction that the commit belongs to. */
  readonly producerId?: number
}

/**
 * Rejects a stale duplicate of a commit, which would rewind the group's offsets. Clients retry a commit that fails with
 * this error.
 */
function staleCommitError({ staleRequests, offsets }: OffsetOwner, sent: RequestedCommit): ErrorName | null {
  const { groupId, topics, by, caller, producerId, nowMs } = sent
  const rewinding = offsets.wouldRewind(groupId, topics, producerId) ? { digest: digestOf(topics), nowMs } : null
  const isRejected = staleRequests.isRejected(committerOf(groupId, by), caller, rewinding)
  return isRejected ? 'COORDINATOR_LOAD_IN_PROGRESS' : null
}

/** A retry may list its partitions in another order. */
function digestOf(topics: CommitTopics): number {
  let sum = 0
  for (const { name, partitions } of topics)
    for (const row of partitions) sum += crc32(`${name} ${row.partitionIndex} ${row.committedOffset}`)
  return sum
}

/** Handles TxnOffsetCommit. The offsets take effect when the producer's transaction commits. */
export function commitInTransaction(
  owner: OffsetOwner,
  { request, caller, ticket }: TransactionalCommitCall,
  nowMs: number,
): Step {
  const { groupId, memberId, groupInstanceId, topics, producerId, producerEpoch, guard } = request
  const identity = { memberId, groupInstanceId, generationOrEpoch: request.generationIdOrMemberEpoch }
  const commitRequest = { ...identity, apiVersion: caller.apiVersion, isTransactional: true }
  const check = checkCommit(owner.groups.get(groupId), commitRequest, nowMs)
  const { error, timers } = check
  // A tombstone for a deleted topic would also remove the transaction's offset for a new topic with that name. The
  // producer retries.
  const removal = topics.some(({ name }) => owner.offsets.isRemoving(name)) ? 'COORDINATOR_LOAD_IN_PROGRESS' : null
  const rejection =
    error ?? removal ?? staleCommitError(owner, { groupId, topics, by: [producerId], caller, producerId, nowMs })
  if (rejection !== null)
    return step({ responses: [respondWithError(ticket as Ticket<never>, new ProtocolError(rejection))] })
  const metadataLengthMax = owner.environment.settings(groupId).offsetMetadataBytesMax
  const commit = { groupId, topics, retentionTimeMs: -1, metadataLengthMax, check }
  const { records, reply } = owner.offsets.commit(commit, nowMs)
  const responses = [respond(ticket, reply)]
  const transaction = { producerId, epoch: producerEpoch, guard }
  return step({ records, transaction, timers, responses, rejected: rejectAndStartTimers({ responses }, timers) })
}

/** Returns a response with the same error for all partitions. */
function rejectedCommit({ topics }: OffsetCommitRequest, error: ErrorName): CommitReply {
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: errorCode(error) })),
    })),
  }
}

function commitRequest(request: OffsetCommitRequest, { apiVersion }: Caller): CommitRequest {
  const { memberId, groupInstanceId, generationIdOrMemberEpoch: generationOrEpoch } = request
  return { memberId, groupInstanceId, generationOrEpoch, apiVersion, isTransactional: false }
}

/**
 * Validates an offset commit. A commit without a generation is allowed even if the group does not exist, and creates
 * the group.
 */
function checkCommit(group: Group | undefined, request: CommitRequest, nowMs: number): CommitCheck {
  if (group !== undefined) return group.checkCommit(request, nowMs)
  if (request.generationOrEpoch < 0) return { error: null, timers: [] }
  const knownFrom = request.isTransactional ? TRANSACTIONAL_GROUP_ID_NOT_FOUND_FROM : GROUP_ID_NOT_FOUND_FROM
  const error = request.apiVersion >= knownFrom ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION'
  return { error, timers: [] }
}

/**
 * Validates an offset commit by a cluster link. Like OffsetDelete, such a commit is allowed only while no member
 * subscribes to the topics.
 */
function checkUnsubscribed(group: Group | undefined, topics: CommitTopics): CommitCheck {
  if (group === undefined) return { error: null, timers: [] }
  const isConsumed = topics.some(({ name }) => isSubscribed(group, name))
  return { error: deletionError(group) ?? (isConsumed ? 'GROUP_SUBSCRIBED_TO_TOPIC' : null), timers: [] }
}

/** Handles OffsetFetch. For a group that does not exist, it returns no offsets and no error. */
export function fetchOffsets(
  { groups, offsets, subscriptions, environment }: OffsetOwner,
  request: FetchGroupRequest,
): StateRead<FetchGroupReply> {
  const { groupId, topics, requireStable, storedOnly = false } = request
  const group = groups.get(groupId)
  const error = group?.checkFetch(request) ?? null
  if (error !== null) {
    return {
      reply: { groupId, topics: [], errorCode: errorCode(error) },
      requiredHighWatermark: environment.requiredHighWatermark(groupId),
    }
  }
  const { topicsByName } = environment.image()
  const topicIdOf = (name: string): Uuid => topicsByName.get(name)?.id ?? ZERO_UUID
  // The subscriptions are the latest, so the offsets beside them must be too.
  const mode = { requireStable, reading: offsets.reading(groupId, requireStable || storedOnly) }
  const stored = topics === null ? offsets.fetchAll(groupId, topicIdOf, mode) : offsets.fetch(groupId, topics, mode)
  const reply = { groupId, topics: stored, errorCode: errorCode('NONE') }
  const { requiredHighWatermark } = mode.reading
  if (storedOnly) {
    const rows = group === undefined ? [] : subscriptions.describe(groupId)
    return { reply: { ...reply, subscriptions: rows }, requiredHighWatermark }
  }
  const added =
    group &&
    subscriptions.newPartitions(
      group,
      topics?.map(({ name }) => name),
    )
  if (!added?.size) return { reply, requiredHighWatermark }
  const all = withImpliedOffsets(stored, { offsets, groupId, added, topicIdOf, mode, isAll: topics === null })
  return { reply: { ...reply, topics: all }, requiredHighWatermark }
}

export function deleteOffsets(
  owner: OffsetOwner,
  { request: { groupId, topics, sender }, ticket }: { request: DeleteRequest; ticket: Ticket<DeleteReply> },
  nowMs: number,
): Step {
  const { groups, offsets, environment } = owner
  const group = groups.get(groupId)
  const error = deletionError(group)
  if (group === undefined || error !== null) {
    return step({ responses: [respond(ticket, { errorCode: errorCode(error ?? 'GROUP_ID_NOT_FOUND'), topics: [] })] })
  }
  const records: CoordinatorRecord[] = []
  const deleted: EventPartition[] = []
  const replies = topics.map(({ name, partitions }) => {
    const isInUse = isSubscribed(group, name)
    for (const { partitionIndex } of isInUse ? [] : partitions) {
      for (const tombstone of offsets.tombstone(groupId, name, partitionIndex)) {
        records.push(tombstone)
        deleted.push({ topic: name, partition: partitionIndex })
      }
    }
    const code = errorCode(isInUse ? 'GROUP_SUBSCRIBED_TO_TOPIC' : 'NONE')
    return { name, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })) }
  })
  const unused = topics.filter(({ name }) => !isSubscribed(group, name))
  for (const [name, rows] of Map.groupBy(unused, (topic) => topic.name)) {
    const named = new Set(rows.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex)))
    records.push(...withoutImpliedOffsets(owner, { group, name, named }, nowMs))
  }
  // A missing offset may have been deleted by a record that is not committed yet.
  const requiredHighWatermark = Math.max(
    environment.requiredHighWatermark(groupId),
    offsets.reading(groupId, true).requiredHighWatermark,
  )
  const responses = [respond(ticket, { errorCode: errorCode('NONE'), topics: replies })]
  const event = { cause: 'offsets-deleted', name: groupId, client: sender, principal: sender?.principal } as const
  const events = deleted.length === 0 ? [] : [{ ...event, partitions: deleted }]
  return step({ records, responses, events, requiredHighWatermark })
}

/** Returns the records after which the `named` partitions have no implied offset. The topic's others store theirs. */
function withoutImpliedOffsets(
  { offsets, subscriptions, environment }: OffsetOwner,
  { group, name, named }: { group: Group; name: string; named: ReadonlySet<number> },
  nowMs: number,
): CoordinatorRecord[] {
  const { groupId } = group
  const topic = environment.image().topicsByName.get(name)
  if (topic === undefined) return []
  const isStored = (index: number): boolean =>
    offsets.current(groupId, { name, topicId: topic.id }, index) !== undefined
  const added = subscriptions.newPartitions(group, [name]).get(name) ?? []
  const implied = added.filter((index) => !named.has(index) && !isStored(index))
  if (implied.length === 0 && !topic.partitions.some(({ index }) => !named.has(index) && isStored(index)))
    return [...subscriptions.forget(groupId, [name])]
  const zero = { committedOffset: 0, committedLeaderEpoch: -1, committedMetadata: '' }
  const partitions = implied.map((partitionIndex) => ({ partitionIndex, ...zero }))
  const commit = {
    groupId,
    topics: [{ name, topicId: topic.id, partitions }],
    retentionTimeMs: -1,
    metadataLengthMax: 0,
  }
  return [...offsets.commit(commit, nowMs).records, ...subscriptions.renew(groupId, topic)]
}

/**
 * Returns the group-level error for OffsetDelete. Non-consumer members block the deletion, because their subscriptions
 * are unknown.
 */
function deletionError(group: Group | undefined): ErrorName | null {
  if (group === undefined || group.kind === 'share') return 'GROUP_ID_NOT_FOUND'
  const areTopicsKnown = group.protocolType === 'consumer' || group.kind === 'streams'
  return group.isEmpty() || areTopicsKnown ? null : 'NON_EMPTY_GROUP'
}
