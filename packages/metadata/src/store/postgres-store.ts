/**
 * A metadata store backed by PostgreSQL 14 or later. Owns the tables in one schema, and translates each MetadataStore
 * call into one call of a function on the server. Its components and its invariants are in `postgres/`.
 */
import { assert, deferred, type Random } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { BackgroundThreads } from '@ottla/base/threads'
import { type Clock, pause, retry, type Timers } from '@ottla/base/time'
import { Leases } from './leases/leases.ts'
import {
  assertCommittable,
  type CommitOutcome,
  type CommitRequest,
  HISTORY_REVISIONS_MAX,
  type Lease,
  type MetadataStore,
  type Snapshot,
  StoreBroken,
  type StorePurpose,
  StoreRolledBack,
  StoreUnavailable,
  type WatchEvent,
} from './metadata-store.ts'
import { expiredLeases, needsWriteProbe, type Observation, observe } from './postgres/lease-expiry.ts'
import { PostgresChannel, type RequestOptions, type Server } from './postgres/postgres-channel.ts'
import { PostgresError } from './postgres/postgres-connection.ts'
import { POSTGRES_LEASES } from './postgres/postgres-leases.ts'
import {
  decoded,
  type EntryRow,
  encoded,
  type Head,
  type Operation,
  type Request,
  type Response,
  type RevisionRow,
} from './postgres/postgres-requests.ts'
import { installStatements, SCHEMA_VERSION, TOKENS_MAX, unfenceStatements } from './postgres/postgres-schema.ts'
import type { PostgresTarget } from './postgres/postgres-target.ts'
import { afterResponse, type Seen, serverOf } from './postgres/seen-state.ts'

export interface PostgresStoreOptions {
  readonly target: PostgresTarget
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly backgroundThreads: BackgroundThreads
  readonly logger: Logger
  /** Default: `start`. */
  readonly purpose?: StorePurpose
  readonly historyRevisionsMax?: number
  /**
   * How long the opening and each read are retried while the server is unavailable. Default: 60 s for a broker's
   * opening, otherwise 10 s.
   */
  readonly retryMsMax?: number
}

/**
 * A watch polls soon after a change, because changes come in series, and doubles the interval while nothing changes.
 */
const POLL_MS_MIN = 10
const POLL_MS_MAX = 100
/** The backoff after a failed request. */
const RETRY_MS = 250
const RETRY_MS_MAX = 10_000
/**
 * A serverless database that has paused wakes with the first connection. Aurora takes 15 s, and 30 s or more after a
 * day.
 */
const START_MS_MAX = 60_000
const SWEEP_INTERVAL_MS = 500
/** Shorter than a session, so that a broker leaves a former primary before its lease expires on the new one. */
const SURVEY_INTERVAL_MS = 5_000
/** The timeout for revoking a lease. A revocation that fails is repeated in the background. */
const REVOKE_MS_MAX = 2_000
/**
 * How long a restarting broker leaves an empty schema alone. A restore that has just created it fills it within this
 * time.
 */
const RESTORE_GAP_MS = 3_000
/** Matches the SQLSTATEs for a missing schema, table or function, and for an empty `ottla_state`. */
const NOT_INSTALLED = /^(3F000|42P01|42883|P0002)$/
const DENIED = '42501'

/**
 * Checks the server and the role, and then creates the tables if they are missing. Rejects with StoreUnavailable or
 * StoreBroken.
 */
export async function openPostgresStore(options: PostgresStoreOptions): Promise<PostgresStore> {
  const store = new PostgresStore(options)
  try {
    await store.start()
    return store
  } catch (error) {
    await store[Symbol.asyncDispose]()
    const cause = postgresErrorOf(error)
    if (cause === null) throw error
    const message = `Cannot use the metadata store: ${cause.message}`
    throw cause.isMisconfigured ? new StoreBroken(message) : new StoreUnavailable(message)
  }
}

