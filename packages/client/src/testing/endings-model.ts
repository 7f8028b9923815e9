/**
 * A model of the rule for stops in ../consumer/README.md: a way of consuming and of committing, an ending that begins
 * during a seeded step, and what the application does about it. It judges only by what the application sees:
 *
 * - Every committed record has been handled, and in the end every record is committed.
 * - A handled record comes again only for one of the stated causes, and only after that was announced.
 * - A signal aborts only at a lost partition, a seek or the deadline of `close`.
 */
import assert from 'node:assert/strict'
import { deferred, type Random, seededRandom } from '@ottla/base'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { HandlerContext } from '../consumer/group/handler-call.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import type { GroupConsumer } from '../consumer/group-consumer.ts'
import type { Kafka } from '../kafka.ts'
import type { Producer } from '../producer/producer.ts'
import type { Application } from './queue-fixture.ts'

const PARTITIONS = [0, 1]
const RECORD_COUNT = 8
const SESSION_MS = 45_000
/** The endings in which the member gives up a running handler. */
const ABORTING = ['overdue close', 'lost session', 'processing timeout', 'seek']

const LOOPS = ['records', 'batches', 'small batches'] as const
const HANDLERS = ['forEach', 'partitions', 'keys', 'forEachBatch', 'small forEachBatch'] as const
const LOOP_CONDUCTS = ['ignores', 'checks', 'checks and commits'] as const
const SIGNAL_CONDUCTS = [
  'throws',
  'rethrows',
  'rethrows and commits',
  'rethrows and transacts',
  'returns',
  'catches',
  'catches and commits',
  'catches and transacts',
  'finishes anyway',
  'finishes and commits',
] as const
/**
 * Without `autoCommit`, a timer and `onRevoked` commit. `stored` also seeks in `onAssigned` to the first record without
 * a result. `buffered` flushes its results before each commit, and drops them in `onAssigned` and `onLost`.
 */
const COMMITS = ['auto', 'manual', 'stored', 'buffered'] as const
/** Values of `drainTimeoutMs`. Each one outlasts the step of a `close`, and only the last that of an `overdue close`. */
const DRAINS = [undefined, 12_000, Number.POSITIVE_INFINITY]

/** How long the step that begins each ending goes on, in ms. */
const STEP_MS = {
  pause: 1_000,
  close: 8_000,
  'overdue close': 25_000,
  stop: 25_000,
  'error of another handler': 2_000,
  revocation: 25_000,
  outage: SESSION_MS - 200,
  'lost session': SESSION_MS + 12_000,
  'processing timeout': 15_000,
  seek: 1_000,
}
export const ENDINGS = Object.keys(STEP_MS) as (keyof typeof STEP_MS)[]

export interface Cell {
  readonly way: (typeof LOOPS | typeof HANDLERS)[number]
  readonly conduct: (typeof LOOP_CONDUCTS | typeof SIGNAL_CONDUCTS)[number]
  readonly commits: (typeof COMMITS)[number]
  readonly ending: keyof typeof STEP_MS
}

export function cellsOf(ending: Cell['ending']): Cell[] {
  const all = [
    ...HANDLERS.flatMap((way) => [...LOOP_CONDUCTS, ...SIGNAL_CONDUCTS].map((conduct) => ({ way, conduct, ending }))),
    ...LOOPS.flatMap((way) => LOOP_CONDUCTS.map((conduct) => ({ way, conduct, ending }))),
  ]
    .flatMap((cell) => COMMITS.map((commits) => ({ ...cell, commits })))
    .filter(({ way, conduct, commits }) => !conduct.endsWith('transacts') || (way !== 'keys' && commits !== 'auto'))
  return ending === 'error of another handler' ? all.filter(({ way }) => way === 'partitions' || way === 'keys') : all
}

interface Member {
  readonly host: string
  readonly kafka: Kafka
  readonly consumer: GroupConsumer
  /** The records of the calls in progress. */
  readonly running: Set<readonly ConsumerRecord[]>
  /** The records whose results are not flushed yet. */
  buffer: ConsumerRecord[]
  /** The transactional producer of each partition, if the handlers need one. */
  readonly producers: readonly Producer[]
  stop: AbortController
  isClosed: boolean
}

