/**
 * One link between brokers fails for longer than any timeout, with the default timeouts.
 *
 * Invariants: during the fault, every partition, group and transaction makes progress within the fault's time. A fault
 * that cuts nothing moves no leader, and a single cut only those that must talk to every broker. Afterwards all
 * replicas are in sync, and have each acknowledged record once.
 */
import { isInternalTopic, type MetadataImage } from '@ottla/metadata'
import { Liveness, RECOVERY_MS_MAX } from '../checkers/liveness.ts'
import { SimulatedCluster } from '../cluster.ts'
import { paceOf } from '../pace.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'
import { LINK_FAULTS, type LinkFault, type LinkFaultName } from './link-faults.ts'
import { DEAD_LETTERS, ProgressLoad, SINGLE, STRICT } from './progress-load.ts'

export interface Cut {
  readonly brokers: number
  readonly fault: LinkFaultName
  /** Indexes into the brokers, of which the controller is the first. */
  readonly ends: readonly [number, number]
}

export const LASTING_CUTS_SCENARIO: Scenario = {
  name: 'lasting-cuts',
  summary: 'a link or direction between brokers is cut, silent, slow or flapping, and clients must progress meanwhile',
  faultsMs: 40_000,
  expected: [],
  knownFaults: [],
  run: (trial) => {
    const brokers = trial.pick('brokers', [3, 3, 3, 2, 4, 5])
    const fault = trial.pick('fault', Object.keys(LINK_FAULTS) as [LinkFaultName, ...LinkFaultName[]])
    const random = trial.random('ends')
    const first = random.below(brokers)
    return runCut(trial, { brokers, fault, ends: [first, (first + 1 + random.below(brokers - 1)) % brokers] })
  },
}

/** Resolves with the anomalies. */
export async function runCut(trial: Trial, cut: Cut): Promise<string[]> {
  const cluster = await startCluster(trial, cut.brokers)
  const { time } = cluster
  const load = new ProgressLoad(cluster, trial.log)
  await load.start()
  await time.run(trial.random('start').below(2_000))
  const before = cluster.image
  await runFault(trial, { cluster, cut })
  const fault: LinkFault = LINK_FAULTS[cut.fault]
  const excused = [...(fault.sparesOneDirection ? [] : [STRICT]), ...(fault.stopsBroker ? [SINGLE] : [])]
  const pauses = [...load.takePauses()].filter(([actor]) => !excused.some((topic) => actor.includes(topic)))
  trial.log(`the longest pause is ${Math.round(Math.max(...pauses.map(([, ms]) => ms)))} ms`)
  const anomalies = [
    ...pauses.flatMap(([actor, ms]) => (ms > fault.pauseMsMax ? `no progress: ${actor} for ${Math.round(ms)} ms` : [])),
    // Of two hosts, one is cut off from all others by any cut.
    ...needlessMoves(before, cluster.image, fault.moves === 'internal' && cut.brokers === 2 ? 'all' : fault.moves),
  ]
  if (anomalies.length > 0) return anomalies
  anomalies.push(...(await recovery(cluster)))
  if (anomalies.length === 0) anomalies.push(...(await load.stop()))
  if (anomalies.length === 0) await cluster[Symbol.asyncDispose]()
  return anomalies
}

function startCluster(trial: Trial, brokers: number): Promise<SimulatedCluster> {
  const minimum = `${Math.min(2, brokers - 1)}`
  const settings = {
    'offsets.topic.num.partitions': `${brokers}`,
    'transaction.state.log.num.partitions': `${brokers}`,
    'share.coordinator.state.topic.num.partitions': `${brokers}`,
    'transaction.state.log.min.isr': minimum,
    'share.coordinator.state.topic.min.isr': minimum,
  }
  const { seed, anomalies } = trial
  // The probes stay off, because their delays and dropped followers would count as pauses.
  return SimulatedCluster.start({ seed, anomalies, brokers, settings, pace: paceOf(seed, null) })
}

/** Resolves when the fault has ended. */
async function runFault(trial: Trial, { cluster, cut }: { cluster: SimulatedCluster; cut: Cut }): Promise<void> {
  const { time, network, ids } = cluster
  const { controllerId } = cluster.image
  const order = [controllerId, ...ids.filter((id) => id !== controllerId)]
  const ends = [order[cut.ends[0]]!, order[cut.ends[1]]!] as const
  trial.clock = time
  trial.log(`${cut.fault} between the brokers ${ends} of ${ids.length}; the controller is ${controllerId}`)
  trial.count(cut.fault)
  const end = new AbortController()
  const injected = LINK_FAULTS[cut.fault].inject({ cluster, ends, random: trial.random('flaps'), ended: end.signal })
  await time.run(trial.faultsMs)
  end.abort()
  await time.until(Promise.resolve(injected))
  for (const one of ids) for (const other of ids) network.heal(`broker-${one}`, `broker-${other}`)
}

function needlessMoves(before: MetadataImage, after: MetadataImage, allowed: LinkFault['moves']): string[] {
  if (allowed === 'all') return []
  const mayMove = (name: string) =>
    allowed === 'internal' && (isInternalTopic(name) || [DEAD_LETTERS, STRICT].includes(name))
  const moved = [...before.topicsByName].flatMap(([name, { partitions }]) =>
    partitions
      .filter(({ index, leaderEpoch }) => after.topicsByName.get(name)!.partitions[index]!.leaderEpoch !== leaderEpoch)
      .flatMap(({ index }) => (mayMove(name) ? [] : `${name}-${index}`)),
  )
  if (allowed === 'none' && after.controllerEpoch !== before.controllerEpoch) moved.push('the controller')
  return moved.length === 0 ? [] : [`needless move: ${moved.join(', ')}`]
}

async function recovery(cluster: SimulatedCluster): Promise<string[]> {
  const { time } = cluster
  const anomalies: string[] = []
  const liveness = new Liveness(anomalies)
  const healedMs = time.monotonicMs()
  const reporting = () => [...cluster.image.sessions].filter(([, { unreachable }]) => unreachable !== undefined)
  await time.untilTrue(() => {
    liveness.update(cluster.image, healedMs)
    return (liveness.isWhole && reporting().length === 0) || time.monotonicMs() > healedMs + RECOVERY_MS_MAX
  })
  liveness.inspect(healedMs, time.monotonicMs())
  return [...anomalies, ...reporting().map(([id]) => `no recovery: broker ${id} still reports a cut`)]
}
