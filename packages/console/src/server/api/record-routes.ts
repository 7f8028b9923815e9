/** The routes for the records of a topic: search, get and produce. */

import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import {
  AFTER_STABLE,
  BEFORE_STABLE,
  cursorLengthMax,
  cursorOf,
  fromOf,
  liveLines,
  pathOf,
  planFrom,
  planOf,
  planOfCursor,
  RecordFilter,
  Search,
  type SearchOptions,
  type SearchPlan,
  stableOffsets,
  transactionOf,
  withReadTimeout,
} from '@ottla/insight/records'
import { partitionForKey } from '@ottla/protocol/records'
import { authorizeTopic, HttpError, orThrow } from '@ottla/service'
import type { RecordLine, RecordPlace, RecordRow, SearchEnd } from '../../api.ts'
import { encodeJson } from '../record-encoding.ts'
import { type ApiCall, type ApiContext, objectOf, type Route, textIn, wholeIn, wholeOf } from './route.ts'

const LIMIT_DEFAULT = 50
const LIMIT_MAX = 1_000
const FIELDS_MAX = 50
/** How long to wait for a topic's metadata, because a new topic takes a moment to reach all brokers. */
const TOPIC_MS_MAX = 1_000

/** The query parameters of both search routes. */
const SEARCH_QUERY = {
  from: 'newest (default), oldest, time:MS or offset:N',
  partition: 'A partition; may be repeated. Default: all',
  search: 'Text to find in the key, the value or a header',
  key: 'Text to find in the key',
  value: 'Text to find in the value',
  header: 'Text to find in the name or the value of a header',
  field:
    'A field of a JSON value, for example customer.id=17, or a comparison such as amount>=100 or status!=NEW; may be repeated',
  exactKey: 'The exact key',
  column: 'The path of a JSON field to return for each record, even if the value is truncated; may be repeated',
  limit: `The maximum number of records. Default: ${LIMIT_DEFAULT}; at most ${LIMIT_MAX}`,
}

/** Fits the cursor of a topic with 100,000 partitions. */
const CURSOR_BYTES_MAX = 4 * 1024 * 1024
/** Fits the largest record that the producer sends, even if each byte is escaped. */
const NEW_RECORD_BYTES_MAX = 8 * 1024 * 1024

export const RECORD_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/topics/{name}/records',
    summary: 'Search the records of a topic. Returns one JSON value per line; the last one marks the end',
    query: {
      ...SEARCH_QUERY,
      cursor:
        'Continue from the cursor at the end of a previous response. POST a long cursor to /topics/{name}/records/search',
      live: 'true: stream new records indefinitely',
    },
    gives: 'RecordLine',
    handle: (call, context) => searchLines(call, context),
  },
  {
    method: 'POST',
    path: '/topics/{name}/records/search',
    summary: 'Continue a search from the cursor at the end of a previous response. Changes nothing',
    query: SEARCH_QUERY,
    takes: 'SearchCursor',
    bodyBytesMax: CURSOR_BYTES_MAX,
    authorize: (topic, client) => authorizeTopic(client, { topic, operation: 'read' }),
    gives: 'RecordLine',
    changes: false,
    handle: (call, context) => searchLines(call, context, textIn(objectOf(call.body), 'cursor')),
  },
  {
    method: 'GET',
    path: '/topics/{name}/records/{partition}/{offset}',
    summary: 'Get one record, untruncated',
    gives: 'RecordRow',
    handle: async ({ part }, context) => {
      const [partition, offset] = [wholeOf(part('partition'), 'The partition'), wholeOf(part('offset'), 'The offset')]
      await context.opening.acquire()
      try {
        context.signal.throwIfAborted()
        return await readOne(context, { topic: part('name'), partition, offset })
      } finally {
        context.opening.release()
      }
    },
  },
  {
    method: 'POST',
    path: '/topics/{name}/records',
    summary: 'Produce a record',
    takes: 'NewRecord',
    bodyBytesMax: NEW_RECORD_BYTES_MAX,
    authorize: (topic, client) => authorizeTopic(client, { topic, operation: 'write' }),
    gives: 'RecordPlace',
    handle: async ({ part, body }, context) => await send(context, part('name'), objectOf(body)),
  },
]

