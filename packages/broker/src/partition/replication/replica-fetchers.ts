/**
 * Assigns each followed partition to the fetcher of its leader. There is one fetcher per leader (replica-fetcher.ts).
 * The partition itself handles the fetched records.
 */
import type { Timer } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { type BrokerListener, endpointOf, type MetadataImage, NO_LEADER } from '@ottla/metadata'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import type { PeerSigns } from '../../cluster/membership/peer-watch.ts'
import { ReplicaFetcher, type ReplicaFetcherOptions, type ReplicaFetchSettings } from '../follower/replica-fetcher.ts'
import { UNRESPONSIVE_FOLLOWER_MS } from '../leader/leader-epoch-state.ts'
import type { Partition } from '../partition.ts'

/** The number of liveness checks in one session timeout. */
export const CHECKS_PER_SESSION = 9
/**
 * A leader is considered unresponsive after this many checks without a response. That takes between 8/9 of the session
 * timeout and the full session timeout.
 */
const UNRESPONSIVE_CHECKS = 8

type Ports = Pick<ReplicaFetcherOptions, 'network' | 'clock' | 'timers' | 'random' | 'logger' | 'quota' | 'probes'>

export interface ReplicaFetchersOptions extends Ports, Pick<ReplicaFetcherOptions, 'compareClocks'> {
  readonly brokerId: number
  readonly session: BrokerSession
  readonly image: () => MetadataImage
  readonly config: () => BrokerConfig
  readonly onRefused: (brokerId: number) => void
  readonly onUnresponsive: (brokerId: number) => void
  readonly onResponsive: (brokerId: number) => void
  readonly peers?: PeerSigns | undefined
}

interface Following {
  readonly fetcher: ReplicaFetcher
  readonly leaderEpoch: number
}

export class ReplicaFetchers implements AsyncDisposable {
  readonly #options: ReplicaFetchersOptions
  readonly #fetchers = new Map<number, ReplicaFetcher>()
  readonly #following = new Map<Partition, Following>()
  readonly #ending = new Set<Promise<void>>()
  readonly #leaderWatch = new UnresponsiveLeaderWatch()
  #checkTimer: Timer | null = null
  /** Each fetch reads the settings several times. */
  #settings: { readonly config: BrokerConfig; readonly values: ReplicaFetchSettings } | null = null

  constructor(options: ReplicaFetchersOptions) {
    this.#options = options
  }

