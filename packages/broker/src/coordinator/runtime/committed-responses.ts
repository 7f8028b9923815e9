/**
 * Sends a state machine's responses once their state is committed. If this broker has lost its session in the metadata
 * store, another broker may have taken over, and may have members and offsets that this broker's state lacks. A
 * response then waits for a confirmation that this broker was still the leader when it computed the response
 * (partition/leader/leadership-confirmations.ts). Without that confirmation, the request fails, and the client
 * rediscovers the coordinator.
 */
import type { SharedLimit } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import type { Partition } from '../../partition/partition.ts'
import { areTooManyParked, rejectResponses } from './parked-responses.ts'
import type { PendingResponse } from './state-machine.ts'

export interface CommittedResponsesOptions {
  readonly partition: Pick<Partition, 'leaderRole'>
  readonly clock: Clock
  readonly timers: Timers
  readonly allParked?: SharedLimit
}

export class CommittedResponses {
  readonly #options: CommittedResponsesOptions
  /** The responses of each step that is waiting for a leadership confirmation. */
  readonly #unconfirmed = new Set<readonly PendingResponse[]>()

  constructor(options: CommittedResponsesOptions) {
    this.#options = options
  }

  /** `decidedMs` is the monotonic time at which the responses were computed. */
  send(responses: readonly PendingResponse[], decidedMs = this.#options.clock.monotonicMs()): void {
    const { leaderRole } = this.#options.partition
    if (leaderRole === null) return rejectResponses(responses, 'NOT_COORDINATOR')
    if (leaderRole.hasLease) return this.#give(responses)
    if (areTooManyParked(this.#unconfirmed.size, this.#options.allParked))
      return rejectResponses(responses, 'COORDINATOR_NOT_AVAILABLE')
    this.#unconfirmed.add(responses)
    leaderRole.confirmLeadership(decidedMs, (isConfirmed) => {
      if (!this.#unconfirmed.delete(responses)) return
      if (!isConfirmed) return rejectResponses(responses, 'NOT_COORDINATOR')
      for (const response of responses) this.#options.timers.scheduler.resume('sessions', () => response.give())
    })
  }

  get unconfirmedCount(): number {
    return this.#unconfirmed.size
  }

  /** Whether a response computed now would be sent immediately. */
  get hasLease(): boolean {
    return this.#options.partition.leaderRole?.hasLease === true
  }

  rejectAll(): void {
    for (const responses of this.#unconfirmed) rejectResponses(responses, 'NOT_COORDINATOR')
    this.#unconfirmed.clear()
  }

  /**
   * A step may have a response for each member of a large group. Each response must be encoded and written to a socket,
   * so only the first is sent at once. The others are sent even if the state machine is unloaded meanwhile.
   */
  #give(responses: readonly PendingResponse[]): void {
    for (const [index, response] of responses.entries()) {
      if (index === 0) response.give()
      else this.#options.timers.scheduler.resume('sessions', () => response.give())
    }
  }
}
