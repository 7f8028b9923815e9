/**
 * Decides whether this process may modify objects in the store. A clone of a cluster has the same cluster id, topic ids and epochs as the
 * original. The only difference between a clone and a restored cluster is that the original is still running, and the lease detects this.
 *
 * The lease is the object `leases/<cluster id>`: `{ "version": 1, "write": "…", "durationMs": 90000, "members": ["process id", …] }`. It is
 * only written conditionally. `write` is `<process id>.<number>`, and the number increases with each write of that process.
 *
 * - A member renews the lease, and lists the brokers that are registered in its own metadata. So it never admits a process of a clone.
 * - Any other process acquires the lease only if it is absent, or has been unchanged for `durationMs` on the monotonic clock of that
 *   process.
 * - The last running member releases the lease when it shuts down, by writing a short `durationMs`.
 * - A process that has seen a write which does not list it may belong to a clone, and waits longer. So if the original cluster restarts, it
 *   acquires the lease first.
 * - A process that was never a member, and has seen three such writes, belongs to a clone. It never acquires the lease.
 * - A write is ignored unless it is later than all writes seen from the same process, because a rollback of the store restores earlier
 *   writes.
 */

import { createHash } from 'node:crypto'
import { type Logger, taskFields } from '@ottla/base/logging'
import { bytesSource, hasFailed, ObjectStoreError } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import { LEASE_PREFIX, type TimedStore } from '@ottla/storage/remote'

const VERSION = 1
/** The maximum size of the lease object, which is enough for 10,000 members. */
const BYTES_MAX = 256 * 1024
const RENEWAL_MS_MIN = 1000
const RENEWAL_MS_MAX = 30_000
const RENEWALS_PER_DURATION = 3
/**
 * If this many renewals omit this process, another cluster is assumed to hold the lease. One or two such renewals may
 * come from members of this cluster whose metadata did not include this process yet.
 */
const RENEWALS_OF_ANOTHER_CLUSTER = 3
/** How many renewal intervals a process waits after it has seen a write that does not list it. */
const RENEWALS_FOR_A_RESTART = 12
/** The duration of a released lease. */
const RELEASED_MS = 1000
/** The maximum number of processes whose latest write is tracked. The oldest entries are evicted. */
const WRITERS_MAX = 10_000

const IN_USE = 'Another running cluster with the same cluster id holds the lease on "object.store"'
const AWAITED =
  'This broker is waiting for the lease on "object.store", which is still held by a previous broker process'

/** Thrown instead of sending a request to the store, because this process does not hold the lease. */
export class LeaseError extends ObjectStoreError {}

export interface StoreLeaseOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'get' | 'put'>
  readonly clock: Clock
  readonly logger: Logger
  readonly incarnation: Uuid
  readonly image: () => Pick<MetadataImage, 'clusterId' | 'brokers' | 'sessions'>
  /** The lease is not written without a live session, because the image may then be stale. */
  readonly session: { readonly isLive: () => boolean }
  /** `remote.log.manager.task.interval.ms` */
  readonly intervalMs: () => number
}

interface Lease {
  /** The version of the lease object. */
  readonly version: string
  readonly write: string
  readonly durationMs: number
  readonly members: readonly string[]
}

/**
 * Derives the id that identifies a process in the object store. The incarnation id is not used directly, because it must not be exposed
 * outside the cluster.
 */
export function processIdOf(incarnation: Uuid): Uuid {
  return createHash('sha256').update(incarnation).digest().subarray(0, 16).toString('base64url')
}

export class StoreLease {
  readonly #options: StoreLeaseOptions
  readonly #processId: Uuid
  #state: 'unknown' | 'waiting' | 'held' | 'in use' = 'unknown'
  /** The last version that was read or written, and when it was first seen. */
  #seen: (Lease & { readonly sinceMs: number }) | null = null
  /** The number of the latest write seen from each process. */
  readonly #latestWrites = new Map<string, number>()
  #renewalsByOthers = 0
  #wasHeld = false
  #writes = 0
  #refreshedMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | null = null

