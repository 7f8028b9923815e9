/**
 * Consumes manually assigned partitions without a group, between start and end positions. Records are fetched by
 * fetcher.ts.
 */
// biome-ignore-all lint/complexity/noArguments: A rest parameter for the options that are ignored would become part of the public types.

import { assert } from '@ottla/base'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { DisposedError } from '../errors.ts'
import { type Isolation, listOffsets, type OffsetSpec } from '../offsets.ts'
import { checkOptions } from '../option-names.ts'
import { checkNames, NO_OPTIONS, SIGNAL } from '../unknown-options.ts'
import { FETCH_DEFAULTS, type FetchOptions } from './fetch-options.ts'
import type { ConsumerRecord, FetchedBatch, SingleRecords } from './fetched-batch.ts'
import { Fetcher } from './fetcher.ts'
import { PartitionPosition } from './partition-position.ts'
import { RecordIterator, type RecordSource } from './record-iterator.ts'

export interface Assignment {
  readonly topic: string
  readonly partition: number
  /**
   * The first record to read. With a timestamp, the first record at or after it, or the end of the partition if there
   * is none.
   */
  readonly from: number | 'beginning' | 'end' | { readonly timestampMs: number }
  /**
   * The exclusive end position. Without it, reading never ends. `end` and timestamps are resolved once, at the start.
   */
  readonly until?: number | 'end' | { readonly timestampMs: number }
}

export interface AssignedConsumerOptions extends FetchOptions {
  readonly assignments: readonly Assignment[]
  /** Partitions that are added to these topics later are also read, from the beginning and with no end position. */
  readonly addedPartitionsOf?: readonly string[]
}

/** The interval between checks for added partitions, in ms. */
const CHECK_INTERVAL_MS = 5_000

/** Consumes manually assigned partitions, without a group. The application tracks its own offsets. */
export class AssignedConsumer {
  readonly #fetcher: Fetcher
  readonly #disposing = new AbortController()
  readonly #client: Client
  #isIterated = false

  /**
   * Resolves the start and end positions. Rejects with ProtocolError, RangeError, or if the brokers are unreachable.
   */
  static async open(
    client: Client,
    options: AssignedConsumerOptions,
    abort: { signal?: AbortSignal } = {},
  ): Promise<AssignedConsumer> {
    checkOptions('AssignedConsumer.open', options)
    checkNames('AssignedConsumer.open', abort, SIGNAL)
    const { assignments, addedPartitionsOf = [], ...settings } = options
    for (const assignment of assignments) checkStart(assignment)
    const isolation = options.isolation ?? FETCH_DEFAULTS.isolation
    const positions = await resolvePositions(client, assignments, { isolation, ...abort })
    const fetcher = new Fetcher(client, settings)
    fetcher.add(positions)
    const consumer = new AssignedConsumer(fetcher, client)
    if (addedPartitionsOf.length > 0) void consumer.#readAdded(client, addedPartitionsOf, isolation)
    return consumer
  }

  private constructor(fetcher: Fetcher, client: Client) {
    this.#client = client
    this.#fetcher = fetcher
  }

  /**
   * The next offset to fetch in each partition, with the partition offsets reported in the last fetch response (−1
   * before the first response).
   */
  get positions(): readonly Readonly<
    Pick<PartitionPosition, 'topic' | 'partition' | 'offset' | 'highWatermark' | 'lastStableOffset' | 'logStartOffset'>
  >[] {
    return this.#fetcher.positions
  }

  /**
   * Calls the handler for each record. Resolves when every partition has reached its `until` or, without an end
   * position, when the consumer or its client is closed. If the handler throws, the call rejects with that error, and
   * the next read resumes its partition at that record. Other errors are the same as for `batches`. The signal is
   * checked between records.
   */
  async forEach(handler: (record: ConsumerRecord) => unknown, options: { signal?: AbortSignal } = {}): Promise<void> {
    checkNames('AssignedConsumer.forEach', options, SIGNAL)
    const traced = this.#client.tracing?.handler(null, handler) ?? handler
    for await (const read of this.#reads(options)) {
      for (let record = read.nextRecord(); record !== null; record = read.nextRecord()) {
        try {
          const waiting = traced(record)
          // Await only if necessary, because the overhead of an await is comparable to processing a record.
          if (waiting !== undefined) await waiting
        } catch (error) {
          read.takeBack(record)
          await this.#fetcher.share.next()
          throw error
        }
        const turn = this.#fetcher.share.next()
        if (turn !== null) await turn
      }
    }
  }

