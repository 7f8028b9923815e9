/** Counts the traffic of a broker in a process of its own, and asks for that of all brokers, for the services of this one. */

import { type Deferred, deferred } from '@ottla/base'
import type { Traffic } from '@ottla/service/host'
import type { FromBroker } from './ipc-messages.ts'

/** A broker, as far as its bytes are counted. */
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

  /** For the process that has started this one. */
  tellOwn(): void {
    this.#tell({ type: 'traffic', traffic: trafficOf(this.#brokers) })
  }

  /** The process that has started this one asks all brokers, and always answers. */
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
