/**
 * DescribeShareRecords (10001), an Ottla extension: returns a share group's in-flight records in the partitions that
 * this broker leads.
 */

import { errorCode } from '@ottla/protocol'
import { DescribeShareRecords } from '@ottla/protocol/apis/10001-describe-share-records.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function describeShareRecords({
  shareDelivery,
}: Pick<BrokerParts, 'shareDelivery'>): ServedApi<typeof DescribeShareRecords> {
  const handle: Handler<typeof DescribeShareRecords> = (context, { groupId }) => {
    if (!context.authorize('describe', 'group', groupId)) {
      return { errorCode: errorCode('GROUP_AUTHORIZATION_FAILED'), partitions: [] }
    }
    const partitions = shareDelivery.partitions
      .of(groupId)
      .filter(({ partition }) => context.authorize('describe', 'topic', partition.topicName))
      .map(({ partition, counts, givenUpCount: archived }) => {
        return { topic: partition.topicName, partition: partition.index, ...counts, archived }
      })
    return { errorCode: 0, partitions }
  }
  return serve(DescribeShareRecords, handle, (_, { code }) => ({ errorCode: code, partitions: [] }))
}
