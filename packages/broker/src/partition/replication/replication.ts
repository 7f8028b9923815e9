/**
 * Manages replication for this broker's partitions: runs the fetchers for follower replicas, proposes ISR changes for
 * leader replicas, and detects lagging or dead followers.
 */
import { getOrInsert } from '@ottla/base'
import type { Network } from '@ottla/base/network'
import type { WithProbes } from '@ottla/base/probes'
import { pause, type Timer, type Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { isEligible, type MetadataImage, type Uuid } from '@ottla/metadata'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { FailedLog } from '../../cluster/commands/partition-commands.ts'
import { Demotions } from '../../cluster/controller/demotions.ts'
import { LinkCuts } from '../../cluster/controller/link-cuts.ts'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import { isRefused } from '../follower/replica-fetcher.ts'
import { IsrChanges } from '../leader/isr-changes.ts'
import type { Partition, PartitionPorts } from '../partition.ts'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import { FailedLogReports } from './failed-log-reports.ts'
import { IsrChangeLog } from './isr-change-log.ts'
import { addressOf, ReplicaFetchers, type ReplicaFetchersOptions } from './replica-fetchers.ts'

const DEAD_CHECK_INTERVAL_MS = 1000
const CONNECT_MS_MAX = 1000
/**
 * The number of connection attempts. A single attempt is not enough, because a broker that is starting may refuse the
 * first connection.
 */
const CONNECT_ATTEMPTS = 2
const CONNECT_BACKOFF_MS = 50

/** The broker services that replication depends on. */
export interface ClusterPorts {
  readonly network: Network
  readonly session: BrokerSession
  /** See `confirmSession`. */
  readonly confirm: () => Promise<boolean>
  /** See `publishMissingDefaults`. */
  readonly hasAllDefaults: () => Promise<boolean>
  /** See `confirmSettings`. */
  readonly confirmByPeers: () => Promise<boolean>
  readonly imageFreshness: PartitionPorts['imageFreshness']
  readonly controller: Pick<ControllerClient, 'alterPartitions' | 'reportFailedLogs'>
  readonly compareClocks?: ReplicaFetchersOptions['compareClocks']
  /** Called when the broker's address refuses connections. */
  readonly onRefused: (brokerId: number) => void
  /** Called repeatedly while the leader has not responded for about one session timeout. */
  readonly onUnresponsive: (brokerId: number) => void
  /** Called when an unresponsive leader responds again, or is no longer followed. */
  readonly onResponsive: (brokerId: number) => void
  readonly peers?: ReplicaFetchersOptions['peers']
}

export interface ReplicationOptions extends WithProbes, Omit<ReplicaFetchersOptions, keyof ClusterPorts | 'quota'> {
  readonly cluster: ClusterPorts
  readonly image: () => MetadataImage
  readonly config: () => BrokerConfig
  readonly all: () => Iterable<Partition>
  /** See `FailedLogReportsOptions` for this field and the next. */
  readonly failedLogs: () => Iterable<FailedLog>
  readonly isLost: (topicId: string, index: number) => boolean
}

/** The part of a partition's ports that involves other brokers. */
type ReplicationPorts = Pick<
  PartitionPorts,
  | 'session'
  | 'imageFreshness'
  | 'brokers'
  | 'demotions'
  | 'propose'
  | 'lagMaxMs'
  | 'scheduleRecheck'
  | 'logStartMoved'
  | 'epochNeeded'
  | 'outOfSpace'
>

/**
 * The delay before a leader rechecks a follower that is about to join the ISR. Such a follower needs one more fetch,
 * which nearly always takes less time than this.
 */
const RECHECK_MS = 500

export class Replication implements AsyncDisposable {
  readonly ports: ReplicationPorts
  /** The quotas for throttled replicas. */
  readonly quotas = { leader: new ReplicationQuota(), follower: new ReplicationQuota() }
  /** Notifies the controller of logs that have failed, could not be opened, or need a higher leader epoch. */
  readonly failedLogReports: FailedLogReports
  readonly isrChangeLog: IsrChangeLog
  readonly #options: ReplicationOptions
  readonly #fetchers: ReplicaFetchers
  readonly #deadFollowerWatch: DeadFollowerWatch
  #demotions: Demotions | null = null
  #cuts: LinkCuts | null = null
  #lagTimer: Timer | null = null
  /**
   * Callbacks that check whether a follower that is joining the ISR has died or is lagging, because such a follower
   * holds back the high watermark.
   */
  readonly #rechecks = new Set<() => void>()
  #recheckTimer: Timer | null = null
  /** Whether this object has been disposed. A log that was being opened at that time may still call `update`. */
  #isOver = false

  constructor(options: ReplicationOptions) {
    const { cluster, image } = options
    this.#options = options
    this.#fetchers = new ReplicaFetchers({ ...options, ...cluster, quota: this.quotas.follower })
    this.failedLogReports = new FailedLogReports({ ...options, ...cluster })
    this.isrChangeLog = new IsrChangeLog(options)
    const address = (id: number) => addressOf(id, image(), options.config())
    this.#deadFollowerWatch = new DeadFollowerWatch({ ...options, ...cluster, address })
    const isrChanges = new IsrChanges({ ...options, ...cluster })
    this.ports = {
      session: cluster.session,
      imageFreshness: cluster.imageFreshness,
      brokers: { eligibleEpoch: (id) => (isEligible(image(), id) ? image().brokers.get(id)!.epoch : null) },
      demotions: () => this.#demotions,
      propose: (proposed) => isrChanges.propose(proposed),
      lagMaxMs: () => options.config().int('replica.lag.time.max.ms'),
      scheduleRecheck: (recheck) => this.#scheduleRecheck(recheck),
      logStartMoved: (partition) => this.#fetchers.changed(partition),
      epochNeeded: () => this.failedLogReports.logFailed(),
      outOfSpace: () => this.failedLogReports.logFailed(),
    }
  }

  /** Follows the current leader. Called when the partition was opened, or its image has changed. */
  update(partition: Partition): void {
    // Once the log is reopened, a new `Partition` replaces this one and follows the leader.
    if (partition.isOffline || this.#isOver) return this.remove(partition)
    this.#fetchers.update(partition)
    if (partition.epochs.isBelowCopied) this.failedLogReports.logFailed()
    if (partition.image.replicas.length === 1) return
    this.#deadFollowerWatch.start()
    if (this.#lagTimer === null) this.#watchFollowers()
  }

  remove(partition: Partition): void {
    this.#fetchers.remove(partition)
  }

  /** Called when all partitions have applied the new image. */
  published(): void {
    const config = this.#options.config()
    for (const role of ['leader', 'follower'] as const) {
      this.quotas[role].configure({ ...config.replicationQuotaWindows, bytesPerSecond: config.throttledRate(role) })
    }
    this.#fetchers.endIdle()
    this.#demotions = Demotions.of(this.#options.image())
    this.#dropDemotedFollowers()
    const wasCut = this.#cuts !== null
    this.#cuts = LinkCuts.of(this.#options.image())
    if (wasCut || this.#cuts !== null) this.#adaptToCuts()
  }

  /** Repeats while a link is cut, because a log may still be opening, or another proposal may be pending. */
  readonly #adaptToCuts = (): void => {
    if (this.#isOver) return
    const cuts = this.#cuts
    for (const partition of this.#options.all()) if (!partition.isOffline) partition.leaderRole?.adaptToCuts(cuts)
    if (cuts !== null) this.#scheduleRecheck(this.#adaptToCuts)
  }

  #dropDemotedFollowers(): void {
    if (this.#demotions === null || this.#isOver) return
    for (const partition of this.#options.all()) if (!partition.isOffline) partition.leaderRole?.dropDemotedFollower()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#lagTimer?.cancel()
    this.#recheckTimer?.cancel()
    this.failedLogReports[Symbol.dispose]()
    this.isrChangeLog[Symbol.dispose]()
    this.#deadFollowerWatch[Symbol.dispose]()
    await this.#fetchers[Symbol.asyncDispose]()
  }

  #scheduleRecheck(recheck: () => void): void {
    this.#rechecks.add(recheck)
    if (this.#isOver) return
    this.#recheckTimer ??= this.#options.timers.after(RECHECK_MS, () => {
      const due = [...this.#rechecks]
      this.#rechecks.clear()
      this.#recheckTimer = null
      for (const again of due) again()
    })
  }

  /** Checks for lagging followers at intervals of half of `replica.lag.time.max.ms`. */
  #watchFollowers(): void {
    const lagMaxMs = this.#options.config().int('replica.lag.time.max.ms')
    this.#lagTimer = this.#options.timers.after(lagMaxMs / 2, () => {
      for (const partition of this.#options.all()) partition.leaderRole?.dropLaggingFollowers(lagMaxMs)
      this.#dropDemotedFollowers()
      this.#watchFollowers()
    })
  }
}

/** See `SessionImage.yielded`. */
export function yieldedOf(partitions: Iterable<Partition>): ReadonlyMap<Uuid, ReadonlySet<number>> {
  const yielded = new Map<Uuid, Set<number>>()
  for (const { leaderRole, topicId, image } of partitions)
    if (leaderRole?.isYielding) getOrInsert(yielded, topicId, () => new Set<number>()).add(image.index)
  return yielded
}

interface DeadFollowerWatchOptions {
  readonly all: () => Iterable<Partition>
  /** The broker's inter-broker address; undefined while it is unknown. */
  readonly address: (brokerId: number) => { readonly host: string; readonly port: number } | undefined
  readonly compareClocks?: ReplicaFetchersOptions['compareClocks']
  /** Called when the broker's address refuses connections. */
  readonly onRefused: (brokerId: number) => void
  readonly network: Network
  readonly timers: Timers
}

/**
 * Detects in-sync followers that have died while records await replication. A dead leader is detected by its followers,
 * whose connections are refused. However, nothing fetches from a broker that leads no partitions, so without this check
 * every producer with `acks=all` would wait until the dead follower's session expires.
 */
class DeadFollowerWatch implements Disposable {
  readonly #options: DeadFollowerWatchOptions
  readonly #stop = new AbortController()
  #timer: Timer | null = null

  constructor(options: DeadFollowerWatchOptions) {
    this.#options = options
  }

  /** Starts the checks, which run until disposal. Idempotent. */
  start(): void {
    this.#timer ??= this.#options.timers.after(DEAD_CHECK_INTERVAL_MS, () => void this.#check())
  }

  [Symbol.dispose](): void {
    this.#stop.abort(new Error('The broker is stopping'))
    this.#timer?.cancel()
  }

  async #check(): Promise<void> {
    const unresponsive = new Set<number>()
    for (const { leaderRole } of this.#options.all()) {
      for (const id of leaderRole?.unresponsiveFollowers ?? []) unresponsive.add(id)
    }
    await Promise.all(Array.from(unresponsive, (id) => this.#tryAddress(id)))
    this.#timer = null
    if (!this.#stop.signal.aborted) this.start()
  }

  async #tryAddress(brokerId: number): Promise<void> {
    const { timers, onRefused } = this.#options
    const { signal } = this.#stop
    for (let attempt = 1; attempt <= CONNECT_ATTEMPTS; attempt++) {
      if (attempt > 1) await pause(CONNECT_BACKOFF_MS, { timers, signal })
      if (signal.aborted || !(await this.#refuses(brokerId))) return
    }
    onRefused(brokerId)
  }

  async #refuses(brokerId: number): Promise<boolean> {
    const address = this.#options.address(brokerId)
    if (address === undefined) return false
    const { host, port } = address
    try {
      const options = { host, port, timeoutMs: CONNECT_MS_MAX, signal: this.#stop.signal }
      const connection = await this.#options.network.connect(options)
      connection.handlers = { onData: () => {}, onClose: () => {} }
      connection.destroy()
      return false
    } catch (error) {
      return isRefused(error)
    }
  }
}
