/**
 * The log directories of a broker: their locks, identities, checkpoints and clean shutdown markers.
 *
 * | file                   | content                                                                              |
 * | ---------------------- | ------------------------------------------------------------------------------------ |
 * | `.lock`                | locked while a broker runs; the kernel releases the lock when the process exits      |
 * | `meta.properties`      | version=1, cluster.id, node.id, directory.id: the owner of the directory             |
 * | `.kafka_cleanshutdown` | JSON {"version":0,"brokerEpoch":N}; exists from a clean shutdown to the next start   |
 * | `.ottla_boot`          | JSON {"brokerEpoch":N,"bootId":"…"} of the last process that used the directory;     |
 * |                        | never fsynced, because it is meaningless after a reboot                              |
 * | `.ottla_clock`         | see cluster/clock/clock-files.ts                                                     |
 * | `.ottla_uptime`        | see cluster/clock/clock-files.ts                                                     |
 * | `.ottla_generation`    | JSON {"generation":N}: see cluster/membership/data-generations.ts. Replaced          |
 * |                        | atomically and durably; a missing or corrupt file is read as 0                       |
 * | `.ottla-probe`         | written and removed to test whether a failed directory works again                   |
 * | `.ottla-timing`        | written and removed to time an fsync: see health/sync-meter.ts                       |
 * | `.ottla_lineage_N`     | see lineage-marks.ts                                                                 |
 * | `.ottla_logs`          | see log-summaries-file.ts; written and removed with the marker                       |
 * | `.ottla_journal_*`     | see packages/storage/src/journal/journal-format.ts; none after a clean shutdown      |
 * | `.ottla_truncated`     | see truncated-records.ts                                                             |
 * | `*-offset-checkpoint`  | see checkpoint-file.ts                                                               |
 *
 * Crash rule: startup removes the marker durably before it writes anything else, and a clean shutdown writes it last.
 * The marker therefore proves that every log was closed cleanly. `.ottla_logs` is removed with the marker, and written
 * before it.
 */
import { resolve } from 'node:path'
import { type Random, randomUuid } from '@ottla/base'
import {
  type BlockingDisk,
  type DirectoryLock,
  type Disk,
  DiskError,
  type DiskFile,
  makeDurably,
  SyncQueue,
} from '@ottla/base/disk'
import type { Uuid } from '@ottla/protocol'
import {
  CLEAN_SHUTDOWN_NAME,
  isDiskFault,
  journalFilesIn,
  LOG_SUMMARIES_NAME,
  LogDirectoryCheckpoints,
  META_PROPERTIES_NAME,
  type RememberedLog,
  readLogSummaries,
  UnsyncedWriteback,
  writeLogSummaries,
} from '@ottla/storage'
import type { Journal, JournalLimits, JournalOptions } from '@ottla/storage/journal'
import { type MetaProperties, RESERVATION, readMetaProperties, reservedProperties } from './meta-properties.ts'
import { nullOnStorageFailure, unlessRejected } from './storage-failures.ts'
import { TruncatedRecords } from './truncated-records.ts'

const LOCK = '.lock'
const BOOT = '.ottla_boot'
const GENERATION = '.ottla_generation'
/**
 * The name prefix of a marker file in a partition's directory. The rest of the name is the data generation of the log
 * directory.
 */
const EARLY_MARK = '.ottla_created_after_'
const PROBE = '.ottla-probe'
/** The size of the probe file, which is roughly that of a typical write. */
const PROBE_BYTES = 256 * 1024
/** Errors that are transient, or that an operator can fix while the broker is running. */
const TRANSIENT_ERRORS: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EROFS', 'EMFILE', 'ENFILE', 'ENOMEM'])

/** Identifies one broker process, and the machine boot during which it ran. */
export interface Run {
  /** Null if the operating system provides no boot id. */
  readonly bootId: string | null
  readonly brokerEpoch: number
}

type JournalChoice = JournalLimits &
  Pick<JournalOptions, 'isOn' | 'random' | 'clock' | 'timers' | 'logger' | 'writeback'> & {
    /** All log directories of the broker. Default: only this one. */
    readonly directories?: readonly LogDirectory[]
  }

const UNKNOWN_RUN: Run = { bootId: null, brokerEpoch: -1 }

/** Thrown if the broker cannot use the directory. The message gives the reason and the remedy. */
export class LogDirectoryError extends Error {
  override readonly name = 'LogDirectoryError'
}

export interface LogDirectoryOptions {
  readonly random: Random
  readonly syncs: SyncQueue
}

