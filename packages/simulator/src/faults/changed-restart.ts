/**
 * Restarts a broker with a modified disk at a time when the broker could be elected leader. If the modification removed
 * data and the cluster does not detect this, the other replicas truncate to this broker's log.
 */
import type { FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

export interface DiskChange {
  /** Whether the disk modification loses data. If so, it is applied only while the other replicas have all records. */
  readonly isLoss: boolean
  /** Called while the broker is stopped. */
  readonly change: () => void
}

interface Restart extends DiskChange {
  readonly id: number
  readonly processes: ProcessFaults
}

/**
 * The maximum time for which the modified broker is the only running broker. It is usually long enough for an election.
 */
const ALONE_MS_MAX = 4_000
/**
 * One in this many crashes kills only the process, so the page cache survives and recovery needs no journal. The others
 * are power failures.
 */
const KILLED_ONE_IN = 4
/** The delay between two broker shutdowns. */
const STEP_MS_MAX = 1_000
/** An fsync latency that makes a broker catch up slowly. */
const SLOW_SYNC_MS = 200

export function restartChanged(host: FaultHost, restart: Restart): void {
  if (host.random.below(2) === 0) firstOfAll(host, restart)
  else whileAnotherIsDown(host, restart)
}

/** Crashes all brokers, and restarts the modified broker first. */
function firstOfAll({ cluster, random, later, start }: FaultHost, restart: Restart): void {
  const { id, processes } = restart
  if (restart.isLoss && !processes.isSpare(id)) return
  for (const one of cluster.ids) {
    if (!cluster.isRunning(one)) continue
    processes.end(one, { power: random.below(KILLED_ONE_IN) > 0 })
    if (one !== id) later(() => start(one), ALONE_MS_MAX)
  }
  restart.change()
  start(id)
}

/**
 * Restarts the modified broker while a second broker is down, and shuts a third broker down as soon as the modified
 * broker has restarted.
 */
function whileAnotherIsDown({ cluster, random, after, later, pick, start }: FaultHost, restart: Restart): void {
  const { id, processes } = restart
  const down = pick(cluster.ids.filter((other) => other !== id))
  const last = cluster.ids.find((other) => other !== id && other !== down)!
  const shutDown = (other: number): void => {
    processes.stop(other, () => later(() => start(other), ALONE_MS_MAX))
  }
  shutDown(down)
  const backMs = random.below(STEP_MS_MAX)
  after(backMs, () => {
    if (restart.isLoss && !processes.isSpare(id)) return
    if (cluster.isRunning(id)) processes.end(id, { power: random.below(KILLED_ONE_IN) > 0 })
    restart.change()
    start(id)
  })
  cluster.slowSyncs(id, SLOW_SYNC_MS)
  after(backMs + random.below(STEP_MS_MAX), () => {
    shutDown(last)
    cluster.slowSyncs(id)
  })
}
