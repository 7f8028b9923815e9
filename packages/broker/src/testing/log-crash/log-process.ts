/**
 * For the log crash tests: one process with log directories and partitions as in a broker, but without network and
 * metadata. It ends with a machine crash, a kill or a clean shutdown. This file also models the machine: the disk,
 * topics and partition models that all its processes share.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { DiskError, MemoryDisk, type SharedSyncLimits, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { smallSharedSyncLimits } from '@ottla/base/testing/shared-sync-limits.ts'
import type { Timers } from '@ottla/base/time'
import { OpenSegments, TailBudget } from '@ottla/storage'
// Loads the journal before simulated time begins.
import '@ottla/storage/testing/log-fixture.ts'
import { emptyImage, type TopicImage } from '@ottla/metadata'
import { type IgnoredSync, ProcessDisk } from '@ottla/storage/testing/process-disk.ts'
import type { Partition } from '../../partition/partition.ts'
import { Partitions } from '../../partition/partitions.ts'
import { LogDirectory } from '../../partition/storage/log-directories.ts'
import { RETRY_MS_MAX } from '../../partition/storage/offline-logs.ts'
import { brokerConfig } from '../broker-fixture.ts'
import { noCluster } from '../no-cluster.ts'
import { LogModel } from './log-model.ts'

const WALL_MS = 1_700_000_000_000
const SYNC_MS_MAX = 4
/**
 * The possible checkpoint intervals. With the long interval, a process writes no checkpoint before it ends. That case
 * is needed because a checkpoint makes the directory entries in the log directory durable.
 */
const CHECKPOINT_INTERVALS_MS = [60, 60, 600_000]
const RETENTION_SETTINGS = { 'log.initial.task.delay.ms': '30', 'log.retention.check.interval.ms': '40' }
const TAIL_BYTES_MAX = 32 * 1024
const OPEN_FILES_MAX = 2
/** The maximum size of a journal file, small enough that the journal rolls often. */
const JOURNAL_FILE_BYTES_MAX = 3 * 4096
/** Limits that produce several recovery checkpoints per segment. */
const MARKS = { bytesMin: 150, bytesMax: 600, intervalMs: 20, bytesPerProducer: 0 }
const EPOCH = 1
/** How many retry intervals to wait for logs that fail to open. */
const OPENING_TRIES_MAX = 3

/** Thrown when the machine has crashed during a test step. */
export class ProcessEnded extends Error {
  override readonly name = 'ProcessEnded'
}

interface MachineTopic {
  id: string
  readonly name: string
  configs: ReadonlyMap<string, string>
  models: readonly LogModel[]
}

/** The simulated machine, which holds the state that survives a crash. */
export class LogMachine {
  readonly random: Random
  readonly disk: MemoryDisk
  readonly paths: readonly string[]
  readonly topics: readonly MachineTopic[]
  readonly lie: IgnoredSync | null
  /** Whether the logs use a journal. */
  readonly hasJournal: boolean
  /** When fsyncs share a sync of the file system, or null if they never do. */
  readonly sharedSyncLimits: SharedSyncLimits | null
  /** A separate random source for the journal, so that no key or incarnation is generated twice. */
  readonly journalRandom = seededRandom('keys')
  readonly checkpointIntervalMs: number
  time = new FakeTime({ wallMs: WALL_MS, isAlone: true })
  #renewals = 0

