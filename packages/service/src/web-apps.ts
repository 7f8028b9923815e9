/**
 * Adapts the responses of a service to web applications, if its policy has `isForWebApps`: CORS for the origins that
 * the operator has allowed, and errors in a form that makes an EventSource reconnect. The host applies this adapter to
 * every response, including its own errors.
 */
import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import { HttpError } from './http-error.ts'
import { errorResponse, withHeaders } from './responses.ts'

export const EVENT_STREAM = 'text/event-stream'
/** Sets the delay after which an EventSource reconnects, in ms. */
export const RETRY_FIELD = 'retry: 1000\n'

const USUAL_HEADERS = 'authorization, content-type, last-event-id'
const PREFLIGHT = {
  'access-control-allow-methods': 'GET, POST',
  'access-control-max-age': '600',
}

/** Parses the setting `allowed.origins`. */
export function originsIn(setting: string | undefined): string[] {
  return (setting ?? '').split(',').flatMap((one) => {
    const origin = URL.parse(one.trim())?.origin ?? 'null'
    // Never allow the origin `null`, because any site can send it.
    return origin === 'null' ? [] : [origin]
  })
}

export function wantsEvents(accept: string | undefined): boolean {
  return accept?.toLowerCase().includes(EVENT_STREAM) === true
}

/** Formats the failure event that ends a stream. `json` is the body of an error response. */
export function failureEvent(json: string): string {
  return `event: failure\ndata: ${json.trim()}\n\n`
}

/**
 * Adds CORS handling to a response, and never rejects. `respond` is not called for a preflight request, which has no
 * credentials.
 */
export async function respondToWebApp(
  { method, headers }: Pick<HttpRequest, 'method' | 'headers'>,
  { origins, respond }: { readonly origins: readonly string[]; readonly respond: () => Promise<HttpResponse> },
): Promise<HttpResponse> {
  const { origin = '', accept } = headers
  const cors = origins.includes(origin) ? corsHeaders(origin) : null
  if (cors !== null && method === 'OPTIONS') {
    // An allowed origin may send any header, because a write can keep headers of the caller's choice.
    const allowed = { 'access-control-allow-headers': headers['access-control-request-headers'] ?? USUAL_HEADERS }
    return withHeaders({
      status: 204,
      contentType: 'text/plain',
      headers: { ...cors, ...PREFLIGHT, ...allowed },
      body: '',
    })
  }
  const given = await respond().catch(() => errorResponse(new HttpError(500, 'Internal server error')))
  const response = method === 'GET' && wantsEvents(accept) ? reconnecting(given) : given
  return cors === null ? response : { ...response, headers: { ...response.headers, ...cors } }
}

function corsHeaders(origin: string): Record<string, string> {
  return {
    'access-control-allow-origin': origin,
    'access-control-allow-credentials': 'true',
    'access-control-expose-headers': 'ottla-cursor, retry-after, idempotent-replayed',
    vary: 'origin',
  }
}

/**
 * Converts a transient error into an event stream that ends immediately. An EventSource stops permanently after any
 * status except 200, but reconnects when a stream ends.
 */
function reconnecting(response: HttpResponse): HttpResponse {
  const { status, body } = response
  if (status !== 429 && status < 500) return response
  const json = body instanceof Uint8Array ? Buffer.from(body).toString() : String(body)
  return withHeaders({ status: 200, contentType: EVENT_STREAM, body: RETRY_FIELD + failureEvent(json) })
}
