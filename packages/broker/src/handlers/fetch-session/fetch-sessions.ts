/**
 * Fetch sessions (KIP-227). The broker caches the partitions that a client fetches, so that subsequent requests and
 * responses contain only what has changed. This file manages the sessions and their epochs, and does not read any
 * records.
 *
 * Losing a session is harmless, because the client receives FETCH_SESSION_ID_NOT_FOUND and creates a new session.
 */
import { assert, Counter, type LimitUse, type Random } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import { SessionCapacity } from '../../quotas/session-capacity.ts'
import { type FetchPartition, type FetchPartitionName, SessionPartitions } from './session-partitions.ts'

const INT32_MAX = 0x7fff_ffff
const TOPIC_NAME_LENGTH_MAX = 249
/** A request with this epoch creates a new session, and closes the existing session if it has a session id. */
const INITIAL_EPOCH = 0
/** A request with this epoch is sessionless, and closes the existing session if it has a session id. */
const FINAL_EPOCH = -1

export interface FetchSessionRequest {
  readonly connection: FetchConnection
  readonly sessionId: number
  readonly sessionEpoch: number
  readonly usesTopicIds: boolean
  /** Whether the fetch comes from a follower. */
  readonly isFollower: boolean
  readonly partitions: readonly FetchPartition[]
  readonly forgotten: readonly FetchPartitionName[]
}

export type SessionStart =
  | { readonly kind: 'rejected'; readonly error: ErrorName }
  | {
      readonly kind: 'started'
      /** The session id, or 0 if there is no session. */
      readonly sessionId: number
      /** Whether the response omits partitions that have not changed. */
      readonly incremental: boolean
      readonly partitions: SessionPartitions
    }

/**
 * Kafka's MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS. A session younger than this is not evicted for another session of
 * the same kind (consumer or follower).
 */
const EVICTION_MS = 120_000

/**
 * Below this number of sessions, a follower is granted a session even if the configured slots are full. Followers need
 * sessions because a coordinator that has lost its broker session relies on the order of their fetches to confirm its
 * leadership.
 */
const FOLLOWER_SLOTS_MIN = 100

export interface FetchSessionsOptions {
  readonly clock: Clock
  readonly random: Random
  /** The value of `max.incremental.fetch.session.cache.slots`. */
  readonly slotsMax: number
  /** Returns the number of partitions in the cluster. */
  readonly clusterPartitions: () => number
  /** The partitions in share sessions, which count toward the same limit. */
  readonly shareCapacity?: SessionCapacity
}

interface Session {
  readonly id: number
  readonly usesTopicIds: boolean
  readonly isFollower: boolean
  readonly partitions: SessionPartitions
  readonly createdMs: number
  epoch: number
  lastUsedMs: number
}

export class FetchSessions {
  readonly #options: FetchSessionsOptions
  /** The sessions, ordered from least to most recently used. */
  readonly #sessions = new Map<number, Session>()
  readonly #capacity: SessionCapacity
  readonly #implicit: ImplicitSessions

  constructor(options: FetchSessionsOptions) {
    this.#options = options
    this.#capacity = new SessionCapacity(options.clusterPartitions, options.shareCapacity)
    this.#implicit = new ImplicitSessions(new SessionCapacity(options.clusterPartitions, this.#capacity))
  }

  limits(): LimitUse[] {
    return [{ name: 'fetch_sessions', used: this.count, max: this.#options.slotsMax }, this.#implicit.capacity.limit]
  }

  get count(): number {
    return this.#sessions.size
  }

  /** The number of sessionless fetches for which no implicit session could be kept. */
  get uncachedCount(): number {
    return this.#implicit.uncached.value
  }

  start(request: FetchSessionRequest): SessionStart {
    const { sessionId, sessionEpoch } = request
    if (sessionId !== 0 && sessionEpoch !== INITIAL_EPOCH) this.#implicit.usedSession(request.connection)
    if (sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
      this.#end(this.#sessions.get(sessionId))
      return sessionEpoch === INITIAL_EPOCH ? this.#begin(request) : this.#sessionless(request)
    }
    return this.#continue(request)
  }

  #begin(request: FetchSessionRequest): SessionStart {
    const isAdmitted = request.isFollower || this.#implicit.admitsSession(request.connection)
    const session = isAdmitted ? this.#create(request) : null
    if (session === null) return this.#sessionless(request)
    if (!request.isFollower) this.#implicit.openedSession(request.connection)
    return started(session, { incremental: false })
  }

  #sessionless({ connection, isFollower, partitions: requested }: FetchSessionRequest): SessionStart {
    if (!isFollower) this.#evictStaleFor(requested.length)
    const partitions = isFollower ? SessionPartitions.ofOneFetch(requested) : this.#implicit.list(connection, requested)
    return started({ id: 0, partitions }, { incremental: false })
  }

