/**
 * Keeps one broker process (broker-main.ts) running until shutdown: when the process exits, a new process is started on
 * the same ports. An unresponsive process is killed (watchdog.ts). Also serves the broker's requests to the metadata
 * store.
 */

import { type Deferred, deferred, isInstallationReplaced } from '@ottla/base'
import type { ChildProcess, ChildProcesses } from '@ottla/base/child-processes'
import type { Logger } from '@ottla/base/logging'
import { type Clock, exponentialBackoffMs, pause, type Timers, withTimeout } from '@ottla/base/time'
import type { StartOptions } from '@ottla/broker/options'
import type { MetadataStore } from '@ottla/metadata'
import { type StoreReply, StoreServer } from '@ottla/metadata/shared'
import type { Traffic } from '@ottla/service/host'
import { BrokerProcessError, type Explanation } from '../start-errors.ts'
import type { HostPage } from './host-pages.ts'
import type { BrokerReady, FromBroker, HostRole, LogSettings, ToBroker } from './ipc-messages.ts'
import { PageRequests, sendPage } from './page-requests.ts'
import { Watchdog } from './watchdog.ts'

export interface SupervisedBrokerOptions {
  /** The name of the broker's directory, shown in logs, `ps` and `top`. */
  readonly name: string
  /** The broker's options as plain data, without `ports`. */
  readonly options: StartOptions
  /** The log settings of the broker's process. */
  readonly log: LogSettings
  readonly serviceNames: readonly string[]
  /** The number of brokers that share the memory of the container or machine. */
  readonly brokers: number
  /** Resolves when the broker may start. Its process is spawned immediately and waits for this promise. */
  readonly mayStart: Promise<void>
  /** The supervisor's metadata store, which outlives this broker. Null if the broker opens its own store. */
  readonly store: MetadataStore | null
  readonly children: ChildProcesses
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** Returns the traffic of all brokers, for this broker's services. */
  readonly countAll: () => Promise<Traffic>
  /** Present on a host with `brokers.per.host`. */
  readonly role?: HostRole | undefined
  /** Returns a page for the whole host, which the first broker serves. */
  readonly hostPage?: (path: string) => Promise<HostPage>
  /** Called when the broker finds its cluster on hold. */
  readonly onHold?: () => void
  /** Called when a restarted process has exited before its broker was ready. */
  readonly onFailedStart: (why: Explanation) => void
}

/** The shutdown timeout of a broker. When it expires, the process is killed, which loses no acknowledged record. */
export const STOP_MS_MAX = 60_000
/**
 * A broker that has run for this long is restarted immediately. A broker that exits sooner is restarted with
 * exponential backoff.
 */
const STEADY_MS = 10_000
const PAUSE_MS_MIN = 250
const PAUSE_MS_MAX = 10_000
/** A broker that does not report its traffic within this time is omitted from the total. */
const COUNT_MS_MAX = 1_000
/**
 * A broker that does not send a page within this time counts as unresponsive. It is half of Prometheus' default scrape
 * timeout.
 */
const PAGE_MS_MAX = 5_000
/** A new process would run the new version, whose messages to this process may differ. */
const REPLACED: Explanation = {
  text: 'Cannot start a broker process, because another version of Ottla was installed. Run "ottla start" again',
  exitCode: 1,
}

export class SupervisedBroker implements AsyncDisposable {
  readonly #options: SupervisedBrokerOptions
  readonly #ready: Deferred<BrokerReady> = deferred()
  readonly #stopping = new AbortController()
  readonly #ended: Promise<void>
  #child: ChildProcess | null = null
  /** The addresses that the first process reported when it became ready. */
  #addresses: BrokerReady | null = null
  /** Whether the broker in the current or most recent process became ready. */
  #hasServed = false
  #failedStarts = 0
  #counting: Deferred<Traffic | null> | null = null
  /** The requests to the current process. Null while there is none. */
  #pages: PageRequests | null = null
  #isRetired = false
  #listenerSettings: ReadonlyMap<string, string> = new Map()

  constructor(options: SupervisedBrokerOptions) {
    this.#options = options
    this.#ready.promise.catch(() => {})
    this.#ended = this.#supervise()
  }

  /** Resolves when the broker is ready. Rejects with BrokerProcessError if its first process exits before that. */
  get ready(): Promise<BrokerReady> {
    return this.#ready.promise
  }

  /** The number of consecutive start attempts in which the process exited before the broker was ready. */
  get failedStarts(): number {
    return this.#failedStarts
  }

  /** The dynamic listener settings that the broker last reported. It is a new map after each change. */
  get listenerSettings(): ReadonlyMap<string, string> {
    return this.#listenerSettings
  }

