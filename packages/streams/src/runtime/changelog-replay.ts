/**
 * Replays a changelog partition into the local state store: up to the end offset for a restore, and continuously for a
 * standby.
 */
import { nextTurn } from '@ottla/base/time'
import { listOffsets } from '@ottla/client'
import type { FetchedBatch } from '@ottla/client/consumer'
import type { StoreDefinition } from '../topology.ts'
import type { InstanceContext } from './context.ts'
import { WARM_LAG_MAX } from './group/assignor.ts'
import type { Layout } from './layout.ts'
import type { TaskMetrics } from './options.ts'
import type { PartitionReader, PartitionReaders } from './partition-readers.ts'
import type { LocalState } from './state/local-state.ts'
import type { StoreCopy } from './state/store-copy.ts'

const PROGRESS_INTERVAL_MS = 1_000
/** A replay yields to the event loop after this many records. */
const TURN_RECORDS_MAX = 10_000
/** A replay of more records than this stages them in sorted runs (state/copy-tables.ts). */
const LOADED_RECORDS_MIN = 500_000
/**
 * A shorter pause of a replay is never an interruption, so that a replay can finish even if delete.retention.ms is very
 * low.
 */
const INTERRUPTION_MS_MIN = 60_000

/** The resources that the tasks of an instance share. */
export interface TaskHost {
  readonly context: InstanceContext
  readonly layout: Layout
  readonly state: LocalState
  readonly inputs: PartitionReaders
  readonly changelogs: PartitionReaders
}

export class ChangelogReplay {
  readonly #host: TaskHost
  readonly #store: StoreDefinition
  readonly #partition: number
  #copy: StoreCopy | null = null
  #endOffset = -1
  #reportedMs = Number.NEGATIVE_INFINITY

  constructor(host: TaskHost, { store, partition }: { store: StoreDefinition; partition: number }) {
    this.#host = host
    this.#store = store
    this.#partition = partition
  }

  get isWarm(): boolean {
    return this.#copy !== null && !this.#copy.isStaged && this.#endOffset - this.#copy.nextOffset <= WARM_LAG_MAX
  }

