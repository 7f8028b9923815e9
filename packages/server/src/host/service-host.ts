/**
 * The console of `ottla start`: pages in the browser for the whole cluster, at the listeners for clients and at the address of `--http`.
 * Without `--http` it also has a port that only this machine can reach. The code of the console is loaded, in a thread of its own, with the first request for it. So a
 * broker that nobody looks at starts as fast and is as small as without it.
 */
import type { HttpAnswer, HttpRequest } from '@ottla/base/network/http-server.ts'
import { type Connection, NetworkError } from '@ottla/base/network/network.ts'
import { NodeNetwork } from '@ottla/base/network/node-network.ts'
import type { Broker } from '@ottla/broker/broker.ts'
import { BrowserConnections } from '@ottla/broker/network/browser-connections.ts'
import { configFor, type StartOptions } from '@ottla/broker/start-options.ts'
import type { ConsoleSettings } from '@ottla/service/service-config.ts'
import type { ConsoleThread } from './service-thread.ts'
import type { Caller } from './thread-messages.ts'
import type { BrokerTraffic } from '../supervisor/ipc-messages.ts'
import type { ConsoleSources, ServingAddresses } from './broker-access.ts'
import { consoleUrl, lacksPasswords, listenerForUsers } from './client-listeners.ts'

const LOOPBACK = '127.0.0.1'
const THIS_MACHINE = [LOOPBACK, '::1']
/** The console of a broker on port 9092 is on port 8092, so that it keeps its address. */
const BELOW_CLIENT_PORT = 1_000
const LOWEST_PORT = 1_024

interface ServingBrokers extends ServingAddresses {
  readonly traffic: () => Promise<BrokerTraffic>
  /** Of a broker of this process. Missing if it has none: then the console has callers on this machine only. */
  readonly signPrincipal?: Broker['signPrincipal']
}

interface Opened {
  readonly sources: ConsoleSources
  readonly start: (settings: ConsoleSettings) => ConsoleThread
}

const text = (status: number, body: string): HttpAnswer => ({ status, contentType: 'text/plain', body })

/** A listener answers only while its broker serves. */
const PAGES_OF_OPERATORS: ReadonlyMap<string, HttpAnswer> = new Map([
  ['/live', text(200, 'live\n')],
  ['/ready', text(200, 'ready\n')],
  ['/metrics', text(404, 'Start the broker with --http HOST:PORT: /metrics is there\n')],
])

const NOT_SERVING: HttpAnswer = {
  status: 503,
  // As all errors of the console.
  contentType: 'application/json',
  headers: { 'retry-after': '1' },
  body: '{"message":"The broker is starting or stopping"}\n',
}

