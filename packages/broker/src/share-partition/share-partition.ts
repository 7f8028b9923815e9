/**
 * The state of one topic partition for one share group, on the partition leader. Loads and stores the record states
 * (the rules are in in-flight-records.ts), expires locks, and wakes waiting fetches.
 *
 * Only one write is in flight at a time. Acknowledgements that arrive meanwhile go into the next write, and their
 * responses wait for that write.
 *
 * The share partition is closed when this broker loses leadership, when the log fails, or when a write is rejected
 * because the state belongs to another leader or was reinitialized. The next fetch then creates a new instance, which
 * reloads the state. Acquired records become available again in that instance.
 */
import { deferred, type OffsetRange } from '@ottla/base'
import type { Timer, Timers } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { PartitionListener } from '../partition/leader/partition-requests.ts'
import type { Partition } from '../partition/partition.ts'
import type { Reader } from '../partition/partition-reads.ts'
import { ACK_TYPES, type AcknowledgedBatch } from './acknowledged-batches.ts'
import { BoundReports } from './bound-reports.ts'
import { clientError, errorOf, FINAL_ERRORS } from './coordinator-errors.ts'
import { DeadLetterWrites } from './dead-letter-writes.ts'
import type { DeadLetters } from './dead-letters.ts'
import type { BatchesRead, RecordCounts } from './delivery-types.ts'
import { encodeDueIndex, RANGE_OFFSETS_MIN } from './due-index.ts'
import type { BatchScan, DueTimes } from './due-times.ts'
import { mayKeepDelivering, wasReset } from './fencing.ts'
import { FetchQueue } from './fetch-queue.ts'
import type { InFlightRecords, SharedLimits } from './in-flight-records.ts'
import type { AcquiredRange, Acquisition } from './record-acquirer.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartitionId } from './share-persister.ts'
import { readStoredState, type StoredStateOptions } from './stored-state.ts'

/** An event of the group `name`, for clients/event-history.ts. */
export interface ShareEvent {
  readonly cause: EventCause
  readonly name: string
  readonly partitions: readonly { topic: string; partition: number; fromOffset: number | undefined }[]
  readonly error?: ErrorName
  readonly timeoutMs?: number
}

export interface SharePartitionOptions extends StoredStateOptions {
  /** `share.delivery.delay.ms` of the topic. */
  readonly delayMs: () => number
  readonly dueTimes: DueTimes
  readonly counters: ShareCounters
  readonly deadLetters: Pick<DeadLetters, 'write'>
  readonly timers: Timers
  readonly onEvent: (event: ShareEvent) => void
  /** Settles when the previous instance of this share partition has completed its last write. */
  readonly after: Promise<unknown>
  /** Called once, when the share partition is closed. From then on, every request fails with `error`. */
  readonly onEnded: (ended: SharePartition) => void
}

/** The offset range that a fetch reads from the log. */
export interface ShareRead {
  readonly offset: number
  /** The exclusive end of the range. Records from this offset on are not due yet. */
  readonly maxOffset: number
}

/**
 * The maximum interval between checks of due times. Due times use the wall clock, so a clock adjustment is detected
 * within this time.
 */
const CLOCK_CHECK_MS = 60_000
/**
 * The minimum interval between writes of a changed delayed-record index. For a large index, the interval is 1 ms per 20
 * bytes of the previous write, if that is longer.
 */
const INDEX_INTERVAL_MS = 1_000
const INDEX_BYTES_PER_MS = 20
const WRITE_RETRY_MS = 1_000
/** The interval between reads of a corrupt batch, which may have been mended. */
const CORRUPT_RETRY_MS = 30_000

