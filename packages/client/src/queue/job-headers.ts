/** The record headers in which a queue keeps a job's state. All values are text. */
import type { NewRecordHeader, RecordHeader } from '@ottla/protocol/records'

export const JOB_HEADERS = {
  /** The broker delivers the record at this time, in ms since the Unix epoch. */
  deliverAt: 'ottla-deliver-at',
  /** The `id` that was passed to `add`. */
  id: 'ottla-job-id',
  /** The key of the job's records in the topic of results. */
  resultKey: 'ottla-result-key',
  /** The slot of a schedule, in ms since the Unix epoch. */
  slot: 'ottla-slot',
  /** On a copy that continues a job: the number of attempts that earlier records of the job have used. */
  attempts: 'ottla-attempts',
  /** On such a copy: `PARTITION OFFSET TIMESTAMP` of the job's first record. */
  origin: 'ottla-origin',
  /** On a copy after errors that are no attempts: the sum of their backoffs, including this copy's, in ms. */
  waited: 'ottla-waited-ms',
} as const

type HeaderName = keyof typeof JOB_HEADERS

export function jobHeader(headers: readonly RecordHeader[], name: HeaderName): string | null {
  return headers.findLast(({ key }) => key === JOB_HEADERS[name])?.value?.toString() ?? null
}

/** Returns the headers with these replaced. Null removes a header. */
export function withJobHeaders<Header extends NewRecordHeader>(
  headers: readonly Header[],
  values: { readonly [Name in HeaderName]?: string | number | null },
): (Header | NewRecordHeader)[] {
  const changes = Object.entries(values).map(([name, value]) => ({ key: JOB_HEADERS[name as HeaderName], value }))
  const kept = headers.filter(({ key }) => !changes.some((change) => change.key === key))
  return [...kept, ...changes.flatMap(({ key, value }) => (value === null ? [] : [{ key, value: String(value) }]))]
}