/** This is no misconfiguration, because a restore passes through this state. */
function incomplete({ message }: PostgresError, { schema, user }: PostgresTarget): StoreUnavailable {
  const cause = new PostgresError(
    `${message}. The schema "${schema}" has only a part of Ottla's tables or rows, as during a restore, or after a dump without data. ` +
      `If no restore is running, start with an empty schema: DROP SCHEMA "${schema}" CASCADE; CREATE SCHEMA "${schema}" AUTHORIZATION "${user}"`,
  )
  return new StoreUnavailable(cause.message, { cause })
}

function postgresErrorOf(error: unknown): PostgresError | null {
  const cause = error instanceof StoreUnavailable ? error.cause : error
  return cause instanceof PostgresError ? cause : null
}

export class PostgresStore implements MetadataStore {
  readonly isShared = true
  readonly isExternal = true
  wasFenced = false
  readonly #options: PostgresStoreOptions
  readonly #retained: number
  readonly #channel: PostgresChannel
  readonly #leases: Leases
  readonly #disposed = new AbortController()
  #seen: Seen | null = null
  /** The functions that end the pause of each watch. */
  readonly #pausedWatches = new Set<() => void>()
  /** The leases that this process has released, but that the server may still have. */
  readonly #unrevoked = new Set<bigint>()
  #hasLastRequestFailed = false
  #broken: StoreBroken | null = null
  #background: Promise<unknown> = Promise.resolve()

