/** The entry module of a service's thread. The service and its router are loaded only here. */
import { lowerThreadPriority, serveBackgroundThread } from '@ottla/base/threads'
import type { ServiceConfig } from '@ottla/service/host'
import { ServiceRuntime } from '@ottla/service/runtime'
import { SERVICES } from '../services.ts'
import { serveRequests } from './serve-requests.ts'

serveBackgroundThread((host) => {
  const config = host.data as ServiceConfig
  const entry = SERVICES.find(({ name }) => name === config.name)!
  if (entry.isOnDataPath !== true) lowerThreadPriority()
  // A startup failure is deliberately left unhandled, so that it terminates the thread and the host receives the error.
  void serveRequests(host, async (ports) => {
    const { service } = await entry.load()
    return await ServiceRuntime.open(service, config, ports)
  })
})
