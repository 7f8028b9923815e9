/**
 * Generates programs of a producer, and runs them. A program is plain data, so that both libraries get the same one.
 */
import type * as Api from '../../../types/index.js'
import type { Choices } from './choices.ts'
import { range, Stage } from './stage.ts'
import { BROKER_HOST } from './world.ts'

const PARTITIONS = 2
const MESSAGE_BYTES_MAX = 4000
const TOPICS = {
  plain: { name: 'max.message.bytes', value: `${MESSAGE_BYTES_MAX}` },
  compacted: { name: 'cleanup.policy', value: 'compact' },
}
const END = 'end'

/** What makes a message invalid. The broker rejects the first two, and the library the others. */
const FLAWS = {
  'too large': { headers: { padding: 'x'.repeat(MESSAGE_BYTES_MAX) } },
  'no key': { key: null },
  'no value': { value: undefined },
  'an object as key': { key: {} },
  'a bad timestamp': { timestamp: 'noon' },
}

interface Call {
  readonly options: Pick<Api.ProducerBatch, 'acks' | 'compression'>
  readonly entries: readonly {
    readonly topic: string
    readonly messages: readonly { readonly partition: number | null; readonly flaw: keyof typeof FLAWS | null }[]
  }[]
}

/** The calls of a step are concurrent. `around` is what happens before, during or after them. */
interface Step {
  readonly around: 'nothing' | 'outage' | 'reset' | 'disconnected' | 'disconnect' | 'commit' | 'abort'
  readonly delayMs: number
  readonly calls: readonly Call[]
}

export interface ProducerProgram {
  readonly config: Api.ProducerConfig
  readonly steps: readonly Step[]
}

export function producerProgram(choose: Choices): ProducerProgram {
  const createsTopics = choose.chance(0.3)
  const retry = { retries: choose.number(4), initialRetryTime: 50 }
  const config = { allowAutoTopicCreation: choose.flag(createsTopics), metadataMaxAge: choose.number(60_000), retry }
  const steps = choose.list([6, 10], (): Step => {
    const around = choose.of([
      ...(['nothing', 'nothing', 'nothing', 'nothing', 'outage', 'reset'] as const),
      ...(['disconnected', 'disconnect', 'commit', 'abort'] as const),
    ])
    const isTransaction = around === 'commit' || around === 'abort'
    const mayFail = around === 'nothing' || around === 'outage'
    const calls = choose.list([1, 8], () =>
      callOf(choose, { isTransaction, mayFail, mayMiss: mayFail && !createsTopics }),
    )
    return { around, delayMs: choose.between(0, 4), calls }
  })
  return { config, steps }
}

function callOf(choose: Choices, may: { isTransaction: boolean; mayFail: boolean; mayMiss: boolean }): Call {
  const flaws = Object.keys(FLAWS) as (keyof typeof FLAWS)[]
  const entries = choose.list([1, choose.of([1, 1, 3])], () => ({
    topic: may.mayMiss && choose.chance(0.04) ? 'missing' : choose.of(Object.keys(TOPICS)),
    messages: choose.list([1, 4], () => ({
      partition: choose.chance(0.3) ? null : choose.number(choose.between(0, PARTITIONS - 1)),
      flaw: may.mayFail && choose.chance(0.1) ? choose.of([...flaws, 'too large', 'no key']) : null,
    })),
  }))
  const acks = may.isTransaction ? -1 : choose.number(choose.of([-1, -1, -1, 1]))
  return { options: { acks, compression: choose.chance(0.15) ? choose.number(1) : 0 }, entries }
}

/** Returns the outcome of each call, and what each partition has stored. */
export async function runProducer(stage: Stage, { config, steps }: ProducerProgram) {
  await using observer = new Stage(stage.world, { library: 'kafkajs', host: 'observer' })
  const topics = Object.entries(TOPICS).map(([topic, entry]) => ({
    topic,
    numPartitions: PARTITIONS,
    configEntries: [entry],
  }))
  await observer.admin.createTopics({ topics })
  const producer = await stage.producer({ ...config, transactionalId: 'shop' })
  const outcomes: string[][] = []
  for (const [index, step] of steps.entries()) outcomes.push(await runStep(step, { stage, producer, index }))
  const stored = await storedValues(observer)
  // Allowed difference: after a lost connection, a send that is not idempotent may be stored twice. kafkajs's sends are
  // not idempotent.
  const mayRepeat = (value: string): boolean => {
    const [step, call] = value.split(/[. ]/).map(Number)
    const { around, calls } = steps[step!]!
    return around === 'reset' && (stage.libraryName === 'kafkajs' || Number(calls[call!]!.options.acks) !== -1)
  }
  for (const [name, values] of Object.entries(stored)) {
    stored[name] = withCallsInOrder(values.filter((value, at) => values.indexOf(value) === at || !mayRepeat(value)))
  }
  return { outcomes, stored }
}

