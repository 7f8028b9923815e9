/** Describes the remote storage of a tiered topic. Each broker reports the partitions that it leads. */
import { DescribeRemoteLogs } from '@ottla/protocol/apis/10002-describe-remote-logs.ts'
import type { Client } from '../client.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

export interface RemoteLogDescription {
  readonly partition: number
  /** Bytes on the leader's disk. */
  readonly localBytes: number
  /** Bytes in the object store, or −1 until the leader has determined the size. */
  readonly remoteBytes: number
  /** The total size in bytes of the closed segments that have not been uploaded yet. */
  readonly waitingBytes: number
  /** The error of the last upload or deletion, if it failed. */
  readonly error: string | null
}

/**
 * Describes the partitions of a tiered topic. `nodeIds` are the partition leaders. Brokers that do not support the
 * request return no partitions. Rejects with ProtocolError.
 */
export async function describeRemoteLogs(
  client: Client,
  { topic, nodeIds, ...options }: AdminOptions & { readonly topic: string; readonly nodeIds: readonly number[] },
): Promise<RemoteLogDescription[]> {
  const responses = await Promise.all(
    nodeIds.map(async (nodeId) => {
      try {
        const call = { api: DescribeRemoteLogs, request: { topic }, reads: true, nodeId } as const
        const { errorCode, partitions } = await adminRequest(client, call, options)
        const error = errorOf('describe the remote logs', errorCode)
        if (error !== null) throw error
        return partitions
      } catch (error) {
        if (error instanceof UnsupportedVersionError) return []
        throw error
      }
    }),
  )
  return responses.flat()
}
