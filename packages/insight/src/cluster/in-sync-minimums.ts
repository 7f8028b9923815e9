/** Reads the `min.insync.replicas` of many topics in few requests. */
import type { Client } from '@ottla/client'
import { type AdminOptions, adminRequest, errorOf } from '@ottla/client/admin'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'

const TOPICS_PER_REQUEST_MAX = 500
const TOPIC_RESOURCE = 2
const IN_SYNC_MIN = 'min.insync.replicas'

/** A topic that was deleted in the meantime is left out. */
export async function readMinimums(
  client: Client,
  topics: readonly string[],
  call: AdminOptions,
): Promise<Map<string, number>> {
  const minimums = new Map<string, number>()
  for (let from = 0; from < topics.length; from += TOPICS_PER_REQUEST_MAX) {
    const resources = topics.slice(from, from + TOPICS_PER_REQUEST_MAX).map((resourceName) => {
      return { resourceType: TOPIC_RESOURCE, resourceName, configurationKeys: [IN_SYNC_MIN] }
    })
    const { results } = await adminRequest(client, { api: DescribeConfigs, request: { resources }, reads: true }, call)
    for (const { resourceName, errorCode, errorMessage, configs } of results) {
      const error = errorOf(`read ${IN_SYNC_MIN} of topic "${resourceName}"`, errorCode, errorMessage)
      if (error === null)
        minimums.set(resourceName, Number(configs.find(({ name }) => name === IN_SYNC_MIN)?.value ?? 1))
      else if (error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
    }
  }
  return minimums
}
