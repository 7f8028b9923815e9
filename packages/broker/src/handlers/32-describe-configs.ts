/**
 * DescribeConfigs (32): returns the effective settings of topics, this broker, all brokers (""), groups and client
 * metrics, each with its source. The documentation strings are Ottla's rather than Kafka's, and are loaded on first
 * use.
 */

import { CONFIG_SOURCE, type ConfigType } from '@ottla/config'
import { dynamicConfig, topicNameProblem } from '@ottla/metadata'
import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import {
  brokerEntries,
  type ConfigEntry,
  clientMetricsEntries,
  clusterEntries,
  groupEntries,
  linkEntries,
  loggerEntries,
  topicEntries,
} from './config/config-entries.ts'
import { type ResourceKind, resourceKind, unauthorized, wrongBroker } from './config/config-resources.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof DescribeConfigs>
type Response = ResponseInputOf<typeof DescribeConfigs>
type Resource = Request['resources'][number]
type Result = NonNullable<Response['results']>[number]
type Documentation = (kind: ResourceKind, setting: { name: string; value: string | null }) => string | null

type Parts = Pick<BrokerParts, 'brokerId' | 'config' | 'image' | 'logger'>

const TYPE_CODE: { readonly [T in ConfigType]: number } = {
  boolean: 1,
  string: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
  class: 8,
  password: 9,
}

export function describeConfigs(parts: Parts): ServedApi<typeof DescribeConfigs> {
  const handle: Handler<typeof DescribeConfigs> = (context, request) => {
    const unknown = request.resources.find(({ resourceType }) => resourceKind(resourceType) === undefined)
    const describe = (documentation: Documentation): Response => ({
      throttleTimeMs: 0,
      results: eachOnce(request.resources).map((resource) =>
        unknown === undefined
          ? describeResource(parts, context, { request, resource, documentation })
          : failed(resource, invalidRequest(`Unexpected resource type ${unknown.resourceType}`)),
      ),
    })
    if (!request.includeDocumentation) return describe(() => null)
    const loading = import('@ottla/config/documentation')
    return loading.then((module) => describe(module.documentationOf))
  }
  return serve(DescribeConfigs, handle, ({ resources }, failure) => ({
    results: resources.map((resource) => failed(resource, failure)),
  }))
}

/**
 * Merges duplicate resources, and combines their requested keys. Otherwise a small request that repeats a resource many
 * times would produce a huge response.
 */
function eachOnce(resources: readonly Resource[]): Resource[] {
  const groups = Map.groupBy(resources, ({ resourceType, resourceName }) => `${resourceType} ${resourceName}`)
  return Array.from(groups.values(), (requested) => {
    if (requested.length === 1) return requested[0]!
    const areAllMeant = requested.some(({ configurationKeys }) => (configurationKeys ?? []).length === 0)
    const configurationKeys = areAllMeant ? null : requested.flatMap((one) => one.configurationKeys!)
    return { ...requested[0]!, configurationKeys }
  })
}

function describeResource(
  parts: Parts,
  context: RequestContext,
  requested: { request: Request; resource: Resource; documentation: Documentation },
): Result {
  const { request, resource, documentation } = requested
  const kind = resourceKind(resource.resourceType)!
  const denied = unauthorized(context, 'describeConfigs', { kind, name: resource.resourceName })
  const entries = denied ?? ENTRIES_OF[kind](parts, resource.resourceName)
  if (entries instanceof ProtocolError) return failed(resource, entries)
  const keys = new Set(resource.configurationKeys)
  const wanted = keys.size === 0 ? entries : entries.filter(({ key }) => keys.has(key.name))
  return {
    // On success, Kafka sends an empty error message in this response, and null in all other responses.
    errorCode: errorCode('NONE'),
    errorMessage: '',
    resourceType: resource.resourceType,
    resourceName: resource.resourceName,
    configs: wanted.map((entry) => {
      const { key, value } = entry
      return configReply(entry, { request, kind, documentation: documentation(kind, { name: key.name, value }) })
    }),
  }
}

const ENTRIES_OF: {
  readonly [K in ResourceKind]: (parts: Parts, name: string) => ConfigEntry[] | ProtocolError
} = {
  topic(parts, name) {
    const problem = topicNameProblem(name)
    if (problem !== null) return new ProtocolError('INVALID_TOPIC_EXCEPTION', problem)
    const topic = parts.image().topicsByName.get(name)
    return topic === undefined ? new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION') : topicEntries(topic, parts.config())
  },
  broker(parts, name) {
    if (name === '') return clusterEntries(dynamicConfig(parts.image(), 'broker', '').values)
    return wrongBroker(name, parts.brokerId) ?? brokerEntries(parts.config().own, parts.image())
  },
  'broker-logger': (parts, name) => {
    if (name === '') return invalidRequest('Broker id must not be empty')
    return wrongBroker(name, parts.brokerId) ?? loggerEntries(parts.logger)
  },
  group(parts, name) {
    if (name === '') return invalidRequest('Group name must not be empty')
    return groupEntries(dynamicConfig(parts.image(), 'group', name).values, parts.config())
  },
  link: (parts, name) => linkEntries(dynamicConfig(parts.image(), 'link', name).values),
  'client-metrics': (parts, name) => {
    if (name === '') return invalidRequest('Client metrics subscription name must not be empty')
    return clientMetricsEntries(dynamicConfig(parts.image(), 'client-metrics', name).values)
  },
}

function configReply(
  entry: ConfigEntry,
  requested: { request: Request; kind: ResourceKind; documentation: string | null },
): Result['configs'][number] {
  const { key, value, isSecret, source, readOnly, settings } = entry
  const shown = (text: string) => (isSecret ? null : text)
  return {
    name: key.name,
    value,
    readOnly,
    isDefault: isDefault(entry, requested.kind),
    configSource: source,
    isSensitive: isSecret,
    synonyms: requested.request.includeSynonyms
      ? settings.map((setting) => ({ name: setting.name, value: shown(setting.value), source: setting.source }))
      : [],
    configType: TYPE_CODE[key.type],
    documentation: requested.documentation,
  }
}

/**
 * Version 0 has this flag instead of the source. For a topic it means that there is no override, as in Kafka before
 * 1.1, so that a tool does not mistake a broker's setting for the topic's own.
 */
function isDefault({ source }: ConfigEntry, kind: ResourceKind): boolean {
  return kind === 'topic' ? source !== CONFIG_SOURCE.topic : source === CONFIG_SOURCE.default
}

function failed(
  { resourceType, resourceName }: Resource,
  { code, message }: Pick<Failure, 'code' | 'message'>,
): Result {
  return { errorCode: code, errorMessage: message, resourceType, resourceName, configs: [] }
}