async function runStep(
  { around, delayMs, calls }: Step,
  { stage, producer, index }: { stage: Stage; producer: Api.Producer; index: number },
): Promise<string[]> {
  const { time, network } = stage.world
  const transaction = around === 'commit' || around === 'abort' ? await producer.transaction() : null
  if (around === 'disconnected') await producer.disconnect()
  const sends = calls.map((call, at) => send(call, { via: transaction ?? producer, id: `${index}.${at}` }))
  // Allowed difference: kafkajs's disconnect may fail the sends in progress, so it is called after them.
  if (around === 'disconnect' && stage.libraryName === 'kafkajs') await Promise.all(sends)
  await time.sleep(delayMs)
  if (around === 'disconnect') await producer.disconnect()
  if (around === 'reset') network.reset(stage.host, BROKER_HOST)
  if (around === 'outage') {
    network.cut(stage.host)
    await time.sleep(500)
    network.heal(stage.host)
  }
  const outcomes = await Promise.all(sends)
  if (around === 'commit' || around === 'abort') await transaction![around]()
  // kafkajs finds no coordinator for a later transaction through a connection that has been reset.
  if (around === 'reset') await producer.disconnect()
  await producer.connect()
  return outcomes
}

/** Each value names its step, its call and its place in the call. */
function send({ options, entries }: Call, { via, id }: { via: Api.Sender; id: string }): Promise<string> {
  const topicMessages = entries.map(({ topic, messages }, entry) => ({
    topic,
    messages: messages.map(({ partition, flaw }, at) => {
      const value = `${id} ${entry}.${at}`
      // A message without a key names its partition, because the libraries would choose one at random.
      const place = { partition: flaw === 'no key' ? (partition ?? 0) : partition }
      return { key: value, value, ...place, ...(flaw && FLAWS[flaw]) } as Api.Message
    }),
  }))
  const sending =
    topicMessages.length === 1
      ? via.send({ ...options, ...topicMessages[0]! })
      : via.sendBatch({ ...options, topicMessages })
  return sending.then(
    (results) => `stored in ${results.map(({ topicName, partition }) => `${topicName}-${partition}`).sort()}`,
    () => 'rejected',
  )
}

async function storedValues(observer: Stage): Promise<Record<string, string[]>> {
  const topics = Object.keys(TOPICS)
  const messages = range(PARTITIONS).map((partition) => ({ partition, key: END, value: END }))
  await (await observer.producer()).sendBatch({ topicMessages: topics.map((topic) => ({ topic, messages })) })
  const consumer = observer.consumer()
  await consumer.subscribe({ topics, fromBeginning: true })
  const stored: Record<string, string[]> = {}
  let endCount = 0
  await consumer.run({
    async eachMessage({ topic, partition, message: { value } }) {
      stored[`${topic}-${partition}`] ??= []
      if (`${value}` === END) endCount++
      else stored[`${topic}-${partition}`]!.push(`${value}`)
    },
  })
  await observer.until(() => endCount === topics.length * PARTITIONS)
  return stored
}

/**
 * Allowed difference: concurrent calls may be stored in any order. Returns the runs of adjacent messages of one call,
 * sorted by call.
 */
function withCallsInOrder(values: readonly string[]): string[] {
  const runs: string[] = []
  for (const value of values) {
    const [call, place] = value.split(' ')
    if (runs.at(-1)?.startsWith(`${call} `)) runs.push(`${runs.pop()} ${place}`)
    else runs.push(value)
  }
  return [...Map.groupBy(runs, (run) => Number.parseInt(run, 10)).values()].flatMap((ofStep) => ofStep.sort())
}
