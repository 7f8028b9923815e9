/**
 * Changes to the stored share-partition states. Each change has a begin step and an end step, with the requests to the
 * share coordinator in between. While a change is in progress, heartbeats do not start another change.
 */

import type { Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { respond, respondWithError, type Step, step, type Ticket } from '../../runtime/state-machine.ts'
import { NO_PARTITIONS, type TopicPartitions, union, without } from '../assignors/topic-partitions.ts'
import { epochRecord } from './share-epoch.ts'
import type { Initialization, ShareContext, StateChange } from './share-group-context.ts'
import { type StoredPartitions, storedPartitionsRecord } from './stored-partitions.ts'

export interface StateDeletion {
  readonly change: StateChange
  readonly partitions: TopicPartitions
}

export interface EndedInitialization extends Pick<Initialization, 'change'> {
  readonly done: TopicPartitions
}

/**
 * Begins reinitializing share-partition states at the offsets that an operator has set. Throws ProtocolError if the
 * group rejects the change.
 */
export function beginAlteration(
  context: ShareContext,
  partitions: TopicPartitions,
  ticket: Ticket<Omit<Initialization, 'groupId'>>,
): Step {
  const { state } = context
  checkEmpty(context)
  const stateEpoch = state.groupEpoch + 1
  const { initializing, younger, deleting, initialized } = state.stored
  // For a topic that the group has not consumed yet, record all partitions, so that unaltered partitions are not later
  // mistaken for newly added partitions.
  const unread = [...partitions.keys()].filter((topicId) => !initializing.has(topicId) && !initialized.has(topicId))
  const { topicsById } = context.environment.image()
  const others = new Map(unread.map((topicId) => [topicId, new Set(topicsById.get(topicId)?.partitions.keys())]))
  const stored = {
    initializing: union(union(initializing, others), partitions),
    younger: without(younger, partitions),
    initialized,
    deleting: deleting.difference(new Set(partitions.keys())),
  }
  const change = begin(context)
  // A request that contains no existing partition does not create the group.
  const hasRecords = partitions.size > 0
  const records = hasRecords ? [epochRecord(context, stateEpoch, state.metadataHash), recordOf(context, stored)] : []
  return step({
    records,
    responses: [
      respond(abandonOnRejection(context, change, ticket), { change, stateEpoch, partitions, younger: NO_PARTITIONS }),
    ],
  })
}

/**
 * Completes an initialization. The next heartbeat retries the partitions that failed, unless they were already
 * initialized. If the change is no longer in progress, this fails with FENCED_STATE_EPOCH, which must not be retried:
 * nothing is stored, and the next heartbeat may start another change.
 */
export function endInitialization(
  context: ShareContext,
  { change, done }: EndedInitialization,
  ticket: Ticket<null>,
): Step {
  if (context.soft.change !== change)
    return step({ responses: [respondWithError(ticket, new ProtocolError('FENCED_STATE_EPOCH'))] })
  const { initializing, younger, initialized, deleting } = context.state.stored
  const stored = {
    initializing: without(initializing, done),
    younger: without(younger, done),
    initialized: union(initialized, done),
    deleting,
  }
  return step({ records: [recordOf(context, stored)], responses: [respond(ended(context, change, ticket), null)] })
}

/**
 * Begins deleting the share-partition states for the given topics, or for all topics if `topicIds` is null. A topic
 * whose earlier deletion did not complete is deleted again. Throws ProtocolError.
 */
export function beginDeletion(
  context: ShareContext,
  topicIds: ReadonlySet<Uuid> | null,
  ticket: Ticket<StateDeletion>,
): Step {
  checkEmpty(context)
  const { topicsById } = context.environment.image()
  const { initializing, younger, initialized, deleting } = context.state.stored
  const again = [...deleting].map((topicId) => [topicId, new Set(topicsById.get(topicId)?.partitions.keys())] as const)
  const known = union(union(initializing, initialized), new Map(again))
  const partitions = new Map(
    [...known].filter(([topicId]) => topicsById.has(topicId) && topicIds?.has(topicId) !== false),
  )
  const change = begin(context)
  const stored = {
    initializing: without(initializing, partitions),
    younger: without(younger, partitions),
    initialized: without(initialized, partitions),
    deleting: deleting.union(partitions),
  }
  const records = partitions.size === 0 ? [] : [recordOf(context, stored)]
  return step({ records, responses: [respond(abandonOnRejection(context, change, ticket), { change, partitions })] })
}

export function endDeletion(
  context: ShareContext,
  { change, done }: { readonly change: StateChange; readonly done: ReadonlySet<Uuid> },
  ticket: Ticket<null>,
): Step {
  if (context.soft.change !== change) return step({ responses: [respond(ticket, null)] })
  const responses = [respond(ended(context, change, ticket), null)]
  const { stored } = context.state
  if (done.size === 0) return step({ responses })
  return step({ records: [recordOf(context, { ...stored, deleting: stored.deleting.difference(done) })], responses })
}

function checkEmpty({ state }: ShareContext): void {
  if (state.members.size > 0) throw new ProtocolError('NON_EMPTY_GROUP')
}

function begin({ soft }: ShareContext): StateChange {
  soft.change = {}
  return soft.change
}

/**
 * Wraps the ticket so that the change is abandoned if the log rejects its begin record. Otherwise the change would stay
 * in progress, and no partition would ever be initialized again.
 */
function abandonOnRejection<Reply>({ soft }: ShareContext, change: StateChange, ticket: Ticket<Reply>): Ticket<Reply> {
  const reject = (error: ProtocolError): void => {
    finish(soft, change)
    ticket.reject(error)
  }
  return { resolve: (reply) => ticket.resolve(reply), reject }
}

/**
 * Wraps the ticket so that the change is complete once its end record is committed. The caller retries only after
 * COORDINATOR_NOT_AVAILABLE.
 */
function ended({ soft }: ShareContext, change: StateChange, ticket: Ticket<null>): Ticket<null> {
  const resolve = (): void => {
    finish(soft, change)
    ticket.resolve(null)
  }
  const reject = (error: ProtocolError): void => {
    if (error.error !== 'COORDINATOR_NOT_AVAILABLE') finish(soft, change)
    ticket.reject(error)
  }
  return { resolve, reject }
}

/** Marks the change as no longer in progress, unless a later change has superseded it. */
function finish(soft: ShareContext['soft'], change: StateChange): void {
  if (soft.change !== change) return
  soft.change = null
  soft.isStale = true
}

function recordOf({ groupId, environment }: ShareContext, stored: StoredPartitions) {
  return storedPartitionsRecord(groupId, stored, environment.image())
}
