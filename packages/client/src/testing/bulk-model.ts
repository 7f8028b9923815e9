/**
 * A model of services that write two topics to a database with bulk consumers, against a real broker in simulated time.
 * It checks the consumer's rule:
 *
 * - No commit request covers a record that no call has returned with. A call that has outlasted `close` does not count.
 * - A member makes one call at a time, within its limits, and never passes over a record of a partition.
 * - Without faults, no record comes again after a call has returned with it, although calls throw, and members come
 *   and go.
 * - In the end, the group's offsets are the ends of the partitions.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import type { Steps, Walk } from '@ottla/base/testing/walk.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { BulkConsumer } from '../consumer/bulk/bulk-consumer.ts'
import type { BulkConsumerOptions, BulkForEachOptions } from '../consumer/bulk/bulk-consumer-options.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import { ConnectionClosedError } from '../errors.ts'
import type { Kafka } from '../kafka.ts'
import type { Intercepts } from './intercepts.ts'
import type { Application } from './queue-fixture.ts'

const TOPICS = ['a', 'b']
const PARTITIONS = TOPICS.flatMap((topic) => [0, 1].map((partition) => ({ topic, partition })))
const PROTOCOLS: readonly Partial<BulkConsumerOptions>[] = [
  { protocol: 'consumer' },
  { protocol: 'classic' },
  { protocol: 'classic', assignors: ['range'] },
]
const STEP_COUNT = 60
const MEMBERS_MAX = 3
const DRAIN_MS = 10_000
const PROCESSING_MS = 60_000
/** Longer than the session and the processing timeout. */
const LONG_MS = 80_000
const CATCH_UP_MS_MAX = 600_000

interface Member {
  readonly name: string
  readonly kafka: Kafka
  readonly consumer: BulkConsumer
  readonly process: StallingProcess
  readonly recordsMax: number
  readonly stop: AbortController
  isCalling: boolean
  /** Whether `close` has resolved. A call that returns later does not count. */
  isClosed: boolean
  running: Promise<void>
}

export class BulkModel {
  readonly #application: Application
  readonly #walk: Walk
  readonly #hasFaults: boolean
  readonly #kafka: Kafka
  /** The offsets of the records that consumers can see, and of those that a call has returned with, by partition. */
  readonly #visible = new Map(PARTITIONS.map((one) => [nameOf(one), [] as number[]]))
  readonly #written = new Map(PARTITIONS.map((one) => [nameOf(one), new Set<number>()]))
  readonly #violations: string[] = []
  readonly #members = new Set<Member>()
  readonly #stopping: Promise<unknown>[] = []
  /** What the next calls and commits do instead of succeeding. */
  #callFaults: ('throws' | 'hangs')[] = []
  #commitFaults: ('request' | 'response')[] = []
  #joinCount = 0

  constructor(application: Application, { walk, hasFaults }: { walk: Walk; hasFaults: boolean }) {
    this.#application = application
    this.#walk = walk
    this.#hasFaults = hasFaults
    this.#kafka = application.open()
  }

