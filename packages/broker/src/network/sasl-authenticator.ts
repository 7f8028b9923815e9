/**
 * The login of one connection on a listener with SASL. Until it is complete, a client may send only ApiVersions, SaslHandshake
 * and SaslAuthenticate, in small frames, and has little time. From then on requests go to the dispatcher.
 *
 * A session ends with the user's credential, or after `connections.max.reauth.ms`. Before and after its end, the client can log
 * in again on the open connection (KIP-368). Any other request after the end closes the connection.
 *
 * In version 0 of SaslHandshake the tokens that follow are frames without a header, and a refusal is a closed connection.
 */
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import {
  type AnyApi,
  encodeResponse,
  errorCode,
  ProtocolError,
  Reader,
  type RequestHeader,
  type RequestOf,
  type ResponseInputOf,
  readRequestHeader,
} from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import type { Dispatched, Frame, RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import type { ClientIdentity } from '../handlers/request/client-identity.ts'
import { LoginError, type SaslExchange, type SaslMechanism } from '../security/sasl/mechanism.ts'

/** How long a client may take to log in. */
export const LOGIN_MS_MAX = 10_000
/** A client may begin to log in again this long after it last did so. */
const AGAIN_MS_MIN = 1_000
/** The part of a user's name that the log shows. */
const LOGGED_NAME_MAX = 100

export interface SaslLoginOptions {
  readonly requests: Pick<RequestDispatcher, 'handle' | 'refuse'>
  readonly mechanisms: ReadonlyMap<string, SaslMechanism>
  /** How long a session with this mechanism may last. Not positive: for ever. */
  readonly sessionMsMax: (mechanism: string) => number
  /** A refusal is sent after this time, so that passwords cannot be tried quickly. */
  readonly refusalDelayMs: number
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Pick<Logger, 'warn'>
  /** The first login is complete: from now on the client may send requests of the usual size. */
  readonly loggedIn: () => void
  /** The connection closes after the replies to the requests so far. */
  readonly refused: () => void
}

interface Exchange {
  readonly mechanism: string
  readonly steps: SaslExchange
  readonly hasHeaders: boolean
  /** The log has a line about it. */
  isRefusalLogged: boolean
}

/** What a login has led to. */
interface Session {
  readonly mechanism: string
  readonly principal: string
  /** Monotonic. Infinite if the session does not end. */
  readonly endMs: number
}

export class SaslLogin {
  readonly #options: SaslLoginOptions
  #beganMs = Number.POSITIVE_INFINITY
  /** The login that is under way. */
  #exchange: Exchange | null = null
  #session: Session | null = null
  #beganAgainMs = Number.NEGATIVE_INFINITY

  constructor(options: SaslLoginOptions) {
    this.#options = options
  }

  /** The client's time begins: the broker handles requests from now on. */
  begin(): void {
    this.#beganMs = this.#options.clock.monotonicMs()
  }

  /** Whether the client has not logged in yet. */
  get isOpen(): boolean {
    return this.#session === null
  }

  isLate(nowMs: number): boolean {
    return this.isOpen && nowMs - this.#beganMs > LOGIN_MS_MAX
  }

  /**
   * Takes each request of the connection. Before the login: ApiVersions, SaslHandshake, then SaslAuthenticate with the steps of the
   * mechanism. After it: all others, and a new login before the session ends. Throws where Kafka closes the connection without a reply;
   * the message says why.
   */
  handle(client: ClientIdentity, frame: Frame, receivedMs: number): Dispatched {
    const exchange = this.#exchange
    if (exchange === null && this.#session !== null) return this.#serve(this.#session, client, frame, receivedMs)
    if (exchange?.hasHeaders === false) return this.#bareToken(client, exchange, frame)
    const reader = new Reader(frame.buffer, frame.start, frame.end)
    const key = reader.int16()
    reader.at = frame.start
    if (exchange !== null && key === SaslAuthenticate.key) return this.#authenticate(client, exchange, reader)
    if (exchange !== null) return this.#interrupted(client, exchange, frame)
    if (key === ApiVersions.key) {
      // Only this request reaches the dispatcher before the login. It counts in no quota.
      client.isLoggingIn = true
      return this.#options.requests.handle(client, frame, receivedMs)
    }
    if (key === SaslHandshake.key) return this.#handshake(client, reader)
    throw new Error(`it has sent a request with API key ${key} before its login`)
  }

  #handshake({ address, listener }: ClientIdentity, reader: Reader): Dispatched {
    const { header, request } = read(SaslHandshake, reader)
    const { mechanisms } = this.#options
    const names = [...mechanisms.keys()]
    const mechanism = mechanisms.get(request.mechanism)
    if (mechanism === undefined) {
      const asked = JSON.stringify(request.mechanism.slice(0, LOGGED_NAME_MAX))
      const what = `it asks for ${asked}, but there is ${names.join(', ')}`
      this.#options.logger.warn(`Refused the login of a client at ${address}: ${what}`, { listener })
      const reply = { errorCode: errorCode('UNSUPPORTED_SASL_MECHANISM'), mechanisms: names }
      return this.#refuse(encoded(SaslHandshake, header, reply))
    }
    this.#exchange = {
      mechanism: mechanism.name,
      steps: mechanism.begin(),
      hasHeaders: header.apiVersion > 0,
      isRefusalLogged: false,
    }
    return encoded(SaslHandshake, header, { errorCode: 0, mechanisms: names })
  }

  #authenticate(client: ClientIdentity, exchange: Exchange, reader: Reader): Dispatched {
    const { header, request } = read(SaslAuthenticate, reader)
    this.#checkMechanism(exchange)
    try {
      const { answer: authBytes, sessionLifetimeMs } = this.#next(client, exchange, request.authBytes)
      return encoded(SaslAuthenticate, header, { errorCode: 0, errorMessage: '', authBytes, sessionLifetimeMs })
    } catch (error) {
      this.#log(client, exchange, error)
      const { message: errorMessage } = error as LoginError
      const reply = { errorCode: errorCode('SASL_AUTHENTICATION_FAILED'), errorMessage, authBytes: Buffer.alloc(0) }
      return this.#refuse(encoded(SaslAuthenticate, header, reply))
    }
  }

  #bareToken(client: ClientIdentity, exchange: Exchange, { buffer, start, end }: Frame): Dispatched {
    this.#checkMechanism(exchange)
    try {
      const { answer } = this.#next(client, exchange, buffer.subarray(start, end))
      const size = Buffer.alloc(4)
      size.writeInt32BE(answer.length)
      return { reply: { parts: [size, answer], release: null } }
    } catch (error) {
      this.#log(client, exchange, error)
      return this.#refuse({ reply: null })
    }
  }

  /** As in Kafka, the handshake succeeds if a client logs in again with another mechanism, and then it is cut off. */
  #checkMechanism({ mechanism }: Exchange): void {
    const before = this.#session?.mechanism ?? mechanism
    if (mechanism !== before)
      throw new Error(`it has logged in with ${before}, and wants to do so again with ${mechanism}`)
  }

  /** Throws LoginError. */
  #next(client: ClientIdentity, exchange: Exchange, token: Buffer): { answer: Buffer; sessionLifetimeMs: number } {
    const { answer, user, endMs, isTokenAuthenticated = false, refusal } = exchange.steps.next(token)
    if (refusal !== undefined) this.#log(client, exchange, refusal)
    if (user === null) return { answer, sessionLifetimeMs: 0 }
    const principal = `User:${user}`
    const before = this.#session
    if (before !== null && before.principal !== principal) {
      const names = [before.principal, principal].map((name) => name.replace(':', '.'))
      throw new LoginError(`Cannot change principals during re-authentication from ${names.join(': ')}`, user)
    }
    const lifetimeMs = this.#lifetimeMs(exchange.mechanism, endMs)
    this.#session = {
      mechanism: exchange.mechanism,
      principal,
      endMs: this.#options.clock.monotonicMs() + (lifetimeMs ?? Number.POSITIVE_INFINITY),
    }
    this.#exchange = null
    client.principal = principal
    client.isTokenAuthenticated = isTokenAuthenticated
    client.isLoggingIn = false
    if (before === null) this.#options.loggedIn()
    return { answer, sessionLifetimeMs: lifetimeMs ?? 0 }
  }

  /** Null if the session does not end. */
  #lifetimeMs(mechanism: string, credentialEndMs: number | undefined): number | null {
    const { clock, sessionMsMax } = this.#options
    const mostMs = sessionMsMax(mechanism)
    const limits = mostMs > 0 ? [mostMs] : []
    if (credentialEndMs !== undefined) limits.push(Math.max(0, credentialEndMs - clock.wallMs()))
    return limits.length === 0 ? null : Math.min(...limits)
  }

  /** A request after the login. */
  #serve(session: Session, client: ClientIdentity, frame: Frame, receivedMs: number): Dispatched {
    if (session.endMs !== Number.POSITIVE_INFINITY) {
      const reader = new Reader(frame.buffer, frame.start, frame.end)
      const isAgain = reader.int16() === SaslHandshake.key && receivedMs - this.#beganAgainMs >= AGAIN_MS_MIN
      reader.at = frame.start
      if (isAgain) {
        this.#beganAgainMs = receivedMs
        return this.#handshake(client, reader)
      }
      // A broker has proven more than a password (cluster/commands/introduction.ts).
      const isOver = receivedMs > session.endMs && !client.isBroker
      if (isOver) throw new Error('its session has ended, and it has not logged in again')
    }
    return this.#options.requests.handle(client, frame, receivedMs)
  }

  #interrupted({ address, listener }: ClientIdentity, exchange: Exchange, frame: Frame): Dispatched {
    const error = new ProtocolError(
      'ILLEGAL_SASL_STATE',
      'The client has begun to log in, and must complete the login first',
    )
    const refusal = this.#options.requests.refuse(frame, error)
    // kafkajs goes on so after a refused token.
    if (!exchange.isRefusalLogged) {
      const what = `it has sent a request with API key ${frame.buffer.readInt16BE(frame.start)} during its login`
      this.#options.logger.warn(`Closing the connection of ${address}: ${what}`, { listener })
    }
    return this.#refuse(refusal)
  }

  #log({ address, listener }: ClientIdentity, exchange: Exchange, error: unknown): void {
    if (!(error instanceof LoginError)) throw error
    if (exchange.isRefusalLogged) return
    exchange.isRefusalLogged = true
    const { mechanism } = exchange
    const name = error.user === null ? 'a client' : `user ${JSON.stringify(error.user.slice(0, LOGGED_NAME_MAX))}`
    const why = error.reason === null ? '' : `: ${error.reason}`
    this.#options.logger.warn(`Refused the login of ${name} at ${address}${why}`, { listener, mechanism })
  }

  /** The connection takes no further request, sends the refusal later, and then closes. */
  #refuse({ reply }: Dispatched): Dispatched {
    const { timers, refusalDelayMs, refused } = this.#options
    refused()
    return { reply: timers.sleep(refusalDelayMs).then(() => reply) }
  }
}

function read<A extends AnyApi>(api: A, reader: Reader): { header: RequestHeader; request: RequestOf<A> } {
  const header = readRequestHeader(reader, () => api.flexible)
  const [first, last] = api.versions
  if (header.apiVersion < first || header.apiVersion > last) {
    throw new Error(`${api.name} version ${header.apiVersion} is not served, only ${first} to ${last}`)
  }
  return { header, request: api.request.at(header.apiVersion).read(reader) as RequestOf<A> }
}

function encoded<A extends AnyApi>(api: A, header: RequestHeader, value: ResponseInputOf<A>): Dispatched {
  return { reply: { parts: encodeResponse(api, header.apiVersion, header.correlationId, value), release: null } }
}
