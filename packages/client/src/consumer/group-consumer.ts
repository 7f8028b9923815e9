/**
 * Owns reading as a member of a group, as programs see it: the calls and loops that deliver records, and commits. The member itself
 * is in group/group-member.ts, what the program works on in group/deliveries.ts. fetcher.ts fetches the records.
 *
 * A batch or record counts as processed when its handler has returned, when a loop asks for the next one, or when it is committed.
 */
import type { Client } from '../client.ts'
import { Coordinator } from '../coordinator.ts'
import { DisposedError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'
import { EventLoopShare } from './event-loop-share.ts'
import type { ConsumerRecord, FetchedBatch } from './fetched-batch.ts'
import type { Delivery } from './group/delivery.ts'
import { GroupMember, type GroupMemberOptions, PROCESSING_TIMEOUT_MS } from './group/group-member.ts'
import { groupProtocol } from './group/group-protocol.ts'
import type { HandlerContext } from './group/handler-call.ts'
import { Handlers } from './group/handlers.ts'
import { KeyedHandling } from './group/keyed-handling.ts'
import type { GroupPartition } from './group/membership.ts'
import { checkOffsets, type NewOffset } from './group/offset-requests.ts'
import type { OwnedPartition } from './group/owned-partition.ts'
import { PartitionsAtStart } from './group/partitions-at-start.ts'
import type { PendingCommit, SendOffsets } from './group/pending-commit.ts'
import { untilAssigned } from './group/readiness.ts'
import { Retries } from './group/retries.ts'
import { Workers } from './group/workers.ts'
import {
  type ForEachOptions,
  type GroupConsumerOptions,
  type SeekTarget,
  subscriptionOf,
} from './group-consumer-options.ts'
import { RecordIterator } from './record-iterator.ts'

/** As many as Java's consumer gives at once. */
const BATCH_RECORDS_MAX = 500
/** The time for one batch, as a share of `processingTimeoutMs`. */
const BATCH_TIME_SHARE = 0.01

export type { GroupConsumerOptions } from './group-consumer-options.ts'

/** Small batches are joined up to this many records, for a program that handles the records of a batch at the same time. */
const KEYED_BATCH_RECORDS = 500

/** A member of a consumer group. The group gives it partitions, and remembers how far they are processed. */
export class GroupConsumer {
  readonly #client: Client
  /** For the next member, if an error ends this one. */
  #joining: GroupMemberOptions
  #member: GroupMember
  /** Calls of `subscribe` take effect one after another, so that a later one does not move the end that an earlier one has found. */
  #subscribing: Promise<void> = Promise.resolve()
  #hasLeft = false
  readonly #share: EventLoopShare
  readonly #batchSize: BatchSize

  /**
   * Finds the coordinator and begins to join. `from: 'end'` is the end at this moment, so a group's only member misses no record that is sent
   * after this has resolved. Until the group has committed an offset of a partition, another member that gets it starts at the end at its own
   * join. Partitions are assigned later; `ready` waits for them. Rejects with ProtocolError, or if brokers cannot be reached.
   */
  static async join(
    client: Client,
    options: GroupConsumerOptions,
    abort: { signal?: AbortSignal } = {},
  ): Promise<GroupConsumer> {
    checkOptions('GroupConsumer.join', options)
    const { group, topics, pattern } = options
    if ((topics !== undefined) === (pattern !== undefined)) throw new RangeError('Give either topics or a pattern')
    if (typeof group !== 'string' || !Array.isArray(topics ?? []))
      throw new TypeError("Cannot join a group: it needs group: 'NAME' and topics: ['NAME', …]")
    const coordinator = new Coordinator(client, options.group)
    const protocol = await groupProtocol(client, coordinator, { asked: options.protocol ?? 'auto', ...abort })
    const isFromEnd = (options.from ?? 'end') === 'end'
    const asking = { isolation: options.isolation ?? 'read_uncommitted', ...abort }
    const atStart = isFromEnd ? await PartitionsAtStart.ask(client, subscriptionOf(options), asking) : null
    return new GroupConsumer({ client, coordinator, options, protocol, atStart })
  }

  private constructor(joining: GroupMemberOptions) {
    this.#client = joining.client
    this.#joining = joining
    this.#share = new EventLoopShare(joining.client.ports)
    const { processingTimeoutMs = PROCESSING_TIMEOUT_MS } = joining.options
    this.#batchSize = new BatchSize({ processingTimeoutMs })
    this.#member = new GroupMember(joining)
  }

  /** The partitions that the member reads now, with the first offset that is not processed. */
  get assignment(): readonly (GroupPartition & { readonly offset: number | null })[] {
    return this.#member.partitions.all.map(({ topic, partition, progress }) => ({
      topic,
      partition,
      offset: progress.doneOffset,
    }))
  }

  /** Changes when the group has removed the member, and when the consumer joins again after an error. */
  get memberId(): string {
    return this.#member.identity.memberId
  }

  /**
   * Resolves when the member has partitions, and knows where it begins in each. A member that has been in its group for 15 seconds without
   * getting any is ready too: a group can have more members than partitions. Rejects with the error that ends the member, with
   * DisposedError, or with the signal's reason.
   */
  async ready(options: { signal?: AbortSignal } = {}): Promise<void> {
    await untilAssigned(this.#member, { ...options, ports: this.#client.ports, needsPositions: true })
  }

  /**
   * Calls the handler for each record, across rebalances, at least once. A record is processed when its handler has
   * ended. If the handler throws, the call rejects with that error, and the record is delivered again: to the next
   * reader of this consumer, or to the next member with the partition. Rejects for other reasons as `batches` does. The
   * signal is checked between two records. Resolves when the consumer has left because of `leave` or `kafka.close`.
   *
   * After an error the call can be repeated. If the consumer has left its group meanwhile, the next call joins again. Only
   * ProtocolError FENCED_INSTANCE_ID is final, and DisposedError for a call after `leave`.
   *
   * A handler that takes longer than `processingTimeoutMs` costs the member its place in the group. The call rejects with
   * ProcessingTimeoutError when the handler has ended.
   *
   * With `concurrency`, handlers run for records of several partitions at the same time. The records of a partition are
   * handled one after another. If a handler throws, the call rejects when the others have ended. With `concurrency: { keys }`, only
   * those with one key are. Offsets are committed below the first record that is not processed, so the next member may get some later
   * ones again.
   *
   * With `attempts`, a record whose handler has thrown is handled again after a pause, and with `deadLetters` it goes to another
   * topic after the last attempt. Only errors for which the record is to blame use up attempts: see `Blame`.
   */
  async forEach(
    handler: (record: ConsumerRecord, context: HandlerContext) => unknown,
    options: ForEachOptions = {},
  ): Promise<void> {
    const keys = keysOf(options)
    await this.#process(options, {
      // With keys, the slowest record of a batch holds up the next batch.
      recordsMax: () => (keys === null ? 0 : Math.max(KEYED_BATCH_RECORDS, keys)),
      process: (delivery, handlers) =>
        keys === null
          ? handlers.records(delivery, handler)
          : new KeyedHandling(delivery, { handlers, handler, recordsMax: keys }).run(),
    })
  }

  /**
   * As `forEach`, with whole batches, as producers have sent them. Small batches that wait are joined, up to 500 records
   * or 1 MiB, as long as the program is quick with them. If the handler throws, everything in the batch that is not
   * committed is delivered again.
   */
  async forEachBatch(
    handler: (batch: FetchedBatch, context: HandlerContext) => unknown,
    options: ForEachOptions = {},
  ): Promise<void> {
    if (keysOf(options) !== null)
      throw new RangeError('Cannot handle batches by key: use forEach for concurrency { keys }')
    await this.#process(options, {
      recordsMax: () => this.#batchSize.recordsMax,
      process: async (delivery, handlers) => {
        const beganMs = this.#nowMs
        const hasSucceeded = await handlers.batch(delivery, handler)
        if (hasSucceeded) this.#batchSize.learn(delivery.batch.recordCount, this.#nowMs - beganMs)
        const turn = this.#share.next()
        if (turn !== null) await turn
      },
    })
  }

  /**
   * Gives batches, in order for each partition, across rebalances. Rejects with an error that retries cannot overcome
   * (the member has left the group then, and the next call joins again), with ProcessingTimeoutError, or the
   * signal's reason. Ends after `leave` or `kafka.close`; a later loop rejects with DisposedError. If the
   * loop body throws, the batch counts as processed when the program reads on. With `forEachBatch` it would be
   * delivered again.
   */
  async *batches(options: { signal?: AbortSignal } = {}): AsyncGenerator<FetchedBatch, void, void> {
    for await (const delivery of this.#deliveries(options, () => this.#batchSize.recordsMax)) {
      const batch = delivery.wholeBatch()
      if (batch === null) continue
      delivery.progress.handOut(delivery.lease, batch.nextOffset)
      const beganMs = this.#nowMs
      yield batch
      delivery.confirm()
      delivery.finish()
      this.#batchSize.learn(batch.recordCount, this.#nowMs - beganMs)
      const turn = this.#share.next()
      if (turn !== null) await turn
    }
  }

  /**
   * As `batches`, with single records. A rebalance need not wait for the rest of a batch. If the loop body throws, the
   * record counts as processed when the program reads on. With `forEach` it would be delivered again.
   */
  records(options: { signal?: AbortSignal } = {}): AsyncGenerator<ConsumerRecord, void, void> {
    return new RecordIterator(
      this.#deliveries(options, () => 0),
      () => this.#share.next(),
    )
  }

  /**
   * Reads these topics from now on, in place of those from before. The member stays in its group, and goes on with the
   * partitions that it keeps. Rejects with RangeError if the consumer has joined with a pattern, or if brokers cannot be reached; the
   * topics then stay as they were.
   */
  async subscribe(topics: readonly string[]): Promise<void> {
    const { pattern, group } = this.#joining.options
    if (pattern !== undefined)
      throw new RangeError(`Cannot subscribe to topics in group "${group}": the consumer has joined with a pattern`)
    if (!Array.isArray(topics)) throw new TypeError("Cannot subscribe: give the topics as ['NAME', …]")
    const wanted = [...topics]
    const subscribing = this.#subscribing.then(() => this.#subscribe(wanted))
    this.#subscribing = subscribing.catch(() => {})
    await subscribing
  }

  /** The partitions that are paused. */
  get paused(): readonly GroupPartition[] {
    const paused = this.#member.partitions.all.filter(({ progress }) => progress.isPaused)
    return paused.map(({ topic, partition }) => ({ topic, partition }))
  }

  /**
   * Delivers no more records of these partitions until `resume`. A handler finishes the record or batch that it has. A partition
   * that is revoked and comes back is not paused any more, as in Kafka. Throws RangeError if the member does not have a partition.
   *
   * Without `partitions`, the whole consumer pauses, also for partitions that it gets later. While everything is paused, the
   * processing time-out rests: a handler may call this, wait for a database, and call `resume`.
   */
  pause(partitions?: readonly GroupPartition[]): void {
    this.#member.partitions.pause(partitions === undefined ? null : this.#owned(partitions, 'pause'))
  }

  /** Ends `pause` for these partitions, or for all. Partitions that the member does not have any more are ignored. */
  resume(partitions?: readonly GroupPartition[]): void {
    const { partitions: owned } = this.#member
    owned.resume(partitions === undefined ? null : owned.find(partitions))
  }

  /**
   * Continues to read these partitions, or all that the member has, from there on, and commits that position as usual. In a
   * handler, the record or batch that it has does not count as processed, and does not come again. Can be called in
   * `onAssigned`. Without `partitions`, a member that has none yet first waits for them, as `ready` does. Rejects with RangeError if the
   * member does not have a partition, or for a negative offset, and with the error that has ended the member.
   */
  async seek(to: SeekTarget, partitions?: readonly GroupPartition[]): Promise<void> {
    if (typeof to === 'number' && (!Number.isSafeInteger(to) || to < 0))
      throw new RangeError(`Cannot seek to offset ${to}: give a whole number from 0 on`)
    const member = this.#member
    if (partitions !== undefined) return await member.partitions.seek(this.#owned(partitions, 'seek in'), to)
    if (!member.partitions.areAssigned && !this.#isClosed && !member.mayWaitForCaller)
      await untilAssigned(member, { ports: this.#client.ports, needsPositions: false })
    await member.partitions.seek(member.partitions.all, to)
  }

  /**
   * Commits these offsets, or those of everything that is processed. That includes the record or batch that a loop has received. That of a
   * running handler is included only if the handler itself is the caller, and never with `concurrency: { keys }`; `context.commit()` says
   * this explicitly. Rejects with ProtocolError. UNKNOWN_MEMBER_ID and ILLEGAL_GENERATION mean that the group has removed the member.
   * Rejects with RangeError for a negative offset.
   */
  async commit(offsets?: readonly NewOffset[]): Promise<void> {
    if (offsets !== undefined) checkOffsets(offsets, this.#joining.options.group)
    await this.#member.commit(offsets?.map((offset) => ({ ...offset })))
  }

  /** @internal */
  async commitInTransaction(sending: SendOffsets): Promise<PendingCommit> {
    return await this.#member.transactionOffsets.ofMember(sending)
  }

  /**
   * Commits what was processed, unless autoCommit is false, and leaves the group. If a handler of `forEach` or
   * `forEachBatch` is running, waits for it first, so that no other member gets its record as well. If it takes longer,
   * its partition is lost, not revoked. Each step has a timeout of 5 seconds. Idempotent. A call within one of the
   * consumer's callbacks only starts this, and it continues after the callback. A call within a handler does not wait for
   * the handler.
   */
  async leave(): Promise<void> {
    this.#hasLeft = true
    await this.#member.leave()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave()
  }

  async #subscribe(topics: readonly string[]): Promise<void> {
    const { client, options, atStart } = this.#joining
    const { topics: before, isolation = 'read_uncommitted' } = options
    const added = topics.filter((topic) => before?.includes(topic) !== true)
    // A topic counts as subscribed only when its end is known. Otherwise it would be read from its beginning.
    if (added.length > 0) await atStart?.learn(client, { topics: added }, { isolation })
    this.#joining = { ...this.#joining, options: { ...options, topics } }
    this.#member.subscribe(topics)
  }

  /** The member that reads. If an error has ended the last one, another one joins, as in Kafka with the next `poll`. */
  async #present(): Promise<GroupMember> {
    const last = this.#member
    if (!last.isReplaceable || last.deliveries.areRead || this.#hasLeft) return last
    await last.leave()
    if (this.#member !== last || this.#hasLeft) return this.#member
    this.#member = new GroupMember(this.#joining)
    if (last.partitions.isPaused) this.#member.partitions.pause(null)
    return this.#member
  }

  #owned(partitions: readonly GroupPartition[], what: string): OwnedPartition[] {
    return partitions.map(({ topic, partition }) => {
      const owned = this.#member.partitions.get({ topic, partition })
      if (owned !== undefined) return owned
      throw new RangeError(`Cannot ${what} "${topic}-${partition}": the member does not have this partition`)
    })
  }

  /** Whether the application has closed the consumer or its client. */
  get #isClosed(): boolean {
    return this.#hasLeft || this.#member.end instanceof DisposedError
  }

  /** Throws the error that has ended a reader, unless it only says that the application has closed the consumer meanwhile. */
  async #endReading(error: unknown, { wasClosed }: { wasClosed: boolean }): Promise<void> {
    if (wasClosed || !this.#isClosed || !(error instanceof DisposedError)) throw error
    await this.#member.leave()
  }

  get #nowMs(): number {
    return this.#client.ports.clock.monotonicMs()
  }

  /** Processes batches of up to `concurrency` partitions at the same time. */
  async #process(
    options: ForEachOptions,
    how: { recordsMax: () => number; process: (delivery: Delivery, handlers: Handlers) => Promise<void> },
  ): Promise<void> {
    checkOptions('forEach', options)
    const { signal, concurrency: asked = 1, ...ofRetries } = options
    const concurrency = checkedCount(typeof asked === 'number' ? asked : (asked.partitions ?? 1))
    const retries = new Retries(this.#client, { ...ofRetries, group: this.#joining.options.group })
    const wasClosed = this.#isClosed
    const member = await this.#present()
    const { deliveries, fetcher } = member
    const isKeyed = keysOf(options) !== null
    const handlers = new Handlers({
      host: member,
      isKeyed,
      deliveries,
      retries,
      timers: this.#client.ports.timers,
      isAutoCommitted: this.#joining.options.autoCommit !== false,
      turn: () => this.#share.next(),
    })
    deliveries.beginReading({ concurrency, callsHandlers: true, isKeyed })
    const workers = new Workers({
      deliveries,
      concurrency,
      take: async (stop) => await member.take({ recordsMax: how.recordsMax(), signal: stop }),
      isReady: () => fetcher.isReady,
      process: (delivery) => how.process(delivery, handlers),
    })
    try {
      await workers.run(signal)
    } catch (error) {
      await this.#endReading(error, { wasClosed })
    } finally {
      deliveries.endReading()
    }
  }

  /** For a program that works on one batch at a time, in a loop of its own. */
  async *#deliveries(
    { signal = new AbortController().signal }: { signal?: AbortSignal },
    recordsMax: () => number,
  ): AsyncGenerator<Delivery, void, void> {
    const wasClosed = this.#isClosed
    const member = await this.#present()
    const { deliveries } = member
    deliveries.beginReading({ concurrency: 1, callsHandlers: false, isKeyed: false })
    const interrupt = (): void => deliveries.abort()
    signal.addEventListener('abort', interrupt)
    try {
      for (;;) {
        const delivery = await member.take({ recordsMax: recordsMax(), signal })
        try {
          yield delivery
        } finally {
          deliveries.end(delivery)
        }
      }
    } catch (error) {
      await this.#endReading(error, { wasClosed })
    } finally {
      signal.removeEventListener('abort', interrupt)
      deliveries.endReading()
    }
  }
}