  get progress(): TaskMetrics['partitions'][number] {
    const offset = this.#copy?.nextOffset ?? 0
    return { topic: this.#store.changelogTopic, partition: this.#partition, offset, endOffset: this.#endOffset }
  }

  /**
   * Reads until the position reaches the high watermark, because the last offset may not hold a record. Stopping at the
   * last stable offset would be incorrect:
   * 1. A zombie leaves a transaction open in the changelog.
   * 2. Its successor commits records after it, and crashes.
   * 3. A restore up to the last stable offset would miss these records, although their input offsets are committed.
   */
  async restore(signal: AbortSignal): Promise<StoreCopy> {
    const copy = await this.#open(signal)
    const isBehind = copy.nextOffset < this.#endOffset
    if (isBehind && !(await this.#read(copy, { signal, step: () => this.#restoreStep(copy) })))
      return await this.restore(signal)
    copy.completeAtMs = this.#nowMs
    await this.#finishLoading(copy)
    signal.throwIfAborted()
    if (isBehind) this.#report('restored')
    return copy
  }

  /** Rejects when the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    for (;;) {
      const copy = await this.#open(signal)
      const step = (reader: PartitionReader): boolean => {
        this.#endOffset = Math.max(this.#endOffset, reader.position.highWatermark)
        if (reader.isCaughtUp) copy.completeAtMs = this.#nowMs
        return true
      }
      await this.#read(copy, { signal, step })
    }
  }

  async #finishLoading(copy: StoreCopy): Promise<void> {
    copy.isLoading = false
    await this.#host.state.flush(this.#host.context.client.ports.timers, [copy])
  }

  get #nowMs(): number {
    return this.#host.context.client.ports.clock.wallMs()
  }

  async #open(signal: AbortSignal): Promise<StoreCopy> {
    const { context, state, layout } = this.#host
    const [{ name: store, changelogTopic: topic }, partition] = [this.#store, this.#partition]
    const queries = (['beginning', 'end'] as const).map((at) => ({ topic, partition, at }))
    const list = () => listOffsets(context.client, queries, { isolation: 'read_uncommitted', signal })
    const [start, end] = await context.retry(`list the offsets of "${topic}"`, list, { signal })
    signal.throwIfAborted()
    this.#endOffset = end!.offset
    const name = { store, partition, changelogId: layout.changelogs.get(store)!.id }
    const existing = state.find(name)
    const reason = existing === undefined ? null : this.#reasonToDiscard(existing, start!.offset)
    if (reason !== null) {
      const message = `Restoring state store "${store}" partition ${partition} from the beginning of its changelog, because ${reason}`
      context.emit({ type: 'copy-discarded', state: store, partition, level: 'info', message })
    }
    this.#copy = existing !== undefined && reason === null ? existing : state.create(name, this.#nowMs)
    this.#copy.nextOffset = Math.max(this.#copy.nextOffset, start!.offset)
    this.#copy.isLoading = this.#copy.isStaged || this.#endOffset - this.#copy.nextOffset > LOADED_RECORDS_MIN
    return this.#copy
  }

  #reasonToDiscard({ nextOffset, completeAtMs, isEmpty }: StoreCopy, startOffset: number): string | null {
    if (nextOffset === 0 && isEmpty) return null
    if (nextOffset < startOffset || nextOffset > this.#endOffset)
      return `its checkpointed offset ${nextOffset} is not in the changelog`
    // A lag of one offset is only the marker of the last transaction, so no record is missing.
    const mayLackRecords = this.#endOffset - nextOffset > 1
    const { tombstoneRetentionMs } = this.#host.layout.changelogs.get(this.#store.name)!
    const isOutdated = mayLackRecords && this.#nowMs - completeAtMs > tombstoneRetentionMs
    return isOutdated ? 'the local copy is older than delete.retention.ms, and may have missed tombstones' : null
  }

  /**
   * Applies batches for as long as `step` returns true. Returns false if the replay was interrupted for so long that
   * compaction may have removed tombstones. The copy must then be opened again.
   */
  async #read(
    copy: StoreCopy,
    { signal, step }: { signal: AbortSignal; step: (reader: PartitionReader) => boolean },
  ): Promise<boolean> {
    signal.throwIfAborted()
    const { changelogs, layout, state, context } = this.#host
    const topic = this.#store.changelogTopic
    const { topicId } = layout.topics.get(topic)!
    const reader = changelogs.open({ topic, topicId, partition: this.#partition, offset: copy.nextOffset })
    // The reader is closed immediately, because the next task for this partition may open it before this function
    // resumes.
    const close = (): void => reader.close()
    signal.addEventListener('abort', close)
    const pauseMsMax = Math.max(layout.changelogs.get(this.#store.name)!.tombstoneRetentionMs, INTERRUPTION_MS_MIN)
    let progressMs = this.#nowMs
    try {
      while (this.#nowMs - Math.max(progressMs, copy.completeAtMs) <= pauseMsMax) {
        let count = 0
        for (let batch = reader.next(); batch !== null; batch = count < TURN_RECORDS_MAX ? reader.next() : null) {
          count += applyBatch(copy, batch)
        }
        if (reader.nextOffset > copy.nextOffset) progressMs = this.#nowMs
        copy.nextOffset = reader.nextOffset
        context.counters.restoredRecords += count
        if (!step(reader)) return true
        if (copy.isLoading && this.#endOffset - copy.nextOffset <= WARM_LAG_MAX) await this.#finishLoading(copy)
        else if (count > 0 && state.isFull) await state.flush(context.client.ports.timers)
        signal.throwIfAborted()
        const isWaiting = reader.held === null && reader.nextOffset === copy.nextOffset
        await (isWaiting ? changelogs.changes.wait({ signal }) : nextTurn(context.client.ports.timers))
        signal.throwIfAborted()
      }
      return false
    } finally {
      signal.removeEventListener('abort', close)
      close()
    }
  }

  #restoreStep(copy: StoreCopy): boolean {
    if (copy.nextOffset >= this.#endOffset) return false
    const nowMs = this.#host.context.client.ports.clock.monotonicMs()
    if (nowMs - this.#reportedMs < PROGRESS_INTERVAL_MS) return true
    this.#reportedMs = nowMs
    this.#report('restoring')
    return true
  }

  #report(type: 'restoring' | 'restored'): void {
    const { partition, offset, endOffset } = this.progress
    const state = this.#store.name
    const verb = type === 'restoring' ? 'Restoring' : 'Restored'
    const message = `${verb} state store "${state}" partition ${partition}: offset ${offset} of ${endOffset}`
    this.#host.context.emit({ type, state, partition, offset, endOffset, level: 'info', message })
  }
}

/** Returns the number of records. */
function applyBatch(copy: StoreCopy, batch: FetchedBatch): number {
  const records = batch.records()
  // A compacted topic rejects records without a key.
  for (const { key, value } of records) copy.apply(key!.toString('latin1'), value)
  return records.length
}
