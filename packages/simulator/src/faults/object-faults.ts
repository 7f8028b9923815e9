/**
 * Object store faults, for topics that store their records there: the store fails requests, or is unavailable, slow or
 * full.
 */
import type { ObjectOperation } from './failing-objects.ts'
import type { Fault, FaultHost } from './fault.ts'

const ONE_FAILS_IN = [2, 5, 20] as const
const DOWN_MS_MAX = 6_000
const SLOW_MS = [300, 1_000, 2_500] as const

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

  /** Additional faults for scenarios that focus on the object store. */
  get degradations(): readonly Fault[] {
    return [
      ['slow-get', () => this.#slow('get')],
      ['slow-put', () => this.#slow('put')],
      ['slow-list', () => this.#slow('list')],
      ['slow-delete', () => this.#slow('delete')],
      ['full-object-store', () => this.#fill()],
    ]
  }

  #slow(operation: ObjectOperation): void {
    const { cluster, log, later, pick } = this.#host
    const addedMs = pick(SLOW_MS)
    cluster.objects.latencyMs[operation] += addedMs
    const endMs = later(() => {
      cluster.objects.latencyMs[operation] -= addedMs
    })
    log(`a ${operation.toUpperCase()} of the object store takes up to ${addedMs} ms longer until ${endMs}`)
  }

  #fill(): void {
    const { cluster, log, later } = this.#host
    cluster.objects.isFull = true
    const endMs = later(() => {
      cluster.objects.isFull = false
    })
    log(`the object store is full until ${endMs}`)
  }

  #fail(): void {
    const { cluster, events, log, later, pick } = this.#host
    const oneFailsIn = pick(ONE_FAILS_IN)
    events.count('failing object store')
    cluster.objects.oneFailsIn = oneFailsIn
    const endMs = later(() => {
      cluster.objects.oneFailsIn = 0
    })
    log(`one in ${oneFailsIn} requests to the object store fails until ${endMs}`)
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
