/**
 * A test model of an application whose handlers run concurrently, fail and stall, while it pauses partitions and its
 * group rebalances. It tracks which record must come next in each partition, and checks each delivery and each commit.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import type { ConsumerRecord, FetchedBatch } from '../consumer/fetched-batch.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import type { GroupConsumer } from '../consumer/group-consumer.ts'
import type { ForEachOptions } from '../consumer/group-consumer-options.ts'
import type { ProducerRecord } from '../producer/producer-record.ts'
import { TOPIC_ID } from './fake-broker.ts'
import { classicFixture, nextFixture, partitionsOf } from './group-fixture.ts'

const PARTITIONS = [0, 1, 2]
const BATCH_RECORDS = 3
const STEPS = 60
const PROCESSING_TIMEOUT_MS = 4000
/** The timeout for every operation that is expected to complete. It exceeds all timeouts of the application. */
const WAIT_MS_MAX = 120_000

const KEYS_MAX = 4
/** Returns the key of the record at this offset. Every fourth record has no key. */
const keyOf = (offset: number): string | null => (offset % 4 === 0 ? null : `key ${offset % 3}`)

/** The period from a partition's assignment until it is revoked or lost. */
interface OwnershipPeriod {
  readonly partition: number
  /** The next expected offset, or null before the first record. */
  next: number | null
  /** With concurrency by key: the offsets that were processed ahead of an earlier, unprocessed record. */
  readonly ahead: Set<number>
  /** The number of handlers that are running for the partition. */
  handlers: number
  /** The number of seeks by the application. */
  seeks: number
}

type Fixture = Awaited<ReturnType<typeof classicFixture>>

export class HandlingModel {
  /** The event log, for diagnosing a failure. */
  readonly events: string[] = []
  readonly #random: Random
  readonly #fixture: Fixture
  readonly #isClassic: boolean
  /** Whether handlers run concurrently for different keys of a partition. */
  readonly #isByKey: boolean
  /** The end offset and the processed offsets of each partition. */
  readonly #ends = PARTITIONS.map(() => 0)
  readonly #processed = PARTITIONS.map(() => new Set<number>())
  readonly #ownershipPeriods = new Map<number, OwnershipPeriod>()
  #memberEpoch = 1
  #isCalm = false
  #error: unknown = null

  static async open(seed: number): Promise<HandlingModel> {
    const random = seededRandom(`handling ${seed}`)
    const isClassic = random.below(2) === 0
    const fixture = isClassic ? await classicFixture() : ((await nextFixture()) as unknown as Fixture)
    return new HandlingModel({ random, isClassic, fixture, isByKey: seed % 2 === 1 })
  }

  private constructor(parts: { random: Random; isClassic: boolean; isByKey: boolean; fixture: Fixture }) {
    this.#random = parts.random
    this.#isClassic = parts.isClassic
    this.#isByKey = parts.isByKey
    this.#fixture = parts.fixture
    this.#serveRecords()
    this.#assign(PARTITIONS)
    this.#fixture.script.commit = () => this.#onCommit()
  }

