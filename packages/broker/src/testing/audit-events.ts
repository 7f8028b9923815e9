/** For tests: reads the audit topic, and shortens its events for comparisons. */
import '../lifecycle/broker-audit.ts'
import type { Client } from '@ottla/client'
import { adminRequest, describeTopics } from '@ottla/client/admin'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { batchesIn, readRecords } from '@ottla/protocol/records'
import { waitUntil } from '../../../../tests/support/wait-until.ts'

export { encodeEvent, OCSF_VERSION, type Occurrence } from '../audit/events.ts'

export const AUDIT_LOG = '__audit_log'

interface User {
  readonly name: string
  readonly full_name?: string
  readonly groups?: readonly { readonly name: string }[]
}

/** The fields that tests read. */
export interface StoredEvent {
  readonly class_uid: number
  readonly time: number
  readonly activity_name: string
  readonly status: string
  readonly status_code?: string
  readonly count?: number
  readonly api?: { readonly operation: string; readonly service: { readonly name: string } }
  readonly actor?: { readonly user: User; readonly app_name?: string }
  readonly user?: User
  readonly auth_protocol?: string
  readonly resources?: readonly { readonly type: string; readonly name: string; readonly data?: unknown }[]
  readonly src_endpoint?: { readonly ip?: string }
  readonly unmapped?: { readonly broker: number; readonly run: string }
  readonly metadata: {
    readonly uid: string
    readonly sequence: number
    readonly correlation_uid: string
    readonly log_provider: string
  }
}

export function eventsIn(batches: Buffer): StoredEvent[] {
  return Array.from(batchesIn(batches)).flatMap((batch) =>
    readRecords(batch).map(({ value }) => JSON.parse(`${value}`)),
  )
}

/** For example `User:ann DeleteTopics topic orders Success`, or `Gap EVENTS_LOST`. */
export function lineOf(event: StoredEvent): string {
  const { actor, user, api, activity_name, auth_protocol, resources: [resource] = [], status, status_code } = event
  const what = [api?.operation ?? activity_name, auth_protocol, resource?.type, resource?.name]
  return [(actor?.user ?? user)?.name, ...what, status_code ?? status].filter((part) => part !== undefined).join(' ')
}

/** Resolves with all events, without duplicates, once they satisfy the condition or contain the line. */
export async function untilAudited(
  client: Client,
  wanted: string | ((events: StoredEvent[]) => boolean),
  topic = AUDIT_LOG,
): Promise<StoredEvent[]> {
  return await waitUntil(`the audit trail to have ${wanted}`, async () => {
    const events = await readAll(client, topic).catch(() => [])
    const isFound = typeof wanted === 'string' ? events.map(lineOf).includes(wanted) : wanted(events)
    return isFound ? { found: events } : { missing: events.slice(-30).map(lineOf).join('\n') }
  })
}

async function readAll(client: Client, topic: string): Promise<StoredEvent[]> {
  const { topicId, partitions } = (await describeTopics(client, [topic]))[0]!
  const events = new Map<string, StoredEvent>()
  for (let fetchOffset = 0; ;) {
    const topics = [{ topic, topicId, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 2 ** 25 }] }]
    const call = {
      api: Fetch,
      request: { maxWaitMs: 0, minBytes: 0, topics },
      reads: true,
      nodeId: partitions[0]!.leader,
    }
    const { responses } = await adminRequest(client, call, { timeoutMs: 2_000 })
    const read = eventsIn(Buffer.from(responses[0]!.partitions[0]!.records as Buffer))
    if (read.length === 0) return [...events.values()]
    for (const event of read) events.set(event.metadata.uid, event)
    fetchOffset += read.length
  }
}
