/**
 * A connection to one etcd member, for unary and streaming calls. @grpc/grpc-js is loaded lazily, on the first
 * connection. `etcd-channel.ts` handles retries and member selection.
 */
// biome-ignore-all lint/style/noRestrictedImports: A metadata store is itself an I/O adapter.
import { isIP } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type { ChannelCredentials, Client, Metadata } from '@grpc/grpc-js'
import { deferred } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import { CONNECT_ATTEMPT_MS_MAX, ConnectAttempts } from './connect-attempts.ts'
import { EtcdError, GRPC_CODE } from './etcd-errors.ts'
import { STATUS } from './etcd-messages.ts'
import type { Method } from './grpc-schema.ts'
import { PemFiles, type TlsFiles } from './pem-files.ts'

type Grpc = typeof import('@grpc/grpc-js')

export interface ConnectionOptions {
  /** The member's address, as HOST:PORT. */
  readonly address: string
  readonly tls: TlsFiles | null
  readonly clock: Clock
  readonly timers: Timers
}

export interface CallOptions {
  readonly timeoutMs: number
  readonly token: string | null
  readonly signal?: AbortSignal | undefined
}

/**
 * A stream of messages from a member. Reading throws when the member or the network ends the stream, but not after
 * `cancel`.
 */
export interface EtcdStream<Message> extends AsyncIterable<Message> {
  cancel(): void
}

/**
 * The maximum gRPC message size, which must be enough for a page of maximum-size documents. No memory is reserved for
 * it.
 */
const MESSAGE_BYTES_MAX = 1024 * 1024 * 1024

/**
 * The timeout of the probe call that diagnoses a connection failure. It is short, because gRPC reports a failed
 * connection immediately, and a pending connection should not be awaited a second time.
 */
const REASON_MS_MAX = 50

/** Extracts the reason, without its timestamp, from gRPC's error message for a failed connection. */
const LAST_ERROR = /Last error: (?:Error: )?(.+?) ?(?:\(\d{4}-[\w:.-]+\))?(?:\. Resolution note|$)/
/** Node's message for a socket that was aborted by its signal. */
const ABORTED = 'The operation was aborted'
const NAME_OF_ADDRESSES = 'ip-address.invalid'

const CHANNEL_OPTIONS = {
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  // etcd closes a connection that sends keepalive pings more often than every five seconds.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // A member may restart with a different address, and gRPC's default of 30 s between DNS lookups is longer than a
  // broker's session timeout.
  'grpc.dns_min_time_between_resolutions_ms': 1_000,
  // The connections are not shared with other gRPC clients, and use no proxy.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
  'grpc.service_config_disable_resolution': 1,
}

export async function openConnection(options: ConnectionOptions): Promise<EtcdConnection> {
  return new EtcdConnection(options, await import('@grpc/grpc-js'))
}

export class EtcdConnection {
  /** http://HOST:PORT, for error messages. */
  readonly endpoint: string
  readonly #grpc: Grpc
  readonly #client: Client
  readonly #clock: Clock
  readonly #attempts: ConnectAttempts

  constructor({ address, tls, clock, timers }: ConnectionOptions, grpc: Grpc) {
    this.endpoint = `${tls === null ? 'http' : 'https'}://${address}`
    this.#grpc = grpc
    this.#clock = clock
    const { credentials, options } = tls === null ? insecure(grpc) : secure(grpc, address, tls)
    const isConnected = () => this.#client.getChannel().getConnectivityState(false) === grpc.connectivityState.READY
    this.#attempts = new ConnectAttempts(timers, isConnected)
    const limited = this.#attempts.targetOf(address, grpc.experimental)
    this.#client = new grpc.Client(limited.target, credentials, { ...CHANNEL_OPTIONS, ...options, ...limited.options })
  }

  /** Resolves when the connection is established. Rejects with EtcdError. */
  async ready(timeoutMs: number): Promise<void> {
    const done = deferred<Error | undefined>()
    this.#client.waitForReady(this.#deadline(timeoutMs), done.resolve)
    if ((await done.promise) === undefined) return
    throw this.#error({ code: GRPC_CODE.unavailable, details: await this.#whyNotReady() })
  }

