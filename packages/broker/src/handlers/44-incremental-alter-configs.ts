/**
 * IncrementalAlterConfigs (44): sets and removes settings of topics, brokers, groups and client metrics, and appends to
 * or subtracts from list settings.
 */

import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { type ChangeParts, changeConfigs, failedChanges } from './config/config-changes.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function incrementalAlterConfigs(parts: ChangeParts): ServedApi<typeof IncrementalAlterConfigs> {
  const handle: Handler<typeof IncrementalAlterConfigs> = (context, { resources, validateOnly }) => {
    const changes = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      configs: configs.map(({ name, value, configOperation }) => ({ name, value, operation: configOperation })),
    }))
    const replies = changeConfigs(parts, context, { resources: changes, complete: false, validateOnly })
    return replies.then((responses) => ({ throttleTimeMs: 0, responses }))
  }
  return serve(IncrementalAlterConfigs, handle, failedChanges)
}
