/**
 * Sends the markers of ended transactions to the leaders of their partitions. A few requests can be in flight to each
 * broker, so that a transaction does not wait for another transaction's fsyncs. Further markers are queued, and batched
 * into the next request. Each marker is retried until the partition's current leader has written it.
 *
 * A partition that no longer exists needs no marker. Markers for a leaderless partition are held back. A partition that
 * returns INVALID_PRODUCER_EPOCH has committed a newer epoch of the producer (write-markers.ts), and will never accept
 * the marker. Kafka abandons the delivery in this case, and the transaction stays prepared.
 */

import { assert, deferred, getOrInsert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, type Timers, withTimeout } from '@ottla/base/time'
import { type MetadataImage, NO_LEADER } from '@ottla/metadata'
import { errorName, type RequestInputOf, type ResponseInputOf } from '@ottla/protocol'
import type { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import type { TopicPartition } from './decisions.ts'
import { isPrepared, type Transaction, type TransactionPartitions, type TransactionVersion } from './transaction.ts'

export type MarkersRequest = RequestInputOf<typeof WriteTxnMarkers>
export type MarkersResponse = ResponseInputOf<typeof WriteTxnMarkers>

export interface MarkerDeliveryOptions extends WithProbes {
  readonly image: () => MetadataImage
  /** Sends the request to a broker, which may be this one. Rejects if there is no response. */
  readonly write: (brokerId: number, request: MarkersRequest) => Promise<MarkersResponse>
  /** Whether this broker still coordinates the transactional id. */
  readonly isCoordinator: (transactionalId: string) => boolean
  /** Called when all required markers of the transaction have been written. For `nextOpenAt`, see `unrecordedNext`. */
  readonly onDelivered: (transaction: Transaction, nextOpenAt: TransactionPartitions) => void
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export interface EndedTransaction {
  readonly transaction: Transaction
  /** The leader epoch of the coordinator's partition. Partitions reject markers from an earlier coordinator. */
  readonly coordinatorEpoch: number
}

/** The backoff before a marker is retried. */
const RETRY_MS = 100
/** The maximum number of markers in one request. */
const MARKERS_MAX = 1_000
/** The maximum number of requests in flight to one broker. */
const REQUESTS_MAX = 10

interface Delivery extends EndedTransaction {
  /** The partitions whose marker has not been written yet, keyed by `partitionKey`. */
  readonly left: Map<string, TopicPartition>
  readonly nextOpenAt: TopicPartition[]
  readonly beganMs: number
  readonly over: PromiseWithResolvers<void>
  isOver: boolean
}

/** The partitions in a transaction that are led by the same broker. */
interface Marker {
  readonly delivery: Delivery
  readonly topics: Map<string, number[]>
}

interface Destination {
  readonly waiting: Marker[]
  /** The number of requests in flight. */
  requests: number
  /** Whether a call of `#send` is scheduled. */
  isDue: boolean
}

export class MarkerDelivery implements Disposable {
  readonly #options: MarkerDeliveryOptions
  readonly #deliveries = new Map<string, Delivery>()
  readonly #destinations = new Map<number, Destination>()
  #isDisposed = false

  constructor(options: MarkerDeliveryOptions) {
    this.#options = options
  }

  /** Starts sending the markers of an ended transaction, unless they are already being sent. */
  deliver(ended: EndedTransaction): void {
    const { transaction, coordinatorEpoch } = ended
    assert(isPrepared(transaction), 'Markers may be sent only for a prepared transaction')
    const known = this.#deliveries.get(transaction.transactionalId)
    if (known !== undefined) {
      // Skip only an identical delivery. A state that was reloaded from the log does not reflect the partitions'
      // earlier responses, so its markers are sent again.
      if (known.transaction === transaction && known.coordinatorEpoch === coordinatorEpoch) return
      this.#remove(known)
    }
    const left: Delivery['left'] = new Map()
    for (const [topic, indexes] of transaction.partitions) {
      for (const index of indexes) left.set(partitionKey(topic, index), { topic, index })
    }
    const beganMs = this.#options.clock.monotonicMs()
    const delivery: Delivery = { ...ended, left, nextOpenAt: [], beganMs, over: deferred<void>(), isOver: false }
    this.#deliveries.set(transaction.transactionalId, delivery)
    this.#options.probes?.reach('transaction.prepared')
    this.#route(delivery, [...left.values()])
  }

  /**
   * Returns the partitions whose marker is still pending, or null if no markers are being sent for the transactional
   * id.
   */
  pendingPartitionsOf(transactionalId: string): TransactionPartitions | null {
    const delivery = this.#deliveries.get(transactionalId)
    return delivery === undefined ? null : byTopic(delivery.left.values())
  }

  /**
   * Waits until no markers are being sent for the transactional id. Resolves with false if the delivery has not
   * finished within `withinMs` of its start.
   */
  async delivered(transactionalId: string, withinMs: number): Promise<boolean> {
    const delivery = this.#deliveries.get(transactionalId)
    if (delivery === undefined) return true
    const { clock, timers } = this.#options
    const leftMs = delivery.beganMs + withinMs - clock.monotonicMs()
    if (leftMs <= 0) return false
    await withTimeout(() => delivery.over.promise, { timers, timeoutMs: leftMs })
    return delivery.isOver
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    for (const delivery of [...this.#deliveries.values()]) this.#remove(delivery)
  }

  #route(delivery: Delivery, partitions: readonly TopicPartition[]): void {
    const image = this.#options.image()
    const markers = new Map<number, Marker>()
    const leaderless: TopicPartition[] = []
    for (const partition of partitions) {
      const leader = image.topicsByName.get(partition.topic)?.partitions[partition.index]?.leader
      if (leader === undefined) this.#markerWritten(delivery, partition)
      else if (leader === NO_LEADER) leaderless.push(partition)
      else {
        const marker = markers.get(leader) ?? { delivery, topics: new Map<string, number[]>() }
        markers.set(leader, marker)
        getOrInsert(marker.topics, partition.topic, () => []).push(partition.index)
      }
    }
    for (const [leader, marker] of markers) this.#enqueue(leader, marker)
    if (leaderless.length > 0) this.#routeLater(delivery, leaderless)
    this.#endIfAllWritten(delivery)
  }

  #routeLater(delivery: Delivery, partitions: readonly TopicPartition[]): void {
    this.#options.timers.after(RETRY_MS, () => {
      if (delivery.isOver) return
      // Check locally whether this broker is still the coordinator. The partition leaders would report a coordinator
      // change, but they may be unavailable for a long time.
      if (!this.#options.isCoordinator(delivery.transaction.transactionalId)) return this.#abandon(delivery)
      this.#route(delivery, partitions)
    })
  }

  #enqueue(leader: number, marker: Marker): void {
    const destination = this.#destinations.get(leader) ?? { waiting: [], requests: 0, isDue: false }
    this.#destinations.set(leader, destination)
    destination.waiting.push(marker)
    if (destination.isDue) return
    destination.isDue = true
    // Send in a microtask, so that the markers of all transactions that end now are batched into one request.
    void Promise.resolve().then(() => this.#send(leader, destination))
  }

  #send(leader: number, destination: Destination): void {
    destination.isDue = false
    while (destination.waiting.length > 0 && destination.requests < REQUESTS_MAX && !this.#isDisposed) {
      const markers = destination.waiting.splice(0, MARKERS_MAX).filter(({ delivery }) => !delivery.isOver)
      if (markers.length === 0) continue
      destination.requests++
      void this.#sendMarkers(leader, markers).then(() => {
        destination.requests--
        this.#send(leader, destination)
      })
    }
  }

  async #sendMarkers(leader: number, markers: readonly Marker[]): Promise<void> {
    let response: MarkersResponse | null = null
    try {
      response = await this.#options.write(leader, { markers: markers.map(markerRow) })
    } catch (error) {
      this.#options.logger.debug('WriteTxnMarkers request to a broker failed; retrying', {
        event: 'transaction.marker-write-failed',
        leader,
        error,
      })
    }
    if (this.#options.probes?.buggify('transaction.marker-response-lost')) response = null
    for (const [i, marker] of markers.entries()) this.#handleResult(marker, response?.markers[i])
  }

  /** Handles the result for one marker. The response lists the results in request order. */
  #handleResult({ delivery, topics }: Marker, result: MarkersResponse['markers'][number] | undefined): void {
    if (delivery.isOver) return
    const rows = new Map<string, { readonly errorCode: number; readonly hasNextBegun?: boolean | undefined }>()
    for (const { name, partitions } of result?.topics ?? []) {
      for (const row of partitions) rows.set(partitionKey(name, row.partitionIndex), row)
    }
    const toRetry: TopicPartition[] = []
    for (const [topic, indexes] of topics) {
      for (const index of indexes) {
        const row = rows.get(partitionKey(topic, index))
        const error = row && errorName(row.errorCode)
        if (error === 'TRANSACTION_COORDINATOR_FENCED') return this.#abandon(delivery)
        if (row?.hasNextBegun === true) delivery.nextOpenAt.push({ topic, index })
        if (error === 'NONE' || error === 'INVALID_PRODUCER_EPOCH') this.#markerWritten(delivery, { topic, index })
        else toRetry.push({ topic, index })
      }
    }
    if (toRetry.length > 0) this.#routeLater(delivery, toRetry)
    this.#endIfAllWritten(delivery)
  }

  #markerWritten(delivery: Delivery, { topic, index }: TopicPartition): void {
    delivery.left.delete(partitionKey(topic, index))
  }

  #endIfAllWritten(delivery: Delivery): void {
    if (delivery.isOver || delivery.left.size > 0) return
    this.#options.probes?.reach('transaction.markers-delivered')
    // Complete the transaction first, so that a waiting request sees the completed state.
    this.#options.onDelivered(delivery.transaction, byTopic(delivery.nextOpenAt))
    this.#remove(delivery)
  }

  /** Stops the delivery, because another broker has become the coordinator and sends the markers. */
  #abandon(delivery: Delivery): void {
    this.#options.logger.info(
      'Stopped sending transaction markers: another broker is now the transaction coordinator',
      {
        event: 'transaction.marker-delivery-stopped',
        transactionalId: delivery.transaction.transactionalId,
      },
    )
    this.#remove(delivery)
  }

  #remove(delivery: Delivery): void {
    delivery.isOver = true
    delivery.over.resolve()
    const { transactionalId } = delivery.transaction
    if (this.#deliveries.get(transactionalId) === delivery) this.#deliveries.delete(transactionalId)
  }
}

function markerRow({ delivery, topics }: Marker): MarkersRequest['markers'][number] {
  const { transaction, coordinatorEpoch } = delivery
  return {
    producerId: transaction.producerId,
    producerEpoch: transaction.epoch,
    transactionResult: transaction.state === 'PrepareCommit',
    topics: Array.from(topics, ([name, partitionIndexes]) => ({ name, partitionIndexes })),
    coordinatorEpoch,
    transactionVersion: transaction.version satisfies TransactionVersion,
  }
}

function byTopic(topicPartitions: Iterable<TopicPartition>): TransactionPartitions {
  const partitions = new Map<string, Set<number>>()
  for (const { topic, index } of topicPartitions) getOrInsert(partitions, topic, () => new Set()).add(index)
  return partitions
}

/** Builds a map key for a partition. The separator is a colon, because topic names cannot contain one. */
function partitionKey(topic: string, index: number): string {
  return `${topic}:${index}`
}
