/**
 * Transfers the pages of a broker's HTTP endpoint, such as /metrics, between a broker process and its supervisor. A
 * page travels in parts, so that no message blocks a broker's event loop.
 */
import { type Deferred, deferred, getOrInsert } from '@ottla/base'
import type { HttpResponse } from '@ottla/base/http'
import type { PagePart } from './ipc-messages.ts'

const PART_LENGTH_MAX = 256 * 1024

export interface Page {
  readonly status: number
  readonly parts: readonly string[]
}

/**
 * Requests pages from the other process. Concurrent requests for a path share one response, which bounds their number.
 */
export class PageRequests {
  readonly #ask: (path: string) => void
  readonly #pending = new Map<string, { readonly parts: string[]; readonly page: Deferred<Page> }>()

  constructor(ask: (path: string) => void) {
    this.#ask = ask
  }

  /** Stays pending if the other process does not respond. */
  request(path: string): Promise<Page> {
    const isAsked = this.#pending.has(path)
    const { page } = getOrInsert(this.#pending, path, () => ({ parts: [], page: deferred<Page>() }))
    if (!isAsked) this.#ask(path)
    return page.promise
  }

  receive({ path, text, status }: PagePart): void {
    const { parts, page } = this.#pending.get(path)!
    parts.push(text)
    if (status === undefined) return
    this.#pending.delete(path)
    page.resolve({ status, parts })
  }

  /** Fails the pending requests, after the other process has exited. */
  abandon(): void {
    for (const { page } of this.#pending.values()) page.resolve({ status: 503, parts: ['exited\n'] })
  }
}

/** Answers a request of `PageRequests`. Never rejects: a page that fails ends with status 500. */
export async function sendPage(
  path: string,
  respond: () => Promise<Pick<HttpResponse, 'status' | 'body'>>,
  send: (part: PagePart) => void,
): Promise<void> {
  try {
    const { status, body } = await respond()
    for await (const whole of typeof body === 'string' ? [body] : (body as AsyncIterable<string>)) {
      for (let at = 0; at < whole.length; at += PART_LENGTH_MAX)
        send({ path, text: whole.slice(at, at + PART_LENGTH_MAX) })
    }
    send({ path, text: '', status })
  } catch (error) {
    send({ path, text: `${error}\n`, status: 500 })
  }
}
