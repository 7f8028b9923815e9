/**
 * One run of the tiered scenario: starts the cluster, injects faults and operator actions, and then runs the final
 * checks.
 */

import type { StateName } from '@ottla/base/probes'
import { REMOTE_PROBES } from '@ottla/base/testing/internals.ts'
import type { LogLine } from '@ottla/base/testing/memory-logger.ts'
import type { Client } from '@ottla/client'
import { mistakeIn } from '../checkers/log-lines.ts'
import { SimulatedCluster } from '../cluster.ts'
import { FaultSchedule } from '../faults/fault-schedule.ts'
import type { Trial } from '../search/trial.ts'
import { Bucket } from './bucket.ts'
import { Anomaly, FinalChecks } from './final-checks.ts'
import { type Operation, Operator } from './operator.ts'
import { tieredFaults } from './tiered-faults.ts'
import { type Emphasis, planOf, type TieredPlan } from './tiered-plan.ts'
import { rackOf } from './topic-load.ts'

/** The interval between checks of the brokers' invariants and logs. */
const STEP_MS = 250
/** The number of steps after which the operator looks for stopped partitions. */
const REMEDY_STEPS = 8
const OPERATION_PAUSE_MS_MAX = 2500
const FREQUENT_OPERATION_PAUSE_MS_MAX = 300
/**
 * The fraction of runs in which the object store fails requests from the start, and the fraction of requests that fail.
 */
const FLAKY_ONE_IN = 4
const FLAKY_REQUESTS_ONE_IN = 5
const REQUEST_DELAY_MS_MAX = 10_000
const ROLLBACKS = /^disaster:(.*-rollback|restored-backup|lost-manifest)$/
/**
 * The states that may trigger faults. Replication states are excluded, because they are far more frequent and would
 * crowd out the other triggers.
 */
const TRIGGERS = new Set<StateName>([...REMOTE_PROBES.states, 'partition.leading', 'cleaner.compacted'])

/** Runs one trial and returns the anomalies that the checkers found. */
export async function runTieredTrial(trial: Trial, emphasis?: Emphasis): Promise<readonly string[]> {
  const plan = planOf(trial, emphasis)
  const { brokers, settings, latencyMs, listPageLength, quirk } = plan
  const brokerSettings = Array.from({ length: brokers }, (_, at) => ({ 'broker.rack': rackOf(at + 1) }))
  const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, brokers, settings, brokerSettings })
  const { objects } = cluster
  Object.assign(objects.latencyMs, latencyMs)
  objects.segmentUploadMs = plan.segmentUploadMs
  objects.pageLength = listPageLength
  objects.lateMsMax = REQUEST_DELAY_MS_MAX
  objects.quirk = quirk
  objects.rewriteIntervalMs = plan.rewriteIntervalMs
  if (quirk !== null) trial.log(`the object store ${quirk}`)
  const client = await cluster.client({ isSteady: true })
  return await new TieredTrial({ cluster, trial, client, plan }).run()
}

interface TieredTrialOptions {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly client: Client
  readonly plan: TieredPlan
}

class TieredTrial {
  readonly #options: TieredTrialOptions
  readonly #operator: Operator
  /** The number of log lines that were read, by broker. */
  readonly #linesRead = new Map<number, number>()
  readonly #leaderEpochs = new Map<string, number>()
  /** The state of each manifest at the last check, by folder. */
  readonly #manifests = new Map<string, { readonly leaderEpoch: number; readonly endOffset: number }>()
  readonly #mistakes: string[] = []

  constructor(options: TieredTrialOptions) {
    this.#options = options
    this.#operator = new Operator(options)
  }

  async run(): Promise<readonly string[]> {
    const { cluster, client } = this.#options
    const anomalies = await this.#watch(this.#act())
    if (anomalies.length > 0) return anomalies
    const { topics, deletedTopics } = this.#operator
    const closing = Promise.all([...topics, ...deletedTopics].map((topic) => topic[Symbol.asyncDispose]()))
    await cluster.time.until(closing.then(() => client[Symbol.asyncDispose]()))
    await cluster[Symbol.asyncDispose]()
    return []
  }

  async #act(): Promise<void> {
    const { cluster, trial, plan } = this.#options
    const operator = this.#operator
    for (const topic of plan.topics) operator.schedule(topic)
    const operations = operator.operations
      .filter(([name]) => plan.has(`operation:${name}`, 3))
      .filter(
        ([name]) => name !== 'delete-records' || !plan.isUnclean || trial.has('delete-records-with-lost-disks', 1),
      )
    const options = { ...this.#options, operator, operations }
    const faults = new FaultSchedule({ cluster, trial, faults: (host) => tieredFaults(host, options) })
    const trigger = cluster.probes!.onReached!
    cluster.probes!.onReached = (state, id) => void (TRIGGERS.has(state) && trigger(state, id))
    if (plan.has('flaky-store', FLAKY_ONE_IN)) cluster.objects.oneFailsIn = FLAKY_REQUESTS_ONE_IN
    this.#scheduleOperations(operations)
    await cluster.time.sleep(trial.faultsMs)
    operator.stop()
    faults.heal()
    cluster.objects.segmentUploadMs = 0
    cluster.objects.oneFailsIn = 0
    // Wait for the faults that end asynchronously.
    await cluster.time.sleep(1)
    await new FinalChecks(options).run()
  }

