/**
 * The recovery of a tiered partition's leader. A leader whose log is not known to be complete (completeness.ts) serves
 * nobody until it has taken over the manifest. This class tracks that state, and applies the outcome of the takeover to
 * the partition. remote-log.ts runs the takeover itself.
 */
import type { Clock } from '@ottla/base/time'
import type { Log } from '@ottla/storage'
import type { FetchWaiters } from '../leader/fetch-waiters.ts'
import type { HighWatermark } from '../leader/high-watermark.ts'
import type { History, LeaderRecovery } from '../partition-storage.ts'
import type { Completeness } from './completeness.ts'
import type { RemoteRecords, TieredPartition, TieredRecovery } from './remote-records.ts'

/** How long produce requests wait for a recovering leader before they are rejected. */
const BRIEF_MS_MAX = 6000

/** The part of `Partition` that the recovery needs. */
export interface RecoveringPartition {
  readonly log: Log
  readonly rules: TieredPartition['rules']
  readonly isLeader: boolean
  readonly logStartOffset: number
  readonly tiering: { readonly remote: RemoteRecords | null }
  readonly leaderRole: { advance(): void } | null
  readonly waiters: FetchWaiters
}

export interface ManifestRecoveryOptions {
  readonly completeness: Completeness
  readonly highWatermark: HighWatermark
  readonly clock: Clock
  /** Resolves when the new start offset is durable. */
  readonly advanceLogStart: (offset: number) => Promise<void>
  /** Called after the log was reset. */
  readonly onTruncated: () => void
}

export class ManifestRecovery implements LeaderRecovery, TieredRecovery {
  readonly completeness: Completeness
  readonly #partition: RecoveringPartition
  readonly #options: ManifestRecoveryOptions
  /** When the partition took its current role, or its leader began to recover because tiering was enabled. */
  #sinceMs = 0

  constructor(partition: RecoveringPartition, options: ManifestRecoveryOptions) {
    this.completeness = options.completeness
    this.#partition = partition
    this.#options = options
  }

  /** A broker without an object store has no manifest to take over. */
  get isActive(): boolean {
    const partition = this.#partition
    const isTiered = partition.rules.remote !== null
    return !this.completeness.isComplete && isTiered && partition.isLeader && partition.tiering.remote !== null
  }

  get isBrief(): boolean {
    return this.isActive && this.#options.clock.monotonicMs() - this.#sinceMs < BRIEF_MS_MAX
  }

  blocksRequest(): boolean {
    if (!this.isActive) return false
    this.#partition.tiering.remote!.recover()
    return true
  }

  /** Queues the takeover, if this leader is recovering. */
  takeOverSoon(): void {
    if (this.isActive) this.#partition.tiering.remote!.recoverSoon()
  }

  /** Called when the partition takes a role. */
  roleBegins(): void {
    this.#sinceMs = this.#options.clock.monotonicMs()
  }

  /** Called when the partition's configuration has changed. Enabling tiering may begin a recovery. */
  rulesChanged(before: TieredPartition['rules']): void {
    const { rules, isLeader } = this.#partition
    // A new folder has no records that this leader could lack.
    if (rules.tierId !== before.tierId && isLeader) this.completeness.set(true)
    if (before.remote !== null || !this.isActive) return
    this.#sinceMs = this.#options.clock.monotonicMs()
    this.takeOverSoon()
  }

  // The takeover calls the remaining methods: see `TieredRecovery`.

  begin(): void {
    this.completeness.set(false)
    this.#partition.waiters.changed()
  }

  async restartAfter(history: History): Promise<void> {
    await this.#partition.log.changes.truncateFullyAndStartAt(history.startOffset, history)
    this.#options.onTruncated()
  }

  /** A follower that reaches the high watermark then has all uploaded records. */
  async commitUploaded({ startOffset, endOffset }: Parameters<TieredRecovery['commitUploaded']>[0]): Promise<void> {
    this.#options.highWatermark.advance(endOffset)
    if (startOffset > this.#partition.logStartOffset) await this.#options.advanceLogStart(startOffset)
  }

  end(): void {
    this.completeness.set(true)
    this.#partition.leaderRole?.advance()
    this.#partition.waiters.wake()
  }
}
