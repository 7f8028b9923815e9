/**
 * Generates programs of a consumer, and runs them. A program is plain data, so that both libraries get the same one.
 */
import { deferred } from '@ottla/base'
import type * as Api from '../../../types/index.js'
import type { Choices } from './choices.ts'
import { range, Stage } from './stage.ts'
import { BROKER_HOST } from './world.ts'

/**
 * What a program has to cope with. Each has one of these, because kafkajs's outcome would depend on their timing if
 * they met.
 */
export const TROUBLES = ['shutdown', 'seeks', 'failures', 'poison', 'rebalance', 'outage', 'takeover'] as const

/** These troubles strike in the middle of a long batch. */
export const SLOW: readonly unknown[] = ['rebalance', 'outage', 'takeover']
const SESSION_MS = 6000
/** A consumer has finished if it has handled no new message for this long, in ms. */
const QUIET_MS = 4000
/** The broker rejects metadata of this length. */
const LONG_METADATA = 'x'.repeat(5000)

/** What the handler does at a message. */
type Action =
  | { readonly type: 'throw'; readonly times: number }
  | { readonly type: 'pause'; readonly forMs: number }
  | { readonly type: 'seek'; readonly offset: number }
  | { readonly type: 'bad commit' }

type Method = 'connect' | 'disconnect' | 'stop' | 'paused' | 'describeGroup'

export interface ConsumerProgram {
  readonly trouble: (typeof TROUBLES)[number]
  readonly partitions: number
  /** The number of messages in each partition. */
  readonly count: number
  readonly handlerMs: number
  /** `eachMessage`, or `eachBatch` with the functions that it calls before each message. */
  readonly checks: readonly ('isRunning' | 'isStale' | 'heartbeat')[] | 'eachMessage'
  readonly commits: 'automatic' | 'awaited' | 'not awaited' | 'none'
  readonly config: Partial<Api.ConsumerConfig>
  readonly run: Api.ConsumerRunConfig
  /** By partition and offset. */
  readonly actions: Readonly<Record<string, Action>>
  readonly listener: { readonly event: keyof Api.ConsumerEvents; readonly methods: readonly Method[] }
  readonly cut: { readonly forMs: number; readonly resets: boolean }
}

export function consumerProgram(choose: Choices, trouble: ConsumerProgram['trouble']): ConsumerProgram {
  const isSlow = SLOW.includes(trouble)
  const partitions = choose.between(trouble === 'poison' ? 2 : 1, isSlow ? 2 : 4)
  const count = isSlow ? 40 : choose.between(5, 20)
  const commits = choose.of<ConsumerProgram['commits']>(
    trouble === 'shutdown'
      ? ['not awaited', 'not awaited', 'awaited', 'automatic', 'none']
      : ['automatic', 'automatic', isSlow ? 'awaited' : 'not awaited', 'awaited'],
  )
  const checks = choose.chance(0.5)
    ? 'eachMessage'
    : trouble === 'takeover'
      ? [choose.of(['isRunning', 'isStale', 'heartbeat'])]
      : (['isRunning', 'isStale', 'heartbeat'] as const)
  const retries = choose.number(isSlow ? 5 : choose.of([0, 0, 1, 2]))
  const place = (): string => `${choose.between(0, partitions - 1)} ${choose.between(0, count - 1)}`
  const actions = choose.list(trouble === 'poison' ? [1, 1] : [1, 4], () => [
    place(),
    actionOf(choose, { trouble, count }),
  ])
  return {
    trouble,
    partitions,
    count,
    commits,
    checks,
    // A handler that takes no time outruns its commits.
    handlerMs: isSlow ? 300 : choose.of(trouble === 'shutdown' && commits === 'not awaited' ? [0] : [0, 0, 3]),
    config: {
      sessionTimeout: choose.number(SESSION_MS),
      rebalanceTimeout: choose.number(choose.of([SESSION_MS, SESSION_MS / 2])),
      heartbeatInterval: 1000,
      maxWaitTimeInMs: choose.number(200),
      minBytes: choose.number(1),
      allowAutoTopicCreation: choose.flag(choose.chance(0.5)),
      retry: { retries, initialRetryTime: 100, maxRetryTime: 400 },
    },
    run: {
      autoCommit: choose.flag(commits === 'automatic'),
      autoCommitThreshold: choose.chance(0.3) ? choose.number(choose.between(1, 5)) : null,
      // Allowed difference: kafkajs would skip the rest of a batch that its handler leaves because of a seek or a stop.
      eachBatchAutoResolve: choose.flag(trouble !== 'seeks' && trouble !== 'rebalance' && choose.chance(0.5)),
      partitionsConsumedConcurrently: choose.number(choose.of([1, 1, 3])),
    },
    actions: Object.fromEntries(actions),
    listener: listenerOf(choose),
    cut: { forMs: choose.between(100, 3000), resets: choose.chance(0.5) },
  }
}

