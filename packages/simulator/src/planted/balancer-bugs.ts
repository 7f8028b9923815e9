/** Planted bugs in the continuous balancer, at least one for each of its invariants. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const POLICY = 'balance/src/continuous/policy.ts'
const BALANCER = 'balance/src/continuous/balancer.ts'
const REPORTS = 'packages/simulator/src/balancer/reports.test.ts'
const RULE = 'balance/src/redundancy.ts'
const REDUNDANCY = 'packages/simulator/src/balancer/redundancy.test.ts'
const SCENARIO = 'balancer'
const MODEL = 'packages/balance/src/continuous/policy.test.ts'

export const BALANCER_BUGS: readonly PlantedBug[] = [
  {
    name: 'balancer-drops-replica',
    focus: SCENARIO,
    what: 'The balancer removes a replica without adding its successor',
    edits: [
      {
        file: BALANCER,
        from: '({ topic, partition, replicas }))',
        to: '({ topic, partition, replicas: replicas.slice(0, 2) }))',
      },
      { file: BALANCER, from: 'allowReplicationFactorChange: false', to: 'allowReplicationFactorChange: true' },
    ],
  },
  {
    name: 'balancer-leaves-rates',
    focus: SCENARIO,
    what: 'The throttle rates stay after the last move',
    edits: [
      { file: 'balance/src/continuous/marked-throttle.ts', from: 'await this.#changeRates(() => null)', to: ';' },
    ],
  },
  {
    name: 'balancer-skips-throttle',
    focus: SCENARIO,
    what: 'A move starts before its throttle is set',
    edits: [{ file: BALANCER, from: 'status.running.map(withAdded)', to: 'status.running.slice(0, 0).map(withAdded)' }],
  },
  {
    name: 'balancer-replaces-at-once',
    focus: SCENARIO,
    what: 'A broker is replaced as soon as it is gone',
    edits: [{ file: POLICY, from: '>= settings.brokerFailureMs', to: '>= 0' }],
  },
  {
    name: 'balancer-adds-up-absences',
    focus: REPORTS,
    what: 'A broker that has returned stays gone since its first absence',
    edits: [{ file: POLICY, from: '!gone.includes(id) || elapsedMs', to: 'elapsedMs' }],
  },
  {
    name: 'balancer-ignores-exclusion',
    focus: SCENARIO,
    what: 'An excluded topic is moved',
    edits: [{ file: POLICY, from: 'isExcludedTopic(one.topic, settings) ||', to: '' }],
  },
  {
    name: 'balancer-fills-excluded-broker',
    focus: SCENARIO,
    what: 'An excluded broker gets replicas',
    edits: [{ file: POLICY, from: 'settings.excludedBrokers.includes(broker.id)', to: 'false' }],
  },
  {
    name: 'balancer-overrides-operator',
    focus: REPORTS,
    what: "An operator's reassignment is replaced",
    edits: [
      { file: 'balance/src/snapshot.ts', from: 'isMoving: move !== undefined', to: 'isMoving: false' },
      { file: BALANCER, from: 'targets.get(keyOf(move)) === move.replaces?.join()', to: 'true' },
    ],
  },
  {
    name: 'balancer-never-rests',
    focus: MODEL,
    what: 'A partition is copied whenever that evens out the bytes',
    edits: [{ file: POLICY, from: 'isPinned: this.#copiedMs.has(keyOf(one))', to: 'isPinned: false' }],
  },
  {
    name: 'balancer-heals-large-outage',
    focus: REPORTS,
    what: 'Replicas are copied while a third of the hosts is gone',
    edits: [{ file: POLICY, from: 'if (outage === null) return null', to: 'return null' }],
  },
  {
    name: 'balancer-fills-disk',
    focus: REPORTS,
    what: 'Replicas are copied to a full disk',
    edits: [
      {
        file: 'balance/src/snapshot.ts',
        from: 'const freeBytes = rooms.get(broker.id)',
        to: 'const freeBytes = undefined',
      },
    ],
  },
  {
    name: 'balancer-hides-obstacle',
    focus: REPORTS,
    what: 'The status omits a failed broker that cannot be replaced',
    edits: [{ file: POLICY, from: 'healing.obstacle ?? relief.obstacle', to: 'relief.obstacle' }],
  },
  {
    name: 'balancer-counts-racks',
    focus: REDUNDANCY,
    what: 'A partition counts as safe if it is in as many racks as before, so two and two replicas become three and one',
    edits: [
      {
        file: RULE,
        from: 'return fewest',
        to: 'return new Set(replicas.map((id) => this.#domains[loss].get(id) ?? id)).size',
      },
      { file: RULE, from: 'crowding++', to: 'crowding |= 1' },
    ],
  },
  {
    name: 'balancer-cancels-copy',
    focus: REDUNDANCY,
    what: 'A move that waits for a failed broker is cancelled, although its new replica is in sync',
    edits: [
      {
        file: 'balance/src/continuous/reconsider.ts',
        from: 'move.adding.some((id) => isLost',
        to: 'move.to.some((id) => isLost',
      },
      { file: RULE, from: 'domains.weakening(inSync, kept) ?? atEnd', to: 'atEnd' },
    ],
  },
]
