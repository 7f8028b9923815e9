/**
 * A test model of an application that consumes the topic `source` in a group under random faults. It either copies the
 * records to the topic `t` in transactions, or stores them in memory and commits periodically. The model tracks every
 * record and its outcome.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { type ErrorName, errorCode, ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import type { ConsumerRecord, FetchedBatch } from '../consumer/fetched-batch.ts'
import type { GroupConsumer } from '../consumer/group-consumer.ts'
import { Producer } from '../producer/producer.ts'
import { ChangingLog } from './changing-log.ts'
import { metadataResponse } from './fake-broker.ts'
import { classicFixture, nextFixture } from './group-fixture.ts'
import { serveTransactions } from './transaction-fixture.ts'

export type Processing = 'transactions' | 'regular commits'

const SOURCE = 'source'
/** The key of the group and partition in the coordinator's offset map. */
const KEY = 'g 0'
const STEPS = 40
/** The timeout for every operation that is expected to complete. It exceeds all timeouts of the application. */
const WAIT_MS_MAX = 60_000

type GroupFixture = Awaited<ReturnType<typeof classicFixture>> | Awaited<ReturnType<typeof nextFixture>>

/** One run of the application, from start to shutdown. */
interface Program {
  readonly consumer: GroupConsumer
  readonly producer: Producer
  readonly stop: AbortController
}

export class CopyModel {
  /** The event log, for diagnosing a failure. */
  readonly events: string[] = []
  readonly #processing: Processing
  readonly #random: Random
  readonly #fixture: GroupFixture
  readonly #served: ReturnType<typeof serveTransactions>
  readonly #log = new ChangingLog()
  /**
   * The values that the application has processed outside a transaction, and the values that other members have
   * processed.
   */
  readonly #remembered: string[] = []
  #memberEpoch = 1
  #isCalm = false
  /**
   * True from when the application receives records until it has processed them, including the time between two
   * attempts.
   */
  #isHandling = false
  #program: Program | null = null

  static async open(seed: number, processing: Processing): Promise<CopyModel> {
    const random = seededRandom(`${processing} ${seed}`)
    const fixture = random.below(2) === 0 ? await classicFixture() : await nextFixture()
    const served = serveTransactions(fixture, random.below(2) === 0 ? 1 : 2)
    const model = new CopyModel({ processing, random, fixture, served })
    // A connection discovers the broker's API versions when it opens.
    fixture.broker.hangUp()
    await fixture.time.run(1000)
    return model
  }

