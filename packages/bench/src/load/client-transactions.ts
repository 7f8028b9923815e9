/**
 * Alternately writes transactions with Ottla's client, and the same records without transactions. All producers belong to one client, and
 * each writes its next records when the previous ones are committed or acknowledged. The first rounds are a warm-up and are not measured.
 *
 * Prints one line of JSON: {"messages":…,"bytes":…,"cpuSeconds":…,"with":{"rate":…,"p50Ms":…,"p99Ms":…},"without":{…},"share":…}.
 * A rate is the median over all rounds, in messages per second. `share` is the median ratio of the rate with transactions to the rate
 * without them in the same round.
 */
import { parseArgs } from 'node:util'
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { latenciesOf, latencyMs } from '../latency-histogram.ts'
import { summarize } from '../statistics.ts'

const { values } = parseArgs({
  options: {
    bootstrap: { type: 'string', default: '127.0.0.1:9092' },
    topic: { type: 'string', default: 'bench' },
    messages: { type: 'string', default: '1000' },
    producers: { type: 'string', default: '10' },
    bytes: { type: 'string', default: '100' },
    turns: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
  },
})
const { bootstrap, topic } = values
const messages = Number(values.messages)
const bytes = Number(values.bytes)
const turns = Number(values.turns)
const turnMs = Number(values.seconds) * 1000

/** The number of warm-up rounds, which is enough for both code paths to be JIT-compiled. */
const WARM_UP_TURNS = 2
const NS_PER_MS = 1e6

interface Turn {
  readonly rate: number
  readonly samplesNs: readonly number[]
}

const record = { value: Buffer.alloc(bytes, 'ottla ') }

async function writeTransaction(producer: Producer): Promise<void> {
  await producer.transaction((transaction) => {
    for (let i = 0; i < messages; i++) void transaction.send(topic, record)
  })
}

async function writeRecords(producer: Producer): Promise<void> {
  await Promise.all(Array.from({ length: messages }, () => producer.send(topic, record)))
}

async function runTurn(producers: readonly Producer[], write: (producer: Producer) => Promise<void>): Promise<Turn> {
  const samplesNs: number[] = []
  const beganMs = systemClock.monotonicMs()
  const keepWriting = async (producer: Producer): Promise<void> => {
    for (let fromMs = beganMs; fromMs - beganMs < turnMs; ) {
      await write(producer)
      const nowMs = systemClock.monotonicMs()
      samplesNs.push((nowMs - fromMs) * NS_PER_MS)
      fromMs = nowMs
    }
  }
  await Promise.all(producers.map(keepWriting))
  return { rate: (samplesNs.length * messages * 1000) / (systemClock.monotonicMs() - beganMs), samplesNs }
}

function summary(results: readonly Turn[]): { rate: number; p50Ms: number; p99Ms: number } {
  const latencies = latenciesOf(results.flatMap(({ samplesNs }) => samplesNs))
  return {
    rate: summarize(results.map(({ rate }) => rate)).median,
    p50Ms: latencyMs(latencies, 50),
    p99Ms: latencyMs(latencies, 99),
  }
}

await using client = await openClient({ bootstrap })
const indexes = Array.from({ length: Number(values.producers) }, (_, index) => index)
const transactional = indexes.map((index) => new Producer(client, { transactionalId: `${topic}-${index}` }))
const plain = indexes.map(() => new Producer(client))
const withTransactions: Turn[] = []
const without: Turn[] = []
const before = process.cpuUsage()
for (let turn = 0; turn < WARM_UP_TURNS + turns; turn++) {
  withTransactions.push(await runTurn(transactional, writeTransaction))
  without.push(await runTurn(plain, writeRecords))
}
const { user, system } = process.cpuUsage(before)
const written = [...withTransactions, ...without].reduce((sum, { samplesNs }) => sum + samplesNs.length * messages, 0)
const counted = { with: withTransactions.slice(WARM_UP_TURNS), without: without.slice(WARM_UP_TURNS) }
const result = {
  messages: written,
  bytes: written * bytes,
  cpuSeconds: (user + system) / 1e6,
  with: summary(counted.with),
  without: summary(counted.without),
  share: summarize(counted.with.map(({ rate }, turn) => rate / counted.without[turn]!.rate)).median,
}
process.stdout.write(`${JSON.stringify(result)}\n`)
for (const producer of [...transactional, ...plain]) await producer[Symbol.asyncDispose]()
