/** The headers common to all responses of services, and the response to a rejected or failed request. */
import type { HttpResponse } from '@ottla/base/http'
import { type HttpError, httpErrorOf, INVALID_TOKEN, SIGN_IN_REQUIRED } from './http-error.ts'

/**
 * Set on every response. Forbids scripts, styles and images that are inline or come from other hosts.
 * Strict-Transport-Security is omitted, because browsers apply it to all ports of the host, including those of
 * applications without TLS.
 */
const HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; manifest-src 'self'; " +
    "base-uri 'self'; form-action 'none'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  // Prevents a site that has opened the console in another window from accessing that window.
  'cross-origin-opener-policy': 'same-origin',
  // Responses depend on the user and change over time, so they are not cached unless the service overrides this header.
  'cache-control': 'no-store',
  // Disable nginx's response buffering, which would hold back several kilobytes of a streaming response.
  'x-accel-buffering': 'no',
}

export function withHeaders(response: HttpResponse): HttpResponse {
  return { ...response, headers: { ...HEADERS, ...response.headers } }
}

export const PASSWORD_CHALLENGE = 'Basic realm="Ottla", charset="UTF-8"'
const TOKEN_CHALLENGE = 'Bearer realm="Ottla"'

/** A Basic challenge would make a browser ask for a password when a page's token or session expires. */
function challengeFor({ code, offersTokens }: HttpError): string {
  if (code === INVALID_TOKEN) return 'Bearer error="invalid_token"'
  if (code === SIGN_IN_REQUIRED) return TOKEN_CHALLENGE
  return offersTokens ? `${PASSWORD_CHALLENGE}, ${TOKEN_CHALLENGE}` : PASSWORD_CHALLENGE
}

export function errorResponse(error: unknown): HttpResponse {
  const failure = httpErrorOf(error)
  const { status, message, code, allow } = failure
  const body = `${JSON.stringify(code === null ? { message } : { message, code })}\n`
  const challenge = status === 401 ? { 'www-authenticate': challengeFor(failure) } : {}
  const allowed = allow.length === 0 ? {} : { allow: allow.join(', ') }
  const isForNow = status === 429 || status === 503
  const headers = { ...(isForNow && { 'retry-after': '1' }), ...challenge, ...allowed }
  return withHeaders({ status, contentType: 'application/json', headers, body })
}
