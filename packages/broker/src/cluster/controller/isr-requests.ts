/**
 * Batches the AlterPartition requests of leaders for 50 ms. The failure of one broker causes many requests, which can
 * share one commit.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Outcome } from '../commands/controller-client.ts'
import type { AlteredPartition, AlterPartitions } from '../commands/partition-commands.ts'

export interface IsrRequestsOptions {
  readonly timers: Timers
  /** Returns one outcome for each request, in order, or a single error if the whole batch fails. */
  readonly alter: (requests: readonly AlterPartitions[]) => Promise<Outcome<Outcome<AlteredPartition[]>[]>>
}

interface IsrRequest {
  readonly request: AlterPartitions
  readonly done: Deferred<Outcome<AlteredPartition[]>>
}

const WAITING_MAX = 1000
const LINGER_MS = 50

export class IsrRequests {
  readonly #options: IsrRequestsOptions
  #waiting: IsrRequest[] = []

  constructor(options: IsrRequestsOptions) {
    this.#options = options
  }

  /** Returns REQUEST_TIMED_OUT if too many requests are waiting. */
  submit(request: AlterPartitions): Promise<Outcome<AlteredPartition[]>> {
    if (this.#waiting.length >= WAITING_MAX) return Promise.resolve(new ProtocolError('REQUEST_TIMED_OUT'))
    const done = deferred<Outcome<AlteredPartition[]>>()
    this.#waiting.push({ request, done })
    if (this.#waiting.length === 1) this.#options.timers.after(LINGER_MS, () => void this.#alterBatch())
    return done.promise
  }

  async #alterBatch(): Promise<void> {
    const gathered = this.#waiting
    this.#waiting = []
    try {
      const outcome = await this.#options.alter(gathered.map(({ request }) => request))
      for (const [i, { done }] of gathered.entries()) {
        done.resolve(outcome instanceof ProtocolError ? outcome : outcome[i]!)
      }
    } catch (error) {
      for (const { done } of gathered) done.reject(error)
    }
  }
}
