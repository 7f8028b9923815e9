/**
 * Authorizes topic creation. The broker that receives the client's request runs this check, and the controller repeats it if the request is
 * forwarded.
 */

import { ATTACHMENT } from '@ottla/config'
import type { CreateTopic } from '../../cluster/commands/controller-client.ts'
import { CLUSTER_RESOURCE_NAME } from '../../security/authorizer.ts'
import type { RequestContext } from './context.ts'

export function mayCreateTopic(
  access: Pick<RequestContext, 'authorize'>,
  { name, configs }: Pick<CreateTopic, 'name' | 'configs'>,
): boolean {
  // Mirror topics and attached topics need an extra permission. A mirror topic can expose any records that its link's credentials can read
  // in the other cluster, even if the link mirrors other topics. An attached topic can expose the records under any object store prefix.
  const hasRecords = configs.some((setting) => setting.name === 'mirror.link' || setting.name === ATTACHMENT)
  if (hasRecords && !access.authorize('alterConfigs', 'cluster', CLUSTER_RESOURCE_NAME)) return false
  return access.authorize('create', 'cluster', CLUSTER_RESOURCE_NAME) || access.authorize('create', 'topic', name)
}
