/**
 * Sends batches to the brokers. Groups the due batches into one Produce request per leader, with at most five requests
 * in flight per broker, and passes each result to the partition's queue.
 *
 * Each send pass checks all partitions that have batches. Passes run at the end of an event-loop turn in which a batch
 * was started, after each response, and when a delay expires. All delays share one timer. They run on the client's
 * active time, so no batch expires because the process was stalled.
 */
import { asError, assert, halvesOf, Notifier } from '@ottla/base'
import { pause, type Timer } from '@ottla/base/time'
import { type ErrorName, errorName, ProtocolError } from '@ottla/protocol'
import type { Client } from '../client.ts'
import type { BrokerConnection } from '../connection.ts'
import type { Lane } from '../connections.ts'
import { DeliveryTimeoutError } from '../errors.ts'
import type { LeaderHint } from '../metadata.ts'
import { backoffMs, isOneOf, isRetriable } from '../retry.ts'
import { LeaderRefresh } from './leader-refresh.ts'
import type { PartitionQueue } from './partition-queue.ts'
import {
  type PartitionResponse,
  type ProduceTransactions,
  type SentBatch,
  sendProduceRequest,
} from './produce-request.ts'
import type { Blame, Delivery, ProducerBatch } from './producer-batch.ts'
import { ProducerIds } from './producer-ids.ts'
import type { ProducerOptions } from './producer-options.ts'
import { blamedRecords, isAboutRecords, isBeforeAppend, isTooLarge, RejectedBatchError } from './rejection.ts'

const ADVICE: Partial<Record<ErrorName, string>> = {
  MESSAGE_TOO_LARGE: "raise the topic's max.message.bytes, or send smaller records",
  RECORD_LIST_TOO_LARGE: "raise the topic's segment.bytes, or send smaller records",
  TOPIC_AUTHORIZATION_FAILED: 'grant the Write ACL on the topic',
  INVALID_REQUIRED_ACKS: 'use acks all, 1 or 0',
  INVALID_TIMESTAMP: "use timestamps within the topic's message.timestamp.before.max.ms and after.max.ms",
  UNSUPPORTED_COMPRESSION_TYPE: 'choose another compression',
}

export interface SenderOptions {
  readonly client: Client
  /** The connection lane used for Produce requests. */
  readonly lane: Lane
  /** Adds partitions to the open transaction; null for a producer without transactions. */
  readonly transactions: SenderTransactions | null
  /** The required acknowledgements: −1 for all in-sync replicas, 1 for the leader only, 0 for none. */
  readonly acks: -1 | 0 | 1
  readonly requestBytesMax: number
  readonly requestTimeoutMs: number
  readonly deliveryTimeoutMs: number
  readonly topicTimeoutMs: number
  readonly isSingleAttempt: boolean
  /** Whether callers are waiting for buffer space. */
  readonly isFull: () => boolean
  /** Called repeatedly while a topic with buffered records does not exist. */
  readonly onTopicMissing: (topic: string) => void
  /** Drops the state of deleted topics, unless one of their queues is needed. Returns whether it has dropped a queue. */
  readonly forgetGone: (isNeeded: (queue: PartitionQueue) => boolean) => boolean
  readonly onLogStart?: ProducerOptions['onLogStart']
  /** Called for each batch that is acknowledged or has failed. */
  readonly onSettled: (batch: ProducerBatch) => void
  /** Splits a batch that the broker has rejected for its records. */
  readonly split: (batch: ProducerBatch, blamed: Blame) => ProducerBatch[]
}

export interface SenderTransactions extends ProduceTransactions {
  /**
   * Whether the partition's batches may be sent now. If not, the implementation calls `schedule` once they may be sent.
   */
  admits(queue: PartitionQueue): boolean
  /** Whether the queue's next batch would continue its sequence. */
  continues(queue: PartitionQueue): boolean
}

