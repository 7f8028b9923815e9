/**
 * The share coordinator client. Partition leaders and group coordinators use it to read and write share-partition state
 * on whichever broker coordinates it. Requests to the local broker bypass the network.
 *
 * A group's operations for the same broker within one event loop turn are batched into one request. A consumer that
 * acknowledges records in many partitions thus waits for one request, and the coordinator writes and fsyncs the
 * request's updates together.
 *
 * Requests are retried during a coordinator failover. A write may then be executed twice, which is idempotent: see
 * state-batches.ts.
 */
import { deferred, getOrInsert, OffsetSet } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import { exponentialBackoffMs, retry, type Timers } from '@ottla/base/time'
import { NO_LEADER } from '@ottla/metadata'
import { type AnyApi, errorName, ProtocolError, type RequestOf } from '@ottla/protocol'
import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import type { BrokerConnections } from '../runtime/broker-connections.ts'
import type { ShareCoordinator } from './share-coordinator.ts'
import type { WriteRequest } from './share-machine.ts'
import { coordinatorKey, type SharePartitionId, type SharePartitionState } from './share-partition-state.ts'
import {
  deleteStates,
  initializeStates,
  readStates,
  type StatesResponse,
  summarizeStates,
  writeStates,
} from './share-requests.ts'

export interface ShareStatesOptions extends WithProbes {
  readonly brokerId: number
  readonly coordinator: ShareCoordinator
  readonly lines: Pick<BrokerConnections, 'send'>
  /** Whether this broker leads the partition, according to its metadata. */
  readonly isLeader: (id: SharePartitionId) => boolean
  readonly timers: Timers
}

/**
 * The initial retry backoff, which doubles with each attempt. All attempts together take at least 15 s, which is longer
 * than a leader election.
 */
const PAUSE_MS = 50
const PAUSE_MS_MAX = 1000
const ATTEMPTS_MAX = 20
/** The maximum number of partitions per request. */
const BATCH_PARTITIONS_MAX = 200
/** How long the simulator delays a write when it injects the `share-write-delayed` fault. */
const DELAYED_WRITE_MS = 300

const RETRIABLE_ERRORS: ReadonlySet<string> = new Set([
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_LOAD_IN_PROGRESS',
])

type LocalHandler<A extends AnyApi, Fields> = (
  coordinator: ShareCoordinator,
  request: RequestOf<A>,
) => Promise<StatesResponse<Fields>>

interface StateSummary
  extends Pick<SharePartitionState, 'stateEpoch' | 'leaderEpoch' | 'startOffset' | 'deliveryCompleteCount'> {
  /** The encoded set of the finished offsets, if it was requested, and the coordinator's version reports it. */
  readonly finished: Buffer | null
}

/** Operations that are batched into one request. */
interface RequestBatch {
  readonly topics: Map<string, Map<number, object>>
  count: number
  readonly response: Promise<StatesResponse<unknown>>
}

/**
 * Methods reject with the coordinator's ProtocolError, or with COORDINATOR_NOT_AVAILABLE if no coordinator responds.
 */
export class ShareStates implements Disposable {
  readonly #options: ShareStatesOptions
  readonly #stopped = new AbortController()
  readonly #batches = new Map<string, RequestBatch>()

  constructor(options: ShareStatesOptions) {
    this.#options = options
  }

  /** Creates or reinitializes the share-partition state. Called by the group coordinator. */
  async initialize(
    id: SharePartitionId,
    start: Pick<SharePartitionState, 'stateEpoch' | 'startOffset'>,
  ): Promise<void> {
    await this.#request({ api: InitializeShareGroupState, handle: initializeStates }, id, start)
  }

  /** Reads the share-partition state, and fences the writes of earlier leaders. Called by the partition leader. */
  async read(
    id: SharePartitionId,
    leaderEpoch: number,
  ): Promise<
    Pick<SharePartitionState, 'stateEpoch' | 'startOffset' | 'writerEpoch' | 'batches' | 'finished' | 'dueIndex'>
  > {
    const route = { api: ReadShareGroupState, handle: readStates }
    const { stateBatches: batches, ...read } = await this.#requestAsLeader(route, id, { leaderEpoch })
    const { stateEpoch, startOffset, writerEpoch, dueIndex } = read
    const finished = read.finished === null ? new OffsetSet() : OffsetSet.decode(read.finished)
    return { stateEpoch, startOffset, writerEpoch, batches, finished, dueIndex }
  }

  /** Writes changes to the share-partition state. Called by the partition leader. */
  async write(id: SharePartitionId, changes: Omit<WriteRequest, 'id'>): Promise<void> {
    const { batches: stateBatches, ...fields } = changes
    const { probes, timers } = this.#options
    if (probes?.buggify('share.write-delayed')) await timers.sleep(DELAYED_WRITE_MS)
    if (probes?.buggify('share.write-lost')) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
    await this.#requestAsLeader({ api: WriteShareGroupState, handle: writeStates }, id, { ...fields, stateBatches })
    if (probes?.buggify('share.write-reply-lost')) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
  }

  async delete(id: SharePartitionId): Promise<void> {
    await this.#request({ api: DeleteShareGroupState, handle: deleteStates }, id, {})
  }

