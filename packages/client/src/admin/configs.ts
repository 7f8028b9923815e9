/** Describes and incrementally alters the configuration of topics, brokers and groups (KIP-339). */

import type { ProtocolError, ResponseOf } from '@ottla/protocol'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ListConfigResources } from '@ottla/protocol/apis/74-list-config-resources.ts'
import type { Client } from '../client.ts'
import { inBatches, outcomesOfEach } from './batches.ts'
import { type AdminOptions, adminRequest, errorOf, RetryState } from './call.ts'
import { checkList } from './forms.ts'
import { checkCall, checkItems } from './option-names.ts'

const RESOURCE_TYPES = { topic: 2, broker: 4, 'broker-logger': 8, 'client-metrics': 16, group: 32, link: 120 } as const
const SOURCES = [
  'unknown',
  'topic',
  'dynamic-broker',
  'dynamic-default-broker',
  'static-broker',
  'default',
  'broker-logger',
  'client-metrics',
  'group',
] as const
const OPERATIONS = { set: 0, delete: 1, append: 2, subtract: 3 } as const

/** A resource has dozens of settings in the response. */
const DESCRIBED_RESOURCES_MAX = 100
/** The first API version that returns the documentation of settings. */
const DOCUMENTATION_VERSION_MIN = 3

/** Where the value of a setting comes from. */
export type ConfigSource = (typeof SOURCES)[number]

/** `name` is a topic name, a node id as a string ('' for the cluster-wide broker defaults), or a group id. */
export interface ConfigResource {
  readonly type: keyof typeof RESOURCE_TYPES
  readonly name: string
}

export interface ConfigEntry {
  readonly name: string
  /** Null if the setting is sensitive or has no value. */
  readonly value: string | null
  readonly source: ConfigSource
  readonly isReadOnly: boolean
  readonly isSensitive: boolean
  /** The default value. Null unless `explained` is set. */
  readonly defaultValue: string | null
  /** The description of the setting, if the broker provides one. Null unless `explained` is set. */
  readonly documentation: string | null
}

export interface ConfigDescription {
  readonly resource: ConfigResource
  readonly error: ProtocolError | null
  /** Sorted by name. */
  readonly entries: readonly ConfigEntry[]
}

export interface ConfigChange {
  readonly name: string
  readonly operation: keyof typeof OPERATIONS
  /** The new value. Null for the `delete` operation, which restores the default. */
  readonly value: string | null
}

interface DescribeOptions extends AdminOptions {
  readonly names?: readonly string[]
  /** Includes the documentation and the default of each setting. */
  readonly explained?: boolean
  /** The broker that receives the request. @internal */
  readonly nodeId?: number
}

/** Returns the settings of topics, brokers or groups, in the order of `resources`. */
export async function describeConfigs(
  client: Client,
  resources: readonly ConfigResource[],
  options: DescribeOptions = {},
): Promise<ConfigDescription[]> {
  checkCall('describeConfigs', options)
  checkList('describeConfigs', resources)
  checkItems('A resource', resources)
  // A broker can describe only its own settings.
  const byNode = Map.groupBy(resources, (resource) => options.nodeId ?? nodeOf(resource).nodeId)
  const found = new Map<ConfigResource, ConfigDescription>()
  for (const [nodeId, all] of byNode) {
    const send = (some: readonly ConfigResource[]) =>
      describeSome(client, some, { ...options, ...(nodeId !== undefined && { nodeId }) })
    for (const one of await inBatches(all, { send, weightMax: DESCRIBED_RESOURCES_MAX })) found.set(one.resource, one)
  }
  return resources.map((resource) => found.get(resource)!)
}

