/**
 * One simulation of a cluster. A few workloads run with faults, and then without faults until the cluster quiesces.
 * Then the brokers stop, and the checkers compare the on-disk logs with what the clients observed.
 */

import { createTopics } from '@ottla/client/admin'
import type { IgnoredSync } from '@ottla/storage/testing/process-disk.ts'
import { type Cast, castOf, type Repertoire } from './cast.ts'
import { RECOVERY_MS_MAX } from './checkers/liveness.ts'
import { ClusterWatch } from './checkers/watch.ts'
import { SimulatedCluster } from './cluster.ts'
import { clusterFaults } from './faults/cluster-faults.ts'
import type { Fault, FaultHost } from './faults/fault.ts'
import { FaultSchedule, type FaultScheduleOptions } from './faults/fault-schedule.ts'
import { finalChecks, finalLog } from './final-checks.ts'
import { LOADS } from './loads.ts'
import { paceOf } from './pace.ts'
import { Rest } from './rest.ts'
import { restoreRecords } from './restored-records.ts'
import type { Trial } from './search/trial.ts'
import { type Stage, stageOf } from './stage.ts'
import {
  BOUNDED,
  COMPACTED,
  DISKLESS_PARTITIONS,
  disklessSettings,
  ledByFirst,
  newTopics,
  RACKS,
  SETTINGS,
  STREAMED,
  STRICT,
  TOPIC_PARTITIONS,
  TRANSACTED,
} from './topics.ts'
import { ProduceAndRead } from './workloads/produce-and-read.ts'
import { Reassignments } from './workloads/reassignments.ts'
import type { TopicPartition, Workload } from './workloads/workload.ts'

export interface ClusterRunOptions extends Repertoire, Pick<FaultScheduleOptions, 'favored' | 'area'> {
  /** The names of the fault kinds that a run may choose. Default: all. */
  readonly faults?: readonly string[]
  /** The rack of each broker. Default: each has its own. */
  readonly racks?: readonly string[]
  /** Starts a workload of the scenario's own, which no other scenario picks. */
  readonly startWorkload?: (stage: Stage) => Promise<Workload>
  /** Makes the disks skip fsyncs, to test that the checkers detect the missing fsyncs. */
  readonly lie?: IgnoredSync
  /** For tests of the checkers: topic settings that deliberately break a guarantee. They apply to all topics. */
  readonly topicConfigs?: { readonly [name: string]: string }
}

/** The time allowed for coordinators to resend the last markers and to persist the completion of their transactions. */
const STORED_MS = 2_500
/**
 * The deadline for quiescence. It leaves ample time for sessions to expire, producers to time out and followers to
 * catch up.
 */
const REST_MS_MAX = 60_000
const STEP_MS = 20
/** The time allowed for stopped brokers to start serving again after fault injection ends. */
const RESTART_MS_MAX = 8_000
/** The longest pause between two bursts of a producer. */
const PAUSES_MS_MAX = [400, 200, 100] as const
const FETCH_WAITS_MS = [2_000, 500, 5_000] as const
/**
 * The maximum pause between faults in a single-broker cluster. It is short because such a broker restarts within
 * milliseconds.
 */
const ALONE_FAULT_PAUSE_MS_MAX = 300

/** Runs one simulation and returns the anomalies that the checkers found. */
export async function clusterRun(trial: Trial, options: ClusterRunOptions): Promise<readonly string[]> {
  return await new ClusterRun(trial, options).run()
}

class ClusterRun {
  readonly #trial: Trial
  readonly #options: ClusterRunOptions
  readonly #cast: Cast
  readonly #topics: ReadonlySet<string>
  readonly #workloads: Workload[] = []
  #stage!: Stage
  #watch!: ClusterWatch
  #faults: FaultSchedule | null = null

  constructor(trial: Trial, options: ClusterRunOptions) {
    this.#trial = trial
    this.#options = options
    this.#cast = castOf(trial, options)
    this.#topics = new Set([...this.#cast.loads].flatMap((name) => LOADS[name].topics ?? []))
  }

