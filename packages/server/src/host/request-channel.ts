/**
 * Carries requests between two threads. Each end can send requests, and answers those of the other end. Bodies are
 * pulled one part at a time in both directions, so a request body is read only when a route asks for it, and a response
 * is produced no faster than it is read.
 */
import { type Deferred, deferred, errorMessageOf } from '@ottla/base'
import type { HttpResponse } from '@ottla/base/http'
import type { ServiceRequest } from '@ottla/service/host'

export type Handler = (request: ServiceRequest, gone: AbortSignal) => Promise<HttpResponse>

type Part = string | Uint8Array
/** A null body is pulled with `next` messages. */
type Sent<Message, Body> = Omit<Message, 'body'> & { readonly body: Body | null }
/**
 * The end that has sent a request has the source of its `request` body, and the other end has the source of its
 * `response` body.
 */
type Body = 'request' | 'response'

/** The id is that of a request, which the end that has sent the request assigns. */
export type ChannelMessage = { readonly id: number } & (
  | { readonly kind: 'request'; readonly request: Sent<ServiceRequest, Uint8Array> }
  | { readonly kind: 'answer'; readonly response: Sent<HttpResponse, Part> }
  | { readonly kind: 'next'; readonly of: Body }
  /** A null part ends the body. */
  | { readonly kind: 'part'; readonly of: Body; readonly part: Part | null }
  /** Replaces an `answer` or a `part`. */
  | { readonly kind: 'failed'; readonly of: Body; readonly message: string }
  /** The caller has disconnected, or has received the whole response. */
  | { readonly kind: 'done' }
)

type Reply = ChannelMessage & { readonly kind: 'answer' | 'part' }

/** A request in progress, as one end sees it. */
interface Exchange {
  /** The body that the other end pulls. */
  source: AsyncIterator<Part> | null
  /** This end waits for one reply at a time. */
  reply: Deferred<Reply> | null
}

/** A shared abort reason. The default reason would capture a stack trace for each request. */
const DONE = Object.assign(new Error('The response has ended'), { name: 'AbortError' })
const DISCONNECTED = 'The client has disconnected'

export class RequestChannel {
  readonly #post: (message: ChannelMessage) => void
  readonly #handle: Handler
  readonly #sent = new Map<number, Exchange>()
  readonly #received = new Map<number, Exchange & { readonly leaving: AbortController }>()
  #lastId = 0
  #failure: Error | null = null

  constructor({ post, handle }: { readonly post: (message: ChannelMessage) => void; readonly handle: Handler }) {
    this.#post = post
    this.#handle = handle
  }

  /**
   * Resolves when the response begins. Rejects if the other end fails, or if `gone` aborts first. `gone` must abort
   * eventually.
   */
  async send(request: ServiceRequest, gone: AbortSignal): Promise<HttpResponse> {
    gone.throwIfAborted()
    const [id, { body }] = [++this.#lastId, request]
    const isWhole = body instanceof Uint8Array
    const exchange: Exchange = { source: isWhole ? null : body[Symbol.asyncIterator](), reply: null }
    this.#sent.set(id, exchange)
    const complete = (): void => {
      this.#sent.delete(id)
      this.#post({ kind: 'done', id })
      abandon(exchange, DISCONNECTED)
    }
    gone.addEventListener('abort', complete, { once: true })
    const message = { kind: 'request', id, request: { ...request, body: isWhole ? body : null } } as const
    // The HTTP server discards the rest of a body only after its iteration has ended.
    const reply = await this.#ask(exchange, message).finally(() => endSource(exchange))
    const { response } = reply as ChannelMessage & { kind: 'answer' }
    return { ...response, body: response.body ?? this.#parts(exchange, { id, of: 'response', gone }) }
  }

  receive(message: ChannelMessage): void {
    const { id } = message
    if (message.kind === 'request') this.#answer(message).catch((error) => this.#fail({ id, of: 'response' }, error))
    else if (message.kind === 'next') this.#sendPart(message).catch((error) => this.#fail(message, error))
    else if (message.kind === 'done') this.#end(id)
    else {
      const isOfResponse = message.kind === 'answer' || message.of === 'response'
      const exchange = (isOfResponse ? this.#sent : this.#received).get(id)
      const reply = exchange?.reply
      if (exchange !== undefined) exchange.reply = null
      if (message.kind === 'failed') reply?.reject(new Error(message.message))
      else reply?.resolve(message)
    }
  }

  /** Called when the other end is gone. Its responses fail, so that a truncated one does not look complete. */
  close(failure: Error): void {
    this.#failure = failure
    for (const exchange of this.#sent.values()) abandon(exchange, failure.message)
    for (const id of this.#received.keys()) this.#end(id)
  }

  async #answer({ id, request }: ChannelMessage & { kind: 'request' }): Promise<void> {
    const exchange = { source: null as Exchange['source'], reply: null, leaving: new AbortController() }
    this.#received.set(id, exchange)
    const gone = exchange.leaving.signal
    const sent = request.body ?? (this.#parts(exchange, { id, of: 'request', gone }) as AsyncIterable<Uint8Array>)
    const { body, ...head } = await this.#handle({ ...request, body: sent }, gone)
    const isWhole = typeof body === 'string' || body instanceof Uint8Array
    if (!isWhole) exchange.source = body[Symbol.asyncIterator]()
    if (gone.aborted) endSource(exchange)
    else this.#post({ kind: 'answer', id, response: { ...head, body: isWhole ? body : null } })
  }

  async #sendPart({ id, of }: { id: number; of: Body }): Promise<void> {
    const { source } = (of === 'request' ? this.#sent : this.#received).get(id) ?? {}
    if (source == null) throw new Error(DISCONNECTED)
    const { done, value } = await source.next()
    this.#post({ kind: 'part', id, of, part: done === true ? null : value })
  }

  async *#parts(
    exchange: Exchange,
    { id, of, gone }: { id: number; of: Body; gone: AbortSignal },
  ): AsyncGenerator<Part> {
    for (;;) {
      gone.throwIfAborted()
      const { part } = (await this.#ask(exchange, { kind: 'next', id, of })) as ChannelMessage & { kind: 'part' }
      if (part === null) return
      yield part
    }
  }

  #ask(exchange: Exchange, message: ChannelMessage): Promise<Reply> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    const reply = deferred<Reply>()
    exchange.reply = reply
    this.#post(message)
    return reply.promise
  }

  #fail({ id, of }: { id: number; of: Body }, error: unknown): void {
    this.#post({ kind: 'failed', id, of, message: errorMessageOf(error) })
  }

  #end(id: number): void {
    const exchange = this.#received.get(id)
    if (exchange === undefined) return
    this.#received.delete(id)
    exchange.leaving.abort(DONE)
    abandon(exchange, DISCONNECTED)
  }
}

function abandon(exchange: Exchange, message: string): void {
  exchange.reply?.reject(new Error(message))
  endSource(exchange)
}

function endSource(exchange: Exchange): void {
  exchange.source?.return?.().catch(() => {})
  exchange.source = null
}
