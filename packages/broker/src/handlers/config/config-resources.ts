/**
 * The resources whose settings can be described and altered: their type codes, the required permissions, and the valid
 * names of a broker resource.
 */

import { errorWithoutStack, type ProtocolError } from '@ottla/protocol'
import type { AclOperation } from '../../security/authorizer.ts'
import type { RequestContext } from '../request/handler.ts'
import { mayOnCluster } from '../request/permissions.ts'
import { invalidRequest } from '../request/reply-errors.ts'

export type ResourceKind = 'topic' | 'broker' | 'broker-logger' | 'client-metrics' | 'group' | 'link'

/** An Ottla extension: a link to another cluster. Kafka has no such resource. */
const LINK_RESOURCE_TYPE = 120

const KINDS: { readonly [code: number]: ResourceKind } = {
  2: 'topic',
  4: 'broker',
  8: 'broker-logger',
  16: 'client-metrics',
  32: 'group',
  [LINK_RESOURCE_TYPE]: 'link',
}

/** The resource types that Kafka defines. */
export const CONFIG_RESOURCE_TYPES: readonly number[] = Object.keys(KINDS)
  .map(Number)
  .filter((code) => code !== LINK_RESOURCE_TYPE)

/** Returns the resource kind for a type code, or undefined if neither Kafka nor Ottla defines the code. */
export function resourceKind(code: number): ResourceKind | undefined {
  return KINDS[code]
}

/**
 * A single error instance is reused, because a request may list thousands of resources, and capturing a stack trace
 * would dominate the cost per resource.
 */
const TOPIC_DENIED = errorWithoutStack('TOPIC_AUTHORIZATION_FAILED')
const GROUP_DENIED = errorWithoutStack('GROUP_AUTHORIZATION_FAILED')
const CLUSTER_DENIED = errorWithoutStack('CLUSTER_AUTHORIZATION_FAILED')

/** Returns the authorization error, or null if the client may describe or alter the resource's settings. */
export function unauthorized(
  context: Pick<RequestContext, 'authorize'>,
  operation: AclOperation & ('describeConfigs' | 'alterConfigs'),
  { kind, name }: { kind: ResourceKind; name: string },
): ProtocolError | null {
  switch (kind) {
    case 'topic':
      return context.authorize(operation, 'topic', name) ? null : TOPIC_DENIED
    case 'group':
      return context.authorize(operation, 'group', name) ? null : GROUP_DENIED
    default: {
      const isAllowed = mayOnCluster(context, operation)
      return isAllowed ? null : CLUSTER_DENIED
    }
  }
}

/**
 * Returns an error if the resource names another broker. `name` must not be empty, because an empty name means all
 * brokers.
 */
export function wrongBroker(name: string, brokerId: number): ProtocolError | null {
  if (!/^-?\d{1,10}$/.test(name)) return invalidRequest(`Broker id must be an integer, but it is: ${name}`)
  if (Number(name) === brokerId) return null
  return invalidRequest(`Unexpected broker id, expected ${brokerId}, but received ${name}`)
}
