/** Counts the traffic of a broker process, and fetches the total of all brokers for this broker's services. */

import { type Deferred, deferred } from '@ottla/base'
import type { Traffic } from '@ottla/service/host'
import type { FromBroker } from './ipc-messages.ts'

/** The subset of the broker interface that reports traffic statistics. */
export interface CountedBroker {
  partitions(): Iterable<{ readonly traffic: { readonly inBytes: number; readonly outBytes: number } }>
}

export class TrafficCounts {
  readonly #send: (message: FromBroker) => void
  readonly #brokers: CountedBroker[] = []
  #pending: Deferred<Traffic> | null = null

  constructor(send: (message: FromBroker) => void) {
    this.#send = send
  }

  count(broker: CountedBroker): void {
    this.#brokers.push(broker)
  }

  /** Sends this broker's traffic statistics to the supervisor. */
  reportOwn(): void {
    this.#send({ type: 'traffic', traffic: trafficOf(this.#brokers) })
  }

  /** Requests the total traffic from the supervisor, which queries all brokers and always responds. */
  readonly all = async (): Promise<Traffic> => {
    if (this.#pending === null) {
      this.#pending = deferred()
      this.#send({ type: 'count-all' })
    }
    return await this.#pending.promise
  }

  receiveTotals(traffic: Traffic): void {
    this.#pending?.resolve(traffic)
    this.#pending = null
  }
}

export function trafficOf(brokers: readonly CountedBroker[]): Traffic {
  const sum = { brokers: brokers.length, inBytes: 0, outBytes: 0 }
  for (const broker of brokers) {
    for (const { traffic } of broker.partitions()) {
      sum.inBytes += traffic.inBytes
      sum.outBytes += traffic.outBytes
    }
  }
  return sum
}