  /**
   * Determines why the connection failed by making an RPC, because gRPC reports the cause only in an RPC's status. The
   * RPC is harmless if it succeeds.
   */
  async #whyNotReady(): Promise<string> {
    try {
      await this.call(STATUS, {}, { timeoutMs: REASON_MS_MAX, token: null })
    } catch (error) {
      if (error instanceof EtcdError && error.code === GRPC_CODE.unavailable) {
        const details = error.details.replace(/\s+/g, ' ')
        if (details.includes(ABORTED)) return `no connection (no response within ${CONNECT_ATTEMPT_MS_MAX} ms)`
        return `no connection (${LAST_ERROR.exec(details)?.[1] ?? details})`
      }
    }
    return 'no connection'
  }

  /** Makes a unary call. Rejects with EtcdError, or with the signal's reason. */
  async call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    { timeoutMs, token, signal }: CallOptions,
  ): Promise<Response> {
    signal?.throwIfAborted()
    const done = deferred<Response>()
    const call = this.#client.makeUnaryRequest(
      method.path,
      method.encode,
      method.decode,
      request,
      this.#metadata(token),
      { deadline: this.#deadline(timeoutMs) },
      (error, response) => (error === null ? done.resolve(response!) : done.reject(this.#error(error))),
    )
    const abort = () => {
      done.reject(signal?.reason)
      call.cancel()
    }
    signal?.addEventListener('abort', abort, { once: true })
    return done.promise.finally(() => signal?.removeEventListener('abort', abort))
  }

  /** Sends one message and leaves the stream open for responses. */
  stream<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    { token, timeoutMs }: { token: string | null; timeoutMs?: number },
  ): EtcdStream<Response> {
    const metadata = this.#metadata(token)
    // With this header, an etcd member that has lost its leader closes the stream. Without the header, the stream would
    // silently stall.
    metadata.set('hasleader', 'true')
    const duplex = this.#client.makeBidiStreamRequest(
      method.path,
      method.encode,
      method.decode,
      metadata,
      timeoutMs === undefined ? {} : { deadline: this.#deadline(timeoutMs) },
    )
    // The stream's reader receives the error. This listener is needed because an error after the last read would
    // otherwise crash the process.
    duplex.on('error', () => {})
    duplex.write(request)
    const read = () => this.#read(duplex)
    return { [Symbol.asyncIterator]: () => read()[Symbol.asyncIterator](), cancel: () => duplex.cancel() }
  }

  close(): void {
    this.#attempts.close()
    this.#client.close()
  }

  async *#read<Message>(messages: AsyncIterable<Message>): AsyncIterable<Message> {
    try {
      yield* messages
    } catch (error) {
      throw this.#error(error as { code?: number; details?: string })
    }
    throw this.#error({ code: GRPC_CODE.unavailable, details: 'the stream ended' })
  }

  #metadata(token: string | null): Metadata {
    const metadata = new this.#grpc.Metadata()
    if (token !== null) metadata.set('token', token)
    return metadata
  }

  /**
   * Returns a wall-clock deadline, as gRPC requires. gRPC converts it to a timer immediately, so later clock changes
   * have no effect.
   */
  #deadline(timeoutMs: number): number {
    return this.#clock.wallMs() + timeoutMs
  }

  #error({
    code = GRPC_CODE.internal,
    details = 'the connection broke',
  }: {
    code?: number
    details?: string
  }): EtcdError {
    return new EtcdError(this.endpoint, { code, details })
  }
}

interface Security {
  readonly credentials: ChannelCredentials
  readonly options: { readonly [name: string]: string }
}

function insecure({ credentials }: Grpc): Security {
  return { credentials: credentials.createInsecure(), options: {} }
}

/**
 * TLS sends no host name for a server that is reached by its IP address (RFC 6066). gRPC requires a server name, but
 * Node rejects an IP address as a server name. So gRPC is given a reserved name, and this function checks the
 * certificate against the address.
 */
function secure({ experimental }: Grpc, address: string, files: TlsFiles): Security {
  const pem = new PemFiles(files)
  const identity = files.cert === null ? null : pem
  const host = address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
  if (isIP(host) === 0) {
    return { credentials: experimental.createCertificateProviderChannelCredentials(pem, identity), options: {} }
  }
  const verify = { checkServerIdentity: (_name: string, shown: PeerCertificate) => checkServerIdentity(host, shown) }
  return {
    credentials: experimental.createCertificateProviderChannelCredentials(pem, identity, verify),
    options: { 'grpc.ssl_target_name_override': NAME_OF_ADDRESSES },
  }
}
