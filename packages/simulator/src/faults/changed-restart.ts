/**
 * Restarts a broker with a changed disk at a moment at which it may become the leader. If the change has removed data and the cluster does
 * not notice, the other replicas truncate to what this broker has left.
 */
import type { FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

export interface DiskChange {
  /** Whether the broker loses data by it. Then it happens only while the other replicas have everything. */
  readonly isLoss: boolean
  /** Called while the broker does not run. */
  readonly change: () => void
}

interface Restart extends DiskChange {
  readonly id: number
  readonly processes: ProcessFaults
}

/** The time for which the changed broker is alone. Usually long enough for it to lead, if the controller lets it. */
const ALONE_MS_MAX = 4_000
/** The others lose power. A killed process leaves its page cache, so recovery needs no journal. */
const KILLED_ONE_IN = 4
/** Between two brokers that shut down. */
const STEP_MS_MAX = 1_000
/** Makes a broker catch up slowly. */
const SLOW_SYNC_MS = 200

export function restartChanged(host: FaultHost, restart: Restart): void {
  if (host.random.below(2) === 0) firstOfAll(host, restart)
  else besideOne(host, restart)
}

/** All brokers die, and this one returns first. */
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

/** Another broker is down, and a third one shuts down as soon as this one has returned. */
function besideOne({ cluster, random, after, later, pick, start }: FaultHost, restart: Restart): void {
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
