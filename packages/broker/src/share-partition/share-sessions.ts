/**
 * The share sessions on this broker (KIP-932). A session tracks the partitions that a consumer fetches, so that
 * requests list only changes. A session is bound to the connection that created it. When that connection closes, the
 * session ends and the consumer's records are released.
 *
 * This file manages sessions and their epochs, not records.
 */
import type { ErrorName } from '@ottla/protocol'
import type { SessionCapacity } from '../quotas/session-capacity.ts'

const INT32_MAX = 0x7fff_ffff
/** The constant of Knuth's multiplicative hash. */
const HASH_MULTIPLIER = 0x9e37_79b1
/** A request with this epoch creates a session, replacing the consumer's existing session. */
const INITIAL_EPOCH = 0
/** A request with this epoch ends the session. */
export const FINAL_EPOCH = -1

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
  /** Removes the listener that ends the session when its connection closes. */
  readonly unlisten: () => void
}

export interface ShareSessionRequest {
  readonly groupId: string
  readonly memberId: string
  readonly epoch: number
  readonly added: readonly TopicPartitionId[]
  readonly forgotten: readonly TopicPartitionId[]
  /** Aborts when the consumer's connection closes. */
  readonly closed: AbortSignal
}

export interface ShareSessionsOptions {
  /** Returns the value of `group.share.max.share.sessions`. */
  readonly sessionsMax: () => number
  readonly capacity: SessionCapacity
  /**
   * Called when the consumer has left and its records can be released. `isLast` is true if the group has no other
   * consumer on this broker.
   */
  readonly onEnded: (session: ShareSession, isLast: boolean) => void
}

export class ShareSessions {
  readonly #options: ShareSessionsOptions
  readonly #groups = new Map<string, Map<string, ShareSession>>()
  /** Consumers waiting for a free session slot, in FIFO order. One consumer is woken for each session that ends. */
  readonly #waiting = new Set<() => void>()
  #count = 0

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
  }: Pick<ShareSessionRequest, 'groupId' | 'memberId' | 'epoch'>): ShareSession | ErrorName {
    if (epoch === INITIAL_EPOCH) return 'INVALID_SHARE_SESSION_EPOCH'
    const session = this.#groups.get(groupId)?.get(memberId)
    if (session === undefined) return 'SHARE_SESSION_NOT_FOUND'
    if (epoch === FINAL_EPOCH) return session
    if (session.epoch !== epoch) return 'INVALID_SHARE_SESSION_EPOCH'
    session.epoch = epoch === INT32_MAX ? 1 : epoch + 1
    return session
  }

  /** Creates a session. The consumer keeps the records that it acquired in an earlier session. */
  #begin({ groupId, memberId, added, closed }: ShareSessionRequest): ShareSession | ErrorName {
    const earlier = this.#groups.get(groupId)?.get(memberId)
    if (earlier === undefined && this.#count >= this.#options.sessionsMax()) return 'SHARE_SESSION_LIMIT_REACHED'
    const partitions = new Map(added.map((id) => [textOf(id), id]))
    const { capacity } = this.#options
    const more = partitions.size - (earlier?.partitions.size ?? 0)
    if (capacity.isTooLarge(partitions.size) || capacity.isFull(more)) return 'SHARE_SESSION_LIMIT_REACHED'
    capacity.change(more)
    earlier?.unlisten()
    const end = (): void => this.end(session)
    const unlisten = (): void => closed.removeEventListener('abort', end)
    const session: ShareSession = { groupId, memberId, partitions, epoch: INITIAL_EPOCH + 1, rotations: 0, unlisten }
    const group = this.#groups.get(groupId) ?? new Map<string, ShareSession>()
    this.#groups.set(groupId, group.set(memberId, session))
    if (earlier === undefined) this.#count++
    closed.addEventListener('abort', end, { once: true })
    if (closed.aborted) end()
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
    this.#options.onEnded(session, group.size === 0)
    const [next] = this.#waiting
    if (next !== undefined) this.#waiting.delete(next)
    next?.()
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
