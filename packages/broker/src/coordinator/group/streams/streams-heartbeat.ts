/**
 * Handles StreamsGroupHeartbeat from a joining or existing member (KIP-1071). When a member, the topology, its topics
 * or the settings have changed, the group epoch is bumped and a new target assignment is computed. The member then
 * moves one step towards its target.
 */

import { ProtocolError } from '@ottla/protocol'
import type { CoordinatorEvent } from '../../runtime/events.ts'
import { rejectAndStartTimers, respond, type Step, step, type TimerStart } from '../../runtime/state-machine.ts'
import { assignTasks } from '../assignors/sticky-tasks.ts'
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts'
import type { Caller, GroupEnvironment } from '../group.ts'
import { allTimerKeys, rebalanceTimer, timerKey } from '../heartbeat-group.ts'
import { checkCapacity, checkEpoch, instanceInUse, knownMember, knownStaticMember } from '../member-checks.ts'
import { updateEvents } from '../member-events.ts'
import { type ConfiguredTopology, configuredOf } from './configured-topology.ts'
import { leaveByHeartbeat } from './leave-streams-group.ts'
import { reconcileTasks } from './reconcile-tasks.ts'
import { type StreamsContext, sessionTimer, settingsOf } from './streams-group-context.ts'
import { StreamsGroupDraft } from './streams-group-draft.ts'
import type { AssignmentConfigs } from './streams-group-state.ts'
import { isLeaving, ownedTasks, type StreamsHeartbeatCall, type StreamsRequest } from './streams-heartbeat-request.ts'
import {
  isSameAssignment,
  isSameForAssignor,
  isSameMetadata,
  newMember,
  type StreamsMember,
  sortedTags,
} from './streams-member.ts'
import { type ReceivedHeartbeat, replyTo } from './streams-reply.ts'
import { forgetOthers, NO_OFFSETS, updatedOffsets } from './task-offsets.ts'
import { areSameTasks, eachTask, NO_TASKS, TASK_ROLES, type Tasks } from './tasks.ts'
import { isSameTopology, type Topology, topologyOf } from './topology.ts'

/** Handles the heartbeat. If the request is rejected, this throws ProtocolError before any state has changed. */
export function handleHeartbeat(context: StreamsContext, call: StreamsHeartbeatCall): Step {
  return isLeaving(call.request) ? leaveByHeartbeat(context, call) : heartbeat(context, call)
}

function heartbeat(context: StreamsContext, { request, caller, ticket }: StreamsHeartbeatCall): Step {
  const { state, soft } = context
  const draft = new StreamsGroupDraft(state)
  const received = receive(context, draft, { request, caller })
  const { before, reported, topology, configured, isUpToDate } = received
  const beginsDelay = state.members.size === 0 && !soft.isDelayed && settingsOf(context).initialRebalanceDelayMs > 0
  if (!isSameMetadata(before, reported)) draft.putMetadata(reported)
  if (topology !== state.topology) draft.putTopology(topology)
  bumpIfChanged(context, draft, received)
  if (!beginsDelay && !soft.isDelayed && draft.groupEpoch > draft.assignmentEpoch)
    updateTarget(context, draft, configured)
  const member = isUpToDate ? moved(draft, received) : reported
  soft.isDelayed ||= beginsDelay
  const reply = replyTo(context, draft, { received, member, apiVersion: caller.apiVersion })
  const responses = [respond(ticket, { reply, missingTopics: configured.missingTopics })]
  const alive = rejectAndStartTimers(
    { responses },
    state.members.has(member.memberId) ? [sessionTimer(context, before)] : [],
  )!
  return step({
    records: draft.records,
    responses,
    timers: [
      sessionTimer(context, member),
      ...(beginsDelay ? [delayTimer(context, settingsOf(context).initialRebalanceDelayMs)] : []),
      ...(member !== reported && member.state === 'unrevoked' ? [rebalanceTimer(context, member)] : []),
    ],
    cancelled: obsoleteTimers(context, received, member),
    events: eventsOf(context, draft, { received, caller }),
    rejected: (error) => {
      if (beginsDelay) soft.isDelayed = false
      return alive(error)
    },
  })
}

function eventsOf(
  { groupId, state, soft }: StreamsContext,
  draft: StreamsGroupDraft,
  { received: { reported, configured }, caller }: { readonly received: ReceivedHeartbeat; readonly caller: Caller },
): CoordinatorEvent[] {
  const { instanceId, memberId, rebalanceTimeoutMs: timeoutMs } = reported
  const before = (instanceId === null ? undefined : state.staticMember(instanceId)) ?? state.members.get(memberId)
  return updateEvents(reported, {
    groupId,
    caller,
    instanceId,
    timeoutMs,
    before,
    isReplaced: before !== undefined && draft.isRemoved(before.memberId),
    subscriptions: null,
    isEpochRaised: draft.groupEpoch > state.groupEpoch,
    changedTopics: configured.metadataHash === state.metadataHash ? null : soft.changedTopics,
  })
}

