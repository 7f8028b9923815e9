/**
 * A metadata store backed by etcd 3.4 or later. Owns the keys under its prefix, and translates each MetadataStore call
 * into etcd requests. Its components are in `etcd/`.
 *
 *   <prefix>/<key>           one document
 *   <prefix>/~leases/<id>    one key per lease, attached to that lease; its revision is the lease's epoch
 *   <prefix>/~mark           written when a new revision is needed and the commit has no other put
 *
 * Rules, learned from incidents of other etcd users (ARCHITECTURE.md, decision 6):
 * - A commit is one transaction that compares revisions, with at most 128 operations and 1.5 MiB. It is sent once.
 *   Without a response its outcome is `unknown`.
 * - Reads are linearizable. All pages of a read have the revision of the first page.
 * - A watch resumes after the last revision that it delivered, on any member. The store also polls the latest revision
 *   to detect a stalled watch (`etcd/guarded-watch.ts`). If the history was compacted at exactly the last revision, the
 *   watch reloads everything, because etcd drops the delete events of that revision.
 * - The store rejects an etcd cluster whose revision has regressed, or whose name has moved to another cluster
 *   (`etcd/revisions.ts`), and logs etcd's alarms (`etcd/permanent-errors.ts`).
 */

import { assert } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { BackgroundThreads } from '@ottla/base/threads'
import { type Clock, pause, type Timers } from '@ottla/base/time'
import { CANNOT_COMPACT, checkAccess, isForbidden } from './etcd/etcd-access.ts'
import { type ChannelOptions, EtcdChannel } from './etcd/etcd-channel.ts'
import { EtcdError } from './etcd/etcd-errors.ts'
import { ETCD_LEASES } from './etcd/etcd-leases.ts'
import * as api from './etcd/etcd-messages.ts'
import { isCompacted, REQUEST_MS_MAX, Requests } from './etcd/etcd-requests.ts'
import { type GuardedWatchOptions, guardedWatch } from './etcd/guarded-watch.ts'
import { watchMembers } from './etcd/member-watch.ts'
import { PermanentErrors } from './etcd/permanent-errors.ts'
import { Level } from './etcd/revisions.ts'
import { Leases } from './leases/leases.ts'
import {
  assertCommittable,
  type CommitOutcome,
  type CommitRequest,
  KEY_END,
  type Lease,
  type MetadataStore,
  type Snapshot,
  StoreBroken,
  type StoreEntry,
  StoreUnavailable,
  type WatchEvent,
} from './metadata-store.ts'

export { readPassword } from './etcd/authentication.ts'

export interface EtcdStoreOptions extends Pick<ChannelOptions, 'addresses' | 'tls' | 'account'> {
  /** The key prefix, without a trailing '/'. */
  readonly prefix: string
  /**
   * Whether this store compacts etcd's history. Other applications that share the etcd cluster may need that history
   * for their watches.
   */
  readonly compacts: boolean
  readonly clock: Clock
  readonly timers: Timers
  readonly backgroundThreads: BackgroundThreads
  readonly logger: Logger
}

/** The timeout for revoking a lease. If the revocation times out, the lease expires on its own. */
const REVOKE_MS_MAX = 2_000
const PAGE_ENTRIES = 500
/** The maximum number of attempts for a read. A read restarts if its revision is compacted between two pages. */
const READ_ATTEMPTS_MAX = 5
/** The backoff before a watch is reopened. */
const RETRY_MS = 250
const MS_PER_SECOND = 1000

const LEASES = '~leases'
const MARK = '~mark'

/** Connects, and checks etcd's version and the user's permissions. Rejects with StoreUnavailable or StoreBroken. */
export async function openEtcdStore(options: EtcdStoreOptions): Promise<EtcdStore> {
  const store = new EtcdStore(options, await EtcdChannel.open(options))
  try {
    await store.check()
    return store
  } catch (error) {
    await store[Symbol.asyncDispose]()
    throw explained(error)
  }
}

