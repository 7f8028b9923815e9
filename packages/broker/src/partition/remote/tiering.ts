/**
 * Chooses a partition's storage from its topic's settings: its log alone, or the `Tiers`. Tiering can be enabled at any
 * time, so every partition has this component, which also tracks whether the log is complete.
 *
 * Replication and reads use only `storage`, and the partition reports its events: a new image, role or rules, and a
 * move. The other members serve the code whose subject is the object store: this folder, retention, metrics, and the
 * requests that describe the tiers.
 */
import { LogOnlyStorage, type PartitionStorage } from '../partition-storage.ts'
import { Completeness, type ImageChange } from './completeness.ts'
import type { DisklessRecords } from './diskless-records.ts'
import { ManifestRecovery, type ManifestRecoveryOptions, type RecoveringPartition } from './manifest-recovery.ts'
import type { RemoteRecords, RemoteStorage, TieredPartition } from './remote-records.ts'
import { Tiers } from './tiers.ts'

/**
 * What a partition is given when it is opened. The default is a broker without an object store, and no saved start
 * offset.
 */
export interface TieringSetup {
  /** The remote storage, or null if `remote.log.storage.system.enable` is false. */
  readonly remoteStorage?: RemoteStorage | null
  /** See `LogDirectoryCheckpoints.remoteStarts`. */
  readonly remoteStartOffset?: number | undefined
  /** Whether tiering was disabled and enabled again since `remoteStartOffset` was saved. */
  readonly hasEarlierTier?: boolean
}

/** The state that outlives a move of the log to another log directory. */
export interface ClosedTiering {
  /** See `Completeness`. */
  readonly isComplete: boolean
}

interface TieringOptions extends Omit<ManifestRecoveryOptions, 'completeness'> {
  readonly brokerId: number
  /** See `Completeness`. */
  readonly isNew: boolean
  /** Called when the start offset may have changed. */
  readonly onStartMoved: () => void
}

type Rules = TieredPartition['rules']

export class Tiering {
  readonly recovery: ManifestRecovery
  readonly #partition: TieredPartition
  readonly #logOnly: LogOnlyStorage
  readonly #onStartMoved: () => void
  #remoteStorage: RemoteStorage | null = null
  /** Also set for a topic that is no longer tiered, and whose objects are to be deleted. */
  #tiers: Tiers | null = null

  /** The caller must call `open` next. */
  constructor(partition: TieredPartition & RecoveringPartition, options: TieringOptions) {
    this.#partition = partition
    this.#logOnly = new LogOnlyStorage(partition.log)
    this.#onStartMoved = options.onStartMoved
    const { highWatermark, clock, advanceLogStart, onTruncated } = options
    const completeness = new Completeness(options.brokerId, options)
    this.recovery = new ManifestRecovery(partition, {
      completeness,
      highWatermark,
      clock,
      advanceLogStart,
      onTruncated,
    })
  }

  open({ remoteStorage = null, remoteStartOffset, hasEarlierTier }: TieringSetup): void {
    this.#remoteStorage = remoteStorage
    if (hasEarlierTier) this.#startAtLog()
    else this.#openTiers(remoteStartOffset ?? null)
  }

  /** Continues with the `closedState` of the instance that this one replaces. */
  resume({ isComplete }: ClosedTiering): void {
    this.recovery.completeness.set(isComplete)
  }

  get closedState(): ClosedTiering {
    return { isComplete: this.recovery.completeness.isComplete }
  }

  get storage(): PartitionStorage {
    return this.#tiers ?? this.#logOnly
  }

  /** Whether `remote.storage.enable` is set. */
  get isEnabled(): boolean {
    return this.#partition.rules.remote !== null
  }

  /** Null if the partition has no tiers, or if this broker has no object store. */
  get remote(): RemoteRecords | null {
    return this.#tiers?.remote ?? null
  }

  /** Null if the topic is not diskless, or if this broker has no object store. */
  get diskless(): DisklessRecords | null {
    return this.#tiers?.diskless ?? null
  }

  /** See `Tiers`. Null if the partition has no tiers. */
  get knownStartOffset(): number | null {
    return this.#tiers?.knownStartOffset ?? null
  }

  /**
   * Whether the start offset is saved in `LogDirectoryCheckpoints.remoteStarts`: if the partition is tiered, or could
   * become so.
   */
  get hasRemoteStart(): boolean {
    return this.isEnabled || this.#remoteStorage !== null
  }

  /** See `Tiers`. */
  takeLowered(): boolean {
    return this.#tiers?.takeLowered() ?? false
  }

  /** See `TieredPartition`. */
  remoteStartsAt(offset: number): void {
    if (!this.isEnabled) return
    this.storage.advanceStart(offset)
    this.#onStartMoved()
  }

  /** Called before the partition applies a new image. */
  imageChanges(change: ImageChange): void {
    this.recovery.completeness.update(change)
  }

  /** Called before the partition becomes leader or follower. */
  roleBegins(): void {
    this.recovery.roleBegins()
  }

  /** Called after the partition has taken its role in a new leader epoch. */
  epochBegan(): void {
    this.recovery.takeOverSoon()
  }

  /** Before the first upload, and after tiering is disabled, the partition starts at its log. */
  rulesChanged(before: Rules): void {
    const { rules } = this.#partition
    if (isTieredAs(before) !== isTieredAs(rules) || before.tierId !== rules.tierId) {
      this.#startAtLog()
      this.#onStartMoved()
    }
    this.recovery.rulesChanged(before)
  }

  #startAtLog(): void {
    const { logStartOffset, leaderEpochs } = this.#partition.log
    this.#openTiers(logStartOffset)
    leaderEpochs.truncateFromStart(logStartOffset)
  }

  /** `startOffset` is null if the partition's start offset is unknown. */
  #openTiers(startOffset: number | null): void {
    const isNeeded = this.isEnabled || this.#partition.rules.deletesRemote
    this.remote?.close()
    const options = { storage: this.#remoteStorage, startOffset, recovery: this.recovery }
    this.#tiers = isNeeded ? new Tiers(this.#partition, options) : null
  }
}

/** A broker that has skipped images may see only the new `tierId`. */
export function enablesTiering(before: Rules, after: Pick<Rules, 'remote' | 'tierId'>): boolean {
  return after.remote !== null && (before.remote === null || before.tierId !== after.tierId)
}

function isTieredAs({ remote, deletesRemote }: Rules): string {
  return remote !== null ? 'tiered' : deletesRemote ? 'no longer tiered' : 'not tiered'
}
