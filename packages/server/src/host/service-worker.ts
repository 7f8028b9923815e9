/** The module of the console's thread. */
import { serveBackgroundThread } from '@ottla/base/threads/node-background-thread.ts'
import { stepBack } from '@ottla/base/threads/thread-priority.ts'
import { ConsoleServer } from '@ottla/console/service.ts'
import type { ConsoleSettings } from '@ottla/service/service-config.ts'
import { serveRequests } from './serve-requests.ts'

serveBackgroundThread((host) => {
  // The broker has the processor first.
  stepBack()
  const server = new ConsoleServer(host.data as ConsoleSettings)
  serveRequests(host, (request, gone) => server.answer(request, gone))
})