function delayTimer(context: StreamsContext, afterMs: number): TimerStart {
  return { key: JSON.stringify(['streams', context.groupId, 'delay']), afterMs, fire: () => endDelay(context) }
}

/** Ends the initial rebalance delay of a new group. */
function endDelay(context: StreamsContext): Step {
  const { soft, state } = context
  soft.isDelayed = false
  if (state.members.size === 0 || state.topology === null || state.groupEpoch === state.assignmentEpoch) return step()
  const draft = new StreamsGroupDraft(state)
  updateTarget(context, draft, configuredOf(context, state.topology))
  return step({ records: draft.records })
}

function receive(
  context: StreamsContext,
  draft: StreamsGroupDraft,
  { request, caller }: Pick<StreamsHeartbeatCall, 'request' | 'caller'>,
): ReceivedHeartbeat {
  const { state, soft } = context
  const topology = agreedTopology(context, request)
  const configured = configuredOf(context, topology)
  const owned = ownedTasks(request)
  if (owned !== null) checkTasks(owned, topology)
  const before = memberOf(context, draft, request)
  const offsets = updatedOffsets(soft.taskOffsets.get(before.memberId) ?? NO_OFFSETS, request, (id, partition) =>
    isTask(configured, id, partition),
  )
  if (request.taskOffsets !== null || request.taskEndOffsets !== null) soft.taskOffsets.set(before.memberId, offsets)
  forgetOthers(soft.taskOffsets, state.members)
  if (request.shutdownApplication) soft.shutdownBy ??= before.memberId
  const isStale = soft.connections.isStaleRequest(before.memberId, caller, state.members)
  const isUpToDate = !isStale && (request.memberEpoch === 0 || request.memberEpoch === before.epoch)
  const reported = isStale ? before : withMetadata(before, request, caller)
  return { request, before, reported, topology, configured, owned, isUpToDate }
}

/**
 * Returns the group's topology after this request. Kafka never allows the topology to change. In Ottla, an empty group
 * accepts a new topology, so an application can be changed without losing its offsets.
 */
function agreedTopology({ state, groupId }: StreamsContext, { topology: sent }: StreamsRequest): Topology {
  const { topology: known, members } = state
  if (sent === null) {
    if (known !== null) return known
    throw new ProtocolError('FENCED_MEMBER_EPOCH', `Group ${groupId} has no topology. The member must rejoin with one.`)
  }
  if (known !== null && isSameTopology(known, topologyOf(sent))) return known
  if (known === null || members.size === 0) return topologyOf(sent)
  if (known.epoch > sent.epoch) return known
  throw new ProtocolError('INVALID_REQUEST', 'Topology updates are not supported yet.')
}

/**
 * Checks that the reported tasks belong to the topology. Kafka also rejects a partition number that is too high. Ottla
 * does not, because the member may have received that task before its topic was recreated with fewer partitions, and
 * would then never make progress.
 */
function checkTasks(owned: Tasks, { subtopologies }: Topology): void {
  const ids = new Set(subtopologies.map(({ subtopologyId }) => subtopologyId))
  for (const role of TASK_ROLES) {
    for (const [subtopologyId, partition] of eachTask(owned[role])) {
      if (ids.has(subtopologyId) && partition >= 0) continue
      throw new ProtocolError('INVALID_REQUEST', `Task ${partition} of subtopology ${subtopologyId} does not exist.`)
    }
  }
}

function isTask({ subtopologies }: ConfiguredTopology, subtopologyId: string, partition: number): boolean {
  return partition >= 0 && partition < (subtopologies.get(subtopologyId)?.taskCount ?? 0)
}

function memberOf(context: StreamsContext, draft: StreamsGroupDraft, request: StreamsRequest): StreamsMember {
  const { memberEpoch, memberId, instanceId } = request
  const { state } = context
  if (memberEpoch !== 0) {
    const known =
      instanceId === null ? knownMember(context, memberId) : knownStaticMember(context, instanceId, memberId)
    checkEpoch('streams', known, memberEpoch)
    return known
  }
  const holder = instanceId === null ? undefined : state.staticMember(instanceId)
  if (holder === undefined) {
    checkCapacity(state.members, memberId, { kind: 'streams', maxSize: settingsOf(context).maxSize })
    return state.members.get(memberId) ?? newMember(memberId)
  }
  if (holder.epoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH) return draft.replace(holder, memberId)
  // The same member is joining again, because it did not receive its join response or was fenced. Allow the rejoin, as
  // for a dynamic member.
  if (holder.memberId === memberId) return holder
  throw instanceInUse(holder, { memberId, instanceId })
}

