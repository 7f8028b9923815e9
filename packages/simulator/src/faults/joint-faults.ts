/**
 * Compound faults: all machines lose power; a broker restarts repeatedly while the leader's ISR updates for that broker
 * are delayed; several leaders crash in succession.
 */
import { NO_CONTROLLER, NO_LEADER } from '@ottla/metadata'
import { SECOND_DIRECTORY } from '../machine.ts'
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'
import type { StoreFaults } from './store-faults.ts'

/** The maximum delay of ISR updates, which is longer than a broker restart takes. */
const ISR_DELAY_MS_MAX = 2_000
const ROUNDS = 4
const STEP_MS_MAX = 800
/** The maximum follower lag. It is long enough for one follower to receive records that the other lacks. */
const LAG_MS_MAX = 600
/** A delay that is usually long enough for the other brokers to notice that a broker has died. */
const MISSED_MS_MIN = 300
const MISSED_MS_MAX = 1_500
/** A period that is long enough for a new leader to be elected and to write some records. */
const REIGN_MS_MAX = 3_000
/** How long an operator waits for the shutdown of all brokers. */
const SHUTDOWN_MS = 2_000

interface Roles {
  readonly id: number
  readonly leaderId: number
  readonly controllerId: number
}

export class JointFaults {
  readonly #host: FaultHost
  readonly #processes: ProcessFaults
  readonly #stores: StoreFaults
  /**
   * Whether a follower is flapping. Only one may flap at a time, because a second flapping fault would heal the links
   * that the first has partitioned.
   */
  #isFlapping = false
  #isHealed = false

  constructor(host: FaultHost, { processes, stores }: { processes: ProcessFaults; stores: StoreFaults }) {
    this.#host = host
    this.#processes = processes
    this.#stores = stores
    host.atTheEnd(() => {
      this.#isHealed = true
    })
  }

