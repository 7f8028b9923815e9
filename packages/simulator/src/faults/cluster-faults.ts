/** The faults that apply to any cluster, regardless of its workloads. */

import { logFilePaths } from '../checkers/replica-logs.ts'
import { EXPIRING_PARTITION } from '../topics.ts'
import { nameOf } from '../workloads/workload.ts'
import type { Fault, FaultHost } from './fault.ts'
import { FileFaults } from './file-faults.ts'
import { JointFaults } from './joint-faults.ts'
import { NetworkFaults } from './network-faults.ts'
import { ObjectFaults } from './object-faults.ts'
import { OldDataFaults } from './old-data-faults.ts'
import { Outages } from './outages.ts'
import { ProcessFaults } from './process-faults.ts'
import { StoreFaults } from './store-faults.ts'

/** The longest client pause, which exceeds the session timeout of a group member. */
const PAUSE_MS_MAX = 20_000

const SLOW_SYNC_MS_MAX = 400
/** The maximum free space that a disk-full fault leaves. */
const FREE_BYTES_MAX = 4096
const FULL_MS_MAX = 4000

/** Describes which faults the workloads of a run tolerate. All fields default to false. */
export interface Tolerance {
  /**
   * Whether one broker at a time may lose data: every topic has `min.insync.replicas` of 2 or more, and none has
   * `write.caching`.
   */
  readonly losesDisks?: boolean
  /**
   * Whether a workload fills disks and measures retention (`workloads/expiring-records.ts`). If so, disk-full and clock
   * faults are disabled.
   */
  readonly hasExpiringRecords?: boolean
  /** Whether any topic stores its records in the object store. */
  readonly usesObjects?: boolean
}

export function clusterFaults(host: FaultHost, tolerance: Tolerance = {}): readonly Fault[] {
  const { losesDisks = false, hasExpiringRecords = false, usesObjects = false } = tolerance
  const processes = new ProcessFaults(host, { losesDisks })
  const objects = usesObjects ? new ObjectFaults(host).all : []
  if (host.cluster.ids.length === 1) return [...new Outages(host, processes).all, ...objects]
  const stores = new StoreFaults(host)
  const groups = [
    ...[processes, stores, new ClientFaults(host), new NetworkFaults(host), new DiskFaults(host)],
    new FileFaults(host, { processes, losesDisks }),
    new JointFaults(host, { processes, stores }),
    ...(losesDisks ? [new OldDataFaults(host, processes)] : []),
  ]
  const excluded = hasExpiringRecords ? ['full-disk', 'broker-clock', 'unreadable-log-file'] : []
  return [...groups.flatMap(({ all }) => all), ...objects].filter(([name]) => !excluded.includes(name))
}

/** Suspends clients for a while, as a debugger or a sleeping laptop does. */
class ClientFaults {
  readonly #host: FaultHost

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    return [['client-pause', () => this.#pause()]]
  }

  #pause(): void {
    const { cluster, events, log, later, pick } = this.#host
    const { clients } = cluster
    if (clients.hosts.length === 0) return
    const host = pick(clients.hosts)
    events.count('client pause')
    clients.pause(host)
    const endMs = later(() => clients.goOn(host), PAUSE_MS_MAX)
    log(`${host} is paused until ${endMs}`)
  }
}

/** Disk faults: a disk is slow or full, or a single write or fsync of one log fails. */
class DiskFaults {
  readonly #host: FaultHost

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    return [
      ['slow-fsync', (id) => this.#slowSyncs(id)],
      ['full-disk', (id) => this.#fill(id)],
      ['io-error', (id) => this.#failOnce(id)],
    ]
  }

  #slowSyncs(id: number): void {
    const { cluster, events, log, later } = this.#host
    events.count('slow syncs')
    cluster.slowSyncs(id, SLOW_SYNC_MS_MAX)
    const endMs = later(() => cluster.slowSyncs(id))
    log(`fsyncs of broker ${id} are slow until ${endMs}`)
  }

  /** Simulates another process that fills the disk and frees the space later. */
  #fill(id: number): void {
    const { cluster, events, random, log, later } = this.#host
    const free = cluster.fillDisk(id, random.below(FREE_BYTES_MAX))
    if (free === null) return
    events.count('full disk')
    const endMs = later(free, FULL_MS_MAX)
    log(`the disk of broker ${id} is full until ${endMs}`)
  }

  /** Injects a single I/O error into one log, which stays offline until the broker reopens it. */
  #failOnce(id: number): void {
    const { cluster, events, pick, log, later } = this.#host
    const disk = cluster.disk(id)
    // Exclude the retention workload's topic, because that workload reports any offline log as a retention bug.
    const paths = logFilePaths(disk).filter((path) => !path.includes(`/${nameOf(EXPIRING_PARTITION)}/`))
    if (paths.length === 0 || cluster.serving(id) === null) return
    const [operation, path] = [pick(['write', 'sync'] as const), pick(paths)]
    events.count(operation === 'write' ? 'failed write' : 'failed sync')
    disk.failNext({ operation, path, code: 'EIO' })
    later(() => disk.forgetFaults())
    log(`the next ${operation} of "${path}" on broker ${id} fails`)
  }
}