  /** The sessions of clients that have crashed would otherwise keep their capacity from implicit sessions. */
  #evictStaleFor(partitionCount: number): void {
    for (const session of this.#sessions.values()) {
      if (!this.#implicit.capacity.isFull(partitionCount) || !this.#isPast(session.lastUsedMs)) return
      this.#end(session)
    }
  }

  /** Share sessions never displace a follower's session. */
  #isFullFor({ isFollower }: Pick<Session, 'isFollower'>, more = 0): boolean {
    return isFollower ? this.#capacity.isFullAlone(more) : this.#capacity.isFull(more)
  }

  #create(request: FetchSessionRequest): Session | null {
    if (this.#capacity.isTooLarge(request.partitions.length) || hasOverlongName(request.partitions)) return null
    if (!this.#evictFor(request)) return null
    const now = this.#options.clock.monotonicMs()
    const session: Session = {
      id: this.#newId(),
      usesTopicIds: request.usesTopicIds,
      isFollower: request.isFollower,
      partitions: new SessionPartitions(),
      createdMs: now,
      lastUsedMs: now,
      epoch: 1,
    }
    for (const partition of request.partitions) session.partitions.addOrUpdate(partition)
    assert(
      this.#sessions.size < Math.max(this.#options.slotsMax, FOLLOWER_SLOTS_MIN),
      'A new fetch session requires a free slot',
    )
    this.#capacity.change(session.partitions.count)
    this.#sessions.set(session.id, session)
    return session
  }

  #continue(request: FetchSessionRequest): SessionStart {
    const session = this.#sessions.get(request.sessionId)
    if (session === undefined) return { kind: 'rejected', error: 'FETCH_SESSION_ID_NOT_FOUND' }
    if (session.epoch !== request.sessionEpoch) return { kind: 'rejected', error: 'INVALID_FETCH_SESSION_EPOCH' }
    if (session.usesTopicIds !== request.usesTopicIds)
      return { kind: 'rejected', error: 'FETCH_SESSION_TOPIC_ID_ERROR' }
    this.#touch(session)
    const before = session.partitions.count
    for (const partition of request.partitions) session.partitions.addOrUpdate(partition)
    for (const partition of request.forgotten) session.partitions.forget(partition)
    this.#capacity.change(session.partitions.count - before)
    const isTooLarge = this.#capacity.isTooLarge(session.partitions.count) || hasOverlongName(request.partitions)
    if (isTooLarge || this.#isFullFor(session)) {
      this.#end(session)
      return { kind: 'rejected', error: 'FETCH_SESSION_ID_NOT_FOUND' }
    }
    if (session.partitions.count > 0) return started(session, { incremental: true })
    this.#end(session)
    return this.#sessionless(request)
  }

  #end(session: Session | undefined): void {
    if (session === undefined) return
    this.#capacity.change(-session.partitions.count)
    session.partitions.drop()
    this.#sessions.delete(session.id)
  }

  #touch(session: Session): void {
    session.epoch = epochAfter(session.epoch)
    session.lastUsedMs = this.#options.clock.monotonicMs()
    this.#sessions.delete(session.id)
    this.#sessions.set(session.id, session)
  }

  /**
   * Evicts sessions while all slots are in use or the sessions hold too many partitions. The least recently used
   * session is evicted if it has been idle for a long time. Otherwise the session with the lowest priority is evicted,
   * if the new session has a higher priority. Returns false if no session can be evicted.
   */
  #evictFor(request: FetchSessionRequest): boolean {
    while (!this.#hasCapacityFor(request, this.#options.slotsMax)) {
      const [leastUsed] = this.#sessions.values()
      const isStale = leastUsed !== undefined && this.#isPast(leastUsed.lastUsedMs)
      const victim = isStale ? leastUsed : this.#leastImportantFor(request)
      if (victim === null) return request.isFollower && this.#hasCapacityFor(request, FOLLOWER_SLOTS_MIN)
      this.#end(victim)
    }
    return true
  }

  #hasCapacityFor(request: FetchSessionRequest, slots: number): boolean {
    return this.#sessions.size < slots && !this.#isFullFor(request, request.partitions.length)
  }

  /**
   * Returns the session to evict for the new session, or null. A follower's session evicts a consumer's session
   * immediately, and is never evicted for a consumer. Among sessions of the same kind, the session with more partitions
   * has priority, and a recently created session is not evicted.
   */
  #leastImportantFor({ isFollower, partitions }: FetchSessionRequest): Session | null {
    let least: Session | null = null
    for (const session of this.#sessions.values()) {
      if (session.isFollower && !isFollower) continue
      const isOutranked = isFollower && !session.isFollower
      if (!isOutranked && !(this.#isPast(session.createdMs) && session.partitions.count < partitions.length)) continue
      if (least === null || isLessImportant(session, least)) least = session
    }
    return least
  }

  /** See `SessionPartitions.verify`. */
  verify(): void {
    for (const { partitions } of this.#sessions.values()) partitions.verify()
    this.#implicit.verify()
  }

  #isPast(timeMs: number): boolean {
    return this.#options.clock.monotonicMs() - timeMs > EVICTION_MS
  }

  #newId(): number {
    for (;;) {
      const id = 1 + this.#options.random.below(INT32_MAX - 1)
      if (!this.#sessions.has(id)) return id
    }
  }
}

