/**
 * Reports clients whose requests are too old as a problem of the broker, because a producer with acks=0 never learns of
 * its loss.
 */
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { DecodeError } from '@ottla/protocol'

/** Clients choose their ids, so at most CLIENTS_MAX of them are reported in each period, once each. */
const PERIOD_MS = 60_000
const CLIENTS_MAX = 5

/** Closes the connection of a client that has been reported recently, without another line in the log. */
export class ReportedClientError extends DecodeError {}

export class OutdatedClients {
  readonly #logger: Logger
  readonly #clock: Clock
  readonly #reported = new Set<string>()
  #periodEndMs = Number.NEGATIVE_INFINITY

  constructor({ logger, clock }: { readonly logger: Logger; readonly clock: Clock }) {
    this.#logger = logger
    this.#clock = clock
  }

  /** Returns whether the client had already been reported in this period. `client` is its quoted id. */
  report(client: string, { address, api, remedy }: Readonly<Record<'address' | 'api' | 'remedy', string>>): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + PERIOD_MS
      this.#reported.clear()
    }
    if (this.#reported.has(client)) return true
    if (this.#reported.size === CLIENTS_MAX) return false
    this.#reported.add(client)
    this.#logger.warn(`The client ${client} at ${address} is too old, so its ${api} requests are rejected. ${remedy}`, {
      event: 'request.client-outdated',
      ...taskFields('outdated-client', client),
    })
    return false
  }
}
