/**
 * The public form of the changes that have an outcome for each item: it rejects an unknown field of an item, and rejects
 * if an item has failed, so that a program cannot miss either. Ottla's own tools, which report or handle each outcome,
 * call the functions below this layer.
 */

import type { Acl, ErrorName, ProtocolError } from '@ottla/protocol'
import type { Client } from '../client.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import type { NewOffset } from '../consumer/group/offset-requests.ts'
import type { OffsetSpec } from '../offsets.ts'
import * as acl from './acls.ts'
import { AdminError, type ItemOutcome } from './admin-error.ts'
import type { AdminOptions, Outcome } from './call.ts'
import * as config from './configs.ts'
import * as leader from './elections.ts'
import * as offset from './group-offsets.ts'
import * as group from './groups.ts'
import { checkItems } from './option-names.ts'
import * as quota from './quotas.ts'
import * as reassignment from './reassignments.ts'
import * as record from './records.ts'
import * as topic from './topics.ts'

/** Throws AdminError if an item has an error other than `harmless`, which says that there was nothing to do. */
function unlessFailed<One extends ItemOutcome>(outcomes: One[], harmless?: ErrorName): One[] {
  const [first, ...others] = outcomes.flatMap(({ error }) => (error === null || error.error === harmless ? [] : error))
  if (first !== undefined) throw new AdminError([first, ...others], outcomes)
  return outcomes
}

/**
 * Creates topics, and rejects with AdminError if one cannot be created. A topic that already exists is no failure: it
 * stays as it is, and its outcome has the `error` TOPIC_ALREADY_EXISTS.
 *
 * If the response is lost, the request is retried. If the retry finds that the topic exists, the topic is treated as
 * created if it has the requested partition count and replication factor.
 */
export async function createTopics(
  client: Client,
  topics: readonly topic.NewTopic[],
  options: AdminOptions & { validateOnly?: boolean } = {},
): Promise<topic.CreatedTopic[]> {
  return unlessFailed(await topic.createTopics(client, topics, options), 'TOPIC_ALREADY_EXISTS')
}

/**
 * Deletes topics, and rejects with AdminError if one cannot be deleted or does not exist.
 *
 * If the response is lost, the request is not retried, because it could delete a new topic of the same name. Instead,
 * the deletion is treated as successful if the topic no longer exists.
 */
export async function deleteTopics(
  client: Client,
  names: readonly string[],
  options: AdminOptions = {},
): Promise<Outcome[]> {
  return unlessFailed(await topic.deleteTopics(client, names, options))
}

/**
 * Adds partitions to topics, or rejects with AdminError. `total` is the new partition count. Record keys may map to
 * different partitions afterwards.
 */
export async function createPartitions(
  client: Client,
  topics: readonly { readonly name: string; readonly total: number }[],
  options: AdminOptions & { validateOnly?: boolean } = {},
): Promise<Outcome[]> {
  checkItems('A partition count', topics)
  return unlessFailed(await topic.createPartitions(client, topics, options))
}

/** Deletes the oldest records of partitions, or rejects with AdminError. */
export async function deleteRecords(
  client: Client,
  deletions: readonly record.RecordDeletion[],
  options: AdminOptions = {},
): Promise<record.DeletedRecords[]> {
  checkItems('A deletion', deletions)
  return unlessFailed(await record.deleteRecords(client, deletions, options))
}

/**
 * Changes individual settings of topics, brokers or groups, and leaves the others unchanged. Rejects with AdminError if
 * a resource cannot be changed. With `validateOnly`, nothing is changed.
 */
export async function incrementalAlterConfigs(
  client: Client,
  alterations: readonly {
    readonly resource: config.ConfigResource
    readonly changes: readonly config.ConfigChange[]
  }[],
  options: AdminOptions & { validateOnly?: boolean } = {},
): Promise<{ readonly resource: config.ConfigResource; readonly error: ProtocolError | null }[]> {
  checkItems('An alteration', alterations)
  return unlessFailed(await config.incrementalAlterConfigs(client, alterations, options))
}

/** Creates ACLs, or rejects with AdminError. Creating an existing ACL is no failure. */
export async function createAcls(
  client: Client,
  acls: readonly Acl[],
  options: AdminOptions = {},
): Promise<acl.AclOutcome[]> {
  checkItems('An ACL', acls)
  return unlessFailed(await acl.createAcls(client, acls, options))
}

