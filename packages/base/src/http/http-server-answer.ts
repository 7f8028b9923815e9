/**
 * Sends answers. The next part of a stream is asked for when the client has taken the last one. A client that stands still in the middle of
 * an answer is closed: otherwise many of them could hold connections and memory for ever.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { ConnectionStream } from '../network/connection-stream.ts'
import { carrierOf, takenBytesOf } from '../network/onread-socket.ts'
import { Notifier } from '../notifier.ts'
import type { BodyTime } from './http-server-body.ts'

export interface HttpAnswer {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>>
  /** The next part of a stream is requested when the client has taken the last one. If the client leaves, the stream is ended. */
  readonly body: string | Uint8Array | AsyncIterable<string | Uint8Array>
}

/** In this time a client has to take so much, or all that is left. */
export const STANDSTILL_MS = 60_000
const TAKEN_BYTES_MIN = 16 * 1024
/** No content, and not modified: the length would be that of the content which the client has, or be refused by a proxy. */
const WITHOUT_CONTENT: readonly number[] = [204, 304]

export class AnswerSender {
  readonly #response: ServerResponse
  readonly #isHead: boolean
  readonly #changes = new Notifier()

  constructor(response: ServerResponse, { isHead, time }: { readonly isHead: boolean; readonly time: BodyTime }) {
    this.#response = response
    this.#isHead = isHead
    response.on('drain', () => this.#changes.notifyAll())
    response.on('close', () => this.#changes.notifyAll())
    closeAtStandstill(response, time)
  }

  async send({ status, contentType, headers = {}, body }: HttpAnswer): Promise<void> {
    const [response, isHead] = [this.#response, this.#isHead]
    const isWhole = typeof body === 'string' || body instanceof Uint8Array
    const length = isWhole && !WITHOUT_CONTENT.includes(status) ? { 'content-length': Buffer.byteLength(body) } : {}
    // No browser looks for a page in a text that has names of others.
    response.writeHead(status, {
      'content-type': contentType,
      'x-content-type-options': 'nosniff',
      ...headers,
      ...length,
    })
    if (isWhole || isHead) {
      response.end(isHead ? undefined : body)
      return
    }
    for await (const part of body) {
      if (response.destroyed) return
      if (!response.write(part)) await this.#changes.wait()
    }
    response.end()
  }
}

function closeAtStandstill(response: ServerResponse, { timers }: BodyTime): void {
  const { socket } = response
  if (socket === null) return
  /** At the last look; null if nothing waited then. */
  let before: number | null = null
  const look = (): void => {
    const taken = socket.writableLength === 0 ? null : takenBytes(socket)
    if (taken !== null && before !== null && taken - before < TAKEN_BYTES_MIN) return void socket.destroy()
    before = taken
    timer = timers.after(STANDSTILL_MS, look)
  }
  let timer = timers.after(STANDSTILL_MS, look)
  response.once('close', () => timer.cancel())
}

/** Of a socket with TLS: those of the connection below it, which are encrypted. */
function takenBytes(socket: Socket): number {
  return socket instanceof ConnectionStream ? socket.takenBytes : takenBytesOf(carrierOf(socket))
}
