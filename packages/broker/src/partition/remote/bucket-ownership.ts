/**
 * Decides whether this process may modify the cluster's objects. A clone or a restored backup has the same cluster id,
 * topic ids and epochs as the original, but its metadata lacks the original's later positions.
 *
 * A process owns the bucket while the owner object (packages/storage/src/remote/owner-object.ts) lists it, and has a
 * position that its history contains. Any process with such a history may add itself. The controller advances the
 * history before each renewal, so every backup falls behind the object within one interval, even in an idle cluster.
 * Only `ottla bucket claim` moves the object to another history.
 */
import { createHash } from 'node:crypto'
import { type Logger, taskFields } from '@ottla/base/logging'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import { containsPosition, type MetadataImage, positionOf, type Uuid } from '@ottla/metadata'
import { formatPosition, readOwner, type StoredOwner, type TimedStore, writeOwner } from '@ottla/storage/remote'
import { ExpiringLease, RENEWALS_MAX } from '../../legacy/expiring-lease.ts'

const RENEWAL_MS_MIN = 1000
const RENEWAL_MS_MAX = 30_000

/** Thrown instead of sending a request to the store, because this process does not own the bucket. */
export class NotOwnerError extends ObjectStoreError {}

export interface BucketOwnershipOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'get' | 'put'>
  /** See store-location.ts. */
  readonly location: {
    recognize(found: { readonly hasOwner: boolean }): Promise<boolean>
    record(): Promise<void>
  }
  readonly clock: Clock
  readonly logger: Logger
  readonly incarnation: Uuid
  readonly image: () => Pick<MetadataImage, 'clusterId' | 'brokers' | 'history'>
  readonly session: { readonly isLive: () => boolean; readonly confirm: () => Promise<boolean> }
  readonly isController: () => boolean
  /** See `Controller.advanceHistory`. */
  readonly advanceHistory: () => Promise<unknown>
  /** `remote.log.manager.task.interval.ms` */
  readonly intervalMs: () => number
}

/** `foreign` means that the bucket is known to belong to another history. */
type Standing = 'owner' | 'waiting' | 'foreign'

/**
 * Derives the id that identifies a process in the object store. The incarnation id is not used directly, because it
 * must not be exposed outside the cluster.
 */
export function processIdOf(incarnation: Uuid): Uuid {
  return createHash('sha256').update(incarnation).digest().subarray(0, 16).toString('base64url')
}

export class BucketOwnership {
  readonly #options: BucketOwnershipOptions
  readonly #processId: Uuid
  readonly #expiring = new ExpiringLease()
  #standing: Standing | null = null
  /** The object as it was last read or written, and when that version was first seen. */
  #seen: (StoredOwner & { readonly sinceMs: number }) | null = null
  #writes = 0
  #refreshedMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | null = null

  constructor(options: BucketOwnershipOptions) {
    this.#options = options
    this.#processId = processIdOf(options.incarnation)
  }

  get isOwner(): boolean {
    return this.#standing === 'owner'
  }

  get isForeign(): boolean {
    return this.#standing === 'foreign'
  }