export class SharePartition implements PartitionListener {
  readonly id: SharePartitionId
  readonly partition: Partition
  /**
   * Resolves when the state is loaded and its start offset is stored, or when loading has failed and `error` is set.
   */
  readonly loaded: Promise<void>
  readonly #options: SharePartitionOptions
  /** The in-flight records, or null until the state is loaded. */
  #records: InFlightRecords | null = null
  #stateEpoch = -1
  #leaderEpoch: number
  #error: ErrorName | null = null
  /**
   * The write in flight, or the last write. At first it is that of the previous instance, which may outlast this one.
   */
  lastWrite: Promise<unknown>
  #isWriting = false
  #isWriteScheduled = false
  #isLeaving = false
  /** The monotonic time in ms at which a failed write is retried, unless another change triggers a write earlier. */
  #retryMs = Infinity
  #isBeingCompared = false
  /** Callbacks of the acknowledgements and other callers that wait for the next write. */
  #ackCallbacks: ((error: ErrorName | null) => void)[] = []
  #readSinceMs = 0
  /** When the previous read ended. Null before the first read. */
  #readEndMs: number | null = null
  #expiry: { readonly atMs: number; readonly timer: Timer } | null = null
  /** The delivery delay with which the due times were computed. */
  #delayMs: number
  /**
   * The version of the last written delayed-record index, the earliest monotonic time for the next write, and whether
   * records in flight hid the due times of their neighbors.
   */
  #savedIndex = { version: -1, nextMs: 0, hadInFlight: false }
  readonly #fetchQueue: FetchQueue
  readonly #letters: DeadLetterWrites
  readonly #bounds: BoundReports

