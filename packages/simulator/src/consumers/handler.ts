/**
 * A group member's record handler. It checks each delivery against the model, and then simulates processing, a commit
 * or a failure.
 */

import type { Random } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import type { ConsumerRecord, DeadLetterOptions, GroupConsumer, HandlerContext } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { Trial } from '../search/trial.ts'
import { type ConsumerSetup, OUTPUT, PARTITIONS } from './consumer-setup.ts'
import { type Ledger, nameOf, type Pass } from './ledger.ts'

const TICK_MS = 40
const WORK_MS_MAX = 400
const PRODUCER_OPTIONS = { transactionTimeoutMs: 10_000, deliveryTimeoutMs: 3000, requestTimeoutMs: 1000 }

/** The state that an application shares with its member and its handler. */
export interface ApplicationOptions {
  readonly trial: Trial
  readonly setup: ConsumerSetup
  readonly ledger: Ledger
  readonly time: FakeTime
  readonly network: MemoryNetwork
  readonly random: Random
  readonly host: string
  readonly client: Client
  /** Aborts when fault injection ends. */
  readonly calm: AbortSignal
}

/** The subset of the member interface that the handler uses. See member.ts. */
interface Member {
  readonly consumer: GroupConsumer
  readonly passes: Map<number, Pass>
  readonly isKeyed: boolean
  admitCall(partition: number): boolean
  strikes(oneIn: number): boolean
  act(): Promise<void> | undefined
  actRegularly(): Promise<void>
  retryBySeek(partition: number): Promise<void>
}

/** The error for a poison record. All other errors are unrelated to the record being handled. */
class BadRecordError extends Error {}

/** One handler call, or one iteration of a consumer loop. */
interface Call {
  readonly records: readonly ConsumerRecord[]
  readonly pass: Pass
  /** The handler context, or null if the application does not use it. */
  readonly context: HandlerContext | null
}

export class Handler {
  readonly #options: ApplicationOptions
  readonly #member: Member
  /** The transactional producers, one for each partition, if the run uses transactions. */
  readonly #producers: Producer[]
  /**
   * Maps each thrown error to the partition pass in which it occurred, so that the resulting dead letter can be
   * checked.
   */
  readonly #thrown = new WeakMap<object, { readonly pass: Pass; readonly failures: number }>()
  #tick: Promise<void> | null = null
  #hasTimer = false