/** The maximum number of requests in flight to one broker. */
const REQUESTS_MAX = 5
/** The interval between checks for expired batches, in ms. */
const SWEEP_INTERVAL_MS = 1000

/**
 * The initial backoff if the previous transaction's commit or abort marker has not reached the partition yet, in ms.
 */
const BUSY_RETRY_MS = 20

interface Target {
  readonly nodeId: number
  readonly connection: BrokerConnection
}

/** The broker that responded, and the leader endpoints listed in its response. */
type ResponseSource = Omit<LeaderHint, 'leader'>

export class Sender {
  readonly #options: SenderOptions
  readonly #client: Client
  readonly #identities: ProducerIds
  readonly #active = new Set<PartitionQueue>()
  readonly #requests = new Map<number, number>()
  readonly #connecting = new Set<number>()
  /** The last connection error, by broker. */
  readonly #unreachable = new Map<number, Error>()
  /**
   * Since when the metadata has lacked a queue's topic or partition, in monotonic ms, and its last report within
   * `topicTimeoutMs`.
   */
  readonly #missing = new WeakMap<PartitionQueue, { readonly sinceMs: number; readonly report: unknown }>()
  readonly #disposing = new AbortController()
  #isScheduled = false
  #isObtaining = false
  readonly #leaders: LeaderRefresh
  #timer: Timer | null = null
  #timerMs = Number.POSITIVE_INFINITY
  #sweptMs = 0
  /** The refresh of the metadata after which deleted topics were last dropped. */
  #checkedRefreshMs = Number.NEGATIVE_INFINITY
  /** Notified when no request is in flight. */
  readonly #idle = new Notifier()
  flushing = 0

