/**
 * DescribeEvents (10071), an Ottla extension: lists this broker's recent events of groups or transactional ids
 * (clients/). The broker need not be their coordinator any more.
 */

import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { type EventRow, subjectOf } from '../clients/event-table.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { ageMs, rememberedSince } from './request/remembered-since.ts'

const NAMES_MAX = 100
/** Only a group with many users has more rows. The older ones are then reported as evicted. */
const ROWS_MAX = 500

type Parts = Pick<BrokerParts, 'clients' | 'events' | 'clock'>
type Row = NonNullable<ResponseInputOf<typeof DescribeEvents>['events']>[number]

export function describeEvents({ clients, events, clock }: Parts): ServedApi<typeof DescribeEvents> {
  const handle: Handler<typeof DescribeEvents> = (context, request) => {
    const { isTransactional, names, cause } = request
    if (names.length > NAMES_MAX) return { errorCode: errorCode('INVALID_REQUEST') }
    if (!names.every((name) => context.authorize('describe', isTransactional ? 'transactionalId' : 'group', name))) {
      const error = isTransactional ? 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' : 'GROUP_AUTHORIZATION_FAILED'
      return { errorCode: errorCode(error) }
    }
    const nowMs = clock.monotonicMs()
    const indexes = new Map(names.map((name, index) => [subjectOf(name, request), index]))
    const rows = [...indexes.keys()]
      .flatMap((subject) => events.table.rowsOf(subject, nowMs))
      .filter((row) => cause === null || row.cause === cause)
      .reverse()
      .sort((a, b) => b.lastMs - a.lastMs)
    const evictedMs = Math.max(events.table.evictedMs, rows[ROWS_MAX]?.lastMs ?? Number.NEGATIVE_INFINITY)
    const found = rows.slice(0, ROWS_MAX).map((row) => ({ ...rowOf(row, nowMs), nameIndex: indexes.get(row.subject)! }))
    const isVisible = ({ topic }: { topic: string }): boolean => context.authorize('describe', 'topic', topic)
    const visible = found.map((row) => ({ ...row, partitions: row.partitions.filter(isVisible) }))
    const hasHiddenTopics = visible.some(({ partitions }, i) => partitions.length < found[i]!.partitions.length)
    return { errorCode: 0, ...rememberedSince(clients, { evictedMs, nowMs }), hasHiddenTopics, events: visible }
  }
  return serve(DescribeEvents, handle, (_, { code }) => ({ errorCode: code }))
}

function rowOf(row: EventRow, nowMs: number) {
  const { cause, count, clients, hasMoreClients, details } = row
  return {
    cause,
    count,
    firstAgeMs: ageMs(row.firstMs, nowMs),
    lastAgeMs: ageMs(row.lastMs, nowMs),
    isSummary: details === null,
    principal: details?.principal ?? null,
    clients,
    hasMoreClients,
    other: details?.other ?? null,
    instanceId: details?.instanceId ?? null,
    reason: details?.reason ?? null,
    errorCode: errorCode(details?.error ?? 'NONE'),
    timeoutMs: details?.timeoutMs ?? -1,
    partitions: details?.partitions ?? [],
    partitionCount: details?.partitionCount ?? 0,
    offsets: details?.offsets ?? 0,
  } satisfies Omit<Row, 'nameIndex'>
}