export class ProcessConsole implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack()
  readonly #options: StartOptions
  #brokers: ServingBrokers | null = null
  #opened: Promise<Opened> | null = null
  #thread: { readonly settings: ConsoleSettings; readonly thread: ConsoleThread } | null = null

  constructor(options: StartOptions) {
    this.#options = options
  }

  /** The same options, with the console at the listeners for clients, and at the HTTP address if there is one. */
  added(options: StartOptions): StartOptions {
    const http = options.http && { ...options.http, console: this.answer }
    return { ...options, browsers: this.answerAt, ...(http && { http }) }
  }

  /** For the HTTP endpoint of a broker. */
  readonly answer = (request: HttpRequest): Promise<HttpAnswer> => this.#answer(request)

  /** For the listener with this name. */
  readonly answerAt = async (request: HttpRequest, listener: string): Promise<HttpAnswer> => {
    return PAGES_OF_OPERATORS.get(request.url) ?? (await this.#answer(request, listener))
  }

  async #answer(request: HttpRequest, listener?: string): Promise<HttpAnswer> {
    if (this.#brokers === null) return NOT_SERVING
    try {
      this.#opened ??= this.#open(this.#brokers)
      const opened = await this.#opened.catch((error) => this.#notOpened(error))
      if (this.#brokers === null) return NOT_SERVING
      const answer = await this.#threadOf(opened).answer(request, listener)
      if (answer.status === 500) this.#tellMistake(request, answer)
      return answer
    } catch (error) {
      if (!request.gone.aborted) this.#options.ports?.logger?.error('The console cannot answer', { error })
      throw error
    }
  }

  #tellMistake({ method, url }: HttpRequest, { body: answer }: HttpAnswer): void {
    const what = 'The console has made a mistake, and the caller was told: if this repeats, please report this error'
    this.#options.ports?.logger?.error(what, { request: `${method} ${url.split('?', 1)[0]}`, answer })
  }

  /** The next request tries again. */
  #notOpened(error: unknown): never {
    this.#opened = null
    throw error
  }

  /** After a change of the certificates a new thread begins. The old one completes its answers, and ends when nobody asks it. */
  #threadOf({ sources, start }: Opened): ConsoleThread {
    const { settings } = sources
    if (this.#thread?.settings !== settings) this.#thread = { settings, thread: this.#stack.use(start(settings)) }
    return this.#thread.thread
  }

  /** Called when the brokers serve. */
  serve(brokers: ServingBrokers): void {
    this.#brokers = brokers
  }

  /** Tells the log where the console is, and opens its old port. Of several processes with a console only one does this. */
  async announce(): Promise<void> {
    const { port, bootstrap } = this.#brokers!
    const clientPort = port ?? Number(/:(\d+)(?:,|$)/.exec(bootstrap)![1])
    const below = this.#options.http === undefined ? await this.#listenBelow(clientPort) : null
    const { config } = configFor(this.#options)
    const url = consoleUrl(this.#options, clientPort)
    const place = url === null ? onlyHere(below) : `The console for the browser is at ${url}`
    const isClosed = lacksPasswords(config, listenerForUsers(config))
    this.#options.ports?.logger?.info(isClosed ? CLOSED : place)
  }

  /** Returns the address; null if there is none. Links and programs may still have it. If another program uses it, nothing is missing. */
  async #listenBelow(clientPort: number): Promise<string | null> {
    const port = clientPort - BELOW_CLIENT_PORT
    if (this.#options.port === 0 || port < LOWEST_PORT) return null
    const browsers = this.#stack.use(new BrowserConnections(this.answer))
    const accept = (socket: Connection): void => browsers.take({ socket, begin: null, principal: null })
    try {
      const listening = await new NodeNetwork().listen({ host: LOOPBACK, port, accept })
      this.#stack.defer(() => listening.stop())
      return `http://${LOOPBACK}:${port}`
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error
      return null
    }
  }

  async #open(brokers: ServingBrokers): Promise<Opened> {
    const [{ ConsoleThread }, { ConsoleSources }, { nodeBackgroundThreads: threads }, { systemTimers: timers }] =
      await Promise.all([
        import('./service-thread.ts'),
        import('./broker-access.ts'),
        import('@ottla/base/threads/node-background-thread.ts'),
        import('@ottla/base/time/node-timers.ts'),
      ])
    const sources = this.#stack.use(await ConsoleSources.open(this.#options, brokers))
    const { traffic, signPrincipal = () => null } = brokers
    const callerOf = ({ remoteAddress: address, principal }: HttpRequest): Caller | null => {
      // Another client on this machine has the same address as the console.
      if (principal === null && THIS_MACHINE.includes(address)) return null
      const told = signPrincipal({ address, principal })
      return told && { address, principal, told }
    }
    const logger = { warn: (message: string) => this.#options.ports?.logger?.warn(message) }
    const parts = { threads, timers, traffic, callerOf, logger }
    return { sources, start: (settings) => new ConsoleThread({ ...parts, settings }) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#brokers = null
    await this.#stack.disposeAsync()
  }
}

const CLOSED =
  'The console for the browser lets nobody in, as it has no login for OAUTHBEARER: add SCRAM-SHA-512 to sasl.enabled.mechanisms'

function onlyHere(url: string | null): string {
  const place = url === null ? 'serves' : `is at ${url}, for`
  return `The console for the browser ${place} this machine only: set console.token to serve others`
}