  async run(): Promise<void> {
    let consumer = await this.#join()
    let stop = this.#process(consumer)
    for (let step = 0; step < STEPS; step++) {
      await this.#fixture.time.run(this.#random.below(600))
      this.#append()
      if (this.#chance(4)) this.#pauseSome(consumer)
      if (this.#chance(8)) await this.#seekBack(consumer)
      if (this.#chance(10)) await this.#rebalance(consumer)
      if (this.#chance(15)) this.#loseSession()
      if (this.#chance(8)) stop = await this.#restartProcessing(consumer, stop)
      if (this.#chance(20)) {
        await this.#leave(consumer, stop)
        consumer = await this.#join()
        stop = this.#process(consumer)
      }
      this.#check()
    }
    this.#isCalm = true
    this.#note('calm')
    this.#assign(PARTITIONS)
    consumer.resume()
    await this.#until(() => this.#missing().length === 0)
    await this.#leave(consumer, stop)
    assert.deepEqual(
      [...this.#fixture.committed].sort(),
      this.#ends.map((end, partition) => [partition, end]).filter(([, end]) => end! > 0),
    )
    this.#check()
  }

  #missing(): string[] {
    return PARTITIONS.flatMap((partition) =>
      Array.from({ length: this.#ends[partition]! }, (_, offset) => offset)
        .filter((offset) => !this.#processed[partition]!.has(offset))
        .map((offset) => `${partition}:${offset}`),
    )
  }

  async #join(): Promise<GroupConsumer> {
    this.#note('join')
    const gone = (some: readonly GroupPartition[]): void => {
      for (const { partition } of some) this.#ownershipPeriods.delete(partition)
    }
    return await this.#fixture.join({
      autoCommit: { everyMs: 1 + this.#random.below(1000) },
      processingTimeoutMs: PROCESSING_TIMEOUT_MS,
      bufferBytesMax: this.#random.below(2) === 0 ? 200 : 1_000_000,
      onAssigned: (some) => {
        this.#note(`assigned ${some.map(({ partition }) => partition)}`)
        for (const { partition } of some)
          this.#ownershipPeriods.set(partition, { partition, next: null, ahead: new Set(), handlers: 0, seeks: 0 })
      },
      onRevoked: (some) => {
        this.#note(`revoked ${some.map(({ partition }) => partition)}`)
        for (const { partition } of some)
          this.#expect(
            (this.#ownershipPeriods.get(partition)?.handlers ?? 0) === 0,
            `partition ${partition} was revoked while its handler was running`,
          )
        gone(some)
      },
      onLost: (some) => {
        this.#note(`lost ${some.map(({ partition }) => partition)}`)
        gone(some)
      },
    })
  }

  /** The application's loop. It continues after an error, like an application that must process everything. */
  #process(consumer: GroupConsumer): AbortController {
    const stop = new AbortController()
    const { signal } = stop
    const read = async (): Promise<void> => {
      while (!signal.aborted) {
        const partitions = 1 + this.#random.below(4)
        const options: ForEachOptions = {
          signal,
          concurrency: this.#isByKey ? { keys: KEYS_MAX, partitions } : partitions,
          attempts: 1 + this.#random.below(3),
          backoff: { firstMs: 1 + this.#random.below(500), maxMs: 1000 },
          ...(this.#random.below(2) === 0 ? { deadLetters: { producer: this.#deadLetters, topic: 'dead' } } : {}),
        }
        try {
          if (this.#isByKey)
            await consumer.forEach(async (record) => await this.#handleByKey(consumer, record), options)
          else if (this.#random.below(2) === 0)
            await consumer.forEach(async (record) => await this.#handle(consumer, [record]), options)
          else await consumer.forEachBatch((batch: FetchedBatch) => this.#handle(consumer, batch.records()), options)
        } catch (error) {
          this.#note(`error: ${(error as Error).message}`)
          await this.#fixture.time.sleep(50)
        }
      }
      this.#note('stopped')
      this.#stopped = true
    }
    this.#stopped = false
    void read()
    return stop
  }

  #stopped = false

  async #restartProcessing(consumer: GroupConsumer, stop: AbortController): Promise<AbortController> {
    stop.abort(new Error('stop'))
    await this.#until(() => this.#stopped)
    return this.#process(consumer)
  }

  async #leave(consumer: GroupConsumer, stop: AbortController): Promise<void> {
    this.#note('leave')
    stop.abort(new Error('stop'))
    let hasLeft = false
    void consumer.leave().then(() => {
      hasLeft = true
    })
    await this.#until(() => hasLeft && this.#stopped)
  }

  async #handle(consumer: GroupConsumer, records: readonly ConsumerRecord[]): Promise<void> {
    const { partition, offset: first } = records[0]!
    const last = records.at(-1)!.offset
    const stay = this.#ownershipPeriods.get(partition)
    const name = `${partition}:${first}-${last}`
    this.#note(`got ${name}`)
    if (stay === undefined) return this.#expect(false, `${name} was delivered from an unassigned partition`)
    this.#expect(stay.handlers === 0, `${name} was delivered while a handler of its partition was running`)
    this.#expect(
      !consumer.paused.some((paused) => paused.partition === partition),
      `${name} was delivered from a paused partition`,
    )
    const due = stay.next ?? this.#fixture.committed.get(partition) ?? 0
    this.#expect(first === due, `${name} was delivered instead of offset ${due}`)
    stay.next = first
    const { seeks } = stay
    await this.#work(stay, name)
    for (const { offset } of records) this.#processed[partition]!.add(offset)
    if (seeks === stay.seeks) stay.next = last + 1
  }

  async #work(stay: OwnershipPeriod, name: string): Promise<void> {
    stay.handlers++
    try {
      const workMs = this.#chance(60) ? 3 * PROCESSING_TIMEOUT_MS : this.#random.below(this.#isCalm ? 10 : 400)
      if (this.#random.below(2) === 0) await this.#fixture.time.sleep(workMs)
      if (this.#chance(10)) throw new Error(`the handler fails at ${name}`)
    } finally {
      stay.handlers--
    }
  }

  /**
   * Handles a record, and checks that all earlier records with the same key are processed. Records with other keys may
   * be handled concurrently.
   */
  async #handleByKey(consumer: GroupConsumer, { partition, offset, key }: ConsumerRecord): Promise<void> {
    const stay = this.#ownershipPeriods.get(partition)
    const name = `${partition}:${offset}`
    this.#note(`got ${name}`)
    if (stay === undefined) return this.#expect(false, `${name} was delivered from an unassigned partition`)
    this.#expect(key?.toString() === (keyOf(offset) ?? undefined), `${name} has an unexpected key`)
    this.#expect(stay.handlers < KEYS_MAX, `${name} was delivered beyond the concurrency limit`)
    this.#expect(
      !consumer.paused.some((paused) => paused.partition === partition),
      `${name} was delivered from a paused partition`,
    )
    stay.next ??= this.#fixture.committed.get(partition) ?? 0
    this.#expect(offset >= stay.next && !stay.ahead.has(offset), `${name} came again`)
    for (let before = stay.next; before < offset; before++) {
      const isFree = key === null || keyOf(before) !== keyOf(offset) || stay.ahead.has(before)
      this.#expect(isFree, `${name} was delivered before offset ${before}, which has the same key, was processed`)
    }
    const { seeks } = stay
    await this.#work(stay, name)
    this.#processed[partition]!.add(offset)
    if (seeks === stay.seeks) this.#doneByKey(stay, offset)
  }

  #doneByKey(stay: OwnershipPeriod, offset: number): void {
    stay.ahead.add(offset)
    stay.next ??= offset
    while (stay.ahead.delete(stay.next)) stay.next++
  }

  /** A permanently failed record is treated as processed once its dead letter is stored. */
  readonly #deadLetters = {
    send: async (_topic: string, { headers = [] }: ProducerRecord): Promise<void> => {
      const bytesOf = (name: string): Buffer =>
        headers.find(({ key }) => key === `kafka_dlt-original-${name}`)!.value as Buffer
      const [partition, offset] = [bytesOf('partition').readInt32BE(), Number(bytesOf('offset').readBigInt64BE())]
      const stay = this.#ownershipPeriods.get(partition)
      const seeks = stay?.seeks
      await this.#fixture.time.sleep(this.#random.below(100))
      this.#note(`dead letter ${partition}:${offset}`)
      this.#processed[partition]!.add(offset)
      if (stay === undefined || seeks !== stay.seeks) return
      if (this.#isByKey) this.#doneByKey(stay, offset)
      else stay.next = Math.max(stay.next ?? 0, offset + 1)
    },
  }

  /** Checks that every committed record has been processed. */
  #onCommit(): ErrorName {
    const request = this.#fixture.broker.requests.findLast(({ name }) => name === 'OffsetCommit')!.value as {
      topics: { partitions: { partitionIndex: number; committedOffset: number }[] }[]
    }
    for (const { partitionIndex: partition, committedOffset } of request.topics.flatMap(
      ({ partitions }) => partitions,
    )) {
      this.#note(`commit ${partition}:${committedOffset}`)
      for (let offset = 0; offset < committedOffset; offset++)
        this.#expect(
          this.#processed[partition]!.has(offset),
          `${partition}:${offset} was committed before it was processed`,
        )
    }
    return this.#chance(10) ? 'COORDINATOR_LOAD_IN_PROGRESS' : 'NONE'
  }

  #pauseSome(consumer: GroupConsumer): void {
    const some = consumer.assignment.filter(() => this.#random.below(2) === 0)
    const isAll = this.#random.below(3) === 0
    if (this.#random.below(2) === 0) consumer.pause(isAll ? undefined : some)
    else consumer.resume(isAll ? undefined : some)
    this.#note(`paused: ${consumer.paused.map(({ partition }) => partition)}`)
  }

  async #seekBack(consumer: GroupConsumer): Promise<void> {
    const stay = this.#ownershipPeriods.get(this.#random.below(PARTITIONS.length))
    if (stay === undefined) return
    const { partition } = stay
    const offset = this.#random.below((stay.next ?? 0) + 1)
    this.#note(`seek to ${partition}:${offset}`)
    stay.next = offset
    stay.ahead.clear()
    stay.seeks++
    await consumer.seek(offset, partitionsOf(partition))
  }

  /** Temporarily reassigns some partitions to another member, which processes some of their records. */
  async #rebalance(consumer: GroupConsumer): Promise<void> {
    const retained = PARTITIONS.filter(() => this.#random.below(2) === 0)
    const gone = PARTITIONS.filter((partition) => !retained.includes(partition))
    this.#assign(retained)
    await this.#until(() => !consumer.assignment.some(({ partition }) => gone.includes(partition)))
    for (const partition of gone) {
      const from = this.#fixture.committed.get(partition) ?? 0
      const to = from + this.#random.below(this.#ends[partition]! - from + 1)
      for (let offset = from; offset < to; offset++) this.#processed[partition]!.add(offset)
      if (to > from) this.#fixture.committed.set(partition, to)
      this.#note(`another member processes ${partition}:${from} to ${to}`)
    }
    this.#assign(PARTITIONS)
  }

  #assign(partitions: readonly number[]): void {
    const { script } = this.#fixture
    this.#note(`the group assigns ${partitions}`)
    script.assigned = partitionsOf(...partitions)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    this.#memberEpoch++
    script.next = (request) => {
      const isKnown = request.memberEpoch === this.#memberEpoch && request.subscribedTopicNames === null
      const assignment = { topicPartitions: [{ topicId: TOPIC_ID, partitions: [...partitions] }] }
      return { memberEpoch: this.#memberEpoch, assignment: isKnown ? null : assignment }
    }
  }

  #loseSession(): void {
    this.#note('the group removes the member')
    const { script } = this.#fixture
    if (this.#isClassic) {
      script.heartbeat = 'UNKNOWN_MEMBER_ID'
      return
    }
    const { next } = script
    script.next = () => {
      script.next = next
      return { errorCode: errorCode('FENCED_MEMBER_EPOCH'), memberEpoch: -1 }
    }
  }

  #append(): void {
    for (const partition of PARTITIONS) this.#ends[partition]! += BATCH_RECORDS * this.#random.below(3)
  }

  #serveRecords(): void {
    const { broker, time } = this.#fixture
    const recordsOf = (partition: number, fetchOffset: number): Buffer => {
      const first = Math.floor(fetchOffset / BATCH_RECORDS) * BATCH_RECORDS
      const batches: Buffer[] = []
      for (let offset = first; offset < this.#ends[partition]! && batches.length < 4; offset += BATCH_RECORDS)
        batches.push(batchAt(offset))
      return Buffer.concat(batches)
    }
    broker.on(Fetch, async ({ topics, maxWaitMs }) => {
      const rows = topics[0]!.partitions.map(({ partition, fetchOffset }) => ({
        partitionIndex: partition,
        errorCode: 0,
        highWatermark: this.#ends[partition]!,
        abortedTransactions: null,
        records: recordsOf(partition, fetchOffset),
      }))
      if (rows.every(({ records }) => records.length === 0)) await time.sleep(maxWaitMs)
      return { responses: [{ topicId: topics[0]!.topicId, partitions: rows }] }
    })
  }

  /** Records the first violation. It does not throw, because that would be treated as an ordinary handler failure. */
  #expect(isTrue: boolean, otherwise: string): void {
    if (isTrue || this.#error !== null) return
    this.#note(`WRONG: ${otherwise}`)
    this.#error = new assert.AssertionError({ message: otherwise })
  }

  #check(): void {
    if (this.#error !== null) throw this.#error
  }

  /** Returns true with probability `1 / oneIn`. */
  #chance(oneIn: number): boolean {
    return !this.#isCalm && this.#random.below(oneIn) === 0
  }

  /**
   * Advances the fake time until the condition holds. The steps are large because the application does a lot of work in
   * each millisecond.
   */
  async #until(isSo: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isSo(); waitedMs += 100) {
      assert.ok(waitedMs < WAIT_MS_MAX, `Still waiting for ${isSo}`)
      await this.#fixture.time.run(100)
    }
  }

  #note(event: string): void {
    this.events.push(`${this.#fixture.time.monotonicMs()} ${event}`)
  }
}

function batchAt(baseOffset: number): Buffer {
  const builder = new BatchBuilder()
  for (let at = 0; at < BATCH_RECORDS; at++)
    builder.append({ timestampMs: 1, key: keyOf(baseOffset + at), value: `${baseOffset + at}` })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, baseOffset, 0)
  return bytes
}
