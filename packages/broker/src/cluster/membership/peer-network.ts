/**
 * The network for inter-broker connections. A connection uses TLS and SASL if the peer has registered its listener with
 * them.
 *
 * A broker with an authorizer treats every connection as a client connection until the other side has proved that it is
 * a broker of the cluster (`commands/introduction.ts`). Each new connection to such a broker therefore begins with this
 * proof. No proof is sent to a non-SASL listener of a broker without an authorizer, because earlier versions do not
 * support it.
 */

import { type Deferred, deferred, type Random } from '@ottla/base'
import type { Gssapi, KerberosClient } from '@ottla/base/gssapi'
import type { Logger } from '@ottla/base/logging'
import {
  type Connection,
  type ConnectOptions,
  type Listening,
  type ListenOptions,
  type Network,
  NetworkError,
} from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import type { BrokerCredentials } from '@ottla/config'
import { type BrokerListener, type BrokerRegistration, controlsAccess, type MetadataImage } from '@ottla/metadata'
import {
  type AnyApi,
  decodeResponse,
  encodeRequest,
  errorName,
  type RequestInputOf,
  type ResponseOf,
} from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { ScramClient, ScramError } from '@ottla/protocol/sasl'
import { introduction } from '../commands/introduction.ts'
import { isAuditing } from '../controller/audit-topic.ts'
import type { PeerFailures } from './peer-failures.ts'

/** The backoff after failed authentication, in ms. */
export const AUTH_BACKOFF_MS = 1_000

const NONCE_BYTES = 18

const SIZE_BYTES = 4
/** The size limit for handshake responses, which contain only a few short strings. */
const OPENING_REPLY_BYTES_MAX = 4096

export interface PeerNetworkOptions {
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly logger: Pick<Logger, 'error'>
  readonly image: () => MetadataImage
  readonly brokerId: () => number
  /** This broker's client TLS settings for a peer's listener, or null if it has none. */
  readonly tls: (listener: string) => ClientTls | null
  /** This broker's credentials for a peer's SASL listener. */
  readonly login: (listener: string) => BrokerCredentials | { readonly problem: string }
  readonly openGssapi: () => Promise<Gssapi>
  readonly failures: Pick<PeerFailures, 'connected' | 'failed'>
}

interface Peer {
  readonly broker: BrokerRegistration
  readonly listener: BrokerListener
}

export class PeerNetwork implements Network, AsyncDisposable {
  readonly #options: PeerNetworkOptions
  /** The last authentication failure, keyed by the peer's broker id. */
  readonly #authFailures = new Map<number, { readonly error: CredentialsRejected; readonly atMs: number }>()
  /** Holds the Kerberos tickets for the peers. Null until one is needed. */
  #kerberos: Promise<KerberosClient> | null = null
  #isDisposed = false

  constructor(options: PeerNetworkOptions) {
    this.#options = options
  }

  listen(options: ListenOptions): Promise<Listening> {
    return this.#options.network.listen(options)
  }

  /** Rejects with NetworkError if the connection fails, or if the peer rejects this broker. */
  async connect(options: ConnectOptions): Promise<Connection> {
    const peer = this.#peerAt(options)
    if (peer === null) return await this.#options.network.connect(options)
    const { failures } = this.#options
    try {
      const connection = await this.#connectTo(peer, options)
      failures.connected(peer.broker)
      return connection
    } catch (error) {
      if (options.signal?.aborted !== true) failures.failed(peer.broker, error)
      throw error
    }
  }

  async #connectTo(peer: Peer, options: ConnectOptions): Promise<Connection> {
    const credentials = this.#credentialsFor(peer)
    const connection = await this.#options.network.connect({ ...options, ...this.#tlsFor(peer), hasPriority: true })
    const proof = this.#proofFor(peer)
    if (credentials === null && proof === null) return connection
    const { timers, brokerId } = this.#options
    try {
      using requests = new OpeningRequests(connection, { ...options, timers, clientId: `broker-${brokerId()}` })
      if (credentials !== null) await requests.unlessFailed(this.#logIn(requests, peer, credentials))
      if (proof !== null) await introduce(requests, proof)
      return connection
    } catch (error) {
      connection.destroy()
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    const kerberos = await this.#kerberos
    kerberos?.[Symbol.dispose]()
  }

  /**
   * Returns the broker that most recently registered this address, because a dead broker may still be registered with
   * the same address.
   */
  #peerAt({ host, port }: ConnectOptions): Peer | null {
    let peer: Peer | null = null
    for (const broker of this.#options.image().brokers.values()) {
      const listener = broker.listeners.find((one) => one.host === host && one.port === port)
      if (listener !== undefined && (peer === null || broker.epoch > peer.broker.epoch)) peer = { broker, listener }
    }
    return peer
  }

