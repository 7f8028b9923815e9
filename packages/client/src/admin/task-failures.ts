/** Lists the background tasks that are failing on Ottla brokers. */
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest } from './call.ts'

export interface TaskFailure {
  readonly nodeId: number
  readonly task: string
  /**
   * The item for which the task fails, or an empty string if the whole task fails. For a link, the subject starts with
   * the link's name and a space.
   */
  readonly subject: string
  readonly message: string
  readonly durationMs: number
}

/** Lists the failing background tasks. Skips brokers that do not respond, do not support the request, or deny it. */
export async function listTaskFailures(
  client: Client,
  { nodeIds = [...client.connections.brokers.keys()], ...options }: AdminOptions & { nodeIds?: readonly number[] } = {},
): Promise<TaskFailure[]> {
  const requests = nodeIds.map(async (nodeId) => {
    const { failures } = await adminRequest(
      client,
      { api: DescribeTaskFailures, request: {}, reads: true, nodeId },
      options,
    )
    return failures.map((failure) => ({ nodeId, ...failure }))
  })
  return (await Promise.allSettled(requests)).flatMap((outcome) =>
    outcome.status === 'fulfilled' ? outcome.value : [],
  )
}
