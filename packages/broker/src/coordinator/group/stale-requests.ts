/**
 * Finds requests that come late: the client has taken the connection for broken and has asked again on a newer one, and what it sent
 * on the old one arrives after that. Owns which connection each client of a broker has used last. It is not in the log.
 *
 * A client may also have several connections. So a request on an older one is refused once: a client that still uses this
 * connection asks again there.
 */
import type { Caller } from './group.ts'

/** Only what was asked lately can be overtaken. */
const CLIENTS_MAX = 10_000
const REFUSED_CONNECTIONS_MAX = 8

interface Client {
  readonly newest: number
  /** Older connections on which a request was refused since the last request on the newest one. */
  readonly refused: number[]
}

export class LateCopies {
  /** In the order of their last requests. */
  readonly #clients = new Map<string, Client>()

  /** Whether to refuse the request. `client` names the sender and what it asks for. `mayHarm`: a late copy would undo something. */
  isRefused(client: string, { connectionId }: Pick<Caller, 'connectionId'>, mayHarm: boolean): boolean {
    const known = this.#clients.get(client)
    if (known !== undefined && connectionId < known.newest) return mayHarm && refuseOnce(known.refused, connectionId)
    this.#clients.delete(client)
    this.#clients.set(client, { newest: connectionId, refused: [] })
    if (this.#clients.size > CLIENTS_MAX) this.#clients.delete(this.#clients.keys().next().value!)
    return false
  }
}

/** Each connection has its own refusal, because late copies from several of them may arrive one after the other. */
function refuseOnce(refused: number[], connectionId: number): boolean {
  const at = refused.indexOf(connectionId)
  if (at >= 0) refused.splice(at, 1)
  else if (refused.push(connectionId) > REFUSED_CONNECTIONS_MAX) refused.shift()
  return at < 0
}
