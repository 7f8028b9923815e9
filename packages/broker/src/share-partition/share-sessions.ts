/**
 * The share sessions on this broker (KIP-932). A session tracks the partitions that a consumer fetches, so that
 * requests list only changes. A session is bound to the connection that created it. When that connection closes, the
 * session ends and the consumer's records are released. A numbered session ends only after a grace period, in which its
 * member may replace it (README.md).
 *
 * This file manages sessions and their epochs, not records.
 */
import type { Timer, Timers } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import type { SessionCapacity } from '../quotas/session-capacity.ts'

const INT32_MAX = 0x7fff_ffff
/** The constant of Knuth's multiplicative hash. */
const HASH_MULTIPLIER = 0x9e37_79b1
/** A request with this epoch creates a session, replacing the consumer's existing session. */
const INITIAL_EPOCH = 0
/** A request with this epoch ends the session. */
export const FINAL_EPOCH = -1
/**
 * How long a numbered session outlasts its connection. A member needs up to a second to notice the loss, and the records
 * of a crashed member should be redelivered within ten seconds.
 */
export const RECONNECT_GRACE_MS = 7_000

export interface TopicPartitionId {
  readonly topicId: string
  readonly partition: number
}

export interface ShareSession {
  readonly groupId: string
  readonly memberId: string
  /** The session's partitions in the order in which the consumer added them, keyed by their string form. */
  readonly partitions: Map<string, TopicPartitionId>
  /** The expected epoch of the next request. */
  epoch: number
  /** The number of fetches so far, which rotates the partition order. */
  rotations: number
  /** The member's count of its sessions, or 0 if it does not keep its locks across a reconnect. */
  readonly number: number
  /** Aborts when the session's connection closes. */
  readonly closed: AbortSignal
  /** Whether the member has opened a newer session. It reads no further response of this one. */
  isReplaced: boolean
  /** Removes the listener and the timer that end the session after its connection has closed. */
  readonly unlisten: () => void
}

export interface ShareSessionRequest {
  readonly groupId: string
  readonly memberId: string
  readonly epoch: number
  /** The number of a new session. Default: 0. */
  readonly number?: number
  readonly added: readonly TopicPartitionId[]
  readonly forgotten: readonly TopicPartitionId[]
  /** Aborts when the consumer's connection closes. */
  readonly closed: AbortSignal
}

export interface ShareSessionsOptions {
  /** Returns the value of `group.share.max.share.sessions`. */
  readonly sessionsMax: () => number
  readonly capacity: SessionCapacity
  readonly timers: Pick<Timers, 'after'>
  readonly holdsRecords: (session: ShareSession) => boolean
  /** Called when the consumer has left and its records can be released. */
  readonly onEnded: (session: ShareSession) => void
}

export class ShareSessions {
  readonly #options: ShareSessionsOptions
  readonly #groups = new Map<string, Map<string, ShareSession>>()
  /** Consumers waiting for a free session slot, in FIFO order. One consumer is woken for each session that ends. */
  readonly #waiting = new Set<() => void>()
  #count = 0
  #isStopped = false

  constructor(options: ShareSessionsOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#count
  }

  /**
   * Updates or creates the session for a ShareFetch request. After a request with the final epoch the session still
   * exists; the caller ends it after applying the acknowledgements.
   */
  fetch(request: ShareSessionRequest): ShareSession | ErrorName {
    if (request.epoch === INITIAL_EPOCH) return this.#begin(request)
    const session = this.acknowledge(request)
    if (typeof session === 'string' || request.epoch === FINAL_EPOCH) return session
    const { capacity } = this.#options
    const before = session.partitions.size
    for (const id of request.added) session.partitions.set(textOf(id), id)
    for (const id of request.forgotten) session.partitions.delete(textOf(id))
    capacity.change(session.partitions.size - before)
    if (!capacity.isTooLarge(session.partitions.size) && !capacity.isFull()) return session
    this.end(session)
    return 'SHARE_SESSION_NOT_FOUND'
  }

  /**
   * Validates the session for a ShareAcknowledge request, which neither creates a session nor changes its partitions.
   */
  acknowledge({
    groupId,
    memberId,
    epoch,
    closed,
  }: Pick<ShareSessionRequest, 'groupId' | 'memberId' | 'epoch' | 'closed'>): ShareSession | ErrorName {
    if (epoch === INITIAL_EPOCH) return 'INVALID_SHARE_SESSION_EPOCH'
    const session = this.#groups.get(groupId)?.get(memberId)
    if (session === undefined) return 'SHARE_SESSION_NOT_FOUND'
    if (epoch === FINAL_EPOCH) return session
    // The request is either a late one from an earlier connection, or its member has yet to learn of the reconnect.
    if (session.number > 0 && session.closed !== closed) return 'SHARE_SESSION_NOT_FOUND'
    if (session.epoch !== epoch) return 'INVALID_SHARE_SESSION_EPOCH'
    session.epoch = epoch === INT32_MAX ? 1 : epoch + 1
    return session
  }