  /** Requests the broker's traffic statistics. Returns null if the broker does not respond. */
  async traffic(): Promise<Traffic | null> {
    if (!this.#hasServed) return null
    if (this.#counting !== null) return await this.#counting.promise
    const counting = deferred<Traffic | null>()
    this.#counting = counting
    const timeout = this.#options.timers.after(COUNT_MS_MAX, () => counting.resolve(null))
    this.#post({ type: 'count' })
    try {
      return await counting.promise
    } finally {
      this.#counting = null
      timeout.cancel()
    }
  }

  /** Whether the broker has left the cluster. */
  get isRetired(): boolean {
    return this.#isRetired
  }

  /** Requests a page of the broker's HTTP endpoint. Returns null if the broker does not respond. */
  async page(path: string): Promise<HostPage | null> {
    const pages = this.#pages
    if (pages === null) return null
    const page = await withTimeout(() => pages.request(path), { timers: this.#options.timers, timeoutMs: PAGE_MS_MAX })
    return page ? { status: page.status, body: page.parts.join('') } : null
  }

  /** Requests a shutdown. The broker is not restarted afterwards. */
  stop(): void {
    if (this.#stopping.signal.aborted) return
    this.#stopping.abort()
    this.#post({ type: 'stop' })
    const { name, timers, logger } = this.#options
    const timeout = timers.after(STOP_MS_MAX, () => {
      logger.error(
        'Broker process has not exited a minute after the request to stop; killing it. Check its earlier warnings',
        {
          event: 'supervisor.broker-killed',
          process: name,
          pid: this.#child?.pid,
        },
      )
      this.#child?.kill()
    })
    void this.#ended.then(() => timeout.cancel())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop()
    await this.#ended
  }

  async #supervise(): Promise<void> {
    const { name, clock, timers, logger, onFailedStart } = this.#options
    const { signal } = this.#stopping
    for (let failures = 0; ;) {
      const startedMs = clock.monotonicMs()
      this.#hasServed = false
      const why = await this.#run()
      if (!this.#hasServed) this.#failedStarts++
      if (this.#addresses === null) this.#ready.reject(new BrokerProcessError(why))
      if (this.#addresses === null || signal.aborted || this.#isRetired) return
      if (!this.#hasServed) onFailedStart(why)
      const isSteady = clock.monotonicMs() - startedMs >= STEADY_MS
      failures = isSteady ? 0 : failures + 1
      const pauseMs = isSteady ? 0 : exponentialBackoffMs(failures, { firstMs: PAUSE_MS_MIN, maxMs: PAUSE_MS_MAX })
      // The logger begins the message with the cause.
      const message = isInstallationReplaced()
        ? 'A broker process has exited, and cannot be restarted automatically. Stop "ottla start" or its service, and start it again'
        : 'Broker process exited; restarting it'
      logger.error(message, {
        event: 'supervisor.broker-exited',
        process: name,
        reason: why.text,
        pauseMs,
      })
      await pause(pauseMs, { timers, signal })
      if (signal.aborted) return
    }
  }

  /** Runs one process until it exits. */
  async #run(): Promise<Explanation> {
    const { name, store, timers, logger, children, mayStart } = this.#options
    if (isInstallationReplaced()) return REPLACED
    const child = children.start(new URL('./broker-main.ts', import.meta.url), name)
    this.#child = child
    logger.info('Started broker process', { event: 'supervisor.broker-started', process: name, pid: child.pid })
    const reply = (reply: StoreReply): void => child.channel.post({ type: 'store', reply } satisfies ToBroker)
    // The server is disposed when the process has exited. That ends the broker's store session, so that the next
    // process can open a new session.
    await using server = store === null ? null : new StoreServer({ store, timers, reply })
    const ping = (): void => child.channel.post({ type: 'ping' } satisfies ToBroker)
    using watchdog = new Watchdog({ name, child, ping, timers, logger })
    const pages = new PageRequests((path) => child.channel.post({ type: 'page-wanted', path } satisfies ToBroker))
    this.#pages = pages
    let why: Explanation | null = null
    child.channel.listen((received) => {
      const message = received as FromBroker
      watchdog.received()
      if (message.type === 'alive') watchdog.onPong(message)
      else if (message.type === 'store') server?.handle(message.question)
      else if (message.type === 'ready') this.#serves(message.ready)
      else if (message.type === 'on-hold') this.#options.onHold?.()
      else if (message.type === 'listener-settings') this.#listenerSettings = new Map(message.settings)
      else if (message.type === 'traffic') this.#counting?.resolve(message.traffic)
      else if (message.type === 'count-all') void this.#reportTraffic()
      else if (message.type === 'page') pages.receive(message.part)
      else if (message.type === 'host-page-wanted') void this.#sendHostPage(message.path, child)
      else if (message.type === 'retired') this.#isRetired = true
      else why = message.why
    })
    await Promise.race([mayStart, child.ended])
    if (!this.#stopping.signal.aborted) this.#post(this.#startMessage())
    const how = await child.ended
    this.#pages = null
    pages.abandon()
    return why ?? { text: `The process of ${name} exited with ${how}`, exitCode: 1 }
  }

  async #reportTraffic(): Promise<void> {
    this.#post({ type: 'all-traffic', traffic: await this.#options.countAll() })
  }

  async #sendHostPage(path: string, { channel }: ChildProcess): Promise<void> {
    await sendPage(
      path,
      () => this.#options.hostPage!(path),
      (part) => channel.post({ type: 'host-page', part } satisfies ToBroker),
    )
  }

  #post(message: ToBroker): void {
    this.#child?.channel.post(message)
  }

  #serves(addresses: BrokerReady): void {
    this.#hasServed = true
    this.#failedStarts = 0
    this.#addresses ??= addresses
    this.#ready.resolve(addresses)
  }

  #startMessage(): ToBroker {
    const { name, log, serviceNames, store, brokers, role } = this.#options
    return {
      type: 'start',
      name,
      options: this.#startOptions(),
      log,
      serviceNames,
      sharesStore: store !== null,
      brokers,
      ...(role && { role }),
    }
  }

  /**
   * Returns the options for the next process. It must reuse the previous ports, even if the operating system chose
   * them, because clients have already cached them.
   */
  #startOptions(): StartOptions {
    const { options } = this.#options
    if (this.#addresses === null) return options
    const { port, bootstrap, httpPort } = this.#addresses
    const http = options.http === undefined ? {} : { http: { ...options.http, port: httpPort! } }
    // With several listeners, TLS or SASL, the ports are in the settings.
    if (options.settings?.['listeners'] !== undefined) return { ...options, ...http }
    return { ...options, port, advertise: bootstrap, ...http }
  }
}
