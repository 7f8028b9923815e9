/** Owns the question which records a share group has in flight. Only the leaders of the partitions know, and only those of Ottla tell. */
import { DescribeShareRecords } from '@ottla/protocol/apis/10001-describe-share-records.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { isRetriable } from '../retry.ts'
import { type AdminOptions, ask, errorOf } from './call.ts'

export interface ShareRecords extends GroupPartition {
  /** Records that some member has. */
  readonly locked: number
  /** Records that came back from a member, for the next one. */
  readonly waiting: number
  /** Records that are not due yet. */
  readonly delayed: number
  /** Records that were rejected, or delivered too often, since members of the group read from this leader. */
  readonly archived: number
  /** @deprecated Use `archived`. */
  readonly givenUp: number
}

/**
 * By partition. Partitions are missing if no member reads from them, or if their leader does not answer, or is not Ottla. The time limit is for each broker.
 */
export async function describeShareRecords(
  client: Client,
  groupId: string,
  options: AdminOptions = {},
): Promise<ShareRecords[]> {
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const answers = await Promise.all(
    nodeIds.map(async (nodeId) => {
      const call = { api: DescribeShareRecords, request: { groupId }, reads: true, nodeId }
      return await ask(client, call, options).catch((error: unknown) => {
        if (error instanceof UnsupportedVersionError || isRetriable(error)) return null
        throw error
      })
    }),
  )
  return answers
    .filter((answer) => answer !== null)
    .flatMap(({ errorCode, partitions }) => {
      const refused = errorOf(`describe the records of share group "${groupId}"`, errorCode)
      if (refused !== null) throw refused
      return partitions.map((row) => ({ ...row, givenUp: row.archived }))
    })
}
