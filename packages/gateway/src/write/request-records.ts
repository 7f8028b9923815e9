/** Parses the body and the query of a POST into records. It throws HttpError for invalid input, and writes nothing. */
import { isUtf8 } from 'node:buffer'
import { textEncoding } from '@ottla/base'
import type { ProducerRecord } from '@ottla/client/producer'
import { InputError, isBase64, jsonLines } from '@ottla/insight/record-json'
import { HttpError } from '@ottla/service'
import type { Part } from '../caller-schemas.ts'
import { type Call, invalid } from '../route.ts'

export const RECORDS_MAX = 100_000

const JSON_LINES_TYPES = /^application\/(?:x-)?(?:ndjson|jsonl|jsonlines|json-lines)\s*(?:;|$)/i
const NEWLINE = 10

export interface RequestRecord {
  readonly record: ProducerRecord
  /** The line number in the request body, or null for a single-record request. */
  readonly line: number | null
}

export function hasJsonLines({ headers }: Call['request']): boolean {
  return JSON_LINES_TYPES.test(headers.get('content-type') ?? '')
}

/** Creates an error for an invalid record in the request. */
export function recordError({ line }: Pick<RequestRecord, 'line'>, reason: string, status = 400): HttpError {
  return new HttpError(status, `${line === null ? 'Invalid record' : `Line ${line}`}: ${reason}. Nothing was written`)
}

export async function recordsOf(call: Call): Promise<RequestRecord[]> {
  const { request, query } = call
  const coding = request.headers.get('content-encoding') ?? 'identity'
  if (coding.toLowerCase() !== 'identity')
    throw new HttpError(415, `The content encoding ${coding} is not supported: send the body uncompressed`)
  const body = Buffer.from(call.body.buffer, call.body.byteOffset, call.body.length)
  const encode = query.text('encode')
  const parts = (['key', 'value'] as const).filter((part) => encode === part || encode === 'both')
  let records = hasJsonLines(request) ? linesOf(body, { query, parts }) : [singleRecord(body, query)]
  for (const part of parts) records = await encoded(records, { call, part })
  return records
}

function singleRecord(body: Buffer, query: Call['query']): RequestRecord {
  const [key, partition, timestampMs] = [query.text('key'), query.integer('partition'), query.integer('timestamp')]
  const isTombstone = query.flag('tombstone')
  if (isTombstone && body.length > 0) throw invalid('A tombstone must not have a value: send an empty body')
  const optional = { ...(partition !== null && { partition }), ...(timestampMs !== null && { timestampMs }) }
  return { record: { key, value: isTombstone ? null : body, headers: headersOf(query), ...optional }, line: null }
}

function linesOf(body: Buffer, { query, parts }: { query: Call['query']; parts: readonly Part[] }): RequestRecord[] {
  const single = ['key', 'timestamp', 'tombstone'].find((name) => query.text(name) !== null)
  if (single !== undefined)
    throw invalid(`The query parameter ${single} applies only to a single record: use the fields of each JSON line`)
  const parse = jsonLines({
    headers: headersOf(query),
    partition: query.integer('partition'),
    isJson: (part, parsed) => parts.includes(part) || (typeof parsed !== 'string' && !isBase64(parsed)),
    onLeftOut: ({ transaction }) => {
      throw recordError({ line }, `its transaction is ${transaction}`)
    },
  })
  const bytes = utf8Of(body)
  const records: RequestRecord[] = []
  let line = 0
  for (let at = 0, end = 0; at < bytes.length; at = end + 1) {
    const newline = bytes.indexOf(NEWLINE, at)
    end = newline < 0 ? bytes.length : newline
    line++
    const record = end === at ? null : parsed(bytes.subarray(at, end), { line, parse })
    if (record !== null && records.push({ record, line }) > RECORDS_MAX)
      throw new HttpError(413, `The request has too many records: the limit is ${RECORDS_MAX}`)
  }
  return records
}

function parsed(
  text: Buffer,
  { line, parse }: { line: number; parse: ReturnType<typeof jsonLines> },
): ProducerRecord | null {
  if (!isUtf8(text)) throw recordError({ line }, 'it is not UTF-8')
  try {
    return parse(text, line)
  } catch (error) {
    throw error instanceof InputError ? invalid(`${error.message}. Nothing was written`) : error
  }
}

/** Returns the body as UTF-8. Strips a byte order mark, and transcodes UTF-16. */
function utf8Of(body: Buffer): Buffer {
  const encoding = textEncoding(body)
  if (encoding === null) return body
  try {
    return Buffer.from(new TextDecoder(encoding, { fatal: true }).decode(body))
  } catch {
    throw invalid(`The body is not valid ${encoding.toUpperCase()}. Nothing was written`)
  }
}

function headersOf(query: Call['query']): { key: string; value: string }[] {
  return query.all('header').map((text) => {
    const at = text.indexOf('=')
    if (at < 1) throw invalid(`Invalid header=${text}: expected header=NAME=VALUE`)
    return { key: text.slice(0, at), value: text.slice(at + 1) }
  })
}

/** Encodes the keys or values of the records. Null is passed through unencoded, so that a tombstone needs no schema. */
async function encoded(
  records: readonly RequestRecord[],
  { call, part }: { call: Call; part: Part },
): Promise<RequestRecord[]> {
  if (records.every(({ record }) => record[part] == null)) return [...records]
  const encode = await call.schemas.encoderOf(call.name, part)
  return await Array.fromAsync(records, async ({ record, line }) => {
    const given = record[part] ?? null
    if (given === null) return { record, line }
    try {
      const json =
        typeof given === 'string'
          ? given
          : new TextDecoder(textEncoding(given) ?? 'utf-8', { fatal: true }).decode(given)
      return { record: { ...record, [part]: await encode(json) }, line }
    } catch (error) {
      if (error instanceof HttpError) throw error
      throw recordError({ line }, `cannot encode the ${part} with its schema: ${(error as Error).message}`)
    }
  })
}
