/**
 * Handles one ShareFetch request, from the first read to the acquisition of records. It reads the partitions that have
 * available records, and divides the consumer's byte limit among them. If there is too little data, it waits for a
 * change in these partitions.
 *
 * Records are acquired last, in the event loop iteration in which the response is completed, so a consumer that
 * disconnects earlier holds no locks. The records stay in memory until the response is sent, and are charged to the
 * broker's response budget.
 */
import { type ByteBudget, deferred } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import { CorruptLogError, forClients, type ReadLease, type ReadRequest, type WhenFull } from '@ottla/storage'
import type { LogBatch } from './delivery-types.ts'
import { nextIntactBatch } from './intact-batch.ts'
import { batchesWith, logBatches } from './log-batches.ts'
import type { AcquiredRange } from './record-acquirer.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartition, ShareRead } from './share-partition.ts'

/**
 * A fetch takes at most a quarter of the free bytes in the response budget, so that memory remains for other fetches.
 */
const GRANT_DIVISOR = 4
/**
 * A read covers this many offsets beyond the consumer's record limit, because some offsets may be delayed or have no
 * record.
 */
const READ_AHEAD_OFFSETS = 1_000
/** Delays the error of a broker that cannot name the new leader, because Java's consumer retries without a backoff. */
const UNKNOWN_LEADER_WAIT_MS = 250

export interface ShareFetchRequest {
  readonly memberId: string
  /** The partitions to read. The first partition returns records even if they exceed its share of the byte limit. */
  readonly partitions: readonly SharePartition[]
  readonly deadlineMs: number
  readonly minBytes: number
  readonly maxBytes: number
  readonly recordsMax: number
  readonly rangeRecordsMax: number
  readonly isExact: boolean
  readonly closed: AbortSignal
  readonly session: { readonly isReplaced: boolean }
}

export interface ShareFetchResult {
  readonly from: SharePartition
  readonly error: ErrorName | null
  readonly records: Buffer[]
  readonly acquired: readonly AcquiredRange[]
}

export interface ShareFetchParts extends WithProbes {
  readonly counters: Pick<ShareCounters, 'fetchedShare' | 'acquireMs'>
  readonly replyBytes: ByteBudget
  readonly clock: Clock
  readonly timers: Timers
  /** `remote.fetch.max.wait.ms` */
  readonly remoteWaitMs: () => number
  /** Maps a failed read to an error code. Rethrows errors that are not caused by the disk or by corrupt records. */
  readonly readError: (partition: SharePartition['partition'], error: unknown) => ErrorName
}

interface StartedRead extends ShareRead {
  readonly from: SharePartition
}

interface Found extends StartedRead {
  readonly lease: ReadLease
  readonly batches: readonly LogBatch[]
  readonly nowMs: number
}

export class ShareFetchOperation {
  readonly #parts: ShareFetchParts
  readonly #request: ShareFetchRequest
  readonly #failed = new Map<SharePartition, ErrorName>()
  #leases: ReadLease[] = []
  /** The bytes that this fetch has reserved in the response budget for records that were already in memory. */
  #countedBytes = 0
  #isReleased = false
  readonly #beganMs: number
  /** The request's deadline, or a later one if the fetch waits for a download. */
  #deadlineMs: number
  #isWoken = false
  #wakeUp: (() => void) | null = null

  constructor(parts: ShareFetchParts, request: ShareFetchRequest) {
    this.#parts = parts
    this.#request = request
    this.#beganMs = parts.clock.monotonicMs()
    this.#deadlineMs = request.deadlineMs
  }

