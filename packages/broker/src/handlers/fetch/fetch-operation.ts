/**
 * Runs one fetch, from the first read to the response. The operation reads its partitions in order, within the byte
 * limits (partition-read.ts reads a single partition). If there is too little data for a response, it waits for these
 * partitions to change. It is woken at most once per event loop turn, and uses a single timer. It never waits for the
 * object store: a partition whose download is pending has no records, and wakes the operation later, as an append does.
 *
 * Until its response is sent, the operation holds leases on the records that it has read. The leases are charged to the
 * broker's response budget, so a client that fetches but does not read its socket holds a bounded part of that budget.
 * Memory for records from files is reserved from the budget before it is allocated. If no memory is free, the operation
 * waits for memory, but only while it holds none itself, because operations could otherwise deadlock. A lease on a
 * range of a file needs no memory.
 */

import { assert, deferred } from '@ottla/base'
import type { Timer } from '@ottla/base/time'
import { errorCode } from '@ottla/protocol'
import { endOffsetOfLease, LARGE_BLOCK_BYTES, SMALL_BLOCK_BYTES, type WhenFull } from '@ottla/storage'
import type { FetchPartitionName, SessionPartition } from '../fetch-session/session-partitions.ts'
import { LeaderHints } from '../partitions/leader-hint.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import { ConnectionCloseError, type Draft } from '../request/handler.ts'
import {
  extendFetch,
  type FetchRequest,
  isConfirmationDue,
  isIdle,
  type PartitionFetch,
  type Reading,
  readPartition,
} from './partition-read.ts'
import {
  type FetchResponse,
  groupByTopic,
  hasRecords,
  isKnownPartition,
  isUrgent,
  mustInclude,
  type PartitionResult,
  withoutRecords,
} from './partition-result.ts'
import { SendingThrottle } from './sending-throttle.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'replyBytes' | 'timers' | 'clock' | 'config' | 'clients'>

/** A fetch uses at most a quarter of the free response budget, so that memory remains for other fetches. */
const GRANT_DIVISOR = 4
/** The first version in which the response contains the leader's endpoint (KIP-951). */
const ENDPOINTS_FROM = 16
/** The errors with which a partition's response names its current leader. */
const ERRORS_WITH_LEADER = new Set([errorCode('NOT_LEADER_OR_FOLLOWER'), errorCode('FENCED_LEADER_EPOCH')])
const OUT_OF_RANGE = errorCode('OFFSET_OUT_OF_RANGE')

export class FetchOperation implements PartitionFetch {
  // What partition-read.ts needs: see `PartitionFetch`.
  readonly parts: Parts
  readonly request: FetchRequest
  readonly throttle: SendingThrottle | null
  isProgressReported = false
  minOneBatch = true
  whenFull: WhenFull

  // The current round, in which the operation reads each due partition once.
  #results: PartitionResult[] = []
  /** The byte limit of the round: the client's limit, or less if the budget is nearly exhausted. */
  #limitBytes = 0
  #readBytes = 0
  /** The number of bytes that are reserved for the pending file reads. */
  #reservedBytes = 0
  /**
   * The bytes read from the empty batches that mark the end of a mirrored log. They do not complete a delayed fetch,
   * because KafkaJS does not advance past an empty batch, and would fetch in a tight loop.
   */
  #mirrorEndBytes = 0
  /** Whether some records were skipped because no memory was free. */
  #hasSkipped = false
  /** Whether the records of some partition are being downloaded. */
  #isDownloading = false

  // The response budget.
  /** The number of bytes read that were already in memory. This class charges only these bytes to the budget. */
  #lentBytes = 0
  #chargedBytes = 0
  #isReleased = false

  // The wait between two rounds.
  /** The number of bytes that the delayed fetch has accumulated so far. */
  #foundBytes = 0
  /** Whether a partition has changed since the round began. */
  #hasChanged = false
  /**
   * The partitions that have changed since they were last read. Null unless a sessionless consumer waits for more than
   * one byte.
   */
  readonly #changed: Set<SessionPartition> | null
  /** Ends the current wait. Null unless the operation is waiting. */
  #wakeUp: (() => void) | null = null
  #isWakeScheduled = false

