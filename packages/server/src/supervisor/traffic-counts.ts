/** Counts the traffic of a broker process, and fetches the total of all brokers for this broker's services. */

import { type Deferred, deferred } from '@ottla/base'
import type { Traffic } from '@ottla/service/host'
import type { FromBroker } from './ipc-messages.ts'

/** The part of a broker that counts bytes. */
export interface CountedBroker {
  partitions(): Iterable<{ readonly traffic: { readonly inBytes: number; readonly outBytes: number } }>
}

export class TrafficCounts {
  readonly #tell: (message: FromBroker) => void
  readonly #brokers: CountedBroker[] = []
  #asked: Deferred<Traffic> | null = null

  constructor(tell: (message: FromBroker) => void) {
    this.#tell = tell
  }

  count(broker: CountedBroker): void {
    this.#brokers.push(broker)
  }

  /** Sends this broker's traffic statistics to the supervisor. */
  reportOwn(): void {
    this.#tell({ type: 'traffic', traffic: trafficOf(this.#brokers) })
  }

  /** Requests the total traffic from the supervisor, which queries all brokers and always responds. */
  readonly all = async (): Promise<Traffic> => {
    if (this.#asked === null) {
      this.#asked = deferred()
      this.#tell({ type: 'count-all' })
    }
    return await this.#asked.promise
  }

  learnAll(traffic: Traffic): void {
    this.#asked?.resolve(traffic)
    this.#asked = null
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
