/** One broker's machine: its disk and clock, which survive the process, and the current process if there is one. */

import { deferred, seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import type {
  ListOptions,
  ObjectEntry,
  ObjectPart,
  ObjectRange,
  ObjectSource,
  ObjectStore,
  PutOptions,
} from '@ottla/base/objects'
import type { Probes } from '@ottla/base/probes'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { Clock } from '@ottla/base/time'
import type { Broker } from '@ottla/broker'
import { METADATA_FEATURE, type MetadataStore, SUPPORTED_FEATURES, type SupportedFeature } from '@ottla/metadata'
import { TailBudget } from '@ottla/storage'
import { type IgnoredSync, ProcessDisk } from '@ottla/storage/testing/process-disk.ts'
import { ProcessTimers } from '@ottla/storage/testing/process-timers.ts'
import type { ClusterProbes } from './cluster-probes.ts'
import { copyOf, type DiskCopy, restore } from './disk-copy.ts'
import type { Pace } from './pace.ts'
import { SessionStore, type StoreFaultState } from './session-store.ts'

export const SYNC_MS_MAX = 3
/** The log directory of a broker. Some brokers also have a second log directory. */
export const DATA_DIRECTORY = '/data'
export const SECOND_DIRECTORY = '/data-2'
/** Holds the files of the second directory while its disk is unmounted. */
const UNMOUNTED = '/away'
/** Holds the files that a broker wrote to the mount point of the second directory while its disk was unmounted. */
const HIDDEN = '/hidden'
/** The size of a broker's cache of recent records. It exceeds the amount of data that most runs write. */
const TAIL_BYTES_MAX = 4 * 1024 * 1024
/** The allowed excess over the cache limit, which covers the newest chunk and data that is not written to disk yet. */
const TAIL_EXCESS_BYTES_MAX = 1.5 * 1024 * 1024

/** The Ottla version that a broker runs. A number is the highest level of `ottla.metadata` that it supports. */
export type Version = 'current' | number

export function featuresOf(version: Version): readonly SupportedFeature[] {
  if (version === 'current') return SUPPORTED_FEATURES
  return SUPPORTED_FEATURES.map((feature) =>
    feature.name === METADATA_FEATURE ? { ...feature, maxVersion: version, initialLevel: version } : feature,
  )
}

/**
 * The state of the second log directory. `replaced` means that the disk is unmounted and the broker writes to the empty
 * mount point.
 */
export type SecondDirectory = 'none' | 'there' | 'away' | 'replaced'

/** One incarnation of the broker process. The process's code has no effect after the incarnation ends. */
export interface Incarnation {
  /** The broker, or null while it is starting. */
  broker: Broker | null
  isStopping: boolean
  /** Whether another machine has taken over the broker's id while this process is still running. */
  isReplaced: boolean
  readonly timers: ProcessTimers
  readonly probes: Probes | undefined
  readonly disk: ProcessDisk
  /** The view of the same disk for worker threads, which are allowed to block on fsync. */
  readonly threadDisk: ProcessDisk
  readonly store: SessionStore
  readonly objects: ProcessObjects
  readonly tail: TailBudget
}

export interface IncarnationOptions {
  readonly store: MetadataStore
  readonly objects: ObjectStore
  readonly storeFaults: StoreFaultState
  readonly isShared: boolean
  readonly lie?: IgnoredSync
  readonly probes?: Pick<ClusterProbes, 'of'> | null
}

export interface MachineOptions {
  /** Default: `broker-ID`. */
  readonly host?: string
  readonly time: FakeTime
  readonly seed: number | string
  readonly version: Version
  readonly pace: Pace
  readonly logDirectories: readonly string[]
  /** See `ClusterOptions`. */
  readonly checksClock?: boolean | undefined
}

/** A backup of the log directories, and the broker incarnation at which it was taken. */
interface EarlierData {
  readonly incarnation: number
  readonly copies: readonly DiskCopy[]
}

export class Machine {
  readonly id: number
  host: string
  readonly logger = new MemoryLogger()
  disk: MemoryDisk
  syncMsMax = SYNC_MS_MAX
  /** The time that is added to the fsync of a path. */
  addedSyncMs: (path: string) => number = () => 0
  /** The skew of the machine's wall clock. */
  wallOffsetMs = 0
  /** The version to run the next time that the broker starts on this machine. */
  version: Version
  incarnations = 0
  /** The last incarnation that served requests. */
  lastServing = 0
  /** The number of times that the machine has booted. */
  boots = 0
  incarnation: Incarnation | null = null
  /** The paths of the fsyncs that blocked the event loop while the broker was serving. */
  readonly blockingSyncs: string[] = []
  /** The `log.dirs` setting to use the next time that the broker starts on this machine. */
  logDirectories: readonly string[]
  /** Path patterns of files whose reads fail with EIO, in every process on this machine. */
  readonly unreadable = new Set<RegExp>()
  #earlier: EarlierData | null = null
  #hidden = 0
  /** The last incarnation before the machine lost data. */
  #lostAfter = -1
  readonly #time: FakeTime
  readonly #seed: number | string
  readonly #pace: Pace
  readonly #checksClock: boolean
  #disks = 0

  constructor(id: number, options: MachineOptions) {
    this.id = id
    this.logDirectories = options.logDirectories
    this.host = options.host ?? `broker-${id}`
    this.#time = options.time
    this.#seed = options.seed
    this.#pace = options.pace
    this.#checksClock = options.checksClock ?? false
    this.version = options.version
    this.disk = this.#newDisk()
  }

  begin(options: IncarnationOptions): Incarnation {
    const { store, objects, storeFaults, isShared, lie } = options
    this.incarnations++
    const isUnreadable = (path: string): boolean => this.unreadable.values().some((pattern) => pattern.test(path))
    const disk = { lie: lie ?? null, isUnreadable }
    const probes = options.probes?.of(this.id, () => this.incarnation === incarnation)
    const incarnation: Incarnation = {
      probes,
      broker: null,
      isStopping: false,
      isReplaced: false,
      timers: new ProcessTimers(this.#time, {
        wallOffsetMs: () => this.wallOffsetMs,
        mayBeWrong: this.#checksClock,
        probes,
        turnMs: this.#pace.turnMs(this.host),
      }),
      disk: new ProcessDisk(this.disk, { ...disk, onBlockingSync: (path) => this.#blocked(incarnation, path) }),
      threadDisk: new ProcessDisk(this.disk, disk),
      store: new SessionStore({ store, timers: this.#time, faults: storeFaults, isShared }),
      objects: new ProcessObjects(objects),
      tail: new TailBudget(TAIL_BYTES_MAX),
    }
    this.incarnation = incarnation
    return incarnation
  }

  /** Records a blocking fsync, which would stall a serving broker. Blocking is allowed during startup and shutdown. */
  #blocked(incarnation: Incarnation, path: string): void {
    if (this.incarnation === incarnation && incarnation.broker !== null && !incarnation.isStopping)
      this.blockingSyncs.push(path)
  }

  endIncarnation(incarnation = this.incarnation!): void {
    const { timers, disk, threadDisk, store, objects } = incarnation
    if (this.incarnation === incarnation) this.incarnation = null
    timers.end()
    disk.end()
    threadDisk.end()
    store.goOn()
    store.end()
    objects.end()
  }

  /** The number of bytes by which the cache of recent records exceeds its limit. */
  get excessBytes(): number {
    return Math.max(0, (this.incarnation?.tail.liveBytes ?? 0) - TAIL_BYTES_MAX - TAIL_EXCESS_BYTES_MAX)
  }

  /** Asserts the invariants of the current process between two simulation events. */
  verify(): void {
    this.incarnation?.tail.verify()
    this.incarnation?.broker?.verify()
  }

  /** Evicts the newest records from memory, as memory pressure would. */
  takeMemory(): void {
    const tail = this.incarnation?.tail
    tail?.give(tail.take(TAIL_BYTES_MAX))
  }

  /** Schedules a power failure at the nth disk operation from now, even if a later process performs it. */
  losePowerAt(operation: number, lost: () => void): void {
    const { disk } = this
    disk.crashAtOperation(disk.operations + operation, lost)
  }

  /** Cancels the power failure scheduled by `losePowerAt`. */
  keepPower(): void {
    this.disk.crashAtOperation(Infinity)
  }

  /** Simulates a power failure. Only fsynced data is guaranteed to survive. */
  losePower(): void {
    this.disk.crash()
    this.boots++
  }

  replaceDisk(): void {
    this.disk = this.#newDisk()
    this.boots++
    this.#lostAfter = this.incarnations
  }

  /** Removes files or directories, as an operator or a corrupt file system might. */
  loseFiles(paths: readonly string[]): void {
    for (const path of paths) this.disk.rename(path, `${HIDDEN}-${++this.#hidden}`)
    this.disk.syncAll()
    this.#lostAfter = this.incarnations
  }

  /** Inverts one bit of a file, durably. A second call restores it. */
  flipBit(path: string, bit: number): void {
    const file = this.disk.open(path)
    const byte = Buffer.alloc(1)
    file.readSync(byte, bit >> 3)
    file.write(Buffer.of(byte[0]! ^ (1 << (bit & 7))), bit >> 3)
    file.syncNow()
    file.close()
  }

  /** Records that the machine may have lost data. */
  damaged(): void {
    this.#lostAfter = this.incarnations
  }

  /**
   * Whether the cluster is aware of any data loss on this machine, that is, the broker has served since the last loss.
   */
  get isWhole(): boolean {
    return this.lastServing > this.#lostAfter && ['none', 'there'].includes(this.secondDirectory)
  }

  /** Copies the log directories, even while a process writes to them. */
  copyData(): void {
    const { disk, incarnations, logDirectories } = this
    const copies = logDirectories.filter((path) => disk.exists(path)).map((path) => copyOf(disk, path))
    this.#earlier = { incarnation: incarnations, copies }
  }

  /**
   * Whether a backup exists and is stale. It becomes stale only when a later incarnation has served requests, not when
   * it merely starts.
   */
  get hasOldCopy(): boolean {
    return this.#earlier !== null && this.#earlier.incarnation < this.lastServing
  }

  /** Replaces the disk with a disk restored from the backup. */
  restoreCopy(): void {
    this.replaceDisk()
    for (const copy of this.#earlier!.copies) restore(this.disk, copy)
    this.disk.syncAll()
  }

  get secondDirectory(): SecondDirectory {
    if (!this.disk.exists(UNMOUNTED)) return this.disk.exists(SECOND_DIRECTORY) ? 'there' : 'none'
    return this.logDirectories.includes(SECOND_DIRECTORY) ? 'replaced' : 'away'
  }

  /**
   * Unmounts the disk of the second log directory. `log.dirs` either still lists the directory, which is then empty, or
   * omits it.
   */
  takeDirectory({ isNamed }: { isNamed: boolean }): void {
    this.disk.rename(SECOND_DIRECTORY, UNMOUNTED)
    this.disk.syncAll()
    if (!isNamed) this.logDirectories = [DATA_DIRECTORY]
  }

  /** Adds an empty second log directory, or removes the second directory with its files. */
  toggleDirectory(): void {
    const isThere = this.secondDirectory === 'there'
    if (isThere) this.disk.rename(SECOND_DIRECTORY, `${HIDDEN}-${++this.#hidden}`)
    this.disk.syncAll()
    this.logDirectories = isThere ? [DATA_DIRECTORY] : [DATA_DIRECTORY, SECOND_DIRECTORY]
  }

  /** Remounts the disk unchanged, as the first log directory. Files written to the mount point meanwhile are hidden. */
  returnDirectory(): void {
    if (this.disk.exists(SECOND_DIRECTORY)) this.disk.rename(SECOND_DIRECTORY, `${HIDDEN}-${++this.#hidden}`)
    this.disk.rename(UNMOUNTED, SECOND_DIRECTORY)
    this.disk.syncAll()
    this.logDirectories = [SECOND_DIRECTORY, DATA_DIRECTORY]
    this.#lostAfter = this.incarnations
  }

  #newDisk(): MemoryDisk {
    const name = `${this.id}, ${++this.#disks} of ${this.#seed}`
    const syncMs = this.#pace.syncMs(this.host)
    const delays = seededRandom(`syncs ${name}`)
    const delayMs = (path: string): number => syncMs + delays.below(this.syncMsMax + 1) + this.addedSyncMs(path)
    const syncDelay = { timers: this.#time, delayMs }
    const clock: Clock = {
      wallMs: () => this.#time.wallMs() + this.wallOffsetMs,
      monotonicMs: () => this.#time.monotonicMs(),
    }
    return new MemoryDisk({ random: seededRandom(`disk ${name}`), syncDelay, clock })
  }
}

/**
 * One process's view of the object store. After the process ends, no call settles, so its code makes no further
 * progress. Requests already sent may still take effect.
 */
class ProcessObjects implements ObjectStore {
  readonly #store: ObjectStore
  #isOver = false

  constructor(store: ObjectStore) {
    this.#store = store
  }

  end(): void {
    this.#isOver = true
  }

  get rewriteIntervalMs(): number {
    return this.#store.rewriteIntervalMs ?? 0
  }

  put(key: string, source: ObjectSource, options?: PutOptions): Promise<string> {
    return this.#whileAlive(() => this.#store.put(key, source, options))
  }

  get(key: string, range: ObjectRange): Promise<ObjectPart> {
    return this.#whileAlive(() => this.#store.get(key, range))
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#whileAlive(() => this.#store.delete(keys))
  }

  list(prefix: string, options?: ListOptions): Promise<readonly ObjectEntry[]> {
    return this.#whileAlive(() => this.#store.list(prefix, options))
  }

  removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void> {
    return this.#whileAlive(() => this.#store.removeUploads(options))
  }

  async #whileAlive<T>(request: () => Promise<T>): Promise<T> {
    if (this.#isOver) return deferred<never>().promise
    const [outcome] = await Promise.allSettled([request()])
    if (this.#isOver) return deferred<never>().promise
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