  async run(): Promise<readonly string[]> {
    const cluster = await this.#startCluster()
    this.#stage = await this.#prepare(cluster)
    for (const name of this.#cast.loads) {
      const workload = await LOADS[name].start(this.#stage)
      if (workload !== undefined) this.#workloads.push(workload)
    }
    const own = this.#options.startWorkload
    if (own !== undefined) this.#workloads.push(await own(this.#stage))
    this.#watch = new ClusterWatch(cluster, {
      events: this.#trial,
      log: this.#trial.log,
      strictTopics: [STRICT, COMPACTED, BOUNDED, STREAMED, TRANSACTED],
    })
    await this.#runFaults()
    // Skip the wait if an anomaly was already found: a broken cluster may take a long time to quiesce.
    const unrest = this.#watch.anomalies.length > 0 ? null : await this.#comeToRest()
    this.#watch.end()
    const found = [...this.#watch.anomalies, ...(unrest === null ? [] : [`stuck: ${unrest}`])]
    return found.length > 0 ? found : await this.#stopAndCheck()
  }

  #startCluster(): Promise<SimulatedCluster> {
    const trial = this.#trial
    const { lie, racks = RACKS } = this.#options
    const { brokers, loads, farBroker, minInSyncReplicas, disklessMergeMs } = this.#cast
    const { hasJournal, journalLimits, twoDirectories } = this.#cast
    const settings = {
      ...SETTINGS,
      ...this.#cast.settings,
      'min.insync.replicas': String(minInSyncReplicas),
      ...(disklessMergeMs !== null && disklessSettings(disklessMergeMs)),
    }
    trial.log(`${brokers} brokers, min.insync.replicas=${minInSyncReplicas}, loads: ${[...loads].join(', ')}`)
    return SimulatedCluster.start({
      seed: trial.seed,
      trial,
      brokers,
      settings,
      hasJournal,
      journalLimits,
      twoDirectories,
      ...(lie !== undefined && { lie }),
      brokerSettings: racks.map((rack) => ({ 'broker.rack': rack })),
      pace: paceOf(trial.seed, farBroker === null ? null : `broker-${farBroker}`),
    })
  }

  async #prepare(cluster: SimulatedCluster): Promise<Stage> {
    const trial = this.#trial
    const cast = this.#cast
    const names = this.#topics
    const { time, ids: brokers } = cluster
    const [first, second] = [await cluster.client(), await cluster.client()]
    const steady = await cluster.client({ isSteady: true })
    const configs = { ...cast.topicConfigs, ...this.#options.topicConfigs }
    const how = { names, brokers, areDiskless: cast.disklessMergeMs !== null, areAlone: cast.hasLonePartitions }
    const topics = newTopics(configs, how)
    if (topics.length > 0) await time.until(createTopics(first, cast.hasOneLeader ? ledByFirst(topics) : topics))
    const onExposed = (topicPartition: TopicPartition, offset: number): void =>
      this.#watch?.exposed(topicPartition, offset)
    const traffic = new ProduceAndRead({
      time,
      random: trial.random('traffic'),
      onExposed,
      pauseMsMax: trial.pick('dense-traffic', PAUSES_MS_MAX),
      fetchWaitMs: trial.pick('fetch-wait', FETCH_WAITS_MS),
    })
    const topicPartitions = TOPIC_PARTITIONS.filter(({ topic }) => names.has(topic))
    const rest = new Rest(cluster, traffic, topicPartitions)
    const calmSinceMs = (): number | null => this.#faults?.calmSinceMs ?? null
    return stageOf({ trial, cast, cluster, rest, traffic, first, second, steady, calmSinceMs, onExposed })
  }

  async #runFaults(): Promise<void> {
    const { cluster, time, traffic, steady } = this.#stage
    const reassignments = new Reassignments({ ...this.#stage, client: steady })
    this.#workloads.push(reassignments)
    const ofLoads = [...this.#cast.loads].flatMap((name) => LOADS[name].favored ?? [])
    const faults = new FaultSchedule({
      cluster,
      trial: this.#trial,
      favored: ofLoads.length > 0 && this.#trial.has('faults-of-loads') ? ofLoads : (this.#options.favored ?? []),
      area: this.#options.area,
      faults: (host) => this.#faultsOf(host, reassignments),
      ...(cluster.ids.length === 1 && { pauseMsMax: ALONE_FAULT_PAUSE_MS_MAX }),
    })
    this.#faults = faults
    const endMs = time.monotonicMs() + this.#trial.faultsMs
    while (time.monotonicMs() < endMs && this.#watch.anomalies.length === 0) await this.#step()
    if (this.#watch.anomalies.length > 0) return
    faults.heal()
    for (const workload of this.#workloads) workload.quiesce()
    // Producers keep writing during the recovery. This exposes a follower that can rejoin the ISR only while the
    // partition is idle.
    const recoveredMs = time.monotonicMs() + RECOVERY_MS_MAX + RESTART_MS_MAX
    do await this.#step()
    while (!this.#watch.isWhole && time.monotonicMs() < recoveredMs)
    traffic.endProducing()
  }

  #faultsOf(host: FaultHost, reassignments: Reassignments): readonly Fault[] {
    const { losesDisks, loads } = this.#cast
    const hasExpiringRecords = loads.has('expiring-records')
    const all = clusterFaults(host, { losesDisks, hasExpiringRecords, usesObjects: loads.has('diskless') })
    const { faults } = this.#options
    return [...all, ...reassignments.faults(host)].filter(([name]) => faults?.includes(name) ?? true)
  }

  /** Returns null once the cluster is quiescent, or a description of the pending work after the timeout. */
  async #comeToRest(): Promise<string | null> {
    const { time } = this.#stage
    const endMs = time.monotonicMs() + REST_MS_MAX
    const isWaiting = (): boolean => this.#unrest() !== null && time.monotonicMs() < endMs
    do {
      while (isWaiting()) await this.#step()
      // Let the coordinators persist the completion of the last transactions. Otherwise the next coordinator would
      // write the markers again.
      await time.run(STORED_MS)
    } while (isWaiting())
    const unrest = this.#unrest()
    if (unrest === null) this.#trial.log('at rest')
    return unrest === null ? null : `${unrest}, ${REST_MS_MAX} ms after all faults have ended`
  }

  async #stopAndCheck(): Promise<string[]> {
    const { cluster, time, traffic, first, second, steady } = this.#stage
    const ends: readonly AsyncDisposable[] = [traffic, ...this.#workloads, first, second, steady]
    for (const end of ends) await time.until(end[Symbol.asyncDispose]() as Promise<void>)
    await cluster[Symbol.asyncDispose]()
    this.#trial.count('delivery failed', traffic.sent.filter(({ error }) => error !== null).length)
    this.#trial.count('delivery acknowledged', traffic.sent.filter(({ ackedMs }) => (ackedMs ?? 0) > 0).length)
    const diskless = DISKLESS_PARTITIONS.filter(
      ({ topic }) => this.#cast.loads.has('diskless') && this.#topics.has(topic),
    )
    return [
      ...(await restoreRecords(cluster, diskless)),
      ...finalChecks(cluster, { workload: traffic, excusedMs: this.#watch.excusedMs }),
      ...this.#workloads.flatMap((workload) => workload.check((topicPartition) => finalLog(cluster, topicPartition))),
    ]
  }

  async #step(): Promise<void> {
    const { time, calmSinceMs } = this.#stage
    const before = time.callbacks
    await time.run(STEP_MS)
    if (time.callbacks === before) return
    this.#watch.inspect(calmSinceMs())
    for (const workload of this.#workloads) workload.inspect?.()
  }

  #unrest(): string | null {
    for (const part of [this.#stage.rest, ...this.#workloads]) {
      const unrest = part.unrest()
      if (unrest !== null) return unrest
    }
    return null
  }
}