  get all(): readonly Fault[] {
    return [
      ['power-loss-of-all', (id) => this.#powerOfAll(id)],
      ['log-dirs-change', () => this.#changeDirectories()],
      ['isolated-crash', (id) => this.#crashIsolated(id)],
      ['flapping-follower', () => this.#flapFollower()],
      ['leaders-die-in-turn', (id) => this.#leadersDieInTurn(id)],
      ['brokers-die-one-by-one', (id) => this.#dieOneByOne(id)],
    ]
  }

  /** Simulates a power failure on all machines. Only synced data survives, and one disk may be lost too. */
  #powerOfAll(id: number): void {
    const { cluster, random, later } = this.#host
    const isDiskGone = random.below(2) === 0 && this.#processes.isSpare(id)
    for (const one of cluster.ids) if (cluster.isRunning(one)) this.#processes.end(one, { power: true })
    if (isDiskGone) this.#processes.replaceDisk(id)
    // The brokers start one after another, or all at once.
    if (random.below(2) === 0) for (const one of cluster.ids) later(() => this.#host.start(one))
    else later(() => cluster.ids.forEach((one) => void this.#host.start(one)))
  }

  /** Isolates the broker so that it appends unreplicated records, and then crashes it. */
  #crashIsolated(id: number): void {
    const { cluster, events, random, log, after, later, start } = this.#host
    const links = cluster.ids
      .filter((other) => other !== id)
      .map((other) => [`broker-${id}`, `broker-${other}`] as const)
    for (const link of links) cluster.network.cut(...link)
    events.count('isolated crash')
    log(`broker ${id} is partitioned from the other brokers, and will crash`)
    after(random.below(LAG_MS_MAX), () => {
      if (cluster.isRunning(id)) this.#processes.end(id, { power: random.below(2) === 0 })
      for (const link of links) {
        cluster.network.reset(...link)
        cluster.network.heal(...link)
      }
      later(() => start(id))
    })
  }

  /**
   * Simulates an operator who shuts all brokers down and changes their `log.dirs`. A broker with one log directory gets
   * a second directory, and a second directory without partitions is removed.
   */
  #changeDirectories(): void {
    const { cluster, events, log, start } = this.#host
    if (cluster.ids.some((id) => cluster.serving(id) === null)) return
    const stopped = new Set<number>()
    const restart = (): void => {
      for (const id of stopped) {
        const state = cluster.secondDirectory(id)
        const isUnused =
          state === 'there' &&
          cluster
            .disk(id)
            .list(SECOND_DIRECTORY)
            .every((entry) => !entry.isDirectory)
        if (cluster.isRunning(id) || (state !== 'none' && !isUnused)) continue
        cluster.toggleDirectory(id)
        events.count('log directories changed')
        log(`broker ${id} ${isUnused ? 'loses its unused' : 'gets a'} second log directory`)
      }
      for (const id of stopped) start(id)
      stopped.clear()
    }
    this.#host.after(SHUTDOWN_MS, restart)
    const endMs = cluster.time.monotonicMs() + SHUTDOWN_MS
    for (const id of cluster.ids) {
      this.#processes.stop(id, () => {
        stopped.add(id)
        if (stopped.size === cluster.ids.length || cluster.time.monotonicMs() >= endMs || this.#isHealed) restart()
      })
    }
  }

  /**
   * A follower is briefly partitioned, and restarts or loses its session right after each reconnection. The leader's
   * ISR updates reach the controller when they are already stale (KIP-497, KIP-903).
   */
  #flapFollower(): void {
    const roles = this.#isFlapping ? null : this.#roles()
    if (roles === null) return
    this.#isFlapping = true
    const { cluster, events, random, log, after } = this.#host
    const { network } = cluster
    const [broker, leader, controller] = hostsOf(roles)
    const isRestarted = random.below(2) === 0
    const goes = (): void => {
      network.cut(broker, leader)
      if (isRestarted) this.#processes.restart(roles.id)
      else this.#stores.loseLease(roles.id)
    }
    const comes = (): void => {
      network.heal(broker, leader)
      network.slow(leader, controller, ISR_DELAY_MS_MAX)
    }
    const forceRetry = (): void => {
      network.giveUp(leader, controller)
      network.heal(leader, controller)
    }
    const round = isRestarted ? [goes, comes] : [goes, comes, forceRetry]
    let atMs = 0
    for (const step of Array.from({ length: ROUNDS }, () => round).flat()) {
      atMs += random.below(STEP_MS_MAX)
      after(atMs, step)
    }
    after(atMs, () => {
      network.heal(leader, controller)
      this.#isFlapping = false
    })
    events.count('comes and goes')
    log(`${broker} is flapping, and requests from ${leader} to ${controller} are delayed`)
  }

  /**
   * A leader dies while one follower lags. The lagging follower leads next, writes records that the other follower
   * never fetches, and dies too. The remaining replica then leads with a longer log from an older epoch (KIP-279).
   */
  #leadersDieInTurn(first: number): void {
    const { cluster, events, random, log, after, later } = this.#host
    const { network } = cluster
    const others = cluster.ids.filter((id) => id !== first)
    const second = this.#host.pick(others)
    const last = others.find((id) => id !== second)!
    const [leader, lagging, ahead] = [first, second, last].map((id) => `broker-${id}`) as [string, string, string]
    const dies = (id: number): void => {
      if (cluster.isRunning(id)) this.#processes.end(id, { power: false })
      later(() => this.#host.start(id))
    }
    events.count('leaders die in turn')
    log(`${leader} crashes while ${lagging} is lagging, which then crashes before ${ahead} has fetched from it`)
    network.cut(leader, lagging)
    const deathMs = random.below(LAG_MS_MAX)
    after(deathMs, () => {
      dies(first)
      network.cut(lagging, ahead)
    })
    after(deathMs + random.below(REIGN_MS_MAX), () => {
      dies(second)
      network.heal(lagging, ahead)
      network.heal(leader, lagging)
    })
  }

  /**
   * Two replicas are in sync when one of them loses power. The other replica is killed, and so loses no written data.
   * The first replica restarts without its unsynced data, which with `write.caching` includes acknowledged records
   * (KIP-966).
   */
  #dieOneByOne(first: number): void {
    const { cluster, events, random, log, after } = this.#host
    const second = this.#host.pick(cluster.ids.filter((id) => id !== first))
    const third = cluster.ids.find((id) => id !== first && id !== second)!
    events.count('brokers die one by one')
    log(`brokers ${first}, ${second} and ${third} crash one by one, and broker ${second} restarts first`)
    let atMs = 0
    const next = (act: () => void): void => {
      atMs += MISSED_MS_MIN + random.below(MISSED_MS_MAX - MISSED_MS_MIN)
      after(atMs, act)
    }
    const dies = (id: number, power: boolean): void => {
      if (cluster.isRunning(id)) this.#processes.end(id, { power })
    }
    dies(first, false)
    next(() => dies(second, true))
    next(() => dies(third, false))
    next(() => this.#host.start(second))
    next(() => [first, third].forEach((id) => void this.#host.start(id)))
  }

  /** Picks distinct brokers as controller, leader and follower. Returns null if the controller leads all partitions. */
  #roles(): Roles | null {
    const { cluster, pick } = this.#host
    const { controllerId, topicsById } = cluster.image
    if (controllerId === NO_CONTROLLER) return null
    const leaders = [...topicsById.values()].flatMap(({ partitions }) => partitions.map(({ leader }) => leader))
    const others = leaders.filter((leader) => leader !== NO_LEADER && leader !== controllerId)
    if (others.length === 0) {
      // Force a controller change, so that a later attempt finds a leader other than the controller.
      this.#stores.loseLease(controllerId)
      return null
    }
    const leaderId = pick(others)
    return { id: cluster.ids.find((id) => id !== leaderId && id !== controllerId)!, leaderId, controllerId }
  }
}

function hostsOf({ id, leaderId, controllerId }: Roles): [broker: string, leader: string, controller: string] {
  return [`broker-${id}`, `broker-${leaderId}`, `broker-${controllerId}`]
}
