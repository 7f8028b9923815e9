/**
 * The ends of a single broker, shortly one after the other: its power fails at an operation of its disk, its process is killed, or it
 * stops in an orderly way. The operations of a start are among those at which the power fails.
 */
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

const ABSENCE_MS_MAX = 30
const SYNC_MS_MAX = 100
/** The power fails after at most so many operations. With a small number it often fails while the broker starts. */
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
      log(`broker ${id} has lost its power at operation ${operation} of its disk`)
      this.#startSoon(id)
    })
  }

  /** With slow syncs more is on its way to the disk when the broker ends. */
  #changeSyncs(id: number): void {
    const { cluster, events, random, log } = this.#host
    const msMax = random.below(SYNC_MS_MAX)
    events.count('slow syncs')
    cluster.slowSyncs(id, msMax)
    log(`syncs of broker ${id} take up to ${msMax} ms`)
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
