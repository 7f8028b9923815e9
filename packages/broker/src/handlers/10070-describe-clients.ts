/** DescribeClients (10070), an Ottla extension: lists what clients have recently done on this broker (clients/). */

import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import type { Entry } from '../clients/client-table.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { ageMs, rememberedSince } from './request/remembered-since.ts'

/** The entries that one response authorizes and encodes, which takes a few milliseconds. */
const PAGE_ENTRIES_MAX = 500

type Parts = Pick<BrokerParts, 'clients' | 'clock' | 'image'>
type Row = NonNullable<ResponseInputOf<typeof DescribeClients>['entries']>[number]

export function describeClients(parts: Parts): ServedApi<typeof DescribeClients> {
  const { clients, clock } = parts
  const handle: Handler<typeof DescribeClients> = (context, { topic, cursor }) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    const isVisible = (name: string): boolean => context.authorize('describe', 'topic', name)
    if (topic !== null && !isVisible(topic)) return { errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED') }
    const nowMs = clock.monotonicMs()
    const page = clients.table
      .after(cursor, { nowMs })
      .filter((entry) => topic === null || entry.topic === topic || entry.topic === '')
      .take(PAGE_ENTRIES_MAX)
      .toArray()
    const visible = page.filter((entry) => entry.topic === '' || isVisible(entry.topic))
    return {
      errorCode: 0,
      nextCursor: page.length < PAGE_ENTRIES_MAX ? -1 : page.at(-1)!.serial,
      ...rememberedSince(clients, { evictedMs: clients.table.evictedMs, nowMs }),
      hasHiddenTopics: visible.length < page.length,
      entries: visible.map((entry) => rowOf(parts, entry, nowMs)),
    }
  }
  return serve(DescribeClients, handle, (_, { code }) => ({ errorCode: code }))
}

function rowOf({ image }: Parts, entry: Entry, nowMs: number): Row {
  const { client, topic } = entry
  const { principal, clientId, address, softwareName, softwareVersion } = client.name
  const role = typeof entry.role === 'string' ? null : entry.role
  return {
    principal,
    clientId,
    address,
    softwareName,
    softwareVersion,
    connections: client.connections,
    throttledRequests: client.throttledRequests,
    lastThrottleMs: client.lastThrottleMs,
    throttleAgeMs: ageMs(client.throttledAtMs, nowMs),
    idleCloseAgeMs: ageMs(client.closedIdleAtMs, nowMs),
    kind: role?.kind ?? 'group',
    topic,
    firstAgeMs: ageMs(entry.firstMs, nowMs),
    lastAgeMs: ageMs(entry.lastMs, nowMs),
    bytes: entry.bytes,
    bytesPerSecond: Math.ceil(entry.bytesPerSecond(nowMs)),
    acks: role?.acks ?? 0,
    isIdempotent: role?.isIdempotent === true,
    isTransactional: role?.isTransactional === true,
    isReplicated: (image().topicsByName.get(topic)?.partitions[0]?.replicas.length ?? 0) > 1,
    groupId: typeof entry.role === 'string' ? entry.role : '',
    lastErrorCode: entry.errorCode,
    lastErrorApi: entry.errorApi,
  }
}
