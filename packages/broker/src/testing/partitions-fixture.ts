/**
 * The fixture for multi-partition tests. It runs one broker's partitions with a fake clock, on a disk that survives
 * restarts.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { DiskError, type DiskFile, MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { BrokerConfig } from '@ottla/config'
import { emptyImage, type MetadataImage, type TopicImage } from '@ottla/metadata'
import { OpenSegments, TailBudget } from '@ottla/storage'
import { type TestBatch, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { ProcessDisk } from '@ottla/storage/testing/process-disk.ts'
import { ProcessTimers } from '@ottla/storage/testing/process-timers.ts'
import { PromiseWaiter } from '../partition/leader/acknowledgements.ts'
import type { Partition } from '../partition/partition.ts'
import { Partitions, type PartitionsOptions } from '../partition/partitions.ts'
import type { ClusterPorts } from '../partition/replication/replication.ts'
import { LogDirectory } from '../partition/storage/log-directories.ts'
import { brokerConfig } from './broker-fixture.ts'
import { noCluster } from './no-cluster.ts'

export const NOW_MS = 1_700_000_000_000

export interface TestTopic {
  readonly id: string
  readonly name?: string
  readonly partitions?: number
  /** The replicas of each partition. Default: only this broker, which has ID 1. */
  readonly replicas?: readonly number[]
  /** Default: the first replica. */
  readonly leader?: number
  readonly internal?: boolean
  /** The in-sync replicas. Defaults to all replicas. */
  readonly isr?: readonly number[]
  readonly leaderEpoch?: number
  /** Default: the leader epoch. */
  readonly partitionEpoch?: number
  readonly configs?: { readonly [name: string]: string }
}

function topicImage({ id, name = 't', partitions = 1, configs = {}, ...topic }: TestTopic): TopicImage {
  const { replicas = [1], isr = replicas, leader = replicas[0]!, leaderEpoch = 0, internal = false } = topic
  const replica = { replicas, isr, leader, leaderEpoch, partitionEpoch: topic.partitionEpoch ?? leaderEpoch }
  return {
    id: idOf(id),
    name,
    internal,
    revision: 1,
    configs: new Map(Object.entries(configs)),
    partitions: Array.from({ length: partitions }, (_, index) => ({ index, ...replica })),
  }
}

export function idOf(text: string): string {
  return text.padEnd(22, 'x')
}

export interface PartitionsFixtureOptions {
  readonly paths?: readonly string[]
  readonly seed?: string
  /** How long each fsync takes. By default it completes immediately. */
  readonly syncDelayMs?: ((random: Random) => number) | undefined
}

/** The partitions of one broker on a disk that survives restarts. */
export class PartitionsFixture {
  readonly time = new FakeTime({ wallMs: NOW_MS })
  /** The source of the disk's faults. */
  readonly random: Random
  readonly disk: MemoryDisk
  readonly logger = new MemoryLogger()
  readonly paths: readonly string[]
  failures: unknown[] = []
  config: BrokerConfig = brokerConfig()
  cluster: ClusterPorts = noCluster()
  partitions!: Partitions
  directories!: LogDirectory[]
  image = emptyImage
  /** The parts of each published image besides its topics and settings. */
  baseImage = emptyImage
  #process: { readonly disk: ProcessDisk; readonly timers: ProcessTimers } | null = null
  readonly #journalRandom = seededRandom('keys')

  constructor({ paths = ['/data'], seed = '1', syncDelayMs }: PartitionsFixtureOptions = {}) {
    this.paths = paths
    const random = seededRandom(seed)
    this.random = random
    const slowness = syncDelayMs && { syncDelay: { timers: this.time, delayMs: () => syncDelayMs(random) } }
    this.disk = new MemoryDisk({ random, clock: this.time, ...slowness })
  }

  /**
   * Restarts the broker on the same disk. If the previous instance was not stopped, this simulates a crash (kill -9).
   */
  start(overrides: Partial<PartitionsOptions> = {}): void {
    for (const directory of this.directories ?? []) directory[Symbol.dispose]()
    const { disk, time, logger } = this
    this.failures = []
    const { topicsById } = this.image
    this.image = emptyImage
    const syncs = new SyncQueue(disk, { directories: this.paths })
    this.directories = this.paths.map((path) =>
      LogDirectory.open(disk, path, { random: seededRandom('directories'), syncs }),
    )
    this.partitions = new Partitions({
      metadataDirectory: this.directories[0],
      cluster: this.cluster,
      wasReplica: (topicId, index) => topicsById.get(topicId)?.partitions[index]?.replicas.includes(1) === true,
      brokerId: 1,
      disk,
      directories: this.directories,
      clock: time,
      timers: time,
      logger,
      random: seededRandom('jitter'),
      syncs,
      tail: new TailBudget(1 << 20),
      openSegments: new OpenSegments(),
      onFailure: (error) => void this.failures.push(error),
      ...overrides,
    })
  }

