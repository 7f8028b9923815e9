/**
 * The application instances in the `streams` scenario. Each slot has a state directory, and runs successive instances
 * until the faults end.
 */
import type { Random } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import type { RunningStreams, StreamsEvent, StreamsStartOptions } from '@ottla/streams'
import { acceptingStaleState } from '@ottla/streams/testing/confirmation.ts'
import { faultApplication } from '@ottla/streams/testing/fault-application.ts'
import { MemoryStateDirectory } from '@ottla/streams/testing/memory-state-file.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'

export const SESSION_TIMEOUT_MS = 1_500
const LIFETIME_MS_MAX = 4_000
const ABSENCE_MS_MAX = 1_500
/** The maximum time to wait for an instance's next transaction, so that a fault can hit that transaction. */
const AIM_MS_MAX = 300
const QUERY_PAUSE_MS_MAX = 400
/** One of this many calls is slow, so that it runs across commits. */
const SLOW_CALL_ODDS = 10
const SLOW_CALL_MS_MAX = 800
const ENDS = ['kill', 'kill', 'lost-directory', 'stop', 'pause', 'pause'] as const
const CHANGELOG_CONFIGS = { 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0.01' }

export interface Started {
  readonly host: string
  readonly stop: AbortController
  readonly counts: ReturnType<typeof faultApplication>['counts']
  running: RunningStreams | null
  /** Resolves when the instance has stopped. It never resolves for a killed instance. */
  readonly ended: Promise<void>
  isKilled: boolean
  isSending: () => boolean
}

export class InstanceFleet {
  readonly anomalies: string[] = []
  readonly #cluster: SimulatedCluster
  readonly #trial: Trial
  readonly #calm = new AbortController()
  readonly #options: Partial<StreamsStartOptions>
  readonly #slots: Promise<Started>[]
  /** From this time on, new instances run a changed topology. */
  readonly #rolloutMs: number
  /** The highest count that any query has returned, by user. */
  readonly #highestCounts = new Map<string, number>()

  constructor(cluster: SimulatedCluster, trial: Trial) {
    this.#cluster = cluster
    this.#trial = trial
    this.#rolloutMs = trial.has('rollout', 3) ? cluster.time.monotonicMs() + trial.faultsMs / 3 : Infinity
    this.#options = {
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      transactionTimeoutMs: trial.pick('long-transactions', [2_000, 6_000]),
      commitIntervalMs: trial.pick('frequent-commits', [400, 400, 100]),
      standbys: trial.pick('standbys', [0, 1]),
      cacheBytesMax: trial.pick('small-cache', [1_000_000, 1_000]),
      replicationFactor: cluster.ids.length,
      topicConfigs: CHANGELOG_CONFIGS,
    }
    const length = trial.pick('instances', [2, 3, 1])
    this.#slots = Array.from({ length }, (_, slot) => this.#runSlot(trial.random(`slot ${slot}`)))
  }

  /** Stops injecting faults into the instances. Resolves with the instances that keep running. */
  quiesce(): Promise<Started[]> {
    this.#calm.abort()
    return Promise.all(this.#slots)
  }

  async #runSlot(random: Random): Promise<Started> {
    const directory = new MemoryStateDirectory()
    for (;;) {
      const instance = this.#start(directory, random)
      for (;;) {
        await this.#unlessCalm(200 + random.below(LIFETIME_MS_MAX))
        if (this.#calm.signal.aborted) return instance
        const end = ENDS[random.below(ENDS.length)]!
        if (!this.#trial.has(`instance:${end}`, 1)) continue
        if (random.below(2) === 0) await this.#awaitTransaction(instance, random)
        this.#trial.count(`instance ${end}`)
        this.#trial.log(`${instance.host}: ${end}`)
        await this.#inflict(end, { instance, directory, random })
        if (end !== 'pause') break
      }
      await this.#unlessCalm(random.below(ABSENCE_MS_MAX))
    }
  }

  async #inflict(
    end: (typeof ENDS)[number],
    { instance, directory, random }: { instance: Started; directory: MemoryStateDirectory; random: Random },
  ): Promise<void> {
    const { clients } = this.#cluster
    if (end === 'stop') {
      instance.stop.abort()
      await instance.ended
    } else if (end === 'pause') {
      clients.pause(instance.host)
      await this.#unlessCalm(random.below(3 * SESSION_TIMEOUT_MS))
      clients.goOn(instance.host)
    } else {
      instance.isKilled = true
      clients.crash(instance.host)
      if (end === 'kill') directory.crash()
      else directory.lose()
    }
  }

  /** A transaction lasts a few milliseconds, so a fault at a random time would seldom interrupt a transaction. */
  async #awaitTransaction(instance: Started, random: Random): Promise<void> {
    const { time } = this.#cluster
    for (let waitedMs = 0; waitedMs < AIM_MS_MAX && !instance.isSending(); waitedMs += 2) await time.sleep(2)
    await time.sleep(random.below(10))
  }

  #start(directory: MemoryStateDirectory, random: Random): Started {
    const stop = new AbortController()
    const { signal } = stop
    const { time, clients } = this.#cluster
    const { host, client } = clients.open({ signal })
    const isExtended = time.monotonicMs() >= this.#rolloutMs
    const wait = async (): Promise<void> => {
      const delayMs = random.below(random.below(SLOW_CALL_ODDS) === 0 ? SLOW_CALL_MS_MAX : 5)
      await (await client).ports.timers.sleep(delayMs)
    }
    const { app, counts } = faultApplication({ isExtended, wait })
    const onEvent = ({ type, message }: StreamsEvent): void => {
      this.#trial.count(`streams ${type}`)
      this.#trial.log(`${host}: ${message}`)
    }
    const own = {
      kafka: { client: () => client },
      stateDirectory: host,
      openStateFile: directory.open,
      signal,
      onEvent,
    }
    const run = async (): Promise<void> => {
      const opened = await client
      await using _ = opened
      instance.isSending = () => opened.metrics().bufferedBytes > 0
      // The old version can take over again during the rollout. No output depends on the state that it makes stale.
      await acceptingStaleState(async (confirmed) => {
        const isFirst = instance.running === null
        instance.running = await app.start({ ...this.#options, ...own, ...confirmed })
        if (isFirst && this.#trial.has('queries')) void this.#query(instance, opened.ports.timers)
        await instance.running.closed
      })
    }
    const ended = run().catch((error: unknown) => {
      if (!instance.isKilled && error !== signal.reason) this.anomalies.push(`instance failed: ${host}: ${error}`)
    })
    const instance: Started = { host, stop, counts, running: null, ended, isKilled: false, isSending: () => false }
    return instance
  }

  /** Queries counts until the faults end. A count never decreases, so a lower result comes from stale state. */
  async #query(instance: Started, timers: Timers): Promise<void> {
    const { host, counts, stop } = instance
    const random = this.#trial.random(`queries of ${host}`)
    while (!this.#calm.signal.aborted && !stop.signal.aborted) {
      const user = `user-${random.below(3)}`
      const least = this.#highestCounts.get(user) ?? 0
      // A query may time out during the faults.
      const count = await instance
        .running!.query(counts)
        .get(user)
        .then(Number, () => null)
      if (count !== null) {
        this.#trial.count('streams query')
        if (count < least) this.anomalies.push(`stale query: ${host} returns ${count} for ${user}, after ${least}`)
        this.#highestCounts.set(user, Math.max(count, this.#highestCounts.get(user) ?? 0))
      }
      await timers.sleep(1 + random.below(QUERY_PAUSE_MS_MAX))
    }
  }

  async #unlessCalm(delayMs: number): Promise<void> {
    await this.#cluster.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}
