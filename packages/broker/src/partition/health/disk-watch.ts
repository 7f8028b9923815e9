/**
 * Checks the log directories and the damaged replicas every second, and derives from their states what this broker
 * publishes: whether it can write (`Registration.setDiskState`), and which of its replicas are impaired
 * (`OfflineReplicas`).
 */
import { assert } from '@ottla/base'
import type { SyncProgress } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timer } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { hasLeader, isEligible, requiredInSync } from '@ottla/metadata'
import type { ImpairedReplica, Impairment } from '../../cluster/membership/offline-replicas.ts'
import type { DiskState } from '../../cluster/membership/registration.ts'
import type { LeaderRole } from '../leader/leader-role.ts'
import type { Partition } from '../partition.ts'
import type { Damage } from '../partition-reads.ts'
import type { Partitions } from '../partitions.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import { DamagedReplicas } from './damaged-replicas.ts'
import { DirectoryMonitor, type DirectoryState, HUNG_MS_MAX } from './directory-state.ts'
import { DiskPeers, type DiskPeersOptions } from './disk-peers.ts'
import { CHECK_INTERVAL_MS, Stall } from './sync-meter.ts'

/** A failed directory is probed once in this many checks. */
const REPAIR_CHECKS = 10
/** A hang is announced once in this many checks. */
const ANNOUNCEMENT_CHECKS = 30

export interface DiskWatchOptions extends DiskPeersOptions {
  readonly partitions: Partitions
  readonly config: () => BrokerConfig
  /** The writes of the local copy of the metadata; null if the broker has no copy. */
  readonly metadataWrites: SyncProgress | null
  /** Called after every check, even if the state is unchanged. */
  readonly onState: (state: DiskState) => void
  readonly logger: Logger
}

export class DiskWatch implements Disposable {
  readonly #options: DiskWatchOptions
  readonly #monitors: Partitions['monitors']
  readonly #damaged: DamagedReplicas
  readonly #metadata: Stall | null
  readonly #peers: DiskPeers
  #handingOver: readonly LeaderRole[] = []
  #checks = 0
  #hungChecks = 0
  #timer: Timer | null = null

  constructor(options: DiskWatchOptions) {
    const { brokerId, partitions, config, logger } = options
    const peers = new DiskPeers(options)
    this.#options = options
    this.#peers = peers
    partitions.missingRecords.peers = peers
    this.#monitors = partitions.monitors
    this.#damaged = new DamagedReplicas({ brokerId, partitions, peers })
    this.#metadata = options.metadataWrites && new Stall(options.metadataWrites)
    for (const [directory, meter] of partitions.syncMeters) {
      const monitor = new DirectoryMonitor({
        directory,
        meter,
        reserve: partitions.reserves.of(directory),
        askPeers: () => peers.syncTimes(),
        isCopying: () => this.#isCopying(directory),
        mayDemote: () => config().boolean('slow.disk.demotion.enable'),
        logger,
      })
      this.#monitors.set(directory, monitor)
    }
  }