  #scheduleOperations(operations: readonly Operation[]): void {
    const { cluster, trial, plan } = this.#options
    const times = trial.random('operation times')
    const pauseMsMax = plan.has('frequent-operations', 8) ? FREQUENT_OPERATION_PAUSE_MS_MAX : OPERATION_PAUSE_MS_MAX
    for (let number = 1, atMs = 0; atMs < trial.faultsMs && operations.length > 0; number++) {
      atMs += times.below(pauseMsMax)
      if (atMs >= trial.faultsMs || !trial.has(`at:operation-${number}`, 1)) continue
      const random = trial.random(`operation ${number}`)
      cluster.time.after(atMs, () => this.#operator.begin(operations[random.below(operations.length)]!, random))
    }
  }

  /**
   * Advances the time until `acting` ends or an anomaly occurs. Data loss is reported first, because it is visible to
   * users.
   */
  async #watch(acting: Promise<void>): Promise<string[]> {
    const { cluster, plan } = this.#options
    const outcome: { isDone: boolean; error?: unknown } = { isDone: false }
    void acting.catch((error) => Object.assign(outcome, { error })).then(() => Object.assign(outcome, { isDone: true }))
    const seen = (): string[] => {
      const { topics, deletedTopics } = this.#operator
      const checked = plan.isUnclean ? [] : [...topics, ...deletedTopics]
      return checked.flatMap(({ name, history }) => history.anomalies.map((anomaly) => `${anomaly} (${name})`))
    }
    for (let steps = 0; !outcome.isDone && seen().length === 0;) {
      await cluster.time.run(STEP_MS)
      this.#inspect()
      await this.#inspectManifests()
      if (++steps % REMEDY_STEPS === 0) this.#mistakes.push(...(await this.#operator.remedyStops()))
    }
    const { error } = outcome
    if (error !== undefined && !(error instanceof Anomaly)) throw error
    return [...new Set([...(error === undefined ? [] : [error.message]), ...seen(), ...this.#mistakes])]
  }

  #inspect(): void {
    const { cluster, trial } = this.#options
    for (const id of cluster.ids) {
      const { lines } = cluster.logger(id)
      for (const line of lines.slice(this.#linesRead.get(id) ?? 0)) this.#readLine(id, line)
      this.#linesRead.set(id, lines.length)
      cluster.verify(id)
    }
    for (const topic of this.#operator.topics) {
      const { name, state } = topic
      topic.observeLocalStart()
      if (this.#leaderEpochs.get(name) === state.leaderEpoch) continue
      this.#leaderEpochs.set(name, state.leaderEpoch)
      trial.log(`${name} has leader ${state.leader} in epoch ${state.leaderEpoch}, ISR ${state.isr}`)
    }
  }

  /**
   * Checks that no manifest reverts to an earlier version, or shrinks at its end. Conditional writes prevent a delayed
   * request from restoring an earlier manifest, so only a disaster may do that.
   */
  async #inspectManifests(): Promise<void> {
    const { cluster, trial } = this.#options
    if ([...trial.features].some((feature) => ROLLBACKS.test(feature))) return
    for (const { id: topicId, name } of this.#operator.topics) {
      const id = new Bucket(cluster).prefixOf(topicId)
      const manifest = await new Bucket(cluster).manifest(topicId)
      const gapAt = manifest?.segments.find((one, at, all) => at > 0 && one.startOffset > all[at - 1]!.endOffset)
      if (gapAt !== undefined) this.#mistakes.push(`gap: the manifest of ${name} lacks offsets before ${gapAt.name}`)
      const before = this.#manifests.get(id)
      const endOffset = manifest?.segments.at(-1)?.endOffset
      this.#manifests.delete(id)
      if (manifest === null || endOffset === undefined) continue
      const { leaderEpoch } = manifest
      this.#manifests.set(id, { leaderEpoch, endOffset })
      if (before === undefined || (leaderEpoch >= before.leaderEpoch && endOffset >= before.endOffset)) continue
      this.#mistakes.push(
        `stale manifest: ${name} went from ${JSON.stringify(before)} back to epoch ${leaderEpoch}, end ${endOffset}`,
      )
    }
  }

  #readLine(id: number, line: LogLine): void {
    const mistake = mistakeIn(line)
    if (mistake !== null) this.#mistakes.push(`mistake: broker ${id}: ${mistake}`)
    const { error, ...fields } = line.fields
    if (!/object/i.test(line.message) && line.level !== 'error') return
    const cause = error instanceof Error ? ` ${error.message}` : ''
    this.#options.trial.log(`broker ${id} logs: ${line.message} ${JSON.stringify(fields)}${cause}`)
  }
}
