/** The fault kinds available to a trial of the tiered scenario. */
import { clusterFaults } from '../faults/cluster-faults.ts'
import type { Fault, FaultHost } from '../faults/fault.ts'
import { ObjectFaults } from '../faults/object-faults.ts'
import type { Trial } from '../search/trial.ts'
import { Disasters } from './disasters.ts'
import type { Operation, Operator } from './operator.ts'
import type { TieredPlan } from './tiered-plan.ts'

/**
 * The faults that change leaders, interrupt background work or delay metadata. The cluster scenarios cover the others.
 */
const BROKER_FAULTS = [
  'kill',
  'power-loss',
  'power-loss-of-all',
  'shutdown',
  'pause',
  'pause-without-lease',
  'lost-disk',
  'broker-partition',
  'store-partition',
  'slow-store',
  'slow-fsync',
]
/**
 * The number of candidate faults drawn from each group, so that a group's size does not determine how often its faults
 * occur.
 */
const OFFERED = { brokers: 4, objects: 3, operations: 2 }
/** The fraction of runs with a disaster. Most disasters permit data loss, which could mask bugs. */
const DISASTER_ONE_IN: { readonly [name: string]: number } = {
  'replaced-process': 2,
  'restored-backup': 4,
  'cluster-copy': 4,
  'any-lost-disk': 1,
}
const OTHER_DISASTER_ONE_IN = 6
/**
 * The range in which a disaster first occurs, as fractions of the fault duration. The effects of these disasters appear
 * only much later.
 */
const FIRST_SHARES: { readonly [name: string]: readonly [number, number] } = {
  'replaced-process': [0, 0.2],
  'restored-backup': [0.05, 0.4],
  'cluster-copy': [0.1, 0.4],
}
const OTHER_FIRST_SHARES = [0.2, 0.7] as const

export interface TieredFaultsOptions {
  readonly trial: Trial
  readonly plan: TieredPlan
  readonly operator: Operator
  /** The operations of this run. They are scheduled like faults, so they can also begin right after a probed state. */
  readonly operations: readonly Operation[]
}

export function tieredFaults(host: FaultHost, options: TieredFaultsOptions): readonly Fault[] {
  const { trial, plan, operator, operations } = options
  const offer = (group: keyof typeof OFFERED, faults: readonly Fault[]): Fault[] => {
    const rank = ([name]: Fault): number => trial.random(`offer of ${name}`).float()
    return faults.toSorted((left, right) => rank(left) - rank(right)).slice(0, OFFERED[group])
  }
  const brokers = clusterFaults(host, { losesDisks: true }).filter(([name]) => BROKER_FAULTS.includes(name))
  const objects = new ObjectFaults(host)
  const triggered = operations.map((one): Fault => [one[0], () => operator.begin(one, host.random)])
  const offered = [
    ...offer('brokers', brokers),
    ...offer('objects', [...objects.all, ...objects.degradations]),
    ...offer('operations', triggered),
  ]
  const disasters = disastersOf(host, options)
  // Each disaster occurs at least once, and early enough to have consequences. Most of them need records in the bucket
  // first.
  for (const [name, begin] of disasters) {
    const random = trial.random(`first ${name}`)
    const id = host.cluster.ids[random.below(plan.brokers)]!
    const [from, to] = FIRST_SHARES[name] ?? OTHER_FIRST_SHARES
    const share = from + (to - from) * random.float()
    host.after(share * trial.faultsMs, () => begin(id))
  }
  return [...offered, ...disasters]
}

function disastersOf(host: FaultHost, options: TieredFaultsOptions): readonly Fault[] {
  const { plan } = options
  if (!plan.has('disasters', 1)) return []
  const all: readonly Fault[] = plan.isUnclean
    ? [['any-lost-disk', (id) => loseDisk(host, id)]]
    : new Disasters(host, options).all
  return all.filter(([name]) => plan.has(`disaster:${name}`, DISASTER_ONE_IN[name] ?? OTHER_DISASTER_ONE_IN))
}

/** Replaces the broker's disk with an empty one. This may lose the last replica of some records. */
function loseDisk({ cluster, log, later, start }: FaultHost, id: number): void {
  if (cluster.isRunning(id)) cluster.crashBroker(id, { power: true })
  cluster.replaceDisk(id)
  log(`broker ${id} loses its disk`)
  later(() => start(id))
}