  constructor(options: StoreLeaseOptions) {
    this.#options = options
    this.#processId = processIdOf(options.incarnation)
  }

  get isHeld(): boolean {
    return this.#state === 'held'
  }

  /** Rejects with LeaseError, or with the ObjectStoreError that has prevented this process from reading or writing the lease. */
  async assertHeld(): Promise<void> {
    // A process that is waiting for the lease already polls it, so it needs no additional refresh here.
    if (this.#state === 'unknown' || this.#refreshing !== null) await this.#refresh()
    this.assertNotInUse()
    if (!this.isHeld) throw new LeaseError(AWAITED, 'denied')
  }

  /** Throws LeaseError if another cluster is known to hold the lease. */
  assertNotInUse(): void {
    if (this.#state === 'in use') throw new LeaseError(IN_USE, 'denied')
  }

  /** Called every second. Rejects with ObjectStoreError. */
  async refreshIfDue(): Promise<void> {
    const isUrgent = this.#state === 'waiting' || (this.isHeld && this.#lacksMembers(this.#seen))
    // Allow for timer jitter.
    const intervalMs = (isUrgent ? RENEWAL_MS_MIN : this.#renewalMs) - RENEWAL_MS_MIN / 2
    const isDue = this.#options.clock.monotonicMs() - this.#refreshedMs >= intervalMs
    if (isDue && this.#refreshing === null) await this.#refresh()
  }

  /** Called at shutdown, after the last `refreshIfDue`. Does nothing while another member may be running. Rejects with ObjectStoreError. */
  async release(): Promise<void> {
    const { image, incarnation } = this.#options
    await this.#refreshing?.catch(() => undefined)
    if (!this.isHeld) return
    if (
      image()
        .sessions.values()
        .some((one) => !one.stopping && one.incarnation !== incarnation)
    )
      return
    const lease = await this.#read()
    const registered = this.#registered()
    // If the lease lists a member that is not in the image, the image is stale, and the lease must not be released.
    if (lease?.members.includes(this.#processId) && lease.members.every((id) => registered.includes(id))) {
      await this.#write(lease, RELEASED_MS)
    }
  }

  get #renewalMs(): number {
    return Math.min(RENEWAL_MS_MAX, Math.max(RENEWAL_MS_MIN, this.#options.intervalMs()))
  }

  get #key(): string {
    return `${LEASE_PREFIX}${this.#options.image().clusterId}`
  }

  #registered(): string[] {
    return Array.from(this.#options.image().brokers.values(), ({ incarnation }) => processIdOf(incarnation))
  }

  #lacksMembers(lease: Lease | null): boolean {
    return lease !== null && this.#registered().some((id) => !lease.members.includes(id))
  }

  #refresh(): Promise<void> {
    this.#refreshing ??= this.#readAndWrite().finally(() => {
      this.#refreshing = null
    })
    return this.#refreshing
  }

  async #readAndWrite(): Promise<void> {
    const { clock, session } = this.#options
    const beganMs = clock.monotonicMs()
    this.#refreshedMs = beganMs
    const lease = await this.#read()
    const unchangedMs = lease !== null && lease.version === this.#seen?.version ? beganMs - this.#seen.sinceMs : null
    this.#observe(lease)
    if (!session.isLive() || !this.#shouldWrite(lease, unchangedMs)) return
    try {
      this.#observe(await this.#write(lease, RENEWALS_PER_DURATION * this.#renewalMs))
    } catch (error) {
      if (hasFailed(error, 'precondition-failed')) return this.#observe(await this.#read())
      // Treat the lease as held if the store is full: only deletions can free space, and they require the lease.
      if (hasFailed(error, 'full')) this.#enter('held')
      else throw error
    }
  }

  /**
   * Whether this process should write the lease now. `unchangedMs` is null if the lease has changed since the last refresh. This ensures
   * that only one member renews it.
   */
  #shouldWrite(lease: Lease | null, unchangedMs: number | null): boolean {
    if (this.isHeld) return unchangedMs !== null || lease === null || this.#lacksMembers(lease)
    if (this.#state === 'in use' && !this.#wasHeld) return false
    return lease === null || (unchangedMs !== null && unchangedMs >= this.#waitMs(lease))
  }

  #waitMs({ durationMs }: Lease): number {
    return Math.max(durationMs, this.#renewalsByOthers > 0 ? RENEWALS_FOR_A_RESTART * this.#renewalMs : 0)
  }

  #observe(lease: Lease | null): void {
    const { clock, session } = this.#options
    const before = this.#seen
    if (lease === null || lease.version === before?.version) return
    this.#seen = { ...lease, sinceMs: clock.monotonicMs() }
    const isRenewal = this.#noteWrite(lease)
    if (lease.members.includes(this.#processId)) return this.#enter('held')
    if (isRenewal && before !== null && session.isLive()) this.#renewalsByOthers++
    this.#enter(this.#renewalsByOthers >= RENEWALS_OF_ANOTHER_CLUSTER ? 'in use' : 'waiting')
  }

  /** Returns false if this write, or a later one by the same process, was seen before. */
  #noteWrite({ write }: Lease): boolean {
    const [, writer, number] = /^([\w-]{1,64})\.(\d+)$/.exec(write) ?? []
    if (writer === undefined) return true
    const latest = this.#latestWrites
    if (Number(number) <= (latest.get(writer) ?? 0)) return false
    latest.set(writer, Number(number))
    if (latest.size > WRITERS_MAX) latest.delete(latest.keys().next().value!)
    return true
  }

  #enter(state: 'waiting' | 'held' | 'in use'): void {
    const { logger, probes } = this.#options
    const before = this.#state
    if (state === before) return
    this.#state = state
    const fields = { key: this.#key }
    if (state === 'held') {
      this.#wasHeld = true
      this.#renewalsByOthers = 0
      if (before !== 'unknown')
        logger.info('Acquired the lease on the object store', {
          event: 'object-store-lease.acquired',
          ...taskFields('object-store-lease'),
          ...fields,
        })
    } else if (state === 'waiting') {
      const message = 'Uploads and deletions are paused until this broker acquires the lease on the object store'
      logger.info(message, { event: 'object-store-lease.awaited', ...fields, waitMsMax: this.#waitMs(this.#seen!) })
    } else {
      probes?.reach('remote.lease-in-use')
      logger.error(
        `${IN_USE}. Uploads and deletions are disabled on this broker, and writes to diskless topics are rejected. If this cluster is a clone, configure it with its own copy of the bucket. If it replaces the other cluster, stop the other cluster and restart this cluster`,
        { event: 'object-store-lease.in-use', ...taskFields('object-store-lease'), ...fields },
      )
    }
  }

  async #read(): Promise<Lease | null> {
    try {
      const { content, version } = await this.#options.store.get(this.#key, { position: 0, bytesMax: BYTES_MAX })
      return { version, ...parse(content.toString()) }
    } catch (error) {
      if (hasFailed(error, 'absent')) return null
      throw error
    }
  }

  async #write(before: Lease | null, durationMs: number): Promise<Lease> {
    const members = [...new Set([this.#processId, ...this.#registered()])]
    const write = `${this.#processId}.${++this.#writes}`
    const content = bytesSource(Buffer.from(JSON.stringify({ version: VERSION, write, durationMs, members })))
    const condition = before === null ? { onlyIfAbsent: true } : { ifMatch: before.version }
    return { version: await this.#options.store.put(this.#key, content, condition), write, durationMs, members }
  }
}

/** A lease that cannot be parsed is treated as having no members and the longest duration. */
function parse(text: string): Omit<Lease, 'version'> {
  const durationMsMax = RENEWALS_PER_DURATION * RENEWAL_MS_MAX
  try {
    const { write, durationMs, members } = JSON.parse(text) ?? {}
    if (durationMs > 0 && Array.isArray(members)) {
      return { write: typeof write === 'string' ? write : '', durationMs: Math.min(durationMs, durationMsMax), members }
    }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  return { write: '', durationMs: durationMsMax, members: [] }
}