/**
 * Updates the member's metadata from the request. A field that is null or -1 is unchanged. A joining member sends all
 * fields.
 */
function withMetadata(before: StreamsMember, request: StreamsRequest, { clientId, clientHost }: Caller): StreamsMember {
  const { memberEpoch, instanceId, rackId, rebalanceTimeoutMs, topology, processId, userEndpoint, clientTags } = request
  return {
    ...before,
    clientId,
    clientHost,
    instanceId: instanceId ?? before.instanceId,
    rackId: rackId ?? before.rackId,
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? before.rebalanceTimeoutMs : rebalanceTimeoutMs,
    topologyEpoch: topology?.epoch ?? before.topologyEpoch,
    processId: processId ?? before.processId,
    userEndpoint: memberEpoch === 0 ? userEndpoint : (userEndpoint ?? before.userEndpoint),
    clientTags: clientTags === null ? before.clientTags : sortedTags(clientTags),
  }
}

/**
 * Bumps the group epoch if needed. Only assignor inputs are compared for a static member, so a new address causes no
 * rebalance.
 */
function bumpIfChanged(
  context: StreamsContext,
  draft: StreamsGroupDraft,
  { before, reported, topology, configured }: ReceivedHeartbeat,
): void {
  const { state } = context
  const inputs = {
    metadataHash: configured.metadataHash,
    validatedTopologyEpoch: configured.problem === null ? topology.epoch : -1,
    assignmentConfigs: assignmentConfigs(settingsOf(context)),
  }
  const isSameMember =
    reported.instanceId === null ? isSameMetadata(before, reported) : isSameForAssignor(before, reported)
  const isSame =
    isSameMember &&
    topology === state.topology &&
    inputs.metadataHash === state.metadataHash &&
    inputs.validatedTopologyEpoch === state.validatedTopologyEpoch &&
    JSON.stringify(inputs.assignmentConfigs) === JSON.stringify(state.assignmentConfigs)
  if (!isSame) draft.bumpGroupEpoch(inputs)
}

function moved(draft: StreamsGroupDraft, { reported, owned }: ReceivedHeartbeat): StreamsMember {
  const target = {
    epoch: draft.assignmentEpoch,
    tasks: draft.targetOf(reported.memberId),
    isFree: (role: keyof Tasks, subtopologyId: string, partition: number) =>
      draft.isFree(reported, role, [subtopologyId, partition]),
  }
  const member = reconcileTasks(reported, target, owned)
  if (isSameAssignment(member, reported)) return reported
  draft.putAssignment(member)
  return member
}

/**
 * Returns the timers to cancel: the replaced static member's timers, and the rebalance timer once the tasks are
 * revoked.
 */
function obsoleteTimers(
  { groupId, state }: StreamsContext,
  { reported, request }: ReceivedHeartbeat,
  member: StreamsMember,
): string[] {
  const holder = request.instanceId === null ? undefined : state.staticMember(request.instanceId)
  const isReplaced = holder !== undefined && holder.memberId !== member.memberId
  return [
    ...(isReplaced ? allTimerKeys(groupId, holder.memberId) : []),
    ...(member !== reported && member.state !== 'unrevoked' ? [timerKey(groupId, member.memberId, 'rebalance')] : []),
  ]
}

/** The settings that affect a target assignment, in the form stored in the log. */
function assignmentConfigs(settings: ReturnType<GroupEnvironment['settings']>['streams']): AssignmentConfigs {
  const { standbyReplicas, rackAwareTags } = settings
  return [
    { key: 'num.standby.replicas', value: String(standbyReplicas) },
    ...(rackAwareTags.length === 0 ? [] : [{ key: 'rack.aware.assignment.tags', value: rackAwareTags.join(',') }]),
  ]
}

/**
 * Computes the target assignment of a streams group. Writes only the changed targets, and writes the epoch last, so a
 * target assignment is complete if its epoch is in the log.
 */
function updateTarget(context: StreamsContext, draft: StreamsGroupDraft, configured: ConfiguredTopology): void {
  const { taskOffsets } = context.soft
  const members = new Map(
    Array.from(draft.members(), ({ memberId, processId, assigned: { active, standby } }) => {
      const { offsets: stateOffsets } = taskOffsets.get(memberId) ?? NO_OFFSETS
      return [memberId, { processId, active, standby, stateOffsets }] as const
    }),
  )
  const subtopologies = configured.problem === null ? configured.subtopologies : new Map()
  const { standbyReplicas } = settingsOf(context)
  for (const [memberId, { active, standby }] of assignTasks({ members, subtopologies, standbyReplicas })) {
    const target = { active, standby, warmup: NO_TASKS.warmup }
    const isKnown = context.state.targets.has(memberId)
    if (!isKnown || !areSameTasks(target, draft.targetOf(memberId))) draft.putTarget(memberId, target)
  }
  draft.finishTarget()
}
