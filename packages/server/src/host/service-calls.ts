/** Requests from one service to another on the same listener. They stay in the process, and have the identity of the original caller. */
import type { HttpReply, HttpRequest, HttpResponse } from '@ottla/base/http'
import type { ServiceCall } from '@ottla/service/host'

/** The host's entry point for requests. */
export type Dispatch = (request: HttpRequest, listener: string | undefined) => Promise<HttpResponse>

/** Sends the request to another service, which authenticates and authorizes the caller again. Never rejects. */
export async function callService(dispatch: Dispatch, call: ServiceCall): Promise<HttpReply> {
  const { url, listener, isLocal, caller } = call
  const sent = call.body === undefined ? null : Buffer.from(call.body)
  const done = new AbortController()
  const request: HttpRequest = {
    method: sent === null ? 'GET' : 'POST',
    url,
    headers: { ...call.headers, ...(sent && { 'content-length': String(sent.length) }) },
    isLocal,
    remoteAddress: caller?.address ?? '127.0.0.1',
    principal: caller?.principal ?? null,
    gone: done.signal,
    body: async () => sent,
  }
  try {
    const { status, body } = await dispatch(request, listener)
    const parts = typeof body === 'string' || body instanceof Uint8Array ? [body] : await Array.fromAsync(body)
    return { status, body: Buffer.concat(parts.map((part) => Buffer.from(part))).toString() }
  } catch {
    // The host has logged the error.
    return { status: 500, body: '' }
  } finally {
    done.abort()
  }
}