  /**
   * Reads the state summary without side effects. The start offset and the delivery complete count are -1 if unknown.
   */
  summary(id: SharePartitionId, { withFinished = false } = {}): Promise<StateSummary> {
    const route = { api: ReadShareGroupStateSummary, handle: summarizeStates }
    return this.#request(route, id, { leaderEpoch: -1, withFinished })
  }

  /** Aborts the requests that are waiting for a coordinator. */
  [Symbol.dispose](): void {
    this.#stopped.abort(new ProtocolError('COORDINATOR_NOT_AVAILABLE'))
  }

  /**
   * A deleted topic takes its states with it. Like Kafka's, the coordinator then rejects a read or a write as invalid,
   * which consumers would see as UNKNOWN_SERVER_ERROR. Only a summary is rejected with UNKNOWN_TOPIC_OR_PARTITION.
   *
   * A former leader does not wait for an unreachable coordinator, because its consumers wait with it before they turn
   * to the new leader.
   */
  async #requestAsLeader<A extends AnyApi, Fields>(
    how: { readonly api: A; readonly handle: LocalHandler<A, Fields> },
    id: SharePartitionId,
    fields: object,
  ): Promise<Fields> {
    try {
      const givesUp = (error: ProtocolError): boolean => error.cause !== undefined && !this.#options.isLeader(id)
      return await this.#request({ ...how, givesUp }, id, fields)
    } catch (error) {
      if (error instanceof ProtocolError && error.error === 'INVALID_REQUEST') await this.summary(id)
      throw error
    }
  }

  #request<A extends AnyApi, Fields>(
    how: {
      readonly api: A
      readonly handle: LocalHandler<A, Fields>
      readonly givesUp?: (error: ProtocolError) => boolean
    },
    id: SharePartitionId,
    fields: object,
  ): Promise<Fields> {
    return retry(() => this.#requestOnce(how, id, fields), {
      timers: this.#options.timers,
      signal: this.#stopped.signal,
      canRetry: (error, failures) =>
        error instanceof ProtocolError &&
        RETRIABLE_ERRORS.has(error.error) &&
        failures < ATTEMPTS_MAX &&
        how.givesUp?.(error) !== true,
      backoffMs: (failures) => exponentialBackoffMs(failures, { firstMs: PAUSE_MS, maxMs: PAUSE_MS_MAX }),
    })
  }

  async #requestOnce<A extends AnyApi, Fields>(
    { api, handle }: { readonly api: A; readonly handle: LocalHandler<A, Fields> },
    id: SharePartitionId,
    fields: object,
  ): Promise<Fields> {
    const { coordinator } = this.#options
    const { groupId, topicId, partition } = id
    const leader = (await coordinator.topic.coordinatingPartitionOf(coordinatorKey(id)))?.leader ?? NO_LEADER
    if (leader === NO_LEADER) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
    const key = `${api.key} ${leader} ${groupId}`
    let gathered = this.#batches.get(key)
    const isFull = gathered === undefined || gathered.count >= BATCH_PARTITIONS_MAX
    if (isFull || gathered?.topics.get(topicId)?.has(partition) === true) {
      gathered = this.#addToBatch({ api, handle }, { key, leader, groupId })
    }
    getOrInsert(gathered!.topics, topicId, () => new Map()).set(partition, fields)
    gathered!.count++
    const { results } = (await gathered!.response) as StatesResponse<Fields>
    const partitions = results.find((topic) => topic.topicId === topicId)?.partitions
    const result = partitions?.find((one) => one.partition === partition)
    if (result === undefined)
      throw new ProtocolError(
        'UNKNOWN_SERVER_ERROR',
        'The response of the share coordinator has no result for the partition',
      )
    if (result.errorCode !== 0) throw new ProtocolError(errorName(result.errorCode), result.errorMessage ?? undefined)
    return result
  }

  /** Adds the operation to a request that is sent at the end of the event loop turn. */
  #addToBatch<A extends AnyApi, Fields>(
    { api, handle }: { readonly api: A; readonly handle: LocalHandler<A, Fields> },
    { key, leader, groupId }: { readonly key: string; readonly leader: number; readonly groupId: string },
  ): RequestBatch {
    const { brokerId, coordinator, lines, timers } = this.#options
    const topics: RequestBatch['topics'] = new Map()
    const { promise, resolve, reject } = deferred<StatesResponse<unknown>>()
    const gathered: RequestBatch = { topics, count: 0, response: promise }
    this.#batches.set(key, gathered)
    timers.soon(() => {
      if (this.#batches.get(key) === gathered) this.#batches.delete(key)
      const rows = Array.from(topics, ([topicId, requested]) => ({
        topicId,
        partitions: Array.from(requested, ([partition, fields]) => ({ partition, ...fields })),
      }))
      const request = { groupId, topics: rows } as unknown as RequestOf<A>
      const response =
        leader === brokerId ? handle(coordinator, request) : lines.send(leader, api, request).catch(throwUnavailable)
      ;(response as Promise<StatesResponse<unknown>>).then(resolve, reject)
    })
    return gathered
  }
}

/** Throws the error for a request that received no response. The coordinator may still have executed the request. */
function throwUnavailable(cause: unknown): never {
  throw new ProtocolError('COORDINATOR_NOT_AVAILABLE', undefined, { cause })
}
