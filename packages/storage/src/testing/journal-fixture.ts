/** For tests: real logs that share a journal, on an in-memory disk that survives simulated restarts. */

import { type Random, seededRandom } from '@ottla/base'
import { MemoryDisk, type SharedSyncLimits, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { DelayedRemovals } from '../files/delayed-removals.ts'
import { JOURNAL_PREFIX } from '../files/file-names.ts'
import { Journal, type JournalOptions } from '../journal/journal.ts'
import { Log } from '../log.ts'
import type { LogOptions } from '../log-opening.ts'
import { OpenSegments } from '../segment/open-segments.ts'
import { DEFAULT_LOG_SETTINGS } from '../settings.ts'
import { TailBudget } from '../tail/tail-budget.ts'
import { NOW_MS, testBatch } from './log-fixture.ts'
import { ProcessDisk } from './process-disk.ts'
import { ProcessTimers } from './process-timers.ts'

const CHECK_INTERVAL_MS = 1000

export class JournalFixture {
  readonly time = new FakeTime({ wallMs: NOW_MS, isAlone: true })
  readonly disk: MemoryDisk
  readonly random: Random
  readonly logger = new MemoryLogger()
  syncMs: (path: string) => number = () => 0
  isUnreadable: (path: string) => boolean = () => false
  tailBytes = 16 * 1024 * 1024
  /** The journal of the running process. */
  /** When the fsyncs of the next process share a sync of the file system, or null if they never do. */
  sharedSyncLimits: SharedSyncLimits | null = null
  journal!: Journal
  shared!: ReturnType<JournalFixture['newProcess']>

  constructor(seed: number | string = 1) {
    this.random = seededRandom(`journal ${seed}`)
    const syncDelay = { timers: this.time, delayMs: (path: string) => this.syncMs(path) }
    this.disk = new MemoryDisk({ random: seededRandom(`disk ${seed}`), clock: this.time, syncDelay })
    this.disk.makeDirectory('/data')
    this.disk.syncAll()
  }

  newProcess() {
    const disk = new ProcessDisk(this.disk, { isUnreadable: (path) => this.isUnreadable(path) })
    const timers = new ProcessTimers(this.time)
    const ports = { disk, timers, clock: timers, logger: this.logger, syncs: new SyncQueue(disk) }
    const limits = this.sharedSyncLimits
    const fileSystem = disk.adopt(this.disk.openFileSystemSync('/data'))
    if (limits !== null) ports.syncs.shareBursts('/data', { ...ports, fileSystem, limits })
    const openSegments = new OpenSegments({ filesMax: 12_000 })
    return { ...ports, openSegments, tail: new TailBudget(this.tailBytes), removals: new DelayedRemovals(ports) }
  }

  /** Starts a process and replays its journal. */
  async start(options: Partial<JournalOptions> = {}): Promise<void> {
    this.shared = this.newProcess()
    const { shared, random } = this
    const journal = await this.until(Journal.open({ ...shared, random, directory: '/data', isOn: true, ...options }))
    const check = (): void => {
      journal.checkFiles()
      shared.timers.after(CHECK_INTERVAL_MS, check)
    }
    shared.timers.after(CHECK_INTERVAL_MS, check)
    this.journal = journal
  }

  end(how: 'kill' | 'power failure'): void {
    this.shared.disk.end()
    this.shared.timers.end()
    if (how === 'kill') this.disk.killProcess()
    else this.disk.crash()
  }

  /** Simulates a power failure that loses every segment byte of these logs that is durable only in the journal. */
  losePower(logs: readonly Log[]): void {
    const sizes = logs.map((log) => [segmentOf(log), log.flushedOffset * testBatch().length] as const)
    this.end('power failure')
    for (const [path, size] of sizes) this.disk.replaceFile(path, this.disk.readFile(path).subarray(0, size))
  }

  /** Starts opening a log. The caller must advance the simulated time. */
  opening(name: string, options: Partial<LogOptions> = {}): Promise<Log> {
    const state = { cleanShutdown: false, recoveryPoint: 0, logStartOffset: 0, settings: DEFAULT_LOG_SETTINGS }
    return Log.open({ ...this.shared, ...state, journal: this.journal, directory: `/data/${name}`, ...options })
  }

  open(name: string, options: Partial<LogOptions> = {}): Promise<Log> {
    return this.until(this.opening(name, options))
  }

  /**
   * Opens the logs `t-0`, `t-1` and so on, and fsyncs one batch to each log's segment file, so that their next batches
   * go to the journal.
   */
  async openLogs(count: number, prefix = 't'): Promise<Log[]> {
    const logs = await this.until(Promise.all(Array.from({ length: count }, (_, i) => this.opening(`${prefix}-${i}`))))
    await this.append(logs)
    return logs
  }

  /** Resolves when the batch is durable. The caller must advance the simulated time. */
  send(log: Log, batch = testBatch()): Promise<void> {
    log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
    return log.whenSynced()
  }

  async append(logs: readonly Log[], batch = testBatch()): Promise<void> {
    await this.until(Promise.all(logs.map((log) => this.send(log, batch))))
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise)
  }

  get files(): string[] {
    return this.disk.list('/data').flatMap(({ name }) => (name.startsWith(JOURNAL_PREFIX) ? [`/data/${name}`] : []))
  }
  get messages(): string[] {
    return this.logger.lines.map(({ message }) => message)
  }
}

export function segmentOf({ directory }: Pick<Log, 'directory'>): string {
  return `${directory}/00000000000000000000.log`
}