  constructor(options: SenderOptions) {
    this.#options = options
    this.#client = options.client
    this.#identities = new ProducerIds(options.client.connections)
    const { metadata } = options.client
    this.#leaders = new LeaderRefresh({
      client: options.client,
      isLeaderMissing: () =>
        [...this.#active].some(({ topic, partition }) => metadata.leader(topic, partition) === undefined),
      onRested: () => this.#onLeadersRefreshed(),
      signal: this.#disposing.signal,
    })
  }

  /** Marks the queue as having batches, and schedules a send pass for the end of this event loop turn. */
  wake(queue: PartitionQueue): void {
    this.#active.add(queue)
    this.schedule()
  }

  schedule(): void {
    if (this.#isScheduled || this.#disposing.signal.aborted) return
    this.#isScheduled = true
    this.#client.ports.timers.endOfTurn(() => {
      this.#isScheduled = false
      if (!this.#disposing.signal.aborted) this.#pass()
    })
  }

  /**
   * Fails all pending batches. Resolves when no request is in flight, so that none of these batches can reach a broker
   * later.
   */
  async abandon(error: Error): Promise<void> {
    this.#failAll(error)
    const { signal } = this.#disposing
    while (!signal.aborted && this.#hasInFlight) await this.#idle.wait({ signal })
  }

  /** Permanently fails all pending batches. */
  dispose(error: Error): void {
    this.#disposing.abort(error)
    this.#timer?.cancel()
    const batches = [...this.#active].flatMap((queue) => queue.unsettled())
    for (const batch of batches) this.#complete(batch, () => batch.fail(error))
    this.#active.clear()
  }

  get #hasInFlight(): boolean {
    return this.#requests.values().some((count) => count > 0)
  }

  #pass(): void {
    const nowMs = this.#client.activeTime.monotonicMs()
    if (nowMs - this.#sweptMs >= SWEEP_INTERVAL_MS) this.#sweep(nowMs)
    this.#client.metadata.refreshIfOld()
    while (this.#sendRound(nowMs)) {}
    this.#armTimer(nowMs)
  }

  /**
   * Sends at most one batch of each partition, which is the limit for one Produce request. Returns true if there may be
   * more to send.
   */
  #sendRound(nowMs: number): boolean {
    const groups = new Map<number, SentBatch[]>()
    const bytes = new Map<number, number>()
    const flushing = this.flushing > 0
    const isFull = this.#options.isFull()
    for (const queue of [...this.#active]) {
      const leader = this.#leaderOf(queue)
      if (leader === null || (bytes.get(leader) ?? 0) >= this.#options.requestBytesMax) continue
      const { topicId } = this.#client.metadata.topic(queue.topic)!
      const batch = queue.next(nowMs, { nodeId: leader, topicId, flushing, isFull })
      if (batch === null) continue
      const { compressionError } = batch
      if (compressionError !== null) {
        this.#complete(batch, () => queue.failed(batch, compressionError))
        continue
      }
      const group = groups.get(leader)
      if (group === undefined) groups.set(leader, [{ queue, batch, topicId }])
      else group.push({ queue, batch, topicId })
      bytes.set(leader, (bytes.get(leader) ?? 0) + batch.bytes().length)
      // Move the queue to the end of the list, so that no partition is starved when requests are full.
      this.#active.delete(queue)
      this.#active.add(queue)
    }
    for (const [leader, group] of groups) void this.#send(leader, group)
    return groups.size > 0
  }

  /** Returns the broker to send to. If a prerequisite such as a connection is missing, requests it and returns null. */
  #leaderOf(queue: PartitionQueue): number | null {
    if (queue.isEmpty) {
      this.#active.delete(queue)
      this.#missing.delete(queue)
      return null
    }
    const { transactions } = this.#options
    if (transactions !== null && !transactions.admits(queue)) return null
    if (queue.needsIdentity) this.#provideIdentity(queue)
    const leader = this.#client.metadata.leader(queue.topic, queue.partition)
    if (leader === undefined && !this.#leaders.isBackingOff) {
      this.#leaders.refresh()
      if (this.#client.metadata.topic(queue.topic)?.error === 'UNKNOWN_TOPIC_OR_PARTITION')
        this.#options.onTopicMissing(queue.topic)
    }
    if (leader === undefined) return null
    if ((this.#requests.get(leader.leaderId) ?? 0) >= REQUESTS_MAX) return null
    if (this.#client.connections.ready(leader.leaderId, this.#options.lane) === null) this.#connect(leader.leaderId)
    else return leader.leaderId
    return null
  }

  #onLeadersRefreshed(): void {
    const error = new ProtocolError('LEADER_NOT_AVAILABLE', 'the partition has no known leader')
    this.#onUnsendable(error, (queue) => this.#leaderIdOf(queue) === -1)
    this.schedule()
  }

  /** Called when a prerequisite for sending could not be obtained. That uses up a single attempt. */
  #onUnsendable(error: Error, isAffected: (queue: PartitionQueue) => boolean): void {
    if (!this.#options.isSingleAttempt) return
    for (const queue of [...this.#active].filter(isAffected)) {
      for (const batch of queue.unsettled().filter(({ isInFlight }) => !isInFlight))
        this.#complete(batch, () => queue.failed(batch, singleAttemptError(queue, error)))
    }
  }

  #leaderIdOf({ topic, partition }: PartitionQueue): number {
    return this.#client.metadata.leader(topic, partition)?.leaderId ?? -1
  }

  #provideIdentity(queue: PartitionQueue): void {
    const { current } = this.#identities
    if (current !== null) queue.adopt(current)
    else if (!this.#isObtaining) {
      this.#isObtaining = true
      void this.#obtainIdentity()
    }
  }

  /** Requests a producer id, retrying until it succeeds. Batches may expire meanwhile. */
  async #obtainIdentity(): Promise<void> {
    const { signal } = this.#disposing
    try {
      await this.#identities.obtain({ signal })
    } catch (error) {
      if (signal.aborted) return
      if (!isRetriable(error)) return this.#failAll(asError(error))
      this.#onUnsendable(asError(error), (queue) => queue.needsIdentity)
      // Each failed connection triggers a send pass, so this pause prevents an immediate retry.
      await pause(this.#client.backoff.firstMs, { timers: this.#client.ports.timers, signal })
    } finally {
      this.#isObtaining = false
    }
    this.schedule()
  }

  #connect(nodeId: number): void {
    if (this.#connecting.has(nodeId)) return
    this.#connecting.add(nodeId)
    const ended = (): void => {
      this.#connecting.delete(nodeId)
      this.schedule()
    }
    const connected = (): void => {
      this.#unreachable.delete(nodeId)
      ended()
    }
    // A failed connection triggers a metadata refresh, because the broker may have a new address or may no longer be
    // the leader.
    const failed = (error: Error): void => {
      this.#unreachable.set(nodeId, error)
      this.#onUnsendable(error, (queue) => this.#leaderIdOf(queue) === nodeId)
      this.#leaders.refresh()
      ended()
    }
    const { lane, client } = this.#options
    client.connections.to(nodeId, lane, { signal: this.#disposing.signal }).then(connected, failed)
  }

  async #send(nodeId: number, group: readonly SentBatch[]): Promise<void> {
    const connection = this.#client.connections.ready(nodeId, this.#options.lane)
    assert(connection !== null, 'Batches must be grouped only for an open connection')
    this.#requests.set(nodeId, (this.#requests.get(nodeId) ?? 0) + 1)
    try {
      await this.#exchange({ nodeId, connection }, group)
    } catch (error) {
      await this.#onRequestFailed({ nodeId, connection }, group, asError(error))
    } finally {
      this.#requests.set(nodeId, this.#requests.get(nodeId)! - 1)
      if (this.#idle.hasWaiters && !this.#hasInFlight) this.#idle.notifyAll()
      this.schedule()
    }
  }

  async #exchange({ nodeId, connection }: Target, group: readonly SentBatch[]): Promise<void> {
    const { acks, requestTimeoutMs, transactions } = this.#options
    const responses = await sendProduceRequest(connection, group, { acks, requestTimeoutMs, transactions })
    if (responses === null) {
      for (const sent of group) this.#stored(sent, { baseOffset: -1, logAppendTimeMs: -1 })
      return
    }
    const from = { by: nodeId, endpoints: responses.endpoints }
    for (const sent of group) this.#onResponse(sent, { response: responses.responseFor(sent), from })
  }

  /** A request that is too large for the broker has not been sent, so it is halved, and then its only batch is split. */
  async #onRequestFailed(target: Target, group: readonly SentBatch[], error: Error): Promise<void> {
    if (!(error instanceof ProtocolError && isTooLarge(error))) {
      for (const sent of group) this.#onFailure(sent, error)
      if (isRetriable(error)) this.#leaders.refresh()
    } else if (group.length === 1) {
      const advice = 'raise that setting, or send smaller records'
      this.#onRejected(group[0]!, { error: produceError(group[0]!, error.error, { reason: error.message, advice }) })
    } else {
      const send = (half: readonly SentBatch[]) =>
        this.#exchange(target, half).catch((failure: unknown) => this.#onRequestFailed(target, half, asError(failure)))
      await Promise.all(halvesOf(group).map(send))
    }
  }

  #onResponse(sent: SentBatch, result: { response: PartitionResponse | undefined; from: ResponseSource }): void {
    const { response } = result
    const error = response === undefined ? 'UNKNOWN_SERVER_ERROR' : errorName(response.errorCode)
    // DUPLICATE_SEQUENCE_NUMBER is a success: the batch is already stored, but the broker no longer has its offset.
    if (response !== undefined && (error === 'NONE' || error === 'DUPLICATE_SEQUENCE_NUMBER'))
      this.#stored(sent, response)
    else this.#onErrorCode(sent, error, result)
  }

  #onErrorCode(
    sent: SentBatch,
    error: ErrorName,
    { response, from }: { response: PartitionResponse | undefined; from: ResponseSource },
  ): void {
    const { queue, topicId } = sent
    const reason = response?.recordErrors[0]?.batchIndexErrorMessage ?? response?.errorMessage ?? null
    const failure = produceError(sent, error, {
      reason: response === undefined ? 'the partition is missing from the response' : reason,
    })
    if (isAboutRecords(failure)) return this.#onRejected(sent, { error: failure, response: response! })
    if (failure.retriable && !isBusy(failure)) this.#leaders.refresh()
    const topicPartition = { topic: queue.topic, topicId, partition: queue.partition }
    const hint = response && { ...from, leader: response.currentLeader }
    const hasNewLeader = hint !== undefined && this.#client.metadata.learnLeader(topicPartition, hint)
    this.#onFailure(sent, failure, { atOnce: hasNewLeader })
  }

  #stored(
    { queue, batch }: SentBatch,
    response: { baseOffset: number; logAppendTimeMs: number; logStartOffset?: number },
  ): void {
    if (batch.isSettled) return
    const { baseOffset, logAppendTimeMs } = response
    this.#options.onLogStart?.(queue, response.logStartOffset ?? -1)
    const { topic, partition } = queue
    this.#complete(batch, () => queue.succeeded(batch, { topic, partition, baseOffset, logAppendTimeMs }))
  }

  /** Splits a batch that was rejected for its records, until only the calls at fault are left to fail. */
  #onRejected(sent: SentBatch, { error, response }: { error: ProtocolError; response?: PartitionResponse }): void {
    const { queue, batch } = sent
    if (batch.isSettled) return
    if (!queue.isHead(batch)) return queue.requeue(batch)
    batch.separateCalls()
    const blamed: Blame = response === undefined ? new Map() : blameOf(sent, { error: error.error, response })
    const reject = (part: ProducerBatch): void => this.#complete(part, () => queue.rejected(part, { error, blamed }))
    const canSplit = isTooLarge(error) ? batch.isDivisible : batch.callCount > 1
    if (!canSplit || blamed.size === batch.callCount) return reject(batch)
    const parts = this.#options.split(batch, blamed)
    queue.replace(batch, { parts, isTooLarge: isTooLarge(error) })
    if (blamed.size > 0) reject(parts[0]!)
  }

  /** Retries the batch if the error is retriable, and fails it otherwise. */
  #onFailure({ queue, batch }: SentBatch, error: Error, { atOnce } = { atOnce: false }): void {
    if (batch.isSettled) return
    batch.hasUnknownAttempt ||= !(error instanceof ProtocolError && isBeforeAppend(error.error))
    const isLost = isSequenceLost(error)
    // The batch was in flight behind one that was rejected for its records.
    if (isLost && !isFenced(error) && !queue.isHead(batch) && !queue.isFailing) return queue.requeue(batch)
    const nowMs = this.#client.activeTime.monotonicMs()
    const isExpired = nowMs - batch.sinceMs >= this.#options.deliveryTimeoutMs
    const final = isExpired ? this.#timeoutError(queue, error) : this.#finalError({ queue, batch }, error)
    if (final !== null) return this.#complete(batch, () => queue.failed(batch, final))
    if (isLost) this.#loseSequence(queue, batch, error)
    if (batch.lastError === null && !isBusy(error)) this.#emitRetried({ queue, batch }, error)
    const { random } = this.#client.ports
    const backoff = isBusy(error) ? { ...this.#client.backoff, firstMs: BUSY_RETRY_MS } : this.#client.backoff
    const waitMs = atOnce ? 0 : backoffMs(queue.failures + 1, { backoff, random })
    queue.retry(batch, error, nowMs + waitMs)
  }

  /** Returns the error with which the batch fails, or null if it is retried. */
  #finalError({ queue, batch }: Pick<SentBatch, 'queue' | 'batch'>, error: Error): Error | null {
    if (isSequenceLost(error)) {
      // A transactional producer gets a new epoch only by ending the transaction. A new epoch could also duplicate a
      // part of a stored batch.
      const keepsEpoch = this.#options.transactions !== null || batch.origin?.mayBeStored === true
      return keepsEpoch && (isFenced(error) || queue.isHead(batch)) ? error : null
    }
    if (!isRetriable(error)) return error
    return this.#options.isSingleAttempt && !isBusy(error) ? singleAttemptError(queue, error) : null
  }

  /**
   * Handles a sequence error. If an older batch has failed, an out-of-order error is only a consequence of that
   * failure.
   */
  #loseSequence(queue: PartitionQueue, batch: ProducerBatch, error: Error): void {
    const renew = isFenced(error)
    if (!renew && !queue.isHead(batch)) return
    if (renew && queue.identity !== null) this.#identities.discard(queue.identity)
    queue.loseSequence({ renew })
  }

  #emitRetried({ queue, batch }: Pick<SentBatch, 'queue' | 'batch'>, error: Error): void {
    const { topic, partition } = queue
    this.#client.events.emit({ type: 'send-retried', topic, partition, recordCount: batch.recordCount, error })
  }

  #complete(batch: ProducerBatch, complete: () => void): void {
    complete()
    const { events } = this.#client
    if (batch.wasStored) {
      events.recordsSent += batch.recordCount
      events.bytesSent += batch.sizeBytes
    } else events.recordsFailed += batch.recordCount
    this.#options.onSettled(batch)
  }

  /** Fails batches whose delivery timeout has expired. */
  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    for (const queue of this.#active) {
      this.#failIfMissing(queue, nowMs)
      for (const batch of queue.expire(nowMs - this.#options.deliveryTimeoutMs)) {
        this.#complete(batch, () => batch.fail(this.#timeoutError(queue, batch.lastError)))
      }
    }
    this.#forgetGone()
  }

  /**
   * The report of a deletion may come from a lagging broker, and the leader would take a new queue's first batch for a
   * duplicate of an old one. So no new queue may get a producer id and epoch that a dropped queue has used.
   */
  #forgetGone(): void {
    const { refreshedMs } = this.#client.metadata
    if (refreshedMs === this.#checkedRefreshMs) return
    this.#checkedRefreshMs = refreshedMs
    const { forgetGone, transactions } = this.#options
    const hasDropped = forgetGone((queue) => !queue.isEmpty || transactions?.continues(queue) === true)
    const { current } = this.#identities
    if (hasDropped && current !== null) this.#identities.discard(current)
  }

  /**
   * Fails the batches of a deleted topic, or of a partition that its successor lacks, after the time that a first send
   * would wait. A broker must report it again at the end of that time, because the cached report may come from a
   * lagging broker that has since become unreachable.
   */
  #failIfMissing(queue: PartitionQueue, nowMs: number): void {
    const report = this.#client.metadata.topic(queue.topic)
    const { error, partitions } = report ?? {}
    const isMissing = error === 'NONE' ? queue.partition >= partitions!.length : error === 'UNKNOWN_TOPIC_OR_PARTITION'
    const earlier = this.#missing.get(queue) ?? { sinceMs: nowMs, report }
    const isOver = nowMs - earlier.sinceMs >= this.#options.topicTimeoutMs && report !== earlier.report
    if (isMissing && !isOver) this.#missing.set(queue, { sinceMs: earlier.sinceMs, report })
    else this.#missing.delete(queue)
    if (!isMissing || !isOver) return
    const text = `Cannot deliver to "${queue.topic}-${queue.partition}": the ${error === 'NONE' ? 'partition' : 'topic'} no longer exists`
    const failure = new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION', text)
    for (const batch of queue.expire(Number.POSITIVE_INFINITY)) this.#complete(batch, () => batch.fail(failure))
  }

  #timeoutError(queue: PartitionQueue, lastError: Error | null): DeliveryTimeoutError {
    const cause = this.#unreachable.get(this.#leaderIdOf(queue)) ?? lastError
    const error = this.#client.metadata.topic(queue.topic)?.error ?? 'NONE'
    const reason =
      cause?.message ??
      (error === 'NONE' ? 'its leader could not be reached' : `the metadata request for the topic returned ${error}`)
    const where = `"${queue.topic}-${queue.partition}"`
    const text = `Cannot deliver to ${where} within ${this.#options.deliveryTimeoutMs} ms: ${reason}`
    return new DeliveryTimeoutError(text, cause === null ? {} : { cause })
  }

  #failAll(error: Error): void {
    for (const queue of this.#active) {
      for (const batch of queue.expire(Number.POSITIVE_INFINITY)) this.#complete(batch, () => batch.fail(error))
    }
  }

  #armTimer(nowMs: number): void {
    if (this.#active.size === 0) {
      // A pending timer would keep an idle producer from being garbage collected.
      this.#timer?.cancel()
      this.#timer = null
      return
    }
    let wakeMs = this.#sweptMs + SWEEP_INTERVAL_MS
    for (const queue of this.#active) {
      const queueMs = queue.wakeMs()
      if (queueMs > nowMs) wakeMs = Math.min(wakeMs, queueMs)
    }
    this.#armAt(Math.max(wakeMs, nowMs + 1))
  }

  #armAt(atMs: number): void {
    if (this.#timer !== null && this.#timerMs <= atMs) return
    this.#timer?.cancel()
    this.#timerMs = atMs
    const delayMs = Math.max(0, atMs - this.#client.activeTime.monotonicMs())
    this.#timer = this.#client.activeTime.after(delayMs, () => {
      this.#timer = null
      this.schedule()
    })
  }
}

