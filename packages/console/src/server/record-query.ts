/** Reads the query that a list, a download and a resend of records share, and finds the offsets that it covers. */
import { listed } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import {
  cursorLengthMax,
  fromOf,
  planFrom,
  planOf,
  planOfCursor,
  RecordFilter,
  type SearchPlan,
  untilOf,
} from '@ottla/insight/records'
import { HttpError, orThrow } from '@ottla/service'
import { type ApiCall, type ApiContext, wholeOf } from './api/route.ts'

export const RECORD_QUERY = {
  from: 'newest (default), oldest, time:MS or offset:N',
  until: 'time:MS or offset:N. Only records before it match',
  partition: 'A partition; may be repeated. Default: all',
  search: 'Text to find in the key, the value or a header; may be repeated',
  key: 'Text to find in the key; may be repeated',
  value: 'Text to find in the value; may be repeated',
  header: 'Text to find in the name or the value of a header; may be repeated',
  field:
    'A field of a JSON value, for example customer.id=17, or a comparison such as amount>=100 or status!=NEW; may be repeated',
  exactKey: 'The exact key; repeat it for any of several keys',
}

const VALUES_MAX = 50

export interface RecordQuery {
  readonly topic: string
  readonly filter: RecordFilter
  readonly partitionCount: number
  /** The partitions that the query names, or else those that have a leader. */
  readonly partitions: readonly number[]
  /** The partitions that are missing from `partitions`, because they cannot be read. */
  readonly leaderless: readonly number[]
  /** Returns the offsets that are left at the cursor, or else all that the query covers. */
  plan(cursor: string | undefined): Promise<SearchPlan>
}

export async function recordQueryOf(
  { part, query }: ApiCall,
  { client, signal }: Pick<ApiContext, 'client' | 'signal'>,
): Promise<RecordQuery> {
  const topic = part('name')
  const from = fromOf(query.get('from') ?? 'newest')
  const until = query.has('until') ? untilOf(query.get('until')!) : undefined
  const [sinceMs, beforeMs] = [from, until].map((at) =>
    typeof at === 'object' && 'timeMs' in at ? at.timeMs : undefined,
  )
  const [search, key, value, header, exactKey, fields] = ['search', 'key', 'value', 'header', 'exactKey', 'field'].map(
    (name) => fewOf(query, name),
  )
  const filter = new RecordFilter({ search, key, value, header, exactKey, fields, sinceMs, beforeMs })
  const all = await partitionsOf(client, topic)
  const requested = [...new Set(query.getAll('partition').map((one) => wholeOf(one, 'The partition')))]
  const { led = [], leaderless = [] } = Object.groupBy(all, ({ leader }) => (leader < 0 ? 'leaderless' : 'led'))
  const partitions = requested.length === 0 ? led.map(({ partition }) => partition) : requested
  return {
    topic,
    filter,
    partitionCount: all.length,
    partitions,
    leaderless: requested.length === 0 ? leaderless.map(({ partition }) => partition) : [],
    plan: async (cursor) => {
      if (cursor === undefined) return await planOf(client, topic, { partitions, from, until, signal })
      if (cursor.length > cursorLengthMax(all.length))
        throw new HttpError(400, `The cursor covers more partitions than topic "${topic}" has`)
      return await planFrom(client, topic, { ...planOfCursor(cursor), signal })
    },
  }
}

/** Returns the ranges for an action on all matches. Unlike a list, such an action must not omit a partition. */
export async function wholeRanges(query: RecordQuery, cursor?: string): Promise<SearchPlan['ranges']> {
  if (cursor === undefined && query.leaderless.length > 0) {
    const message = `These partitions have no leader: ${listed(query.leaderless.map(String))}. Try again, or choose another partition`
    throw new HttpError(503, message, { code: 'LEADER_NOT_AVAILABLE' })
  }
  const { ranges } = await query.plan(cursor)
  return ranges.filter(({ start, end }) => start < end).sort((a, b) => a.partition - b.partition)
}

/**
 * Returns the values of a repeated parameter. The number of values is limited, because every record is scanned once per
 * value.
 */
export function fewOf(query: URLSearchParams, name: string): string[] {
  const all = query.getAll(name)
  if (all.length > VALUES_MAX) throw new HttpError(400, `"${name}" may be specified at most ${VALUES_MAX} times`)
  return all
}

export async function partitionsOf(client: Client, name: string) {
  const [topic] = await describeTopics(client, [name])
  orThrow(topic)
  return topic!.partitions
}
