/** The phase of a run in which faults are injected. */
import type { SimulatedCluster } from '../cluster.ts'
import { clusterFaults } from '../faults/cluster-faults.ts'
import { FaultSchedule } from '../faults/fault-schedule.ts'
import type { Trial } from '../search/trial.ts'
import type { JobHistory } from './job-history.ts'

/**
 * Clock faults are excluded, because delayed jobs become due by the leader's clock while the checkers use the true
 * time.
 */
const EXCLUDED_FAULTS = ['broker-clock', 'client-clock']
const RECOVERY_MS_MAX = 60_000

/** Injects faults, and resolves when the cluster has recovered from them. `step` advances the time a little. */
export async function runOutage(
  { cluster, trial, history }: { cluster: SimulatedCluster; trial: Trial; history: JobHistory },
  step: () => Promise<void>,
): Promise<void> {
  const { time } = cluster
  const outage = history.beginOutage(time.monotonicMs())
  const schedule = new FaultSchedule({
    cluster,
    trial,
    faults: (host) => clusterFaults(host).filter(([name]) => !EXCLUDED_FAULTS.includes(name)),
  })
  while (time.monotonicMs() < outage.fromMs + trial.faultsMs) await step()
  schedule.heal()
  const isInSync = (): boolean =>
    cluster.image.topicsByName
      .values()
      .every(({ partitions }) =>
        partitions.every(({ leader, isr, replicas }) => leader >= 0 && isr.length === replicas.length),
      )
  const endMs = time.monotonicMs() + RECOVERY_MS_MAX
  do {
    if (time.monotonicMs() > endMs) throw new Error(`The run is still waiting after ${RECOVERY_MS_MAX} ms`)
    await step()
  } while (schedule.calmSinceMs === null || !isInSync())
  trial.log('the cluster has recovered')
  outage.toMs = time.monotonicMs()
}
