/**
 * One consumer instance in an application, from `join` to `leave`: how it consumes, and which operations its handlers
 * and timers perform.
 */
import { type ConsumerRecord, GroupConsumer, type GroupPartition, type HandlerContext } from '@ottla/client/consumer'
import { DisposedError, ProducerFencedError } from '@ottla/client/errors'
import { GROUP, INPUT, PARTITIONS } from './consumer-setup.ts'
import type { ApplicationOptions } from './handler.ts'
import { Handler } from './handler.ts'
import { Pass } from './ledger.ts'

const KEYS = 4
const TIMER_MS_MAX = 300
const RETRY_MS = 50

export class Member {
  readonly consumer: GroupConsumer
  /** The current read state of each partition. */
  readonly passes: Map<number, Pass>
  readonly #options: ApplicationOptions
  readonly #handler: Handler
  /** The number of handler calls that have started since the stop, by partition. */
  readonly #callsAfterStop = new Map<number, number>()
  #reading = new AbortController()
  #hasLeft = false
  #isKeyed: boolean

  static async join(options: ApplicationOptions): Promise<Member> {
    const { setup, client, trial, host, random, ledger } = options
    const passes = new Map<number, Pass>()
    const end = (how: string, topicPartitions: readonly GroupPartition[]): void => {
      trial.log(`${host}: ${how} ${topicPartitions.map(({ partition }) => partition)}`)
      trial.count(`partitions ${how}`)
      for (const { partition } of topicPartitions) passes.delete(partition)
    }
    const consumer = await GroupConsumer.join(client, {
      ...setup.protocol,
      group: GROUP,
      topics: [INPUT],
      from: 'beginning',
      isolation: 'read_committed',
      autoCommit: setup.commits === 'auto' && { everyMs: 50 + random.below(1000) },
      sessionTimeoutMs: 6000,
      heartbeatIntervalMs: 500,
      rebalanceTimeoutMs: 10_000,
      ...(setup.hasSmallBuffer ? { bufferBytesMax: 200 } : {}),
      ...(setup.drainTimeoutMs !== null && { drainTimeoutMs: setup.drainTimeoutMs }),
      onAssigned: (topicPartitions) => {
        trial.log(`${host}: assigned ${topicPartitions.map(({ partition }) => partition)}`)
        for (const { partition } of topicPartitions) {
          ledger.assigned(partition, { passes, host })
          if (!passes.has(partition)) passes.set(partition, new Pass(null))
        }
      },
      onRevoked: (topicPartitions) => end('revoked', topicPartitions),
      onLost: (topicPartitions) => end('lost', topicPartitions),
    })
    return new Member(options, { consumer, passes })
  }

  private constructor(options: ApplicationOptions, joined: Pick<Member, 'consumer' | 'passes'>) {
    this.#options = options
    this.consumer = joined.consumer
    this.passes = joined.passes
    this.#isKeyed = options.setup.way === 'keys'
    this.#handler = new Handler(options, this)
  }

