/** Disks that are slow or full, and disks that fail one write or one sync of one log. */
import { logFilePaths } from '../checkers/replica-logs.ts'
import { EXPIRING_PLACE } from '../topics.ts'
import { nameOf } from '../workloads/workload.ts'
import type { Fault, FaultHost } from './fault.ts'

const SLOW_SYNC_MS_MAX = 400
/** Free space that is left on a disk that becomes full. */
const ROOM_BYTES_MAX = 4096
const FULL_MS_MAX = 4000

export class DiskFaults {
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
    log(`syncs of broker ${id} are slow until ${endMs}`)
  }

  /** Another program fills the disk, and frees the space later. */
  #fill(id: number): void {
    const { cluster, events, random, log, later } = this.#host
    const free = cluster.fillDisk(id, random.below(ROOM_BYTES_MAX))
    if (free === null) return
    events.count('full disk')
    const endMs = later(free, FULL_MS_MAX)
    log(`the disk of broker ${id} is full until ${endMs}`)
  }

  /** One log fails. It is offline until the broker opens it again. */
  #failOnce(id: number): void {
    const { cluster, events, pick, log, later } = this.#host
    const disk = cluster.disk(id)
    // Of this topic only retention may take a log offline.
    const paths = logFilePaths(disk).filter((path) => !path.includes(`/${nameOf(EXPIRING_PLACE)}/`))
    if (paths.length === 0 || cluster.serving(id) === null) return
    const [operation, path] = [pick(['write', 'sync'] as const), pick(paths)]
    events.count(operation === 'write' ? 'failed write' : 'failed sync')
    disk.failNext({ operation, path, code: 'EIO' })
    later(() => disk.forgetFaults())
    log(`the next ${operation} of "${path}" on broker ${id} fails`)
  }
}
