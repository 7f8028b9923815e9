/** Who may create which topic. Asked by the broker that has the client's request, and again by the controller for a forwarded one. */

import { ATTACHMENT } from '@ottla/config'
import type { CreateTopic } from '../../cluster/commands/controller-client.ts'
import { CLUSTER_RESOURCE_NAME } from '../../security/authorizer.ts'
import type { RequestContext } from './context.ts'

export function mayCreateTopic(
  access: Pick<RequestContext, 'authorize'>,
  { name, configs }: Pick<CreateTopic, 'name' | 'configs'>,
): boolean {
  // A mirror has the records that the login of its link may read in the other cluster, also if the link copies other topics.
  // An attached topic has the records of whichever folder of the object store it names.
  const hasRecords = configs.some((setting) => setting.name === 'mirror.link' || setting.name === ATTACHMENT)
  if (hasRecords && !access.authorize('alterConfigs', 'cluster', CLUSTER_RESOURCE_NAME)) return false
  return access.authorize('create', 'cluster', CLUSTER_RESOURCE_NAME) || access.authorize('create', 'topic', name)
}
