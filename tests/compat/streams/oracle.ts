/**
 * Compares each operator of `ottla/streams` with Kafka Streams on random inputs: `npm run interop -- streams-oracle
 * [OPERATOR…] [--cases N] [--seed TEXT]`. One JVM runs all cases in Kafka's TopologyTestDriver. The inputs are out of
 * order, and have late records, tombstones and null keys. Each "Allowance" comment below marks a known difference that
 * is documented in packages/streams/README.md.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Random, seededRandom } from '@ottla/base'
import { StreamsApp } from '@ottla/streams'
import { assertAtLeast } from '../../support/least-work.ts'
import { succeed } from '../../support/processes.ts'
import { mavenProgram } from '../foreign/toolchains.ts'
import { LEFT, OPERATORS, type Operator, OUT, RIGHT, type Sizes } from './operators.ts'

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ'
/** A record with this key and time ends each input, and closes all windows on both sides. */
const [FLUSH_KEY, FLUSH_MS] = ['z', 100_000]
/** A grace period long enough that a Kafka Streams join drops no records before the final flush. */
const AMPLE_GRACE_MS = 1000
const JVM_MS_MAX = 3_600_000
const EXAMPLES_MAX = 2

interface Input {
  readonly topic: 'l' | 'r'
  readonly key: string | null
  readonly value: string | null
  readonly timestampMs: number
}

interface Case {
  readonly operator: Operator
  readonly sizes: Sizes
  readonly inputs: readonly Input[]
}

function randomCase(operator: Operator, random: Random): Case {
  const size = 1 + random.below(10)
  const isVersioned = operator.name.startsWith('stream-versioned')
  const sizes = { size, second: 1 + random.below(size), grace: isVersioned ? AMPLE_GRACE_MS : random.below(8) }
  const topics = /^(branch|stream-|table-table|foreign)/.test(operator.name) ? (['l', 'r'] as const) : (['l'] as const)
  const highest = { l: 0, r: 0 }
  let nowMs = random.below(30)
  const inputs = Array.from(LETTERS.slice(0, 4 + random.below(16)), (letter): Input => {
    const topic = topics[random.below(topics.length)]!
    const key = random.below(12) === 0 ? null : 'abc'[random.below(3)]!
    const value = random.below(7) === 0 ? null : letter
    nowMs += random.below(5)
    const timestampMs = Math.max(0, nowMs - (random.below(3) === 0 ? random.below(25) : 0))
    // Allowance: a skipped record advances event time only in Ottla, so a record without a key never gets the newest
    // timestamp.
    if (key === null) return { topic, key, value, timestampMs: Math.min(timestampMs, highest[topic]) }
    if (value !== null) highest[topic] = Math.max(highest[topic], timestampMs)
    return { topic, key, value, timestampMs }
  })
  const flushes = topics.map((topic) => ({ topic, key: FLUSH_KEY, value: 'z', timestampMs: FLUSH_MS }))
  const usable = operator.name.startsWith('sliding') ? withoutPartlyLate(inputs, sizes) : inputs
  return { operator, sizes, inputs: [...usable, ...flushes] }
}

/**
 * Allowance: if a record's own sliding window is closed but later windows are open, Kafka Streams adds the record only
 * to existing windows.
 */
function withoutPartlyLate(inputs: readonly Input[], { size, grace }: Sizes): Input[] {
  let highestMs = 0
  return inputs.filter(({ value, timestampMs }) => {
    if (value !== null) highestMs = Math.max(highestMs, timestampMs)
    const closedForMs = highestMs - grace - timestampMs
    return closedForMs <= 0 || closedForMs > size + 1
  })
}

/**
 * Allowance: a stream-stream join has its own rule for late records, so Kafka Streams receives only the records that
 * are not late, and drops none of them.
 */
function forKafka(one: Case): Case {
  if (one.operator.compare !== 'pairs') return one
  const inputs = one.inputs.filter(({ topic, timestampMs }, index) => {
    const earlier = one.inputs.slice(0, index).filter((other) => other.topic === topic && other.value !== null)
    return earlier.every((other) => timestampMs >= other.timestampMs - one.sizes.grace)
  })
  return { ...one, inputs, sizes: { ...one.sizes, grace: AMPLE_GRACE_MS } }
}

function lineOf({ operator, sizes, inputs }: Case): string {
  const records = inputs.map(
    ({ topic, key, value, timestampMs }) => `${topic}:${key ?? '-'}:${value ?? '-'}:${timestampMs}`,
  )
  return [operator.name, sizes.size, sizes.second, sizes.grace, ...records].join(' ')
}

