/**
 * The scenario in which the continuous balancer runs under all faults. All topics start on three of four brokers, so it
 * has replicas to spread, and it replaces brokers that a fault keeps away. Its waits pass faster than the cluster's
 * time, so that it acts within a run. Besides the invariants of checker.ts, it must come to rest after the faults, and
 * no acknowledged record may be lost.
 */
import { createTopics } from '@ottla/client/admin'
import { checkProduced } from '../checkers/history.ts'
import { clusterRun } from '../cluster-run.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Stage } from '../stage.ts'
import type { FinalLogs, Workload } from '../workloads/workload.ts'
import { Balancers } from './balancers.ts'
import { BalancerChecker } from './checker.ts'

/** Only the balancer moves this topic. */
const BALANCED = 'balanced'
const EXCLUDED = 'excluded'
const PARTITIONS = [0, 1, 2, 3].map((partition) => ({ topic: BALANCED, partition }))
const SPEED = 10
/** A broker that has lost the store serves its old metadata until its session of 3 s has ended, and for 2 s more. */
const NOTICE_MS = 6_000
/** After the faults, a move must end by the recovery deadline, even if it fills an empty broker with about 600 KB. */
const CALM_BYTES_PER_SECOND_MIN = 100_000
/** A balancer is at rest if it has been idle for longer than the interval between its plans. */
const REST_MS = 4_000
const RESTART_PAUSE_MS_MAX = 12_000

export const BALANCER_SCENARIO: Scenario = {
  name: 'balancer',
  summary: 'the continuous balancer, with all kinds of faults',
  faultsMs: 15_000,
  expected: ['balancer evened out', 'balancer healed'],
  knownFaults: [],
  run: (trial) =>
    clusterRun(trial, {
      brokers: 4,
      racks: [...trial.pick('shared-racks', ['abcd', 'aabb', 'abaa', 'abca'])],
      always: ['strict'],
      loads: ['acks-1', 'compacted', 'bounded', 'classic-group', 'transactions'],
      loadCounts: [0, 0, 1],
      startWorkload,
    }),
}

async function startWorkload(stage: Stage): Promise<Workload> {
  const { time, traffic, first, steady } = stage
  const assignments = PARTITIONS.map(({ partition }) => [0, 1, 2].map((step) => ((partition + step) % 3) + 1))
  const configs = { 'retention.ms': '-1' }
  const topics = [
    { name: BALANCED, assignments, configs },
    { name: EXCLUDED, assignments: assignments.slice(0, 1) },
  ]
  await time.until(createTopics(steady, topics))
  traffic.produce(first, { name: 'balanced', acks: 'all', topicPartitions: PARTITIONS })
  return new Balancing(stage)
}

class Balancing implements Workload {
  readonly #stage: Stage
  readonly #checker: BalancerChecker
  readonly #balancers: Balancers
  /** The functions that kill the running balancers, oldest first. */
  readonly #kills: (() => void)[] = []
  #isCalm = false
  #busyMs = 0
  #isAtRest = false

  constructor(stage: Stage) {
    const { cluster, trial, log } = stage
    this.#stage = stage
    const checker = new BalancerChecker(cluster, { noticeMs: NOTICE_MS, steadyTopics: [BALANCED, EXCLUDED] })
    const settings = {
      isEnabled: true,
      brokerFailureMs: trial.pick('failure-time', [1_000, 3_000]),
      bytesPerSecond: trial.pick('low-throttle', [1_000_000, 20_000]),
      excludedTopics: [EXCLUDED],
      excludedBrokers: trial.has('excluded-broker', 6) ? [2] : [],
    }
    const calmSettings = { ...settings, bytesPerSecond: Math.max(settings.bytesPerSecond, CALM_BYTES_PER_SECOND_MIN) }
    const current = () => (this.#isCalm ? calmSettings : settings)
    this.#checker = checker
    this.#balancers = new Balancers(cluster, { checker, settings: current, speed: SPEED, log })
    this.#kills.push(this.#balancers.start())
    if (trial.has('balancer-restarts')) void this.#restartBalancers()
  }

  quiesce(): void {
    this.#isCalm = true
    this.#busyMs = this.#stage.nowMs()
    while (this.#kills.length > 1) this.#kills.shift()!()
  }

  inspect(): void {
    this.#checker.inspect()
    const { last } = this.#balancers
    if (last?.status.state !== 'idle' || last.hasWork) this.#busyMs = this.#stage.nowMs()
  }

  unrest(): string | null {
    if (this.#isAtRest) return null
    if (this.#stage.nowMs() - this.#busyMs < REST_MS) {
      const { state, message } = this.#balancers.last?.status ?? {}
      return `the balancer is ${state}. ${message}`
    }
    this.#isAtRest = true
    this.#checker.atRest(0)
    this.#balancers[Symbol.dispose]()
    return null
  }

  check(logs: FinalLogs): string[] {
    const { trial, traffic } = this.#stage
    for (const { reason } of this.#balancers.started)
      trial.count(reason.startsWith('replaces') ? 'balancer healed' : 'balancer evened out')
    return [...this.#checker.violations, ...PARTITIONS.flatMap((one) => checkProduced(logs(one), traffic.sent))]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#balancers[Symbol.dispose]()
  }

  /** A balancer is killed at any moment, or a second one runs for a while. */
  async #restartBalancers(): Promise<void> {
    const { trial, time } = this.#stage
    const random = trial.random('balancer restarts')
    while (true) {
      await time.sleep(random.below(RESTART_PAUSE_MS_MAX))
      if (this.#isCalm) return
      this.#kills.push(this.#balancers.start())
      if (this.#kills.length > 2 || random.below(2) === 0) this.#kills.shift()!()
    }
  }
}
