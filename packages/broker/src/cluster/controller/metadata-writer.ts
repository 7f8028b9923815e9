/**
 * Commits the controller's changes to the metadata store, and waits until this broker's image shows them. Each commit
 * compares the revision at which the controller was elected, and each document that it replaces. So neither a deposed
 * controller nor a delayed write can undo a later change.
 *
 * After a conflict or an unknown outcome the image may be older than the store. `catchUp` must succeed before the next
 * change is planned.
 */

import type { WithProbes } from '@ottla/base/probes'
import type { Timers } from '@ottla/base/time'
import {
  type ChangeSet,
  CONTROLLER_KEY,
  type CommitOutcome,
  HISTORY_REVISIONS_MAX,
  type MetadataStore,
  type MetadataWatcher,
  StoreUnavailable,
} from '@ottla/metadata'
import { PartitionChangeCounters } from './partition-change-counters.ts'

export interface MetadataWriterOptions extends WithProbes {
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly timers: Timers
  /** Ends every wait: the broker stops. */
  readonly stopping: AbortSignal
}

const CATCH_UP_MS_MAX = 5_000

export class MetadataWriter {
  readonly changes = new PartitionChangeCounters()
  readonly #options: MetadataWriterOptions
  #isBehind = false
  /** The revision at which the store's history was last compacted. */
  #compactedAt = 0

  constructor(options: MetadataWriterOptions) {
    this.#options = options
  }

  /** Whether the store may hold changes, or may still get a delayed one, that the image does not show. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /** `epoch`: the controller's. When a committed change resolves, the image shows it. */
  async commit(set: ChangeSet, epoch: number): Promise<CommitOutcome> {
    const { store, watcher, stopping, probes } = this.#options
    const ifRevision = [{ key: CONTROLLER_KEY, revision: epoch }, ...set.ifRevision]
    const before = watcher.image
    probes?.reach('controller.committing')
    const answer = await store.commit({ ...set, ifRevision })
    const outcome: CommitOutcome = probes?.buggify('controller.commit-outcome-unknown') ? { type: 'unknown' } : answer
    if (outcome.type === 'committed') {
      probes?.reach('controller.committed')
      await watcher.reached(outcome.revision, { signal: stopping })
      this.changes.count(before, watcher.image)
      await this.#compactBehind(outcome.revision)
    } else this.#isBehind = true
    return outcome
  }

  /** Resolves when the image shows everything that the store held at the call. Rejects with StoreUnavailable. */
  async catchUp(signal = this.#options.stopping): Promise<void> {
    const { store, watcher } = this.#options
    const { revision } = await store.read(CONTROLLER_KEY, { signal })
    await watcher.reached(revision, { signal })
    this.#isBehind = false
  }

  /**
   * False if the image did not catch up within CATCH_UP_MS_MAX: the store does not answer, or its watch does not deliver
   * what it holds (an etcd that is full while other programs write to it).
   */
  async catchUpInTime(): Promise<boolean> {
    const { timers, stopping } = this.#options
    const late = new AbortController()
    const timer = timers.after(CATCH_UP_MS_MAX, () => late.abort())
    try {
      await this.catchUp(AbortSignal.any([stopping, late.signal]))
      return true
    } catch (error) {
      if (late.signal.aborted || error instanceof StoreUnavailable) return false
      throw error
    } finally {
      timer.cancel()
    }
  }

  /**
   * Keeps at least as much history as the embedded stores do, and at most twice as much. A broker that is further behind
   * reads all documents again.
   */
  async #compactBehind(revision: number): Promise<void> {
    if (revision - this.#compactedAt < HISTORY_REVISIONS_MAX) return
    this.#compactedAt = revision
    await this.#options.store.compact(revision - HISTORY_REVISIONS_MAX)
  }
}