  constructor(options: ApplicationOptions, member: Member) {
    this.#options = options
    this.#member = member
    const { client, host, setup } = options
    this.#producers = Array.from(
      { length: setup.commits === 'transactions' ? PARTITIONS : 0 },
      (_, partition) => new Producer(client, { ...PRODUCER_OPTIONS, transactionalId: `${host} ${partition}` }),
    )
  }

  /** The dead-letter options. Their topic callback also records the dead letter in the model. */
  readonly deadLetters: DeadLetterOptions = {
    producer: { send: async () => await this.#options.time.sleep(this.#options.random.below(TICK_MS)) },
    topic: (record, error) => {
      const { ledger, trial, setup } = this.#options
      const { pass, failures } = this.#thrown.get(error as object)!
      trial.log(`dead letter ${nameOf(record)}`)
      trial.count('dead letter')
      ledger.expect(error instanceof BadRecordError, `good dead letter: ${nameOf(record)} after ${error}`)
      ledger.expect(failures >= setup.attempts, `early dead letter: ${nameOf(record)} after ${failures} failures`)
      ledger.processed(record, { pass, hasOutput: false })
      return 'dead'
    },
  }

  /** Handles a delivery. Some calls complete synchronously and return undefined. */
  handle(records: readonly ConsumerRecord[], context: HandlerContext | null): Promise<void> | undefined {
    const { setup, random } = this.#options
    const pass = this.#begin(records, setup.usesContext ? context : null)
    if (pass === null) return undefined
    const call = { records, pass, context: setup.usesContext ? context : null }
    const running = random.below(5) > 0 ? this.#run(call) : undefined
    if (running === undefined) {
      this.#processed(call)
      void this.#member.act()
    }
    if (!this.#hasTimer && this.#member.strikes(4)) void this.#startTimer()
    return running
  }

  /** Wakes all waiters in the same event loop iteration, as a shared connection or lock does. */
  tick(): Promise<void> {
    this.#tick ??= this.#options.time.sleep(TICK_MS).then(() => {
      this.#tick = null
    })
    return this.#tick
  }

  async close(): Promise<void> {
    await Promise.all(this.#producers.map((producer) => producer.close()))
  }

  /** Starts a timer that inherits the async context of the handler call, and may fire during that call. */
  async #startTimer(): Promise<void> {
    this.#hasTimer = true
    await this.#member.actRegularly()
  }

  #begin(records: readonly ConsumerRecord[], context: HandlerContext | null): Pass | null {
    const { ledger, trial, host } = this.#options
    const { passes, consumer, isKeyed } = this.#member
    const [first] = records
    if (first === undefined) return null
    const name = nameOf(first)
    trial.log(`${host} receives ${name} to ${records.at(-1)!.offset}`)
    const pass = passes.get(first.partition)
    ledger.expect(pass !== undefined, `not assigned: ${name}`)
    if (pass === undefined) return null
    ledger.begun(first, passes)
    ledger.expect(!consumer.paused.some(({ partition }) => partition === first.partition), `paused: ${name} came`)
    ledger.expect(this.#member.admitCall(first.partition), `stopped: ${name} came`)
    const attempt = 1 + (pass.failures.get(first.offset) ?? 0)
    ledger.expect((context?.attempt ?? attempt) <= attempt, `wrong attempt: ${context?.attempt} at ${name}`)
    for (const record of records) ledger.written({ ...record, key: record.key?.toString() ?? null })
    ledger.delivered(first, { pass, isKeyed })
    return pass
  }

  async #run(call: Call): Promise<void> {
    const { records, pass } = call
    const { offset } = records[0]!
    pass.running.add(offset)
    try {
      await this.#work(call)
    } catch (error) {
      this.#options.trial.log(`${nameOf(records[0]!)} fails: ${error}`)
      const failures = (pass.failures.get(offset) ?? 0) + (error instanceof BadRecordError ? 1 : 0)
      pass.failures.set(offset, failures)
      this.#thrown.set(error as object, { pass, failures })
      throw error
    } finally {
      pass.running.delete(offset)
    }
  }

  async #work(call: Call): Promise<void> {
    const { setup, time, random, trial } = this.#options
    const member = this.#member
    await member.act()
    await (member.strikes(4) ? time.sleep(random.below(WORK_MS_MAX)) : this.tick())
    if (random.below(2) === 0 && call.context?.signal.aborted) {
      trial.count('handler aborted')
      throw new Error('The work was cancelled')
    }
    if (setup.seeks && !setup.isLoop && member.strikes(12)) return await member.retryBySeek(call.records[0]!.partition)
    if (setup.commits === 'transactions') return await this.#transact(call)
    if (member.strikes(setup.isLoop ? 20 : 5)) throw new BadRecordError()
    const commits = random.below(setup.commits === 'manual' ? 2 : 10) === 0
    const named = call.context === null && random.below(2) === 0 ? call.records.at(-1) : undefined
    if (commits && (call.context !== null || named !== undefined)) this.#committing(call)
    const committed = commits ? (call.context?.commit() ?? member.consumer.commit(named)) : null
    // A handler that waited for its commit would stall during the outage, and could not begin a record too late.
    if (setup.cutsOff) committed?.catch(() => {})
    else if (committed !== null) await committed
    this.#processed(call)
  }

  async #transact(call: Call): Promise<void> {
    const { records, context, pass } = call
    const { ledger, trial } = this.#options
    const member = this.#member
    const committing = this.#producers[records[0]!.partition]!.transaction(async (transaction) => {
      for (const record of records) void transaction.send(OUTPUT, { value: nameOf(record) })
      await (context === null
        ? transaction.sendOffsets(member.consumer, records.at(-1))
        : transaction.sendOffsets(context))
      await member.act()
      if (member.strikes(this.#options.setup.isLoop ? 40 : 6)) throw new BadRecordError()
      this.#committing(call)
    })
    await committing.catch((error: unknown) => {
      // The consumer also rewinds the uncommitted records that have no output.
      for (const [partition, one] of member.passes) ledger.aborted(partition, one)
      throw error
    })
    trial.count('transaction')
    for (const record of records) ledger.processed(record, { pass, hasOutput: true })
  }

  #committing({ records, pass }: Call): void {
    for (const record of records) this.#options.ledger.committing(record, pass)
  }

  #processed({ records, pass }: Call): void {
    for (const record of records) this.#options.ledger.processed(record, { pass, hasOutput: false })
  }
}