  /** Resolves when the first check has ended, even if it has failed. */
  async checked(): Promise<void> {
    if (this.#standing === null) await Promise.allSettled([this.#refresh()])
  }

  /** Rejects with NotOwnerError, or with the ObjectStoreError that has prevented the first check. */
  async assertOwner({ mayBeWaiting = false } = {}): Promise<void> {
    if (this.#standing === null) await this.#refresh()
    this.assertNotForeign()
    if (!this.isOwner && !mayBeWaiting)
      throw new NotOwnerError('This broker has not yet confirmed that its cluster owns "object.store"', 'denied')
  }

  assertNotForeign(): void {
    if (!this.isForeign) return
    const problem = 'The bucket belongs to a newer copy of this cluster'
    throw new NotOwnerError(`${problem}. If this cluster replaces it, stop it and run "${this.#remedy}"`, 'denied')
  }

  /** Called every second. Rejects with ObjectStoreError. */
  async refreshIfDue(): Promise<void> {
    const { clock, isController } = this.#options
    const isUrgent = !this.isOwner || (isController() && this.#lacksMembers)
    // Allow for timer jitter.
    const intervalMs = (isUrgent ? RENEWAL_MS_MIN : this.#renewalMs) - RENEWAL_MS_MIN / 2
    if (clock.monotonicMs() - this.#refreshedMs >= intervalMs && this.#refreshing === null) await this.#refresh()
  }

  get #renewalMs(): number {
    return Math.min(RENEWAL_MS_MAX, Math.max(RENEWAL_MS_MIN, this.#options.intervalMs()))
  }

  get #remedy(): string {
    const { clusterId, history } = this.#options.image()
    const position = positionOf(history)
    return `ottla bucket claim STORE --cluster ${clusterId}${position ? ` --position ${formatPosition(position)}` : ''}`
  }

  #members(): string[] {
    const registered = Array.from(this.#options.image().brokers.values(), ({ incarnation }) => processIdOf(incarnation))
    return [...new Set([this.#processId, ...registered])]
  }

  get #lacksMembers(): boolean {
    return this.#members().some((id) => !this.#lists(id))
  }

  #lists(processId: string): boolean {
    return this.#seen?.members.includes(processId) === true
  }

  #refresh(): Promise<void> {
    this.#refreshing ??= this.#readAndWrite()
      .then(() => this.#recordLocation())
      .finally(() => {
        this.#refreshing = null
      })
    return this.#refreshing
  }

  /** A full store has an owner, but may still lack the object. */
  async #recordLocation(): Promise<void> {
    const { location, session } = this.#options
    if (this.isOwner && this.#seen !== null && session.isLive()) await location.record()
  }

  /** If another process has written the object first, this reads it once more. */
  async #readAndWrite(isRetry = false): Promise<void> {
    const { store, location, clock, image, session, isController, advanceHistory } = this.#options
    this.#refreshedMs = clock.monotonicMs()
    const before = await readOwner(store, image().clusterId)
    if (!(await location.recognize({ hasOwner: before !== null }))) return this.#enter('waiting')
    const standing = await this.#standingFor(before)
    if (standing !== 'owner') return this.#enter(standing)
    const listed = this.#lists(this.#processId) ? 'owner' : 'waiting'
    if (listed === 'owner') this.#enter(listed)
    if (listed === 'owner' && !isController()) return
    // Only a regular renewal advances the history, because any other write is retried every second.
    if (!this.#lacksMembers) await advanceHistory()
    // Without a session the image may be stale.
    if (!session.isLive()) return this.#enter(listed)
    const { clusterId, history } = image()
    const lease = { write: `${this.#processId}.${++this.#writes}`, durationMs: RENEWALS_MAX * this.#renewalMs }
    const owner = { ...lease, members: this.#members(), position: positionOf(history) }
    try {
      this.#seen = { ...(await writeOwner(store, { clusterId, owner, before })), sinceMs: clock.monotonicMs() }
    } catch (error) {
      if (hasFailed(error, 'precondition-failed')) return isRetry ? this.#enter(listed) : await this.#readAndWrite(true)
      // Only deletions can free space in a full store, and they require an owner.
      if (!hasFailed(error, 'full')) throw error
    }
    this.#enter('owner')
  }

  /** Resolves to `owner` if this process may write the object. */
  async #standingFor(found: StoredOwner | null): Promise<Standing> {
    const { clock, image, session } = this.#options
    const isRenewed = this.#seen !== null && found?.version !== this.#seen.version
    if (this.#seen === null || isRenewed) this.#seen = found && { ...found, sinceMs: clock.monotonicMs() }
    if (found === null) return 'owner'
    if (found.position === null) {
      return this.#expiring.standingFor(found, {
        isListed: this.#lists(this.#processId),
        isRenewed: isRenewed && session.isLive(),
        ageMs: this.#refreshedMs - this.#seen!.sinceMs,
      })
    }
    if (containsPosition(image().history, found.position)) return 'owner'
    // The image may only lag behind the writer's.
    if (!(await session.confirm())) return this.isForeign ? 'foreign' : 'waiting'
    return containsPosition(image().history, found.position) ? 'owner' : 'foreign'
  }

  #enter(standing: Standing): void {
    const { logger, probes } = this.#options
    const before = this.#standing
    if (standing === before) return
    this.#standing = standing
    const task = taskFields('object-store-lease')
    if (standing === 'owner') {
      this.#expiring.acquired()
      if (before !== null)
        logger.info('This cluster owns the bucket', { event: 'object-store-lease.acquired', ...task })
    } else if (standing === 'waiting') {
      const message =
        'Uploads and deletions are paused until this broker has confirmed that its cluster owns the bucket'
      logger.info(message, { event: 'object-store-lease.awaited' })
    } else {
      probes?.reach('remote.lease-in-use')
      logger.error(
        'The bucket belongs to a newer copy of this cluster, so uploads, the retention of tiered topics and writes to diskless topics have stopped. If this cluster is a clone, give it its own copy of the bucket. If it was restored to replace the other, stop the other, check the retention settings, and run the command in "remedy"',
        { event: 'object-store-lease.in-use', ...task, remedy: this.#remedy },
      )
    }
  }
}
