/**
 * RemoveStrays (10051), an Ottla extension: sent by `ottla broker strays --remove`. The request selects strays, and
 * never forms a path.
 */

import { resolve } from 'node:path'
import { errorCode } from '@ottla/protocol'
import { RemoveStrays } from '@ottla/protocol/apis/10051-remove-strays.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function removeStrays(parts: Pick<BrokerParts, 'partitions'>): ServedApi<typeof RemoveStrays> {
  const handle: Handler<typeof RemoveStrays> = async (context, request) => {
    requireOnCluster(context, 'alter')
    const { strays } = parts.partitions
    const named = new Set(request.strays.map(({ logDir, name }) => `${logDir}/${name}`))
    const found = await strays.describe()
    const left = await strays.remove(
      found.filter(({ directory, name }) => named.has(`${resolve(directory.path)}/${name}`)),
    )
    return { errorCode: left.length === 0 ? 0 : errorCode('KAFKA_STORAGE_ERROR') }
  }
  return serve(RemoveStrays, handle, (_, { code }) => ({ errorCode: code }))
}
