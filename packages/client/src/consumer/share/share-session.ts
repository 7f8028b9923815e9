/**
 * A member's share session with one broker. Requests are sent one at a time, each with the acknowledgements that have
 * accumulated since the previous request. The session fetches while a handler is idle, and otherwise only sends
 * acknowledgements.
 *
 * The session epoch counts the requests. After an error, a new session begins, and the member keeps its acquired
 * records. After a lost connection, Apache Kafka releases them to other members. Ottla keeps them for a grace period, and
 * confirms them in the first response of the next session (packages/broker/src/share-partition/README.md). The broker's
 * end of a connection can close without notice, so silence counts as a lost connection too.
 */
import { Notifier } from '@ottla/base'
import { pause } from '@ottla/base/time'
import { type ErrorName, errorName, ProtocolError, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import {
  BATCH_MALFORMED,
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  checkCrc,
  isControl,
  isMalformedRecords,
  nextBatchAt,
} from '@ottla/protocol/records'
import type { Client } from '../../client.ts'
import type { Lane } from '../../connections.ts'
import { ConnectionClosedError, DisposedError, UnsupportedVersionError } from '../../errors.ts'
import { backoffMs } from '../../retry.ts'
import { type ConsumerRecord, SingleRecords } from '../fetched-batch.ts'
import { WakeableSleep } from '../group/wakeable-sleep.ts'
import { type AcknowledgedOffset, type Acknowledgement, batchesOf, keyOf } from './acknowledgements.ts'
import { HeldRecord, type Lock } from './held-record.ts'
import { HeldRecords, type HeldRecordsOptions, PARTITION_LOST } from './held-records.ts'
import type { SharedPartition } from './share-membership.ts'
import { ShareRecord } from './share-record.ts'
import { type FetchPlan, type TopicPriorities, WAIT_MS } from './topic-priorities.ts'

/** A record that the broker has delivered. */
export interface Delivery {
  readonly record: ShareRecord
  readonly held: HeldRecord
  readonly session: ShareSession
}

export interface ShareSessionOptions extends Pick<HeldRecordsOptions, 'onFailed' | 'onRepeated'> {
  readonly client: Client
  readonly nodeId: number
  readonly groupId: string
  readonly memberId: string
  /** The partitions that the member reads from this broker. */
  readonly partitions: () => readonly SharedPartition[]
  /** Null if all topics have the same priority. */
  readonly priorities: TopicPriorities | null
  /** The number of records to request in the next fetch. */
  readonly wantedCount: (session: ShareSession) => number
  readonly onRecords: (deliveries: readonly Delivery[]) => void
  /** Called when the leader has changed, or the metadata must be refreshed. */
  readonly onMoved: () => void
  /**
   * Called if the member is not authorized to read one of its topics. Heartbeats do not report this, because they need
   * only the Describe permission.
   */
  readonly onDenied: (topic: string) => void
  /** Called for each fetch that the broker rejects because the next batch of the partition is corrupt. */
  readonly onCorrupt: (topicPartition: SharedPartition) => void
}

const BYTES_MAX = 16 * 1024 * 1024
/**
 * How long an idle session sleeps before it checks for work again, in ms. It is woken earlier when work arrives. While
 * it holds records, it sends a request at this interval, to notice a lost connection within the grace period.
 */
const IDLE_MS = 1_000
/** The member gives up its locks this long before the grace period can end, because it checks them only periodically. */
const GRACE_MARGIN_MS = 500
/**
 * The request timeout while the member holds records. It allows for a slow fsync, and leaves time to reconnect within the
 * grace period.
 */
const SILENCE_MS_MAX = 4_000
/** A member that closes its session gives up after this many failed requests. The first may only reveal a reconnect. */
const END_FAILURES_MAX = 2
/** The shortest wait of a fetch that may hold back acknowledgements, in ms. */
const BUSY_WAIT_MS_MIN = 10
const FINAL_EPOCH = -1
const EPOCH_MAX = 2_147_483_647
/** The `shareAcquireMode` in which the broker never acquires more than `maxRecords` records. */
const RECORD_LIMIT = 1

/**
 * After these errors, the member still holds its records on the broker. Their acknowledgements are sent in the next
 * session.
 */
const SESSION_ERRORS: ReadonlySet<ErrorName> = new Set(['INVALID_SHARE_SESSION_EPOCH', 'SHARE_SESSION_LIMIT_REACHED'])

/** The acknowledgements of a request, by partition key (`keyOf`). */
type AcknowledgementsByPartition = ReadonlyMap<string, readonly Acknowledgement[]>
type Connection = Awaited<ReturnType<Client['connections']['to']>>

interface Response<Row> {
  readonly acquisitionLockTimeoutMs: number
  readonly responses: readonly { readonly topicId: string; readonly partitions: readonly Row[] }[]
}

export class ShareSession {
  readonly records: HeldRecords
  /**
   * The group's `share.delivery.count.limit`. Null unless the broker is an Ottla broker, which supports releasing
   * unprocessed records without increasing their delivery count.
   */
  deliveriesMax: number | null = null
  readonly #options: ShareSessionOptions
  readonly #lane: Lane
  readonly #due: WakeableSleep
  #epoch = 0
  /** The number of sessions that the member has requested. */
  #number = 0
  /** How long the broker keeps the locks without a connection. 0 if it does not. */
  #graceMs = 0
  /** When the last successful request was sent. The grace period cannot have begun earlier. */
  #confirmedMs = 0
  /** The failure since which the broker has not confirmed the locks, and when the member gives them up. */
  #outage: { readonly error: Error; readonly endMs: number } | null = null
  /** The partitions in the broker's session, by partition key (`keyOf`). */
  #known = new Map<string, AcknowledgedOffset>()
  /** When the last request was sent. */
  #sentMs = 0
  /** When the last records arrived. */
  #deliveredMs = 0
  /** The number of consecutive requests that have failed or returned only errors. */
  #failures = 0
  #isWoken = false
  /** Whether the request in flight carries acknowledgements, and the notification of its end. */
  #isAcknowledging = false
  readonly #responses = new Notifier()

  constructor(options: ShareSessionOptions) {
    this.#options = options
    const { connections, ports } = options.client
    this.#lane = connections.newLane('reader')
    this.#due = new WakeableSleep(ports.timers)
    const { onFailed, onRepeated } = options
    this.records = new HeldRecords({ clock: ports.clock, onUnsent: () => this.wake(), onFailed, onRepeated })
  }

  wake(): void {
    if (!this.#isWoken) this.#due.wake()
    this.#isWoken = true
  }

  /** Requests the renewals that are due, and drops the locks that may be lost. Call it several times a second. */
  checkLocks(options: { readonly renews: boolean }): void {
    if (this.#outage !== null) {
      // A new leader knows nothing of the locks.
      const led = new Set(this.#nowMs < this.#outage.endMs ? this.#options.partitions().map(keyOf) : [])
      this.records.keepOnly(({ key }) => led.has(key), this.#outage.error)
    }
    this.records.checkLocks(options)
  }

  /** Resolves when no acknowledgement or renewal is queued or in flight. Rejects with the signal's reason. */
  async acknowledged(signal: AbortSignal): Promise<void> {
    while (this.#isAcknowledging || !this.records.acknowledgements.isEmpty) await this.#responses.wait({ signal })
  }

  /**
   * Runs until `stop` aborts and the in-flight request has completed; `cut` also aborts that request. Rejects if a
   * codec is missing, or with DisposedError if the client is disposed. Other errors are retried.
   */
  async run({ stop: signal, cut }: { readonly stop: AbortSignal; readonly cut: AbortSignal }): Promise<void> {
    const { backoff, ports } = this.#options.client
    while (!signal.aborted) {
      this.#isWoken = false
      const hasSent = await this.#sendNext(cut)
      this.#isAcknowledging = false
      this.#responses.notifyAll()
      if (!hasSent) {
        if (!this.#isWoken) await this.#due.sleep(Math.min(IDLE_MS, this.#keepAliveInMs), signal).catch(() => undefined)
      } else if (this.#failures > 0) {
        const delayMs = Math.min(backoffMs(this.#failures, { backoff, random: ports.random }), WAIT_MS)
        await pause(delayMs, { timers: ports.timers, signal })
      }
    }
  }

  /**
   * Opens a session without acquiring records, which makes the broker initialize the start offsets of a new group. Call
   * it before any records are read. Returns false if it must be retried.
   */
  async open(signal: AbortSignal): Promise<boolean> {
    this.#epoch = 0
    const response = await this.#fetch(
      { partitions: this.#options.partitions(), waitMs: WAIT_MS },
      { recordsMax: 0, signal },
    )
    const errors = response?.responses.flatMap(({ partitions }) =>
      partitions.map(({ errorCode }) => errorName(errorCode)),
    )
    return errors?.every((error) => error === 'NONE' || error === 'TOPIC_AUTHORIZATION_FAILED') === true
  }

  /**
   * Closes the session. Call it after `run` has ended. The broker releases all unacknowledged records to other members.
   */
  async end({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    this.records.releaseDue(Number.POSITIVE_INFINITY)
    try {
      for (let failures = 0; failures < END_FAILURES_MAX && !(await this.#tryToEnd(signal)); failures++);
    } finally {
      this.records.loseAll(new DisposedError('consumer'))
      this.#options.client.connections.closeLane(this.#lane)
    }
  }

  /** Returns false if the broker may still keep records for this member. */
  async #tryToEnd(signal: AbortSignal): Promise<boolean> {
    if (this.#nowMs < (this.#outage?.endMs ?? 0)) await this.#reopen(signal)
    while (this.#epoch > 0 && !this.records.acknowledgements.isEmpty) await this.#acknowledge(this.#epoch, signal)
    if (this.#epoch > 0) await this.#acknowledge(FINAL_EPOCH, signal)
    return this.#outage === null
  }

  /** Opens a session without waiting for records. */
  async #reopen(signal: AbortSignal): Promise<void> {
    await this.#fetch({ partitions: this.#options.partitions(), waitMs: 0 }, { recordsMax: 0, signal })
  }

  /** The time until a request is due even if there is nothing to fetch or to acknowledge. */
  get #keepAliveInMs(): number {
    // The broker may still keep the locks that the member has given up. A new session releases them.
    if (this.#outage !== null && (this.#nowMs < this.#outage.endMs || this.#options.partitions().length > 0)) return 0
    return this.#graceMs === 0 || this.records.isEmpty ? Number.POSITIVE_INFINITY : this.#sentMs + IDLE_MS - this.#nowMs
  }

  get #nowMs(): number {
    return this.#options.client.ports.clock.monotonicMs()
  }

  /** Sends the next request. Returns false if there was nothing to send. */
  async #sendNext(signal: AbortSignal): Promise<boolean> {
    const { acknowledgements } = this.records
    const { nodeId, priorities } = this.#options
    const led = this.#options.partitions()
    const plan = priorities?.plan(nodeId, led) ?? { partitions: led, waitMs: WAIT_MS }
    const recordsMax = plan.partitions.length === 0 ? 0 : this.#options.wantedCount(this)
    if (recordsMax === 0) priorities?.rested(nodeId)
    if (acknowledgements.isEmpty && recordsMax === 0 && this.#keepAliveInMs > 0) return false
    this.#isAcknowledging = !acknowledgements.isEmpty
    // The first request of a session cannot carry acknowledgements, and renewals cannot be combined with a fetch.
    if (this.#epoch === 0 && (!this.records.isEmpty || recordsMax === 0)) await this.#reopen(signal)
    else if (recordsMax > 0 && !acknowledgements.needsOwnRequest) await this.#fetch(plan, { recordsMax, signal })
    else await this.#acknowledge(this.#epoch, signal)
    return true
  }

  async #fetch(
    plan: FetchPlan,
    { recordsMax, signal }: { recordsMax: number; signal: AbortSignal },
  ): Promise<ResponseOf<typeof ShareFetch> | null> {
    const { partitions } = plan
    const isNew = this.#epoch === 0
    if (isNew) this.#known.clear()
    const now = new Map(partitions.map((one) => [keyOf(one), one]))
    const sent: AcknowledgementsByPartition = isNew ? new Map() : this.records.acknowledgements.take()
    const added = partitions.filter((one) => !this.#known.has(keyOf(one)))
    // Acknowledging a record adds its partition to the session. A partition that is no longer read must be removed
    // again, or the broker would lock records that no handler receives.
    const named = new Map(this.#known)
    for (const [key, [first]] of sent) named.set(key, first!.held.topicPartition)
    const forgotten = [...named].filter(([key]) => !now.has(key)).map(([, topicPartition]) => topicPartition)
    const request: RequestInputOf<typeof ShareFetch> = {
      ...this.#identity(this.#epoch),
      maxWaitMs: this.#waitMsOf(plan),
      minBytes: 1,
      maxBytes: BYTES_MAX,
      maxRecords: recordsMax,
      batchSize: Math.max(1, recordsMax),
      shareAcquireMode: RECORD_LIMIT,
      wantsDeliveryCountLimit: true,
      repeatsLastDelivery: true,
      ...(isNew && { sessionNumber: ++this.#number, heldRecords: this.records.byPartition().map(heldRowOf) }),
      topics: topicsOf(added, sent),
      forgottenTopicsData: byTopic(forgotten, ({ partition }) => partition),
    }
    const response = await this.#send(sent, signal, (connection, limits) =>
      connection.request(ShareFetch, request, limits),
    )
    if (response === null) return null
    if (isNew) this.#resume(response)
    this.#known = new Map(now)
    this.deliveriesMax = response.deliveryCountLimit > 0 ? response.deliveryCountLimit : null
    this.records.takesUnprocessed = this.deliveriesMax !== null
    this.#complete(sent, response, ({ acknowledgeErrorCode }) => acknowledgeErrorCode)
    const deliveries = this.#deliveriesIn(response, now)
    const { nodeId, priorities, onRecords } = this.#options
    if (recordsMax > 0) priorities?.fetched(nodeId, { plan, records: deliveries.map(({ record }) => record) })
    if (deliveries.length === 0) return response
    this.#deliveredMs = this.#nowMs
    onRecords(deliveries)
    return response
  }

  /** Drops the records that the broker has not confirmed in the first response of a session. */
  #resume({ reconnectGraceMs, keptRecords }: ResponseOf<typeof ShareFetch>): void {
    this.#graceMs = reconnectGraceMs
    if (this.#outage === null) return
    const kept = new Map(
      keptRecords.map(({ topicId, partitionIndex: partition, offsets }) => [
        keyOf({ topicId, partition }),
        new Set(offsets),
      ]),
    )
    this.records.keepOnly(({ key, offset }) => kept.get(key)?.has(offset) === true, this.#outage.error)
    // The member may have given up records while the request was in flight. Another session releases them.
    const keptCount = keptRecords.reduce((count, { offsets }) => count + offsets.length, 0)
    const { error } = this.#outage
    this.#outage = null
    if (keptCount > this.records.byPartition().flat().length) this.#endSession(error)
  }

  /**
   * An acknowledgement cannot overtake a waiting fetch, and a crash in that time repeats its record. While handlers
   * run, a fetch therefore waits at most half as long as the newest of them has run. A long handler costs about ten
   * further fetches.
   */
  #waitMsOf({ waitMs, rank }: FetchPlan): number {
    if (rank !== undefined || !this.records.hasUnsettled) return waitMs
    const runningMs = this.#nowMs - this.#deliveredMs
    return Math.min(waitMs, Math.max(BUSY_WAIT_MS_MIN, Math.floor(runningMs / 2)))
  }

  async #acknowledge(epoch: number, signal: AbortSignal): Promise<void> {
    const sent = this.records.acknowledgements.take()
    const isRenewAck = sent.values().some((all) => all.some(({ type }) => type === 'renew'))
    const request = { ...this.#identity(epoch), isRenewAck, topics: topicsOf([], sent) }
    const versions = isRenewAck ? { versionMin: 2 } : {}
    const response = await this.#send(sent, signal, (connection, limits) =>
      connection.request(ShareAcknowledge, request, { ...versions, ...limits }),
    )
    if (response === null) return
    this.#failures = 0
    this.#complete(sent, response, ({ errorCode }) => errorCode)
  }

  #lockOf({ acquisitionLockTimeoutMs: lockMs }: Response<unknown>): Lock {
    return { lockMs, endMs: this.#sentMs + lockMs }
  }

  /** Sends a request and returns its response, or null if the whole request has failed. */
  async #send<Answer extends { readonly errorCode: number; readonly errorMessage: string | null }>(
    sent: AcknowledgementsByPartition,
    signal: AbortSignal,
    send: (connection: Connection, limits: { signal: AbortSignal; timeoutMs?: number }) => Promise<Answer>,
  ): Promise<Answer | null> {
    const { client, nodeId } = this.#options
    const hasLease = this.#graceMs > 0 && !this.records.isEmpty
    try {
      // The outage must begin before the new connection, which may hang for longer than the grace period.
      if (hasLease && this.#outage === null && client.connections.ready(nodeId, this.#lane) === null)
        throw new ConnectionClosedError(`The connection to broker ${nodeId} was closed`)
      const connection = await client.connections.to(nodeId, this.#lane, { signal })
      this.#sentMs = this.#nowMs
      const response = await send(connection, hasLease ? { signal, timeoutMs: SILENCE_MS_MAX } : { signal })
      const error = errorName(response.errorCode)
      if (error !== 'NONE') throw new ProtocolError(error, response.errorMessage ?? undefined)
      this.#confirmedMs = this.#sentMs
      this.#epoch = this.#epoch === EPOCH_MAX ? 1 : this.#epoch + 1
      return response
    } catch (error) {
      this.#failed([...sent.values()].flat(), error as Error)
      if (error instanceof DisposedError) throw error
      return null
    }
  }

  #failed(sent: readonly Acknowledgement[], error: Error): void {
    const isRenewal = sent.some(({ type }) => type === 'renew')
    if (error instanceof UnsupportedVersionError && isRenewal) return this.records.notRenewable(sent)
    this.#endSession(error)
    this.#failures++
    this.#options.priorities?.failed(this.#options.nodeId)
    this.#options.onMoved()
    if (this.#outage !== null || (error instanceof ProtocolError && SESSION_ERRORS.has(error.error)))
      this.records.retry(sent)
    else this.records.loseAll(error)
  }

  /** The next request opens a new session, which must confirm the locks in time. */
  #endSession(error: Error): void {
    this.#epoch = 0
    if (this.#graceMs === 0) return
    // After a blocked event loop, the last success is old although the connection may just have closed.
    const endMs = Math.max(this.#confirmedMs + this.#graceMs - GRACE_MARGIN_MS, this.#nowMs + IDLE_MS)
    this.#outage ??= { error, endMs }
  }

  #identity(shareSessionEpoch: number) {
    const { groupId, memberId } = this.#options
    return { groupId, memberId, shareSessionEpoch }
  }

  #complete<Row extends { readonly partitionIndex: number; readonly errorCode: number }>(
    sent: AcknowledgementsByPartition,
    response: Response<Row>,
    codeOf: (row: Row) => number,
  ): void {
    const rows = new Map(
      response.responses.flatMap(({ topicId, partitions }) =>
        partitions.map((row) => [keyOf({ topicId, partition: row.partitionIndex }), row] as const),
      ),
    )
    for (const [key, acknowledgements] of sent) {
      const error = errorName(rows.has(key) ? codeOf(rows.get(key)!) : 0)
      if (error === 'NONE') this.records.stored(acknowledgements, this.#lockOf(response))
      else this.records.rejected(acknowledgements, new ProtocolError(error))
    }
    for (const [key, { errorCode }] of rows) {
      if (errorCode !== 0) this.#options.onMoved()
      const error = errorName(errorCode)
      if (PARTITION_LOST.has(error)) this.records.loseAll(new ProtocolError(error), key)
    }
  }

  #deliveriesIn(response: ResponseOf<typeof ShareFetch>, partitions: ReadonlyMap<string, SharedPartition>): Delivery[] {
    const deliveries: Delivery[] = []
    const lock = this.#lockOf(response)
    let errors = 0
    for (const { topicId, partitions: rows } of response.responses) {
      for (const row of rows) {
        const key = keyOf({ topicId, partition: row.partitionIndex })
        const topicPartition = partitions.get(key)
        if (topicPartition === undefined) continue
        const error = errorName(row.errorCode)
        if (error !== 'NONE') errors++
        if (error === 'TOPIC_AUTHORIZATION_FAILED') this.#options.onDenied(topicPartition.topic)
        if (error === 'CORRUPT_MESSAGE') this.#options.onCorrupt(topicPartition)
        for (const { offset, deliveryCount, record } of acquiredOffsets(topicPartition, row)) {
          const held = new HeldRecord({ topicPartition, key, offset, deliveryCount, lock })
          held.isRepeatedLast = response.repeatsLastDelivery && deliveryCount >= response.deliveryCountLimit
          const { records } = this
          records.add(held)
          if (typeof record === 'string') records.acknowledge(held, record)
          else
            deliveries.push({ record: new ShareRecord({ record, deliveryCount, held, records }), held, session: this })
        }
      }
    }
    // The broker responds immediately if all partitions have an error, so such a response counts as a failure and
    // causes a backoff.
    this.#failures = errors > 0 && errors === partitions.size ? this.#failures + 1 : 0
    return deliveries
  }
}

function heldRowOf(records: readonly HeldRecord[]) {
  const { topicId, partition: partitionIndex } = records[0]!.topicPartition
  const offsets = records.map(({ offset }) => offset)
  return { topicId, partitionIndex, offsets, deliveryCounts: records.map(({ deliveryCount }) => deliveryCount) }
}

function topicsOf(added: readonly AcknowledgedOffset[], sent: AcknowledgementsByPartition) {
  const acknowledged = Array.from(sent.values(), (all) => ({ ...all[0]!.held.topicPartition, batches: batchesOf(all) }))
  const others = added
    .filter((topicPartition) => !sent.has(keyOf(topicPartition)))
    .map((topicPartition) => ({ ...topicPartition, batches: [] }))
  return byTopic([...acknowledged, ...others], ({ partition: partitionIndex, batches: acknowledgementBatches }) => {
    return { partitionIndex, acknowledgementBatches }
  })
}

function byTopic<Partition extends AcknowledgedOffset, Row>(
  topicPartitions: readonly Partition[],
  rowOf: (topicPartition: Partition) => Row,
) {
  const topics = Map.groupBy(topicPartitions, ({ topicId }) => topicId)
  return Array.from(topics, ([topicId, all]) => ({ topicId, partitions: all.map(rowOf) }))
}

type FetchedPartition = ResponseOf<typeof ShareFetch>['responses'][number]['partitions'][number]

interface AcquiredOffset {
  readonly offset: number
  readonly deliveryCount: number
  /**
   * The record at this offset, or else the acknowledge type to send: `gap` for gaps left by compaction and
   * transactions, and `release` for a corrupt or malformed record.
   */
  readonly record: ConsumerRecord | 'gap' | 'release'
}

/**
 * Extracts the acquired records from the batches of a ShareFetch response, which may also contain other records. A
 * malformed batch affects only its own offsets. An error would use up the deliveries of all records that were acquired
 * with it.
 */
export function* acquiredOffsets(
  topicPartition: SharedPartition,
  { records, acquiredRecords }: FetchedPartition,
): Generator<AcquiredOffset> {
  if (acquiredRecords.length === 0) return
  const { batches, endOffset } = dataBatches(records ?? Buffer.alloc(0))
  const fromOffset = acquiredRecords[0]!.firstOffset
  const found = new SingleRecords({ ...topicPartition, fromOffset, untilOffset: Number.POSITIVE_INFINITY }, batches)
  const malformed: Buffer[] = []
  const isGap = (offset: number): boolean =>
    offset < endOffset &&
    !malformed.some((one) => batchBaseOffset(one, 0) <= offset && offset <= batchLastOffset(one, 0))
  let record = nextWellFormed(found, malformed)
  for (const { firstOffset, lastOffset, deliveryCount } of acquiredRecords) {
    for (let offset = firstOffset; offset <= lastOffset; offset++) {
      while (record !== null && record.offset < offset) record = nextWellFormed(found, malformed)
      yield {
        offset,
        deliveryCount,
        record: record?.offset === offset ? record : isGap(offset) ? 'gap' : 'release',
      }
    }
  }
}

/**
 * Like `found.next`, but skips the rest of a batch that cannot be decoded or has an offset beyond its end, and adds it
 * to `malformed`.
 */
function nextWellFormed(found: SingleRecords, malformed: Buffer[]): ConsumerRecord | null {
  for (;;) {
    try {
      const record = found.next()
      if (record === null || record.offset <= batchLastOffset(found.batch, 0)) return record
    } catch (error) {
      if (!isMalformedRecords(error)) throw error
    }
    malformed.push(found.batch)
    found.skipBatch()
  }
}

/** Returns the data batches up to the first corrupt batch. `endOffset` is Infinity if no batch is corrupt. */
function dataBatches(bytes: Buffer): { readonly batches: Buffer[]; readonly endOffset: number } {
  const batches: Buffer[] = []
  let endOffset = 0
  let at = 0
  let next = nextBatchAt(bytes, 0)
  while (next > 0) {
    const batch = bytes.subarray(at, next)
    if (!checkCrc(batch, 0)) return { batches, endOffset }
    if (!isControl(batchAttributes(batch, 0))) batches.push(batch)
    endOffset = batchLastOffset(batch, 0) + 1
    ;[at, next] = [next, nextBatchAt(bytes, next)]
  }
  return { batches, endOffset: next === BATCH_MALFORMED ? endOffset : Infinity }
}
