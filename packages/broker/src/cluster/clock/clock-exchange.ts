/**
 * Carries the questions for the time between this broker and the others (DescribeClock), and detects from them that the
 * others cannot reach this broker. A broker that answers also asks, so if another broker answers and none has ever
 * asked, the advertised address is unusable. Earlier releases do neither. The result only informs the operator.
 *
 * The brokers of a host share its clock and its firewall, so they do not ask each other, unless the whole cluster is on
 * that host.
 */
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { endpointOf, type MetadataImage, type Uuid } from '@ottla/metadata'
import { failureDomains } from '../controller/broker-hosts.ts'
import type { ClockReport, Peer } from './deletion-clock.ts'

/** The others ask at once, and again every ten seconds. After this time, their silence is logged. */
const SILENCE_MS_MAX = 15_000

export interface ClockExchangeOptions {
  readonly brokerId: number
  /** The name of the inter-broker listener. */
  readonly listener: string
  readonly image: () => MetadataImage
  /** Resolves to the report of another broker, or to null if it gives none. Never rejects. */
  readonly ask: (brokerId: number) => Promise<ClockReport | null>
  readonly clock: Clock
  readonly logger: Logger
}

export class ClockExchange {
  readonly #options: ClockExchangeOptions
  /** The process of each broker that this broker has asked last. */
  readonly #asked = new Map<number, Uuid | undefined>()
  /** The brokers that have answered, with the monotonic time of their first answer. */
  readonly #answeredMs = new Map<number, number>()
  #isReached = false
  #isLogged = false

  constructor(options: ClockExchangeOptions) {
    this.#options = options
  }

  /** Why a rolling restart must not proceed, or null. `hasAsked` is whether this broker has asked all others once. */
  problem({ hasAsked }: { readonly hasAsked: boolean }): string | null {
    const { brokerId, listener, image } = this.#options
    const { brokers, sessions } = image()
    const mustBeAsked = hasAsked
      ? this.#answeredMs.keys().some((id) => sessions.has(id))
      : this.peers().some(({ isLive }) => isLive)
    if (this.#isReached || !mustBeAsked) return null
    const own = brokers.get(brokerId)
    const address = own && endpointOf(own, listener)
    return `No other broker has reached this broker at its advertised address ${address?.host}:${address?.port}. Check advertised.listeners, the firewall, and the listener's security settings`
  }

  peers(): Peer[] {
    const image = this.#options.image()
    const domainOf = failureDomains(image)
    return [...image.brokers.keys()]
      .filter((id) => domainOf(id) !== domainOf(this.#options.brokerId))
      .map((id) => ({ id, domain: domainOf(id), isLive: image.sessions.has(id) }))
  }

  async timeOf(brokerId: number): Promise<ClockReport | null> {
    const { image, ask, clock, logger } = this.#options
    this.#asked.set(brokerId, image().sessions.get(brokerId)?.incarnation)
    const report = await ask(brokerId)
    if (report === null) {
      this.#answeredMs.delete(brokerId)
      return null
    }
    const sinceMs = this.#answeredMs.get(brokerId) ?? clock.monotonicMs()
    this.#answeredMs.set(brokerId, sinceMs)
    const problem = clock.monotonicMs() - sinceMs < SILENCE_MS_MAX ? null : this.problem({ hasAsked: true })
    if (problem !== null && !this.#isLogged) {
      this.#isLogged = true
      logger.error(problem, { event: 'listener.unreached', ...taskFields('advertised-address') })
    }
    return report
  }

  /**
   * Called when another broker asks. It may just have started, so each new process is asked in return, without waiting
   * for a round.
   */
  reached(): void {
    const { image, logger } = this.#options
    if (this.#isLogged && !this.#isReached)
      logger.info('This broker is reachable at its advertised address', {
        event: 'listener.reached',
        ...taskFields('advertised-address'),
      })
    this.#isReached = true
    for (const { id, isLive } of this.peers())
      if (isLive && this.#asked.get(id) !== image().sessions.get(id)!.incarnation) void this.timeOf(id)
  }
}
