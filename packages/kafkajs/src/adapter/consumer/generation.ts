/**
 * Reads a member's partitions from one rebalance to the next. It passes batches to the handler, each partition in
 * order, and applies pauses, seeks and retries between two batches of a partition. Whatever the handler has not
 * resolved is delivered again.
 *
 * No message is delivered while the member's session may have expired, because another member may own the partitions by
 * then. After a handler has failed, every other partition with fetched records delivers a batch before the retry or the
 * crash.
 */
import { Notifier } from '@ottla/base'
import { pause } from '@ottla/base/time'
import { listOffsets, unlessAborted } from '@ottla/client'
import {
  EventLoopShare,
  type FetchedBatch,
  Fetcher,
  type MemberIdentity,
  partitionKey,
  type SessionLease,
} from '@ottla/client/consumer'
import { BEGINNING } from '../constants.ts'
import { mappedError } from '../error-mapping.ts'
import { KafkaJSError } from '../errors.ts'
import { Batch } from './batch.ts'
import type { Selection } from './controls.ts'
import { callEachBatch, callEachMessage, type HandlerHost } from './handlers.ts'
import { OwnedOffsets, type OwnedPartition } from './owned-offsets.ts'
import { continuationOf } from './progress.ts'
import type { Session } from './settings.ts'

/** How often a generation whose session may have expired checks whether a heartbeat has confirmed it, in ms. */
const SESSION_CHECK_MS = 100
/**
 * How long the first fetches of a generation may take before a failed handler crashes the consumer without them, in ms.
 */
const FIRST_FETCH_MS_MAX = 500

export interface GenerationOptions {
  readonly identity: MemberIdentity
  readonly lease: SessionLease
  readonly isAssignmentCurrent: () => boolean
  readonly rejoin: () => void
  readonly crash: (error: unknown) => void
  /** Changes the pauses of the running consumer, because a handler may resume its partition after a restart. */
  readonly setPaused: (selection: Selection, isPaused: boolean) => void
  readonly newest: () => Generation
}

export class Generation implements HandlerHost {
  readonly session: Session
  readonly offsets: OwnedOffsets
  readonly share: EventLoopShare
  readonly lease: SessionLease
  ending: HandlerHost['ending'] = null
  readonly #options: GenerationOptions
  readonly #fetcher: Fetcher
  readonly #ended = new AbortController()
  /** The batches and seeks in progress. They never reject. */
  readonly #tasks = new Set<Promise<void>>()
  readonly #taskEnded = new Notifier()
  /** The monotonic time of `start`. */
  #startedMs: number | null = null
  #finishing: Promise<void> | null = null

