/**
 * Acquires and acknowledges jobs with Kafka's share protocol (KIP-932), for one caller. Each job has a dedicated share
 * session. A request with the final session epoch is valid on any connection and in any session state, so any gateway
 * can acknowledge the job and close the session in one request.
 */
import type { Client, Lane } from '@ottla/client'
import { ACKNOWLEDGE_TYPES, type AcknowledgeType, acquiredOffsets, type ConsumerRecord } from '@ottla/client/consumer'
import { attemptOf } from '@ottla/client/queue'
import { errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import type { Receipt } from './receipt.ts'
import { ExclusiveLanes, type SessionLane, SessionLanes } from './session-lanes.ts'

const FINAL_EPOCH = -1
/**
 * The `shareAcquireMode` in which a broker never returns more than `maxRecords`. Like lock renewal, this mode requires
 * API version 2.
 */
const RECORD_LIMIT = 1
const REQUEST = { versionMin: 2, timeoutMs: 10_000 }
const FETCH_BYTES_MAX = 1024 * 1024
/**
 * Acknowledgements use several connections, so that concurrent acknowledgements can share an fsync. A connection serves
 * one request at a time.
 */
const ACKNOWLEDGE_LANES = 16
/**
 * A lock is released when its connection closes. The host closes a caller's client after 10 idle minutes, and by
 * default a broker also closes an idle connection after that time, so the gateway cannot guarantee a longer lock.
 */
const LOCK_MS_MAX = 9 * 60_000

export interface Job {
  readonly receipt: Receipt
  readonly record: ConsumerRecord
  readonly lockMs: number
  /**
   * The acknowledgement type that returns an undelivered job to the queue. Only Ottla brokers can do so without
   * counting a delivery attempt.
   */
  readonly undo: AcknowledgeType
}

/** A share session with one leader. */
export interface Session extends Pick<Receipt, 'nodeId' | 'memberId' | 'topicId'> {
  /** The queue name, which is both the topic name and the group id. */
  readonly queue: string
  readonly partitions: readonly number[]
}

interface Acknowledged {
  readonly partition: number
  readonly offset: number
  readonly type: AcknowledgeType
}

export class JobLocks {
  readonly #client: Client
  readonly #lanes: SessionLanes
  readonly #exclusiveLanes: ExclusiveLanes
  readonly #acknowledgeLanes: readonly Lane[]
  /** Whether the brokers are known to be Ottla brokers, which support multiple share sessions per connection. */
  #isOttla = false
  #rotation = 0

  constructor(client: Client) {
    this.#client = client
    this.#lanes = new SessionLanes(client)
    this.#exclusiveLanes = new ExclusiveLanes(client)
    this.#acknowledgeLanes = Array.from({ length: ACKNOWLEDGE_LANES }, () => client.connections.newLane('reader'))
  }

  /**
   * Returns null if the leader has no job. The session then holds no lock, and its member id can be reused. A long poll
   * blocks its connection, so the caller passes separate connections for long polls.
   */
  async acquire(
    session: Session,
    waiting: { readonly waitMs: number; readonly lanes: SessionLanes } | null,
  ): Promise<Job | null> {
    const { queue, nodeId, memberId, topicId } = session
    for (;;) {
      const lane = this.#laneOf(memberId, waiting?.lanes ?? this.#lanes)
      const response = await this.#open(session, { lane, recordsMax: 1, waitMs: waiting?.waitMs ?? 0 })
      const rows = response.responses.flatMap(({ partitions }) => partitions)
      const acquired = rows.flatMap((row) => {
        const topicPartition = { topic: queue, topicId, partition: row.partitionIndex }
        return Array.from(acquiredOffsets(topicPartition, row), (one) => ({
          ...one,
          partition: topicPartition.partition,
        }))
      })
      if (acquired.length === 0) return noJob(rows, queue)
      const undo: AcknowledgeType = this.#isOttla ? 'unprocessed' : 'release'
      const job = acquired.find(({ record }) => typeof record !== 'string')
      // Compaction and transaction markers leave offsets that have no record.
      const others = acquired
        .filter((one) => one !== job)
        .map((one) => ({ ...one, type: typeof one.record === 'string' ? one.record : undo }))
      if (others.length > 0) await this.#send(session, { lane: lane.lane, epoch: 1, acknowledged: others })
      if (job === undefined) continue
      const { partition, offset, deliveryCount } = job
      const record = job.record as ConsumerRecord
      const attempt = attemptOf({ headers: record.headers, deliveryCount })
      const isLastOfCopy = this.#isOttla && attempt > deliveryCount && attempt >= response.deliveryCountLimit
      const receipt = { nodeId, topicId, partition, offset, memberId, deliveryCount, isLastOfCopy }
      return { receipt, record, lockMs: lockMsOf(response), undo }
    }
  }

  /** Resolves with the remaining lock duration in ms, once the broker has stored the acknowledgement. */
  async acknowledge(
    queue: string,
    { receipt, type }: { readonly receipt: Receipt; readonly type: AcknowledgeType },
  ): Promise<number> {
    const session = { ...receipt, queue, partitions: [receipt.partition] }
    const acknowledged = [{ ...receipt, type }]
    if (!this.#client.connections.brokers.has(receipt.nodeId)) await this.#client.metadata.refresh()
    // A broker that has left the cluster has lost its locks.
    if (!this.#client.connections.brokers.has(receipt.nodeId)) throw new ProtocolError('SHARE_SESSION_NOT_FOUND')
    if (type !== 'renew') {
      const lane = this.#acknowledgeLanes[this.#rotation++ % ACKNOWLEDGE_LANES]!
      await this.#send(session, { lane, epoch: FINAL_EPOCH, acknowledged })
      this.#exclusiveLanes.close(receipt.memberId)
      return 0
    }
    // The job stays locked if the same member opens a new session. The new session has a known epoch, and its
    // connection stays open until the renewed lock expires.
    const lane = this.#laneOf(receipt.memberId, this.#lanes)
    const response = await this.#open(session, { lane, recordsMax: 0, waitMs: 0 })
    await this.#send(session, { lane: lane.lane, epoch: 1, acknowledged })
    return lockMsOf(response)
  }

  #laneOf(memberId: string, shared: SessionLanes): SessionLane {
    return (this.#isOttla ? null : this.#exclusiveLanes.of(memberId)) ?? shared.current()
  }

  async #open(
    { queue, nodeId, memberId, topicId, partitions }: Session,
    { lane, recordsMax, waitMs }: { lane: SessionLane; recordsMax: number; waitMs: number },
  ): Promise<ResponseOf<typeof ShareFetch>> {
    const request = {
      groupId: queue,
      memberId,
      shareSessionEpoch: 0,
      maxWaitMs: waitMs,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      maxRecords: recordsMax,
      batchSize: 1,
      shareAcquireMode: RECORD_LIMIT,
      wantsDeliveryCountLimit: true,
      topics: [
        { topicId, partitions: partitions.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] })) },
      ],
      forgottenTopicsData: [],
    }
    const connection = await this.#client.connections.to(nodeId, lane.lane)
    const response = await connection.request(ShareFetch, request, { ...REQUEST, waitMs })
    throwIfFailed(response.errorCode, queue)
    this.#isOttla ||= response.deliveryCountLimit > 0
    lane.holdFor(lockMsOf(response))
    return response
  }

  async #send(
    { queue, nodeId, memberId, topicId }: Session,
    { lane, epoch, acknowledged }: { lane: Lane; epoch: number; acknowledged: readonly Acknowledged[] },
  ): Promise<void> {
    const partitions = Array.from(
      Map.groupBy(acknowledged, ({ partition }) => partition),
      ([partitionIndex, all]) => ({
        partitionIndex,
        acknowledgementBatches: all.map(({ offset, type }) => ({
          firstOffset: offset,
          lastOffset: offset,
          acknowledgeTypes: [ACKNOWLEDGE_TYPES[type]],
        })),
      }),
    )
    const isRenewAck = acknowledged.some(({ type }) => type === 'renew')
    const request = {
      groupId: queue,
      memberId,
      shareSessionEpoch: epoch,
      isRenewAck,
      topics: [{ topicId, partitions }],
    }
    const connection = await this.#client.connections.to(nodeId, lane)
    const { errorCode, responses } = await connection.request(ShareAcknowledge, request, REQUEST)
    throwIfFailed(errorCode, queue)
    for (const row of responses.flatMap((topic) => topic.partitions)) throwIfFailed(row.errorCode, queue)
  }
}

function lockMsOf({ acquisitionLockTimeoutMs }: ResponseOf<typeof ShareFetch>): number {
  return Math.min(acquisitionLockTimeoutMs, LOCK_MS_MAX)
}

function noJob(rows: readonly { readonly errorCode: number }[], queue: string): null {
  for (const { errorCode } of rows) throwIfFailed(errorCode, queue)
  return null
}

function throwIfFailed(errorCode: number, queue: string): void {
  const error = errorName(errorCode)
  if (error !== 'NONE') throw new ProtocolError(error, `A request for the queue "${queue}" failed: ${error}`)
}