  private constructor(parts: {
    processing: Processing
    random: Random
    fixture: GroupFixture
    served: ReturnType<typeof serveTransactions>
  }) {
    this.#processing = parts.processing
    this.#random = parts.random
    this.#fixture = parts.fixture
    this.#served = parts.served
    this.#serveSource()
    this.#serveOffsets()
    this.#assign([0])
    const { script } = parts.served
    script.before = (api) => (this.#chance(12) ? this.#hangUp(`before ${api}`) : null)
    script.after = (api) => (this.#chance(12) ? this.#hangUp(`after ${api}`) : null)
  }

  /**
   * Runs the application with fault injection, and then without it until all records are processed. Throws if an
   * invariant is violated.
   */
  async run(): Promise<void> {
    this.#log.append(5)
    await this.#start()
    for (let step = 0; step < STEPS; step++) {
      await this.#fixture.time.run(this.#random.below(500))
      this.#append()
      if (this.#chance(8)) this.#elect()
      if (this.#chance(15)) this.#deleteRecords()
      if (this.#chance(20)) await this.#createAgain()
      if (this.#chance(10)) await this.#rebalance()
      if (this.#chance(15)) await this.#restart()
    }
    this.#isCalm = true
    await this.#checkAllProcessed()
    // A restart reveals wrong commits, because the application resumes at the committed offset.
    await this.#restart()
    this.#log.append(1)
    await this.#checkAllProcessed()
    if (this.#processing === 'transactions') assert.deepEqual(duplicatesOf(this.#processed), [], 'records copied twice')
    await this.#end()
  }

  /** All records that are considered processed. */
  get #processed(): string[] {
    return [...this.#served.id.committed, ...this.#remembered]
  }

  /** The records in the log that have not been processed. */
  get #missing(): string[] {
    const processed = new Set(this.#processed)
    return this.#log.values({ from: this.#log.startOffset }).filter((value) => !processed.has(value))
  }

  async #checkAllProcessed(): Promise<void> {
    await this.#until(() => this.#missing.length === 0)
    assert.deepEqual(this.#missing, [], 'records that were not processed')
  }

  #append(): void {
    const count = this.#random.below(4)
    if (count > 0) this.#log.append(count)
    if (this.#random.below(4) === 0) this.#log.appendMarker()
  }

  #elect(): void {
    this.#log.elect({ lostBatches: this.#random.below(8) })
    this.#note(`leader ${this.#log.leaderEpoch} has records up to ${this.#log.endOffset}`)
    this.#append()
  }

  #deleteRecords(): void {
    const { startOffset, endOffset } = this.#log
    this.#log.deleteRecords(startOffset + this.#random.below(endOffset - startOffset + 1))
    this.#note(`log begins at ${this.#log.startOffset}`)
  }

  /**
   * Recreates the topic. Open transactions must end first, because they identify the topic by name rather than by id,
   * so the coordinator could store an offset of the old topic for the recreated topic.
   */
  async #createAgain(): Promise<void> {
    if (this.#processing === 'transactions') await this.#until(() => this.#missing.length === 0 && !this.#isHandling)
    this.#log.createAgain()
    this.#served.id.deleteOffsets()
    this.#memberEpoch++
    this.#note('topic created again')
    this.#append()
  }

  /** Moves the partition to another member for a while. */
  async #rebalance(): Promise<void> {
    this.#assign([])
    const { consumer } = this.#program!
    const { id } = this.#served
    await this.#until(() => consumer.assignment.length === 0 && id.state !== 'Ongoing')
    assert.deepEqual(consumer.assignment, [], 'the member must release its partitions')
    const committed = { offset: id.offsets.get(KEY) ?? 0, leaderEpoch: id.leaderEpochs.get(KEY) ?? -1 }
    const from = this.#log.continuesAt(committed)
    const to = from + this.#random.below(this.#log.endOffset - from + 1)
    this.#note(`another member processes ${from} to ${to}`)
    this.#remembered.push(...this.#log.values({ from, to }))
    if (to > from) id.storeOffset(KEY, to, this.#log.epochBefore(to))
    this.#assign([0])
  }

  #assign(partitions: readonly number[]): void {
    const { script } = this.#fixture
    script.assigned = partitions.map((partition) => ({ topic: SOURCE, partition }))
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    this.#memberEpoch++
    script.next = (request) => {
      const isKnown = request.memberEpoch === this.#memberEpoch && request.subscribedTopicNames === null
      const assignment = { topicPartitions: [{ topicId: this.#log.topicId, partitions: [...partitions] }] }
      return { memberEpoch: this.#memberEpoch, assignment: isKnown ? null : assignment }
    }
  }

  async #restart(): Promise<void> {
    this.#note('restart')
    await this.#end()
    await this.#start()
  }

  async #start(): Promise<void> {
    const { client, join } = this.#fixture
    const deliveryTimeoutMs = this.#random.below(2) === 0 ? 300 : 3000
    const autoCommit = this.#processing === 'transactions' ? false : { everyMs: 1 + this.#random.below(700) }
    this.#program = {
      consumer: await join({ topics: [SOURCE], autoCommit }),
      producer: new Producer(client, { transactionalId: 'copy', deliveryTimeoutMs }),
      stop: new AbortController(),
    }
    void this.#process(this.#program)
  }

  async #end(): Promise<void> {
    const { consumer, producer, stop } = this.#program!
    stop.abort(new Error('stop'))
    let hasEnded = false
    void Promise.allSettled([consumer.leave(), producer[Symbol.asyncDispose]()]).then(() => {
      hasEnded = true
    })
    await this.#until(() => hasEnded)
    assert.ok(hasEnded, 'the application must terminate')
  }

  /** The application's loop. It continues after an error, like an application that must process everything. */
  async #process(program: Program): Promise<void> {
    const { consumer, stop } = program
    const { signal } = stop
    const isByRecord = this.#random.below(4) === 0
    while (!signal.aborted) {
      try {
        if (isByRecord) await consumer.forEach(async (record) => await this.#handle(program, record), { signal })
        else await consumer.forEachBatch((batch) => this.#handle(program, batch), { signal })
      } catch (error) {
        this.#note(`error: ${(error as Error).message}`)
        await this.#fixture.time.sleep(50)
      }
    }
  }

  async #handle(program: Program, work: ConsumerRecord | FetchedBatch): Promise<void> {
    const rows = 'records' in work ? work.records() : [work]
    const values = rows.map(({ value }) => String(value))
    this.#note(`got ${rows.map(({ offset }, index) => `${offset}:${values[index]}`).join(' ')}`)
    this.#isHandling = true
    if (this.#random.below(3) === 0) await this.#fixture.time.sleep(this.#random.below(400))
    if (this.#processing === 'transactions') await this.#copy(program, { work, values })
    else {
      this.#mayFail()
      this.#remembered.push(...values)
    }
    this.#isHandling = false
    this.#note('processed')
  }

  async #copy(
    { producer, consumer }: Program,
    { work, values }: { work: ConsumerRecord | FetchedBatch; values: readonly string[] },
  ): Promise<void> {
    await producer.transaction(async (transaction) => {
      // A failed send can be ignored here, because the transaction reports it.
      for (const value of values) transaction.send('t', { partition: 1, value }).catch(() => {})
      this.#mayFail()
      await transaction.sendOffsets(consumer, work)
      this.#mayFail()
    })
  }

  #mayFail(): void {
    if (this.#chance(6)) throw new Error('the handler fails')
  }

  #serveSource(): void {
    const { broker, time } = this.#fixture
    const log = this.#log
    broker.on(Metadata, () => {
      const response = metadataResponse({ names: ['t'], partitions: 2 })
      const [copies] = response.topics
      const partitions = [{ ...copies!.partitions[0]!, leaderEpoch: log.leaderEpoch }]
      return { ...response, topics: [copies!, { ...copies!, name: SOURCE, topicId: log.topicId, partitions }] }
    })
    broker.on(Fetch, async ({ topics, maxWaitMs }) => {
      const { topicId, partitions } = topics[0]!
      const response = log.fetch(partitions[0]!, { topicId, batchesMax: 1 + this.#random.below(4) })
      if (response.errorCode === 0 && response.records?.length === 0) await time.sleep(maxWaitMs)
      return { responses: [{ topicId, partitions: [response] }] }
    })
    broker.on(ListOffsets, ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => {
          return { partitionIndex, errorCode: 0, offset: timestamp === -1 ? log.endOffset : log.startOffset }
        }),
      })),
    }))
  }

  #serveOffsets(): void {
    const { broker } = this.#fixture
    const { id } = this.#served
    broker.on(OffsetFetch, ({ groups }) => {
      const { topicId } = groups[0]!.topics![0]!
      const committedOffset = id.offsets.get(KEY) ?? -1
      const committedLeaderEpoch = id.leaderEpochs.get(KEY) ?? -1
      const isKnown = topicId === ZERO_UUID || topicId === this.#log.topicId
      const state = id.state === 'Ongoing' ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE'
      const error = errorCode(isKnown ? state : 'UNKNOWN_TOPIC_ID')
      const row = { partitionIndex: 0, committedOffset, committedLeaderEpoch, metadata: '', errorCode: error }
      return { groups: [{ groupId: 'g', topics: [{ name: SOURCE, topicId, partitions: [row] }] }] }
    })
    broker.on(OffsetCommit, ({ topics }) => {
      const { topicId, partitions } = topics[0]!
      const { committedOffset, committedLeaderEpoch } = partitions[0]!
      if (this.#chance(8)) return this.#hangUp('before OffsetCommit')
      const fault: ErrorName = this.#chance(8) ? 'COORDINATOR_LOAD_IN_PROGRESS' : 'NONE'
      const isKnown = topicId === ZERO_UUID || topicId === this.#log.topicId
      const error = isKnown ? fault : 'UNKNOWN_TOPIC_ID'
      if (error === 'NONE') id.storeOffset(KEY, committedOffset, committedLeaderEpoch)
      this.#note(`commit ${committedOffset} of leader ${committedLeaderEpoch}: ${error}`)
      if (this.#chance(8)) return this.#hangUp('after OffsetCommit')
      const row = { partitionIndex: 0, errorCode: errorCode(error) }
      return { topics: [{ name: SOURCE, topicId, partitions: [row] }] }
    })
  }

  #hangUp(when: string): 'hang-up' {
    this.#note(`connection lost ${when}`)
    return 'hang-up'
  }

  /** Returns true with probability `1 / oneIn`. */
  #chance(oneIn: number): boolean {
    return !this.#isCalm && this.#random.below(oneIn) === 0
  }

  async #until(isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX && !isDone(); waitedMs += 100) await this.#fixture.time.run(100)
  }

  #note(event: string): void {
    this.events.push(`${this.#fixture.time.monotonicMs()} ${event}`)
  }
}

function duplicatesOf(values: readonly string[]): string[] {
  return values.filter((value, index) => values.indexOf(value) < index)
}
