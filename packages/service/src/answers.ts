/** What all answers of the console have in common, and the answer to a request that is refused or has failed. */
import type { HttpAnswer } from '@ottla/base/network/http-server.ts'
import { failureOf } from './http-error.ts'

/**
 * For every answer. No script, style or image of another host, and none that stands in a page. Strict-Transport-Security is missing, as
 * browsers apply it to all ports of the host, also to those of programs without TLS.
 */
const HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; manifest-src 'self'; " +
    "base-uri 'self'; form-action 'none'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'same-origin',
  'cache-control': 'no-cache',
  'cross-origin-resource-policy': 'same-origin',
  // A site that has opened the console in another window cannot reach into it.
  'cross-origin-opener-policy': 'same-origin',
}

/**
 * Answers of the API are of this moment, and for this user. The second header makes nginx pass on each part as it comes: it gathers some
 * kilobytes otherwise, and a live view behind it would stay empty.
 */
export const NOT_KEPT = { 'cache-control': 'no-store', 'x-accel-buffering': 'no' }

export function withHeaders(answer: HttpAnswer): HttpAnswer {
  return { ...answer, headers: { ...HEADERS, ...answer.headers } }
}

export function failureAnswer(error: unknown): HttpAnswer {
  const { status, message, code, allow } = failureOf(error)
  const body = `${JSON.stringify(code === null ? { message } : { message, code })}\n`
  const asksLogin = status === 401 ? { 'www-authenticate': 'Basic realm="Ottla", charset="UTF-8"' } : {}
  const allowed = allow.length === 0 ? {} : { allow: allow.join(', ') }
  const isForNow = status === 429 || status === 503
  const headers = { ...NOT_KEPT, ...(isForNow && { 'retry-after': '1' }), ...asksLogin, ...allowed }
  return withHeaders({ status, contentType: 'application/json', headers, body })
}