  #tlsFor(peer: Peer): Pick<ConnectOptions, 'tls'> {
    if (!peer.listener.securityProtocol.endsWith('SSL')) return {}
    const tls = this.#options.tls(peer.listener.name)
    if (tls !== null) return { tls }
    const why = `Broker ${peer.broker.id} requires TLS on its inter-broker listener, but this broker has no certificate for that listener`
    throw new NetworkError(`${why}: see inter.broker.listener.name`, 'EACCES')
  }

  #credentialsFor({ broker: { id }, listener: { name, securityProtocol } }: Peer): BrokerCredentials | null {
    if (!securityProtocol.startsWith('SASL')) return null
    const lastFailure = this.#authFailures.get(id)
    if (lastFailure !== undefined && this.#options.clock.monotonicMs() < lastFailure.atMs + AUTH_BACKOFF_MS)
      throw lastFailure.error
    const credentials = this.#options.login(name)
    if (!('problem' in credentials)) return credentials
    throw new NetworkError(
      `Broker ${id} requires inter-broker SASL authentication, but this broker has no credentials: ${credentials.problem}`,
      'EACCES',
    )
  }

  /**
   * Authenticates with the peer. Backs off after a failure, because callers retry immediately, and the peer would log
   * each failure.
   */
  async #logIn(requests: OpeningRequests, { broker: { id }, listener }: Peer, login: BrokerCredentials): Promise<void> {
    const { clock, random, logger } = this.#options
    try {
      const send = await handshake(requests, login)
      if (login.mechanism === 'GSSAPI') await this.#presentTicket(login, { requests, host: listener.host, send })
      else await presentPassword(login, { requests, random, send })
      this.#authFailures.delete(id)
    } catch (error) {
      if (!(error instanceof CredentialsRejected) || this.#isDisposed) throw error
      if (!this.#authFailures.has(id))
        logger.error(error.message, { event: 'broker.peer-authentication-failed', brokerId: id })
      this.#authFailures.set(id, { error, atMs: clock.monotonicMs() })
      throw error
    }
  }

  async #presentTicket(
    login: Extract<BrokerCredentials, { mechanism: 'GSSAPI' }>,
    { requests, host, send }: { requests: OpeningRequests; host: string; send: SendToken },
  ): Promise<void> {
    const { GssapiError, KerberosClient } = await import('@ottla/base/gssapi')
    const { openGssapi, clock, timers } = this.#options
    this.#kerberos ??= openGssapi().then((gssapi) => new KerberosClient({ gssapi, clock, timers }))
    const isRejection = (error: unknown): boolean => error instanceof CredentialsRejected
    try {
      await (await this.#kerberos).authenticate(login, { host, send, isRejection })
    } catch (error) {
      if (!(error instanceof GssapiError)) throw error
      throw rejected(requests, `cannot authenticate as "${login.principal}": ${error.message}`)
    }
  }

  #proofFor({ broker: { id }, listener }: Peer): Buffer | null {
    const image = this.#options.image()
    // A peer with a SASL listener is always recent enough to support the cluster membership handshake.
    const from = this.#options.brokerId()
    const isRequired = controlsAccess(image, id) || listener.securityProtocol.startsWith('SASL')
    // The audit trail must tell brokers from clients even without an authorizer: only brokers may write its topic.
    if (!isRequired && !isAuditing(image, id) && !isAuditing(image, from)) return null
    return introduction(image, { from, to: id })
  }
}

async function introduce(requests: OpeningRequests, proof: Buffer): Promise<void> {
  const nothing = Buffer.alloc(0)
  const request = { requestData: nothing, requestPrincipal: proof, clientHostAddress: nothing }
  const { errorCode } = await requests.send(Envelope, 0, request)
  if (errorCode !== 0) throw requests.rejection(errorName(errorCode))
}

/** The peer or the KDC has not accepted the credentials, so an immediate retry would fail in the same way. */
class CredentialsRejected extends NetworkError {}

function rejected(requests: OpeningRequests, why: string): CredentialsRejected {
  const { message, code } = requests.rejection(why)
  return new CredentialsRejected(message, code)
}

/**
 * Sends a SASL token, and resolves with the reply. Rejects with CredentialsRejected, or with NetworkError if there is
 * no response.
 */
type SendToken = (token: Uint8Array) => Promise<Buffer>

