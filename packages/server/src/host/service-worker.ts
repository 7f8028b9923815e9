/** The entry module of a service's thread. The service and its router are loaded only here. */
import { collectGarbage, heapBytesMax, lowerThreadPriority, serveBackgroundThread } from '@ottla/base/threads'
import { systemTimers as timers } from '@ottla/base/time'
import { ServiceRuntime } from '@ottla/service/runtime'
import { BALANCER, HEALTH, SERVICES, serviceAt } from '../services.ts'
import { serveRequests } from './serve-requests.ts'
import type { ThreadData } from './thread-messages.ts'

serveBackgroundThread((host) => {
  const { config } = host.data as ThreadData
  const entry = [...SERVICES, BALANCER, HEALTH].find(({ name }) => name === config.name)!
  // The health of a saturated broker must still be judged.
  if (entry.isOnDataPath !== true) lowerThreadPriority(entry === HEALTH ? 'backgroundWork' : 'service')
  // A startup failure is deliberately left unhandled, so that it terminates the thread and the host receives the error.
  void serveRequests(host, {
    openRuntime: async (ports) =>
      await ServiceRuntime.open((await entry.load()).service, config, {
        ...ports,
        collectGarbage,
        heapBytesMax: heapBytesMax(),
      }),
    ownUrl(url) {
      const found = serviceAt(SERVICES, url)
      return found?.service === entry ? found.url : null
    },
    timers,
  })
})