export class LogDirectory {
  readonly path: string
  /** Whether every log in the directory was closed cleanly before this start. */
  readonly wasCleanlyStopped: boolean
  /** The broker epoch in the clean shutdown marker; null after a crash, or if it cannot be read. */
  readonly stoppedEpoch: number | null
  /** The data generation when this process opened the directory; 0 if none was recorded. */
  readonly generation: number
  readonly checkpoints: LogDirectoryCheckpoints
  readonly truncatedRecords: TruncatedRecords
  /** Whether the file system treats `Orders-0` and `orders-0` as the same name, as macOS and Windows do. */
  readonly ignoresCase: boolean
  /**
   * The directory id that is registered with the cluster (KIP-858). If a broker restarts without this id, the
   * directory's data is considered lost.
   */
  readonly id: Uuid
  /** The log summaries from the clean shutdown, by directory name. Used only during startup. */
  remembered: ReadonlyMap<string, RememberedLog> = new Map()
  #journal: Journal | null = null
  /** Undefined before `openJournal` is called, or if the broker cannot start a writeback. */
  writeback: UnsyncedWriteback | undefined
  readonly #disk: Disk
  /** The same disk with blocking calls, for use during startup and shutdown. */
  readonly #idleDisk: BlockingDisk
  readonly #syncs: SyncQueue
  #foundNamesSynced: Promise<void> | null = null
  #probing: Promise<void> | null = null
  readonly #lock: DirectoryLock
  #failure: DiskError | null = null
  #isIdentified = false
  #isGenerationNoted = false
  #wasStale = false
  /** See meta-properties.ts. Null if it is not known. */
  #reservation: string | null
  /**
   * Whether the journal files are stale, because an operator forced an older release to use the directory after the
   * journal files were written.
   */
  readonly #isJournalStale: boolean

  private constructor(disk: BlockingDisk, path: string, options: LogDirectoryOptions & { lock: DirectoryLock }) {
    const { lock, random, syncs } = options
    this.path = path
    const properties = readMetaProperties(disk, path)
    this.id = properties.entries.get('directory.id') ?? randomUuid(random)
    this.#disk = disk
    this.#idleDisk = disk
    this.#syncs = syncs
    this.#lock = lock
    this.#reservation = properties.reservation
    this.ignoresCase = disk.exists(`${path}/${LOCK.toUpperCase()}`)
    // The clean shutdown marker is never written while a journal exists. If both exist, a snapshot was copied over the
    // directory, and the marker is stale.
    const hasJournal = properties.reservation !== '' && journalFilesIn(disk, path).length > 0
    this.wasCleanlyStopped = !hasJournal && disk.exists(`${path}/${CLEAN_SHUTDOWN_NAME}`)
    this.stoppedEpoch = this.wasCleanlyStopped
      ? epochIn(disk.readFile(`${path}/${CLEAN_SHUTDOWN_NAME}`).toString())
      : null
    this.#isJournalStale = this.wasCleanlyStopped || (properties.nodeId !== undefined && properties.reservation === '')
    this.generation = generationIn(disk, path)
    this.checkpoints = new LogDirectoryCheckpoints({ disk, syncs }, path)
    this.truncatedRecords = new TruncatedRecords({ disk, syncs }, path)
    if (this.wasCleanlyStopped) this.remembered = readLogSummaries(disk, path)
  }

