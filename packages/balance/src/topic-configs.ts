/**
 * Reads and changes the settings of thousands of topics in a few requests. A topic that was deleted in the meantime is
 * skipped.
 */
import type { Client } from '@ottla/client'
import { adminRequest, type ConfigChange, errorOf } from '@ottla/client/admin'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { isTransientError } from './retries.ts'

const TOPICS_PER_REQUEST_MAX = 500
const TOPIC_RESOURCE = 2
const TOPIC_SOURCE = 1
const OPERATIONS = { set: 0, delete: 1, append: 2, subtract: 3 } as const

/** Takes the error of one topic. Without it, the call rejects with the first. */
export type OnTopicError = (topic: string, error: Error) => void

/** Returns those of the named settings that each topic overrides. */
export async function describeTopicOverrides(
  client: Client,
  topics: readonly string[],
  { names, onError }: { readonly names: readonly string[]; readonly onError?: OnTopicError | undefined },
): Promise<Map<string, Map<string, string>>> {
  const found = new Map<string, Map<string, string>>()
  for (const some of batchesOf(topics)) {
    const resources = some.map((resourceName) => {
      return { resourceType: TOPIC_RESOURCE, resourceName, configurationKeys: names }
    })
    const { results } = await adminRequest(client, { api: DescribeConfigs, request: { resources }, reads: true }, {})
    for (const result of results.filter((one) => succeeded('describe', one, onError))) {
      const own = result.configs.filter(({ configSource }) => configSource === TOPIC_SOURCE)
      found.set(result.resourceName, new Map(own.map(({ name, value }) => [name, value ?? ''])))
    }
  }
  return found
}

/** Applies the changes of each topic. If it rejects, some topics may have been changed. */
export async function alterTopicConfigs(
  client: Client,
  changes: ReadonlyMap<string, readonly ConfigChange[]>,
  onError?: OnTopicError,
): Promise<void> {
  for (const some of batchesOf([...changes])) {
    const resources = some.map(([resourceName, own]) => {
      const configs = own.map(({ name, operation, value }) => ({ name, configOperation: OPERATIONS[operation], value }))
      return { resourceType: TOPIC_RESOURCE, resourceName, configs }
    })
    const call = { api: IncrementalAlterConfigs, request: { resources, validateOnly: false }, reads: false }
    for (const response of (await adminRequest(client, call, {})).responses) succeeded('alter', response, onError)
  }
}

function* batchesOf<Item>(items: readonly Item[]): Generator<readonly Item[]> {
  for (let from = 0; from < items.length; from += TOPICS_PER_REQUEST_MAX)
    yield items.slice(from, from + TOPICS_PER_REQUEST_MAX)
}

/** A deleted topic is no error. A retriable error concerns the cluster rather than the topic, and is always thrown. */
function succeeded(
  verb: string,
  result: { readonly resourceName: string; readonly errorCode: number; readonly errorMessage: string | null },
  onError: OnTopicError | undefined,
): boolean {
  const error = errorOf(
    `${verb} configuration of topic "${result.resourceName}"`,
    result.errorCode,
    result.errorMessage,
  )
  if (error === null || error.error === 'UNKNOWN_TOPIC_OR_PARTITION') return error === null
  if (onError === undefined || isTransientError(error)) throw error
  onError(result.resourceName, error)
  return false
}
