/** The permission checks that several APIs share, and the fields that report a client's permissions. */

import { ATTACHMENT } from '@ottla/config'
import { ProtocolError } from '@ottla/protocol'
import type { CreateTopic } from '../../cluster/commands/controller-client.ts'
import { type AclOperation, CLUSTER_RESOURCE_NAME, operationBit, type ResourceType } from '../../security/authorizer.ts'
import type { RequestContext } from './handler.ts'

type Access = Pick<RequestContext, 'authorize'>

export function mayOnCluster(access: Access, operation: AclOperation): boolean {
  return access.authorize(operation, 'cluster', CLUSTER_RESOURCE_NAME)
}

/**
 * Fails the whole request with CLUSTER_AUTHORIZATION_FAILED unless the client may perform the operation on the cluster.
 */
export function requireOnCluster(access: Access, operation: AclOperation): void {
  if (!mayOnCluster(access, operation)) throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')
}

/**
 * The broker that receives the client's request runs this check, and the controller repeats it if the request is
 * forwarded.
 */
export function mayCreateTopic(access: Access, { name, configs }: Pick<CreateTopic, 'name' | 'configs'>): boolean {
  // Mirror topics and attached topics need an extra permission. A mirror topic can expose any records that its link's
  // credentials can read in the other cluster, even if the link mirrors other topics. An attached topic can expose the
  // records under any object store prefix.
  const hasRecords = configs.some((setting) => setting.name === 'mirror.link' || setting.name === ATTACHMENT)
  if (hasRecords && !mayOnCluster(access, 'alterConfigs')) return false
  return mayOnCluster(access, 'create') || access.authorize('create', 'topic', name)
}

export function mayDeleteTopic(access: Access, name: string): boolean {
  return mayOnCluster(access, 'delete') || access.authorize('delete', 'topic', name)
}

/** The value of the authorized operations field if the client did not request it. */
export const OPERATIONS_OMITTED = -2147483648

const OPERATIONS_OF: { readonly [T in 'topic' | 'cluster' | 'group']: readonly AclOperation[] } = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describeConfigs', 'alterConfigs'],
  cluster: ['create', 'alter', 'describe', 'clusterAction', 'describeConfigs', 'alterConfigs', 'idempotentWrite'],
  group: ['read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
}

/** The bit field of the operations that the client may perform on the resource. */
export function authorizedOperations(
  context: RequestContext,
  type: keyof typeof OPERATIONS_OF & ResourceType,
  name: string,
): number {
  const allowed = OPERATIONS_OF[type].filter((operation) => context.authorize(operation, type, name))
  return allowed.reduce((bits, operation) => bits | operationBit(operation), 0)
}

/** Like `authorizedOperations`, for the cluster. A client that may not describe the cluster sees no operations. */
export function clusterOperations(
  context: RequestContext,
  request: { readonly includeClusterAuthorizedOperations: boolean },
): number {
  if (!request.includeClusterAuthorizedOperations) return OPERATIONS_OMITTED
  return mayOnCluster(context, 'describe') ? authorizedOperations(context, 'cluster', CLUSTER_RESOURCE_NAME) : 0
}
