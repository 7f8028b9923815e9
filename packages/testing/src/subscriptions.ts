/** Asks a coordinator for the topics that the members of a group subscribe to. The admin API has only their assignments. */
import { groupBounds } from '@ottla/client/admin/call.ts'
import type { GroupDescription } from '@ottla/client/admin/groups.ts'
import type { Client } from '@ottla/client/client.ts'
import { decodeSubscription } from '@ottla/client/consumer/group/consumer-protocol.ts'
import { Coordinator } from '@ottla/client/coordinator.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'

/** Without those that match a pattern, and none for a streams group. */
export async function subscribedTopics(client: Client, { groupId, type }: GroupDescription): Promise<string[]> {
  if (type === 'streams') return []
  const coordinator = new Coordinator(client, groupId)
  const common = {
    codes: ({ groups }: { groups: readonly { errorCode: number }[] }) => groups.map(({ errorCode }) => errorCode),
    ...groupBounds({}),
  }
  if (type === 'classic') {
    const { groups } = await coordinator.ask({ api: DescribeGroups, request: { groups: [groupId] }, ...common })
    // The metadata is empty during a rebalance.
    const members = groups[0]!.members.filter(({ memberMetadata }) => memberMetadata.length > 0)
    return members.flatMap(({ memberMetadata }) => decodeSubscription(memberMetadata, '').topics)
  }
  const request = { groupIds: [groupId], includeAuthorizedOperations: false }
  const { groups } =
    type === 'share'
      ? await coordinator.ask({ api: ShareGroupDescribe, request, ...common })
      : await coordinator.ask({ api: ConsumerGroupDescribe, request, ...common })
  return groups[0]!.members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames)
}