  /** Like `forEach`, with whole batches. A batch whose handler throws is redelivered as a whole. */
  async forEachBatch(handler: (batch: FetchedBatch) => unknown, options: { signal?: AbortSignal } = {}): Promise<void> {
    checkNames('AssignedConsumer.forEachBatch', options, SIGNAL)
    const traced = this.#client.tracing?.batchHandler(null, handler) ?? handler
    for await (const batch of this.#keptBatches(options)) {
      try {
        await traced(batch)
      } catch (error) {
        this.#fetcher.putBack(batch, { hasFailed: true })
        await this.#fetcher.share.next()
        throw error
      }
    }
  }

  /**
   * Yields batches, in order within each partition, until every partition has reached its `until` or, without an end
   * position, until the consumer or its client is closed. Rejects with a non-retriable error, or with the signal's
   * reason. This is the fastest way to read, because it needs no promise per record. If the loop body throws, the batch
   * is treated as read, whereas `forEachBatch` would redeliver it.
   */
  batches(options: { signal?: AbortSignal } = {}): AsyncGenerator<FetchedBatch, void, void> {
    checkNames('AssignedConsumer.batches', options, SIGNAL)
    const batches = this.#keptBatches(options)
    return this.#client.tracing?.loop(null, batches) ?? batches
  }

  /**
   * Like `batches`, but yields single records. If a loop stops in the middle of a batch, the next read returns the
   * remaining records. If the loop body throws, the record is treated as read, whereas `forEach` would redeliver it.
   */
  records(options: { signal?: AbortSignal } = {}): AsyncGenerator<ConsumerRecord, void, void> {
    checkNames('AssignedConsumer.records', options, SIGNAL)
    const records = this.untracedRecords(options)
    return this.#client.tracing?.loop(null, records) ?? records
  }

  /** Like `records`, for the library's own topics, which get no spans. @internal */
  untracedRecords(options: { signal?: AbortSignal } = {}): AsyncGenerator<ConsumerRecord, void, void> {
    return new RecordIterator(this.#reads(options), () => this.#fetcher.share.next())
  }

  async *#keptBatches(options: { signal?: AbortSignal }): AsyncGenerator<FetchedBatch, void, void> {
    for await (const batch of this.#batches(options)) {
      this.#fetcher.memory.keep(batch)
      yield batch
    }
  }

  async *#batches(options: { signal?: AbortSignal }): AsyncGenerator<FetchedBatch, void, void> {
    assert(!this.#isIterated, 'A consumer supports only one reader at a time')
    this.#isIterated = true
    const wasOpen = !this.#disposing.signal.aborted && !this.#client.connections.disposed.aborted
    try {
      for (;;) {
        const batch = await this.#fetcher.next({ ends: true, ...options })
        if (batch === undefined) return
        this.#fetcher.share.begin()
        try {
          yield batch
        } finally {
          this.#fetcher.release(batch)
        }
        const turn = this.#fetcher.share.next()
        if (turn !== null) await turn
      }
    } catch (error) {
      // Closing is the normal way to end an unbounded read. For a bounded read, returning normally would imply that
      // everything was read.
      const isEndless = this.#fetcher.positions.some(({ untilOffset }) => untilOffset === Number.POSITIVE_INFINITY)
      if (!wasOpen || !isEndless || !(error instanceof DisposedError)) throw error
    } finally {
      this.#isIterated = false
    }
  }

  /**
   * Yields the batches to read. If the reader stops early, the unread records are returned to the buffer for the next
   * reader.
   */
  async *#reads(options: { signal?: AbortSignal }): AsyncGenerator<BatchRead, void, void> {
    for await (const batch of this.#batches(options)) {
      const read = new BatchRead(batch, options.signal)
      try {
        yield read
      } finally {
        const { nextOffset, hasFailed } = read
        if (nextOffset < batch.nextOffset) this.#fetcher.putBack(batch.startingAt(nextOffset), { hasFailed })
        else this.#fetcher.memory.free(batch)
      }
    }
  }

  /**
   * Polls for new partitions and starts reading them, until the consumer is disposed. A failed lookup is retried at the
   * next poll.
   */
  async #readAdded(client: Client, topics: readonly string[], isolation: Isolation): Promise<void> {
    const { signal } = this.#disposing
    while (!signal.aborted) {
      try {
        await client.ports.timers.sleep(CHECK_INTERVAL_MS, { signal })
        await client.metadata.refresh({ signal })
        const added = topics.flatMap((topic) => this.#addedTo(client, topic))
        const positions = added.length === 0 ? [] : await resolvePositions(client, added, { isolation, signal })
        if (!signal.aborted) this.#fetcher.add(positions)
      } catch {
        // The error is ignored here. If it persists, the fetcher reports it to the reader.
      }
    }
  }

  #addedTo(client: Client, topic: string): Assignment[] {
    const known = new Set(this.positions.filter((one) => one.topic === topic).map(({ partition }) => partition))
    const partitions = client.metadata.topic(topic)?.partitions ?? []
    const added = partitions.filter(({ partition }) => !known.has(partition))
    return added.map(({ partition }) => ({ topic, partition, from: 'beginning' }))
  }

  /** Stops fetching. An active read ends, with DisposedError if every partition has an `until`. Idempotent. */
  async close(): Promise<void> {
    checkNames('AssignedConsumer.close', arguments[0], NO_OPTIONS)
    this.#disposing.abort()
    await this.#fetcher[Symbol.asyncDispose]()
  }

  /** Like `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

/** The records of a batch that an application reads one by one. */
class BatchRead implements RecordSource {
  readonly #signal: AbortSignal | undefined
  readonly #records: SingleRecords
  readonly #endOffset: number
  /** The offset of the first record that the application has not received. */
  nextOffset = 0
  hasFailed = false

