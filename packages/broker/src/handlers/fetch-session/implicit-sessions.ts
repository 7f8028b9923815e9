/**
 * Keeps the partitions of each connection's last sessionless fetch, so that the next one reads only the partitions that have changed.
 * librdkafka uses no fetch sessions, and lists all its partitions in every request. Kafka has no such cache. Nothing changes on the wire:
 * the response still contains every partition.
 *
 * Invariant: the stored response of an idle partition equals the result of reading it again. As in a real session, a partition stops being
 * idle when it reports a change (`PartitionListener`), when the request for it changes, or when the reader does (`FetchReader`).
 */
import { SessionCapacity } from '../../quotas/session-capacity.ts'
import { type FetchPartition, SessionPartitions } from './session-partitions.ts'

export interface FetchConnection {
  readonly connectionId: number
  readonly closed: AbortSignal
}

/**
 * A connection that has opened this many sessions in a row without using one gets an implicit session instead. Some clients request a new
 * session with every fetch, and would otherwise fill the session cache.
 */
const UNUSED_SESSIONS_MAX = 8

interface ConnectionState {
  partitions: SessionPartitions | null
  unusedSessions: number
}

export class ImplicitSessions {
  readonly #connections = new Map<number, ConnectionState>()
  /** Separate from the capacity of real sessions, so that an implicit session never displaces one. */
  readonly #capacity: SessionCapacity

  constructor(clusterPartitions: () => number) {
    this.#capacity = new SessionCapacity(clusterPartitions)
  }

  /** Returns the partitions for a consumer's sessionless fetch. If they cannot be kept, they last only for this fetch. */
  list(connection: FetchConnection, requested: readonly FetchPartition[]): SessionPartitions {
    const state = this.#stateOf(connection)
    if (state === null || state.partitions?.isFetching === true) return SessionPartitions.ofOneFetch(requested)
    const kept = state.partitions?.count ?? 0
    if (this.#capacity.isTooLarge(requested.length) || this.#capacity.isFull(requested.length - kept)) {
      this.#drop(state)
      return SessionPartitions.ofOneFetch(requested)
    }
    state.partitions ??= new SessionPartitions()
    state.partitions.list(requested)
    this.#capacity.change(state.partitions.count - kept)
    return state.partitions
  }

  /** Called when a consumer requests a session. Returns false if it should not get one. */
  admitsSession(connection: FetchConnection): boolean {
    const state = this.#stateOf(connection)
    return state === null || state.unusedSessions++ < UNUSED_SESSIONS_MAX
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
    this.#capacity.change(-state.partitions.count)
    state.partitions.drop()
    state.partitions = null
  }
}
