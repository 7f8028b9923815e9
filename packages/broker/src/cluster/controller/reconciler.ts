/**
 * Reconciles registrations and partitions with the brokers' sessions and the settings during one controller term:
 * fences brokers whose session has ended, unfences brokers that are ready, and elects leaders. `liveness-plans.ts`
 * decides what to change; this file decides when, and commits it.
 */
import { aborted } from '@ottla/base'
import { type MetadataImage, type MetadataWatcher, STORE_RETRY_BACKOFF_MS } from '@ottla/metadata'
import { hasImpairedDisks } from './demotions.ts'
import { ElectionScheduler, type ElectionSchedulerOptions } from './election-scheduler.ts'
import { dueElections, type ElectionOutlook, electionOutlooks } from './leader-election-plans.ts'
import type { LeaderTransfers } from './leader-transfers.ts'
import { LinkCuts } from './link-cuts.ts'
import { type LivenessOptions, needsReconciling, planLiveness } from './liveness-plans.ts'
import type { MetadataWriter } from './metadata-writer.ts'
import { pack } from './plan.ts'

export interface ReconcilerOptions extends ElectionSchedulerOptions {
  /** The controller epoch of the term. */
  readonly epoch: number
  readonly writer: MetadataWriter
  readonly watcher: MetadataWatcher
  readonly transfers: Pick<LeaderTransfers, 'prepare'>
  /** Aborted when the broker stops. */
  readonly stopping: AbortSignal
  /** Runs an operation after all earlier operations have completed. */
  readonly serialized: <Result>(operation: () => Promise<Result>) => Promise<Result>
}

/**
 * The maximum number of commits with an unknown outcome in one reconciliation round. The round then yields to other
 * operations.
 */
const UNKNOWN_MAX = 2

export class Reconciler {
  readonly #options: ReconcilerOptions
  /**
   * Whether a session timeout has passed since the election. From then on, a broker that has not had a session key is
   * considered dead.
   */
  #isGraceOver = false
  /**
   * The latest image that required no reconciliation, or null if the next reconciliation must run regardless of the
   * image.
   */
  #reconciled: MetadataImage | null = null
  readonly #elections: ElectionScheduler

  constructor(options: ReconcilerOptions) {
    this.#options = options
    this.#elections = new ElectionScheduler(() => dueElections(options.watcher.image, this.#liveness), options)
  }

  get epoch(): number {
    return this.#options.epoch
  }

  /** Whether a reconciliation may be needed. */
  get isDue(): boolean {
    const { image } = this.#options.watcher
    if (this.#reconciled === null || needsReconciling(this.#reconciled, image, this.#options.config())) return true
    // Use this image as the baseline of the next comparison, because only consecutive images can be compared quickly.
    this.#reconciled = image
    return false
  }

  get isOver(): boolean {
    return this.#options.ended.aborted
  }

  electionOutlooks(): ElectionOutlook[] {
    return electionOutlooks(this.#options.watcher.image, this.#liveness, (due) => this.#elections.leftMs(due))
  }

  /** Reconciles after each change of sessions, registrations or settings, until the term ends. */
  async run(): Promise<void> {
    const { timers, config, ended } = this.#options
    const sessionMs = config().int('broker.session.timeout.ms')
    const grace = timers.after(sessionMs, () => void this.#orFail(this.#endGrace()))
    const looping = this.#orFail(this.#reconcileLoop())
    await aborted(ended)
    grace.cancel()
    await looping
    await this.#elections[Symbol.asyncDispose]()
  }

  /**
   * Commits the changes of `planLiveness` step by step, until it returns no more changes. Called from the operation
   * queue. Returns false if the store is unavailable or rejects writes, as etcd does when it is full.
   */
  async reconcile(): Promise<boolean> {
    const { writer, watcher, epoch, transfers, timers } = this.#options
    let isPrepared = false
    for (let unknown = 0; unknown < UNKNOWN_MAX;) {
      if (this.isOver) return true
      if (writer.isStale && !(await writer.catchUpInTime())) return false
      if (this.isOver) return true
      const { image } = watcher
      // Planning may take several turns. The image is immutable, and the commits are conditional on its revisions.
      const sets = await timers.scheduler.finish('replication', planLiveness(image, this.#liveness))
      if (sets.length === 0) {
        this.#reconciled = image
        return true
      }
      // After the wait for the leaders of planned changes, the plan is computed again.
      const isPlanned: boolean = !isPrepared && mayHavePlannedChanges(image)
      const preparing: Promise<unknown> | null = isPlanned ? transfers.prepare(image, sets) : null
      isPrepared = preparing !== null
      if (isPrepared) {
        await preparing
        continue
      }
      for (const { set } of pack([sets])) {
        const outcome = await writer.commit(set, epoch)
        if (outcome.type === 'unknown') unknown += 1
        if (outcome.type !== 'committed') break
      }
    }
    return false
  }

  async #reconcileLoop(): Promise<void> {
    const { watcher, ended, config } = this.#options
    while (!this.isOver) {
      let before = watcher.image
      await this.#reconcileWithRetry()
      const changed = watcher.until((image) => {
        const isNeeded = needsReconciling(before, image, config())
        before = image
        return isNeeded
      })
      // The wait ends when the watcher closes, as it does at the end of the term.
      await Promise.race([changed.catch(() => undefined), aborted(ended)])
      if (watcher.isClosed) return
    }
  }

  /** Retries the reconciliation after a failure. Other operations may run between two attempts. */
  async #reconcileWithRetry(): Promise<void> {
    const { timers, serialized, stopping } = this.#options
    while (!(await serialized(() => this.reconcile()))) await timers.sleep(STORE_RETRY_BACKOFF_MS, { signal: stopping })
    this.#elections.schedule()
  }

  get #liveness(): LivenessOptions {
    const { config, watcher } = this.#options
    return { config: config(), isGraceOver: this.#isGraceOver, seenSessions: new Map(watcher.seenSessions) }
  }

  async #endGrace(): Promise<void> {
    this.#isGraceOver = true
    this.#reconciled = null
    await this.#reconcileWithRetry()
  }

  async #orFail(work: Promise<void>): Promise<void> {
    await work.catch(this.#options.onFailure)
  }
}

/** Whether a working leader may have to give way, because it stops, has an impaired disk, or is isolated. */
function mayHavePlannedChanges(image: MetadataImage): boolean {
  if (image.sessions.values().some(({ stopping }) => stopping) || hasImpairedDisks(image)) return true
  return (LinkCuts.of(image)?.isolated.size ?? 0) > 0
}