  /** Checks the disks now, and then every second until disposal. */
  start(): void {
    assert(this.#timer === null, 'The disks must be watched only once')
    const tick = (): void => {
      this.#check()
      this.#timer = this.#options.timers.after(CHECK_INTERVAL_MS, tick)
    }
    tick()
  }

  #check(): void {
    const { partitions, onState } = this.#options
    const isRepairDue = ++this.#checks % REPAIR_CHECKS === 0
    for (const [directory, monitor] of this.#monitors) {
      monitor.check()
      if (isRepairDue && monitor.state === 'failed') void partitions.health.probe(directory)
    }
    this.#damaged.check()
    this.#metadata?.check()
    const states = Array.from(this.#monitors.values(), (monitor) => monitor.state)
    const state = diskStateOf(states, this.#metadata?.ms ?? 0)
    const hung = [...this.#monitors].flatMap(([directory, monitor]) => (monitor.state === 'hung' ? [directory] : []))
    this.#requestSuccessors(state)
    this.#handOver(hung)
    this.#announce(state, hung[0])
    onState(state)
  }

  #requestSuccessors(state: DiskState): void {
    const { brokerId, partitions, image } = this.#options
    const { offlineReplicas, sessions } = image()
    partitions.successorRequests.slow.update({
      isNeeded: this.#monitors.values().some((monitor) => monitor.isDemoted),
      isPublished: offlineReplicas.get(brokerId)?.slow !== undefined,
    })
    partitions.successorRequests.hung.update({
      isNeeded: state === 'hung' || this.#monitors.values().some((monitor) => monitor.state === 'hung'),
      isPublished: sessions.get(brokerId)?.cannotWrite === true,
    })
  }

  /** A hung leader is replaced without a drain, so a batch that it appended now might be stored twice. */
  #handOver(hung: readonly LogDirectory[]): void {
    for (const role of this.#handingOver) role.isHandingOver = false
    const held = hung.flatMap((directory) => this.#options.partitions.heldIn(directory))
    this.#handingOver = held.filter(({ image }) => image.isr.length > 1).flatMap(({ leaderRole }) => leaderRole ?? [])
    for (const role of this.#handingOver) {
      role.isHandingOver = true
      role.sessionExpired()
    }
  }

  #announce(state: DiskState, hung: LogDirectory | undefined): void {
    if (state !== 'hung' || hung === undefined) this.#hungChecks = 0
    else if (this.#hungChecks++ % ANNOUNCEMENT_CHECKS === 0) this.#peers.announceHang(hung.path)
  }

  /** See `OfflineReplicasOptions`. */
  impaired(): ImpairedReplica[] {
    const { partitions } = this.#options
    const impaired = partitions.offline().map((key): ImpairedReplica => [...key, 'offline'])
    if (!this.#damaged.isAny && this.#monitors.values().every(({ state }) => state === 'healthy')) return impaired
    for (const partition of partitions.all()) {
      if (partition.isOffline) continue
      const impairment = impairmentOf(partition, this.#monitors.get(partitions.directoryOf(partition))!)
      if (impairment !== null) impaired.push([partition.topicId, partition.index, impairment])
    }
    return impaired
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  #isCopying(directory: LogDirectory): boolean {
    const { partitions } = this.#options
    if ([...partitions.moves.progress()].some(({ destination }) => destination === directory)) return true
    return partitions.heldIn(directory).some((one) => partitions.isMoving(one) || this.#hasCatchUp(one))
  }

  /** Whether this replica is catching up, or leads one that is. */
  #hasCatchUp(partition: Partition): boolean {
    const image = this.#options.image()
    const { replicas, isr } = partition.image
    if (partition.isOffline || !hasLeader(image, partition.image)) return false
    if (partition.leaderRole === null) return !partition.isInIsr && !partition.followerRole.hasCaughtUp
    return replicas.some((id) => !isr.includes(id) && isEligible(image, id) && !image.offlineReplicas.has(id))
  }
}

/** The part of `Partition` that decides its impairment. */
interface Replica extends Pick<Partition, 'isInIsr' | 'image'> {
  readonly rules: Pick<Partition['rules'], 'minInSyncReplicas'>
  readonly log: { readonly settings: { readonly writeCaching: boolean } }
  readonly reads: { readonly damage: Pick<Damage, 'stage'> | null }
}

export function impairmentOf(
  replica: Replica,
  { state, isDemoted }: Pick<DirectoryMonitor, 'state' | 'isDemoted'>,
): Impairment | null {
  const stage = replica.reads.damage?.stage
  if (state === 'failed' || stage === 'replaceable') return 'failing'
  // Where the ISR needs a hung replica, producers would wait for it under any leader.
  if (state === 'hung' && (!replica.isInIsr || isDispensable(replica))) return 'failing'
  if (stage === 'local') return 'damaged'
  const awaitsSyncs = !replica.log.settings.writeCaching
  return isDemoted && awaitsSyncs ? 'slow' : null
}

function isDispensable({ isInIsr, image, rules }: Replica): boolean {
  return isInIsr && image.isr.length > requiredInSync(image, rules.minInSyncReplicas)
}

/** Returns the state of the whole broker, given those of its log directories. */
export function diskStateOf(states: readonly DirectoryState[], metadataStalledMs: number): DiskState {
  if (states.every((state) => state === 'hung') || metadataStalledMs >= HUNG_MS_MAX) return 'hung'
  return states.includes('hung') || states.includes('full') ? 'impaired' : 'writable'
}
