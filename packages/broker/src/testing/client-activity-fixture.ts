/** A record of clients over two topics, and its entries as short texts. */
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { ClientActivity, type ClientActivityOptions } from '../clients/client-activity.ts'
import type { Entry } from '../clients/client-table.ts'
import { contextOf } from './admin-fixture.ts'

const topicOf = (name: string, replicas: number[][]) =>
  ({ name, id: `id-${name}`, partitions: replicas.map((ids) => ({ replicas: ids })) }) as unknown as TopicImage

/** Only its first partition is replicated. */
export const ORDERS = topicOf('orders', [[1, 2], [1]])
export const LOGS = topicOf('logs', [[1]])
export const IMAGE = {
  topicsById: new Map([ORDERS, LOGS].map((topic) => [topic.id, topic])),
  topicsByName: new Map([ORDERS, LOGS].map((topic) => [topic.name, topic])),
} as unknown as MetadataImage

export const sender = (fields = {}) => ({ ...contextOf(12), ...fields })

export function recordedClients(options: Partial<ClientActivityOptions> = {}) {
  const time = new FakeTime()
  const clients = new ClientActivity({ clock: time, image: () => IMAGE, ...options })
  const entries = (nowMs = 0) => [...clients.table.after(0, { nowMs })]
  return { time, clients, entries, texts: () => entries().map(textOf) }
}

function textOf({ role, topic, bytes, errorApi, errorCode }: Entry): string {
  if (typeof role === 'string') return `group ${role} ${topic}`
  return role.kind === 'error' ? `${errorApi} ${errorName(errorCode)} ${topic}` : `${role.kind} ${topic} ${bytes}`
}
