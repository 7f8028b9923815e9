/** Answers the messages of console-thread.ts inside the thread. */
import { freeBuffer } from '@ottla/base/free-buffer.ts'
import type { BackgroundThreadHost } from '@ottla/base/threads/background-thread.ts'
import type { FromThread, ThreadHandler, ToThread } from './thread-messages.ts'

interface Open {
  readonly leaving: AbortController
  stream: AsyncIterator<string | Uint8Array> | null
}

function end({ stream }: Open): void {
  stream?.return?.().catch(() => {})
}

/** A collection would come late: strangers can send many large bodies, and are refused only after these have arrived. */
function free({ buffer, byteOffset, length }: Uint8Array): void {
  freeBuffer(Buffer.from(buffer as ArrayBuffer, byteOffset, length))
}

export function serveRequests(host: BackgroundThreadHost, handler: ThreadHandler): void {
  const open = new Map<number, Open>()
  const send = (message: FromThread): void => host.post(message)
  /** The request stays open until the other side is done with it: what the handler holds for it is freed then. */
  const failed = (id: number, error: unknown): void => {
    send({ kind: 'failed', id, message: error instanceof Error ? error.message : String(error) })
  }

  async function begin({ id, request }: ToThread & { kind: 'request' }): Promise<void> {
    const one: Open = { leaving: new AbortController(), stream: null }
    open.set(id, one)
    const { body, ...head } = await handler(request, one.leaving.signal).finally(() => free(request.body))
    const isWhole = typeof body === 'string' || body instanceof Uint8Array
    if (!isWhole) one.stream = body[Symbol.asyncIterator]()
    // The browser may have left before there was an answer. The other side still counts the memory of the request.
    if (one.leaving.signal.aborted) {
      end(one)
      return send({ kind: 'end', id })
    }
    send({ kind: 'answer', id, answer: { ...head, body: isWhole ? body : null } })
  }

  async function next(id: number): Promise<void> {
    const { done, value } = (await open.get(id)?.stream?.next()) ?? { done: true }
    send(done === true ? { kind: 'end', id } : { kind: 'part', id, part: value })
  }

  host.onMessage = (message) => {
    const asked = message as ToThread
    const { id } = asked
    if (asked.kind === 'request') begin(asked).catch((error) => failed(id, error))
    else if (asked.kind === 'next') next(id).catch((error) => failed(id, error))
    else {
      const one = open.get(id)
      open.delete(id)
      one?.leaving.abort()
      if (one !== undefined) end(one)
    }
  }
}
