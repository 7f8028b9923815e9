/**
 * Describes the in-flight records of a share group. Only partition leaders have this state, and only Ottla brokers
 * report it.
 */
import { DescribeShareRecords } from '@ottla/protocol/apis/10001-describe-share-records.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { isRetriable } from '../retry.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

export interface ShareRecords extends GroupPartition {
  /** Records that are acquired by a member. */
  readonly locked: number
  /** Records that were released and await redelivery. */
  readonly waiting: number
  /** Records whose delivery delay has not elapsed yet. */
  readonly delayed: number
  /**
   * Records that were rejected or reached the delivery limit since the group started consuming from the current leader.
   */
  readonly archived: number
}

/**
 * Returns the record counts of each partition. Omits a partition if no member reads it, or if its leader does not
 * respond or is not an Ottla broker. The timeout applies to each broker.
 */
export async function describeShareRecords(
  client: Client,
  groupId: string,
  options: AdminOptions = {},
): Promise<ShareRecords[]> {
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const responses = await Promise.all(
    nodeIds.map(async (nodeId) => {
      const call = { api: DescribeShareRecords, request: { groupId }, reads: true, nodeId }
      return await adminRequest(client, call, options).catch((error: unknown) => {
        if (error instanceof UnsupportedVersionError || isRetriable(error)) return null
        throw error
      })
    }),
  )
  return responses
    .filter((response) => response !== null)
    .flatMap(({ errorCode, partitions }) => {
      const failure = errorOf(`describe the records of share group "${groupId}"`, errorCode)
      if (failure !== null) throw failure
      return partitions
    })
}
