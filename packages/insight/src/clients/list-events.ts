/** Lists the recent events of a group or a transactional id. All brokers are asked, because its coordinator may have moved. */
import type { Client } from '@ottla/client'
import { adminRequest } from '@ottla/client/admin'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { EventList } from '../views.ts'
import { askBrokers, PAGE_MS_MAX } from './ask-brokers.ts'
import { eventOf } from './recent-event.ts'

export interface EventQuery {
  /** Whether the name is a transactional id. Default: it is a group id. */
  readonly isTransactional?: boolean
  readonly signal?: AbortSignal
}

/** Rejects with ProtocolError if the caller lacks Describe on the name. The name need not exist any more. */
export async function listEvents(client: Client, name: string, query: EventQuery = {}): Promise<EventList> {
  const { isTransactional = false, signal } = query
  const ask = async (nodeId: number) => {
    const call = { api: DescribeEvents, request: { isTransactional, names: [name] }, reads: true, nodeId }
    const page = await adminRequest(client, call, { timeoutMs: PAGE_MS_MAX, ...(signal && { signal }) })
    const nowMs = client.ports.clock.wallMs()
    return { page, nowMs, items: page.events.map((row) => eventOf(row, nowMs)) }
  }
  const { items, ...completeness } = await askBrokers(client, { what: `list the events of "${name}"`, ask, signal })
  return { ...completeness, events: items.sort((a, b) => b.lastMs - a.lastMs) }
}
