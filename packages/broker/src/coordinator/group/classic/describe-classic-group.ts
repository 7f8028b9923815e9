/** Describes a classic group for DescribeGroups. */

import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import type { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { metadataFor, NO_BYTES } from './classic-members.ts'

/** The description of a group, without the authorized operations, which the request handler adds. */
export type DescribedGroup = ResponseInputOf<typeof DescribeGroups>['groups'][number]

const DESCRIBE_VERSION_WITH_NOT_FOUND = 6

/**
 * During a rebalance, the protocol is omitted because it may change. The previous assignments are still valid and are
 * included.
 */
export function describeGroup(group: ClassicGroupState): DescribedGroup {
  const isStable = group.phase === 'Stable'
  const members = Array.from(group.members.all(), (member) => {
    const { memberId, groupInstanceId, clientId, clientHost, assignment } = member
    const memberMetadata = (isStable ? metadataFor(member, group.protocol) : null) ?? NO_BYTES
    return { memberId, groupInstanceId, clientId, clientHost, memberMetadata, memberAssignment: assignment }
  })
  return {
    errorCode: errorCode('NONE'),
    groupId: group.groupId,
    groupState: group.phase,
    protocolType: group.protocolType ?? '',
    protocolData: isStable ? (group.protocol ?? '') : '',
    members,
  }
}

/** Describes a group that does not exist, or that is not a classic group. */
export function describeAbsentGroup(groupId: string, apiVersion: number): DescribedGroup {
  const dead = { groupId, groupState: 'Dead', protocolType: '', protocolData: '', members: [] }
  if (apiVersion < DESCRIBE_VERSION_WITH_NOT_FOUND) return { ...dead, errorCode: errorCode('NONE') }
  return { ...dead, errorCode: errorCode('GROUP_ID_NOT_FOUND'), errorMessage: `Group ${groupId} not found.` }
}