  constructor(seed: string, options: { lie?: IgnoredSync | null } = {}) {
    this.random = seededRandom(`ground ${seed}`)
    this.lie = options.lie ?? null
    this.hasJournal = seededRandom(`journal ${seed}`).below(4) > 0
    const sharing = seededRandom(`shared syncs ${seed}`)
    this.sharedSyncLimits = sharing.below(3) === 0 ? smallSharedSyncLimits(sharing) : null
    this.checkpointIntervalMs = CHECKPOINT_INTERVALS_MS[seededRandom(`checkpoints ${seed}`).below(3)]!
    this.paths = this.random.below(3) > 0 ? ['/data'] : ['/disks/1', '/disks/2']
    const delays = seededRandom(`syncs ${seed}`)
    const syncDelay = { timers: this.#timers(), delayMs: () => delays.below(SYNC_MS_MAX + 1) }
    const clock = { wallMs: () => this.time.wallMs(), monotonicMs: () => this.time.monotonicMs() }
    this.disk = new MemoryDisk({ random: seededRandom(`disk ${seed}`), syncDelay, clock })
    this.topics = [this.#topic('plain', 2, {}), this.#topic('cached', 1, { 'write.caching': 'true' })]
  }

  get models(): LogModel[] {
    return this.topics.flatMap(({ models }) => models)
  }

  /**
   * Moves the directory of a partition to the other log directory, as an operator may do while the broker is stopped.
   * Returns false if there is only one log directory, or if the partition has either no directory or two directories.
   */
  move({ name }: LogModel): boolean {
    const { disk, paths } = this
    const [from, ...others] = paths.filter((path) => disk.exists(`${path}/${name}`))
    const to = paths.find((path) => path !== from)
    if (from === undefined || to === undefined || others.length > 0 || !disk.exists(to)) return false
    // Clear the injected faults, because they apply only to broker processes and not to the operator.
    disk.forgetFaults()
    disk.rename(`${from}/${name}`, `${to}/${name}`)
    disk.syncAll()
    return true
  }

  /** Simulates deleting and recreating the topic. */
  renew(topic: MachineTopic): void {
    this.#renewals++
    topic.id = `${topic.name}${this.#renewals}`.padEnd(22, 'x')
    topic.models = topic.models.map(({ name, writeCaching }) => new LogModel(name, { writeCaching }))
  }

  /** Random topic settings, as an operator may change them at any time. */
  newConfigs(): [string, string][] {
    const { random } = this
    // Occasionally use segments that are large enough for their indexes to span several disk sectors.
    const isLong = random.below(4) === 0
    return [
      ['internal.segment.bytes', String(isLong ? 30_000 : 700 + random.below(2500))],
      ['index.interval.bytes', String(random.below(isLong ? 100 : 300))],
      ['segment.index.bytes', String(isLong ? 5000 : 60 + random.below(300))],
      ...(random.below(4) === 0 ? [['flush.messages', String(1 + random.below(4))] as [string, string]] : []),
      ['retention.bytes', random.below(2) === 0 ? String(2500 + random.below(2500)) : '-1'],
      ['file.delete.delay.ms', String(random.below(60))],
      ...(random.below(4) === 0 ? [['flush.ms', String(1 + random.below(10))] as [string, string]] : []),
    ]
  }

  #topic(name: string, partitions: number, fixed: Readonly<Record<string, string>>): MachineTopic {
    const writeCaching = fixed['write.caching'] === 'true'
    return {
      id: name.padEnd(22, 'x'),
      name,
      configs: new Map([...this.newConfigs(), ...Object.entries(fixed)]),
      models: Array.from({ length: partitions }, (_, index) => new LogModel(`${name}-${index}`, { writeCaching })),
    }
  }

  #timers(): Timers {
    return {
      after: (delayMs, callback) => this.time.after(delayMs, callback),
      scheduler: this.time.scheduler,
      endOfTurn: (callback) => this.time.endOfTurn(callback),
      soon: (callback) => this.time.soon(callback),
      sleep: (delayMs, options) => this.time.sleep(delayMs, options),
    }
  }
}

export class LogProcess {
  readonly machine: LogMachine
  readonly logger = new MemoryLogger()
  readonly time: FakeTime
  readonly failures: unknown[] = []
  /** The disk reserve is disabled, so that appends reach a full disk and fail there. */
  readonly #config = brokerConfig({ ...RETENTION_SETTINGS, 'log.disk.reserve.bytes': '0' })
  readonly #disk: ProcessDisk
  #directories: LogDirectory[] = []
  #partitions: Partitions | null = null

  constructor(machine: LogMachine) {
    machine.time = new FakeTime({ wallMs: machine.time.wallMs() + 1000, isAlone: true })
    this.machine = machine
    this.time = machine.time
    this.#disk = new ProcessDisk(machine.disk, { lie: machine.lie })
  }

  get partitions(): Partitions {
    return this.#partitions!
  }
  /** Whether the process found the clean shutdown marker. */
  get wasCleanlyStopped(): boolean {
    return this.#directories.every((directory) => directory.wasCleanlyStopped)
  }
  get hasCrashed(): boolean {
    try {
      this.machine.disk.exists('/')
      return false
    } catch {
      return true
    }
  }