  constructor(options: SharePartitionOptions) {
    this.id = options.id
    this.partition = options.partition
    this.#options = options
    this.lastWrite = options.after
    this.#leaderEpoch = options.partition.leaderEpoch
    this.#delayMs = options.delayMs()
    this.#fetchQueue = new FetchQueue({ hasRecords: () => this.#hasRecords })
    this.#bounds = new BoundReports({ ...options, logger: options.logger.child(this.#logFields) })
    this.#letters = new DeadLetterWrites({
      ...options,
      source: this,
      pending: () => this.#records?.deadRanges(options.settings()) ?? [],
      onEnded: (stored) => {
        this.#records!.archive(stored)
        this.#changed()
        this.#fetchQueue.more()
        if (this.#isLeaving) this.leave()
      },
    })
    this.partition.waiters.add(this)
    this.loaded = this.#load()
  }

  /** The error that is returned for every request once the share partition is closed. */
  get error(): ErrorName | null {
    return this.#error
  }

  get counts(): RecordCounts {
    return this.#records?.counts ?? { locked: 0, waiting: 0, delayed: 0 }
  }

  /**
   * The number of records that were rejected, reached the delivery limit, or were deleted before they were
   * acknowledged, since the state was loaded.
   */
  get givenUpCount(): number {
    return this.#records?.archivedCount ?? 0
  }

  /** The number of spans of consecutive records in flight. */
  get spansInFlight(): number {
    return this.#records?.spansInFlight ?? 0
  }

  usedOf(limit: keyof SharedLimits): number {
    return this.#records?.usedOf(limit) ?? 0
  }

  get reader(): Reader {
    return this.#options.settings().isReadCommitted ? 'committed consumer' : 'consumer'
  }

  async #load(): Promise<void> {
    const { clock, counters, probes } = this.#options
    const beganMs = clock.monotonicMs()
    await this.#options.after
    // Do not load while the log's start or end is unknown. The state would be reconciled with a log that lacks the
    // records in the object store.
    if (this.partition.storage.isStartUnknown || this.partition.recovery.blocksRequest())
      return this.#end('NOT_LEADER_OR_FOLLOWER')
    probes?.reach('share.load-begun')
    const read = await readStoredState(this.#options, { leaderEpoch: this.#leaderEpoch, delayMs: this.#delayMs }).catch(
      errorOf,
    )
    if (this.#error !== null) return
    if (typeof read === 'string') return this.#end(clientError(read))
    const { records: loaded, stateEpoch } = read
    this.#stateEpoch = stateEpoch
    // Store the start offset first. Otherwise the next leader would choose a different start offset, and the records in
    // between would be lost.
    const error = loaded.isUnsaved ? await this.#write(loaded) : null
    if (this.#error !== null) return
    if (error !== null) return this.#end(clientError(error))
    this.#records = loaded
    probes?.reach('share.state-loaded')
    counters.loadMs.record(clock.monotonicMs() - beganMs)
    if (this.#isLeaving) return this.close()
    this.wake()
    this.#changed()
  }

  /** Called when the partition has more records, or when leadership moves to another broker. */
  wake(): void {
    this.changed()
    this.#fetchQueue.more()
  }

  changed(): void {
    const { leaderEpoch, logStartOffset } = this.partition
    if (!mayKeepDelivering(this.partition, this.#leaderEpoch)) return this.#end('NOT_LEADER_OR_FOLLOWER')
    this.#leaderEpoch = leaderEpoch
    if (this.#records === null || logStartOffset <= this.#records.startOffset) return
    const { probes, settings, counters, logger } = this.#options
    probes?.reach('share.log-start-passed')
    const records = this.#records.logStartsAt(logStartOffset, settings())
    counters.deletedUnfinished += records
    if (records > 0) {
      probes?.reach('share.deletion-reported')
      logger.warn(
        'Records were deleted before a share group finished processing them. Unless they were deleted intentionally with DeleteRecords, increase retention.ms and retention.bytes so that the topic retains records for the longest delivery delay and can hold the largest backlog',
        { event: 'share-partition.unfinished-records-deleted', ...this.#logFields, records, logStartOffset },
      )
    }
    this.#changed()
  }

  get #logFields() {
    return { group: this.id.groupId, topic: this.partition.topicName, partition: this.partition.index }
  }

  /** Calls `wake` when the fetch is the next to check for records. */
  listen(wake: () => void): void {
    // Retry the write if an earlier write failed to store some state.
    this.#changed()
    this.#fetchQueue.add(wake)
  }

  unlisten(wake: () => void): void {
    this.#fetchQueue.remove(wake)
  }

  /**
   * Returns the range in which a consumer may be able to acquire records now, or null if there is none or another fetch
   * is reading the log. The caller reads and scans that range, calls `acquire`, and must always call `endRead`.
   */
  beginRead(wake: () => void): ShareRead | null {
    this.#expire()
    if (!this.#fetchQueue.begin(wake)) return null
    this.#readSinceMs = this.#options.clock.monotonicMs()
    const nowMs = this.#options.clock.wallMs()
    const logEnd = this.partition.reads.readableEnd(this.reader)
    const offset = this.#records!.chooseReadOffset(nowMs, { rules: this.#options.settings(), logEnd })
    return { offset, maxOffset: this.#records!.readEnd(offset, nowMs) }
  }

  /** Returns a scanner that finds which of the fetched records are due at this wall-clock time. */
  dueScanner(nowMs: number, recordsMax: number): BatchScan {
    const rules = { nowMs, delayMs: this.#delayMs, rangeOffsetsMax: RANGE_OFFSETS_MIN }
    return this.#options.dueTimes.dueScanner(rules, { recordsMax, decoder: this.partition.log.decoder })
  }

  endRead(): void {
    const { counters, clock } = this.#options
    const nowMs = clock.monotonicMs()
    counters.readMs.record(nowMs - this.#readSinceMs)
    if (this.#readEndMs !== null && nowMs > this.#readEndMs) {
      counters.readShare.record((nowMs - this.#readSinceMs) / (nowMs - this.#readEndMs))
    }
    this.#readEndMs = nowMs
    this.#fetchQueue.end()
  }

  /** Whether a consumer can acquire records now. */
  get #hasRecords(): boolean {
    const records = this.#records
    if (this.#error !== null || records === null) return false
    const nowMs = this.#options.clock.wallMs()
    const rules = this.#options.settings()
    return (
      records.mayAcquire(rules, nowMs) &&
      records.nextOffset(nowMs, rules) < this.partition.reads.readableEnd(this.reader)
    )
  }

  acquire(read: BatchesRead, wanted: Omit<Acquisition, 'lockEndMs'>): readonly AcquiredRange[] {
    // Apply the current log start offset first, so that deleted records are not mistaken for a gap left by compaction.
    this.changed()
    if (this.#error !== null) return []
    const settings = this.#options.settings()
    const lockEndMs = this.#options.clock.monotonicMs() + settings.lockMs
    const acquired = this.#records!.acquire(read, { ...wanted, lockEndMs }, settings)
    for (const { first, last, deliveryCount } of acquired) {
      this.#options.counters.rangeRecords.record(last - first + 1)
      if (settings.repeatsLast === true && deliveryCount >= settings.deliveriesMax)
        this.#report({ cause: 'record-repeated' }, first)
    }
    if (acquired.length > 0) this.#options.probes?.reach('share.records-acquired')
    this.#changed()
    return acquired
  }

  /** Called instead of `acquire` if the read began with corrupt records. Delays them, so that later ones are delivered. */
  postponeCorrupt(range: OffsetRange): void {
    const nowMs = this.#options.clock.wallMs()
    const delayed = [{ ...range, dueMs: nowMs + CORRUPT_RETRY_MS }]
    const nothing = { memberId: '', recordsMax: 0, rangeRecordsMax: 0, isExact: true }
    this.acquire({ from: range.first, batches: [{ ...range, hasRecords: true, delayed }], nowMs }, nothing)
    this.#fetchQueue.more()
  }

  /** Resolves when the acknowledgements are stored. After an error, the consumer still holds the records. */
  acknowledge(memberId: string, batches: readonly AcknowledgedBatch[]): Promise<ErrorName | null> | ErrorName | null {
    if (this.#error !== null) return this.#error
    if (this.#records === null) return 'INVALID_RECORD_STATE'
    const rules = this.#options.settings()
    const isRenewal = batches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(ACK_TYPES.renew))
    if (isRenewal && !rules.mayRenew) return 'INVALID_RECORD_STATE'
    const lockEndMs = this.#options.clock.monotonicMs() + rules.lockMs
    const result = this.#records.acknowledge(memberId, batches, { lockEndMs, rules })
    if (result !== 'done' && result !== 'to be stored') {
      this.#options.probes?.reach('share.ack-rejected')
      this.#report({ cause: 'acknowledgement-rejected', error: result }, batches[0]?.firstOffset)
      return result
    }
    if (isRenewal) this.#options.probes?.reach('share.lock-renewed')
    for (const batch of batches) this.#options.counters.count(batch)
    if (batches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(ACK_TYPES.unprocessed))) {
      this.#options.probes?.reach('share.records-returned')
      this.#fetchQueue.more()
    }
    return result === 'done' ? null : this.store()
  }

  /** Resolves when the coordinator has stored the current state, even if it is unchanged. The state must be loaded. */
  store(): Promise<ErrorName | null> {
    if (this.#error !== null) return Promise.resolve(this.#error)
    const { promise, resolve } = deferred<ErrorName | null>()
    this.#ackCallbacks.push(resolve)
    this.#changed()
    return promise
  }

  /** The first unfinished offset, or −1 if the state is not loaded. It may not be stored yet. */
  get startOffset(): number {
    return this.#records?.startOffset ?? -1
  }

  get delayMs(): number {
    return this.#delayMs
  }

  /** See `InFlightRecords.isMostlyFinished`. */
  isMostlyFinished(endOffset: number): boolean {
    return this.#records?.isMostlyFinished(endOffset) === true
  }

  /** See `InFlightRecords.lockDelayed`. The state must be loaded. */
  lockDelayed(limits: { readonly endOffset: number; readonly recordsMax: number }): readonly OffsetRange[] {
    this.#expire()
    return this.#records!.lockDelayed(this.#options.clock.wallMs(), limits)
  }

  /** Finishes records of `lockDelayed` whose copies are committed. */
  archiveMoved(offsets: readonly number[]): void {
    this.#records!.archive(offsets.map((offset) => ({ first: offset, last: offset, deliveryCount: 0 })))
  }

  unlockDelayed(): void {
    this.#records!.unlockDelayed()
    this.#changed()
    this.#fetchQueue.more()
  }

  hasRecordsOf(memberId: string): boolean {
    return this.#records?.spans.some((span) => span.memberId === memberId) === true
  }

  /** See `InFlightRecords.keepOnly`. */
  keepOnly(memberId: string, held: ReadonlyMap<number, number>): number[] {
    this.#expire()
    const kept = this.#records?.keepOnly(memberId, held) ?? []
    if (kept.length > 0) this.#options.probes?.reach('share.locks-kept')
    this.#fetchQueue.more()
    return kept
  }

  /** Immediately releases the records of a consumer that has left. */
  release(memberId: string): void {
    this.#records?.release(memberId, this.#options.settings())
    this.#changed()
    this.#fetchQueue.more()
  }

  /**
   * Compares this instance with the stored state when a consumer joins. While the group was empty, an operator may have
   * reset its offsets or deleted the group. If a former member's connection is still open, for example after a power
   * failure, this instance is still alive and would otherwise miss that change.
   */
  async compareWithStored(): Promise<void> {
    if (this.#records === null || this.#isBeingCompared) return
    this.#isBeingCompared = true
    const stored = await this.#options.persister.summary(this.id).catch(errorOf)
    this.#isBeingCompared = false
    if (typeof stored === 'string') return
    if (wasReset(stored, this.#stateEpoch)) this.#end('NOT_LEADER_OR_FOLLOWER')
  }

  /**
   * Called when the group's last consumer leaves this broker. The instance is closed once its state is stored, unless
   * `cancelLeave` is called first.
   */
  leave(): void {
    this.#isLeaving = true
    if (this.#isWriting || this.#letters.isWriting) return
    if (this.#isUnsaved) this.#changed()
    else this.close()
  }

  cancelLeave(): void {
    this.#isLeaving = false
  }

  close(): void {
    this.#end('NOT_LEADER_OR_FOLLOWER')
  }

  #report(event: Omit<ShareEvent, 'name' | 'partitions'>, fromOffset?: number): void {
    const { topicName: topic, index: partition } = this.partition
    this.#options.onEvent({ ...event, name: this.id.groupId, partitions: [{ topic, partition, fromOffset }] })
  }

  #reportDropped(): void {
    for (const { first, last } of this.#records?.dropped.splice(0) ?? [])
      for (let offset = first; offset <= last; offset++) this.#report({ cause: 'record-dropped' }, offset)
  }

  #changed(): void {
    if (this.#error !== null) return
    this.#reportDropped()
    this.#letters.check()
    if (this.#records !== null) this.#bounds.check(this.#records, this.#options.settings())
    if (!this.#isWriteScheduled && !this.#isWriting && this.#isUnsaved) this.#storeSoon()
    this.#setExpiry()
  }

  #storeSoon(): void {
    this.#isWriteScheduled = true
    // Defer the write, so that all acknowledgements of this event loop iteration are stored together.
    this.#options.timers.soon(() => {
      this.#isWriteScheduled = false
      if (this.#error === null) void this.#store(this.#records!)
    })
  }

  get #isUnsaved(): boolean {
    if (this.#ackCallbacks.length > 0) return true
    return this.#records?.isUnsaved === true || this.#indexWriteMs <= this.#options.clock.monotonicMs()
  }

  /** When the index of delayed records has to be stored, in monotonic ms. Infinity if it has not changed. */
  get #indexWriteMs(): number {
    const version = this.#records?.indexVersion ?? null
    // Without a consumer, nothing reads the due times again, and retention needs them.
    const isImproved = this.#isLeaving && this.#savedIndex.hadInFlight && this.spansInFlight === 0
    if (version === null || (version === this.#savedIndex.version && !isImproved)) return Infinity
    return this.#isLeaving ? 0 : this.#savedIndex.nextMs
  }

  /**
   * Returns the encoded delayed-record index if it is due to be stored, and otherwise null. If the write fails, the
   * previously stored index, which is still correct, remains until the index changes again.
   */
  #takeIndex(records: InFlightRecords): Buffer | null {
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#indexWriteMs > nowMs) return null
    const bytes = encodeDueIndex({ ...records.indexSnapshot(), leaderEpoch: this.#leaderEpoch, delayMs: this.#delayMs })
    const nextMs = nowMs + Math.max(INDEX_INTERVAL_MS, bytes.length / INDEX_BYTES_PER_MS)
    this.#savedIndex = { version: records.indexVersion!, nextMs, hadInFlight: records.spansInFlight > 0 }
    return bytes
  }

  async #store(records: InFlightRecords): Promise<void> {
    const callbacks = this.#ackCallbacks
    this.#ackCallbacks = []
    const error = await this.#write(records)
    for (const callback of callbacks) callback(error && clientError(error))
    if (error !== null && FINAL_ERRORS.has(error)) return this.#end(clientError(error))
    if (error === null || this.#ackCallbacks.length > 0) this.#changed()
    else this.#retryMs = this.#options.clock.monotonicMs() + WRITE_RETRY_MS
    const isDone = error !== null || (!this.#isUnsaved && !this.#letters.isWriting)
    if (this.#isLeaving && isDone && this.#ackCallbacks.length === 0) return this.close()
    this.#setExpiry()
    this.#fetchQueue.more()
  }

  async #write(records: InFlightRecords): Promise<ErrorName | null> {
    const { persister, clock, settings, probes } = this.#options
    probes?.reach('share.write-begun')
    this.#isWriting = true
    this.#retryMs = Infinity
    const epochs = { stateEpoch: this.#stateEpoch, leaderEpoch: this.#leaderEpoch }
    const changes = { ...epochs, ...records.beginWrite(), dueIndex: this.#takeIndex(records) }
    const write = persister.write(this.id, changes).then(() => null, errorOf)
    this.lastWrite = write
    const error = await write
    if (error === null) probes?.reach('share.write-stored')
    // A deleted topic has no state to store.
    else if (error !== 'UNKNOWN_TOPIC_OR_PARTITION') probes?.reach('share.write-failed')
    this.#isWriting = false
    records.endWrite(error === null, clock.monotonicMs(), settings())
    this.#reportDropped()
    return error
  }

  /**
   * Sets a single timer for the earliest time at which a lock may expire, a record may be due, or state has to be
   * stored.
   */
  #setExpiry(): void {
    const atMs = this.#error === null ? this.#nextChangeMs : Infinity
    if (this.#expiry !== null && this.#expiry.atMs <= atMs) return
    this.#expiry?.timer.cancel()
    this.#expiry = null
    if (atMs === Infinity) return
    const timer = this.#options.timers.after(atMs - this.#options.clock.monotonicMs(), () => {
      this.#expiry = null
      this.#retryMs = Infinity
      this.#expire()
      this.#changed()
      this.#fetchQueue.more()
    })
    this.#expiry = { atMs, timer }
  }

  get #nextChangeMs(): number {
    const records = this.#records
    if (records === null) return Infinity
    const { clock } = this.#options
    const wallMs = clock.wallMs()
    const dueInMs = records.nextDueMs(wallMs) - wallMs
    return Math.min(
      records.expiryMs,
      this.#retryMs,
      // Ignore the delayed-record index while a write is pending, because the timer is set again when that write ends.
      this.#isWriting || this.#isWriteScheduled ? Infinity : this.#indexWriteMs,
      dueInMs === Infinity ? Infinity : clock.monotonicMs() + Math.min(dueInMs, CLOCK_CHECK_MS),
    )
  }

  #expire(): void {
    const delayMs = this.#options.delayMs()
    if (delayMs !== this.#delayMs) {
      this.#delayMs = delayMs
      this.#records?.forgetDueTimes()
    }
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#records === null || this.#records.expiryMs > nowMs) return
    const settings = this.#options.settings()
    const expired = this.#records.expire(nowMs, settings)
    if (expired > 0) this.#report({ cause: 'locks-expired', timeoutMs: settings.lockMs })
    if (expired > 0) this.#options.probes?.reach('share.lock-expired')
    this.#options.counters.lockTimeouts += expired
    this.#changed()
  }

  #end(error: ErrorName): void {
    if (this.#error !== null) return
    this.#error = error
    this.partition.waiters.remove(this)
    this.#letters.stop()
    this.#expiry?.timer.cancel()
    for (const callback of this.#ackCallbacks) callback(error)
    this.#ackCallbacks = []
    this.#options.onEnded(this)
    this.#fetchQueue.endAll()
  }
}