  async run(intercepts: Intercepts): Promise<void> {
    const admin = await this.#kafka.admin()
    await admin.createTopics(TOPICS.map((name) => ({ name, partitions: 2 })))
    await this.#watchCommits(intercepts)
    try {
      await this.#join()
      await this.#walk.take(STEP_COUNT, { ...this.#steps(), ...(this.#hasFaults && this.#faults()) }, async () => {
        await this.#application.time.sleep(this.#walk.random.below(1500))
        assert.deepEqual(this.#violations, [])
      })
      this.#callFaults = []
      this.#commitFaults = []
      if (this.#members.size === 0) await this.#join()
      await this.#untilCaughtUp()
    } finally {
      for (const member of this.#members) this.#close(member, 'kafka.close')
      await Promise.all(this.#stopping)
    }
    assert.deepEqual(this.#violations, [])
  }

  #steps(): Steps {
    const walk = this.#walk
    return {
      'records arrive': [8, () => this.#produce()],
      'a transaction ends': [2, () => this.#transact(walk.pick(['commit', 'abort']))],
      'a member joins': [3, () => this.#members.size < MEMBERS_MAX && this.#join()],
      'a member stops': [2, this.#withMember((one) => this.#close(one, walk.pick(['close', 'kafka.close', 'signal'])))],
      'a call throws': [2, () => this.#callFaults.push('throws')],
      'time passes': [2, () => this.#application.time.sleep(5000)],
    }
  }

  #faults(): Steps {
    const { network, time, stallBroker } = this.#application
    const walk = this.#walk
    return {
      'a call hangs': () => this.#callFaults.push('hangs'),
      'a commit fails': [2, () => this.#commitFaults.push(walk.pick(['request', 'response']))],
      'a member freezes': this.#withMember(({ process }) => process.stall(walk.pick([10_000, 50_000]))),
      'a member is cut off': this.#withMember(({ name }) => {
        network.cut('broker', name)
        this.#stopping.push(time.sleep(walk.pick([10_000, 50_000])).then(() => this.#heal(name)))
      }),
      'a member is killed': this.#withMember((member) => {
        network.cut('broker', member.name)
        this.#close(member, 'kafka.close')
      }),
      'the broker stalls': () => stallBroker(walk.pick([5000, 50_000])),
      'the sessions can expire': () => time.sleep(50_000),
    }
  }

  #heal(name: string): void {
    if (this.#members.values().some((one) => one.name === name)) this.#application.network.heal('broker', name)
  }

  #withMember(act: (member: Member) => void): () => unknown {
    return () => this.#members.size > 0 && act(this.#walk.pick([...this.#members]))
  }

  async #watchCommits(intercepts: Intercepts): Promise<void> {
    const { metadata } = await this.#kafka.client()
    const names = new Map<string, string>()
    for (const name of TOPICS)
      names.set((await metadata.find(name, { timeoutMs: 5000, autoCreate: false })).topicId, name)
    intercepts.on(OffsetCommit, async (request, send) => {
      const { topics } = typeof request === 'function' ? (request as (version: number) => typeof request)(10) : request
      for (const { name, topicId, partitions } of topics)
        for (const { partitionIndex: partition, committedOffset } of partitions)
          this.#checkWritten({ topic: name || names.get(topicId)!, partition, offset: committedOffset }, 'A commit')
      const fault = this.#commitFaults.shift()
      if (fault === undefined) return await send()
      if (fault === 'request') throw new ConnectionClosedError('The request was lost')
      const response = await send()
      // ILLEGAL_GENERATION, which is not retried while the member's epoch stays the same.
      for (const { partitions } of response.topics) for (const row of partitions) Object.assign(row, { errorCode: 22 })
      return response
    })
  }

  #checkWritten(at: { topic: string; partition: number; offset: number }, by: string, also: number[] = []): void {
    const written = this.#written.get(nameOf(at))!
    const skipped = this.#visible
      .get(nameOf(at))!
      .filter((one) => one < at.offset && !written.has(one) && !also.includes(one))
    if (skipped.length > 0) this.#violations.push(`${by} skips ${nameOf(at)} at ${skipped}`)
  }

  async #produce(): Promise<void> {
    const { random } = this.#walk
    const sends = PARTITIONS.flatMap(({ topic, partition }) =>
      Array.from({ length: random.below(6) }, () => this.#kafka.send(topic, { partition, value: 'row' })),
    )
    for (const stored of await Promise.all(sends)) this.#visible.get(nameOf(stored))!.push(stored.offset)
  }

  async #transact(end: 'commit' | 'abort'): Promise<void> {
    const { topic, partition } = PARTITIONS[this.#walk.random.below(PARTITIONS.length)]!
    await using producer = await this.#kafka.producer({ transactionalId: 'shop' })
    const ending = producer.transaction(async (transaction) => {
      const stored = await transaction.send(topic, { partition, value: end })
      if (end === 'abort') throw new Error(end)
      this.#visible.get(nameOf(stored))!.push(stored.offset)
    })
    await (end === 'abort' ? assert.rejects(ending, /abort/) : ending)
  }

  async #join(): Promise<void> {
    const { time, network, open } = this.#application
    const walk = this.#walk
    const name = `member-${++this.#joinCount}`
    const delayMs = 1 + walk.random.below(30)
    network.delay(name, 'broker', () => delayMs)
    const process = new StallingProcess(time, network.join(name))
    const kafka = open({
      ports: { network: process.network, clock: process, timers: process, random: seededRandom(name) },
    })
    const recordsMax = walk.pick([2, 7, 100])
    const consumer = await kafka.bulkConsumer({
      ...PROTOCOLS[walk.seed % PROTOCOLS.length],
      group: 'g',
      topics: TOPICS,
      from: 'beginning',
      isolation: 'read_committed',
      recordsMax,
      waitMs: walk.pick([0, 3000]),
      drainTimeoutMs: DRAIN_MS,
      processingTimeoutMs: PROCESSING_MS,
    })
    const state = { stop: new AbortController(), isCalling: false, isClosed: false, running: Promise.resolve() }
    const member: Member = { name, kafka, consumer, process, recordsMax, ...state }
    this.#members.add(member)
    member.running = this.#consume(member, { attempts: walk.pick([1, 3]), signal: member.stop.signal })
  }