async function* searchLines(
  { part, query }: ApiCall,
  { client, signal, reader }: ApiContext,
  cursor: string | undefined = query.get('cursor') ?? undefined,
): AsyncGenerator<string, void, void> {
  const topic = part('name')
  const text = (name: string): string | undefined => query.get(name) ?? undefined
  const filter = new RecordFilter({
    search: text('search'),
    key: text('key'),
    value: text('value'),
    header: text('header'),
    exactKey: text('exactKey'),
    fields: fewOf(query, 'field'),
  })
  const all = await ledPartitions(client, topic)
  if (cursor !== undefined && cursor.length > cursorLengthMax(all.count))
    throw new HttpError(400, `The cursor covers more partitions than topic "${topic}" has`)
  const requested = [...new Set(query.getAll('partition').map((one) => wholeOf(one, 'The partition')))]
  const partitions = requested.length === 0 ? all.led : requested
  const columns = fewOf(query, 'column')
  for (const path of columns) pathOf(path)
  if (query.get('live') === 'true')
    return yield* written(liveLines(client, { topic, partitions, filter, reader, columns, signal }))
  const plan =
    cursor === undefined
      ? await planOf(client, topic, { partitions, from: fromOf(text('from') ?? 'newest'), signal })
      : await planFrom(client, topic, { ...planOfCursor(cursor), signal })
  const limit = Math.min(LIMIT_MAX, Math.max(1, wholeOf(text('limit') ?? String(LIMIT_DEFAULT), 'The limit')))
  const exactKey = text('exactKey')
  const options = { topic, plan, filter, limit, reader, columns, signal }
  const isByKey = exactKey !== undefined && cursor === undefined && requested.length === 0
  yield* written(
    isByKey ? searchByKey(client, options, partitionForKey(Buffer.from(exactKey), all.count)) : found(client, options),
  )
}

/**
 * Returns the values of a repeated parameter. The number of values is limited, because every record is scanned once per
 * value.
 */
function fewOf(query: URLSearchParams, name: string): string[] {
  const all = query.getAll(name)
  if (all.length > FIELDS_MAX) throw new HttpError(400, `"${name}" may be specified at most ${FIELDS_MAX} times`)
  return all
}

/**
 * Returns the partitions that have a leader, and the total partition count. Leaderless partitions cannot be read, and
 * must not block the search.
 */
async function ledPartitions(client: Client, name: string): Promise<{ led: number[]; count: number }> {
  const [topic] = await describeTopics(client, [name])
  orThrow(topic)
  const { partitions } = topic!
  return {
    led: partitions.filter(({ leader }) => leader >= 0).map(({ partition }) => partition),
    count: partitions.length,
  }
}

/**
 * Streams the search results. An error after the first line is reported in the last line, with a cursor from which the
 * search can resume when the broker recovers.
 */
async function* found(client: Client, options: SearchOptions): AsyncGenerator<RecordLine, void, void> {
  const search = new Search(client, options)
  try {
    yield* search.lines()
  } catch (error) {
    if (options.signal.aborted) return
    yield { ...search.end('error'), message: (error as Error).message }
  }
}

/**
 * Searches first in the partition that Java's partitioner chooses for the key. If nothing is found there, it continues
 * immediately with the other partitions, because other clients use different partitioners, and the bytes of a key with
 * a schema differ from its text.
 */
async function* searchByKey(
  client: Client,
  options: SearchOptions,
  partition: number,
): AsyncGenerator<RecordLine, void, void> {
  const { newestFirst, ranges } = options.plan
  const isOwn = (range: SearchPlan['ranges'][number]): boolean => range.partition === partition
  const others = ranges.filter((range) => !isOwn(range))
  const plan = { newestFirst, ranges: ranges.filter(isOwn) }
  let own: SearchEnd | null = null
  for await (const line of found(client, { ...options, plan })) {
    if (line.type === 'record') {
      yield line
      continue
    }
    const left = line.cursor == null ? [] : planOfCursor(line.cursor).ranges
    const cursor = cursorOf({ newestFirst, ranges: [...left, ...others] })
    if (line.type === 'progress') yield { ...line, cursor }
    else own = { ...line, cursor }
  }
  if (own === null) return
  const isWhole = own.reason === 'complete' && own.cursor !== null
  if (!isWhole || own.found > 0) return yield { ...own, reason: isWhole ? 'key' : own.reason }
  for await (const line of found(client, { ...options, plan: { newestFirst, ranges: others } })) {
    yield line.type === 'record' ? line : { ...line, read: own.read + line.read }
  }
}