/** Resolves with each outcome, failures included. changes.ts describes the operation. */
export async function incrementalAlterConfigs(
  client: Client,
  alterations: readonly { readonly resource: ConfigResource; readonly changes: readonly ConfigChange[] }[],
  options: AdminOptions & { validateOnly?: boolean } = {},
): Promise<{ readonly resource: ConfigResource; readonly error: ProtocolError | null }[]> {
  checkCall('incrementalAlterConfigs', options)
  checkList('incrementalAlterConfigs', alterations)
  const send = async ({ resource, changes }: (typeof alterations)[number]) => {
    const configs = changes.map(({ name, operation, value }) => ({
      name,
      configOperation: OPERATIONS[operation],
      value,
    }))
    const row = { resourceType: RESOURCE_TYPES[resource.type], resourceName: resource.name, configs }
    const request = { resources: [row], validateOnly: options.validateOnly ?? false }
    const response = await adminRequest(
      client,
      { api: IncrementalAlterConfigs, request, reads: false, retryState: new RetryState(), ...nodeOf(resource) },
      options,
    )
    const { errorCode = -1, errorMessage = null } = response.responses[0] ?? {}
    return { resource, error: errorOf(`alter ${textOf(resource)}`, errorCode, errorMessage) }
  }
  return await outcomesOfEach(alterations, {
    send,
    failed: ({ resource }, error) => ({ resource, error }),
    signal: options.signal,
  })
}

/** Returns the names of all resources of this type that have settings. */
export async function listConfigResources(
  client: Client,
  type: keyof typeof RESOURCE_TYPES,
  options: AdminOptions = {},
): Promise<string[]> {
  const request = { resourceTypes: [RESOURCE_TYPES[type]] }
  const response = await adminRequest(
    client,
    { api: ListConfigResources, request, reads: true, versionMin: 1 },
    options,
  )
  const error = errorOf(`list the settings of type ${type}`, response.errorCode)
  if (error !== null) throw error
  return response.configResources.map(({ resourceName }) => resourceName).sort()
}

async function describeSome(
  client: Client,
  resources: readonly ConfigResource[],
  options: DescribeOptions,
): Promise<ConfigDescription[]> {
  const { explained = false, nodeId } = options
  const rows = resources.map(({ type, name }) => ({
    resourceType: RESOURCE_TYPES[type],
    resourceName: name,
    configurationKeys: options.names ?? null,
  }))
  const { results } = await adminRequest(
    client,
    {
      api: DescribeConfigs,
      request: { resources: rows, includeSynonyms: explained, includeDocumentation: explained },
      reads: true,
      ...(explained ? { versionMin: DOCUMENTATION_VERSION_MIN } : {}),
      ...(nodeId !== undefined && { nodeId }),
    },
    options,
  )
  if (resources.length === 1) return [descriptionOf(resources[0]!, results[0])]
  // Apache Kafka lists the denied resources last.
  const byResource = new Map(results.map((result) => [`${result.resourceType} ${result.resourceName}`, result]))
  return resources.map((one) => descriptionOf(one, byResource.get(`${RESOURCE_TYPES[one.type]} ${one.name}`)))
}

function descriptionOf(
  resource: ConfigResource,
  result: ResponseOf<typeof DescribeConfigs>['results'][number] | undefined,
): ConfigDescription {
  const { errorCode = -1, errorMessage = null, configs = [] } = result ?? {}
  const entries = configs.map((config) => ({
    name: config.name,
    value: config.value,
    source: SOURCES[config.configSource] ?? 'unknown',
    isReadOnly: config.readOnly,
    isSensitive: config.isSensitive,
    defaultValue: config.synonyms?.find(({ source }) => SOURCES[source] === 'default')?.value ?? null,
    documentation: config.documentation ?? null,
  }))
  entries.sort((a, b) => (a.name < b.name ? -1 : 1))
  return { resource, error: errorOf(`describe ${textOf(resource)}`, errorCode, errorMessage), entries }
}

/** Requests for a broker's settings must be sent to that broker. */
function nodeOf(resource: ConfigResource): { nodeId?: number } {
  const isOneBrokers = (resource.type === 'broker' || resource.type === 'broker-logger') && resource.name !== ''
  return isOneBrokers ? { nodeId: Number(resource.name) } : {}
}

function textOf(resource: ConfigResource): string {
  // In the Kafka protocol, the empty name denotes the cluster-wide broker defaults.
  const isForAll = resource.type === 'broker' && resource.name === ''
  return `configuration of ${isForAll ? 'all brokers' : `${resource.type} "${resource.name}"`}`
}
