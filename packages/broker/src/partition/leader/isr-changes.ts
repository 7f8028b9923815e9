/**
 * Sends the ISR changes that this broker proposes as a leader to the controller (Kafka's AlterPartition). All proposals
 * of one event loop iteration share a request, and only one request is in flight.
 *
 * A proposal may have been committed although its response was lost. It is therefore retried until the image contains a
 * newer state of the partition; the partition epoch makes retries safe. Retries stop earlier only if a response proves
 * that nothing was committed. For a retried proposal, the controller ensures that no earlier attempt is committed later
 * (isr-plans.ts).
 */

import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Timers } from '@ottla/base/time'
import type { Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import type { IsrProposal } from './leader-epoch-state.ts'

export interface ProposedIsr {
  readonly topicId: Uuid
  readonly index: number
  readonly leaderEpoch: number
  readonly proposal: IsrProposal
  /** Whether the leader is still waiting for this proposal. */
  readonly isCurrent: () => boolean
  /**
   * Called if the controller has definitively rejected the change. The leader drops the proposal and may submit a new
   * proposal.
   */
  readonly withdraw: () => void
}

export interface IsrChangesOptions extends WithProbes {
  readonly brokerId: number
  readonly session: BrokerSession
  readonly controller: Pick<ControllerClient, 'alterPartitions'>
  readonly timers: Timers
  readonly logger: Logger
}

interface WaitingIsr extends ProposedIsr {
  readonly isRepeated: boolean
}

/**
 * An upper bound on the number of queued proposals. It exceeds the number of partitions that a broker can lead, and
 * each partition has at most one proposal at a time.
 */
const WAITING_MAX = 100_000
/**
 * The maximum number of partitions in one request. The controller plans a request without yielding to its event loop,
 * and a broker that returns rejoins thousands of ISRs at once.
 */
const REQUEST_PARTITIONS_MAX = 500
const RETRY_MS = 100
/** The injected delay of a request, which is long enough for a follower to restart, or to leave the ISR again. */
const BUGGIFY_DELAY_MS = 2_000

export class IsrChanges {
  readonly #options: IsrChangesOptions
  #waiting: WaitingIsr[] = []
  #isSending = false
  #isScheduled = false

  constructor(options: IsrChangesOptions) {
    this.#options = options
  }

  propose(proposed: ProposedIsr): void {
    assert(
      this.#waiting.length < WAITING_MAX,
      'Too many ISR proposals are queued: a partition may have only one pending proposal',
    )
    this.#waiting.push({ ...proposed, isRepeated: false })
    if (this.#isSending || this.#isScheduled) return
    this.#isScheduled = true
    this.#options.timers.soon(() => void this.#sendAll())
  }

  async #sendAll(): Promise<void> {
    this.#isScheduled = false
    this.#isSending = true
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.slice(0, REQUEST_PARTITIONS_MAX)
      this.#waiting = this.#waiting.slice(REQUEST_PARTITIONS_MAX)
      await this.#sendBatch(batch)
    }
    this.#isSending = false
  }

  readonly #send: ControllerClient['alterPartitions'] = async (request) => {
    const { controller, timers, probes } = this.#options
    if (probes?.buggify('isr.request-delayed')) await timers.sleep(BUGGIFY_DELAY_MS)
    if (!probes?.buggify('isr.request-timed-out')) return await controller.alterPartitions(request)
    // Simulates a request that has timed out but still takes effect later.
    timers.after(BUGGIFY_DELAY_MS, () => void controller.alterPartitions(request).catch(() => undefined))
    throw new ProtocolError('REQUEST_TIMED_OUT')
  }

  async #sendBatch(batch: readonly WaitingIsr[]): Promise<void> {
    const { brokerId, session, timers, logger } = this.#options
    const partitions = batch.map(({ topicId, index, leaderEpoch, proposal, isRepeated }) => {
      return { topicId, index, leaderEpoch, partitionEpoch: proposal.partitionEpoch, isr: proposal.isr, isRepeated }
    })
    const outcome = await this.#send({ brokerId, brokerEpoch: session.epoch, partitions }).catch(
      (error: unknown) => new ProtocolError('REQUEST_TIMED_OUT', undefined, { cause: error }),
    )
    const undecided = batch.filter((one, i) => {
      const result = outcome instanceof ProtocolError ? outcome.error : outcome[i]
      // The replica has restarted or is fenced, so the ISR is unchanged.
      if (result === 'INELIGIBLE_REPLICA') one.withdraw()
      return typeof result === 'string' && one.isCurrent()
    })
    if (undecided.length === 0) return
    logger.debug('The controller did not accept all ISR changes; retrying', {
      event: 'isr.change-retried',
      count: undecided.length,
    })
    await timers.sleep(RETRY_MS)
    for (const one of undecided) if (one.isCurrent()) this.#waiting.push({ ...one, isRepeated: true })
  }
}