  /** Creates a session. The consumer keeps the records that it acquired in an earlier session. */
  #begin({ groupId, memberId, number = 0, added, closed }: ShareSessionRequest): ShareSession | ErrorName {
    const earlier = this.#groups.get(groupId)?.get(memberId)
    // A late request from an earlier connection has an outdated list of the member's records.
    if (number < (earlier?.number ?? 0)) return 'INVALID_SHARE_SESSION_EPOCH'
    if (earlier === undefined && this.#count >= this.#options.sessionsMax()) return 'SHARE_SESSION_LIMIT_REACHED'
    const partitions = new Map(added.map((id) => [textOf(id), id]))
    const { capacity, timers, holdsRecords } = this.#options
    const more = partitions.size - (earlier?.partitions.size ?? 0)
    if (capacity.isTooLarge(partitions.size) || capacity.isFull(more)) return 'SHARE_SESSION_LIMIT_REACHED'
    capacity.change(more)
    earlier?.unlisten()
    if (earlier !== undefined) earlier.isReplaced = true
    let grace: Timer | undefined
    const onClosed = (): void => {
      if (number > 0 && !this.#isStopped && holdsRecords(session))
        grace = timers.after(RECONNECT_GRACE_MS, () => this.end(session))
      else this.end(session)
    }
    const session: ShareSession = {
      groupId,
      memberId,
      partitions,
      epoch: INITIAL_EPOCH + 1,
      rotations: 0,
      number,
      closed,
      isReplaced: false,
      unlisten: () => {
        closed.removeEventListener('abort', onClosed)
        grace?.cancel()
      },
    }
    const group = this.#groups.get(groupId) ?? new Map<string, ShareSession>()
    this.#groups.set(groupId, group.set(memberId, session))
    if (earlier === undefined) this.#count++
    closed.addEventListener('abort', onClosed, { once: true })
    if (closed.aborted) onClosed()
    return session
  }

  /** Ends the session. Does nothing if it has already ended, or if the consumer has a newer session. */
  end(session: ShareSession): void {
    const { groupId, memberId } = session
    const group = this.#groups.get(groupId)
    if (group?.get(memberId) !== session) return
    session.unlisten()
    group.delete(memberId)
    this.#options.capacity.change(-session.partitions.size)
    this.#count--
    if (group.size === 0) this.#groups.delete(groupId)
    this.#options.onEnded(session)
    const [next] = this.#waiting
    if (next !== undefined) this.#waiting.delete(next)
    next?.()
  }

  hasGroup(groupId: string): boolean {
    return this.#groups.has(groupId)
  }

  /** Cancels the timers of all grace periods, which would keep the process of a stopped broker running. */
  stop(): void {
    this.#isStopped = true
    for (const group of this.#groups.values())
      for (const session of group.values()) if (session.closed.aborted) session.unlisten()
  }

  /**
   * Calls `onFree` when a session slot is free, for a consumer that received SHARE_SESSION_LIMIT_REACHED. Returns a
   * function that cancels the wait.
   */
  waitForSlot(onFree: () => void): () => void {
    this.#waiting.add(onFree)
    return () => void this.#waiting.delete(onFree)
  }
}

/**
 * Returns the partitions for a fetch. The order rotates with each fetch, because the first partition may use up the
 * consumer's limit. The session epoch cannot be used for the rotation: it also increases with each acknowledgement, so
 * successive fetches might all see even epochs.
 */
export function rotatePartitions(session: ShareSession): readonly TopicPartitionId[] {
  const ids = [...session.partitions.values()]
  const count = Math.max(1, ids.length)
  // Under the remote fetch quota, only every nth fetch returns records, so a strictly periodic order could starve
  // partitions. After every second round, the rotation therefore restarts at a pseudorandom partition.
  const seed = Math.floor(session.rotations / (2 * count))
  const shift = Math.imul(Math.imul(seed, seed), HASH_MULTIPLIER) >>> 16
  const first = (session.rotations++ + shift) % count
  return [...ids.slice(first), ...ids.slice(0, first)]
}

function textOf({ topicId, partition }: TopicPartitionId): string {
  return `${topicId}:${partition}`
}