/** Sets or removes quotas, or rejects with AdminError. Resolves with a null for each change. */
export async function alterQuotas(
  client: Client,
  changes: readonly quota.QuotaChange[],
  options: AdminOptions = {},
): Promise<(ProtocolError | null)[]> {
  checkItems('A change of quotas', changes)
  const errors = await quota.alterQuotas(client, changes, options)
  unlessFailed(errors.map((error, i) => ({ entity: changes[i]!.entity, error })))
  return errors
}

/**
 * Deletes groups and their offsets. Rejects with AdminError if a group has members or does not exist. If the response
 * to an earlier attempt was lost and the group does not exist, the deletion is treated as successful.
 */
export async function deleteGroups(
  client: Client,
  groupIds: readonly string[],
  options: AdminOptions = {},
): Promise<Outcome[]> {
  return unlessFailed(await group.deleteGroups(client, groupIds, options))
}

/**
 * Removes members by id or, for static members, by instance id, or rejects with AdminError. If the response to an
 * earlier attempt was lost and the member is unknown, the removal is treated as successful.
 */
export async function removeMembers(
  client: Client,
  groupId: string,
  options: AdminOptions & { members: readonly ({ memberId: string } | { groupInstanceId: string })[] },
): Promise<Outcome[]> {
  checkItems('A member', options?.members)
  return unlessFailed(await group.removeMembers(client, groupId, options))
}

/**
 * Sets the committed offsets of a group, or rejects with AdminError. The group must be empty. A missing group is
 * created: as a share group with `share: true` or if it has a `share.…` setting, otherwise as a consumer group. Rejects
 * with RangeError for a negative offset, such as the −1 that `listOffsets` returns if all records are older than the
 * timestamp. `resetGroupOffsets` uses the end offset in that case.
 */
export async function alterGroupOffsets(
  client: Client,
  groupId: string,
  options: AdminOptions & { offsets: readonly NewOffset[]; share?: boolean },
): Promise<offset.PartitionOutcome[]> {
  checkItems('An offset', options?.offsets)
  return unlessFailed(await offset.alterGroupOffsets(client, groupId, options))
}

/**
 * Resets a group's offsets in all partitions of the topics to the beginning, to the end, or to the first record at or
 * after a timestamp, or rejects with AdminError. A partition whose records are all older than the timestamp is reset to
 * the end. The group must be empty.
 */
export async function resetGroupOffsets(
  client: Client,
  groupId: string,
  options: AdminOptions & { topics: readonly string[]; to: OffsetSpec },
): Promise<offset.ResetOffset[]> {
  return unlessFailed(await offset.resetGroupOffsets(client, groupId, options))
}

/**
 * Deletes committed offsets of a group, or rejects with AdminError. No member may be subscribed to the topics. A share
 * group must be empty, and its offsets can only be deleted for whole topics.
 */
export async function deleteGroupOffsets(
  client: Client,
  groupId: string,
  options: AdminOptions & { partitions: readonly GroupPartition[] },
): Promise<offset.PartitionOutcome[]> {
  checkItems('A partition', options?.partitions)
  return unlessFailed(await offset.deleteGroupOffsets(client, groupId, options))
}

/**
 * Starts or cancels partition reassignments, or rejects with AdminError. Resolves once the reassignments have started;
 * they continue in the background.
 */
export async function alterPartitionReassignments(
  client: Client,
  reassignments: readonly reassignment.Reassignment[],
  options: reassignment.ReassignmentOptions = {},
): Promise<reassignment.ReassignmentOutcome[]> {
  checkItems('A reassignment', reassignments)
  return unlessFailed(await reassignment.alterPartitionReassignments(client, reassignments, options))
}

/**
 * Elects leaders for the given partitions, or for all partitions that need an election, or rejects with AdminError. A
 * partition that needs no election is no failure. If no in-sync replica can lead, `unclean` elects the live replica with
 * the most complete log, which may lack acknowledged records.
 */
export async function electLeaders(
  client: Client,
  election: 'preferred' | 'unclean',
  options: AdminOptions & { partitions?: readonly GroupPartition[] } = {},
): Promise<leader.ElectionOutcome[]> {
  checkItems('A partition', options.partitions)
  return unlessFailed(await leader.electLeaders(client, election, options), 'ELECTION_NOT_NEEDED')
}
