/** Faults of the object store, for topics that have their records there: it is slow and fails now and then, or answers nobody. */
import type { Fault, FaultHost } from './fault.ts'

const ONE_FAILS_IN = [2, 5, 20] as const
const DOWN_MS_MAX = 6_000

export class ObjectFaults {
  readonly #host: FaultHost

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    return [
      ['failing-object-store', () => this.#fail()],
      ['object-store-outage', () => this.#down()],
    ]
  }

  #fail(): void {
    const { cluster, events, log, later, pick } = this.#host
    const oneFailsIn = pick(ONE_FAILS_IN)
    events.count('failing object store')
    cluster.objects.oneFailsIn = oneFailsIn
    const endMs = later(() => {
      cluster.objects.oneFailsIn = 0
    })
    log(`one of ${oneFailsIn} requests to the object store fails until ${endMs}`)
  }

  #down(): void {
    const { cluster, events, log, later } = this.#host
    events.count('object store down')
    cluster.objects.isDown = true
    const endMs = later(() => {
      cluster.objects.isDown = false
    }, DOWN_MS_MAX)
    log(`the object store is down until ${endMs}`)
  }
}
