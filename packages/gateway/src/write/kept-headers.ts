/**
 * Chooses the headers of a POST that become record headers. Their values are kept byte for byte, so that a consumer can
 * verify a signature.
 */
import { type Call, invalid, QUERY_COMPONENT } from '../route.ts'
import { attributeOf, type ContentMode, STRUCTURED_JSON } from './cloud-events.ts'

export interface RecordHeader {
  readonly key: string
  readonly value: string | Buffer
}

const KEPT_NAMES_MAX = 50

/**
 * Kept without being named: the W3C trace context, which has the same names in Kafka, and the key that identifies a
 * retry.
 */
const ALWAYS_KEPT = ['traceparent', 'tracestate', 'idempotency-key']
/** These would give the caller's credentials to every reader of the topic. */
const CREDENTIALS = ['authorization', 'proxy-authorization', 'cookie']
const CLOUD_EVENT = 'ce-'
const NAME = /^[\w!#$%&'+.^`|~-]*\*?$/

/** Returns the headers that each record of the request gets. Throws HttpError for an invalid parameter. */
export function sharedHeadersOf(
  { query, headers }: Pick<Call, 'query' | 'headers'>,
  mode: ContentMode | null,
): RecordHeader[] {
  const given = query.all('header').map((text) => {
    const at = text.indexOf('=')
    if (at < 1) throw invalid(`Invalid header=${text}: expected header=NAME=VALUE`)
    return { key: text.slice(0, at), value: text.slice(at + 1) }
  })
  const named = keptNames(query)
  const names = Object.keys(headers)
  // The Kafka binding of CloudEvents keeps the media type of the data in the header content-type.
  const isCloudEvent = names.some(isAttribute) || mode !== null
  const patterns = [...ALWAYS_KEPT, ...(isCloudEvent ? ['content-type'] : []), ...named]
  const kept = names.flatMap((name): RecordHeader[] => {
    const text = headers[name]!
    if (isAttribute(name)) return [{ key: `ce_${name.slice(CLOUD_EVENT.length)}`, value: attributeOf(name, text) }]
    if (name === 'content-type' && mode === 'batch') return [{ key: name, value: STRUCTURED_JSON }]
    const isKept = patterns.some((pattern) => matches(name, pattern)) && !CREDENTIALS.includes(name)
    return isKept ? [{ key: name, value: Buffer.from(text, 'latin1') }] : []
  })
  const ofQuery = named.includes(QUERY_COMPONENT) ? [{ key: QUERY_COMPONENT, value: query.withoutToken }] : []
  return [...given, ...kept, ...ofQuery]
}

function keptNames(query: Call['query']): string[] {
  const names = query.list('keep')
  if (names.length > KEPT_NAMES_MAX) throw invalid(`The parameter keep may have at most ${KEPT_NAMES_MAX} names`)
  for (const name of names) {
    if (CREDENTIALS.includes(name)) throw invalid(`Invalid keep=${name}: credentials are never stored`)
    if (name !== QUERY_COMPONENT && (name === '' || !NAME.test(name)))
      throw invalid(`Invalid keep=${name}: expected a header name, a prefix and *, or ${QUERY_COMPONENT}`)
  }
  return names
}

function matches(name: string, pattern: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
}

function isAttribute(name: string): boolean {
  return name.startsWith(CLOUD_EVENT)
}
