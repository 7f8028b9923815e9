/**
 * AlterConfigs (33), the predecessor of IncrementalAlterConfigs: replaces all settings of a resource. Settings that the
 * request omits are removed.
 */

import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import { type ChangeParts, changeConfigs, failedChanges, SET } from './config/config-changes.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function alterConfigs(parts: ChangeParts): ServedApi<typeof AlterConfigs> {
  const handle: Handler<typeof AlterConfigs> = (context, { resources, validateOnly }) => {
    const changes = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      configs: configs.map(({ name, value }) => ({ name, value, operation: SET })),
    }))
    const replies = changeConfigs(parts, context, { resources: changes, complete: true, validateOnly })
    return replies.then((responses) => ({ throttleTimeMs: 0, responses }))
  }
  return serve(AlterConfigs, handle, failedChanges)
}