export class EtcdStore implements MetadataStore {
  readonly isShared = true
  readonly isExternal = true
  readonly #options: EtcdStoreOptions
  readonly #channel: EtcdChannel
  readonly #root: string
  readonly #requests: Requests
  readonly #leases: Leases
  readonly #permanentErrors: PermanentErrors
  readonly #disposed = new AbortController()
  #compactedBefore = 0
  #background: Promise<unknown> = Promise.resolve()

  constructor(options: EtcdStoreOptions, channel: EtcdChannel) {
    const { addresses, tls, account, clock, timers, backgroundThreads, logger } = options
    this.#options = options
    this.#channel = channel
    this.#root = `${options.prefix}/`
    const anyKey = this.#root + MARK
    const disposed = this.#disposed.signal
    this.#requests = new Requests({ channel, anyKey, clock, timers, logger, disposed })
    this.#permanentErrors = new PermanentErrors({ channel, requests: this.#requests, timers, logger, disposed })
    this.#leases = new Leases({
      kind: ETCD_LEASES,
      clock,
      timers,
      backgroundThreads,
      logger,
      channel: { addresses, tls, account },
      revoke: (id) => this.#revoke(id),
      probe: () => this.#requests.revision(),
    })
  }

  /** Checks etcd's version and the user's permissions, and starts monitoring etcd's alarms and members. */
  async check(): Promise<void> {
    const { compacts, logger } = this.#options
    await checkAccess(this.#channel, { root: this.#root, compacts, logger })
    await this.#requests.revision()
    this.#permanentErrors.readSucceeded()
    this.#leases.prepare()
    this.#background = Promise.all([
      this.#permanentErrors.watchAlarms(),
      this.#requests.followNames(),
      watchMembers(this.#options, this.#disposed.signal),
    ])
  }

  async read(prefix: string, options: { signal?: AbortSignal } = {}): Promise<Snapshot> {
    assert(!this.#disposed.signal.aborted, 'Cannot read a disposed store')
    const { signal } = options
    for (let attempts = 1; ; attempts++) {
      try {
        return await this.#readPages(prefix, signal)
      } catch (error) {
        if (isCompacted(error) && attempts < READ_ATTEMPTS_MAX) continue
        throw (await this.#permanentErrors.pauseAfter(error)) ? unavailable(error) : explained(error)
      }
    }
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    assert(!this.#disposed.signal.aborted, 'Cannot commit to a disposed store')
    assertCommittable(request)
    const { lease } = request
    const leaseId = lease === undefined ? 0n : this.#leases.liveId(lease.epoch)
    if (leaseId === null) return { type: 'conflict' }
    const outcome = await this.#transact(this.#transaction(request, leaseId))
    if (outcome === 'lease gone') {
      this.#leases.ended(lease!.epoch)
      return { type: 'conflict' }
    }
    return outcome
  }

  async *watch(after: number, { signal }: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    const ended = AbortSignal.any([signal, this.#disposed.signal])
    const shown = new Level(after, this.#options.timers)
    while (!ended.aborted) {
      try {
        for await (const event of guardedWatch(shown, ended, this.#watchOptions())) {
          if (ended.aborted) return
          yield event
          if (event.type === 'compacted') return
        }
      } catch (error) {
        if (ended.aborted) return
        if (isTransientError(error)) {
          this.#options.logger.warn(
            'Lost the metadata watch on etcd; reconnecting. This broker receives no metadata changes until the watch is restored',
            { event: 'etcd.watch-lost', reason: (error as Error).message },
          )
        } else if (!(await this.#permanentErrors.pauseAfter(error))) throw explained(error)
      }
      await pause(RETRY_MS, { timers: this.#options.timers, signal: ended })
    }
  }

  async lease(ttlMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<Lease> {
    assert(!this.#disposed.signal.aborted, 'Cannot acquire a lease from a disposed store')
    const requestedAtMs = this.#leases.time.nowMs()
    const ttlSeconds = Math.ceil(ttlMs / MS_PER_SECOND)
    const id = await this.#grant(ttlSeconds, AbortSignal.any([this.#disposed.signal, ...(signal ? [signal] : [])]))
    const put = { key: this.#leaseKey(id), value: '{}', lease: id }
    const outcome = await this.#transact({ compare: [], success: [{ put }] })
    if (typeof outcome !== 'string' && outcome.type === 'committed') {
      return this.#leases.hold({ id, epoch: outcome.revision, ttlMs, requestedAtMs })
    }
    await this.#revoke(id)
    throw new StoreUnavailable(
      `Cannot acquire a lease from etcd at ${this.#channel.endpoints}: its key could not be written`,
    )
  }

  async compact(before: number): Promise<void> {
    if (!this.#options.compacts || before <= this.#compactedBefore) return
    this.#compactedBefore = before
    try {
      await this.#requests.call(api.COMPACT, { revision: before })
    } catch (error) {
      // Ignore the error if this revision has already been compacted by another controller or by etcd's
      // auto-compaction.
      if (isCompacted(error) || this.#disposed.signal.aborted) return
      if (isForbidden(error))
        return this.#options.logger.error(CANNOT_COMPACT, {
          event: 'etcd.compaction-denied',
          ...taskFields('metadata-compaction'),
          endpoints: this.#channel.endpoints,
        })
      this.#options.logger.warn(
        "Cannot compact etcd's history; retrying after a later metadata change. If this persists, etcd will run out of space",
        { event: 'etcd.compaction-failed', ...taskFields('metadata-compaction'), error },
      )
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#disposed.signal.aborted) return
    this.#disposed.abort()
    await this.#leases[Symbol.asyncDispose]()
    await this.#background
    await this.#requests.settled()
    this.#channel[Symbol.dispose]()
  }

  async #readPages(prefix: string, signal: AbortSignal | undefined): Promise<Snapshot> {
    const end = prefix === '' ? Buffer.from(this.#root + KEY_END) : endOfPrefix(this.#root + prefix)
    const entries: StoreEntry[] = []
    let revision = 0
    for (let from = this.#root + prefix; ;) {
      const page = await this.#requests.range({ key: from, rangeEnd: end, limit: PAGE_ENTRIES, revision }, signal)
      if (revision === 0) revision = page.header!.revision
      for (const { key, value, modRevision } of page.kvs) {
        entries.push({ key: key.slice(this.#root.length), value, revision: modRevision })
      }
      const last = page.kvs.at(-1)
      if (!page.more || last === undefined) return { revision, entries }
      from = `${last.key}\0`
    }
  }

  async #fetchRevision(signal: AbortSignal): Promise<number> {
    const revision = await this.#requests.revision(signal)
    this.#permanentErrors.readSucceeded()
    return revision
  }

  #transaction(request: CommitRequest, leaseId: bigint): api.TxnRequest {
    const compare = request.ifRevision.map(({ key, revision }) => equals(this.#root + key, revision))
    if (request.lease !== undefined) compare.push(equals(this.#leaseKey(leaseId), request.lease.epoch))
    const puts = request.puts.map(({ key, value }) => ({ put: { key: this.#root + key, value, lease: leaseId } }))
    // Add a dummy put, because a transaction that only deletes nonexistent keys would create no new revision.
    if (puts.length === 0) puts.push(this.#mark())
    const deletes = request.deletes.map((key) => ({ deleteRange: { key: this.#root + key } }))
    return { compare, success: [...puts, ...deletes] }
  }

  #mark() {
    return { put: { key: this.#root + MARK, value: '{}', lease: 0n } }
  }

  #leaseKey(id: bigint): string {
    return `${this.#root}${LEASES}/${id.toString(16)}`
  }

  async #transact(transaction: api.TxnRequest): Promise<CommitOutcome | 'lease gone'> {
    try {
      const { succeeded, header } = await this.#requests.transact(transaction)
      this.#permanentErrors.transacted()
      this.#leases.wrote({ isPermitted: true })
      this.#leases.answered()
      return succeeded ? { type: 'committed', revision: header!.revision } : { type: 'conflict' }
    } catch (error) {
      if (this.#disposed.signal.aborted) return { type: 'unknown' }
      if (error instanceof EtcdError && error.isLeaseGone) return 'lease gone'
      if (isForbidden(error)) {
        this.#leases.wrote({ isPermitted: false })
        this.#permanentErrors.writeDenied()
      }
      if (isTransientError(error)) {
        this.#options.logger.warn(
          'The outcome of a metadata commit to etcd is unknown. The broker checks whether it was applied; no action is needed',
          { event: 'etcd.commit-outcome-unknown', reason: (error as Error).message },
        )
      } else if (!(await this.#permanentErrors.pauseAfter(error))) throw explained(error)
      return { type: 'unknown' }
    }
  }

  #watchOptions(): GuardedWatchOptions {
    return {
      channel: this.#channel,
      requests: this.#requests,
      timers: this.#options.timers,
      root: this.#root,
      rootEnd: endOfPrefix(this.#root),
      nameOf: this.#nameOf,
      fetchRevision: (signal) => this.#fetchRevision(signal),
      writeMark: () => this.#writeMark(),
    }
  }

  /** Maps an etcd key to its document key. Returns null for the store's internal keys. */
  readonly #nameOf = (key: string): string | null => {
    const name = key.slice(this.#root.length)
    return name < KEY_END ? name : null
  }

  async #writeMark(): Promise<number | null> {
    const outcome = await this.#transact({ compare: [], success: [this.#mark()] })
    return typeof outcome !== 'string' && outcome.type === 'committed' ? outcome.revision : null
  }

  async #grant(ttlSeconds: number, signal: AbortSignal): Promise<bigint> {
    const options = { timeoutMs: REQUEST_MS_MAX, signal }
    try {
      const { id } = await this.#requests.during(this.#channel.sendOnce(api.LEASE_GRANT, { ttlSeconds }, options))
      return id
    } catch (error) {
      // No cleanup is needed if etcd granted the lease despite the error: the lease has no keys attached, and simply
      // expires.
      const isPast = signal.aborted || isTransientError(error) || (await this.#permanentErrors.pauseAfter(error))
      if (!isPast) throw explained(error)
      throw new StoreUnavailable(`Cannot acquire a lease: ${(error as Error).message}`, { cause: error })
    }
  }

  /** Revokes a lease. Errors are ignored, because the lease eventually expires anyway. */
  async #revoke(id: bigint): Promise<void> {
    const revoking = this.#channel.call(api.LEASE_REVOKE, { id }, { timeoutMs: REVOKE_MS_MAX })
    await this.#requests.during(revoking).catch(() => {})
  }
}

/**
 * Converts a permanent error, such as a missing permission, an unknown host name or a bad certificate, into
 * StoreBroken.
 */
function explained(error: unknown): unknown {
  if (!(error instanceof EtcdError)) return error
  if (error.isTransient) return unavailable(error)
  if (error.isWithoutAccount)
    return new StoreBroken(`etcd requires authentication: set a user in metadata.store (${error.message})`)
  return new StoreBroken(`Cannot use the metadata store: ${error.message}`, { cause: error })
}

function unavailable(error: unknown): StoreUnavailable {
  return new StoreUnavailable((error as Error).message, { cause: error })
}

function isTransientError(error: unknown): boolean {
  return error instanceof StoreUnavailable || (error instanceof EtcdError && error.isTransient)
}

function equals(key: string, modRevision: number) {
  return { result: api.COMPARE_EQUAL, target: api.COMPARE_MOD_REVISION, key, modRevision }
}

/** The first key, in byte order, after all keys that start with the prefix. UTF-8 never contains the byte 0xff. */
function endOfPrefix(prefix: string): Buffer {
  const end = Buffer.from(prefix)
  end[end.length - 1]! += 1
  return end
}
