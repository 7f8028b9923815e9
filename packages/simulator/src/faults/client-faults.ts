/** Client programs that are suspended for a while, as in a debugger or on a closed laptop. */
import type { Fault, FaultHost } from './fault.ts'

/** Longer than the session timeout of a group's member. */
const PAUSE_MS_MAX = 20_000

export class ClientFaults {
  readonly #host: FaultHost

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    return [['client-pause', () => this.#pause()]]
  }

  #pause(): void {
    const { cluster, events, log, later, pick } = this.#host
    const { clients } = cluster
    const host = pick(clients.hosts)
    events.count('client pause')
    clients.pause(host)
    const endMs = later(() => clients.goOn(host), PAUSE_MS_MAX)
    log(`${host} stands still until ${endMs}`)
  }
}
