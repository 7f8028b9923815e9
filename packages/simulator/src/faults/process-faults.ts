/**
 * Process faults: brokers are killed, lose power or their disk, shut down cleanly, or are suspended. Every broker
 * eventually recovers.
 */
import { checkpointedDirectories, type LogFile, logFilesOf, logPaths } from '../checkers/replica-logs.ts'
import type { Fault, FaultHost } from './fault.ts'

/** The duration of each slow fsync, and of the period of slow fsyncs that precedes the power failure. */
const SLOW_SYNC_MS = 200

export class ProcessFaults {
  readonly #host: FaultHost
  readonly #losesDisks: boolean

  constructor(host: FaultHost, { losesDisks }: { losesDisks: boolean }) {
    this.#host = host
    this.#losesDisks = losesDisks
  }

  get all(): readonly Fault[] {
    return [
      ['power-loss', (id) => this.#losePower(id)],
      ['kill', (id) => this.#crash(id, { power: false })],
      ['shutdown', (id) => this.stop(id, () => this.#host.later(() => this.#host.start(id)))],
      ['pause', (id) => this.#pause(id, { losesLease: false })],
      ['pause-without-lease', (id) => this.#pause(id, { losesLease: true })],
      ...(this.#losesDisks ? [['lost-disk', (id: number) => this.#loseDisk(id)] as const] : []),
      ['memory-pressure', (id) => this.#takeMemory(id)],
    ]
  }

  /**
   * Whether the cluster can tolerate the loss of the broker's disk: each partition has another serving in-sync replica.
   * Three brokers survive one disk loss at a time. A broker that lost its disk stays in the ISR until it registers
   * without its data, and rejoins once it has caught up.
   */
  isSpare(id: number): boolean {
    const { cluster } = this.#host
    if (!this.#losesDisks) return false
    const rest = cluster.ids.filter((other) => other !== id)
    if (rest.some((other) => !cluster.isWhole(other))) return false
    const others = rest.filter((other) => cluster.serving(other) !== null)
    const partitions = [...cluster.image.topicsByName.values()].flatMap((topic) => topic.partitions)
    return partitions.every(({ isr }) => others.some((other) => isr.includes(other)))
  }

  /** Kills the process. If `power` is true, the machine also loses power. */
  end(id: number, { power }: { power: boolean }): void {
    const { cluster, events, log } = this.#host
    const before = logFilesOf(cluster.disk(id))
    cluster.crashBroker(id, { power })
    events.count(power ? 'power loss' : 'crash')
    const [lost, torn] = power ? damage(before, logFilesOf(cluster.disk(id))) : [false, false]
    if (lost) events.count('lost bytes')
    if (torn) events.count('torn bytes')
    const what = [lost ? ', and loses bytes of its logs' : '', torn ? ', and has torn writes' : ''].join('')
    log(`broker ${id} ${power ? 'loses its power' : 'is killed'}${what}`)
  }

  /** Replaces the disk of a broker that is not running. */
  replaceDisk(id: number): void {
    this.#host.events.count('new disk')
    this.#host.cluster.replaceDisk(id)
    this.#host.log(`broker ${id} gets an empty disk`)
  }

  /** Shuts the broker down cleanly and restarts it immediately, with an empty disk if the cluster can tolerate that. */
  restart(id: number): void {
    this.stop(id, () => {
      if (this.isSpare(id)) this.replaceDisk(id)
      this.#host.start(id)
    })
  }

  /**
   * Simulates a power failure. Half of the time, the disk is slowed down first, so that more unsynced data can be lost
   * or torn.
   */
  #losePower(id: number): void {
    const { cluster, random, after } = this.#host
    if (random.below(2) === 0 || !cluster.isRunning(id)) return this.#crash(id, { power: true })
    cluster.slowSyncs(id, SLOW_SYNC_MS)
    after(SLOW_SYNC_MS, () => {
      this.#crash(id, { power: true })
      cluster.slowSyncs(id)
    })
  }

  #crash(id: number, { power }: { power: boolean }): void {
    if (!this.#host.cluster.isRunning(id)) return
    this.end(id, { power })
    this.#host.later(() => this.#host.start(id))
  }

  /** Shuts the broker down cleanly. `stopped` is not called if the broker is killed meanwhile. */
  stop(id: number, stopped: () => void): void {
    const { cluster, events, log } = this.#host
    if (cluster.serving(id) === null) return
    events.count('stop')
    log(`broker ${id} begins a clean shutdown`)
    void cluster.endBroker(id).then(() => {
      if (cluster.isRunning(id)) return
      log(`broker ${id} has stopped`)
      stopped()
    })
  }

  /**
   * Suspends the process. If it also loses its lease, another broker becomes leader, even if the process resumes soon.
   */
  #pause(id: number, { losesLease }: { losesLease: boolean }): void {
    const { cluster, events, log, later } = this.#host
    if (cluster.serving(id) === null) return
    events.count('pause')
    cluster.pauseBroker(id)
    const isWithout = losesLease && cluster.loseLease(id)
    if (isWithout) events.count('pause without lease')
    const endMs = later(() => cluster.continueBroker(id))
    log(`broker ${id} is paused until ${endMs}${isWithout ? ', and has lost its lease' : ''}`)
  }

  #takeMemory(id: number): void {
    const { cluster, events, log } = this.#host
    if (cluster.serving(id) === null) return
    events.count('memory given back')
    cluster.takeMemory(id)
    log(`the recent records of broker ${id} are evicted from memory`)
  }

  #loseDisk(id: number): void {
    if (!this.#host.cluster.isRunning(id) || !this.isSpare(id)) return
    this.end(id, { power: false })
    if (this.#host.random.below(2) === 0) this.replaceDisk(id)
    else this.#removeLog(id)
    this.#host.later(() => this.#host.start(id))
  }

  /**
   * Deletes one partition from a stopped broker: either the whole directory, or only the files that contain records.
   */
  #removeLog(id: number): void {
    const { cluster, events, random, pick, log } = this.#host
    const directories = checkpointedDirectories(cluster.disk(id))
    if (directories.length === 0) return
    const directory = pick(directories)
    const paths = random.below(2) === 0 ? [directory] : logPaths(cluster.disk(id), directory)
    cluster.loseFiles(id, paths)
    events.count('log removed')
    log(`broker ${id} has lost ${paths.join(' and ')}`)
  }
}

/**
 * Classifies the damage that a crash caused in the logs: whether bytes are missing, and whether bytes were changed or
 * added.
 */
export function damage(before: readonly LogFile[], after: readonly LogFile[]): [isLost: boolean, isTorn: boolean] {
  const left = new Map(after.map(({ path, bytes }) => [path, bytes]))
  const both = before.map(({ path, bytes }) => [bytes, left.get(path) ?? Buffer.alloc(0)] as const)
  const isLost = both.some(([then, now]) => now.length < then.length)
  const isTorn = both.some(([then, now]) => !then.subarray(0, now.length).equals(now.subarray(0, then.length)))
  return [isLost, isTorn]
}