  async #consume(member: Member, options: BulkForEachOptions): Promise<void> {
    while (this.#members.has(member)) {
      await member.consumer.forEach(this.#write.bind(this, member), options).catch(async (error: Error) => {
        if (!/^(The database is down|This operation was aborted|Left group)/.test(error.message))
          this.#violations.push(`${member.name} has failed: ${error.stack}`)
        if (this.#members.has(member)) await member.process.sleep(this.#walk.random.below(2000))
      })
    }
  }

  async #write(member: Member, records: ConsumerRecord[]): Promise<void> {
    if (member.isCalling) this.#violations.push(`${member.name} makes two calls at a time`)
    if (records.length === 0 || records.length > member.recordsMax)
      this.#violations.push(`A call has ${records.length}`)
    for (const [name, some] of Map.groupBy(records, nameOf)) {
      const offsets = some.map(({ offset }) => offset)
      if (offsets.some((one, index) => one <= (offsets[index - 1] ?? -1))) this.#violations.push(`${name} is unordered`)
      if (some.some(({ value }) => `${value}` === 'abort')) this.#violations.push(`${name} shows an aborted record`)
      this.#checkWritten(some.at(-1)!, `A call of ${member.name}`, offsets)
      const repeated = offsets.filter((one) => this.#written.get(name)!.has(one))
      if (!this.#hasFaults && repeated.length > 0)
        this.#violations.push(`${member.name} repeats ${name} at ${repeated}`)
    }
    const fault = this.#callFaults.shift()
    member.isCalling = true
    await member.process.sleep(fault === 'hangs' ? LONG_MS : this.#walk.random.below(4000))
    member.isCalling = false
    if (fault === 'throws') throw new Error('The database is down')
    if (member.isClosed) return
    for (const record of records.splice(0)) this.#written.get(nameOf(record))!.add(record.offset)
  }

  #close(member: Member, how: 'close' | 'kafka.close' | 'signal'): void {
    this.#members.delete(member)
    const close = async (): Promise<void> => {
      if (how === 'signal') member.stop.abort()
      if (how === 'signal') await member.running
      await member.process.sleep(0)
      await (how === 'close' ? member.consumer.close() : member.kafka.close())
      member.isClosed = true
      await member.running
    }
    this.#stopping.push(close())
  }

  async #untilCaughtUp(): Promise<void> {
    const { time } = this.#application
    const admin = await this.#kafka.admin()
    const text = (rows: readonly { topic: string; partition: number; offset: number }[]): string =>
      `${rows.map((row) => `${nameOf(row)}@${row.offset}`).sort()}`
    const deadlineMs = time.monotonicMs() + CATCH_UP_MS_MAX
    for (;;) {
      await time.sleep(5000)
      const ends = text(await admin.listOffsets(PARTITIONS.map((one) => ({ ...one, at: 'end' as const }))))
      const committed = text(await admin.listGroupOffsets('g'))
      if (committed === ends || this.#violations.length > 0) return
      assert.ok(time.monotonicMs() < deadlineMs, `The group stays at ${committed}, and the ends are ${ends}`)
    }
  }
}

function nameOf({ topic, partition }: { topic: string; partition: number }): string {
  return `${topic}-${partition}`
}