  constructor(options: PostgresStoreOptions) {
    this.#options = options
    this.#retained = options.historyRevisionsMax ?? HISTORY_REVISIONS_MAX
    this.#channel = new PostgresChannel({ ...options, onMoved: (from, to) => this.#moved(from, to) })
    this.#leases = new Leases({
      ...options,
      kind: POSTGRES_LEASES,
      channel: options.target,
      revoke: (id) => this.#revoke(id),
      probe: () => this.#request({ op: 'status' }),
      renew: async (id) => (await this.#request({ op: 'renew', lease: `${id}` })).head.ttlMs ?? 0,
    })
  }

  async start(): Promise<void> {
    if (this.#options.purpose === 'inspect') return void (await this.read('~'))
    const { timers, logger, retryMsMax = START_MS_MAX } = this.#options
    let reason = 'no response yet'
    const notice = timers.after(RETRY_MS_MAX, () =>
      logger.warn(
        `PostgreSQL is not available yet, and the broker waits up to ${retryMsMax} ms. Unless the database is starting or resuming, check metadata.store`,
        {
          event: 'postgres.waiting',
          reason,
        },
      ),
    )
    const install = () =>
      this.#install().catch((error: Error) => {
        reason = error.message
        throw error
      })
    await this.#retry(install, { msMax: retryMsMax }).finally(() => notice.cancel())
    this.#leases.prepare()
    this.#background = Promise.all([this.#expireLeases(), this.#followPrimary()])
  }

  adopt(): void {
    this.#channel.fences = true
  }

  async read(prefix: string, { signal }: { signal?: AbortSignal } = {}): Promise<Snapshot> {
    assert(!this.#disposed.signal.aborted, 'Cannot read a disposed store')
    const mayBeEmpty = this.#options.purpose === 'inspect' && this.#seen === null
    if (mayBeEmpty && !(await this.#retry(() => this.#channel.survey(), { signal })).isInstalled)
      return { revision: 0, entries: [] }
    const { head, rows } = await this.#retry(() => this.#request({ op: 'read', prefix: encoded(prefix) }, { signal }), {
      signal,
    })
    const entryOf = ([key, value, revision]: EntryRow) => ({ key: decoded(key), value: decoded(value), revision })
    return { revision: head.latest!.revision, entries: (rows as EntryRow[]).map(entryOf) }
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    assert(!this.#disposed.signal.aborted, 'Cannot commit to a disposed store')
    assert(this.#options.purpose !== 'inspect', 'Cannot commit to a store that was opened to be inspected')
    assertCommittable(request)
    const { lease, ifRevision, puts, deletes } = request
    const leaseId = lease && this.#leases.liveId(lease.epoch)
    if (leaseId === null) return { type: 'conflict' }
    try {
      const { head } = await this.#request({
        op: 'commit',
        compares: ifRevision.map(({ key, revision }) => [encoded(key), revision]),
        puts: puts.map(({ key, value }) => [encoded(key), encoded(value)]),
        deletes: deletes.map(encoded),
        lease: leaseId?.toString() ?? null,
        retained: this.#retained,
      })
      if (head.outcome === 'committed') this.#leases.wrote({ isPermitted: true })
      if (head.outcome === 'lease-gone') this.#leases.ended(lease!.epoch)
      return head.outcome === 'committed'
        ? { type: 'committed', revision: head.latest!.revision }
        : { type: 'conflict' }
    } catch (error) {
      if (!(error instanceof StoreUnavailable)) throw error
      if (this.#disposed.signal.aborted) return { type: 'unknown' }
      if (postgresErrorOf(error)?.sqlState === DENIED) this.#leases.wrote({ isPermitted: false })
      this.#options.logger.warn(
        'The outcome of a metadata commit to PostgreSQL is unknown. The broker checks whether it was applied. If this persists, check the database',
        { event: 'postgres.commit-outcome-unknown', reason: error.message },
      )
      // A server that rejects each write at once, as on a full disk, must not make the caller spin.
      await this.#pause(RETRY_MS)
      return { type: 'unknown' }
    }
  }

  async *watch(after: number, { signal }: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    const ended = AbortSignal.any([signal, this.#disposed.signal])
    for (let at = after; ; await this.#untilChanged(at, ended)) {
      const response = await this.#changesAfter(at, ended)
      if (response === null) return
      const rows = response.rows as RevisionRow[]
      if (response.head.latest!.revision > at && rows[0]?.[0] !== at + 1) return yield { type: 'compacted' }
      for (const [revision, pairs] of rows) {
        assert(revision === at + 1, 'The history must contain every revision')
        if (ended.aborted) return
        const changes = pairs.map(([key, value]) => ({ key: decoded(key), value: value && decoded(value), revision }))
        yield { type: 'revision', revision, changes }
        at = revision
      }
    }
  }

  async lease(ttlMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<Lease> {
    assert(!this.#disposed.signal.aborted, 'Cannot acquire a lease from a disposed store')
    const requestedAtMs = this.#leases.time.nowMs()
    // The id is random, because a server that has lost commits would assign the same number twice.
    const id = this.#options.random.bytes(8).readBigInt64BE()
    // A lease that is granted despite an error has no keys, and expires.
    const { head } = await this.#request({ op: 'grant', lease: `${id}`, ttlMs: Math.ceil(ttlMs) }, { signal })
    if (this.#disposed.signal.aborted) throw new StoreUnavailable('Cannot acquire a lease: the store is closed')
    return this.#leases.hold({ id, epoch: head.epoch!, ttlMs, requestedAtMs })
  }

  /** A no-op, because each commit drops the oldest revision. */
  async compact(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#disposed.signal.aborted) return
    this.#disposed.abort()
    await this.#leases[Symbol.asyncDispose]()
    this.#channel[Symbol.dispose]()
    await this.#background
  }

  /** A starting broker and a command end at their first error, so one lost or slow connection must not reach them. */
  #retry<Result>(
    attempt: () => Promise<Result>,
    { signal, msMax }: { signal?: AbortSignal | undefined; msMax?: number },
  ): Promise<Result> {
    const { clock, timers, retryMsMax = RETRY_MS_MAX } = this.#options
    const deadline = { clock, atMs: clock.monotonicMs() + (msMax ?? retryMsMax) }
    const canRetry = (error: unknown): boolean =>
      postgresErrorOf(error)?.isMisconfigured === false && !this.#disposed.signal.aborted && signal?.aborted !== true
    return retry(attempt, { timers, deadline, canRetry, backoffMs: () => RETRY_MS })
  }

  async #install(): Promise<void> {
    const { purpose, target } = this.#options
    const isEmpty = async () => !(await this.#channel.survey()).isInstalled
    if (purpose === 'restart' && (await isEmpty())) await this.#pause(RESTORE_GAP_MS)
    if (await isEmpty()) await this.#channel.run(installStatements(target.schema))
    await this.#request({ op: 'status' })
  }

  #moved(from: Server, to: Server): void {
    const isOther = from.lineage !== to.lineage
    this.#options.logger.warn(
      `PostgreSQL at ${this.#channel.address} ${isOther ? 'is' : 'has restarted, or is'} a different server; moving all connections to it. If this is unexpected, check what the host in metadata.store resolves to`,
      { event: 'postgres.server-changed', from: from.lineage, to: to.lineage },
    )
    // What a process on hold has seen on a clone is no loss, and must not restart the brokers that have stayed on the
    // original.
    if (isOther && !this.#channel.fences && this.#seen !== null) this.#break('rolled-back')
  }

  /** Rejects with StoreUnavailable, after which a write may have been applied, or with StoreBroken. */
  async #request(operation: Operation, options: RequestOptions = {}): Promise<Response> {
    if (this.#broken !== null) throw this.#broken
    // The server records a loss that a mark proves, so an inspection sends none.
    if (this.#options.purpose === 'inspect') this.#seen = null
    const sent = this.#seen?.mark ?? null
    const response = await this.#send({ ...operation, seen: sent }, options).catch((error) => {
      if (!(error instanceof PostgresError)) throw error
      this.#hasLastRequestFailed = true
      if (!NOT_INSTALLED.test(error.sqlState ?? '')) throw new StoreUnavailable(error.message, { cause: error })
      throw sent === null ? incomplete(error, this.#options.target) : this.#break('rolled-back')
    })
    this.#hasLastRequestFailed = false
    const { head } = response
    if (head.status !== 'ok' || this.#broken !== null) throw this.#break(head.status)
    const seen = afterResponse(this.#seen, { sent, response: { mark: head.latest!, server: serverOf(head) } })
    if (seen === null)
      throw new StoreUnavailable(`PostgreSQL at ${this.#channel.address} was replaced during a request`)
    const hasAdvanced = seen.mark !== this.#seen?.mark
    this.#seen = seen
    this.#leases.follow(head.started)
    this.#leases.answered()
    if (hasAdvanced) for (const wake of this.#pausedWatches) wake()
    return response
  }

  /**
   * A recovery removes the mark of a former primary before each request, because a broker that arrives late writes it
   * once more.
   */
  async #send(request: Request, options: RequestOptions): Promise<Response> {
    const { purpose, target } = this.#options
    if (purpose === 'recover' && (this.#seen === null || this.wasFenced))
      this.wasFenced = (await this.#channel.run(unfenceStatements(target.schema), options)).length > 0 || this.wasFenced
    return await this.#channel.request(request, options)
  }

  #break(status: Head['status']): StoreBroken {
    const place = `the schema "${this.#options.target.schema}" of PostgreSQL at ${this.#channel.address}`
    const revision = this.#seen?.mark.revision
    const reason =
      status === 'too-old'
        ? `has had over ${TOKENS_MAX} commits since revision ${revision}, so this broker cannot verify that none was lost`
        : `has lost commits that a broker has seen (this broker is at revision ${revision}). Was there a failover or a restore? See docs/operate/postgresql.md`
    this.#broken ??=
      status === 'other-version'
        ? new StoreBroken(`Cannot use ${place}: its tables are not of version ${SCHEMA_VERSION}. Upgrade Ottla`)
        : new StoreRolledBack(`Cannot continue: ${place} ${reason}`)
    for (const wake of this.#pausedWatches) wake()
    return this.#broken
  }

  /** Retries while the store is unavailable. Returns null when the signal aborts. */
  async #changesAfter(after: number, signal: AbortSignal): Promise<Response | null> {
    const { logger, timers } = this.#options
    for (let reason: string | null = null; !signal.aborted; await pause(RETRY_MS, { timers, signal })) {
      try {
        const response = await this.#request({ op: 'changes', after }, { signal })
        if (reason !== null)
          logger.info('PostgreSQL is available again', { event: 'postgres.watch-restored', at: this.#channel.address })
        return signal.aborted ? null : response
      } catch (error) {
        if (signal.aborted) return null
        if (!(error instanceof StoreUnavailable)) throw error
        if (reason !== error.message)
          logger.warn(
            'Cannot read metadata changes from PostgreSQL; retrying. Leaders keep serving, but the metadata cannot change. Check the database',
            { event: 'postgres.watch-lost', reason: error.message },
          )
        reason = error.message
      }
    }
    return null
  }

  /**
   * Polls until there may be a revision after `at`, or an error to report. A peek verifies nothing, but the sweep of
   * the leases does.
   */
  async #untilChanged(at: number, signal: AbortSignal): Promise<void> {
    const hasNews = (): boolean =>
      signal.aborted || this.#seen!.mark.revision > at || this.#hasLastRequestFailed || this.#broken !== null
    for (let delayMs = POLL_MS_MIN; !hasNews(); delayMs = Math.min(2 * delayMs, POLL_MS_MAX)) {
      await this.#untilAdvanced(delayMs, signal)
      if (hasNews() || (await this.#channel.peekRevision({ signal })) !== at) return
    }
  }

  /** Waits for the delay, or until another request has shown a new revision. */
  async #untilAdvanced(delayMs: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = deferred<void>()
    const wake = (): void => resolve()
    const timer = this.#options.timers.after(delayMs, wake)
    signal.addEventListener('abort', wake)
    this.#pausedWatches.add(wake)
    await promise
    this.#pausedWatches.delete(wake)
    signal.removeEventListener('abort', wake)
    timer.cancel()
  }

  /** Ends the leases that are no longer renewed. Every process does this, because the server runs nothing by itself. */
  async #expireLeases(): Promise<void> {
    const { signal } = this.#disposed
    let observed: Observation | null = null
    while (!signal.aborted && this.#broken === null) {
      try {
        const { head } = await this.#request({ op: 'leases', writes: needsWriteProbe(observed) })
        const atMs = this.#options.clock.monotonicMs()
        observed = observe(observed, { server: serverOf(head), atMs, leases: head.leases! })
        for (const { id, renewals } of expiredLeases(observed))
          await this.#request({ op: 'end', lease: id, renewals, retained: this.#retained })
        for (const id of [...this.#unrevoked]) await this.#revoke(id)
      } catch (error) {
        // The watch reports both kinds of error.
        if (!(error instanceof StoreUnavailable || error instanceof StoreBroken)) throw error
        observed = null
      }
      await this.#pause(SWEEP_INTERVAL_MS)
    }
  }

  /**
   * Open connections stay with a former primary that still answers. Only new ones show where the hosts' names lead now.
   */
  async #followPrimary(): Promise<void> {
    const { signal } = this.#disposed
    let reason: string | null = null
    for (await this.#pause(SURVEY_INTERVAL_MS); !signal.aborted; await this.#pause(SURVEY_INTERVAL_MS)) {
      const failure = await this.#channel.survey().then(
        () => null,
        (error: Error) => error.message,
      )
      if (failure !== null && failure !== reason && !signal.aborted)
        this.#options.logger.warn(
          'Cannot open a new connection to a PostgreSQL primary; retrying. Check the database, and the password and certificates in metadata.store',
          { event: 'postgres.connection-failed', reason: failure },
        )
      reason = failure
    }
  }

  /**
   * Never rejects. Without the repetition, a controller that has resigned during an outage would keep its key for a TTL
   * after it.
   */
  async #revoke(id: bigint): Promise<void> {
    const operation = { op: 'end', lease: `${id}`, renewals: null, retained: this.#retained } as const
    await this.#request(operation, { timeoutMs: REVOKE_MS_MAX }).then(
      () => this.#unrevoked.delete(id),
      () => this.#unrevoked.add(id),
    )
  }

  #pause(delayMs: number): Promise<void> {
    return pause(delayMs, { timers: this.#options.timers, signal: this.#disposed.signal })
  }
}