  constructor(batch: FetchedBatch, signal: AbortSignal | undefined) {
    this.#signal = signal
    this.#records = batch.singly()
    this.#endOffset = batch.nextOffset
  }

  /**
   * Returns the next record, or null at the end. Throws the signal's reason, RecordFormatError or DecompressionError.
   */
  nextRecord(): ConsumerRecord | null {
    this.#signal?.throwIfAborted()
    const record = this.#records.next()
    this.nextOffset = record === null ? this.#endOffset : record.offset + 1
    return record
  }

  /** Puts back the last record, which the application has not processed. */
  takeBack({ offset }: ConsumerRecord): void {
    this.nextOffset = offset
    this.hasFailed = true
  }
}

/**
 * Rejects a missing or negative start position, which would make the partition appear fully read. −1 is allowed and
 * means the end offset, because `listOffsets` returns it if all records are older than the requested timestamp.
 */
function checkStart({ topic, partition, from }: Assignment): void {
  if (typeof from === 'number' ? from >= -1 : from != null) return
  const advice = "from must be a non-negative offset, 'beginning', 'end' or { timestampMs }"
  throw new RangeError(`Cannot read "${topic}-${partition}" from ${from}: ${advice}`)
}

/** Resolves the start and end positions that are not given as offsets, using a single lookup for all of them. */
async function resolvePositions(
  client: Client,
  assignments: readonly Assignment[],
  options: { isolation: Isolation; signal?: AbortSignal },
): Promise<PartitionPosition[]> {
  const names = new Set(assignments.map((assignment) => assignment.topic))
  for (const name of names) await client.metadata.find(name, { timeoutMs: 0, autoCreate: false, ...abortOf(options) })
  const resolve = async (
    at: (assignment: Assignment) => OffsetSpec | number | undefined,
    isolation: Isolation,
  ): Promise<number[]> => {
    const wanted = assignments.map(at)
    const queries = assignments.flatMap(({ topic, partition }, index) => {
      const spec = wanted[index]
      return spec === undefined || typeof spec === 'number' ? [] : [{ topic, partition, at: spec }]
    })
    const found = await listOffsets(client, queries, { ...options, isolation })
    return wanted.map((spec) =>
      spec === undefined ? Number.POSITIVE_INFINITY : typeof spec === 'number' ? spec : found.shift()!.offset,
    )
  }
  // A timestamp is looked up among all records, because its offset may lie beyond an open transaction.
  const resolveBound = async (bound: 'from' | 'until'): Promise<number[]> => {
    const isTime = (one: Assignment): boolean => typeof one[bound] === 'object'
    const times = await resolve((one) => (isTime(one) ? one[bound] : undefined), 'read_uncommitted')
    const others = await resolve((one) => (isTime(one) ? undefined : one[bound]), options.isolation)
    return assignments.map((one, index) => (isTime(one) ? times : others)[index]!)
  }
  // Requests end offsets only if necessary: a leaderless partition would delay all other partitions.
  const ends = await resolve((one) => (needsEnd(client, one) ? 'end' : undefined), 'read_uncommitted')
  const from = await resolveBound('from')
  const until = await resolveBound('until')
  // If all records are older than the timestamp, reading starts at the end offset that was looked up just before.
  const orEnd = (offset: number, index: number): number => (offset < 0 ? ends[index]! : offset)
  return assignments.map(({ topic, partition }, index) => {
    return new PartitionPosition({
      topic,
      partition,
      offset: orEnd(from[index]!, index),
      untilOffset: orEnd(until[index]!, index),
    })
  })
}

/**
 * Returns whether the end offset is needed: as the fallback for a timestamp that is newer than all records, or to
 * detect that the partition does not exist.
 */
function needsEnd(client: Client, { topic, partition, from, until }: Assignment): boolean {
  const isKnown = client.metadata.topic(topic)?.partitions[partition] !== undefined
  return !isKnown || from === -1 || typeof from === 'object' || typeof until === 'object'
}