async function* written(lines: AsyncIterable<RecordLine>): AsyncGenerator<string, void, void> {
  for await (const line of lines) yield `${JSON.stringify(line)}\n`
}

async function readOne(
  { client, signal, reader }: ApiContext,
  { topic, partition, offset }: { topic: string; partition: number; offset: number },
): Promise<RecordRow> {
  // Check first that the partition exists. The client would wait for an unknown topic or partition to appear, but a
  // record link refers to a partition that should already exist.
  const { count } = await ledPartitions(client, topic)
  const partitions = partition < count ? [partition] : []
  const [end] = (await planOf(client, topic, { partitions, from: 'oldest', signal })).ranges
  if (end !== undefined && offset >= end.start && offset < end.end) {
    const stable = (await stableOffsets(client, topic, [partition])).get(partition)!
    const assignments = [{ topic, partition, from: offset, until: offset + 1 }]
    const options = { assignments, onOutOfRange: 'end', ...(offset < stable ? BEFORE_STABLE : AFTER_STABLE) } as const
    await using consumer = await AssignedConsumer.open(client, options, { signal })
    for await (const batch of withReadTimeout(consumer, { signal })) {
      const [record] = batch.records()
      if (record !== undefined)
        return await reader.rowOf({ ...record, ...transactionOf(batch, stable) }, { isWhole: true })
    }
  }
  throw new HttpError(404, `Partition ${partition} of "${topic}" has no record at offset ${offset}`)
}

async function send(context: ApiContext, topic: string, body: Readonly<Record<string, unknown>>): Promise<RecordPlace> {
  const { client } = context
  const partition = wholeIn(body, 'partition')
  // Reject a missing value, because treating it as null would write a tombstone for the key.
  if (body['value'] === undefined) throw new HttpError(400, '"value" is missing; use null for a tombstone')
  const given = body['headers'] ?? []
  if (!Array.isArray(given)) throw new HttpError(400, '"headers" must be an array')
  const headers = given.map((header: unknown) => {
    const one = objectOf(header)
    return { key: textIn(one, 'name'), value: bytesOf(one['value'] ?? null, 'header') }
  })
  const encode = body['encode'] ?? []
  if (!Array.isArray(encode) || encode.some((part) => part !== 'key' && part !== 'value'))
    throw new HttpError(400, '"encode" must be an array of "key" and "value"')
  for (const part of ['key', 'value'])
    if (body[`${part}Schema`] !== undefined && !encode.includes(part))
      throw new HttpError(400, `"${part}Schema" needs "${part}" in "encode"`)
  const contentOf = async (part: 'key' | 'value'): Promise<Buffer | null> => {
    const bytes = bytesOf(body[part] ?? null, part)
    return bytes !== null && encode.includes(part)
      ? await encodeJson(`${bytes}`, { context, body, place: { topic, part, headers } })
      : bytes
  }
  const record = {
    ...(partition === undefined ? {} : { partition }),
    key: await contentOf('key'),
    value: await contentOf('value'),
    headers,
  }
  // Check that the topic exists. Otherwise the producer would auto-create it, and a mistyped name would send the record
  // to a new topic unnoticed.
  await client.metadata.find(topic, { timeoutMs: TOPIC_MS_MAX, autoCreate: false })
  await using producer = new Producer(client)
  const position = await producer.send(topic, record)
  return { partition: position.partition, offset: position.offset }
}

function bytesOf(value: unknown, what: string): Buffer | null {
  if (value === null) return null
  const { text, base64 } = objectOf(value)
  if (typeof text === 'string') return Buffer.from(text)
  if (typeof base64 === 'string') return decoded(base64, what)
  throw new HttpError(400, `The ${what} must be null, { "text": … } or { "base64": … }`)
}

/**
 * Validates and decodes base64. Without validation, Node would skip invalid characters and the wrong bytes would be
 * stored.
 */
function decoded(base64: string, what: string): Buffer {
  const text = base64.replaceAll(/\s/g, '')
  const isWhole = /^[\w+/-]*={0,2}$/.test(text) && text.replace(/=+$/, '').length % 4 !== 1
  if (!isWhole) throw new HttpError(400, `The ${what} is not valid base64`)
  return Buffer.from(text, 'base64')
}