/**
 * No session keeps a name that is too long for a topic. `SessionCapacity` counts only entries, and a name in a request
 * may have 32 KB.
 */
function hasOverlongName(partitions: readonly FetchPartition[]): boolean {
  return partitions.some(({ topicName }) => topicName.length > TOPIC_NAME_LENGTH_MAX)
}

function isLessImportant(a: Session, b: Session): boolean {
  return a.isFollower === b.isFollower ? a.partitions.count < b.partitions.count : b.isFollower
}

/** The epoch of the session's next request. The largest epoch wraps to 1, because 0 would create a new session. */
export function epochAfter(epoch: number): number {
  return epoch === INT32_MAX ? 1 : epoch + 1
}

function started(
  { id, partitions }: Pick<Session, 'id' | 'partitions'>,
  { incremental }: { readonly incremental: boolean },
): SessionStart {
  return { kind: 'started', sessionId: id, incremental, partitions }
}

interface FetchConnection {
  readonly connectionId: number
  readonly closed: AbortSignal
}

/**
 * A connection that has opened this many sessions in a row without using one gets an implicit session instead. Some
 * clients request a new session with every fetch, and would otherwise fill the session cache.
 */
const UNUSED_SESSIONS_MAX = 8

interface ConnectionState {
  partitions: SessionPartitions | null
  unusedSessions: number
}

/**
 * Keeps the partitions of each connection's last sessionless fetch, so that the next one reads only the partitions that
 * have changed. librdkafka uses no fetch sessions, and lists all its partitions in every request. Kafka has no such
 * cache. Nothing changes on the wire: the response still contains every partition.
 *
 * Invariant: the stored response of an idle partition equals the result of reading it again. As in a real session, a
 * partition stops being idle when it reports a change (`PartitionListener`), when the request for it changes, or when
 * the reader does (`FetchReader`). A leader whose session has expired reports that only with its next periodic check
 * (`LeaderRole.sessionExpired`).
 */
class ImplicitSessions {
  readonly uncached = new Counter()
  readonly #connections = new Map<number, ConnectionState>()
  /** It yields to the capacity of real sessions, so that an implicit session never displaces one. */
  readonly capacity: SessionCapacity

  constructor(capacity: SessionCapacity) {
    this.capacity = capacity
  }

  /**
   * Returns the partitions for a consumer's sessionless fetch. If they cannot be kept, they last only for this fetch.
   */
  list(connection: FetchConnection, requested: readonly FetchPartition[]): SessionPartitions {
    const state = this.#stateOf(connection)
    if (state === null || state.partitions?.isFetching === true) return SessionPartitions.ofOneFetch(requested)
    const kept = state.partitions?.count ?? 0
    const isTooLarge = this.capacity.isTooLarge(requested.length) || hasOverlongName(requested)
    if (isTooLarge || this.capacity.isFull(requested.length - kept)) {
      this.#drop(state)
      this.uncached.add()
      return SessionPartitions.ofOneFetch(requested)
    }
    state.partitions ??= new SessionPartitions()
    state.partitions.list(requested)
    this.capacity.change(state.partitions.count - kept)
    return state.partitions
  }

  /** Called when a consumer requests a session. Returns false if it should not get one. */
  admitsSession({ connectionId }: FetchConnection): boolean {
    return (this.#connections.get(connectionId)?.unusedSessions ?? 0) < UNUSED_SESSIONS_MAX
  }

  /**
   * Called when a consumer was granted a session. A request that a full cache has refused does not count as an unused
   * session.
   */
  openedSession(connection: FetchConnection): void {
    const state = this.#stateOf(connection)
    if (state !== null) state.unusedSessions++
  }

  /** Called when a connection continues or closes a session, which shows that its client supports sessions. */
  usedSession({ connectionId }: FetchConnection): void {
    const state = this.#connections.get(connectionId)
    if (state === undefined) return
    state.unusedSessions = 0
    this.#drop(state)
  }

  /** See `SessionPartitions.verify`. */
  verify(): void {
    for (const { partitions } of this.#connections.values()) partitions?.verify()
  }

  /** Returns null if the connection has closed. */
  #stateOf({ connectionId, closed }: FetchConnection): ConnectionState | null {
    if (closed.aborted) return null
    const known = this.#connections.get(connectionId)
    if (known !== undefined) return known
    const state: ConnectionState = { partitions: null, unusedSessions: 0 }
    this.#connections.set(connectionId, state)
    const forget = () => {
      this.#drop(state)
      this.#connections.delete(connectionId)
    }
    closed.addEventListener('abort', forget, { once: true })
    return state
  }

  #drop(state: ConnectionState): void {
    if (state.partitions === null) return
    this.capacity.change(-state.partitions.count)
    state.partitions.drop()
    state.partitions = null
  }
}
