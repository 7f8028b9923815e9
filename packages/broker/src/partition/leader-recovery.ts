/**
 * The recovery of a tiered partition's leader. A leader whose log is not known to be complete (leader/completeness.ts) serves nobody until
 * it has taken over the manifest. This class tracks that state, and applies the outcome of the takeover to the partition.
 * remote/remote-log.ts runs the takeover itself.
 */
import type { Clock } from '@ottla/base/time'
import type { Log } from '@ottla/storage'
import type { Completeness } from './leader/completeness.ts'
import type { FetchWaiters } from './leader/fetch-waiters.ts'
import type { HighWatermark } from './leader/high-watermark.ts'
import type { History, RemoteRecords, TieredPartition, TieredRecovery } from './remote/remote-records.ts'

/** How long produce requests wait for a recovering leader before they are rejected. */
const BRIEF_MS_MAX = 6000

/** The part of `Partition` that the recovery needs. */
interface RecoveringPartition {
  readonly log: Log
  readonly rules: TieredPartition['rules']
  readonly isLeader: boolean
  readonly isTiered: boolean
  readonly logStartOffset: number
  readonly remote: RemoteRecords | null
  readonly leaderRole: { advance(): void } | null
  readonly waiters: FetchWaiters
}

interface LeaderRecoveryOptions {
  readonly completeness: Completeness
  readonly highWatermark: HighWatermark
  readonly clock: Clock
  /** Resolves when the new start offset is durable. */
  readonly advanceLogStart: (offset: number) => Promise<void>
  /** Called after the log was reset. */
  readonly onTruncated: () => void
}

export class LeaderRecovery implements TieredRecovery {
  readonly completeness: Completeness
  readonly #partition: RecoveringPartition
  readonly #options: LeaderRecoveryOptions
  /** When the partition took its current role, or its leader began to recover because tiering was enabled. */
  #sinceMs = 0

  constructor(partition: RecoveringPartition, options: LeaderRecoveryOptions) {
    this.completeness = options.completeness
    this.#partition = partition
    this.#options = options
  }

  /** Whether this broker is a leader that is recovering. A broker without an object store has no manifest to take over. */
  get isActive(): boolean {
    const partition = this.#partition
    return !this.completeness.isComplete && partition.isTiered && partition.isLeader && partition.remote !== null
  }

  /** Whether the recovery began only a few seconds ago, so that it is likely to end soon. */
  get isBrief(): boolean {
    return this.isActive && this.#options.clock.monotonicMs() - this.#sinceMs < BRIEF_MS_MAX
  }

  /** Whether requests must be rejected because this leader is recovering. If so, it attempts the takeover. */
  awaitsTakeover(): boolean {
    if (!this.isActive) return false
    this.#partition.remote!.recover()
    return true
  }

  /** Queues the takeover, if this leader is recovering. */
  takeOverSoon(): void {
    if (this.isActive) this.#partition.remote!.recoverSoon()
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
