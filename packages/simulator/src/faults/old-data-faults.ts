/**
 * Brokers that restart with stale data: from a backup or snapshot, or from a log directory whose disk was temporarily
 * unmounted.
 */
import { type DiskChange, restartChanged } from './changed-restart.ts'
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

/** The age range of the stale data at the time it is restored. */
const AGE_MS_MIN = 300
const AGE_MS_MAX = 2_000

export class OldDataFaults {
  readonly #host: FaultHost
  readonly #processes: ProcessFaults
  /**
   * Whether a backup is waiting to be restored. Only one is allowed at a time, because a second backup would replace
   * the first before that one became stale.
   */
  #isAging = false

  constructor(host: FaultHost, processes: ProcessFaults) {
    this.#host = host
    this.#processes = processes
  }

  get all(): readonly Fault[] {
    return [['old-data', (id) => this.#begin(id)]]
  }

  #begin(id: number): void {
    const { cluster, random, after } = this.#host
    if (cluster.serving(id) === null || this.#isAging) return
    const hasTwo = cluster.secondDirectory(id) !== 'none'
    const old = hasTwo && random.below(2) === 0 ? this.#unmountDirectory(id) : this.#copied(id)
    if (old === null) return
    this.#isAging = true
    after(AGE_MS_MIN + random.below(AGE_MS_MAX), () => {
      this.#isAging = false
      restartChanged(this.#host, Object.assign(old, { id, processes: this.#processes }))
    })
  }

  /** Takes a backup, either while the broker is running or while it is stopped for a restart. */
  #copied(id: number): DiskChange {
    const { cluster, events, random, log } = this.#host
    const copy = (): void => {
      events.count('data copied')
      cluster.copyData(id)
      log(`a backup of broker ${id} is taken`)
    }
    const isSnapshot = random.below(2) === 0
    if (isSnapshot) copy()
    this.#processes.stop(id, () => {
      if (!isSnapshot) copy()
      this.#host.start(id)
    })
    const change = (): void => {
      if (!cluster.hasOldCopy(id)) return
      events.count('old copy restored')
      cluster.replaceDisk(id, { isRestored: true })
      log(`the disk of broker ${id} is restored from the stale backup`)
    }
    return { isLoss: true, change }
  }

  /**
   * Unmounts a log directory. Until it is remounted, `log.dirs` either points to the empty mount point or omits the
   * directory.
   */
  #unmountDirectory(id: number): DiskChange | null {
    const { cluster, events, random, log } = this.#host
    if (cluster.secondDirectory(id) === 'there') {
      const isNamed = random.below(2) === 0
      if (!this.#processes.isSpare(id)) return null
      this.#processes.end(id, { power: false })
      cluster.takeDirectory(id, { isNamed })
      events.count('log directory away')
      log(`a log directory of broker ${id} is unmounted${isNamed ? ', leaving an empty directory' : ''}`)
      this.#host.start(id)
    }
    const isThere = (): boolean => ['none', 'there'].includes(cluster.secondDirectory(id))
    const change = (): void => {
      if (isThere()) return
      events.count('log directory back')
      cluster.returnDirectory(id)
      log(`the log directory of broker ${id} is remounted unchanged`)
    }
    return {
      // Remounting loses any data that the broker wrote to the empty mount point.
      get isLoss() {
        return cluster.secondDirectory(id) === 'replaced'
      },
      change,
    }
  }
}