  /**
   * Counts a new handler call, and returns whether it may start. After a stop, only a drain with `keys` starts calls,
   * for the records that were already claimed.
   */
  admitCall(partition: number): boolean {
    if (!this.#hasLeft && !this.#reading.signal.aborted) return true
    const count = (this.#callsAfterStop.get(partition) ?? 0) + 1
    this.#callsAfterStop.set(partition, count)
    return this.#isKeyed && count <= KEYS
  }

  get isKeyed(): boolean {
    return this.#isKeyed
  }

  unprocessed(): string[] {
    return Array.from(this.passes, ([partition, pass]) => this.#options.ledger.restOf(partition, pass)).flat()
  }

  /** Resolves when the consumer has left. */
  async run(): Promise<void> {
    void this.actRegularly()
    while (!this.#hasLeft) {
      this.#reading = new AbortController()
      this.#callsAfterStop.clear()
      for (const pass of this.passes.values()) pass.failures.clear()
      await this.#read(this.#reading.signal).catch(async (error: Error) => await this.#failed(error))
    }
    await this.consumer.leave()
    await this.#handler.close()
  }

  async leave(): Promise<void> {
    this.#log('leaves')
    this.#options.trial.count('leave')
    this.#hasLeft = true
    await this.consumer.leave()
  }

  /**
   * Performs random actions periodically, like an application timer. If a handler starts the timer, the timer inherits
   * the handler's async context.
   */
  async actRegularly(): Promise<void> {
    const { time, random, setup, calm } = this.#options
    while (!this.#hasLeft && !calm.aborted) {
      await time.sleep(1 + random.below(TIMER_MS_MAX))
      if (setup.commitsInTimers && !this.#hasLeft) this.consumer.commit().catch(() => {})
      void this.act()
    }
    this.consumer.resume()
  }

  /** Returns true with a probability of 1 / `oneIn`. */
  strikes(oneIn: number): boolean {
    return !this.#options.calm.aborted && this.#options.random.below(oneIn) === 0
  }

  /** Performs a random action from a handler or timer. Returns a promise if the caller may await the result. */
  act(): Promise<void> | undefined {
    const { setup } = this.#options
    if (this.#hasLeft) return undefined
    if (setup.pauses && this.strikes(8)) return this.#pause()
    if (setup.seeks && this.strikes(25)) return this.#seekBack()
    if (!setup.leaves || !this.strikes(30)) return undefined
    if (this.strikes(2)) return this.leave()
    this.#log('stops reading')
    this.#reading.abort(new Error('The application stops reading'))
    return undefined
  }

  /**
   * Retries a record by seeking back and returning without processing it, as applications do with other clients. The
   * partition may be about to be revoked.
   */
  async retryBySeek(partition: number): Promise<void> {
    const { ledger, trial } = this.#options
    const owned = this.consumer.assignment.find((one) => one.partition === partition)
    if (owned === undefined) return
    const offset = Math.min(ledger.firstNew(partition), owned.offset ?? 0)
    this.#log(`retries by seeking to offset ${offset} in partition ${partition}`)
    trial.count('seek')
    if (this.passes.has(partition)) this.passes.set(partition, new Pass(offset))
    await this.consumer.seek(offset, [owned])
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { way, concurrency: partitions, attempts, hasDeadLetters } = this.#options.setup
    const { consumer } = this
    const handle = (records: ConsumerRecord[], context: HandlerContext | null) => this.#handler.handle(records, context)
    const handleOne = (record: ConsumerRecord, context: HandlerContext) => handle([record], context)
    const options = {
      signal,
      attempts,
      concurrency: this.#isKeyed ? { keys: KEYS, partitions } : partitions,
      backoff: { firstMs: 20, maxMs: 300 },
      ...(hasDeadLetters ? { deadLetters: this.#handler.deadLetters } : {}),
    }
    if (way === 'records') for await (const record of consumer.records({ signal })) await handle([record], null)
    else if (way === 'batches')
      for await (const batch of consumer.batches({ signal })) await handle(batch.records(), null)
    else if (way === 'forEachBatch')
      await consumer.forEachBatch((batch, context) => handle(batch.records(), context), options)
    else await consumer.forEach(handleOne, options)
    this.#options.ledger.expect(this.#hasLeft, 'reading ended: the consumer was not closed')
  }

  async #failed(error: Error): Promise<void> {
    const { setup, ledger, trial, time } = this.#options
    this.#log(`reading fails: ${error.message}`)
    ledger.expect(!(error instanceof DisposedError), 'rejected after leave: consumption must end without an error')
    ledger.expect(error.name !== 'AssertionError' && !(error instanceof TypeError), `bug: ${error.message}`)
    // The consumer rejects transactions in combination with per-key concurrency.
    if (error instanceof RangeError && setup.commits === 'transactions') this.#isKeyed = false
    if (error instanceof ProducerFencedError) trial.count('fenced')
    await (error instanceof ProducerFencedError ? this.leave() : time.sleep(RETRY_MS))
  }

  async #pause(): Promise<void> {
    const { random, time, trial } = this.#options
    const some = random.below(2) === 0 ? undefined : this.consumer.assignment.filter(() => random.below(2) === 0)
    this.#log(`pauses ${some?.map(({ partition }) => partition) ?? 'all'}`)
    trial.count('pause')
    this.consumer.pause(some)
    // Wake in the same event loop iteration as the handlers, so that they race with the call to `resume`.
    await this.#handler.tick()
    if (random.below(2) === 0) await time.sleep(random.below(TIMER_MS_MAX))
    for (let count = random.below(8); count > 0; count--) await Promise.resolve()
    this.consumer.resume(some)
  }

  /** Seeks to a processed record, or to the first unprocessed one. */
  async #seekBack(): Promise<void> {
    const { random, ledger, trial } = this.#options
    const one = random.below(PARTITIONS + 1)
    const some = this.consumer.assignment.filter(({ partition }) => one === PARTITIONS || partition === one)
    const limits = some.map(({ partition, offset }) => Math.min(ledger.firstNew(partition), offset ?? 0))
    if (some.length === 0 || some.some(({ partition }) => !this.passes.has(partition))) return
    const offset = Math.max(0, Math.min(...limits) - random.below(8))
    this.#log(`seeks to offset ${offset} in partitions ${some.map(({ partition }) => partition)}`)
    trial.count('seek')
    for (const { partition } of some) this.passes.set(partition, new Pass(offset))
    await this.consumer.seek(offset, some)
  }

  #log(line: string): void {
    this.#options.trial.log(`${this.#options.host} ${line}`)
  }
}
