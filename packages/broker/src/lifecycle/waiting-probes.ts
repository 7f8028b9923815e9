/**
 * Answers the probes of a broker whose restart waits for a dependency, and so has no HTTP endpoint. The liveness probe
 * passes, because a new process would exit for the same cause. Every other request fails.
 */
import type { HttpResponse } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'

export class WaitingProbes implements AsyncDisposable {
  #server: AsyncDisposable | null = null

  /** Listens until the next `close`, unless the port is taken. */
  async open({ host, port }: { readonly host: string; readonly port: number }): Promise<void> {
    const { HttpServer } = await import('@ottla/base/http')
    try {
      this.#server ??= await HttpServer.listen({ host, port, respond })
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error
    }
  }

  async close(): Promise<void> {
    const server = this.#server
    this.#server = null
    await server?.[Symbol.asyncDispose]()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

function respond({ url }: { readonly url: string }): HttpResponse {
  if (url.split('?', 1)[0] === '/live') return { status: 200, contentType: 'text/plain', body: 'live\n' }
  return { status: 503, contentType: 'text/plain', body: 'This broker cannot restart yet. Check its log\n' }
}