  /**
   * Opens and locks the directory. Throws LogDirectoryError if another process holds the lock, or DiskError if it
   * cannot be created.
   */
  static open(disk: BlockingDisk, path: string, options: LogDirectoryOptions): LogDirectory {
    makeDurably(disk, path)
    const lock = lockOrExplain(disk, path)
    try {
      rejectMultiBrokerData(disk, path)
      return new LogDirectory(disk, path, { ...options, lock })
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /**
   * The directory's journal. Null before `openJournal` is called, or if the journal is disabled and had nothing to
   * replay.
   */
  get journal(): Journal | null {
    return this.#journal
  }

  /** Whether an operation on the directory itself has failed, and no operation has succeeded since. */
  get isOffline(): boolean {
    return this.#failure !== null
  }

  /** Whether the directory is offline because its disk is faulty or read-only, rather than full. */
  get isFaulty(): boolean {
    return isDiskFault(this.#failure)
  }

  /**
   * Whether the directory is offline because of a permanent error. A full or read-only disk, and a lack of file
   * descriptors or memory, are considered transient.
   */
  get isLost(): boolean {
    return this.#failure !== null && !TRANSIENT_ERRORS.has(this.#failure.code)
  }

  /** The node id in `meta.properties`; null if there is none. */
  get nodeId(): number | null {
    const { nodeId } = readMetaProperties(this.#disk, this.path)
    return nodeId === undefined || !/^\d+$/.test(nodeId) ? null : Number(nodeId)
  }

  /**
   * Whether `meta.properties` existed and has since been deleted. In that case the other files have been deleted too,
   * or soon will be.
   */
  get isEmptied(): boolean {
    if (!this.#isIdentified) return false
    return nullOnStorageFailure(() => !this.#disk.exists(`${this.path}/${META_PROPERTIES_NAME}`)) ?? false
  }

  /** Whether the directory is an old copy, and this process has not recorded its data generation yet. */
  get isStale(): boolean {
    return this.#wasStale && !this.#isGenerationNoted
  }

  /** Called before the logs are opened, if the cluster knows a later data generation of this directory. */
  markStale(): void {
    this.#wasStale = true
  }

  failed(error: DiskError): void {
    this.#failure = error
  }

  clearFailure(): void {
    this.#failure = null
  }

  /**
   * Writes, fsyncs and removes a file. Rejects with DiskError if that fails, or if the directory was emptied.
   * Concurrent callers share one probe, because two probes would remove each other's file.
   */
  probe(): Promise<void> {
    this.#probing ??= this.#probe().finally(() => {
      this.#probing = null
    })
    return this.#probing
  }

  async #probe(): Promise<void> {
    if (this.isEmptied) {
      throw new DiskError(`The files in "${this.path}" were removed while the broker was running`, 'ENOENT')
    }
    const path = `${this.path}/${PROBE}`
    let file: DiskFile | undefined
    try {
      file = await this.#disk.createFile(path, Buffer.alloc(PROBE_BYTES))
      await this.#syncs.sync(file)
    } finally {
      file?.close()
      await this.#disk.removeTree(path)
    }
  }

  /**
   * The broker epoch of the previous process, if all its writes have survived: either it closed every log cleanly, or
   * the machine has not rebooted, so the unsynced data is still in the page cache. Null if some writes may be lost.
   */
  intactBrokerEpoch(bootId: string | null): number | null {
    const path = `${this.path}/${BOOT}`
    if (this.wasCleanlyStopped || bootId === null || !this.#disk.exists(path)) return this.stoppedEpoch
    const written = this.#disk.readFile(path).toString()
    return written.includes(`"bootId":${JSON.stringify(bootId)}}`) ? epochIn(written) : null
  }

  /**
   * Replays the journal of the last process. Called before `beginUse`, and before any log is opened. If `isOn` is true,
   * the logs use a journal from now on. Rejects with DiskError.
   */
  async openJournal({ directories = [], ...options }: JournalChoice): Promise<void> {
    this.writeback = options.writeback && new UnsyncedWriteback(options.writeback, options.clock)
    const hasFiles = journalFilesIn(this.#disk, this.path).length > 0
    if (!hasFiles && this.#reservation === RESERVATION && !this.wasCleanlyStopped) {
      options.logger.warn(
        "The log directory's journal is missing. If it was removed after a power failure, partitions without other replicas may have lost records",
        { event: 'journal.missing', directory: this.path },
      )
    }
    if (!hasFiles) await unlessRejected(this.#reserve(false))
    if (!options.isOn && !hasFiles) return
    const { Journal } = await import('@ottla/storage/journal')
    this.#journal = await Journal.open({
      ...options,
      otherDirectories: directories.filter((one) => one !== this).map(({ path }) => path),
      disk: this.#disk,
      syncs: this.#syncs,
      directory: this.path,
      isStale: this.#isJournalStale,
      reserve: (isReserved) => this.#reserve(isReserved),
    })
  }

  /**
   * Adds or removes the node id suffix that locks out older versions (see meta-properties.ts). Rejects with DiskError.
   */
  async #reserve(isReserved: boolean): Promise<void> {
    const reservation = isReserved ? RESERVATION : ''
    if (reservation === this.#reservation) return
    const properties = readMetaProperties(this.#disk, this.path)
    if (properties.nodeId === undefined) return
    // The suffix is unknown until the write completes: if the write fails, the file may have the old or the new
    // content.
    this.#reservation = null
    // Use a separate fsync queue, because producers wait for the journal's first file, and the shared queue may hold
    // thousands of fsyncs.
    const syncs = new SyncQueue(this.#disk)
    const path = `${this.path}/${META_PROPERTIES_NAME}`
    await this.#syncs.track(path, syncs.replaceFile(path, reservedProperties(properties, reservation)))
    this.#reservation = reservation
  }

  /** Closes the journal after all logs are closed. Resolves to true if the next startup has nothing to replay. */
  async closeJournal(): Promise<boolean> {
    await this.#journal?.close()
    return this.#journal?.isEmpty ?? true
  }

  /** Removes the clean shutdown marker: see the crash rule at the top of this file. */
  beginUse(run: Run = UNKNOWN_RUN): void {
    const paths = [CLEAN_SHUTDOWN_NAME, LOG_SUMMARIES_NAME].map((name) => `${this.path}/${name}`)
    const left = paths.filter((path) => this.#disk.exists(path))
    for (const path of left) this.#disk.remove(path)
    if (left.length > 0) this.#idleDisk.syncDirectory(this.path)
    this.#noteRun(run)
  }

  #noteRun({ bootId, brokerEpoch }: Run): void {
    const path = `${this.path}/${BOOT}`
    if (this.#disk.exists(path)) this.#disk.remove(path)
    if (bootId === null) return
    // The write may fail on a full disk. If the file is missing or incomplete, the next start assumes that this process
    // may have lost records.
    nullOnStorageFailure(() => {
      const file = this.#disk.open(path, { create: true })
      try {
        file.write(Buffer.from(JSON.stringify({ brokerEpoch, bootId })), 0)
      } finally {
        file.close()
      }
    })
  }

  /** Records the data generation, and resolves when it is durable. Rejects with DiskError. Calls must not overlap. */
  async noteGeneration(generation: number): Promise<void> {
    this.#isGenerationNoted = true
    await this.#syncs.replaceFile(`${this.path}/${GENERATION}`, Buffer.from(JSON.stringify({ generation })))
  }

  /**
   * Writes a marker file into a new partition's directory before the directory is used. Until this process has recorded
   * its data generation, a log directory that is currently missing could reappear with the same generation and with its
   * own copy of the partition. The marker then shows that the new copy has never been in sync. The marker becomes
   * durable together with the first record.
   */
  markEarly(name: string): void {
    if (this.#isGenerationNoted) return
    this.#disk.makeDirectory(`${this.path}/${name}`)
    this.#disk.open(this.#earlyMark(name), { create: true }).close()
  }

  /** Whether the partition was created during startup, before the broker had recorded its data generation. */
  isEarly(name: string): boolean {
    return this.#disk.exists(this.#earlyMark(name))
  }

  #earlyMark(name: string): string {
    return `${this.path}/${name}/${EARLY_MARK}${this.generation}`
  }

  /** Writes the log summaries for the next start. Called before `endUse`. Throws DiskError. */
  remember(logs: Iterable<RememberedLog>): void {
    writeLogSummaries(this.#idleDisk, this.path, logs)
  }

  /**
   * Makes the entries that the previous process has left durable, with one fsync for all callers. Rejects with
   * DiskError.
   */
  syncFoundNames(): Promise<void> {
    this.#foundNamesSynced ??= this.syncNames().catch((error: unknown) => {
      this.#foundNamesSynced = null
      throw error
    })
    return this.#foundNamesSynced
  }

  /** Fsyncs the directory. */
  syncNames(): Promise<void> {
    return this.#syncs.syncNames(this.path)
  }

  /** Writes the clean shutdown marker. Every log must be closed. */
  endUse(brokerEpoch: number): void {
    const marker = JSON.stringify({ version: 0, brokerEpoch })
    this.#idleDisk.replaceFile(`${this.path}/${CLEAN_SHUTDOWN_NAME}`, Buffer.from(marker))
  }

  /**
   * Throws LogDirectoryError if the directory belongs to another broker or cluster. This is checked before the broker
   * registers, because the cluster would otherwise conclude that the broker with this node id has lost its data.
   * `clusterId` is empty if the cluster does not exist yet.
   */
  checkOwner(owner: { clusterId: string; nodeId: number }): void {
    checkOwner(this.path, readMetaProperties(this.#disk, this.path), owner)
  }

  /**
   * Writes `meta.properties` into a new directory, or checks that the directory belongs to this broker. Throws
   * LogDirectoryError.
   */
  identify(owner: { clusterId: string; nodeId: number }): void {
    const path = `${this.path}/${META_PROPERTIES_NAME}`
    const properties = readMetaProperties(this.#disk, this.path)
    checkOwner(this.path, properties, owner)
    this.#isIdentified = true
    if (properties.entries.has('directory.id')) return
    const lines = ['version=1', `cluster.id=${owner.clusterId}`, `node.id=${owner.nodeId}`, `directory.id=${this.id}`]
    this.#idleDisk.replaceFile(path, Buffer.from(`${lines.join('\n')}\n`))
  }

  /** The size of the file system in bytes; −1 if it is unknown. */
  space(): { totalBytes: number; usableBytes: number } {
    try {
      return this.#disk.space(this.path)
    } catch (error) {
      if (error instanceof DiskError) return { totalBytes: -1, usableBytes: -1 }
      throw error
    }
  }

  [Symbol.dispose](): void {
    this.#lock.release()
  }
}

/**
 * The broker epoch of the previous process, if all its writes to these directories have survived; null if some may be
 * lost. New directories are ignored.
 */
export function stoppedEpochOf(directories: readonly LogDirectory[], bootId: string | null = null): number | null {
  const used = directories.filter(({ nodeId }) => nodeId !== null)
  const epochs = new Set(used.map((directory) => directory.intactBrokerEpoch(bootId)))
  return epochs.size === 1 ? [...epochs][0]! : null
}

/** Returns a broker's data directory inside the directory that a local multi-broker cluster shares. */
export function directoryOfBroker(shared: string, id: number): string {
  return `${shared}/broker-${id}`
}

/**
 * Throws if the directory holds the data of several brokers. A single broker would mistake the directories `broker-1`,
 * `broker-2` … for partitions of a deleted topic "broker", and rename them.
 */
function rejectMultiBrokerData(disk: Disk, path: string): void {
  if (!isMultiBrokerDirectory(disk, path)) return
  throw new LogDirectoryError(
    `Cannot use the data directory "${resolve(path)}" for a single broker: it contains data from multiple brokers. ` +
      'Start them together with --brokers, or give this broker its own directory with --data.',
  )
}

/**
 * Throws LogDirectoryError if the directory holds the data of a single broker. If several brokers were started on it,
 * that broker's topics would appear to exist without their records.
 */
export function rejectSingleBrokerData(disk: Disk, path: string): void {
  if (!disk.exists(`${path}/${META_PROPERTIES_NAME}`) || isMultiBrokerDirectory(disk, path)) return
  throw new LogDirectoryError(
    `Cannot use the data directory "${resolve(path)}" for multiple brokers: it contains data from a single broker. ` +
      'Start that broker without --brokers, or give these brokers their own directory with --data. To add brokers to a host of a cluster, set brokers.per.host.',
  )
}

/** Whether this is the shared data directory of a formatted multi-broker cluster. */
export function isMultiBrokerDirectory(disk: Pick<Disk, 'exists'>, path: string): boolean {
  return hasBrokerData(disk, path, 1)
}

/** Whether this broker has formatted its directory within the shared data directory. */
export function hasBrokerData(disk: Pick<Disk, 'exists'>, shared: string, id: number): boolean {
  return disk.exists(`${directoryOfBroker(shared, id)}/${META_PROPERTIES_NAME}`)
}

function generationIn(disk: Disk, directory: string): number {
  const path = `${directory}/${GENERATION}`
  if (!disk.exists(path)) return 0
  return Number(/^\{"generation":(\d{1,15})\}$/.exec(disk.readFile(path).toString())?.[1] ?? 0)
}

/** Returns the broker epoch in a clean shutdown marker, or null. Old versions of Kafka write an empty marker. */
function epochIn(marker: string): number | null {
  const epoch = /"brokerEpoch":\s*(\d{1,15})\b/.exec(marker)?.[1]
  return epoch === undefined ? null : Number(epoch)
}

/** Locks the directory. Throws LogDirectoryError if another broker is using it. */
export function lockOrExplain(disk: Disk, path: string): DirectoryLock {
  try {
    return disk.lockDirectory(path)
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ELOCKED') throw error
    const message =
      `Cannot use the data directory "${resolve(path)}": it is in use by another broker. ` +
      'Stop that broker first, or give this broker its own directory with --data.'
    throw new LogDirectoryError(message, { cause: error })
  }
}

function checkOwner(
  path: string,
  { entries, nodeId }: MetaProperties,
  owner: { clusterId: string; nodeId: number },
): void {
  const clusterId = entries.get('cluster.id')
  if (clusterId !== undefined && clusterId !== owner.clusterId) {
    const other =
      owner.clusterId === ''
        ? 'but the metadata store has no cluster yet'
        : `but this broker belongs to ${owner.clusterId}`
    throw new LogDirectoryError(
      `Cannot use the data directory "${resolve(path)}": it belongs to cluster ${clusterId}, ${other}. ` +
        'A broker cannot move its data to another cluster: start it with an empty directory, and copy the topics',
    )
  }
  if (nodeId !== undefined && nodeId !== String(owner.nodeId)) {
    throw new LogDirectoryError(
      `Cannot use the data directory "${resolve(path)}": it belongs to node ${nodeId}; set node.id=${nodeId} or use another directory`,
    )
  }
}
