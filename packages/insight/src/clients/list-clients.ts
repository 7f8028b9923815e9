/** Lists the clients that the brokers remember. */
import type { Client } from '@ottla/client'
import { adminRequest, describeTopics } from '@ottla/client/admin'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import type { ClientList } from '../views.ts'
import { askBrokers, type BrokerAnswer, PAGE_MS_MAX } from './ask-brokers.ts'
import { type DatedEntry, mergeClients } from './merge-clients.ts'

/** Several times a broker's whole table. Only a flood of new clients gives more pages, and it is reported as evictions. */
const PAGES_MAX = 200

export const NOT_REPORTED = 'This cluster does not report its clients. That needs the brokers of Ottla 1.1 or later'

export interface ClientQuery {
  /** Lists only the clients of this topic. */
  readonly topic?: string | undefined
  readonly signal?: AbortSignal
}

/**
 * Rejects with ProtocolError if the caller lacks Describe on the cluster or on `topic`, or if `topic` neither exists nor
 * has had clients.
 */
export async function listClients(client: Client, query: ClientQuery = {}): Promise<ClientList> {
  const { topic, signal } = query
  const what = topic === undefined ? 'list the clients' : `list the clients of topic "${topic}"`
  const ask = (nodeId: number) => askBroker(client, nodeId, query)
  const { isReported, items, ...completeness } = await askBrokers(client, { what, ask, signal })
  const clients = mergeClients(items, topic)
  // A mistyped name must not read as "nobody". A deleted topic may still have clients.
  if (isReported && topic !== undefined && clients.length === 0) {
    const [described] = await describeTopics(client, [topic], { timeoutMs: 2 * PAGE_MS_MAX, ...(signal && { signal }) })
    if (described!.error !== null) throw described!.error
  }
  return { isReported, clients, ...completeness }
}

async function askBroker(
  client: Client,
  nodeId: number,
  { topic, signal }: ClientQuery,
): Promise<BrokerAnswer<DatedEntry>> {
  const items: DatedEntry[] = []
  let hasHiddenTopics = false
  let cursor = 0
  for (let pages = 1; ; pages++) {
    const call = { api: DescribeClients, request: { topic: topic ?? null, cursor }, reads: true, nodeId }
    const page = await adminRequest(client, call, { timeoutMs: PAGE_MS_MAX, ...(signal && { signal }) })
    const nowMs = client.ports.clock.wallMs()
    for (const entry of page.entries) items.push({ entry, nodeId, nowMs })
    hasHiddenTopics ||= page.hasHiddenTopics
    cursor = page.nextCursor
    if (cursor < 0 || pages >= PAGES_MAX) return { items, page: { ...page, hasHiddenTopics }, nowMs }
  }
}
