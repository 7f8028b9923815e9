/**
 * The entry module of the thread that uploads a broker's segments (object-store.ts). Its data is the URL of the store.
 */
import { serveUploads } from '@ottla/base/objects/threaded'
import { lowerThreadPriority, serveBackgroundThread } from '@ottla/base/threads'
import { openConfiguredObjects } from './object-store.ts'

serveBackgroundThread((host) => {
  lowerThreadPriority('backgroundWork')
  serveUploads(host, openConfiguredObjects(host.data as string))
})