  constructor(session: Session, options: GenerationOptions) {
    this.session = session
    this.#options = options
    this.offsets = new OwnedOffsets(session, { identity: options.identity, onSuperseded: () => this.giveUp() })
    this.#fetcher = new Fetcher(session.client, {
      ...session.settings.fetch,
      reportsProgress: true,
      rewindsRecreated: true,
      showsControl: true,
      topicTimeoutMs: Number.POSITIVE_INFINITY,
    })
    this.lease = options.lease
    this.share = new EventLoopShare(session.client.ports, options.lease)
  }

  get newest(): HandlerHost {
    return this.#options.newest()
  }

  get isAssignmentCurrent(): boolean {
    return this.#options.isAssignmentCurrent()
  }

  /**
   * Starts reading the partitions that `offsets` has loaded. Those with the fewest batches are fetched first, in case
   * of another crash.
   */
  start(): void {
    if (this.ending !== null) return
    this.#startedMs = this.session.connection.ports.clock.monotonicMs()
    const partitions = [...this.offsets.partitions.values()].sort(
      (a, b) => this.#batchCountOf(a) - this.#batchCountOf(b),
    )
    this.#fetcher.add(partitions.map(({ position }) => position))
    this.applyControls()
    this.#dispatch().catch((error: unknown) => this.#fail(error))
  }

  /** Delivers nothing more. */
  end(reason: 'rebalance' | 'stop'): void {
    if (this.ending !== 'stop') this.ending = reason
    this.#ended.abort()
  }

  giveUp(): void {
    if (this.ending !== null) return
    this.end('rebalance')
    this.#options.rejoin()
  }

  /** Called after `end`. Waits for the running handlers, and commits what they have processed. Never rejects. */
  finish(): Promise<void> {
    this.#finishing ??= (async () => {
      await Promise.all(this.#tasks)
      await this.#fetcher[Symbol.asyncDispose]()
      this.offsets.rememberPositions()
      await this.offsets.finish()
    })()
    return this.#finishing
  }

  applyControls(): void {
    for (const owned of this.offsets.partitions.values()) this.#steer(owned)
    this.#taskEnded.notifyAll()
  }

  setPaused({ topic, partition }: OwnedPartition, isPaused: boolean): void {
    this.#options.setPaused([{ topic, partitions: [partition] }], isPaused)
  }

  /** A handler may resolve an offset after it has returned. The partition then continues from there. */
  resolve(key: string, nextOffset: number): void {
    const owned = this.offsets.partitions.get(key)
    if (owned === undefined) return
    if (owned.silentSeconds !== null) owned.silentSeconds = 0
    else if (this.ending === null && nextOffset !== owned.resolved) this.#fetcher.moveTo(owned.position, nextOffset)
    owned.resolved = nextOffset
  }

  async #dispatch(): Promise<void> {
    const { signal } = this.#ended
    const { config, connection } = this.session
    while (!signal.aborted) {
      if (this.#tasks.size >= config.concurrency) {
        await this.#taskEnded.wait({ signal })
        continue
      }
      if (!this.isAssignmentCurrent) {
        await pause(SESSION_CHECK_MS, { timers: connection.ports.timers, signal })
        continue
      }
      const first = this.#fetcher.poll()
      if (first !== undefined) this.#run(this.offsets.partitions.get(partitionKey(first))!, first)
      else {
        this.#followResets()
        await this.#fetcher.changed({ signal })
      }
    }
  }

  /**
   * An offset beyond the end of the log must not stay committed. Once the log has grown past it, a restart would skip
   * records.
   */
  #followResets(): void {
    for (const owned of this.offsets.partitions.values()) {
      const { position } = owned
      if (position.offset >= owned.resolved || owned.isBusy || this.#fetcher.holds(position)) continue
      this.session.controls.seek(position)
      this.#steer(owned)
    }
  }

  /** Processes a batch, or without one the pending seek. The task has the partition to itself. */
  #run(owned: OwnedPartition, batch: FetchedBatch | null): void {
    owned.isBusy = true
    // The task starts after it is registered, because a handler may stop the consumer before its first await.
    const task: Promise<void> = Promise.resolve()
      .then(() => (batch === null ? this.#seek(owned) : this.#process(owned, batch)))
      .catch((error: unknown) => this.#fail(error))
      .then(() => {
        owned.isBusy = false
        this.#tasks.delete(task)
        if (batch !== null) this.session.batchCounts.set(owned.key, this.#batchCountOf(owned) + 1)
        // The pauses and seeks that were requested meanwhile apply before the fetcher offers the partition's next
        // batch.
        this.#steer(owned)
        if (batch !== null) this.#fetcher.release(batch)
        this.#taskEnded.notifyAll()
      })
    this.#tasks.add(task)
  }

  /** Lets the fetcher deliver the partition only if it is idle and not paused, and starts a pending seek. */
  #steer(owned: OwnedPartition): void {
    if (this.#startedMs === null || this.ending !== null || owned.isBusy) return
    const { controls } = this.session
    const isSeeking = controls.seeks.has(owned.key)
    if (isSeeking || owned.isBackingOff || controls.isPaused(owned)) this.#fetcher.pause(owned.position)
    else this.#fetcher.resume(owned.position)
    if (isSeeking) this.#run(owned, null)
  }

  async #seek(owned: OwnedPartition): Promise<void> {
    const { client, controls, settings } = this.session
    const { topic, partition, key, position } = owned
    const target = controls.seeks.get(key)!
    let { offset } = target
    if (offset < 0) {
      const query = { topic, partition, at: offset === BEGINNING ? ('beginning' as const) : ('end' as const) }
      offset = (
        await listOffsets(client, [query], { isolation: settings.fetch.isolation, signal: this.#ended.signal })
      )[0]!.offset
    }
    if (controls.seeks.get(key) !== target) return
    controls.seeks.delete(key)
    this.#fetcher.moveTo(position, offset)
    owned.resolved = offset
    await this.#autoCommit()
  }

  async #process(owned: OwnedPartition, first: FetchedBatch): Promise<void> {
    const fetcher = this.#fetcher
    const { config, controls, settings } = this.session
    const fetched = fetcher.join(first, Number.POSITIVE_INFINITY, { bytesMax: settings.fetch.partitionBytesMax })
    fetcher.memory.keep(fetched)
    const batch = await Batch.of(fetched)
    const turn = config.concurrency > 1 ? this.share.nextInLine() : this.share.next()
    if (turn !== null) await turn
    // The position differs from the resolved offset after aborted records, or after a reset.
    owned.resolved = fetched.fromOffset
    const isWanted =
      this.ending === null && this.isAssignmentCurrent && !controls.seeks.has(owned.key) && !controls.isPaused(owned)
    const failure = isWanted ? await this.#deliver(owned, batch) : null
    const { resolved } = owned
    if (resolved > fetched.fromOffset) owned.failures = 0
    const isInterrupted = failure !== null || controls.isPaused(owned) || !this.isAssignmentCurrent
    const next = continuationOf(resolved, fetched, { isInterrupted })
    if (next === 'fetch') fetcher.moveTo(owned.position, resolved)
    else if (next === 'rest') fetcher.putBack(fetched.startingAt(resolved))
    await this.#autoCommit()
    if (failure !== null) this.#backOff(owned, failure.error).catch((error: unknown) => this.#fail(error))
  }

  /** Rejects when the generation ends, because `finish` then waits for the commit, with a timeout. */
  async #autoCommit(): Promise<void> {
    if (this.session.config.autoCommit) await unlessAborted(this.offsets.autoCommit(), this.#ended.signal)
  }

  /** Returns what the handler has thrown, or null. */
  async #deliver(owned: OwnedPartition, batch: Batch): Promise<{ error: unknown } | null> {
    const { connection, config } = this.session
    const { topic, partition, highWatermark } = batch
    const offsets = { firstOffset: batch.firstOffset(), lastOffset: batch.lastOffset() }
    const lags = { offsetLag: batch.offsetLag(), offsetLagLow: batch.offsetLagLow() }
    const payload = { topic, partition, highWatermark, ...lags, batchSize: batch.messages.length, ...offsets }
    const startMs = connection.ports.clock.wallMs()
    connection.events.emit('START_BATCH_PROCESS', payload)
    owned.silentSeconds = 0
    try {
      if (batch.isEmpty()) owned.resolved = Number(offsets.lastOffset) + 1
      else if (config.eachMessage) await callEachMessage(config.eachMessage, { host: this, owned, batch })
      else if (config.eachBatch) await callEachBatch(config.eachBatch, { host: this, owned, batch })
    } catch (thrown) {
      const error = mappedError(thrown)
      const { message = String(error), stack } = Object(error) as Partial<Error>
      const fields = { topic, partition, offset: `${owned.resolved}`, stack, error }
      if (!(error instanceof KafkaJSError)) connection.logger.error(`The handler has failed: ${message}`, fields)
      return { error }
    } finally {
      owned.silentSeconds = null
    }
    connection.events.emit('END_BATCH_PROCESS', { ...payload, duration: connection.ports.clock.wallMs() - startMs })
    return null
  }

  /** Withholds the partition until its retry. Meanwhile it does not count against the concurrency. */
  async #backOff(owned: OwnedPartition, error: unknown): Promise<void> {
    const { retry, ports } = this.session.connection
    const { signal } = this.#ended
    const final = retry.finalError(error, ++owned.failures)
    const others = [...this.offsets.partitions.values()].filter((other) => other !== owned)
    const fetchingMs = others.length === 0 ? 0 : this.#startedMs! + FIRST_FETCH_MS_MAX - ports.clock.monotonicMs()
    const delayMs = final === null ? retry.backoffMs(owned.failures) : fetchingMs
    owned.isBackingOff = true
    if (delayMs > 0) await ports.timers.sleep(delayMs, { signal })
    // A crash would cut short the batches in progress, whereas a retry does not disturb them.
    await this.#deliverOneBatchEach(others.filter(({ isBusy }) => final !== null || !isBusy))
    signal.throwIfAborted()
    if (final !== null) return this.#options.crash(final)
    owned.isBackingOff = false
    this.#steer(owned)
  }

  /** Resolves when each of the partitions has finished a batch, or has none to deliver. */
  async #deliverOneBatchEach(partitions: readonly OwnedPartition[]): Promise<void> {
    for (const [owned, count] of partitions.map((one) => [one, this.#batchCountOf(one)] as const)) {
      const { position } = owned
      while (
        this.#batchCountOf(owned) === count &&
        (owned.isBusy || (!position.isPaused && this.#fetcher.holds(position)))
      )
        await this.#taskEnded.wait({ signal: this.#ended.signal })
    }
  }

  #batchCountOf({ key }: OwnedPartition): number {
    return this.session.batchCounts.get(key) ?? 0
  }

  /** An error of the client has outlasted the client's own retries, or cannot be retried. */
  #fail(error: unknown): void {
    if (this.ending === null)
      this.#options.crash(this.session.connection.retry.finalError(mappedError(error), Number.POSITIVE_INFINITY))
  }
}
