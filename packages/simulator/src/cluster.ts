/**
 * A whole cluster in one process, driven by one seed. The brokers run the production code. Each broker has its own
 * machine with a disk and a clock, and all share one network and one metadata store. Machines can crash, restart and be
 * partitioned. The code of a killed process has no further effect.
 */

import { assert, seededRandom } from '@ottla/base'
import type { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import type { ObjectStore } from '@ottla/base/objects'
import type { OpenedFileSender } from '@ottla/base/sending'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import type { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { smallSharedSyncLimits } from '@ottla/base/testing/shared-sync-limits.ts'
import { EventLoopThreads } from '@ottla/base/threads'
import { Broker } from '@ottla/broker'
import { loadedApis } from '@ottla/broker/testing/loaded-apis.ts'
import type { Client } from '@ottla/client'
import { imageOf, type MetadataImage, type MetadataStore } from '@ottla/metadata'
import { type MemoryContent, MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { STORE_FILE_NAME } from '@ottla/metadata/thread'
import type { JournalLimits } from '@ottla/storage/journal'
import type { IgnoredSync } from '@ottla/storage/testing/process-disk.ts'
import { unexpectedErrors } from './checkers/error-codes.ts'
import { ClientHosts } from './client-hosts.ts'
import { ClusterProbes } from './cluster-probes.ts'
import { copyOf, restore } from './disk-copy.ts'
import { FailingObjects } from './faults/failing-objects.ts'
import { Handshakes } from './handshakes.ts'
import {
  DATA_DIRECTORY,
  featuresOf,
  type Incarnation,
  Machine,
  SECOND_DIRECTORY,
  type SecondDirectory,
  SYNC_MS_MAX,
  type Version,
} from './machine.ts'
import { NO_PACE, type Pace } from './pace.ts'
import type { Trial } from './search/trial.ts'
import { type Absence, type LeaseExpiry, StoreFaultState } from './session-store.ts'

export interface ClusterOptions {
  readonly seed: string | number
  /** The number of brokers. Default: 3. A single broker has exclusive use of the metadata store. */
  readonly brokers?: number
  readonly settings?: { readonly [name: string]: string }
  /** Per-broker settings, ordered by broker id. */
  readonly brokerSettings?: readonly { readonly [name: string]: string }[]
  /** Whether a broker enables the journal in the given incarnation, starting at 1. Default: false. */
  readonly hasJournal?: (id: number, incarnation: number) => boolean
  readonly journalLimits?: JournalLimits
  /** Whether fetches lend ranges of files. Default: the trial decides, and false without one. */
  readonly hasSendfile?: boolean
  /** Brokers with two log directories. Default: none. */
  readonly twoDirectories?: readonly number[]
  /**
   * Makes every disk acknowledge fsyncs without performing them, to test that the checkers detect the missing fsyncs.
   */
  readonly lie?: IgnoredSync
  /** The initial version of all brokers. Default: the current version. */
  readonly version?: Version
  /**
   * Whether brokers doubt a clock that jumps, as in production. Default: false, so that `time.jumpWall` lets time pass.
   */
  readonly checksClocks?: boolean
  /** Default: each lease ends exactly at its TTL. */
  readonly leaseExpiry?: LeaseExpiry
  /** The baseline latencies. Default: no latency. */
  readonly pace?: Pace
  /** The trial that controls the brokers' probes and counts their hits. Probes are disabled if it is absent. */
  readonly trial?: Trial
  /** Receives the errors that clients do not expect from an API. Default: the trial's anomalies. */
  readonly anomalies?: Set<string> | undefined
}

/** A process that was killed, or whose machine has lost power. */
export interface Death {
  readonly id: number
  /** Whether the machine lost all unsynced data, or its whole disk. */
  readonly power: boolean
}

/** Settings that differ on one broker, and the stores to which they lead instead of the cluster's. */
export interface Overrides {
  readonly settings?: { readonly [name: string]: string }
  readonly store?: MetadataStore
  readonly objects?: ObjectStore
}

type MapEntry<Of> = Of extends Map<infer Key, infer Value> ? [Key, Value] : never

const PORT = 9092
/** An isolated host, to which the old broker process is moved when its machine is replaced. */
const REPLACED_HOST = 'replaced'
const CLONE_HOST = 'clone'
/** An empty file that stands for the store of a standalone broker. Without it, that store is found in any directory. */
const STORE_FILE = `${DATA_DIRECTORY}/${STORE_FILE_NAME}`
const BROKERS = 3
/** The memory of each broker. It is fixed so that a seed is reproducible on any machine. */
const MEMORY_BYTES = 2 ** 31
/** The journal limits are reduced because a simulated broker has too little load to reach the defaults. */
const JOURNAL_LIMITS = { capacityBytes: 512 * 1024, fileBytesMax: 128 * 1024, fileMsMax: 500, rangeBytesMax: 2048 }

export class SimulatedCluster implements AsyncDisposable {
  readonly time: FakeTime
  readonly network: MemoryNetwork
  readonly store: MemoryStore
  /** The object store that `object.store` refers to on all brokers. */
  readonly objects: FailingObjects
  readonly clients: ClientHosts
  /** The partitions, as `topic-index`, in which a fault has changed a batch header field that no checksum covers. */
  readonly corruptHeaders = new Set<string>()
  /** The brokers' probes, or null if the cluster runs without a trial. */
  readonly probes: ClusterProbes | null
  /** Called when a broker has exited because of an error. */
  onFailed: ((id: number) => void) | null = null
  readonly #content = memoryContent()
  readonly #options: ClusterOptions
  readonly #handshakes: Handshakes
  readonly #machines = new Map<number, Machine>()
  readonly #overrides = new Map<number, Overrides>()
  readonly #deaths: Death[] = []
  readonly #storeFaults: StoreFaultState
  #image: { readonly revision: number; readonly image: MetadataImage } | null = null
  #storeDelayMsMax = 0

  /** If `original` is given, the new cluster shares its clock, object store and probes. */
  private constructor(options: ClusterOptions, original?: SimulatedCluster) {
    this.#options = options
    this.time = original?.time ?? new FakeTime({ isAlone: true })
    this.store = new MemoryStore({ content: this.#content })
    const delays = seededRandom(`store ${options.seed}`)
    const delayMs = () => (this.#storeDelayMsMax === 0 ? 0 : delays.below(this.#storeDelayMsMax + 1))
    this.#storeFaults = new StoreFaultState(delayMs, options.leaseExpiry)
    const { distanceMs } = options.pace ?? NO_PACE
    const { time } = this
    const objects = { store: new MemoryObjectStore({ clock: time }), random: seededRandom(`objects ${options.seed}`) }
    this.objects = original?.objects ?? new FailingObjects({ ...objects, time })
    this.network = new MemoryNetwork({ timers: time, random: seededRandom(`network ${options.seed}`), distanceMs })
    this.#handshakes = new Handshakes(this.network)
    const { trial } = options
    if (trial !== undefined) trial.clock = time
    this.probes = original?.probes ?? (trial === undefined ? null : new ClusterProbes(trial, time))
    const { network } = this
    const bootstrap = (id?: number) => (id === undefined ? this.bootstrap : `${this.#machineOf(id).host}:${PORT}`)
    this.clients = new ClientHosts({ time, network, seed: options.seed, bootstrap })
  }

  /** Starts a cluster, and resolves when all brokers are serving. Broker ids start at 1. */
  static async start(options: ClusterOptions): Promise<SimulatedCluster> {
    await loadedApis()
    const cluster = new SimulatedCluster(options)
    for (let id = 1; id <= (options.brokers ?? BROKERS); id++) {
      cluster.#machines.set(
        id,
        new Machine(id, {
          time: cluster.time,
          seed: options.seed,
          version: options.version ?? 'current',
          pace: options.pace ?? NO_PACE,
          checksClock: options.checksClocks,
          logDirectories: options.twoDirectories?.includes(id) ? [DATA_DIRECTORY, SECOND_DIRECTORY] : [DATA_DIRECTORY],
        }),
      )
      await cluster.startBroker(id)
    }
    return cluster
  }

  get ids(): number[] {
    return [...this.#machines.keys()]
  }

  /** The current state of the metadata store. */
  get image(): MetadataImage {
    if (this.#image?.revision === this.#content.revision) return this.#image.image
    const entries = Array.from(this.#content.entries, ([key, { value, revision }]) => ({ key, value, revision }))
    const { revision } = this.#content
    const image = imageOf({ revision, entries })
    this.#image = { revision, image }
    return image
  }

  get bootstrap(): string {
    return Array.from(this.#machines.values(), ({ host }) => `${host}:${PORT}`).join(',')
  }

  /** The revision of `image`. */
  get revision(): number {
    return this.#content.revision
  }

  /** Whether the broker has a process. The process may be starting, stopping or suspended. */
  isRunning(id: number): boolean {
    return this.#machineOf(id).incarnation !== null
  }

  /** Returns the broker if it is serving, otherwise null. */
  serving(id: number): Broker | null {
    const { incarnation } = this.#machineOf(id)
    return incarnation === null || incarnation.isStopping ? null : incarnation.broker
  }

  broker(id: number): Broker {
    const broker = this.#machineOf(id).incarnation?.broker
    assert(broker != null, `Broker ${id} runs`)
    return broker
  }

  logger(id: number): MemoryLogger {
    return this.#machineOf(id).logger
  }

  /** The machine's current disk. */
  disk(id: number): MemoryDisk {
    return this.#machineOf(id).disk
  }

  async startBroker(id: number): Promise<void> {
    await this.time.until(this.launchBroker(id))
  }

  /**
   * Resolves when the broker is serving, and rejects if it cannot start. Never settles if the process is killed first.
   */
  async launchBroker(id: number): Promise<void> {
    const machine = this.#machineOf(id)
    assert(machine.incarnation === null, `Broker ${id} must not be running`)
    const { lie, brokers = BROKERS } = this.#options
    const { store = this.store, objects = this.objects } = this.#overrides.get(id) ?? {}
    const [storeFaults, isShared] = [this.#storeFaults, brokers > 1]
    const incarnation = machine.begin({
      store,
      objects,
      storeFaults,
      isShared,
      probes: this.probes,
      ...(lie === undefined ? {} : { lie }),
    })
    try {
      incarnation.broker = await this.#start(machine, incarnation)
      machine.lastServing = machine.incarnations
    } catch (error) {
      if (machine.incarnation === incarnation) this.#kill(machine)
      throw error
    }
    incarnation.broker.failed.catch((error) => {
      machine.logger.error('The broker has failed', { error })
      if (incarnation.isReplaced) machine.endIncarnation(incarnation)
      if (machine.incarnation !== incarnation) return
      this.#kill(machine)
      this.onFailed?.(id)
    })
  }

  #start(machine: Machine, incarnation: Incarnation): Promise<Broker> {
    const { timers, disk, threadDisk, store, objects, tail } = incarnation
    const { id, host, logger, incarnations, boots, version, logDirectories } = machine
    const random = seededRandom(`life ${incarnations} of ${id} in ${this.#options.seed}`)
    const { trial, anomalies = trial?.anomalies } = this.#options
    const networkOf = (name: string) => this.#handshakes.join(name, timers.scheduler)
    return Broker.start({
      storage: 'memory',
      host,
      port: PORT,
      dataDirectory: this.#overrides.get(id)?.settings?.['log.dirs'] ?? logDirectories.join(','),
      settings: { ...this.#settingsOf(machine), 'node.id': String(id) },
      ports: {
        clock: timers,
        timers,
        random,
        logger,
        disk,
        network: {
          listen: (options) => networkOf(host).listen(options),
          connect: (options) => networkOf(incarnation.isReplaced ? REPLACED_HOST : host).connect(options),
        },
        openTail: () => tail,
        openFileSender: this.#fileSenderOf(machine),
        ...this.#sharedSyncsOf(machine, incarnation),
        journalLimits: { ...JOURNAL_LIMITS, ...this.#options.journalLimits },
        openThreads: (ports) => new EventLoopThreads({ ...ports, disk: threadDisk }),
        memoryBytesMax: () => MEMORY_BYTES,
        bootId: () => `boot ${boots} of ${host}`,
        features: featuresOf(version),
        probes: incarnation.probes,
        onResponse:
          anomalies &&
          ((api, response) => {
            for (const text of unexpectedErrors(api, response)) anomalies.add(text)
          }),
        openStore: async (directory) =>
          directory !== DATA_DIRECTORY && machine.disk.exists(STORE_FILE) ? new MemoryStore() : store.open(),
        openEmbeddedStore: async () => null,
        openObjects: async () => objects,
      },
    })
  }

  #sharedSyncsOf({ id, incarnations, disk }: Machine, incarnation: Incarnation) {
    const { seed, trial } = this.#options
    if (trial?.has('syncfs', 4) !== true) return {}
    return {
      openFileSystemSync: (path: string) => incarnation.disk.adopt(disk.openFileSystemSync(path)),
      sharedSyncLimits: smallSharedSyncLimits(seededRandom(`shared syncs ${incarnations} of ${id} in ${seed}`)),
    }
  }

  #fileSenderOf({ id, incarnations }: Machine): (() => OpenedFileSender) | undefined {
    const { seed, trial, hasSendfile = trial?.has('sendfile') } = this.#options
    if (hasSendfile !== true) return undefined
    const sender = new MemoryFileSender({ random: seededRandom(`page cache ${incarnations} of ${id} in ${seed}`) })
    sender.isEncrypting = trial?.has('ranges-in-slices', 4) === true
    return () => ({ sender })
  }

  #settingsOf({ id, incarnations }: Machine): { readonly [name: string]: string } {
    const { settings, brokerSettings, hasJournal } = this.#options
    const journal = { 'log.journal': String(hasJournal?.(id, incarnations) ?? false) }
    // Without a reserve, a full disk makes writes fail, which is the fault that `fillDisk` injects.
    const defaults = { 'auto.create.topics.enable': 'false', 'log.disk.reserve.bytes': '0' }
    return { ...defaults, ...journal, ...settings, ...brokerSettings?.[id - 1], ...this.#overrides.get(id)?.settings }
  }

  /** Returns the paths of the fsyncs that blocked the broker's event loop since the last call. */
  takeBlockingSyncs(id: number): string[] {
    return this.#machineOf(id).blockingSyncs.splice(0)
  }

  /** The number of bytes by which the broker's cache of recent records exceeds its limit. */
  excessBytes(id: number): number {
    return this.#machineOf(id).excessBytes
  }

  /** Asserts the broker's invariants between two simulation events. Partitions have their own `verify`. */
  verify(id: number): void {
    this.#machineOf(id).verify()
  }

  /** Returns the crashes since the last call. */
  takeDeaths(): Death[] {
    return this.#deaths.splice(0)
  }

  /** Shuts the broker down cleanly, as SIGTERM does. */
  async stopBroker(id: number): Promise<void> {
    await this.time.until(this.endBroker(id))
  }

  /** Like `stopBroker`, but the caller must advance the simulated time. */
  async endBroker(id: number): Promise<void> {
    const machine = this.#machineOf(id)
    const incarnation = machine.incarnation
    assert(incarnation?.broker != null, `Broker ${id} runs`)
    incarnation.isStopping = true
    try {
      await incarnation.broker[Symbol.asyncDispose]()
    } catch (error) {
      // Ignore the error if the process was killed during shutdown.
      if (machine.incarnation === incarnation) throw error
    }
    if (machine.incarnation === incarnation) machine.incarnation = null
  }

  /** Kills the process (kill -9). With `power`, the machine also loses power, which discards all unsynced data. */
  crashBroker(id: number, options: { power: boolean }): void {
    const machine = this.#machineOf(id)
    if (!options.power) return this.#kill(machine)
    this.#endIncarnation(machine)
    machine.losePower()
    this.#deaths.push({ id, power: true })
  }

  /**
   * Switches the machine off, with or without a process. Unlike after `crashBroker`, its address does not refuse
   * connections, so the other brokers cannot detect that it is dead.
   */
  powerOff(id: number): void {
    const machine = this.#machineOf(id)
    if (machine.incarnation !== null) this.#endIncarnation(machine)
    machine.losePower()
    this.#deaths.push({ id, power: true })
    this.network.cut(machine.host)
  }

  /** Boots the machine after `powerOff`, but does not start its broker. It may get a new address, as from DHCP. */
  powerOn(id: number, { hasNewAddress }: { hasNewAddress: boolean }): void {
    const machine = this.#machineOf(id)
    if (hasNewAddress) machine.host = `broker-${id}-boot-${machine.boots}`
    this.network.heal(machine.host)
  }

  /**
   * Schedules a power failure at the nth disk operation from now. That operation may or may not take effect. `lost` is
   * called when the machine can be restarted.
   */
  losePowerAt(id: number, operation: number, lost: () => void): void {
    const machine = this.#machineOf(id)
    machine.losePowerAt(operation, () => {
      this.#endIncarnation(machine)
      this.#deaths.push({ id, power: true })
      // Defer the crash, because the disk is still in the middle of the operation.
      this.time.after(0, () => {
        machine.losePower()
        lost()
      })
    })
  }

  /** Cancels the power failure scheduled by `losePowerAt`. */
  keepPower(id: number): void {
    this.#machineOf(id).keepPower()
  }

  /** Suspends the process (SIGSTOP). */
  pauseBroker(id: number): void {
    const { incarnation, host } = this.#machineOf(id)
    incarnation?.timers.stop()
    incarnation?.store.interrupt('still')
    this.network.cut(host)
  }

  continueBroker(id: number): void {
    const { incarnation, host } = this.#machineOf(id)
    this.network.heal(host)
    incarnation?.store.goOn()
    incarnation?.timers.goOn()
  }

  /** Partitions the broker from the metadata store. */
  partitionFromStore(id: number, how: Absence = 'cut'): void {
    this.#machineOf(id).incarnation?.store.interrupt(how)
  }

  healToStore(id: number): void {
    this.#machineOf(id).incarnation?.store.goOn()
  }

  /** Stops or restarts the metadata store. While it is down, no request receives a response. */
  storeIsDown(isDown: boolean): void {
    this.#storeFaults.isDown = isDown
  }

  /** Delays each subsequent store request and response by up to `delayMsMax`. */
  slowStore(delayMsMax: number): void {
    this.#storeDelayMsMax = delayMsMax
  }

  /** Changes the machine's wall clock. The monotonic clock is unaffected. */
  jumpClock(id: number, byMs: number): void {
    this.#machineOf(id).wallOffsetMs += byMs
  }

  /** The machine's wall-clock time. */
  wallMsOf(id: number): number {
    return this.time.wallMs() + this.#machineOf(id).wallOffsetMs
  }

  /** Expires a running broker's session in the metadata store. Returns whether the broker had a session. */
  loseLease(id: number): boolean {
    return (this.#machineOf(id).incarnation?.store.loseLeases() ?? 0) > 0
  }

  /** Makes the broker's subsequent fsyncs take up to `msMax`. */
  slowSyncs(id: number, msMax = SYNC_MS_MAX): void {
    this.#machineOf(id).syncMsMax = msMax
  }

  /** Adds a time to each of the broker's subsequent fsyncs, also after a restart. */
  delaySyncs(id: number, addedMs: (path: string) => number): void {
    this.#machineOf(id).addedSyncMs = addedMs
  }

  /**
   * Fills the broker's disk except for `spareBytes`, as another process might. Returns a function that frees the space,
   * or null if the disk is already full.
   */
  fillDisk(id: number, spareBytes = 0): (() => void) | null {
    const disk = this.disk(id)
    const { totalBytes, usableBytes } = disk.space('/')
    if (totalBytes < Number.MAX_SAFE_INTEGER) return null
    disk.capacityBytes = totalBytes - usableBytes + spareBytes
    return () => {
      disk.capacityBytes = Number.MAX_SAFE_INTEGER
    }
  }

  /** Evicts the broker's recent records from memory, so that reads must use its files. */
  takeMemory(id: number): void {
    this.#machineOf(id).takeMemory()
  }

  /** Returns a string that changes whenever the broker restarts or its clock jumps. */
  incarnationOf(id: number): string {
    const { incarnations, wallOffsetMs } = this.#machineOf(id)
    return `life ${incarnations} of ${id}, ${wallOffsetMs} ms off`
  }

  /** Sets the version that the broker runs after its next restart. */
  install(id: number, version: Version): void {
    this.#machineOf(id).version = version
  }

  /** Replaces the broker's overrides, which apply from its next start. */
  override(id: number, overrides: Overrides): void {
    this.#overrides.set(id, overrides)
  }

  /**
   * Reverses `log.dirs` of a stopped broker. The store of a standalone broker stays in the directory in which it was
   * created.
   */
  reverseDirectories(id: number): void {
    const machine = this.#still(id)
    if (this.ids.length === 1) machine.disk.replaceFile(STORE_FILE, Buffer.alloc(0))
    machine.logDirectories = machine.logDirectories.toReversed()
  }

  /** Replaces the machine's disk with an empty disk, or with a disk restored from the backup that `copyData` took. */
  replaceDisk(id: number, { isRestored = false } = {}): void {
    const machine = this.#still(id)
    if (isRestored) machine.restoreCopy()
    else machine.replaceDisk()
    this.#deaths.push({ id, power: true })
  }

  /**
   * Moves the id and the address of a serving broker to a new, empty machine. The old process keeps running, but can
   * reach only its disk and the object store. Returns a function that kills the old process.
   */
  replaceMachine(id: number): () => void {
    const machine = this.#machineOf(id)
    const incarnation = machine.incarnation!
    incarnation.isReplaced = true
    incarnation.store.goOn()
    incarnation.store.interrupt('cut')
    incarnation.timers.goOn()
    machine.incarnation = null
    this.network.cut(REPLACED_HOST)
    this.network.crash(machine.host)
    this.network.heal(machine.host)
    this.replaceDisk(id)
    return () => machine.endIncarnation(incarnation)
  }

  /**
   * Takes a snapshot of the metadata store, and returns the function that restores it. By default the restore works
   * like `etcdutl snapshot restore --bump-revision --mark-compacted`. A leased key returns only if its lease is still
   * in use.
   */
  snapshotMetadata(): (options?: { isBumped: boolean }) => void {
    const content = this.#content
    const [snapshot, revision] = [[...content.entries], content.revision]
    return ({ isBumped } = { isBumped: true }) => {
      const isAnyRunning = this.ids.some((id) => this.isRunning(id))
      const leases = new Set([
        null,
        ...(isAnyRunning ? content.entries.values().map(({ leaseEpoch }) => leaseEpoch) : []),
      ])
      const entries = snapshot.filter(([, { leaseEpoch }]) => leases.has(leaseEpoch))
      this.#replaceMetadata(entries, isBumped ? content.revision + 1 : revision)
    }
  }

  /** Replaces the metadata store with an empty one. */
  emptyMetadata(): void {
    this.#replaceMetadata([], 0)
  }

  #replaceMetadata(entries: Iterable<MapEntry<MemoryContent['entries']>>, revision: number): void {
    const content = this.#content
    if (revision < content.revision) this.#storeFaults.rolledBack()
    content.entries.clear()
    for (const [key, entry] of entries) content.entries.set(key, entry)
    content.history.length = 0
    content.revision = revision
    this.#image = null
    // An empty commit wakes the watches.
    void this.store.commit({ ifRevision: [], puts: [], deletes: [] })
  }

  /**
   * Clones the cluster onto a separate network, with a snapshot of all disks and of the metadata, and with the same
   * object store. The clone's brokers are not started.
   */
  copy(name: string): SimulatedCluster {
    const seed = `${name} of ${this.#options.seed}`
    const copy = new SimulatedCluster({ ...this.#options, seed }, this)
    for (const id of this.ids) copy.#machines.set(id, this.#copyMachine(id, { seed }))
    for (const [key, entry] of this.#content.entries)
      if (entry.leaseEpoch === null) copy.#content.entries.set(key, entry)
    copy.#content.revision = this.#content.revision + 1
    return copy
  }

  /**
   * Starts a snapshot of one broker's disk on another host of this network, with the cluster's object store and an
   * empty metadata store.
   */
  launchClone(id: number): { readonly address: string; readonly logger: MemoryLogger; readonly kill: () => void } {
    const machine = this.#copyMachine(id, { seed: `clone of ${this.#options.seed}`, host: CLONE_HOST })
    const stores = { store: new MemoryStore(), objects: this.objects, storeFaults: new StoreFaultState() }
    const { logger } = machine
    this.#start(machine, machine.begin({ ...stores, isShared: true, probes: this.probes })).catch((error) =>
      logger.error('The clone has failed to start', { error }),
    )
    const kill = (): void => {
      machine.endIncarnation()
      this.network.crash(CLONE_HOST)
    }
    return { address: `${CLONE_HOST}:${PORT}`, logger, kill }
  }

  #copyMachine(id: number, options: { seed: string; host?: string }): Machine {
    const { disk, version, logDirectories } = this.#machineOf(id)
    const machine = new Machine(id, { ...options, time: this.time, version, pace: NO_PACE, logDirectories })
    for (const path of logDirectories) if (disk.exists(path)) restore(machine.disk, copyOf(disk, path))
    machine.disk.syncAll()
    return machine
  }

  /** Removes files of a stopped broker. */
  loseFiles(id: number, paths: readonly string[]): void {
    this.#still(id).loseFiles(paths)
    this.#deaths.push({ id, power: true })
  }

  /**
   * Flips one bit in a file of a stopped broker. Returns a function that reverts the flip unless the data has been
   * overwritten.
   */
  flipBit(id: number, path: string, bit: number): () => void {
    const machine = this.#still(id)
    const { disk } = machine
    machine.flipBit(path, bit)
    machine.damaged()
    this.#deaths.push({ id, power: true })
    // Compare only the bytes just before the bit, because another bit of the file may have been flipped or restored in
    // the meantime.
    const around = (): Buffer => disk.readFile(path).subarray(Math.max(0, (bit >> 3) - 64), (bit >> 3) + 1)
    const damaged = around()
    return () => {
      if (machine.disk !== disk || !disk.exists(path)) return
      if (around().equals(damaged)) machine.flipBit(path, bit)
    }
  }

  /** Makes reads of the matching files fail with EIO, even after a restart, until the returned function is called. */
  failReads(id: number, paths: RegExp): () => void {
    const { unreadable } = this.#machineOf(id)
    const own = new RegExp(paths)
    unreadable.add(own)
    return () => void unreadable.delete(own)
  }

  /** Adds an empty second log directory to a stopped broker, or removes its second directory. */
  toggleDirectory(id: number): void {
    this.#still(id).toggleDirectory()
  }

  /** Takes a backup of the broker's data. */
  copyData(id: number): void {
    this.#machineOf(id).copyData()
  }

  /** Whether a backup exists, and is stale because the broker has run since it was taken. */
  hasOldCopy(id: number): boolean {
    return this.#machineOf(id).hasOldCopy
  }

  /** Returns false if the broker has lost data and the cluster may not have detected the loss yet. */
  isWhole(id: number): boolean {
    return this.#machineOf(id).isWhole
  }

  /** The state of the broker's second log directory. */
  secondDirectory(id: number): SecondDirectory {
    return this.#machineOf(id).secondDirectory
  }

  /** Unmounts the second log directory. If `isNamed` is true, the directory remains listed in `log.dirs`. */
  takeDirectory(id: number, options: { isNamed: boolean }): void {
    this.#still(id).takeDirectory(options)
    this.#deaths.push({ id, power: true })
  }

  /** Remounts the second log directory unchanged, as the first entry of `log.dirs`. */
  returnDirectory(id: number): void {
    this.#still(id).returnDirectory()
  }

  /** Returns the machine of a stopped broker. */
  #still(id: number): Machine {
    const machine = this.#machineOf(id)
    assert(machine.incarnation === null, `Broker ${id} must not be running`)
    // Cancel a scheduled power failure, because the following disk operations come from the simulator, not the broker.
    machine.keepPower()
    return machine
  }

  /** Kills the process while the machine keeps running. Unfinished fsyncs have no effect. */
  #kill(machine: Machine): void {
    this.#endIncarnation(machine)
    machine.disk.killProcess()
  }

  #endIncarnation(machine: Machine): void {
    machine.endIncarnation()
    this.#deaths.push({ id: machine.id, power: false })
    this.network.heal(machine.host)
    this.network.crash(machine.host)
  }

  async client(options: { isSteady?: boolean } = {}): Promise<Client> {
    return await this.time.until(this.clients.open(options).client)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const [id, { incarnation }] of this.#machines) if (incarnation?.broker) await this.stopBroker(id)
  }

  #machineOf(id: number): Machine {
    const machine = this.#machines.get(id)
    assert(machine !== undefined, `Machine ${id} must exist`)
    return machine
  }
}
