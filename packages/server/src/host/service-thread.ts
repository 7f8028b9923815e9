/**
 * The console as the owner of a broker's HTTP endpoint sees it: a function that answers requests. The work is done in a thread of
 * its own, so that a search does not take the time of the broker. The thread starts with the first request, and ends when nobody has
 * asked for a while, which gives its memory back. If it fails, its requests fail. The next request starts a new thread.
 */
import { type Deferred, deferred } from '@ottla/base/deferred.ts'
import { freeBuffer } from '@ottla/base/free-buffer.ts'
import type { Logger } from '@ottla/base/logging/logger.ts'
import type { HttpAnswer, HttpRequest } from '@ottla/base/network/http-server.ts'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads/background-thread.ts'
import type { Timer, Timers } from '@ottla/base/time/timers.ts'
import { failureAnswer } from '@ottla/service/answers.ts'
import { ApiFailure } from '@ottla/service/http-error.ts'
import { guard, isTokenGiven } from '@ottla/service/guard.ts'
import { type ConsoleSettings, settingsAt } from '@ottla/service/service-config.ts'
import type { Caller, FromThread, PlainRequest, ToThread, Traffic } from './thread-messages.ts'
import { TokenGuesses } from './token-guesses.ts'

/** A record of the default size fits in, also in base64. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
/** Of all requests together, from their begin until the thread has answered them: the memory is the broker's. */
const BODIES_BYTES_MAX = 64 * 1024 * 1024
/** On top, for small requests: large records must not keep anybody from changing a setting. */
const SMALL_BYTES_MAX = 64 * 1024
const SMALL_BODIES_BYTES_MAX = 4 * 1024 * 1024
/** One caller may send slowly, and has a part of this room only. */
const CALLER_DIVISOR = 2
/** Of all answers that browsers have not taken yet. One that is larger is sent alone. */
const ANSWERS_LENGTH_MAX = 256 * 1024 * 1024
const IDLE_MS_MAX = 15 * 60_000
/** The only answer with the traffic: the time of the broker is for counting its partitions, and not on each request. */
const HAS_TRAFFIC = /^\/api\/v1\/cluster(?:\?|$)/
const TOO_LARGE = new ApiFailure(413, `The request is too large: it may have ${BODY_BYTES_MAX} bytes`)
const BUSY = new ApiFailure(503, 'The console takes other large requests now: try again')
const SENDING = new ApiFailure(503, 'The console sends other large answers now: try again')
const TOO_MANY_GUESSES = new ApiFailure(429, 'Too many wrong tokens have come from this address: try again')
const STOPPED = new ApiFailure(503, 'The console has ended')

const NO_BODY = new Uint8Array()

export class ConsoleThread implements AsyncDisposable {
  readonly #threads: BackgroundThreads
  readonly #settings: ConsoleSettings
  readonly #timers: Timers
  readonly #traffic: (() => Promise<Traffic>) | undefined
  readonly #callerOf: (request: HttpRequest) => Caller | null
  readonly #guesses: TokenGuesses
  #idle: Timer | null = null
  /** Requests whose answer is not complete. */
  #open = 0
  #bodiesBytes = 0
  #answersLength = 0
  /** Of the requests that the thread has not answered, by their ids. */
  readonly #bodies = new Map<number, { readonly caller: string; readonly bytes: number }>()
  #isDisposed = false
  #thread: BackgroundThread | null = null
  /** Each request waits for one message at a time. */
  readonly #waiting = new Map<number, Deferred<FromThread>>()
  #lastId = 0

  constructor(options: {
    readonly threads: BackgroundThreads
    readonly timers: Timers
    readonly settings: ConsoleSettings
    readonly traffic?: () => Promise<Traffic>
    readonly callerOf?: (request: HttpRequest) => Caller | null
    readonly logger: Pick<Logger, 'warn'>
  }) {
    this.#threads = options.threads
    this.#timers = options.timers
    this.#traffic = options.traffic
    this.#callerOf = options.callerOf ?? (() => null)
    this.#settings = options.settings
    this.#guesses = new TokenGuesses(options)
  }