  /** Follows the partition's current leader, from the log end offset. Does nothing if this broker is the leader. */
  update(partition: Partition): void {
    const { leader, leaderEpoch } = partition.image
    if (partition.isLeader || leader === NO_LEADER || leader === this.#options.brokerId) return this.remove(partition)
    const fetcher = this.#fetcherFor(leader)
    const following = this.#following.get(partition)
    if (following?.fetcher === fetcher && following.leaderEpoch === leaderEpoch) return fetcher.changed(partition)
    this.remove(partition)
    this.#following.set(partition, { fetcher, leaderEpoch })
    fetcher.add(partition)
  }

  remove(partition: Partition): void {
    this.#following.get(partition)?.fetcher.remove(partition)
    this.#following.delete(partition)
  }

  /** Marks the partition as changed, so that the next fetch reports its new state to the leader. */
  changed(partition: Partition): void {
    this.#following.get(partition)?.fetcher.changed(partition)
  }

  /** Stops the fetchers that have no partitions left. */
  endIdle(): void {
    for (const [leader, fetcher] of this.#fetchers) {
      if (fetcher.count > 0) continue
      this.#fetchers.delete(leader)
      const ending = fetcher[Symbol.asyncDispose]().finally(() => this.#ending.delete(ending))
      this.#ending.add(ending)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#checkTimer?.cancel()
    this.#following.clear()
    const fetchers = [...this.#fetchers.values()]
    this.#fetchers.clear()
    await Promise.all([...fetchers.map((fetcher) => fetcher[Symbol.asyncDispose]()), ...this.#ending])
  }

  #fetcherFor(leaderId: number): ReplicaFetcher {
    const known = this.#fetchers.get(leaderId)
    if (known !== undefined) return known
    const { brokerId, session, image, config, onRefused, network, clock, timers, random, logger, quota } = this.#options
    const fetcher = new ReplicaFetcher({
      probes: this.#options.probes,
      compareClocks: this.#options.compareClocks,
      network,
      clock,
      timers,
      random,
      logger,
      quota,
      leaderId,
      onRefused,
      localBrokerId: brokerId,
      session,
      address: () => addressOf(leaderId, image(), config()),
      settings: () => this.#settingsOf(config()),
    })
    this.#fetchers.set(leaderId, fetcher)
    if (this.#checkTimer === null) this.#scheduleCheck()
    return fetcher
  }

  #settingsOf(config: BrokerConfig): ReplicaFetchSettings {
    if (this.#settings?.config !== config) this.#settings = { config, values: settingsOf(config) }
    return this.#settings.values
  }

  /** Periodically checks for unresponsive leaders, as long as there are fetchers. */
  #scheduleCheck(): void {
    const { timers, config, onUnresponsive, onResponsive, peers } = this.#options
    const checkMs = config().int('broker.session.timeout.ms') / CHECKS_PER_SESSION
    this.#checkTimer = timers.after(checkMs, () => {
      for (const fetcher of this.#fetchers.values()) fetcher.notePart()
      const { unresponsive, stuck, recovered } = this.#leaderWatch.check(this.#fetchers)
      for (const id of recovered) onResponsive(id)
      for (const id of stuck) this.#fetchers.get(id)!.reconnect()
      for (const id of unresponsive) onUnresponsive(id)
      for (const [id, { responseCount, checks }] of this.#leaderWatch.seen) {
        if (checks * checkMs >= UNRESPONSIVE_FOLLOWER_MS) peers?.doubt(id)
        else if (checks === 0 && responseCount > 0) peers?.responded(id)
      }
      this.#checkTimer = null
      if (this.#fetchers.size > 0) this.#scheduleCheck()
    })
  }
}

/** The broker's inter-broker address; undefined while it is unknown. */
export function addressOf(brokerId: number, image: MetadataImage, config: BrokerConfig): BrokerListener | undefined {
  const broker = image.brokers.get(brokerId)
  return broker && endpointOf(broker, config.interBrokerListenerName)
}

function settingsOf(config: BrokerConfig): ReplicaFetchSettings {
  return {
    // The fetch wait time is capped because fetches serve as heartbeats. With a longer wait, the follower would
    // consider the leader unresponsive, and the leader would consider the follower dead.
    waitMaxMs: Math.min(config.int('replica.fetch.wait.max.ms'), UNRESPONSIVE_FOLLOWER_MS / 2),
    minBytes: config.int('replica.fetch.min.bytes'),
    partitionBytesMax: config.int('replica.fetch.max.bytes'),
    isPartitionBytesMaxGiven: config.isSet('replica.fetch.max.bytes'),
    responseBytesMax: config.int('replica.fetch.response.max.bytes'),
    backoffMs: config.int('replica.fetch.backoff.ms'),
    socketTimeoutMs: config.int('replica.socket.timeout.ms'),
    skipsUploaded: config.boolean('follower.fetch.last.tiered.offset.enable'),
  }
}

export interface FollowedLeader {
  /** The number of responses from this leader so far. */
  readonly responseCount: number
  /**
   * The number of partitions followed from this leader. If it is zero, no fetches are sent and no response is expected.
   */
  readonly count: number
}

export interface LivenessChange {
  readonly unresponsive: readonly number[]
  /**
   * The unresponsive leaders to which the fetcher should reconnect now. The fetcher must not reconnect at every check,
   * because that would abort every response in flight.
   */
  readonly stuck: readonly number[]
  /** Leaders that were unresponsive and now respond again, or are no longer followed. */
  readonly recovered: readonly number[]
}

/**
 * Detects leaders that have not responded to this broker's fetches for about one session timeout. Performs no I/O.
 *
 * Time is measured in calls of `check`, not with a clock. A pause of this process therefore counts as only one call,
 * however long it lasts, and the pending responses are read before the next call.
 */
export class UnresponsiveLeaderWatch {
  readonly #seen = new Map<number, { responseCount: number; checks: number }>()

  /** For each followed leader, the number of its responses, and of the checks since the last one. */
  get seen(): ReadonlyMap<number, { readonly responseCount: number; readonly checks: number }> {
    return this.#seen
  }

  check(leaders: ReadonlyMap<number, FollowedLeader>): LivenessChange {
    const recovered = [...this.#seen].flatMap(([id, { checks }]) => {
      const leader = leaders.get(id)
      if (leader !== undefined && leader.count > 0) return []
      this.#seen.delete(id)
      return checks >= UNRESPONSIVE_CHECKS ? [id] : []
    })
    const unresponsive: number[] = []
    const stuck: number[] = []
    for (const [id, { responseCount, count }] of leaders) {
      if (count === 0) continue
      const before = this.#seen.get(id)
      const checks = before?.responseCount === responseCount ? before.checks + 1 : 0
      this.#seen.set(id, { responseCount, checks })
      if (checks > 0 && checks % UNRESPONSIVE_CHECKS === 0) stuck.push(id)
      if (checks >= UNRESPONSIVE_CHECKS) unresponsive.push(id)
      else if (before !== undefined && before.checks >= UNRESPONSIVE_CHECKS) recovered.push(id)
    }
    return { unresponsive, stuck, recovered }
  }
}
