/**
 * Fetches records in full before they are downloaded or resent. A list truncates long values, and may have been loaded
 * before a transaction ended. Only committed records are returned, because a record of an aborted transaction must not
 * reappear as a new record.
 */
import type { RecordRow } from '../api.ts'
import { fetchJson } from './api-client.ts'
import { apiPath } from './console-context.ts'

/** The maximum number of requests in flight. */
const REQUESTS_MAX = 8

export function isTruncated({ key, value, headers, moreHeaders }: RecordRow): boolean {
  return moreHeaders !== undefined || [key, value, ...headers.map((header) => header.value)].some(({ cut }) => cut)
}

/** Whether the record must be fetched from the server again. */
export function isOutdated(row: RecordRow): boolean {
  return isTruncated(row) || row.transaction === 'open'
}

/** Returns the records with their full content, and omits those of aborted and open transactions. */
export async function wholeRecords(topic: string, rows: readonly RecordRow[]): Promise<RecordRow[]> {
  const whole: RecordRow[] = []
  for (let at = 0; at < rows.length; at += REQUESTS_MAX) {
    const next = rows.slice(at, at + REQUESTS_MAX).map(async (row) => {
      return isOutdated(row)
        ? await fetchJson<RecordRow>(apiPath('topics', topic, 'records', row.partition, row.offset))
        : row
    })
    whole.push(...(await Promise.all(next)))
  }
  return whole.filter(({ transaction }) => transaction === undefined)
}