/** Builds an error that includes the partition, the batch size, the broker's reason, and a remedy. */
function produceError(
  { queue, batch }: SentBatch,
  error: ErrorName,
  { reason, advice = ADVICE[error] }: { reason: string | null; advice?: string | undefined },
): ProtocolError {
  const size = `${batch.recordCount} ${batch.recordCount === 1 ? 'record' : 'records'} in ${batch.bytes().length} bytes`
  const remedy = advice === undefined ? '' : `; ${advice}`
  const because = reason === null || reason === '' ? '' : ` (${reason})`
  const Failure = isBeforeAppend(error) && !batch.mayBeStored ? RejectedBatchError : ProtocolError
  return new Failure(
    error,
    `Cannot produce ${size} to "${queue.topic}-${queue.partition}": ${error}${because}${remedy}`,
  )
}

function blameOf(sent: SentBatch, { error, response }: { error: ErrorName; response: PartitionResponse }): Blame {
  const deliveries = sent.batch.deliveries()
  const blamed = new Map<Delivery, Error>()
  for (const { batchIndex, batchIndexErrorMessage: reason } of blamedRecords(error, response)) {
    const delivery = deliveries[batchIndex]
    if (delivery !== undefined && !blamed.has(delivery))
      blamed.set(delivery, produceError(sent, error, { reason: reason ?? response.errorMessage }))
  }
  return blamed
}

function singleAttemptError({ topic, partition }: PartitionQueue, cause: Error): DeliveryTimeoutError {
  return new DeliveryTimeoutError(`Cannot deliver to "${topic}-${partition}" without a retry: ${cause.message}`, {
    cause,
  })
}

/** Whether the error indicates a sequence number mismatch between the broker and the producer. */
function isSequenceLost(error: Error): boolean {
  return isFenced(error) || isOneOf(error, ['OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID'])
}

/**
 * Whether the broker has seen a newer epoch of this producer id, in which case the producer needs a new producer id.
 */
function isFenced(error: Error): boolean {
  return isOneOf(error, ['INVALID_PRODUCER_EPOCH'])
}

/**
 * Whether the marker of the producer's previous transaction has not reached the partition yet, which takes a few
 * milliseconds.
 */
function isBusy(error: Error): boolean {
  return isOneOf(error, ['CONCURRENT_TRANSACTIONS'])
}
