/**
 * A partition of a topic as one share group sees it, on the leader of the partition. Loads and stores the state of its records
 * (in-flight-records.ts has the rules), ends locks, and tells the fetches that wait.
 *
 * There is one write at a time. Acknowledgements that come meanwhile go into the next one. Their answers wait for it.
 *
 * It ends when this broker does not lead the partition any more, when the log has failed, or when a write was refused because the state
 * belongs to another leader or was initialized again. The next fetch then makes a new one, which loads the state again. Records that
 * consumers have are available again there.
 */
import { deferred } from '@ottla/base/deferred.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import type { Timer, Timers } from '@ottla/base/time/timers.ts'
import { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import type { PartitionListener } from '../partition/leader/partition-requests.ts'
import type { Partition, Reader } from '../partition/partition.ts'
import type { WithProbes } from '../probes/probes.ts'
import { ACK_TYPES, type AcknowledgedBatch } from './acknowledged-batches.ts'
import type { DeadLetters } from './dead-letters.ts'
import type { DueTimes, Look } from './due-times.ts'
import { FetchTurns } from './fetch-turns.ts'
import { type BatchesRead, InFlightRecords, type RecordCounts } from './in-flight-records.ts'
import { initialOffset } from './initial-offset.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartitionId, SharePersister } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'
import type { AcquiredRange, Acquisition } from './taking.ts'

export interface SharePartitionOptions extends WithProbes {
  readonly id: SharePartitionId
  readonly partition: Partition
  readonly persister: SharePersister
  readonly settings: () => ShareSettings
  /** `share.delivery.delay.ms` of the topic. */
  readonly delayMs: () => number
  readonly dueTimes: DueTimes
  readonly counters: ShareCounters
  readonly deadLetters: Pick<DeadLetters, 'write'>
  readonly clock: Clock
  readonly timers: Timers
  /** Settles when the share partition before this one has ended its last write. */
  readonly after: Promise<unknown>
  /** Called once. From now on every request gets the error. */
  readonly onEnded: (ended: SharePartition) => void
}

/** Where a fetch reads the log. */
export interface ShareRead {
  readonly offset: number
  /** From here on nothing is due yet. */
  readonly maxOffset: number
}

/** Delayed records are due by the wall clock. If somebody sets it, that is noticed after this time. */
const CLOCK_CHECK_MS = 60_000

/** Errors of a write after which the state in memory is worth nothing. */
const FINAL_ERRORS: ReadonlySet<ErrorName> = new Set([
  'FENCED_LEADER_EPOCH',
  'FENCED_STATE_EPOCH',
  'GROUP_ID_NOT_FOUND',
  // An operator has deleted the state.
  'INVALID_REQUEST',
  'UNKNOWN_TOPIC_OR_PARTITION',
])

function errorOf(error: unknown): ErrorName {
  if (error instanceof ProtocolError) return error.error
  throw error
}

/** What clients hear of an error of the share coordinator. As in Kafka. */
function toldError(error: ErrorName): ErrorName {
  switch (error) {
    case 'NOT_COORDINATOR':
    case 'COORDINATOR_NOT_AVAILABLE':
    case 'COORDINATOR_LOAD_IN_PROGRESS':
      return 'COORDINATOR_NOT_AVAILABLE'
    case 'FENCED_LEADER_EPOCH':
    case 'FENCED_STATE_EPOCH':
      return 'NOT_LEADER_OR_FOLLOWER'
    case 'GROUP_ID_NOT_FOUND':
    case 'KAFKA_STORAGE_ERROR':
    case 'UNKNOWN_TOPIC_OR_PARTITION':
      return error
    default:
      return 'UNKNOWN_SERVER_ERROR'
  }
}

export class SharePartition implements PartitionListener {
  readonly id: SharePartitionId
  readonly partition: Partition
  readonly #options: SharePartitionOptions
  /** Null until the state is loaded. */
  #records: InFlightRecords | null = null
  #stateEpoch = -1
  #leaderEpoch: number
  #error: ErrorName | null = null
  /** Records that were rejected, or delivered too often, since this was made. */
  givenUpCount = 0
  /** The write under way, or the last one. */
  lastWrite: Promise<unknown> = Promise.resolve()
  #isWriting = false
  #isWriteAsked = false
  #isLeaving = false
  #isBeingCompared = false
  /** Acknowledgements that the next write answers. */
  #answers: ((error: ErrorName | null) => void)[] = []
  #readSinceMs = 0
  /** When the read before ended; null before the first one. */
  #readEndMs: number | null = null
  #expiry: { readonly atMs: number; readonly timer: Timer } | null = null
  /** By which the times of delayed records were found. */
  #delayMs: number
  readonly #turns: FetchTurns

  constructor(options: SharePartitionOptions) {
    this.id = options.id
    this.partition = options.partition
    this.#options = options
    this.#leaderEpoch = options.partition.leaderEpoch
    this.#delayMs = options.delayMs()
    this.#turns = new FetchTurns({ hasRecords: () => this.#hasRecords })
    this.partition.addListener(this)
    void this.#load()
  }

  /** The error that every request gets, once the share partition has ended. */
  get error(): ErrorName | null {
    return this.#error
  }

  get counts(): RecordCounts {
    return this.#records?.counts ?? { locked: 0, waiting: 0, delayed: 0 }
  }

  /** How many spans of neighbouring records are in flight. */
  get spansInFlight(): number {
    return this.#records?.spansInFlight ?? 0
  }

  get reader(): Reader {
    return this.#options.settings().isReadCommitted ? 'committed consumer' : 'consumer'
  }

  async #load(): Promise<void> {
    const { clock, counters, probes } = this.#options
    const beganMs = clock.monotonicMs()
    await this.#options.after
    probes?.reach('share.load-begun')
    const loaded = await this.#read().catch(errorOf)
    if (this.#error !== null) return
    if (typeof loaded === 'string') return this.#end(toldError(loaded))
    // A leader that takes over would find another start, and the records in between would be lost.
    const error = loaded.isUnsaved ? await this.#write(loaded) : null
    if (this.#error !== null) return
    if (error !== null) return this.#end(toldError(error))
    this.#records = loaded
    probes?.reach('share.state-loaded')
    counters.loadMs.record(clock.monotonicMs() - beganMs)
    if (this.#isLeaving) return this.close()
    this.wake()
  }

  async #read(): Promise<InFlightRecords> {
    const { persister, settings, clock, probes } = this.#options
    const { id, partition } = this
    const spansMax = probes?.knob('share.spans-max')
    const { stateEpoch, startOffset, writerEpoch, batches } = await persister.read(id, this.#leaderEpoch)
    this.#stateEpoch = stateEpoch
    probes?.reach('share.state-read')
    if (startOffset < 0) {
      const found = await initialOffset(partition, settings().offsetReset, clock)
      return new InFlightRecords({ startOffset: found, batches }, { isStored: false, spansMax })
    }
    const { logEndOffset, log } = partition
    const end = log.leaderEpochs.endOffsetFor(writerEpoch, logEndOffset)?.endOffset ?? logEndOffset
    const isWhole = startOffset <= end && batches.every(({ lastOffset }) => lastOffset < end)
    if (isWhole) return new InFlightRecords({ startOffset, batches }, { spansMax })
    // An unclean election has lost records. Others have their offsets, or will get them, and nobody has seen those.
    const left = batches.filter(({ firstOffset }) => firstOffset < end)
    const cut = left.map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end - 1) }))
    const start = Math.min(startOffset, end)
    await persister.initialize(id, { stateEpoch, startOffset: start })
    return new InFlightRecords({ startOffset: start, batches: cut }, { isStored: false, spansMax })
  }

  /** Called by the partition when there are more records, or when another broker leads. */
  wake(): void {
    this.changed()
    this.#turns.more()
  }

  changed(): void {
    const { isLeader, isOffline, leaderEpoch, logStartOffset } = this.partition
    // With an epoch in between, another broker may have led and delivered the same records.
    const hasLedSince = isLeader && leaderEpoch <= this.#leaderEpoch + 1
    if (!hasLedSince || isOffline) return this.#end('NOT_LEADER_OR_FOLLOWER')
    this.#leaderEpoch = leaderEpoch
    if (this.#records === null || logStartOffset <= this.#records.startOffset) return
    this.#options.probes?.reach('share.log-start-passed')
    this.#records.logStartsAt(logStartOffset)
    this.#changed()
  }

  /** Calls `wake` when it is the fetch's turn to look again. */
  listen(wake: () => void): void {
    // Stores what an earlier write could not.
    this.#changed()
    this.#turns.add(wake)
  }

  unlisten(wake: () => void): void {
    this.#turns.remove(wake)
  }

  /**
   * Where there may be records that a consumer can acquire now; null if there are none, or another fetch reads the log. The caller reads
   * the log from there, looks through it, calls `acquire`, and then `endRead` in any case.
   */
  beginRead(wake: () => void): ShareRead | null {
    this.#expire()
    if (!this.#turns.begin(wake)) return null
    this.#readSinceMs = this.#options.clock.monotonicMs()
    const nowMs = this.#options.clock.wallMs()
    const offset = this.#records!.nextOffset(nowMs)
    return { offset, maxOffset: this.#records!.nextDelayed(offset, nowMs) }
  }

  /** Finds what is due, at this wall time, of the batches that were read for a consumer. */
  looking(nowMs: number, recordsMax: number): Look {
    return this.#options.dueTimes.looking({ nowMs, delayMs: this.#delayMs }, recordsMax)
  }

  endRead(): void {
    const { counters, clock } = this.#options
    const nowMs = clock.monotonicMs()
    counters.readMs.record(nowMs - this.#readSinceMs)
    if (this.#readEndMs !== null && nowMs > this.#readEndMs) {
      counters.readShare.record((nowMs - this.#readSinceMs) / (nowMs - this.#readEndMs))
    }
    this.#readEndMs = nowMs
    this.#turns.end()
  }

  /** Whether a consumer can acquire records now. */
  get #hasRecords(): boolean {
    const records = this.#records
    if (this.#error !== null || records === null) return false
    const nowMs = this.#options.clock.wallMs()
    const mayAcquire = records.mayAcquire(this.#options.settings(), nowMs)
    return mayAcquire && records.nextOffset(nowMs) < this.partition.readableEnd(this.reader)
  }

  acquire(read: BatchesRead, wanted: Omit<Acquisition, 'lockEndMs'>): readonly AcquiredRange[] {
    if (this.#error !== null) return []
    const settings = this.#options.settings()
    const lockEndMs = this.#options.clock.monotonicMs() + settings.lockMs
    const acquired = this.#records!.acquire(read, { ...wanted, lockEndMs }, settings)
    for (const { first, last } of acquired) this.#options.counters.rangeRecords.record(last - first + 1)
    if (acquired.length > 0) this.#options.probes?.reach('share.records-acquired')
    if (this.#records!.isFull) this.#options.probes?.reach('share.spans-full')
    this.#changed()
    return acquired
  }

  /** Resolves when the acknowledgements are stored. If there is an error, the consumer still has the records. */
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
      return result
    }
    if (isRenewal) this.#options.probes?.reach('share.lock-renewed')
    for (const batch of batches) this.#options.counters.count(batch)
    if (result === 'done') return null
    const { promise, resolve } = deferred<ErrorName | null>()
    this.#answers.push(resolve)
    this.#changed()
    return promise
  }

  /** The consumer has left: others get its records at once. */
  release(memberId: string): void {
    this.#records?.release(memberId, this.#options.settings())
    this.#changed()
    this.#turns.more()
  }

  /**
   * For a consumer that comes. While the group had no members, an operator may have set its offsets, or deleted it. If the connection of a
   * former member is still open, as that of a host without power, this has not ended, and would not know.
   */
  async compareWithStored(): Promise<void> {
    if (this.#records === null || this.#isBeingCompared) return
    this.#isBeingCompared = true
    const stored = await this.#options.persister.summary(this.id).catch(errorOf)
    this.#isBeingCompared = false
    if (typeof stored === 'string') return
    if (stored.stateEpoch !== this.#stateEpoch || stored.startOffset < 0) this.#end('NOT_LEADER_OR_FOLLOWER')
  }

  /** No consumer of the group is here any more: ends when all is stored, unless `stay` is called before. */
  leave(): void {
    this.#isLeaving = true
    if (!this.#isWriting && this.#records?.isUnsaved !== true) this.close()
  }

  stay(): void {
    this.#isLeaving = false
  }

  close(): void {
    this.#end('NOT_LEADER_OR_FOLLOWER')
  }

  #changed(): void {
    this.#setExpiry()
    if (this.#isWriteAsked || this.#isWriting || this.#error !== null) return
    if (this.#records?.isUnsaved !== true) return
    this.#isWriteAsked = true
    // All acknowledgements of this turn go into one write.
    this.#options.timers.soon(() => {
      this.#isWriteAsked = false
      if (this.#error === null) void this.#store(this.#records!)
    })
  }

  async #store(records: InFlightRecords): Promise<void> {
    const answers = this.#answers
    this.#answers = []
    const error = await this.#write(records)
    for (const answer of answers) answer(error && toldError(error))
    if (error !== null && FINAL_ERRORS.has(error)) return this.#end(toldError(error))
    const isDone = error !== null || !records.isUnsaved
    if (this.#isLeaving && isDone && this.#answers.length === 0) return this.close()
    // After an error the next acknowledgement or fetch, or a lock that ends, stores all that is due.
    if (error === null || this.#answers.length > 0) this.#changed()
    else this.#setExpiry()
    this.#turns.more()
  }

  async #write(records: InFlightRecords): Promise<ErrorName | null> {
    const { persister, clock, settings, probes } = this.#options
    probes?.reach('share.write-begun')
    this.#isWriting = true
    const epochs = { stateEpoch: this.#stateEpoch, leaderEpoch: this.#leaderEpoch }
    const changes = { ...epochs, ...records.beginWrite() }
    const givenUp = records.takeGivenUp()
    this.givenUpCount += givenUp.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    // First the dead letters: if this broker dies in between, the next leader writes them again.
    const told = givenUp.length === 0 ? null : this.#options.deadLetters.write(this, givenUp)
    const write = (
      told === null ? persister.write(this.id, changes) : told.then(() => persister.write(this.id, changes))
    ).then(() => null, errorOf)
    this.lastWrite = write
    const error = await write
    probes?.reach(error === null ? 'share.write-stored' : 'share.write-failed')
    this.#isWriting = false
    records.endWrite(error === null, clock.monotonicMs(), settings())
    return error
  }

  /** One timer for all locks and delayed records: at the earliest time at which a lock may end, or a record may be due. */
  #setExpiry(): void {
    const atMs = this.#error === null ? this.#nextChangeMs : Infinity
    if (this.#expiry !== null && this.#expiry.atMs <= atMs) return
    this.#expiry?.timer.cancel()
    this.#expiry = null
    if (atMs === Infinity) return
    const timer = this.#options.timers.after(atMs - this.#options.clock.monotonicMs(), () => {
      this.#expiry = null
      this.#expire()
      this.#setExpiry()
      this.#turns.more()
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
    const expired = this.#records.expire(nowMs, this.#options.settings())
    if (expired > 0) this.#options.probes?.reach('share.lock-expired')
    this.#options.counters.lockTimeouts += expired
    this.#changed()
  }

  #end(error: ErrorName): void {
    if (this.#error !== null) return
    this.#error = error
    this.partition.removeListener(this)
    this.#setExpiry()
    this.#expiry?.timer.cancel()
    for (const answer of this.#answers) answer(error)
    this.#answers = []
    this.#options.onEnded(this)
    this.#turns.endAll()
  }
}
