/**
 * Tracks the batches that the application is processing, at most one per partition. A batch is taken from the fetcher
 * and leased in one synchronous step. Records that the application does not finish are redelivered.
 */
import { assert, Notifier } from '@ottla/base'
import { AsyncValue } from '@ottla/base/call-scope'
import { pause, type Timers } from '@ottla/base/time'
import type { Client } from '../../client.ts'
import type { FetchedBatch } from '../fetched-batch.ts'
import type { Fetcher } from '../fetcher.ts'
import type { BlockingRecords } from './blocking-records.ts'
import { Delivery, type DeliveryHost, type NamedWork } from './delivery.ts'
import type { HandlerCall } from './handler-call.ts'
import type { NewOffset } from './offset-requests.ts'
import type { OwnedPartition } from './owned-partition.ts'
import type { OwnedPartitions } from './owned-partitions.ts'
import { Work } from './processing-timeout.ts'
import { Rewinds } from './rewinds.ts'
import type { SessionLease } from './session-lease.ts'

/**
 * The async context of a handler, by which `leave`, `ready` and `seek` avoid waiting for their own caller. It never
 * decides which records are processed.
 */
export interface Caller {
  /** The running handler call, or null after the call has ended. */
  call: HandlerCall | null
}

/** A call of `forEach` or `forEachBatch`, or a loop over records or batches. */
export interface Reader {
  /** The number of partitions that the reader processes concurrently. */
  readonly concurrency: number
  readonly callsHandlers: boolean
  /** Whether the reader handles records of one partition concurrently. */
  readonly isKeyed: boolean
}

const NO_READER: Reader = { concurrency: 1, callsHandlers: false, isKeyed: false }

export interface Merging {
  /** Small batches of a partition are merged up to this many records. 0 disables merging. */
  readonly recordsMax: number
  /**
   * Whether to merge only the batches of the current visit to the partition, which leaves the order of the records as
   * it is.
   */
  readonly isWithinVisit?: boolean
}

export interface TakeOptions extends Merging {
  readonly signal: AbortSignal
}

export interface DeliveriesOptions {
  readonly client: Client
  readonly group: string
  readonly fetcher: Fetcher
  readonly partitions: OwnedPartitions
  readonly session: SessionLease
  readonly batchRecordsMax: number
  readonly blockingRecords: BlockingRecords
  /** Called with an error that is fatal to the member. */
  readonly onError: (error: Error) => void
}

export class Deliveries {
  readonly #options: DeliveriesOptions
  readonly #host: DeliveryHost
  readonly #fetcher: Fetcher
  readonly #partitions: OwnedPartitions
  readonly #session: SessionLease
  readonly #current = new Set<Delivery>()
  readonly #deliveryEnded = new Notifier()
  readonly #timers: Timers
  /** Tracks the application's processing time while no reader is active. */
  #workOutsideReader = new Work()
  /** The record or batch at which a loop has exited, until the next delivery. */
  #loopExit: NamedWork | null = null
  readonly rewinds: Rewinds
  /** Whether the reader is stopping. */
  #isDraining = false
  #failed: OwnedPartition | null = null
  readonly callers = new AsyncValue<Caller>()
  #reader: Reader = NO_READER

