/**
 * Detects stale requests. A request is stale if the client considered its connection broken and retried on a newer
 * connection before the original request arrived. The broker tracks the most recent connection of each client; this
 * state is not in the log.
 *
 * A client may also use several connections at once, so a request on an older connection is rejected only once. If the
 * client still uses that connection, it retries there and the retry is accepted.
 */
import { BoundedMap } from '@ottla/base'
import type { Caller } from './group.ts'

/** The maximum number of tracked clients. A bound is safe because only recent requests can be overtaken by a retry. */
const CLIENTS_MAX = 10_000
const REJECTED_CONNECTIONS_MAX = 8

interface Client {
  readonly newest: number
  /** Older connections on which a request was rejected since the last request on the newest connection. */
  readonly rejected: number[]
}

export class StaleRequests {
  /** Ordered by the time of each client's last request. */
  readonly #clients = new BoundedMap<string, Client>(CLIENTS_MAX)

  /** Whether this is the client's first request on a new connection. Must be called before `isRejected`. */
  isFirst(client: string, { connectionId }: Pick<Caller, 'connectionId'>): boolean {
    return connectionId > (this.#clients.get(client)?.newest ?? -1)
  }

  /**
   * Whether to reject the request. `client` identifies the sender and the subject of its request. `wouldUndo` is true
   * if a stale duplicate would undo a change.
   */
  isRejected(client: string, { connectionId }: Pick<Caller, 'connectionId'>, wouldUndo: boolean): boolean {
    const known = this.#clients.get(client)
    if (known !== undefined && connectionId < known.newest) return wouldUndo && rejectOnce(known.rejected, connectionId)
    this.#clients.set(client, { newest: connectionId, rejected: [] })
    return false
  }
}

/**
 * Returns true the first time that it is called for a connection. Rejections are tracked per connection, because stale
 * duplicates from several connections may arrive in succession.
 */
function rejectOnce(rejected: number[], connectionId: number): boolean {
  const at = rejected.indexOf(connectionId)
  if (at >= 0) rejected.splice(at, 1)
  else if (rejected.push(connectionId) > REJECTED_CONNECTIONS_MAX) rejected.shift()
  return at < 0
}
