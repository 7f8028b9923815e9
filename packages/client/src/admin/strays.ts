/** Lists and removes the strays of an Ottla broker: the partition directories that no replica uses. */
import { DescribeStrays } from '@ottla/protocol/apis/10050-describe-strays.ts'
import { RemoveStrays } from '@ottla/protocol/apis/10051-remove-strays.ts'
import type { Client } from '../client.ts'
import { inBatches } from './batches.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

export interface StrayDirectory {
  readonly nodeId: number
  /** The log directory, as `describeLogDirs` names it. */
  readonly logDir: string
  readonly name: string
  readonly sizeBytes: number
  /**
   * With `deleted` and `moved`, the broker is about to remove it. With `awaiting-replicas`, the partition is not in
   * sync and may need it. With `unknown-partition`, `other-lineage` and `unknown-origin`, it stays until an operator
   * removes it.
   */
  readonly reason: string
}

/** Rejects with UnsupportedVersionError on Apache Kafka, and on Ottla up to 0.6.0. */
export async function describeStrays(
  client: Client,
  { nodeId, ...options }: AdminOptions & { readonly nodeId: number },
): Promise<StrayDirectory[]> {
  const call = { api: DescribeStrays, request: {}, reads: true, nodeId }
  const { errorCode, strays } = await adminRequest(client, call, options)
  const error = errorOf(`list the strays of broker ${nodeId}`, errorCode)
  if (error !== null) throw error
  return strays.map(({ logDir, name, sizeBytes, reason }) => ({ nodeId, logDir, name, sizeBytes, reason }))
}

/** Removes strays of one broker permanently. Those that no longer exist are ignored. */
export async function removeStrays(
  client: Client,
  strays: readonly Pick<StrayDirectory, 'logDir' | 'name'>[],
  { nodeId, ...options }: AdminOptions & { readonly nodeId: number },
): Promise<void> {
  const send = async (some: typeof strays): Promise<never[]> => {
    const request = { strays: some.map(({ logDir, name }) => ({ logDir, name })) }
    const { errorCode } = await adminRequest(client, { api: RemoveStrays, request, reads: false, nodeId }, options)
    const error = errorOf(`remove the strays of broker ${nodeId}`, errorCode)
    if (error !== null) throw error
    return []
  }
  await inBatches(strays, { send })
}