  /** The partitions that have records or an error. Empty if the connection has closed. */
  async run(): Promise<ShareFetchResult[]> {
    const { partitions, closed } = this.#request
    for (const one of partitions) one.listen(this.#wake)
    closed.addEventListener('abort', this.#wake, { once: true })
    try {
      for (;;) {
        this.#isWoken = false
        const results = await this.#attempt()
        const remainingMs = this.#remainingMs
        if (results !== null || remainingMs <= 0) {
          this.#count(results?.length ?? 0)
          return [...(results ?? []), ...this.#errors()]
        }
        await this.#park(remainingMs)
      }
    } finally {
      for (const one of partitions) one.unlisten(this.#wake)
      closed.removeEventListener('abort', this.#wake)
    }
  }

  /** Called when the response has been sent or the connection has closed. */
  readonly release = (): void => {
    this.#isReleased = true
    this.#drop()
  }

  /** Whether the consumer will not read the response. It may know of a lost connection before this broker does. */
  get #isAbandoned(): boolean {
    return this.#request.closed.aborted || this.#request.session.isReplaced
  }

  get #remainingMs(): number {
    return this.#isAbandoned ? 0 : this.#deadlineMs - this.#parts.clock.monotonicMs()
  }

  readonly #wake = (): void => {
    this.#isWoken = true
    // Defer the wake-up, so that several changes in one event loop iteration wake the fetch only once.
    if (this.#wakeUp !== null) this.#parts.timers.soon(this.#wakeUp)
    this.#wakeUp = null
  }

  #count(partitionsWithRecords: number): void {
    const { counters, clock } = this.#parts
    // The request only acknowledges records.
    if (this.#request.partitions.length === 0) return
    counters.fetchedShare.record(partitionsWithRecords / this.#request.partitions.length)
    if (partitionsWithRecords > 0) counters.acquireMs.record(clock.monotonicMs() - this.#beganMs)
  }

  async #park(remainingMs: number): Promise<void> {
    const { promise, resolve } = deferred<void>()
    const timer = this.#parts.timers.after(remainingMs, resolve)
    this.#wakeUp = resolve
    if (this.#isWoken) this.#wake()
    await promise
    this.#wakeUp = null
    timer.cancel()
  }

  /** Tries to complete the fetch. Returns null if it has to wait for more data. */
  async #attempt(): Promise<ShareFetchResult[] | null> {
    const started = this.#beginReads()
    try {
      if (started.length === 0) return this.#withoutRecords()
      const found = await this.#readAll(started)
      const foundBytes = found.reduce((sum, { lease }) => sum + lease.bytes, 0)
      if (this.#isAbandoned || this.#isReleased) return this.#drop()
      if (foundBytes < this.#request.minBytes && this.#remainingMs > 0 && !this.#isDue(found)) return this.#drop()
      const results = this.#acquire(found)
      if (results.length > 0) return results
      if (foundBytes > 0) await this.#yield()
      return this.#drop()
    } finally {
      for (const { from } of started) from.endRead()
    }
  }

  /** Ends the fetch early if none of its partitions can have records. */
  #withoutRecords(): [] | null {
    const { partitions } = this.#request
    if (this.#errors().length < partitions.length) return null
    if (!partitions.some(needsNewLeader)) return []
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#beganMs + UNKNOWN_LEADER_WAIT_MS)
    return null
  }

  #beginReads(): StartedRead[] {
    const started: StartedRead[] = []
    for (const from of this.#request.partitions) {
      const isReadable = acquireError(from) === null && !this.#failed.has(from)
      const read = from.beginRead(this.#wake)
      if (read === null) continue
      if (isReadable) started.push({ ...this.#bounded(read), from })
      else from.endRead()
    }
    return started
  }

  /**
   * Limits the offset range of a read. A consumer that requests one record must not cause a read of megabytes, unless
   * its minimum fetch size is that large.
   */
  #bounded({ offset, maxOffset }: ShareRead): ShareRead {
    const { minBytes, recordsMax } = this.#request
    return {
      offset,
      maxOffset: Math.min(maxOffset, minBytes > 1 ? Infinity : offset + recordsMax + READ_AHEAD_OFFSETS),
    }
  }

  /**
   * Yields to the event loop after a read that contained no deliverable records (for example, all were aborted or not
   * due). The next read continues after those records.
   */
  #yield(): Promise<void> {
    this.#isWoken = true
    return this.#parts.timers.scheduler.next('requests')
  }

  #acquire(found: readonly Found[]): ShareFetchResult[] {
    const { memberId, recordsMax, rangeRecordsMax, isExact } = this.#request
    const results: ShareFetchResult[] = []
    let left = recordsMax
    for (const { from, offset, lease, batches, nowMs } of found) {
      if (left <= 0) break
      const wanted = { memberId, recordsMax: left, rangeRecordsMax, isExact }
      const acquired = from.acquire({ from: offset, batches, nowMs }, wanted)
      if (batches.length > 0) lease.served?.(batches.at(-1)!.last + 1)
      if (acquired.length === 0) continue
      left -= acquired.reduce((sum, { first, last }) => sum + last - first + 1, 0)
      const records = batchesWith(lease.parts, acquired)
      from.partition.traffic.outBytes += records.reduce((sum, { length }) => sum + length, 0)
      from.partition.traffic.requests++
      results.push({ from, error: null, records, acquired })
    }
    return results
  }

  #errors(): ShareFetchResult[] {
    return this.#request.partitions.flatMap((from) => {
      const error = this.#failed.get(from) ?? acquireError(from)
      return error === null ? [] : { from, error, records: [], acquired: [] }
    })
  }

  /** Whether waiting could not add more data, because the response is full or has downloaded records. */
  #isDue(found: readonly Found[]): boolean {
    if (found.some(({ lease }) => lease.served !== undefined)) return true
    return found.some(({ lease }) => lease.kind === 'skipped') || this.#limitBytes < this.#request.minBytes
  }

  get #limitBytes(): number {
    return Math.min(this.#request.maxBytes, Math.floor(this.#parts.replyBytes.freeBytes / GRANT_DIVISOR))
  }

  async #readAll(started: readonly StartedRead[]): Promise<Found[]> {
    const isOneBatch = this.#parts.probes?.buggify('share.fetch-one-batch') === true
    const maxBytes = isOneBatch ? 1 : Math.max(0, Math.floor(this.#limitBytes / started.length))
    const reading = started.map((one, i) => this.#read(one, { maxBytes, minOneBatch: i === 0, whenFull: 'skip' }))
    const found = (await Promise.all(reading)).filter((one) => one !== null)
    if (found.length === 0 || !found.every(({ lease }) => lease.bytes === 0)) return found
    // The memory budget is exhausted. A fetch must hold no memory while it waits for more, so release the records of
    // failed reads.
    this.#drop()
    const waited = await this.#read(found[0]!, { maxBytes, minOneBatch: true, whenFull: 'wait' })
    return waited === null ? [] : [waited]
  }

  async #read(
    started: StartedRead,
    limits: { readonly maxBytes: number; readonly minOneBatch: boolean; readonly whenFull: WhenFull },
    intactOffset?: number,
  ): Promise<Found | null> {
    const { from, offset } = started
    try {
      const lease = await readFrom({ ...started, offset: intactOffset ?? offset }, limits)
      this.#keep(lease)
      if (lease.kind === 'pending') {
        this.#deadlineMs = Math.max(this.#deadlineMs, this.#beganMs + this.#parts.remoteWaitMs())
        return null
      }
      const { partition, reader } = from
      const isWhole = reader === 'consumer' || lease.bytes === 0
      const aborted = isWhole ? [] : await partition.reads.abortedTransactions(lease, offset)
      // The log was compacted during the read, so the read must be retried.
      if (aborted === null) await this.#yield()
      const nowMs = this.#parts.clock.wallMs()
      const scan = from.dueScanner(nowMs, this.#request.recordsMax)
      return aborted && { ...started, lease, nowMs, batches: await logBatches(lease.parts, aborted, scan) }
    } catch (error) {
      const searches = error instanceof CorruptLogError && intactOffset === undefined
      const next = searches ? await nextIntactBatch(from.partition.reads, { from: offset, reader: from.reader }) : null
      // The batch itself is intact, and the read has failed on the header of a neighbor.
      if (next !== null && next.baseOffset <= offset) {
        const oneBatch = { maxBytes: 1, minOneBatch: true, whenFull: 'skip' } as const
        return this.#read({ ...started, maxOffset: Infinity }, oneBatch, next.readOffset)
      }
      if (next !== null) from.postponeCorrupt({ first: offset, last: next.baseOffset - 1 })
      this.#failed.set(from, this.#parts.readError(from.partition, error))
      return null
    }
  }

  #keep(lease: ReadLease): void {
    this.#leases.push(lease)
    if (lease.isCounted) return
    this.#countedBytes += lease.bytes
    this.#parts.replyBytes.add(lease.bytes)
  }

  #drop(): null {
    for (const lease of this.#leases) lease.release()
    this.#leases = []
    if (this.#countedBytes > 0) this.#parts.replyBytes.remove(this.#countedBytes)
    this.#countedBytes = 0
    return null
  }
}

async function readFrom({ from, offset, maxOffset }: StartedRead, limits: Omit<ReadRequest, 'offset' | 'maxOffset'>) {
  const { partition, reader } = from
  // Retention may have advanced the log start offset during an earlier read.
  const start = (): number => Math.max(offset, partition.logStartOffset)
  const lease = await partition.reads.read({ offset: start(), maxOffset, ...limits }, reader)
  // If compaction has removed all acquirable records, the read is empty. Extend the read into the subsequent delayed
  // records to detect the gap.
  const mayBeGone = lease.kind === 'end' && maxOffset < Infinity
  return forClients(mayBeGone ? await partition.reads.read({ offset: start(), ...limits }, reader) : lease)
}

/** Returns the error that prevents this broker from acquiring records from the partition, or null. */
function acquireError(from: SharePartition): ErrorName | null {
  return from.error ?? (needsNewLeader(from) ? 'NOT_LEADER_OR_FOLLOWER' : null)
}

/**
 * A share consumer has no position, and takes whatever becomes available. So it is served like a consumer at the high
 * watermark.
 */
function needsNewLeader({ partition }: SharePartition): boolean {
  return partition.leaderRole?.servesConsumerAt(partition.highWatermark) === false
}