  constructor(parts: Parts, request: FetchRequest) {
    this.parts = parts
    this.request = request
    const { follower } = request
    this.throttle = follower && new SendingThrottle(follower.replicaId, parts)
    // Followers may exceed the budget, because they are few and producers wait for them.
    this.whenFull = follower === null ? 'skip' : 'exceed'
    this.#changed = follower === null && request.session.sessionId === 0 && request.minBytes > 1 ? new Set() : null
  }

  get isFollower(): boolean {
    return this.request.follower !== null
  }

  get selectsNearestReplica(): boolean {
    return this.parts.config().selectsNearestReplica
  }

  /** A follower receives a new high watermark with its next records, unless `#mustSendHighWatermark` applies. */
  get ignoresCommits(): boolean {
    return this.isFollower && !this.selectsNearestReplica
  }

  /**
   * Rejects with ConnectionCloseError if the connection has closed in the meantime, or is closing because the broker
   * shuts down.
   */
  async run(): Promise<FetchResponse> {
    const { context, session } = this.request
    session.partitions.begin(this, { reader: this.request, nowMs: this.parts.clock.monotonicMs() })
    try {
      await this.#readEnough()
    } finally {
      session.partitions.end(this, this.parts.clock.monotonicMs())
    }
    // Close the connection rather than omit this response, because the client would mistake the next response for this
    // one.
    if (context.closed.aborted) throw new ConnectionCloseError('The connection is closing')
    return this.#respond()
  }

  /**
   * Called instead of `run`: adds the partitions to the follower's last fetch, which is still waiting or has just
   * completed.
   */
  extendLast(names: readonly FetchPartitionName[]): FetchResponse {
    const { session } = this.request
    for (const name of names) {
      const target = session.partitions.get(name)
      if (target !== undefined) extendFetch(this, target)
    }
    return { errorCode: 0, sessionId: session.sessionId, responses: [] }
  }