function actionOf(choose: Choices, { trouble, count }: Pick<ConsumerProgram, 'trouble' | 'count'>): Action {
  if (trouble === 'poison') return { type: 'throw', times: Number.POSITIVE_INFINITY }
  if (trouble === 'failures') return { type: 'throw', times: choose.between(1, 4) }
  if (trouble === 'shutdown') return { type: 'bad commit' }
  if (trouble === 'seeks' && choose.chance(0.7)) return { type: 'seek', offset: choose.between(0, count - 1) }
  return { type: 'pause', forMs: choose.between(1, 500) }
}

function listenerOf(choose: Choices): ConsumerProgram['listener'] {
  const event = choose.of(['CRASH', 'CRASH', 'CRASH', 'STOP', 'DISCONNECT', 'GROUP_JOIN'])
  const ending: Method[] = event === 'CRASH' || event === 'STOP' ? [choose.of(['disconnect', 'stop'])] : []
  // After STOP, kafkajs closes its connections. A request that begins meanwhile may stall its restart.
  const query = event === 'STOP' ? 'paused' : 'describeGroup'
  return { event, methods: [...ending, ...choose.list([0, 2], () => choose.of<Method>(['connect', 'paused', query]))] }
}

/** Returns what the group has handled and committed. */
export async function runConsumer(stage: Stage, program: ConsumerProgram) {
  const { world, libraryName: library } = stage
  await using observer = new Stage(world, { library: 'kafkajs', host: 'observer' })
  await using other = new Stage(world, { library, host: 'other' })
  await observer.filled(program.count, program.partitions)
  const group = new Group(stage, program)
  await group.start(stage)
  if (program.trouble === 'rebalance') await group.handOver(other)
  if (program.trouble === 'outage' || program.trouble === 'takeover') await group.cutOff(other)
  await (program.trouble === 'shutdown' ? group.allHandled.promise : group.quiet())
  await group.disconnect()
  return { ...(await group.outcome()), committed: await observer.committed() }
}

class Group {
  readonly allHandled = deferred<void>()
  readonly #stage: Stage
  readonly #program: ConsumerProgram
  readonly #consumers: Api.Consumer[] = []
  /** The offsets whose handler has succeeded, by partition. */
  readonly #handled: number[][]
  readonly #visits = new Map<string, number>()
  readonly #commits: Promise<unknown>[] = []
  /** The partitions that the second member has begun, while the first one is cut off. */
  #takenOver: Set<number> | null = null
  #lateCount = 0
  #progressMs = 0
  #isEnding = false

  constructor(stage: Stage, program: ConsumerProgram) {
    this.#stage = stage
    this.#program = program
    this.#handled = range(program.partitions).map(() => [])
  }

