/**
 * Detects stale requests. A request is stale if the client considered its connection broken and retried on a newer
 * connection before the original request arrived. The broker tracks the most recent connection of each client; this
 * state is not in the log.
 *
 * A client may also use several connections at once, so a request on an older connection is rejected only once. If the
 * client still uses that connection, it retries there and the retry is accepted. The next request of a pipelining client
 * is not a retry, so a digest distinguishes requests. A consumer's automatic commit is retried with newer offsets,
 * so a connection that keeps sending after a rejection counts as retrying too.
 */
import { BoundedMap } from '@ottla/base'
import type { Caller } from './group.ts'

/** The maximum number of tracked clients. A bound is safe because only recent requests can be overtaken by a retry. */
const CLIENTS_MAX = 10_000
const REJECTED_REQUESTS_MAX = 8
/** Delayed requests arrive together. A connection that still sends this long after its first rejection is in use. */
const IN_USE_AFTER_MS = 1_000

/** A request that would undo a change if it were stale. */
export interface Undoing {
  readonly digest: number
  readonly nowMs: number
}

interface Rejection {
  readonly connectionId: number
  readonly digest: number
  /** When the first request of this connection was rejected. */
  readonly sinceMs: number
}

interface Client {
  readonly newest: number
  /** The requests that were rejected on older connections since the last request on the newest connection. */
  rejected: readonly Rejection[]
}

export class StaleRequests {
  /** Ordered by the time of each client's last request. */
  readonly #clients = new BoundedMap<string, Client>(CLIENTS_MAX)

  /** Whether this is the client's first request on a new connection. Must be called before `isRejected`. */
  isFirst(client: string, { connectionId }: Pick<Caller, 'connectionId'>): boolean {
    return connectionId > (this.#clients.get(client)?.newest ?? -1)
  }

  /**
   * Whether to reject the request. `client` identifies the sender and the subject of its request. `undoing` is null
   * if a stale duplicate would undo no change.
   */
  isRejected(client: string, { connectionId }: Pick<Caller, 'connectionId'>, undoing: Undoing | null): boolean {
    const known = this.#clients.get(client)
    if (known !== undefined && connectionId < known.newest)
      return undoing !== null && rejectOnce(known, connectionId, undoing)
    this.#clients.set(client, { newest: connectionId, rejected: [] })
    return false
  }
}

/**
 * Returns true the first time that it is called for a request. Several rejections are tracked, because stale duplicates
 * from several connections may arrive in succession.
 */
function rejectOnce(client: Client, connectionId: number, { digest, nowMs }: Undoing): boolean {
  const own = client.rejected.filter((one) => one.connectionId === connectionId)
  const sinceMs = own[0]?.sinceMs ?? nowMs
  const retried = nowMs - sinceMs >= IN_USE_AFTER_MS ? own : own.filter((one) => one.digest === digest)
  if (retried.length > 0) client.rejected = client.rejected.filter((one) => !retried.includes(one))
  else client.rejected = [...client.rejected, { connectionId, digest, sinceMs }].slice(-REJECTED_REQUESTS_MAX)
  return retried.length === 0
}