  /** Called when a partition has changed. Several changes in one event loop turn wake the operation once. */
  wake(target: SessionPartition): void {
    this.#changed?.add(target)
    this.#hasChanged = true
    if (this.#wakeUp === null || this.#isWakeScheduled) return
    this.#isWakeScheduled = true
    this.parts.timers.soon(this.#wakeUp)
  }

  /** Called when the response has been sent, or when the connection has closed. */
  readonly release = (): void => {
    this.#isReleased = true
    this.#dropResults()
  }

  async #readEnough(): Promise<void> {
    const { context, maxWaitMs } = this.request
    let deadlineMs = context.receivedMs + maxWaitMs
    const remainingMs = () => (context.closed.aborted ? 0 : deadlineMs - this.parts.clock.monotonicMs())
    while (!(await this.#readRound())) {
      // As in Kafka, the wait for a download has its own limit, so that a client with a short wait does not poll in a
      // tight loop.
      if (this.#isDownloading)
        deadlineMs = Math.max(deadlineMs, context.receivedMs + this.parts.config().int('remote.fetch.max.wait.ms'))
      if (remainingMs() <= 0) return
      do await this.#waitForChange(remainingMs())
      while (remainingMs() > 0 && this.#changed !== null && !(await this.#mayBeSatisfied(this.#changed)))
    }
  }

  // One round of reads.

  /**
   * Reads all due partitions, and returns whether the response can be sent. If it cannot, the partitions notify the
   * operation when they change.
   */
  async #readRound(): Promise<boolean> {
    const { partitions } = this.request.session
    this.#changed?.clear()
    this.#hasChanged = false
    this.#limitBytes = this.#roundLimit()
    this.throttle?.begin()
    const due = partitions.due()
    let reading: Reading[] = []
    let firstFileRead: number | null = null
    for (const target of due) {
      // File reads run concurrently as long as the sum of their maximum sizes stays within the limit.
      if (this.#reservedBytes > 0 && this.#leftBytes <= 0) {
        await this.#awaitFileReads(reading, due)
        reading = []
      }
      this.minOneBatch = this.#readBytes === 0 && this.#reservedBytes === 0
      const result = readPartition(this, target, this.#leftBytes)
      if (result instanceof Promise) firstFileRead ??= reading.length
      reading.push(result)
      if (result instanceof Promise)
        this.#reservedBytes += Math.max(1, Math.min(target.requested.maxBytes, this.#leftBytes))
      else this.#tally(result)
    }
    if (this.#reservedBytes > 0) await this.#awaitFileReads(reading, due)
    else this.#results.push(...(reading as PartitionResult[]))
    this.isProgressReported = true
    // A partition that changes during the following waits must not become idle with the result that it had before.
    if (firstFileRead !== null || this.#hasSkipped) for (const target of due) target.listen()
    if (firstFileRead !== null) await this.#readOversized(firstFileRead)
    if (this.#readBytes > this.#limitBytes) this.#dropExcess()
    if (this.#hasSkipped) await this.#readSkipped()
    for (const result of this.#results) if (isIdle(this, result)) partitions.markIdle(result.target, result.response)
    this.#charge(this.#lentBytes)
    if (this.#isReleased) this.#dropResults()
    const isEnough = this.#isSatisfied()
    if (!isEnough) this.#listenForChanges()
    return isEnough
  }

  /**
   * Returns the byte limit for a round of reads. While the budget cannot grant a large block, all fetches use small
   * blocks.
   */
  #roundLimit(): number {
    const quarter = Math.floor(this.parts.replyBytes.freeBytes / GRANT_DIVISOR)
    return Math.max(0, Math.min(this.request.maxBytes, quarter < LARGE_BLOCK_BYTES ? SMALL_BLOCK_BYTES : quarter))
  }

  /** The bytes remaining under the limit, assuming that every pending read returns its maximum size. */
  get #leftBytes(): number {
    return this.#limitBytes - this.#readBytes - this.#reservedBytes
  }

  /** Adds a result to the round's totals, or subtracts it. */
  #tally({ lease }: PartitionResult, sign: 1 | -1 = 1): void {
    const bytes = sign * lease.bytes
    this.#readBytes += bytes
    if (lease.isMirrorEnd === true) this.#mirrorEndBytes += bytes
    if (lease.kind === 'skipped') this.#hasSkipped = true
    if (lease.kind === 'pending') this.#isDownloading = true
    if (!lease.isCounted) this.#lentBytes += bytes
  }

  /**
   * Waits for the reads and stores their results in request order. If one read fails, the results of the other reads
   * are still stored, so that their leases are released.
   */
  async #awaitFileReads(reading: readonly Reading[], due: readonly SessionPartition[]): Promise<void> {
    for (const target of due) target.listen()
    const outcomes = await Promise.allSettled(reading)
    this.#reservedBytes = 0
    for (const [index, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') continue
      this.#results.push(outcome.value)
      if (reading[index] instanceof Promise) this.#tally(outcome.value)
    }
    const failed = outcomes.find((outcome) => outcome.status === 'rejected')
    if (failed) throw failed.reason
  }

  /**
   * Only the first partition with records may exceed its byte limit. While a file read is in flight, the partition
   * being read is assumed to be that first partition. If the read returns nothing, this method reads the following
   * partitions again until one of them has records. Otherwise a corrupt log or a pending download would starve the
   * partitions whose batches are larger than their limit.
   */
  async #readOversized(firstFileRead: number): Promise<void> {
    const results = this.#results
    this.throttle?.begin()
    for (let index = 0; index < results.length && !this.#isReleased; index++) {
      const earlier = results[index]!
      if (index > firstFileRead && earlier.lease.kind === 'end' && !isUrgent(earlier)) {
        this.minOneBatch = true
        const reading = readPartition(this, earlier.target, this.#limitBytes)
        earlier.target.listen()
        const result = await reading
        if (this.#isReleased) return result.lease.release()
        results[index] = result
        this.#tally(result)
      }
      if (hasRecords(results[index]!)) return
    }
  }

  /**
   * Drops the records of later partitions that no longer fit, because the first batch may be larger than its reserved
   * space.
   */
  #dropExcess(): void {
    let bytes = 0
    for (const [index, result] of this.#results.entries()) {
      const { lease } = result
      if (bytes === 0 || lease.bytes === 0 || bytes + lease.bytes <= this.#limitBytes) bytes += lease.bytes
      else {
        this.#tally(result, -1)
        lease.release()
        this.#results[index] = withoutRecords(result)
        this.#hasSkipped = true
      }
    }
  }

  /**
   * If the first partition with records could not get memory, this releases the other partitions' records and then
   * waits until the memory is available. Otherwise a partition with large batches could be starved.
   */
  async #readSkipped(): Promise<void> {
    const index = this.#results.findIndex(hasRecords)
    const { lease, target } = this.#results[index]!
    if (lease.kind !== 'skipped') return
    const results = this.#results.map(withoutRecords)
    this.#dropResults()
    this.whenFull = 'wait'
    const reading = readPartition(this, target, this.#limitBytes)
    this.whenFull = 'skip'
    target.listen()
    results[index] = await reading
    // Assign the results only now, so that a call of `release` during the wait does not see an incomplete array.
    this.#results = results
    this.#tally(results[index])
    this.#hasSkipped = true
  }

  /** Sets the number of bytes that this operation has charged to the response budget. */
  #charge(bytes: number): void {
    assert(bytes >= 0, 'A fetch must not hold a negative number of bytes')
    const more = bytes - this.#chargedBytes
    this.#chargedBytes = bytes
    if (more > 0) this.parts.replyBytes.add(more)
    else if (more < 0) this.parts.replyBytes.remove(-more)
  }

  #dropResults(): void {
    for (const { lease } of this.#results) lease.release()
    this.#charge(0)
    this.#results = []
    this.#readBytes = 0
    this.#mirrorEndBytes = 0
    this.#lentBytes = 0
    this.#hasSkipped = false
    this.#isDownloading = false
    this.minOneBatch = true
  }

  // Whether to respond or to wait.

  /** Whether the response can be sent now. */
  #isSatisfied(): boolean {
    const recordBytes = this.#readBytes - this.#mirrorEndBytes
    if (this.#isReleased || recordBytes >= Math.min(this.request.minBytes, this.#limitBytes)) return true
    // Respond now, because waiting for a partition to change would not produce the skipped records.
    if (this.#hasSkipped) return true
    // As in Kafka, the error for an unknown or unauthorized partition does not complete the delayed fetch. Otherwise
    // the client would fetch in a tight loop.
    const known = this.#results.filter(isKnownPartition)
    const isAnyIdle = this.#results.length < this.request.session.partitions.count
    if (known.length === 0 && !isAnyIdle) return true
    return known.some((result) => this.#completesFetch(result))
  }

  /** Whether this partition's result alone completes the fetch. */
  #completesFetch(result: PartitionResult): boolean {
    return (
      isUrgent(result) ||
      this.#hasMore(result) ||
      this.#mustSendHighWatermark(result) ||
      isConfirmationDue(this, result)
    )
  }

  /**
   * Whether the partition has more records than this fetch can return, because the read stopped at the end of a segment
   * or the response is full. Waiting would not add any of those records to the response. As in Kafka, the same is
   * assumed of downloaded records.
   */
  #hasMore({ target, partition, response, lease }: PartitionResult): boolean {
    if (lease.bytes === 0) {
      const { highWatermark, lastStableOffset } = response
      const readableEnd = this.request.readCommitted ? lastStableOffset! : highWatermark
      return !this.isFollower && this.#readBytes > 0 && target.requested.readOffset < readableEnd
    }
    if (lease.isMirrorEnd !== true && lease.served !== undefined) return true
    const readableEnd = this.isFollower ? partition!.logEndOffset : partition!.highWatermark
    return endOffsetOfLease(lease) < readableEnd
  }

  /**
   * Whether the follower must receive a new high watermark immediately, rather than with the next records. This applies
   * if consumers fetch from followers, because a follower serves records only up to its own high watermark. Each high
   * watermark triggers an immediate response only once, because a follower whose log cannot reach that offset would
   * otherwise fetch in a tight loop.
   */
  #mustSendHighWatermark({ target, response }: PartitionResult): boolean {
    if (!this.isFollower || target.requested.knownHighWatermark < 0 || !this.selectsNearestReplica) return false
    return (
      response.highWatermark > target.requested.knownHighWatermark && response.highWatermark !== target.highWatermark
    )
  }

  #listenForChanges(): void {
    for (const { target, lease } of this.#results) {
      target.foundBytes = lease.bytes
      target.listen()
    }
    this.#foundBytes = this.#readBytes
  }

  async #waitForChange(remainingMs: number): Promise<void> {
    const { closed } = this.request.context
    const { promise, resolve } = deferred<void>()
    this.#isWakeScheduled = false
    this.#wakeUp = resolve
    const timer: Timer = this.parts.timers.after(remainingMs, resolve)
    closed.addEventListener('abort', this.#onClosed, { once: true })
    // Do not wait if a partition has changed since it was read.
    if (this.#hasChanged) resolve()
    // Release the records, so that a waiting operation holds no memory. They are read again after the wait.
    this.#dropResults()
    await promise
    this.#wakeUp = null
    closed.removeEventListener('abort', this.#onClosed)
    timer.cancel()
  }

  readonly #onClosed = (): void => {
    this.#wakeUp?.()
  }

  /**
   * Whether the changes since the last call may satisfy the fetch. This checks only the partitions that have changed,
   * and retains no records. Without this check, a fetch of a thousand partitions that waits for many bytes would read
   * all of them after each append.
   */
  async #mayBeSatisfied(changed: Set<SessionPartition>): Promise<boolean> {
    const targets = [...changed]
    changed.clear()
    this.#hasChanged = false
    this.#limitBytes = this.#roundLimit()
    for (const target of targets) {
      const reading = readPartition(this, target, this.#limitBytes)
      target.listen()
      const result = await reading
      const mayComplete = result.lease.kind === 'skipped' || !isKnownPartition(result) || this.#completesFetch(result)
      result.lease.release()
      if (mayComplete) return true
      this.#foundBytes += result.lease.bytes - target.foundBytes
      target.foundBytes = result.lease.bytes
    }
    return this.#foundBytes >= Math.min(this.request.minBytes, this.#limitBytes)
  }

  // The response.

  #respond(): FetchResponse {
    const { session } = this.request
    const included = session.incremental ? this.#results.filter(mustInclude) : this.#results
    const response: Draft<FetchResponse> = {
      errorCode: 0,
      sessionId: session.sessionId,
      responses: this.#responsesOf(included),
    }
    if (this.isFollower) {
      response.isExtensible = true
      response.readsAhead = true
    }
    this.#hintLeaders(included, response)
    for (const result of included) this.#noteSent(result)
    return response
  }

  /**
   * A sessionless response has every requested partition, so it repeats the stored responses of those that were idle.
   */
  #responsesOf(included: readonly PartitionResult[]): FetchResponse['responses'] {
    const { sessionId, partitions } = this.request.session
    if (sessionId !== 0 || this.#isReleased) {
      return groupByTopic(
        included.map(({ target }) => target),
        included.map(({ response }) => response),
      )
    }
    const responses = partitions.listed.map(({ idleResponse }) => idleResponse!)
    for (const { target, response } of included) responses[target.position] = response
    return groupByTopic(partitions.listed, responses)
  }

  #hintLeaders(included: readonly PartitionResult[], response: Draft<FetchResponse>): void {
    const { context } = this.request
    if (context.apiVersion < ENDPOINTS_FROM) return
    const hints = new LeaderHints(this.parts, context.listener)
    for (const { target, response: entry } of included) {
      if (!ERRORS_WITH_LEADER.has(entry.errorCode)) continue
      const leader = hints.of(target.requested.topicId, entry.partitionIndex)
      if (leader !== undefined) entry.currentLeader = leader
    }
    const { endpoints } = hints
    if (endpoints.length > 0) response.nodeEndpoints = endpoints
  }

  /** Records what the response sends for one partition: in the session, and in the counters of traffic and quotas. */
  #noteSent({ target, partition, response, lease }: PartitionResult): void {
    // Store −1 (unknown) after an error, or if the reader has to truncate its log first, so that the next response
    // includes the value again.
    target.highWatermark = response.divergingEpoch ? -1 : response.highWatermark
    target.logStartOffset = response.logStartOffset ?? -1
    const activity = this.isFollower ? null : this.parts.clients.of(this.request.context)
    activity?.read(target.requested, lease.bytes, response.errorCode)
    if (response.errorCode === OUT_OF_RANGE) activity?.outOfRange(partition!, target.requested.readOffset)
    if (lease.bytes === 0) return
    if (!this.isFollower) {
      partition!.traffic.outBytes += lease.bytes
      partition!.traffic.requests++
    }
    lease.served?.(endOffsetOfLease(lease))
    this.request.session.partitions.served(target)
    this.throttle?.sent(partition!, lease.bytes)
  }
}