/** How many records of a partition are handled at the same time; null if only partitions are. */
function keysOf({ concurrency }: ForEachOptions): number | null {
  return typeof concurrency === 'object' && concurrency !== null ? checkedCount(concurrency.keys) : null
}

function checkedCount(count: number): number {
  if (Number.isSafeInteger(count) && count >= 1) return count
  throw new RangeError(`Cannot handle records with concurrency ${count}: give a whole number from 1 on`)
}

/**
 * Decides how many records a member hands out as one batch, where small batches wait. Programs that send records one by one
 * make batches of one record. A consumer with a transaction, or a call of a database, for each of them would fall
 * behind. So batches are joined, more and more of them while the program is quick with them. A program that needs long
 * for a record gets each batch alone, as it must ask for more within `processingTimeoutMs`.
 */
class BatchSize {
  readonly #quickMs: number
  #recordsMax = 1

  constructor(options: { processingTimeoutMs: number }) {
    this.#quickMs = options.processingTimeoutMs * BATCH_TIME_SHARE
  }

  /** Larger batches are not joined with others. */
  get recordsMax(): number {
    return this.#recordsMax
  }

  /** The program has processed so many records, in this time. */
  learn(recordCount: number, tookMs: number): void {
    const isQuick = tookMs <= this.#quickMs
    const fitting = isQuick ? Math.max(this.#recordsMax, recordCount * 2) : (recordCount * this.#quickMs) / tookMs
    this.#recordsMax = Math.max(1, Math.min(BATCH_RECORDS_MAX, Math.floor(fitting)))
  }
}
