/**
 * The worker thread's side of service-thread.ts. Passes the host's messages to the service, and sends the service's log entries
 * and queries back to the host.
 */
import { type Deferred, deferred, freeBuffer } from '@ottla/base'
import type { HttpReply } from '@ottla/base/http'
import type { LogFields, Logger, LogLevel } from '@ottla/base/logging'
import type { BackgroundThreadHost } from '@ottla/base/threads'
import type { ServiceCall, Traffic } from '@ottla/service/host'
import type { RuntimePorts, ServiceRuntime } from '@ottla/service/runtime'
import type { FromThread, ToThread } from './thread-messages.ts'

export type Runtime = Pick<ServiceRuntime, 'handle' | 'metrics'>

interface Open {
  readonly leaving: AbortController
  stream: AsyncIterator<string | Uint8Array> | null
}

/** A shared abort reason. The default reason would capture a stack trace for each request. */
const DONE = new DOMException('The response has ended', 'AbortError')

function end({ stream }: Open): void {
  stream?.return?.().catch(() => {})
}

/**
 * Frees a request body immediately. Waiting for garbage collection would use too much memory, because unauthenticated callers can send many
 * large bodies, which are rejected only after they have arrived.
 */
function free({ buffer, byteOffset, length }: Uint8Array): void {
  freeBuffer(Buffer.from(buffer as ArrayBuffer, byteOffset, length))
}

function forwardingLogger(send: (message: FromThread) => void, own: LogFields = {}): Logger {
  const at = (level: LogLevel) => (message: string, fields?: LogFields) => {
    try {
      send({ kind: 'log', level, message, fields: { ...own, ...fields } })
    } catch {
      // A log field, such as a function, could not be cloned to the other thread, so send the message without its fields.
      send({ kind: 'log', level, message, fields: {} })
    }
  }
  const child = (fields: LogFields): Logger => forwardingLogger(send, { ...own, ...fields })
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child }
}

/** Tracks the thread's requests to other services until the host responds. */
class PendingCalls {
  readonly #post: (message: FromThread) => void
  readonly #replies = new Map<number, Deferred<HttpReply>>()
  #lastId = 0

  constructor(post: (message: FromThread) => void) {
    this.#post = post
  }

  send(call: ServiceCall): Promise<HttpReply> {
    const [id, reply] = [++this.#lastId, deferred<HttpReply>()]
    this.#replies.set(id, reply)
    this.#post({ kind: 'call', id, call })
    return reply.promise
  }

  resolve(id: number, reply: HttpReply): void {
    this.#replies.get(id)?.resolve(reply)
    this.#replies.delete(id)
  }
}

/** Requests wait while the service opens. Resolves once it is open, and rejects as `openRuntime` does. */
export async function serveRequests(
  host: BackgroundThreadHost,
  openRuntime: (ports: RuntimePorts) => Promise<Runtime>,
): Promise<void> {
  const open = new Map<number, Open>()
  const send = (message: FromThread): void => host.post(message)
  let counting: Deferred<Traffic | null> | null = null
  const traffic = (): Promise<Traffic | null> => {
    if (counting !== null) return counting.promise
    counting = deferred()
    send({ kind: 'count-traffic' })
    return counting.promise
  }
  const calls = new PendingCalls(send)
  const runtime = openRuntime({ logger: forwardingLogger(send), traffic, call: (call) => calls.send(call) })
  /** Reports a failed request to the host. The handler's resources are freed later, when the host closes the request. */
  const failed = (id: number, error: unknown): void => {
    send({ kind: 'failed', id, message: error instanceof Error ? error.message : String(error) })
  }

  async function begin({ id, request }: ToThread & { kind: 'request' }): Promise<void> {
    const one: Open = { leaving: new AbortController(), stream: null }
    open.set(id, one)
    const { body, ...head } = await (await runtime)
      .handle(request, one.leaving.signal)
      .finally(() => free(request.body))
    const isWhole = typeof body === 'string' || body instanceof Uint8Array
    if (!isWhole) one.stream = body[Symbol.asyncIterator]()
    // If the caller has already disconnected, the host still needs a reply so that it can release the request's memory budget.
    if (one.leaving.signal.aborted) {
      end(one)
      return send({ kind: 'end', id })
    }
    send({ kind: 'answer', id, respond: { ...head, body: isWhole ? body : null } })
  }

  async function next(id: number): Promise<void> {
    const { done, value } = (await open.get(id)?.stream?.next()) ?? { done: true }
    send(done === true ? { kind: 'end', id } : { kind: 'part', id, part: value })
  }

  async function metrics(id: number): Promise<void> {
    send({ kind: 'part', id, part: (await runtime).metrics() })
  }

  function done(id: number): void {
    const one = open.get(id)
    open.delete(id)
    one?.leaving.abort(DONE)
    if (one !== undefined) end(one)
  }

  host.onMessage = (received) => {
    const message = received as ToThread
    if (message.kind === 'traffic') {
      counting?.resolve(message.traffic)
      counting = null
      return
    }
    const { id } = message
    if (message.kind === 'called') return calls.resolve(id, message.reply)
    if (message.kind === 'done') return done(id)
    const replying = message.kind === 'request' ? begin(message) : message.kind === 'next' ? next(id) : metrics(id)
    replying.catch((error) => failed(id, error))
  }
  await runtime
}
