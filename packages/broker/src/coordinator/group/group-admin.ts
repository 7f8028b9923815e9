/** Admin requests that list, describe and delete groups. */

import { type ErrorName, errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import type { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { respond, type Step, step, type Ticket, together } from '../runtime/state-machine.ts'
import { type DescribedGroup, describeAbsentGroup } from './classic/describe-classic-group.ts'
import type { DescribedConsumerGroup } from './consumer/describe-consumer-group.ts'
import type { FirstSubscriptions } from './first-subscriptions.ts'
import type { Group, ListedGroup } from './group.ts'
import type { AnyGroup } from './groups-by-id.ts'
import type { GroupOffsets } from './offsets-of-groups.ts'
import type { DescribedShareGroup } from './share/describe-share-group.ts'
import type { DescribedStreamsGroup } from './streams/describe-streams-group.ts'
import type { StreamsContext } from './streams/streams-group-context.ts'

export type ListFilters = RequestOf<typeof ListGroups>
export type DeletedGroup = ResponseInputOf<typeof DeleteGroups>['results'][number]

/**
 * Filters groups by state and type. An empty filter matches every group, and an unknown state or type matches no group.
 * `Dormant` is an Ottla extension that only filters: the state of such a group is reported as `Empty`.
 */
export function filterGroups(
  groups: readonly ListedGroup[],
  { statesFilter, typesFilter }: ListFilters,
  isDormant: (groupId: string) => boolean,
): ListedGroup[] {
  const states = new Set(statesFilter.map(folded))
  const types = new Set(typesFilter.map(folded))
  const hasState = ({ groupId, groupState }: ListedGroup): boolean =>
    states.size === 0 || states.has(folded(groupState)) || (states.has('dormant') && isDormant(groupId))
  return groups.filter((group) => hasState(group) && (types.size === 0 || types.has(folded(group.groupType))))
}

/** Describes the group only if it is a classic group. */
export function describeClassic(group: AnyGroup | undefined, groupId: string, apiVersion: number): DescribedGroup {
  if (group?.kind === 'classic') return group.describe()
  const absent = describeAbsentGroup(groupId, apiVersion)
  if (group === undefined || absent.errorMessage === undefined) return absent
  return { ...absent, errorMessage: `Group ${groupId} is not a classic group.` }
}

/** Describes the group only if it is a consumer group. */
export function describeConsumer(group: AnyGroup | undefined, groupId: string): DescribedConsumerGroup {
  return group?.kind === 'consumer' ? group.describe() : notOfKind(group, groupId, 'a consumer group')
}

/** Describes the group only if it is a share group. */
export function describeShare(group: AnyGroup | undefined, groupId: string): DescribedShareGroup {
  return group?.kind === 'share' ? group.describe() : notOfKind(group, groupId, 'a share group')
}

/** Describes the group only if it is a streams group. */
export function describeStreams(
  group: AnyGroup | undefined,
  groupId: string,
  describe: (context: StreamsContext) => DescribedStreamsGroup,
): DescribedStreamsGroup {
  return group?.kind === 'streams' ? group.describe(describe) : notOfKind(group, groupId, 'a streams group')
}

function notOfKind(group: AnyGroup | undefined, groupId: string, kind: string) {
  const reason = group === undefined ? 'not found' : `is not ${kind}`
  return undescribedGroup(groupId, new ProtocolError('GROUP_ID_NOT_FOUND', `Group ${groupId} ${reason}.`))
}

/**
 * The entry that ConsumerGroupDescribe, ShareGroupDescribe and StreamsGroupDescribe return for a group that cannot be
 * described.
 */
export function undescribedGroup(
  groupId: string,
  { code, message }: { readonly code: number; readonly message: string },
) {
  const nothing = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] }
  return { errorCode: code, errorMessage: message, groupId, ...nothing }
}

interface DeletionContext {
  readonly groups: ReadonlyMap<string, AnyGroup>
  readonly offsets: GroupOffsets
  readonly subscriptions: FirstSubscriptions
  /** Returns the step that writes the group's own tombstones and cancels its timers. */
  readonly removal: (group: AnyGroup) => Step
}

/** Deletes the group with all its offsets. */
export function deleteGroup(
  { groups, offsets, subscriptions, removal }: DeletionContext,
  groupId: string,
  ticket: Ticket<DeletedGroup>,
): Step {
  const group = groups.get(groupId)
  const error = deletionError(group)
  const responses = [respond(ticket, { groupId, errorCode: errorCode(error ?? 'NONE') })]
  if (group === undefined || error !== null) return step({ responses })
  const records = [...offsets.tombstones(groupId), ...subscriptions.tombstones(groupId)]
  return together([step({ records, responses }), removal(group)])
}

function deletionError(group: Group | undefined): ErrorName | null {
  if (group === undefined) return 'GROUP_ID_NOT_FOUND'
  return group.isEmpty() ? null : 'NON_EMPTY_GROUP'
}

/**
 * Normalizes a filter value. Kafka ignores case and surrounding whitespace in filters. Kafka matches the state NotReady
 * only as `not_ready`, so that spelling is accepted here too.
 */
function folded(text: string): string {
  const name = text.trim().toLowerCase()
  return name === 'not_ready' ? 'notready' : name
}
