/** The route that lists who writes and reads. */
import { listClients } from '@ottla/insight/clients'
import type { Route } from './route.ts'

export const CLIENT_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/clients',
    summary: 'List the clients that have written or read in the last week, and say since when the list is complete',
    query: { topic: 'Only the clients of this topic' },
    gives: 'ClientList',
    handle: async ({ query }, { client, memory }) => {
      const topic = query.get('topic') || undefined
      return await memory.shared(`clients of ${topic ?? ''}`, () => listClients(client, { topic }))
    },
  },
]