  async start(stage: Stage): Promise<void> {
    const { config, run, checks, listener } = this.#program
    const consumer = await stage.subscribed(config)
    this.#consumers.push(consumer)
    consumer.on(consumer.events[listener.event], async () => {
      for (const method of listener.methods) if (!this.#isEnding) await consumer[method]()
    })
    const eachMessage: Api.EachMessageHandler = ({ partition, message }) =>
      this.#handle(consumer, { partition, offset: Number(message.offset) })
    const eachBatch: Api.EachBatchHandler = async ({ batch, resolveOffset, isRunning, isStale, heartbeat }) => {
      for (const { offset } of batch.messages) {
        // Allowed difference: only kafkajs needs this call to stay in its group, and to learn that it has been
        // replaced.
        if (checks.includes('heartbeat') || stage.libraryName === 'kafkajs') await heartbeat()
        if ((checks.includes('isRunning') && !isRunning()) || (checks.includes('isStale') && isStale())) return
        await this.#handle(consumer, { partition: batch.partition, offset: Number(offset) })
        resolveOffset(offset)
      }
    }
    await consumer.run({ ...run, ...(checks === 'eachMessage' ? { eachMessage } : { eachBatch }) })
  }

  /** Replaces the first member by a second one. */
  async handOver(other: Stage): Promise<void> {
    const { time } = this.#stage.world
    await time.sleep(this.#program.cut.forMs)
    await this.start(other)
    await time.sleep(this.#program.cut.forMs)
    this.#isEnding = true
    await this.#consumers[0]!.disconnect()
  }

  /** Cuts the first member off in the middle of a batch, briefly or until a second member has taken over. */
  async cutOff(other: Stage): Promise<void> {
    const { world, host } = this.#stage
    const { cut, trouble } = this.#program
    await world.until(() => this.#handled.flat().length >= 2)
    world.network.cut(host)
    if (cut.resets) world.network.reset(host, BROKER_HOST)
    if (trouble === 'takeover') {
      const takenOver = new Set<number>()
      this.#takenOver = takenOver
      await this.start(other)
      await world.until(() => takenOver.size > 0)
    }
    await world.time.sleep(cut.forMs + (trouble === 'takeover' ? 2000 : 0))
    this.#takenOver = null
    world.network.heal(host)
  }

  async quiet(): Promise<void> {
    const { world } = this.#stage
    const { trouble, count } = this.#program
    if (SLOW.includes(trouble)) await world.until(() => this.#isAllHandled)
    const quietMs = trouble === 'takeover' ? 2 * count * this.#program.handlerMs : QUIET_MS
    this.#progressMs = world.time.monotonicMs()
    await world.until(() => world.time.monotonicMs() - this.#progressMs > quietMs)
  }

  async disconnect(): Promise<void> {
    this.#isEnding = true
    await Promise.all(this.#consumers.map((consumer) => consumer.disconnect()))
  }

  async outcome() {
    const { trouble, partitions } = this.#program
    // Allowed difference: after a crash or a lost connection, the libraries repeat different messages.
    const mayRepeat = trouble !== 'shutdown' && trouble !== 'seeks'
    const handled = this.#handled.map((offsets) => `${mayRepeat ? [...new Set(offsets)] : offsets}`)
    // Allowed difference: kafkajs learns of a takeover only from a heartbeat, which it sends after each partition's
    // message.
    const lateMax = this.#stage.libraryName === 'adapter' ? 0 : partitions
    const failedCommits = (await Promise.all(this.#commits)).filter((error) => error !== undefined)
    return {
      handled,
      begunAfterTakeover: Math.max(0, this.#lateCount - lateMax),
      failedCommits: mayRepeat ? null : failedCommits.length,
    }
  }

  get #isAllHandled(): boolean {
    return this.#handled.every((offsets) => new Set(offsets).size === this.#program.count)
  }

  async #handle(consumer: Api.Consumer, { partition, offset }: { partition: number; offset: number }): Promise<void> {
    const { handlerMs, commits } = this.#program
    const { world, name: topic } = this.#stage
    if (consumer !== this.#consumers[0]) this.#takenOver?.add(partition)
    else if (this.#takenOver?.has(partition)) this.#lateCount++
    if (handlerMs > 0) await world.time.sleep(handlerMs)
    this.#act(consumer, { partition, offset })
    if (!this.#handled[partition]!.includes(offset)) this.#progressMs = world.time.monotonicMs()
    this.#handled[partition]!.push(offset)
    if (commits === 'awaited' || commits === 'not awaited') {
      const committing = consumer.commitOffsets([{ topic, partition, offset: `${offset + 1}` }])
      this.#commits.push(committing.catch((error: unknown) => error))
      if (commits === 'awaited') await committing
    }
    if (this.#isAllHandled) this.allHandled.resolve()
  }

  #act(consumer: Api.Consumer, { partition, offset }: { partition: number; offset: number }): void {
    const { world, name: topic } = this.#stage
    const place = `${partition} ${offset}`
    const action = this.#program.actions[place]
    const visits = (this.#visits.get(place) ?? 0) + 1
    this.#visits.set(place, visits)
    if (action?.type === 'throw' && visits <= action.times) throw new Error('The database is down')
    if (visits > 1) return
    if (action?.type === 'seek') consumer.seek({ topic, partition, offset: `${action.offset}` })
    // Allowed difference: kafkajs hides the error of a commit once it is stopping. The error is ignored, but must fail
    // no other commit.
    if (action?.type === 'bad commit')
      consumer.commitOffsets([{ topic, partition, offset: '0', metadata: LONG_METADATA }]).catch(() => {})
    if (action?.type === 'pause') {
      const selection = [{ topic, partitions: [partition] }]
      consumer.pause(selection)
      // A crash has ended the pause, and `resume` throws until the restart.
      world.time
        .sleep(action.forMs)
        .then(() => consumer.resume(selection))
        .catch(() => {})
    }
  }
}
