/**
 * Reports the running brokers to which this broker cannot connect, whether the network fails or they reject it. A
 * broker has its session in the metadata store, so it counts as alive even if it can replicate nothing. The result only
 * informs the operator.
 */
import { errorMessageOf } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { BrokerRegistration, MetadataImage } from '@ottla/metadata'
import { failureDomains } from '../controller/broker-hosts.ts'

/** Attempts must fail for this long. The exchange of the clocks makes one every ten seconds. */
const LASTING_MS = 15_000
/** A failure is forgotten if no attempt has confirmed it for this long. */
const FORGOTTEN_MS = 90_000

export interface PeerFailuresOptions {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly clock: Clock
  readonly logger: Pick<Logger, 'info' | 'error'>
}

type Peer = Pick<BrokerRegistration, 'id' | 'incarnation'>

interface Failure extends Peer {
  readonly reason: string
  readonly firstMs: number
  readonly lastMs: number
}

export class PeerFailures {
  readonly #options: PeerFailuresOptions
  /** The failures since the last connection, by broker id. */
  readonly #failures = new Map<number, Failure>()
  readonly #connected = new Set<number>()
  readonly #reported = new Set<number>()

  constructor(options: PeerFailuresOptions) {
    this.#options = options
  }

  connected({ id }: Peer): void {
    this.#connected.add(id)
    this.#failures.delete(id)
  }

  failed({ id, incarnation }: Peer, error: unknown): void {
    const known = this.#failures.get(id)
    const lastMs = this.#options.clock.monotonicMs()
    const firstMs = known?.incarnation === incarnation && this.#isCurrent(known) ? known.firstMs : lastMs
    this.#failures.set(id, { id, incarnation, reason: errorMessageOf(error), firstMs, lastMs })
  }

  /**
   * Returns why a rolling restart must not proceed, or null: this broker has never connected to another host. Only the
   * brokers that ran before it count, so that a new broker with a wrong address fails no probe of a healthy one.
   */
  problem(): string | null {
    const { brokerId, image } = this.#options
    const { brokers } = image()
    const isOlder = ({ id }: Peer) => brokers.get(id)!.epoch < (brokers.get(brokerId)?.epoch ?? 0)
    const failure = this.#failures.values().find((one) => this.#isCurrent(one) && isOlder(one))
    if (failure === undefined) return null
    const domainOf = failureDomains(image())
    const hasConnected = this.#connected.values().some((id) => brokers.has(id) && domainOf(id) !== domainOf(brokerId))
    return hasConnected ? null : `This broker has not connected to any other broker: ${failure.reason}`
  }

  /** Logs what has changed since the last check. */
  check(): void {
    const { logger } = this.#options
    for (const failure of this.#failures.values()) if (!this.#isCurrent(failure)) this.#failures.delete(failure.id)
    const lasting = new Map(
      this.#failures.entries().filter(([, { firstMs, lastMs }]) => lastMs - firstMs >= LASTING_MS),
    )
    for (const brokerId of this.#reported.difference(lasting)) {
      this.#reported.delete(brokerId)
      logger.info('Connections to another broker have stopped failing', {
        event: 'broker.peer-connection-recovered',
        brokerId,
        ...taskFields('peer-connection', `broker ${brokerId}`),
      })
    }
    for (const [brokerId, { reason }] of lasting) {
      if (this.#reported.has(brokerId)) continue
      this.#reported.add(brokerId)
      logger.error(
        `Cannot connect to broker ${brokerId}, although it is running: ${reason}. Check the firewall between the hosts, advertised.listeners, the certificates and the brokers' password`,
        { event: 'broker.peer-connection-failing', brokerId, ...taskFields('peer-connection', `broker ${brokerId}`) },
      )
    }
  }

  /** A broker that starts, stops or has died is expected to accept no connection. */
  #isCurrent({ id, incarnation, lastMs }: Failure): boolean {
    const { brokers, sessions } = this.#options.image()
    const session = sessions.get(id)
    const isServing = session?.incarnation === incarnation && !session.stopping && brokers.get(id)?.fenced === false
    return isServing && this.#options.clock.monotonicMs() - lastMs < FORGOTTEN_MS
  }
}
