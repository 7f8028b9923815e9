/** The query of a records page, as encoded in the URL. The names are those of the API (api.ts). */

export const PARTS = ['search', 'key', 'value', 'header', 'field', 'exactKey'] as const
export type Part = (typeof PARTS)[number]

export interface RecordQuery {
  /** The start position, in the API's syntax: `newest`, `oldest`, `time:MS` or `offset:N`. */
  readonly from: string
  /** The selected partition, or an empty string for all partitions. */
  readonly partition: string
  /** The part of the record to search. */
  readonly part: Part
  readonly text: string
}

export function recordQueryOf(query: URLSearchParams): RecordQuery {
  const part = PARTS.find((name) => query.has(name)) ?? 'search'
  return {
    from: query.get('from') ?? 'newest',
    partition: query.get('partition') ?? '',
    part,
    text: query.get(part) ?? '',
  }
}

/** Returns the query parameters for the page's URL and for the API. Default values are omitted. */
export function queryEntries({ from, partition, part, text }: RecordQuery): Record<string, string> {
  return {
    ...(from === 'newest' ? {} : { from }),
    ...(partition === '' ? {} : { partition }),
    ...(text === '' ? {} : { [part]: text }),
  }
}

export interface RecordPosition {
  readonly partition: number
  readonly offset: number
}

/** Returns the partition and offset in the form `2-4411`, which identifies the open record in the URL. */
export function positionName({ partition, offset }: RecordPosition): string {
  return `${partition}-${offset}`
}

export function positionOfName(name: string | null): RecordPosition | null {
  const [, partition, offset] = /^(\d+)-(\d+)$/.exec(name ?? '') ?? []
  return partition === undefined ? null : { partition: Number(partition), offset: Number(offset) }
}
