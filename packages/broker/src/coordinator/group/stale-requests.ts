/**
 * Detects stale requests. A request is stale if the client considered its connection broken and retried on a newer
 * connection before the original request arrived. The broker tracks the most recent connection of each client; this
 * state is not in the log.
 *
 * A client may also use several connections at once, so a request on an older connection is rejected only once. If the
 * client still uses that connection, it retries there and the retry is accepted. The next request of a pipelining client
 * is not a retry, so requests are told apart by a digest.
 */
import { BoundedMap } from '@ottla/base'
import type { Caller } from './group.ts'

/** The maximum number of tracked clients. A bound is safe because only recent requests can be overtaken by a retry. */
const CLIENTS_MAX = 10_000
const REJECTED_REQUESTS_MAX = 8

interface Client {
  readonly newest: number
  /** The requests that were rejected on older connections since the last request on the newest connection. */
  readonly rejected: string[]
}

export class StaleRequests {
  /** Ordered by the time of each client's last request. */
  readonly #clients = new BoundedMap<string, Client>(CLIENTS_MAX)

  /** Whether this is the client's first request on a new connection. Must be called before `isRejected`. */
  isFirst(client: string, { connectionId }: Pick<Caller, 'connectionId'>): boolean {
    return connectionId > (this.#clients.get(client)?.newest ?? -1)
  }

  /**
   * Whether to reject the request. `client` identifies the sender and the subject of its request. `undoing` is the
   * request's digest if a stale duplicate would undo a change, and otherwise null.
   */
  isRejected(client: string, { connectionId }: Pick<Caller, 'connectionId'>, undoing: number | null): boolean {
    const known = this.#clients.get(client)
    if (known !== undefined && connectionId < known.newest)
      return undoing !== null && rejectOnce(known.rejected, `${connectionId} ${undoing}`)
    this.#clients.set(client, { newest: connectionId, rejected: [] })
    return false
  }
}

/**
 * Returns true the first time that it is called for a request. Several rejections are tracked, because stale duplicates
 * from several connections may arrive in succession.
 */
function rejectOnce(rejected: string[], request: string): boolean {
  const at = rejected.indexOf(request)
  if (at >= 0) rejected.splice(at, 1)
  else if (rejected.push(request) > REJECTED_REQUESTS_MAX) rejected.shift()
  return at < 0
}