async function runKafka(cases: readonly Case[]): Promise<string[][]> {
  const [java, ...args] = await mavenProgram('streams-oracle', 'Operators.java', [])
  const state = mkdtempSync(join(tmpdir(), 'ottla-streams-oracle-'))
  try {
    const input = cases.map((one) => `${lineOf(forKafka(one))}\n`).join('')
    const { output } = await succeed(java, [...args, state], { input, timeoutMs: JVM_MS_MAX })
    return output
      .toString()
      .split('\n')
      .map((line) => line.split(' ').filter((record) => record !== ''))
  } finally {
    rmSync(state, { recursive: true, force: true })
  }
}

/** Runs a test case with Ottla, and restarts the application halfway through the input. */
async function runOttla({ operator, sizes, inputs }: Case): Promise<string[]> {
  const app = new StreamsApp({ id: 'oracle', partitionWait: 'forever' })
  operator.define(app, sizes).map(String).to(OUT)
  const driver = app.test()
  for (const [index, { topic, ...record }] of inputs.entries()) {
    if (index === inputs.length >> 1) await driver.restart()
    await driver.send(topic === 'l' ? LEFT : RIGHT, record)
  }
  return (await driver.read(OUT)).map(({ key, value, timestampMs }) => `${key}=${value}@${timestampMs}`)
}

/** Allowance: Kafka Streams can emit a record as unmatched, and later emit it again with a match. */
function withoutPrematureNulls(records: readonly string[]): string[] {
  const sides = records.map((record) => /=(\w+)\+(\w+)@/.exec(record)!.slice(1))
  const matched = new Set(sides.filter((pair) => !pair.includes('null')).flat())
  return records.filter(
    (_, index) => !sides[index]!.includes('null') || !sides[index]!.some((side) => matched.has(side)),
  )
}

function comparable(all: readonly string[], compare: Operator['compare']): string[] {
  const records = all.filter((record) => !record.startsWith(FLUSH_KEY))
  if (compare === 'sequence') return records
  if (compare === 'pairs') return records.sort()
  const untimed = records.map((record) => record.replace(/@\d+$/, ''))
  if (compare === 'final') return untimed.sort()
  const rows = new Map(untimed.map((record) => [record.split('=')[0], record]))
  return Array.from(rows.values())
    .filter((record) => !record.endsWith('=null'))
    .sort()
}

/** Returns the number of cases that differ. */
async function report(operator: Operator, results: readonly { one: Case; kafka: string[] }[]): Promise<number> {
  const differences: string[] = []
  let resultCount = 0
  for (const { one, kafka } of results) {
    const records = operator.compare === 'pairs' ? withoutPrematureNulls(kafka) : kafka
    const expected = comparable(records, operator.name === 'session/final' ? 'table' : operator.compare)
    const actual = comparable(await runOttla(one), operator.compare)
    resultCount += expected.length
    if (expected.join() !== actual.join())
      differences.push(`  ${lineOf(one)}\n    Kafka: ${expected.join(' ')}\n    Ottla: ${actual.join(' ')}`)
  }
  console.log(
    `${operator.name.padEnd(24)}${results.length} cases, ${resultCount} results, ${differences.length} cases differ`,
  )
  for (const text of differences.sort((left, right) => left.length - right.length).slice(0, EXAMPLES_MAX))
    console.log(text)
  assertAtLeast(results.length / 10, { [`results of ${operator.name}`]: resultCount })
  return differences.length
}

const { values, positionals } = parseArgs({
  options: { cases: { type: 'string', default: '1000' }, seed: { type: 'string', default: '1' } },
  allowPositionals: true,
})
const chosen = OPERATORS.filter(
  ({ name }) => positionals.length === 0 || positionals.some((one) => [name, name.split('/')[0]].includes(one)),
)
const cases = chosen.flatMap((operator) => {
  const random = seededRandom(`${values.seed} ${operator.name}`)
  return Array.from({ length: Number(values.cases) }, () => randomCase(operator, random))
})
if (cases.length === 0)
  throw new Error(`There is nothing to compare. The operators are ${OPERATORS.map(({ name }) => name).join(', ')}`)
const outputs = await runKafka(cases)
const results = cases.map((one, index) => ({ one, kafka: outputs[index]! }))
for (const operator of chosen) {
  if (
    (await report(
      operator,
      results.filter(({ one }) => one.operator === operator),
    )) > 0
  )
    process.exitCode = 1
}