  /** `listener` is the name of that for clients at which the request has arrived, if it was one. */
  async answer(request: HttpRequest, listener?: string): Promise<HttpAnswer> {
    const { method, url, headers, isLocal, gone } = request
    const caller = this.#callerOf(request)
    const head = { method, url, headers, isLocal, ...(caller && { caller }), ...(listener && { listener }) }
    const refusal = await this.#refusalOf({ ...head, body: NO_BODY }, request)
    if (refusal !== null) return refusal
    if (hasBody(request) && isCheckedByBrokers(head, this.#settings)) {
      const answer = await this.#exchange({ ...head, body: NO_BODY, isLoginOnly: true }, { id: ++this.#lastId, gone })
      if (answer.status >= 400) return answer
    }
    const hasTraffic = this.#traffic !== undefined && HAS_TRAFFIC.test(url)
    const traffic = hasTraffic ? { traffic: await this.#traffic() } : {}
    const id = ++this.#lastId
    const body = await this.#bodyOf(request, id)
    return Buffer.isBuffer(body) ? await this.#exchange({ ...head, body, ...traffic }, { id, gone }) : body
  }

  /** Sends the request to the thread, and resolves when its answer begins. */
  async #exchange(request: PlainRequest, { id, gone }: { id: number; gone: AbortSignal }): Promise<HttpAnswer> {
    // A page that is open asks until the HTTP server ends, too. A new thread would hold up the brokers.
    if (this.#isDisposed || gone.aborted) this.#freeBody(id)
    if (this.#isDisposed) return failureAnswer(STOPPED)
    gone.throwIfAborted()
    this.#open++
    this.#idle?.cancel()
    const leave = (): void => {
      this.#open--
      if (this.#open === 0) this.#idle = this.#timers.after(IDLE_MS_MAX, () => void this.#end())
      this.#thread?.post({ kind: 'done', id } satisfies ToThread)
      this.#hear({ kind: 'end', id })
    }
    gone.addEventListener('abort', leave, { once: true })
    this.#thread ??= this.#start()
    const thread = this.#thread
    const answer = this.#ask(thread, { kind: 'request', id, request })
    // The thread has a copy.
    if (Buffer.isBuffer(request.body)) freeBuffer(request.body)
    const first = await answer
    if (first.kind !== 'answer') throw new Error(first.kind === 'failed' ? first.message : 'The client has left')
    const { body } = first.answer
    if (body === null) return { ...first.answer, body: this.#parts(thread, { id, gone }) }
    return this.#hasRoomFor(body, gone) ? { ...first.answer, body } : failureAnswer(SENDING)
  }

  /** The room is taken until the browser has the answer, or leaves. */
  #hasRoomFor({ length }: string | Uint8Array, gone: AbortSignal): boolean {
    if (length <= SMALL_BYTES_MAX || gone.aborted) return true
    if (this.#answersLength > 0 && this.#answersLength + length > ANSWERS_LENGTH_MAX) return false
    this.#answersLength += length
    const free = (): void => {
      this.#answersLength -= length
    }
    gone.addEventListener('abort', free, { once: true })
    return true
  }

  /** Strangers do not start the thread. The brokers check logins, and later. */
  async #refusalOf(request: PlainRequest, { remoteAddress, gone }: HttpRequest): Promise<HttpAnswer | null> {
    const settings = settingsAt(this.#settings, request.listener)
    const isGuess = isTokenGiven(request, settings)
    if (isGuess && this.#guesses.areTooMany(remoteAddress)) return failureAnswer(TOO_MANY_GUESSES)
    try {
      guard(request, settings)
      return null
    } catch (error) {
      if (isGuess && error instanceof ApiFailure && error.status === 401) await this.#guesses.wait(remoteAddress, gone)
      return failureAnswer(error)
    }
  }

  /** Or the answer, if there is no room for the body. The room is taken until `#freeBody`. */
  async #bodyOf(request: HttpRequest, id: number): Promise<Buffer | HttpAnswer> {
    const { headers, body } = request
    if (!hasBody(request)) return Buffer.alloc(0)
    if (Number(headers['content-length'] ?? 0) > BODY_BYTES_MAX) return failureAnswer(TOO_LARGE)
    const bytesMax = Math.min(BODY_BYTES_MAX, Number(headers['content-length'] ?? BODY_BYTES_MAX))
    const roomBytes = BODIES_BYTES_MAX + (bytesMax > SMALL_BYTES_MAX ? 0 : SMALL_BODIES_BYTES_MAX)
    const caller = `${request.remoteAddress} ${headers['authorization'] ?? ''}`
    const isFull = this.#bodiesBytes + bytesMax > roomBytes
    if (isFull || this.#bytesOf(caller) + bytesMax > roomBytes / CALLER_DIVISOR) return failureAnswer(BUSY)
    this.#bodiesBytes += bytesMax
    this.#bodies.set(id, { caller, bytes: bytesMax })
    let found: Buffer | null = null
    try {
      found = await body(bytesMax)
      return found ?? failureAnswer(TOO_LARGE)
    } finally {
      if (found === null) this.#freeBody(id)
    }
  }

  #bytesOf(caller: string): number {
    const own = this.#bodies.values().filter((body) => body.caller === caller)
    return own.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  #freeBody(id: number): void {
    this.#bodiesBytes -= this.#bodies.get(id)?.bytes ?? 0
    this.#bodies.delete(id)
  }

  async *#parts(
    thread: BackgroundThread,
    { id, gone }: { id: number; gone: AbortSignal },
  ): AsyncGenerator<string | Uint8Array, void, void> {
    while (!gone.aborted) {
      // Another thread does not know the answer, and it would look complete.
      if (this.#thread !== thread) throw new Error('The thread of the console has ended')
      const message = await this.#ask(thread, { kind: 'next', id })
      if (message.kind === 'failed') throw new Error(message.message)
      if (message.kind !== 'part') return
      yield message.part
    }
  }

  async #ask(thread: BackgroundThread, message: ToThread): Promise<FromThread> {
    const answer = deferred<FromThread>()
    this.#waiting.set(message.id, answer)
    thread.post(message)
    return await answer.promise
  }

  #start(): BackgroundThread {
    const thread = this.#threads.start(new URL('./service-worker.ts', import.meta.url), {
      data: this.#settings,
      onMessage: (message) => {
        // Also if the client has left meanwhile: the thread has kept the body until now.
        this.#freeBody((message as FromThread).id)
        this.#hear(message as FromThread)
      },
      onFailure: ({ message }) => {
        if (this.#thread === thread) this.#thread = null
        for (const id of [...this.#bodies.keys()]) this.#freeBody(id)
        for (const id of [...this.#waiting.keys()]) this.#hear({ kind: 'failed', id, message })
      },
    })
    return thread
  }

  #hear(message: FromThread): void {
    const waiting = this.#waiting.get(message.id)
    this.#waiting.delete(message.id)
    waiting?.resolve(message)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    this.#idle?.cancel()
    await this.#end()
  }

  async #end(): Promise<void> {
    const thread = this.#thread
    const waiting = [...this.#waiting.keys()]
    const bodies = [...this.#bodies.keys()]
    this.#thread = null
    await thread?.[Symbol.asyncDispose]()
    for (const id of bodies) this.#freeBody(id)
    for (const id of waiting) this.#hear({ kind: 'failed', id, message: 'The console has ended' })
  }
}

/** Most deletions have none, and take none of the room. */
function hasBody({ method, headers }: HttpRequest): boolean {
  const isSent = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
  return isSent && method !== 'GET' && method !== 'HEAD'
}

/**
 * Whether only the brokers can check the caller. They are asked before the body is read: strangers with half a request each would otherwise
 * keep everybody from changing something.
 */
function isCheckedByBrokers(
  { caller, listener }: Pick<PlainRequest, 'caller' | 'listener'>,
  settings: ConsoleSettings,
): boolean {
  return caller?.principal == null && settingsAt(settings, listener).cluster.mechanisms.length > 0
}
