/**
 * ListConfigResources (74): lists the resources that can have settings: all topics and brokers, and the groups and
 * client-metrics subscriptions that have dynamic settings (KIP-1142). Version 0 lists only client-metrics
 * subscriptions.
 */

import { configuredNames, type MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { ListConfigResources } from '@ottla/protocol/apis/74-list-config-resources.ts'
import { CONFIG_RESOURCE_TYPES, type ResourceKind, resourceKind } from './config/config-resources.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

const CLIENT_METRICS_TYPE = 16
/** The first version in which a request lists resource types; an empty list means all. */
const TYPES_FROM = 1

export function listConfigResources(parts: Pick<BrokerParts, 'image'>): ServedApi<typeof ListConfigResources> {
  const handle: Handler<typeof ListConfigResources> = (context, { resourceTypes }) => {
    requireOnCluster(context, 'describeConfigs')
    const image = parts.image()
    const configResources = wantedTypes(context.apiVersion, resourceTypes).flatMap((resourceType) =>
      namesOf(kindOf(resourceType), image).map((resourceName) => ({ resourceName, resourceType })),
    )
    return { errorCode: 0, configResources }
  }
  return serve(ListConfigResources, handle, (_, { code }) => ({ errorCode: code, configResources: [] }))
}

function wantedTypes(apiVersion: number, requested: readonly number[]): readonly number[] {
  if (apiVersion < TYPES_FROM) return [CLIENT_METRICS_TYPE]
  return requested.length === 0 ? CONFIG_RESOURCE_TYPES : [...new Set(requested)]
}

function kindOf(resourceType: number): ResourceKind {
  const kind = resourceKind(resourceType)
  if (kind === undefined) throw new ProtocolError('UNSUPPORTED_VERSION', `Unsupported resource type: ${resourceType}`)
  return kind
}

function namesOf(kind: ResourceKind, image: MetadataImage): string[] {
  switch (kind) {
    case 'topic':
      return [...image.topicsByName.keys()]
    case 'broker':
    case 'broker-logger':
      return Array.from(image.brokers.keys(), String)
    default:
      return configuredNames(image, kind)
  }
}
