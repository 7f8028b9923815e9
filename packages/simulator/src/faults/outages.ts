/**
 * Repeated outages of a single broker in quick succession: a power failure at a disk operation, a kill, or a clean
 * shutdown. The power can also fail during startup.
 */
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

const ABSENCE_MS_MAX = 30
const SYNC_MS_MAX = 100
/**
 * The maximum number of disk operations before the power failure. With a small value, the failure often occurs during
 * startup.
 */
const OPERATIONS_MAX = [30, 100, 300] as const

export class Outages {
  readonly #host: FaultHost
  readonly #processes: ProcessFaults
  #isPowerFailing = false
  #isOver = false

  constructor(host: FaultHost, processes: ProcessFaults) {
    this.#host = host
    this.#processes = processes
    const { cluster, atTheEnd } = host
    atTheEnd(() => {
      this.#isOver = true
      for (const id of cluster.ids) {
        cluster.keepPower(id)
        cluster.slowSyncs(id)
      }
    })
  }

  get all(): readonly Fault[] {
    return [
      ['slow-fsync', (id) => this.#changeSyncs(id)],
      ['power-loss', (id) => this.#losePowerAtOperation(id)],
      ['kill', (id) => this.#kill(id)],
      ['shutdown', (id) => this.#processes.stop(id, () => this.#startSoon(id))],
    ]
  }

  #losePowerAtOperation(id: number): void {
    const { cluster, events, random, log, pick } = this.#host
    if (this.#isPowerFailing || this.#isOver) return
    this.#isPowerFailing = true
    const operation = 1 + random.below(pick(OPERATIONS_MAX))
    cluster.losePowerAt(id, operation, () => {
      this.#isPowerFailing = false
      events.count('power loss at an operation')
      log(`broker ${id} lost power at disk operation ${operation}`)
      this.#startSoon(id)
    })
  }

  /** Picks a random fsync latency. With slow fsyncs, more data is unsynced when the broker goes down. */
  #changeSyncs(id: number): void {
    const { cluster, events, random, log } = this.#host
    const msMax = random.below(SYNC_MS_MAX)
    events.count('slow syncs')
    cluster.slowSyncs(id, msMax)
    log(`fsyncs of broker ${id} take up to ${msMax} ms`)
  }

  #kill(id: number): void {
    if (!this.#host.cluster.isRunning(id)) return
    this.#processes.end(id, { power: false })
    this.#isPowerFailing = false
    this.#startSoon(id)
  }

  #startSoon(id: number): void {
    const { random, after } = this.#host
    after(random.below(ABSENCE_MS_MAX), () => {
      this.#host.start(id)
      if (random.below(2) === 0) this.#losePowerAtOperation(id)
    })
  }
}
