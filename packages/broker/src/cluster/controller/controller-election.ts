/**
 * The controller election: this broker writes the `controller` document, tied to a lease, if there is none. The broker
 * whose lease holds the document is the controller; the others wait until the document is removed, and try again.
 * Does not own what the controller does in its term: `controller.ts`.
 *
 * The authorizer of the controller decides who may change the cluster. So a broker without one leaves the election, and its term, to
 * those that have one. It stands only while none of them serves.
 */
import type { Logger } from '@ottla/base/logging'
import { retry, type Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import {
  CONTROLLER_KEY,
  controlsAccess,
  encodeController,
  isEligible,
  type Lease,
  type MetadataImage,
  type MetadataStore,
  type MetadataWatcher,
  NO_CONTROLLER,
  STORE_RETRY_BACKOFF_MS,
  StoreUnavailable,
} from '@ottla/metadata'

export interface ControllerElectionOptions {
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly brokerId: number
  readonly config: () => BrokerConfig
  readonly timers: Timers
  readonly logger: Logger
  /** The broker stops. */
  readonly stopping: AbortSignal
  /** Resolves when the image shows everything that the store held at the call. */
  readonly catchUp: () => Promise<void>
  /** The term of this broker as controller, from its election until `ended` aborts. `epoch`: the controller epoch. */
  readonly serve: (epoch: number, ended: AbortSignal) => Promise<void>
}

/** The pause after a candidacy whose outcome the store did not tell. */
const UNKNOWN_PAUSE_MS = 200

export class ControllerElection {
  readonly #options: ControllerElectionOptions

  constructor(options: ControllerElectionOptions) {
    this.#options = options
  }

  /** Takes part in each election until the broker stops. Rejects when the store has failed for good. */
  async run(): Promise<void> {
    const { stopping, logger, timers } = this.#options
    const canRetry = (error: unknown): boolean => {
      if (!(error instanceof StoreUnavailable)) return false
      logger.warn('Cannot run for controller because the metadata store is unavailable; retrying', {
        event: 'controller.candidacy-failed',
        reason: error.message,
      })
      return true
    }
    const options = { timers, signal: stopping, canRetry, backoffMs: () => STORE_RETRY_BACKOFF_MS }
    while (!stopping.aborted) await retry(() => this.#takePart(), options)
  }

  /** One term of this broker, or one wait for the end of another broker's term. */
  async #takePart(): Promise<void> {
    const { store, brokerId, config, timers } = this.#options
    if (this.#isForOthers(this.#options.watcher.image)) {
      await this.#until((image) => !this.#isForOthers(image))
      return
    }
    const lease = await store.lease(config().int('broker.session.timeout.ms'))
    try {
      const outcome = await store.commit({
        ifRevision: [{ key: CONTROLLER_KEY, revision: 0 }],
        puts: [{ key: CONTROLLER_KEY, value: encodeController(brokerId, config().interBrokerListenerName) }],
        deletes: [],
        lease,
      })
      if (outcome.type === 'committed') await this.#serve(outcome.revision, lease)
      if (outcome.type === 'conflict') await this.#waitForVacancy()
      if (outcome.type === 'unknown') await timers.sleep(UNKNOWN_PAUSE_MS)
    } finally {
      await lease.release()
    }
  }

  async #serve(epoch: number, lease: Lease): Promise<void> {
    const { watcher, stopping, serve } = this.#options
    await watcher.reached(epoch, { signal: stopping })
    await serve(epoch, AbortSignal.any([lease.lost, stopping, this.#deposed(epoch)]))
  }

  /** Whether a broker that serves has an authorizer, and this one has none. */
  #isForOthers(image: MetadataImage): boolean {
    const { brokerId, config } = this.#options
    if (config().hasAuthorizer) return false
    return image.sessions.keys().some((id) => id !== brokerId && isEligible(image, id) && controlsAccess(image, id))
  }

  /**
   * Aborts when the `controller` document of this term is removed while its lease is live, because another broker revoked it, or when
   * another broker should be the controller.
   */
  #deposed(epoch: number): AbortSignal {
    const deposed = new AbortController()
    const isOver = (image: MetadataImage): boolean => image.controllerEpoch !== epoch || this.#isForOthers(image)
    this.#options.watcher.until(isOver, { signal: this.#options.stopping }).then(
      () => deposed.abort(),
      () => deposed.abort(),
    )
    return deposed.signal
  }

  async #waitForVacancy(): Promise<void> {
    // An older image may show the vacancy before the election of the present controller.
    await this.#options.catchUp()
    await this.#until((image) => image.controllerId === NO_CONTROLLER)
  }

  /** A watcher that closes ends the wait, too. The next round then finds the store closed. */
  async #until(isSeen: (image: MetadataImage) => boolean): Promise<void> {
    const { watcher, stopping } = this.#options
    await watcher.until(isSeen, { signal: stopping }).catch(() => undefined)
  }
}
