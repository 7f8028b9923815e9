/**
 * One client in the client comparison: produces to an existing topic for some seconds, or consumes all its records, as
 * fast as possible. Prints one line of JSON, {"allMessages":…,"messages":…,"seconds":…,"cpuSeconds":…,"peakBytes":…}.
 * The run starts with a warm-up, which is counted only in `allMessages`.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { deferred } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import type { Racer } from '../systems/racers.ts'
import type { StreamClient } from '../systems/stream-store.ts'
import { kafkaTs } from './race/kafka-ts.ts'
import { confluent, kafkajs } from './race/kafkajs.ts'
import { nats, natsAtomic, natsFastIngest } from './race/nats.ts'
import { ottla } from './race/ottla.ts'
import { platformatic } from './race/platformatic.ts'
import type { RaceCodec, RaceTarget, RacingClient } from './race/racing-client.ts'
import { ioRedis, nodeRedis } from './race/redis.ts'
import { valuesOf } from './values.ts'

const CLIENTS: Readonly<Record<Racer | StreamClient, RacingClient>> = {
  ottla,
  'ottla-kafkajs': kafkajs,
  kafkajs,
  platformatic,
  'kafka-ts': kafkaTs,
  confluent,
  nats,
  'nats-atomic': natsAtomic,
  'nats-fast-ingest': natsFastIngest,
  'node-redis': nodeRedis,
  ioredis: ioRedis,
}

/**
 * How the records are sent: by one or many concurrent callers with one record per call, or by a few callers with many
 * records per call.
 */
const CALLS = {
  alone: { callers: 1, records: 1 },
  singly: { callers: 100, records: 1 },
  'in batches': { callers: 8, records: 1000 },
} as const

/** The fraction of the run that is warm-up, measured in time for producers and in records for consumers. */
const WARM_UP_SHARE = 0.25

const { values: given } = parseArgs({
  options: {
    client: { type: 'string', default: 'ottla' },
    modules: { type: 'string', default: '/' },
    bootstrap: { type: 'string', default: '127.0.0.1:9092' },
    topic: { type: 'string', default: 'race' },
    partitions: { type: 'string', default: '6' },
    bytes: { type: 'string', default: '100' },
    codec: { type: 'string', default: 'none' },
    /** The send mode, a key of CALLS. If it is omitted, the client consumes. */
    produce: { type: 'string' },
    /** If set, only populates the topic for the consumer benchmarks. */
    fill: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '4' },
    messages: { type: 'string', default: '1000000' },
  },
})
const target: RaceTarget = {
  bootstrap: given.bootstrap,
  topic: given.topic,
  partitions: Number(given.partitions),
  group: `race-${process.pid}`,
  load: createRequire(join(given.modules, 'package.json')),
}
const bytes = Number(given.bytes)
const client = CLIENTS[given.client as keyof typeof CLIENTS]

/** The process's resource usage so far. */
interface Reading {
  readonly ms: number
  readonly cpuSeconds: number
}

function reading(): Reading {
  const { user, system } = process.cpuUsage()
  return { ms: systemClock.monotonicMs(), cpuSeconds: (user + system) / 1e6 }
}

function print(counts: { messages: number; allMessages: number }, from: Reading): void {
  const to = reading()
  const result = {
    ...counts,
    seconds: (to.ms - from.ms) / 1000,
    cpuSeconds: to.cpuSeconds - from.cpuSeconds,
    peakBytes: process.resourceUsage().maxRSS * 1024,
  }
  // Exit explicitly: several clients would keep the process alive for a while, or indefinitely.
  process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0))
}

async function produce(how: keyof typeof CALLS): Promise<void> {
  const { callers, records } = CALLS[how]
  const send = await client.producer(target, given.codec as RaceCodec)
  const values = valuesOf(bytes)
  // Each phase awaits all its calls. Otherwise the work of those in flight would count for the next phase.
  const sendFor = async (share: number): Promise<number> => {
    const endMs = systemClock.monotonicMs() + Number(given.seconds) * 1000 * share
    let count = 0
    const call = async (_: unknown, caller: number): Promise<void> => {
      for (let at = caller; systemClock.monotonicMs() < endMs; at += callers) {
        await send(records === 1 ? [values[at % values.length]!] : values.slice(0, records))
        count += records
      }
    }
    await Promise.all(Array.from({ length: callers }, call))
    return count
  }
  const warmUpCount = await sendFor(WARM_UP_SHARE)
  const from = reading()
  const messages = await sendFor(1 - WARM_UP_SHARE)
  print({ messages, allMessages: warmUpCount + messages }, from)
}

async function consume(): Promise<void> {
  const wanted = Number(given.messages)
  const warm = Math.round(wanted * WARM_UP_SHARE)
  const all = deferred<void>()
  let from: Reading | null = null
  let count = 0
  let length = 0
  const onValue = (value: Uint8Array | string | null): void => {
    length += value!.length
    count++
    if (count === warm) from = reading()
    if (count === wanted) all.resolve()
  }
  await Promise.race([all.promise, client.consume(target, onValue).then(() => all.promise)])
  if (length !== wanted * bytes) throw new Error(`The client delivered ${length} bytes instead of ${wanted * bytes}`)
  print({ messages: wanted - warm, allMessages: wanted }, from!)
}

async function fill(): Promise<void> {
  const from = reading()
  const send = await client.producer(target, given.codec as RaceCodec)
  const values = valuesOf(bytes)
  const wanted = Number(given.messages)
  const { callers, records } = CALLS['in batches']
  let left = wanted
  const call = async (): Promise<void> => {
    while (left > 0) {
      const some = values.slice(0, Math.min(left, records))
      left -= some.length
      await send(some)
    }
  }
  await Promise.all(Array.from({ length: callers }, call))
  print({ messages: wanted, allMessages: wanted }, from)
}

if (given.fill) await fill()
else if (given.produce === undefined) await consume()
else await produce(given.produce as keyof typeof CALLS)