/** What the application knows of a record since its last delivery. */
interface Known {
  isHandled: boolean
  /** Why the record may come again. */
  cause: string | null
  isAnnounced: boolean
}

export class EndingsModel {
  readonly #application: Application
  readonly #cell: Cell
  readonly #random: Random
  /** The name of the topic and of the group. */
  readonly #name: string
  readonly #protocol: 'classic' | 'consumer'
  readonly #hasCallback: boolean
  readonly #drain: { drainTimeoutMs?: number }
  readonly #known = PARTITIONS.map(() => new Map<number, Known>())
  readonly #everHandled = new Set<string>()
  readonly #members: Member[] = []
  readonly #wrong: string[] = []
  #stepsLeft: number
  readonly #begun = deferred<{ member: Member; record: ConsumerRecord }>()
  #failsOnce = false

  constructor(application: Application, { seed, ...cell }: Cell & { seed: number }) {
    this.#application = application
    this.#cell = cell
    this.#name = `${cell.way}.${cell.conduct}.${cell.commits}`.replaceAll(' ', '-')
    this.#random = seededRandom(`${this.#name} ${cell.ending} ${seed}`)
    this.#protocol = this.#random.below(2) === 0 ? 'classic' : 'consumer'
    this.#hasCallback = this.#random.below(4) > 0 || cell.commits === 'stored'
    this.#stepsLeft = this.#random.below(RECORD_COUNT + 2)
    const drainTimeoutMs = DRAINS[this.#random.below(DRAINS.length - (cell.ending === 'overdue close' ? 1 : 0))]
    this.#drain = drainTimeoutMs === undefined ? {} : { drainTimeoutMs }
  }

  async run(): Promise<void> {
    const { time, open } = this.#application
    await using kafka = open()
    const admin = await kafka.admin()
    await admin.createTopics([{ name: this.#name, partitions: PARTITIONS.length }])
    const producer = await kafka.producer()
    for (const partition of [...PARTITIONS, ...PARTITIONS]) {
      const record = () => ({ partition, key: `${this.#random.below(3)}`, value: '' })
      await producer.sendBatch(this.#name, Array.from({ length: RECORD_COUNT / 2 }, record))
    }
    await this.#start()
    try {
      const { member, record } = await this.#begun.promise
      await time.sleep(50)
      await this.#end(member, record)
      for (let count = 0; count < PARTITIONS.length * RECORD_COUNT;) {
        await time.sleep(4_000)
        if (this.#cell.commits !== 'auto') for (const member of this.#members) await this.#commitIfIdle(member)
        const rows = await admin.listGroupOffsets(this.#name)
        const committed = rows.flatMap(({ partition, offset }) =>
          Array.from({ length: offset }, (_, at) => `${partition}:${at}`),
        )
        for (const record of committed)
          if (!this.#everHandled.has(record)) this.#wrong.push(`${record} is committed, but not handled`)
        assert.ok(
          this.#wrong.length === 0,
          `${JSON.stringify({ ...this.#cell, ...this.#drain })}, ${this.#protocol}: ${this.#wrong.join('; ')}`,
        )
        count = committed.length
      }
    } finally {
      await Promise.all(this.#members.map((member) => this.#close(member)))
    }
  }

  async #start(): Promise<void> {
    const { time, network, open } = this.#application
    const { way, conduct, ending, commits } = this.#cell
    const host = `${this.#name}.${this.#members.length}`
    const kafka = open({
      ports: { network: network.join(host), clock: time, timers: time, random: seededRandom(host) },
    })
    const producers = await Promise.all(
      (conduct.endsWith('transacts') ? PARTITIONS : []).map((one) =>
        kafka.producer({ transactionalId: `${host}.${one}` }),
      ),
    )
    const drop = (some: readonly GroupPartition[]): void => {
      member.buffer = member.buffer.filter((record) => !some.some(({ partition }) => partition === record.partition))
    }
    const onAssigned = async (some: readonly GroupPartition[]): Promise<void> => {
      this.#note(this.#recordsOf(some), { isAnnounced: true })
      drop(some)
      for (const one of commits === 'stored' ? some : []) {
        let offset = 0
        while (this.#everHandled.has(`${one.partition}:${offset}`))
          this.#known[one.partition]!.get(offset++)!.cause = null
        await consumer.seek(offset, [one])
      }
    }
    const consumer: GroupConsumer = await kafka.consumer({
      group: this.#name,
      topics: [this.#name],
      from: 'beginning',
      protocol: this.#protocol,
      // With the classic protocol, a rebalance then revokes every partition.
      assignors: ['range'],
      fetchWaitMs: 4_000,
      ...(way.startsWith('small') && { batchRecordsMax: 3 }),
      ...this.#drain,
      ...(ending === 'processing timeout' && { processingTimeoutMs: 10_000 }),
      ...(this.#hasCallback && { onAssigned }),
      ...(commits !== 'auto' && { autoCommit: false }),
      onRevoked: async (some) => {
        this.#onRevoked(some)
        this.#flush(member)
        if (commits !== 'auto') await consumer.commit()
      },
      onLost: (some) => {
        if (!this.#mayAbort) this.#wrong.push('a partition is lost')
        this.#note(this.#recordsOf(some), { cause: 'lost' })
        drop(some)
      },
    })
    const member: Member = {
      host,
      kafka,
      consumer,
      producers,
      running: new Set(),
      buffer: [],
      stop: new AbortController(),
      isClosed: false,
    }
    this.#members.push(member)
    void (async () => {
      for (; !member.isClosed; member.stop = new AbortController())
        await this.#read(member).catch(() => time.sleep(100))
    })()
  }

  async #commitIfIdle(member: Member): Promise<void> {
    if (member.isClosed || member.running.size > 0) return
    this.#flush(member)
    await member.consumer.commit().catch(() => {})
  }

  #flush({ buffer }: Member): void {
    for (const { partition, offset } of buffer.splice(0)) this.#everHandled.add(`${partition}:${offset}`)
  }

  /** One offset cannot express the records that were processed after an unprocessed one. Only an abort leaves such a gap. */
  #onRevoked(some: readonly GroupPartition[]): void {
    if (this.#cell.way !== 'keys' || !this.#mayAbort) return
    for (const { partition } of some) {
      const known = this.#known[partition]!
      let gap = 0
      while (known.get(gap)?.isHandled === true && known.get(gap)!.cause === null) gap++
      for (const [offset, one] of known) if (offset > gap) one.cause = 'after a gap'
    }
  }

  async #read(member: Member): Promise<void> {
    const { consumer } = member
    const { signal } = member.stop
    const { way } = this.#cell
    if (way === 'records')
      for await (const record of consumer.records({ signal })) await this.#call(member, { records: [record] })
    else if (way.endsWith('batches'))
      for await (const batch of consumer.batches({ signal })) await this.#call(member, { records: batch.records() })
    else if (way.endsWith('forEachBatch'))
      await consumer.forEachBatch((batch, context) => this.#call(member, { records: batch.records(), context }), {
        signal,
      })
    else {
      const concurrency = way === 'keys' ? { partitions: 2, keys: 4 } : way === 'partitions' ? 2 : 1
      await consumer.forEach(async (record, context) => await this.#call(member, { records: [record], context }), {
        signal,
        concurrency,
      })
    }
  }

  async #call(
    member: Member,
    { records, context }: { records: readonly ConsumerRecord[]; context?: HandlerContext },
  ): Promise<void> {
    const { conduct, commits } = this.#cell
    const known = records.map((record) => this.#delivered(record))
    if (this.#failsOnce) {
      this.#failsOnce = false
      throw new Error('The handler fails')
    }
    const signal = SIGNAL_CONDUCTS.some((one) => one === conduct) ? context!.signal : null
    const declares = /(commits|transacts)$/.test(conduct)
    member.running.add(records)
    try {
      for (const [index, record] of records.entries()) {
        try {
          await this.#application.time.sleep(
            this.#stepMs(member, record),
            /^(catches|rethrows)/.test(conduct) ? { signal: signal! } : {},
          )
        } catch {
          if (conduct.startsWith('rethrows')) signal!.throwIfAborted()
          break
        }
        if (conduct === 'throws') signal!.throwIfAborted()
        if (conduct === 'returns' && signal!.aborted) return
        if (conduct.startsWith('checks') && !this.#isCurrent(member) && conduct === 'checks') return
        known[index]!.isHandled = true
        member.buffer.push(record)
        if (commits !== 'buffered') this.#flush(member)
      }
      if (declares) this.#flush(member)
      if (conduct.endsWith('transacts'))
        await member.producers[records[0]!.partition]!.transaction((transaction) => transaction.sendOffsets(context!))
      if (conduct.endsWith('commits'))
        await (context?.commit() ?? member.consumer.commit(records.at(-1))).catch(() => {})
    } catch (error) {
      // A handler that throws expects its records again.
      for (const one of known) Object.assign(one, { cause: 'thrown', isAnnounced: true })
      throw error
    } finally {
      member.running.delete(records)
      if (signal?.aborted && !this.#mayAbort) this.#wrong.push('a signal has aborted')
      if (context?.signal.aborted) for (const one of known) one.cause = 'aborted'
    }
  }

  /** An application that sees `isAssignmentCurrent` be false makes its member give up the partitions. */
  get #mayAbort(): boolean {
    const { ending, conduct } = this.#cell
    return ABORTING.includes(ending) || (ending === 'outage' && conduct.startsWith('checks'))
  }

  #isCurrent({ consumer, running }: Member): boolean {
    if (consumer.isAssignmentCurrent) return true
    if (this.#cell.conduct === 'checks') this.#note([...running].flat(), { cause: 'not current' })
    return false
  }

  #delivered({ partition, offset }: ConsumerRecord): Known {
    const before = this.#known[partition]!.get(offset)
    if (before?.isHandled && before.cause === null)
      this.#wrong.push(`${partition}:${offset} comes again without a cause`)
    if (before?.isHandled && this.#hasCallback && !before.isAnnounced)
      this.#wrong.push(`${partition}:${offset} comes again unannounced (${before.cause})`)
    const known = { isHandled: false, cause: null, isAnnounced: false }
    this.#known[partition]!.set(offset, known)
    return known
  }

  /** Returns the duration of the record's slow step, and begins the ending during one of these steps. */
  #stepMs(member: Member, record: ConsumerRecord): number {
    if (this.#stepsLeft-- !== 0) return 100 + this.#random.below(200)
    this.#begun.resolve({ member, record })
    return STEP_MS[this.#cell.ending]
  }

  async #end(member: Member, record: ConsumerRecord): Promise<void> {
    const { ending } = this.#cell
    const { time, network } = this.#application
    if (ending.endsWith('close')) await this.#close(member)
    if (ending.endsWith('close') || ending.endsWith('revocation')) await this.#start()
    if (ending.endsWith('stop')) member.stop.abort()
    this.#failsOnce = ending === 'error of another handler'
    if (ending === 'pause') member.consumer.pause()
    if (ending === 'outage') network.cutOneWay('broker', member.host)
    if (ending === 'lost session') network.cut('broker', member.host)
    if (ending === 'seek') {
      this.#note(this.#recordsOf([record]), { cause: 'seek', isAnnounced: true })
      await member.consumer.seek(0, [record])
    }
    await time.sleep(ending === 'lost session' ? SESSION_MS + 6_000 + this.#random.below(12_000) : STEP_MS[ending])
    network.heal('broker', member.host)
    member.consumer.resume()
  }

  async #close(member: Member): Promise<void> {
    member.isClosed = true
    if (LOOPS.some((way) => way === this.#cell.way))
      this.#note([...member.running].flat(), { cause: 'closed in a loop' })
    await member.kafka.close()
  }

  #recordsOf(some: readonly GroupPartition[]): { partition: number; offset: number }[] {
    return some.flatMap(({ partition }) =>
      Array.from(this.#known[partition]!.keys(), (offset) => ({ partition, offset })),
    )
  }

  #note(records: readonly { partition: number; offset: number }[], facts: Partial<Known>): void {
    for (const { partition, offset } of records) Object.assign(this.#known[partition]!.get(offset)!, facts)
  }
}