  /** Opens the logs as broker.ts does. Rejects if a log cannot be opened. */
  async start(): Promise<void> {
    const { time, logger, machine } = this
    const disk = this.#disk
    this.#directories = []
    const random = seededRandom('directories')
    const syncs = new SyncQueue(disk, { directories: machine.paths })
    for (const path of machine.paths) this.#directories.push(LogDirectory.open(disk, path, { random, syncs }))
    const limits = machine.sharedSyncLimits
    for (const path of machine.paths) {
      const fileSystem = disk.adopt(machine.disk.openFileSystemSync(path))
      // Some logs share in every round, so that more failures hit a group.
      for (const { name } of machine.models.slice(1)) syncs.allowSharing(`${path}/${name}`)
      if (limits !== null) syncs.shareBursts(path, { fileSystem, limits, clock: time, timers: time })
    }
    this.#partitions = new Partitions({
      cluster: noCluster(),
      wasReplica: () => false,
      brokerId: 1,
      disk,
      directories: this.#directories,
      clock: time,
      timers: time,
      logger,
      random: seededRandom('jitter'),
      syncs,
      tail: new TailBudget(TAIL_BYTES_MAX),
      openSegments: new OpenSegments({ filesMax: OPEN_FILES_MAX }),
      marks: MARKS,
      onFailure: (error) => void this.failures.push(error),
    })
    const directories = this.#directories
    for (const directory of directories) {
      const journal = {
        isOn: machine.hasJournal,
        directories,
        fileBytesMax: JOURNAL_FILE_BYTES_MAX,
        fileMsMax: 0,
      }
      await this.until(
        directory.openJournal({ ...journal, random: machine.journalRandom, clock: time, timers: time, logger }),
      )
      directory.beginUse()
    }
    this.publish()
    await this.until(this.partitions.opened())
    await this.until(this.partitions.renameStrays())
    this.partitions.health.keepCheckpoints(machine.checkpointIntervalMs)
    this.partitions.keepRetention(this.#config)
  }

  /** Whether the log could be opened. */
  isOpen(model: LogModel): boolean {
    return this.#lookUp(model) !== undefined
  }

  get areAllOpen(): boolean {
    return this.machine.models.every((model) => this.isOpen(model))
  }

  /**
   * Waits until all logs are open, including logs that a fault prevented from opening at first. Resolves with false if
   * they stay closed. Throws ProcessEnded if the machine crashes.
   */
  async allOpened(): Promise<boolean> {
    await this.until(this.partitions.opened())
    for (let tries = 0; tries < OPENING_TRIES_MAX && !this.areAllOpen; tries++) await this.run(RETRY_MS_MAX)
    return this.areAllOpen
  }

  /** Publishes the machine's current topics to the partitions, omitting the `deleted` topic if one is given. */
  publish(deleted: MachineTopic | null = null): void {
    for (const { models, configs } of this.machine.topics) {
      // Retention with the old settings may still delete segments.
      for (const model of models) model.isRetained ||= configs.get('retention.bytes') !== '-1'
    }
    const images = this.machine.topics.filter((topic) => topic !== deleted).map(imageOf)
    const topics = {
      topicsById: new Map(images.map((image) => [image.id, image])),
      topicsByName: new Map(images.map((image) => [image.name, image])),
    }
    this.partitions.publish({ ...emptyImage, ...topics, configs: new Map() }, this.#config)
  }

  find(model: LogModel): Partition {
    const partition = this.#lookUp(model)
    assert.ok(partition, `${model.name} is open`)
    return partition
  }

  /**
   * Whether any log depends on the journal, because its segment files may lack batches that are durable only in the
   * journal.
   */
  get isJournalNeeded(): boolean {
    const models = this.#partitions === null ? [] : this.machine.models.filter((model) => this.isOpen(model))
    return models.some((model) => this.find(model).log.flushedOffset < this.find(model).log.syncedOffset)
  }

  /** The number of times that the journal has rolled. */
  get journalFiles(): number {
    const names = this.machine.paths.flatMap((path) => this.machine.disk.list(path).map(({ name }) => name))
    return Math.max(0, ...names.map((name) => Number(/^\.ottla_journal_(\d+)_/.exec(name)?.[1] ?? 0)))
  }

  /** Advances simulated time. Throws ProcessEnded if the machine crashes. */
  async run(forMs: number): Promise<void> {
    await this.time.run(forMs)
    this.#checkRuns()
  }

  #checkRuns(): void {
    if (this.hasCrashed) throw new ProcessEnded()
  }

  /** Advances simulated time until the promise settles. Throws ProcessEnded if the machine crashes. */
  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { check: () => this.#checkRuns() })
  }

  /** Shuts down cleanly. Returns whether all logs were closed without an error. Throws ProcessEnded. */
  async stop(): Promise<boolean> {
    this.machine.disk.releaseSyncs()
    await this.until(this.partitions[Symbol.asyncDispose]())
    const areEmpty = await this.until(Promise.all(this.#directories.map((directory) => directory.closeJournal())))
    const isWhole = this.partitions.closedCleanly && !areEmpty.includes(false) && this.#markEnd()
    if (this.hasCrashed) throw new ProcessEnded()
    for (const directory of this.#directories) directory[Symbol.dispose]()
    if (isWhole) assert.equal(this.#disk.openFiles, 0, 'Every file is closed')
    this.#over()
    return isWhole
  }

  /** Writes the clean shutdown marker. If that fails, the next start recovers the logs. */
  #markEnd(): boolean {
    try {
      for (const directory of this.#directories) directory.endUse(EPOCH)
      return true
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      return false
    }
  }

  /** Simulates kill -9. Bytes that were written but not synced survive in the kernel's page cache. */
  kill(): void {
    this.#over()
  }

  /** Simulates a power failure and a reboot. */
  async crash(): Promise<void> {
    this.#over()
    this.machine.disk.crash()
    await this.time.settle()
  }

  #lookUp(model: LogModel): Partition | undefined {
    const topic = this.machine.topics.find(({ models }) => models.includes(model))!
    return this.partitions.find(topic.id, topic.models.indexOf(model))
  }

  /**
   * Ends the process, so that it can no longer modify the disk. Fsyncs that the kernel has already started still
   * complete.
   */
  #over(): void {
    this.#disk.end()
    if (!this.hasCrashed) this.machine.disk.releaseSyncs()
  }
}

function imageOf({ id, name, configs, models }: MachineTopic): TopicImage {
  const replica = { replicas: [1], isr: [1], leader: 1, partitionEpoch: 0 }
  const partitions = models.map(({ leaderEpoch }, index) => ({ index, ...replica, leaderEpoch }))
  return { id, name, internal: false, revision: 1, configs, partitions }
}
