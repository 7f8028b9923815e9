/**
 * Sends requests to the primary, over a few connections that carry no state. Each request is sent once. A failure starts a survey of the
 * hosts, so that later requests go to the new primary. The server checks each request, so a stale choice of host is harmless.
 */
import { deferred } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import { type Primary, surveyHosts } from './host-survey.ts'
import { PostgresConnection, PostgresError, TlsOptions, untilAborted } from './postgres-connection.ts'
import { type Head, peekStatements, type Request, type Response, statementsOf } from './postgres-requests.ts'
import { addressOf, type PostgresHost, type PostgresTarget } from './postgres-target.ts'
import { newestLineage } from './primary-choice.ts'

const CONNECTIONS_MAX = 3
const REQUEST_MS_MAX = 5_000
/** Failed requests start at most one survey in this time. */
const SURVEY_GAP_MS_MIN = 250

const NOT_PRIMARY: Partial<Record<Head['status'], string>> = {
  standby: 'is a standby',
  'read-only': 'is read-only (default_transaction_read_only)',
  superseded: 'is a former primary, because a standby of it was promoted. See "Failover" in docs/operate/postgresql.md',
}

export interface PostgresChannelOptions {
  readonly target: PostgresTarget
  readonly clock: Clock
  readonly timers: Timers
}

export interface RequestOptions {
  /** Bounds the wait for a connection, and then the time for which the server sends nothing. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal | undefined
}

export class PostgresChannel implements Disposable {
  readonly #options: PostgresChannelOptions
  readonly #tls: TlsOptions
  readonly #disposed = new AbortController()
  #host: PostgresHost | null = null
  #lineage: string | null = null
  /** These are used in turn, because a NAT gateway or a load balancer silently drops a connection that stays idle for minutes. */
  #idle: PostgresConnection[] = []
  #busy = 0
  #freed = deferred<void>()
  #survey: Promise<Primary> | null = null
  #surveyedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: PostgresChannelOptions) {
    this.#options = options
    this.#tls = new TlsOptions(options.target)
  }

  /** The address that requests go to, for messages. */
  get address(): string {
    return addressOf(this.#host ?? this.#options.target.hosts[0]!)
  }

  /** Finds the primary, and sends later requests to it. Rejects with PostgresError. */
  survey(): Promise<Primary> {
    this.#survey ??= this.#runSurvey().finally(() => {
      this.#survey = null
      this.#surveyedAtMs = this.#options.clock.monotonicMs()
    })
    return this.#survey
  }

  /** Rejects with PostgresError, also if the server is not the primary. The request may have been executed nevertheless. */
  async request(request: Request, options: RequestOptions = {}): Promise<Response> {
    const { schema } = this.#options.target
    return await this.#withConnection(options, async (query, host) => {
      const [head, ...rows] = (await query(statementsOf(schema, { ...request, lineage: this.#lineage }))) as [Head]
      const refusal = NOT_PRIMARY[head.status]
      if (refusal !== undefined) throw new PostgresError(`PostgreSQL at ${addressOf(host)} ${refusal}`)
      this.#lineage = newestLineage(this.#lineage, head.lineage)
      return { head, rows }
    })
  }

  /** Returns the revision of whichever server answers, or null after an error. Nothing verifies it, so it is only a hint. */
  async peekRevision(options: RequestOptions): Promise<number | null> {
    const statements = peekStatements(this.#options.target.schema)
    return await this.#withConnection(options, (query) => query(statements)).then(
      ([revision]) => Number(revision),
      () => null,
    )
  }

  /** Runs statements as one transaction. Rejects with PostgresError. */
  async run(statements: readonly string[], options: RequestOptions = {}): Promise<void> {
    await this.#withConnection(options, (query) => query(statements))
  }

  [Symbol.dispose](): void {
    this.#disposed.abort(new Error('the store is closed'))
    this.#closeIdle()
  }

  async #runSurvey(): Promise<Primary> {
    const { target, timers } = this.#options
    const hosts = target.hosts.toSorted((a, b) => Number(b === this.#host) - Number(a === this.#host))
    const signal = AbortSignal.any([this.#disposed.signal])
    const primary = await surveyHosts(hosts, { target, tls: this.#tls, timers, signal })
    if (primary.host !== this.#host) this.#closeIdle()
    this.#host = primary.host
    this.#lineage = newestLineage(this.#lineage, primary.lineage)
    return primary
  }

  async #withConnection<Result>(
    { timeoutMs = REQUEST_MS_MAX, signal: given }: RequestOptions,
    use: (query: (statements: readonly string[]) => Promise<unknown[]>, host: PostgresHost) => Promise<Result>,
  ): Promise<Result> {
    const signal = AbortSignal.any([this.#disposed.signal, ...(given ? [given] : [])])
    let connection: PostgresConnection | null = null
    try {
      const taken = await this.#take(timeoutMs, signal)
      connection = taken
      const result = await use((statements) => taken.query(statements, { timeoutMs, signal }), taken.host)
      if (taken.host === this.#host && !this.#disposed.signal.aborted) this.#idle.push(taken)
      else taken[Symbol.dispose]()
      return result
    } catch (error) {
      connection?.[Symbol.dispose]()
      if (!signal.aborted) this.#suspectHost()
      if (error instanceof PostgresError || !signal.aborted) throw error
      throw new PostgresError(`PostgreSQL at ${this.address}: the request was aborted`)
    } finally {
      if (connection !== null) this.#release()
    }
  }

  /** The caller must call `#release` if this succeeds. */
  async #take(timeoutMs: number, aborted: AbortSignal): Promise<PostgresConnection> {
    const { target, timers } = this.#options
    const timeout = new AbortController()
    const reason = `no connection within ${timeoutMs} ms`
    const timer = timers.after(timeoutMs, () => timeout.abort(new Error(reason)))
    const signals = [aborted, timeout.signal]
    try {
      if (this.#host === null) await untilAborted(() => this.survey(), signals)
      while (this.#busy >= CONNECTIONS_MAX) await untilAborted(() => this.#freed.promise, signals)
      this.#busy++
      this.#idle = this.#idle.filter(({ isOpen }) => isOpen)
      const open = () =>
        PostgresConnection.open(this.#host!, { target, tls: this.#tls, timers, signal: AbortSignal.any(signals) })
      return (
        this.#idle.shift() ??
        (await open().catch((error) => {
          this.#release()
          throw error
        }))
      )
    } catch (error) {
      throw error === timeout.signal.reason ? new PostgresError(`PostgreSQL at ${this.address}: ${reason}`) : error
    } finally {
      timer.cancel()
    }
  }

  #release(): void {
    this.#busy--
    this.#freed.resolve()
    this.#freed = deferred()
  }

  /** The other connections probably lead to the same server, so they are not tried one after another. */
  #suspectHost(): void {
    this.#closeIdle()
    const { clock, target } = this.#options
    // If the survey fails too, the next request reports why.
    if (target.hosts.length > 1 && clock.monotonicMs() - this.#surveyedAtMs >= SURVEY_GAP_MS_MIN)
      this.survey().catch(() => {})
  }

  #closeIdle(): void {
    for (const connection of this.#idle.splice(0)) connection[Symbol.dispose]()
  }
}