/** Selects the mechanism on a peer's SASL listener. Rejects like SendToken. */
async function handshake(requests: OpeningRequests, login: BrokerCredentials): Promise<SendToken> {
  const { mechanism } = login
  const { errorCode, mechanisms } = await requests.send(SaslHandshake, 1, { mechanism })
  if (errorCode !== 0) {
    const accepted = mechanisms.length === 0 ? errorName(errorCode) : `it accepts ${mechanisms.join(', ')}`
    throw rejected(requests, `it does not support the SASL mechanism ${mechanism} (${accepted})`)
  }
  const user = login.mechanism === 'GSSAPI' ? login.principal : login.username
  return async (token) => {
    const response = await requests.send(SaslAuthenticate, 1, { authBytes: Buffer.from(token) })
    if (response.errorCode === 0) return response.authBytes
    const why = response.errorMessage ?? errorName(response.errorCode)
    throw rejected(requests, `authentication of "${user}" failed: ${why}`)
  }
}

async function presentPassword(
  { mechanism, username, password }: Exclude<BrokerCredentials, { mechanism: 'GSSAPI' }>,
  { requests, random, send }: { requests: OpeningRequests; random: Random; send: SendToken },
): Promise<void> {
  const exchange = async (text: string): Promise<string> => (await send(Buffer.from(text))).toString()
  if (mechanism === 'PLAIN') {
    await exchange(`\0${username}\0${password}`)
    return
  }
  const scram = new ScramClient(mechanism, {
    username,
    password,
    nonce: random.bytes(NONCE_BYTES).toString('base64url'),
  })
  try {
    scram.verify(await exchange(scram.final(await exchange(scram.first()))))
  } catch (error) {
    if (!(error instanceof ScramError)) throw error
    throw rejected(requests, error.message)
  }
}

interface OpeningRequestsOptions extends Pick<ConnectOptions, 'host' | 'port' | 'timeoutMs' | 'signal'> {
  readonly clientId: string
  readonly timers: Timers
}

/**
 * The handshake requests of an inter-broker connection, sent before the connection is handed to its user. They run one
 * at a time, under one overall timeout. They need no version negotiation, because the caller knows what the peer
 * supports.
 */
class OpeningRequests implements Disposable {
  readonly #connection: Connection
  readonly #options: OpeningRequestsOptions
  readonly #timer: Timer
  readonly #abort = (): void => this.#fail('the connection is no longer needed')
  #received = Buffer.alloc(0)
  #reply: Deferred<Buffer> | null = null
  #failure: NetworkError | null = null
  readonly #failed = deferred<NetworkError>()

  constructor(connection: Connection, options: OpeningRequestsOptions) {
    this.#connection = connection
    this.#options = options
    this.#timer = options.timers.after(options.timeoutMs, () => this.#fail('the request timed out'))
    options.signal?.addEventListener('abort', this.#abort, { once: true })
    connection.handlers = {
      onData: (bytes) => this.#take(bytes),
      onClose: () => this.#fail('the connection was closed by the remote broker'),
    }
  }

  /** Creates the error that `connect` rejects with. */
  rejection(reason: string): NetworkError {
    const { host, port } = this.#options
    return new NetworkError(`Authentication with broker ${host}:${port} failed: ${reason}`, 'EACCES')
  }

  /** Settles like `work`, or rejects as soon as the connection fails, because `work` may be waiting for a KDC. */
  async unlessFailed(work: Promise<void>): Promise<void> {
    const failure = await Promise.race([work, this.#failed.promise])
    if (failure !== undefined) throw failure
  }

  /** Sends a request and returns its response. Rejects with NetworkError. */
  async send<A extends AnyApi>(api: A, version: number, request: RequestInputOf<A>): Promise<ResponseOf<A>> {
    if (this.#failure !== null) throw this.#failure
    this.#reply = deferred()
    const header = { correlationId: 0, clientId: this.#options.clientId }
    this.#connection.write(encodeRequest(api, version, header, request))
    return decodeResponse(api, version, await this.#reply.promise)
  }

  /** Does not close the connection, because the caller takes it over and installs its own handlers. */
  [Symbol.dispose](): void {
    this.#timer.cancel()
    this.#options.signal?.removeEventListener('abort', this.#abort)
  }

  #take(bytes: Buffer): void {
    this.#received = Buffer.concat([this.#received, bytes])
    if (this.#received.length < SIZE_BYTES) return
    const end = SIZE_BYTES + this.#received.readUInt32BE(0)
    if (end > OPENING_REPLY_BYTES_MAX || this.#received.length > OPENING_REPLY_BYTES_MAX)
      return this.#fail('the response is too large')
    if (this.#received.length < end) return
    this.#reply?.resolve(this.#received.subarray(SIZE_BYTES, end))
    this.#received = Buffer.alloc(0)
  }

  #fail(reason: string): void {
    this.#failure ??= this.rejection(reason)
    this.#reply?.reject(this.#failure)
    this.#failed.resolve(this.#failure)
  }
}