  constructor(options: DeliveriesOptions) {
    const { client, fetcher, partitions, session, batchRecordsMax } = options
    this.#options = options
    this.#session = session
    this.#timers = client.ports.timers
    this.#fetcher = fetcher
    this.#partitions = partitions
    this.rewinds = new Rewinds({ client, group: options.group, deliveries: this.#current, reader: () => this.#reader })
    this.#host = { session, activeTime: client.activeTime, batchRecordsMax, doOthersWait: () => fetcher.probe() }
  }

  /** The batches that handlers of `forEach` and `forEachBatch` are processing. */
  get handled(): Delivery[] {
    return this.#reader.callsHandlers ? [...this.#current] : []
  }

  /** The batch that a loop over records or batches is processing, or null. */
  get ofLoop(): Delivery | null {
    return this.#reader.callsHandlers ? null : (this.#current.values().next().value ?? null)
  }

  /** The partition whose handler has ended the last reader with an error, until its next delivery. */
  get failed(): OwnedPartition | null {
    return this.#failed
  }

  get reader(): Reader {
    return this.#reader
  }

  get areRead(): boolean {
    return this.#reader !== NO_READER
  }

  /** The work that is subject to the processing timeout. */
  get works(): Iterable<Work> {
    // A handler that has paused the consumer may wait indefinitely, but must not keep a stop waiting.
    if (this.#partitions.areAllPaused && !this.#isDraining) return []
    return this.areRead ? this.#current : [this.#workOutsideReader]
  }

  /** The partitions that a handler or a loop is processing. */
  get inProgress(): OwnedPartition[] {
    return Array.from(this.#current, ({ owned }) => owned)
  }

  /** The partitions in which the application may still report aborted work as finished. */
  get aborted(): OwnedPartition[] {
    const lost = this.inProgress.filter(({ progress }) => progress.isLost)
    return [...lost, ...this.#partitions.all.filter(({ hasAbortedWork }) => hasAbortedWork)]
  }

  /** Whether a delivery is still in progress although its partition was lost. */
  get hasLostWork(): boolean {
    return this.inProgress.some(({ progress }) => progress.isLost)
  }

  /** Resolves when no such delivery is left, or the signal has aborted. */
  async lostWorkEnded(signal: AbortSignal): Promise<void> {
    while (this.hasLostWork && !signal.aborted) await this.#deliveryEnded.wait({ signal }).catch(() => {})
  }

  /** The record or batch at which a loop has exited, unless the application has committed or sought since. */
  get loopExit(): NamedWork | null {
    if (this.#loopExit === null) return null
    const { delivery, nextOffset } = this.#loopExit
    const { progress } = delivery.owned
    return progress.generation !== delivery.generation || progress.isDeclared(nextOffset) ? null : this.#loopExit
  }

  /** The deliveries with a record in progress, which the application has neither committed nor sent to a transaction. */
  get unnamed(): Delivery[] {
    return [...this.#current].filter(({ hasUnnamedWork }) => hasUnnamedWork)
  }

  /** Finds the work that ends before this offset, if it is in progress. */
  find({ topic, partition, offset: nextOffset }: NewOffset): NamedWork | null {
    const { isKeyed } = this.#reader
    for (const delivery of this.#current) {
      const { owned } = delivery
      if (owned.topic === topic && owned.partition === partition && delivery.isAt(nextOffset, { isKeyed }))
        return { delivery, nextOffset, isRunning: true }
    }
    return null
  }

  beginReading(reader: Reader): void {
    assert(!this.areRead, 'A consumer supports only one reader at a time')
    this.#reader = reader
    this.#fetcher.readSideBySide(reader.concurrency)
  }

  endReading(): void {
    this.#workOutsideReader = new Work()
    this.#reader = NO_READER
    this.#isDraining = false
  }

  /**
   * The handler call of the current async context, or null outside a handler. That handler may be awaiting the current
   * operation.
   */
  get ofCaller(): HandlerCall | null {
    return this.callers.value?.call ?? null
  }

  /** Stops all deliveries. Each delivery ends once its records in progress are finished. */
  drain(): void {
    this.#isDraining = true
    for (const delivery of this.#current) delivery.drain()
  }

  /** Begins no further record, because other members may own the partitions. */
  expire(): void {
    for (const delivery of this.#current) delivery.expire()
  }

  /**
   * Waits for the next batch of a partition that the application is not processing, and for a session that is known to
   * be alive. Rejects with the fetcher's errors.
   */
  async take(options: TakeOptions): Promise<Delivery> {
    const { signal } = options
    for (;;) {
      signal.throwIfAborted()
      if (!this.#session.isHeld && this.#partitions.areAssigned) {
        await this.#partitions.changes.wait({ signal })
        continue
      }
      const batch = this.#fetcher.poll()
      if (batch === undefined) await this.#fetcher.changed({ signal })
      else {
        const delivery = this.#begin(batch, options)
        if (delivery !== null) return delivery
      }
    }
  }

  /** Ends a delivery. If the batch is unfinished, its remainder becomes the partition's next batch. */
  end(delivery: Delivery): void {
    const { owned, batch, isExhausted } = delivery
    delivery.end()
    this.#current.delete(delivery)
    this.#deliveryEnded.notifyAll()
    if (delivery.hasFailed && !delivery.isHalved && !isExhausted && delivery.pauseMs === 0) this.#failed = owned
    if (!isExhausted && !this.#reader.callsHandlers) this.#exitLoop(delivery)
    // Keep tracking the lost partition, because the application may still hold uncommitted results for a record that
    // will be redelivered.
    if (delivery.isGivenUp && delivery.lease.isProcessedLate) this.#partitions.handedOver ??= owned
    const hasRest = owned.progress.end(delivery.lease, { isExhausted })
    if (hasRest) this.#fetcher.putBack(batch, { hasFailed: delivery.hasFailed })
    this.#fetcher.spend(batch, delivery.busyMs)
    const isRewound = this.rewinds.deliveryEnded(delivery)
    owned.release()
    if (delivery.isShown) this.#fetcher.memory.keep(batch)
    else if (isExhausted && !hasRest) this.#fetcher.memory.free(batch)
    if (!(hasRest || isRewound) || delivery.pauseMs === 0) this.#fetcher.release(batch)
    else void this.#releaseAfter(pause(delivery.pauseMs, { timers: this.#timers, signal: owned.beginBackoff() }), batch)
    const { blocking } = delivery
    if (blocking === null) return
    const error = this.#options.blockingRecords.expired(
      blocking,
      [...this.#current].flatMap((other) => other.blocking ?? []),
    )
    if (error !== null) this.#options.onError(error)
  }

  /** A loop cannot distinguish a `break` from an error, so the record at which it exits is not processed. */
  #exitLoop(delivery: Delivery): void {
    delivery.checkSession()
    const nextOffset = delivery.progress.yieldedOffset
    if (nextOffset !== null) this.#loopExit = { delivery, nextOffset, isRunning: false }
    delivery.progress.discardYielded()
  }

  /** Starts delivering a batch. Returns null if none of its records can be delivered now. */
  #begin(batch: FetchedBatch, { recordsMax, isWithinVisit = false }: Merging): Delivery | null {
    const owned = this.#partitions.get(batch)
    assert(owned?.position === batch.position, 'The fetcher must return batches only for owned partitions')
    const wait = this.#waitBefore(owned)
    if (wait !== null) {
      this.#fetcher.putBack(batch)
      void this.#releaseAfter(wait, batch)
      return null
    }
    // A retried batch is not merged with further batches, so that its attempts can be counted.
    const isAlone = recordsMax === 0 || owned.progress.hasRest
    const due = isAlone ? batch : this.#fetcher.join(batch, recordsMax, { isWithinVisit })
    const delivery = Delivery.begin(owned, { batch: due, host: this.#host })
    if (delivery === null) this.#fetcher.release(batch)
    else {
      this.#loopExit = null
      this.rewinds.deliveryBegan()
      this.#current.add(delivery)
    }
    return delivery
  }

  /** Returns what the partition's next delivery must wait for, or null. */
  #waitBefore(owned: OwnedPartition): Promise<unknown> | null {
    if (owned.progress.needsLookup) return this.#partitions.resolve(owned)
    if (owned !== this.#failed) return null
    this.#failed = null
    // Another failure would stop the concurrent handlers again, so they finish their batches first.
    return this.#current.size === 0 ? null : Promise.all(this.inProgress.map((other) => other.released()))
  }

  /**
   * Releases the batch's partition after `wait` resolves. Until then, the fetcher returns no batch of that partition.
   */
  async #releaseAfter(wait: Promise<unknown>, batch: FetchedBatch): Promise<void> {
    await wait
    this.#fetcher.release(batch)
  }
}