  publish(
    topics: readonly TestTopic[],
    configs: MetadataImage['configs'] = emptyImage.configs,
    { isReloaded = false } = {},
  ): void {
    const images = topics.map(topicImage)
    this.image = {
      ...this.baseImage,
      revision: this.image.revision + 1,
      isReloaded,
      configs,
      topicsById: new Map(images.map((image) => [image.id, image])),
      topicsByName: new Map(images.map((image) => [image.name, image])),
    }
    this.partitions.publish(this.image, this.config)
  }

  /** Opens the journals, as with `log.journal=true`. Must be called between `start` and `publish`. */
  async openJournals(): Promise<void> {
    const { time: timers, logger } = this
    const { directories } = this
    const options = {
      isOn: true,
      random: this.#journalRandom,
      clock: timers,
      timers,
      logger,
      directories,
    }
    for (const directory of directories) await this.until(directory.openJournal(options))
  }

  /** Starts the broker's partition layer, and opens the partitions of these topics. */
  async open(topics: readonly TestTopic[], overrides: Partial<PartitionsOptions> = {}): Promise<void> {
    this.start(overrides)
    this.publish(topics)
    await this.until(this.partitions.opened())
    await this.until(this.partitions.renameStrays())
  }

  /**
   * Like `open`, but the instance of the previous call no longer runs its timers or reaches the disk, as after a real
   * kill.
   */
  openProcess(topics: readonly TestTopic[]): Promise<void> {
    this.#process?.disk.end()
    this.#process?.timers.end()
    this.#process = { disk: new ProcessDisk(this.disk), timers: new ProcessTimers(this.time) }
    return this.open(topics, { ...this.#process, random: this.random })
  }

  async stop(): Promise<void> {
    await this.until(this.partitions[Symbol.asyncDispose]())
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise)
  }

  find(id: string, index = 0): Partition {
    const partition = this.partitions.find(idOf(id), index)
    assert.ok(partition, `${id} ${index} is open`)
    return partition
  }

  /** Appends a batch whose disk write fails. */
  async appendFailing(partition: Partition, batch: TestBatch = {}): Promise<void> {
    const buffer = testBatch(batch)
    const waiter = new PromiseWaiter()
    const result = partition.append({ buffer, at: 0, end: buffer.length, acks: -1, timeoutMs: 1000, waiter })
    if (result.kind === 'rejected') assert.equal(result.error, 'KAFKA_STORAGE_ERROR')
    else if (result.kind === 'appended')
      await assert.rejects(this.until(waiter.whenAcknowledged!), { error: 'KAFKA_STORAGE_ERROR' })
  }

  /**
   * Injects a failure into an upcoming directory operation. `step` is the number of that operation, counted from this
   * call.
   */
  failAtStep(step: number, onFailure: () => void): void {
    let steps = 0
    const { disk } = this
    for (const name of ['open', 'rename', 'remove', 'replaceFile', 'syncDirectory'] as const) {
      const act = disk[name].bind(disk) as (...values: unknown[]) => never
      disk[name] = (...values: unknown[]) => {
        if (++steps !== step) return act(...values)
        onFailure()
        throw new DiskError(`Cannot ${name}: step ${step} fails`, 'ENOSPC')
      }
    }
  }

  /** Counts the logs that are opened from now on. */
  countReads(): () => number {
    return this.#countOpened(({ path }) => path.endsWith('.log'))
  }

  /** Counts the writes to a file from now on. */
  countWrites(path: string): () => number {
    let writes = 0
    this.#countOpened((file) => {
      if (file.path !== path) return false
      const write = file.write.bind(file)
      file.write = (bytes, position) => {
        writes++
        write(bytes, position)
      }
      return true
    })
    return () => writes
  }

  #countOpened(counts: (file: DiskFile) => boolean): () => number {
    let opened = 0
    const open = this.disk.open.bind(this.disk)
    this.disk.open = (path, options) => {
      const file = open(path, options)
      if (counts(file)) opened++
      return file
    }
    return () => opened
  }

  async append(partition: Partition, batch: TestBatch = {}): Promise<void> {
    const buffer = testBatch(batch)
    const waiter = new PromiseWaiter()
    const result = partition.append({ buffer, at: 0, end: buffer.length, acks: -1, timeoutMs: 1000, waiter })
    assert.equal(result.kind, 'appended')
    await this.until(waiter.whenAcknowledged ?? Promise.resolve())
  }

  /** Returns the subdirectories of a log directory, with `#` in place of the random parts of their names. */
  names(path = '/data'): string[] {
    const directories = this.disk.list(path).filter(({ isDirectory }) => isDirectory)
    return directories.map(({ name }) => name.replace(/\.[0-9a-f]{32}(_\w+)?-/, '.#-'))
  }

  text(path: string): string {
    return this.disk.readFile(path).toString()
  }
}
