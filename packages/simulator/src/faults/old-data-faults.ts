/**
 * Brokers that come back with older data than the cluster knows them to have: from a backup or a snapshot, or with a log directory
 * whose disk was away for a while.
 */
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

/** How old the data are when they come back. */
const AGE_MS_MIN = 1_000
const AGE_MS_MAX = 8_000
/** The time for which the broker with old data is alone. Mostly long enough for it to lead, if the controller lets it. */
const ALONE_MS_MAX = 6_000
/** Between two brokers that stop. */
const STEP_MS_MAX = 1_000
/** Makes a broker catch up slowly. */
const SLOW_SYNC_MS = 200

/** How a broker that does not run gets old data. */
interface OldData {
  /** Whether the broker loses what it has written since. Then the rules for replaced disks hold. */
  readonly isLoss: boolean
  readonly putBack: () => void
}

export class OldDataFaults {
  readonly #host: FaultHost
  readonly #processes: ProcessFaults

  constructor(host: FaultHost, processes: ProcessFaults) {
    this.#host = host
    this.#processes = processes
  }

  get all(): readonly Fault[] {
    return [['old-data', (id) => this.#begin(id)]]
  }

  #begin(id: number): void {
    const { cluster, random, after } = this.#host
    if (cluster.serving(id) === null) return
    const hasTwo = cluster.secondDirectory(id) !== 'none'
    const old = hasTwo && random.below(2) === 0 ? this.#directoryAway(id) : this.#copied(id)
    if (old === null) return
    const comeBack = random.below(2) === 0 ? () => this.#firstOfAll(id, old) : () => this.#besideOne(id, old)
    after(AGE_MS_MIN + random.below(AGE_MS_MAX), comeBack)
  }

  /** While the broker runs, or between two of its processes. */
  #copied(id: number): OldData {
    const { cluster, events, random, log } = this.#host
    const copy = (): void => {
      events.count('data copied')
      cluster.copyData(id)
      log(`the data of broker ${id} are copied`)
    }
    const isSnapshot = random.below(2) === 0
    if (isSnapshot) copy()
    this.#processes.stop(id, () => {
      if (!isSnapshot) copy()
      this.#host.start(id)
    })
    const putBack = (): void => {
      if (!cluster.hasOldCopy(id)) return
      events.count('old copy restored')
      cluster.replaceDisk(id, { isRestored: true })
      log(`broker ${id} gets a disk with the old copy`)
    }
    return { isLoss: true, putBack }
  }

  /** Until its disk is back, `log.dirs` names an empty directory in its place, or only the other directory. */
  #directoryAway(id: number): OldData | null {
    const { cluster, events, random, log } = this.#host
    if (cluster.secondDirectory(id) === 'there') {
      const isNamed = random.below(2) === 0
      if (!this.#processes.isSpare(id)) return null
      this.#processes.end(id, { power: false })
      cluster.takeDirectory(id, { isNamed })
      events.count('log directory away')
      log(`a log directory of broker ${id} is away${isNamed ? ', and an empty one is in its place' : ''}`)
      this.#host.start(id)
    }
    const isThere = (): boolean => ['none', 'there'].includes(cluster.secondDirectory(id))
    const putBack = (): void => {
      if (isThere()) return
      events.count('log directory back')
      cluster.returnDirectory(id)
      log(`the log directory of broker ${id} is back as it was`)
    }
    return {
      // What the broker has written to the empty directory is hidden then.
      get isLoss() {
        return cluster.secondDirectory(id) === 'replaced'
      },
      putBack,
    }
  }

  /** All brokers die, and this one comes back first. */
  #firstOfAll(id: number, old: OldData): void {
    const { cluster, random, after } = this.#host
    if (old.isLoss && !this.#processes.isSpare(id)) return
    for (const one of cluster.ids) {
      if (!cluster.isRunning(one)) continue
      this.#processes.end(one, { power: random.below(2) === 0 })
      if (one !== id) after(random.below(ALONE_MS_MAX), () => this.#host.start(one))
    }
    old.putBack()
    this.#host.start(id)
  }

  /** Another broker is away, and the third one stops as soon as this one is back. */
  #besideOne(id: number, old: OldData): void {
    const { cluster, random, after, pick } = this.#host
    const away = pick(cluster.ids.filter((other) => other !== id))
    const last = cluster.ids.find((other) => other !== id && other !== away)!
    const stops = (other: number): void => {
      this.#processes.stop(other, () => after(random.below(ALONE_MS_MAX), () => this.#host.start(other)))
    }
    stops(away)
    const backMs = random.below(STEP_MS_MAX)
    after(backMs, () => {
      if (old.isLoss && !this.#processes.isSpare(id)) return
      if (cluster.isRunning(id)) this.#processes.end(id, { power: false })
      old.putBack()
      this.#host.start(id)
    })
    // Until then it catches up slowly.
    cluster.slowSyncs(id, SLOW_SYNC_MS)
    after(backMs + random.below(STEP_MS_MAX), () => {
      stops(last)
      cluster.slowSyncs(id)
    })
  }
}
